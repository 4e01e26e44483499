/* The accelerators of a node, as its operator lists them. */
#ifndef PROTOCOL_DEVICE_H
#define PROTOCOL_DEVICE_H

#include <stddef.h>
#include <stdint.h>

#define DEVICES_MAX       16u
#define DEVICE_NAME_BYTES 24u /* with its NUL */

struct device {
    char name[DEVICE_NAME_BYTES]; /* KIND:INDEX, such as cuda:0 */
    uint64_t budget_bytes;        /* for cached resources */
};

struct device_list {
    struct device items[DEVICES_MAX];
    size_t count;
};

/* Adds the devices of "KIND:INDEX=BYTES,...". Returns NULL, or a constant that says what was expected; the list may
 * have gained some of the devices then. */
const char *device_list_add(struct device_list *self, const char *text);

#endif
