/* The lambda option wait_for: the prefixes that a lambda joins by event time. In struct lambda_options, each prefix is
 * followed by a newline. */
#ifndef SLUICE_WAIT_FOR_H
#define SLUICE_WAIT_FOR_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

struct json_t;
struct map;

#define WAIT_FOR_BYTES 1028U /* with its NUL, and leaving no padding */

/* Takes a prefix or a list of them. Returns NULL or an error message. */
const char *wait_for_read(const struct json_t *json, char out[WAIT_FOR_BYTES]);
/* Of the first prefix in the text: how many of its bytes a key must begin with, and the text after it. */
size_t wait_for_size(const char *prefixes);
const char *wait_for_next(const char *prefixes);
/* Is the key below one of the prefixes? With `is_prefix`: can a key that begins with it be? */
bool wait_for_covers(const char *prefixes, const char *key, bool is_prefix);
/* The largest lateness of the pools that hold keys below the prefixes. */
uint64_t wait_for_lateness(const char *prefixes, const struct map *map);
/* False with a message if no pool of one of the prefixes has a lateness. */
bool wait_for_check(const char *prefixes, const struct map *map, char *error, size_t size);

#endif
