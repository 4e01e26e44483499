#include "protocol/lambda/options/device.h"

#include <string.h>

#include "protocol/text/size.h"

#define DIGITS     "0123456789"
#define BUDGET_MAX (UINT64_C(1) << 44)

/* The length of the name at the start of `text`; 0: there is none. */
static size_t name_length(const char *text)
{
    static const char *const kinds[] = {"cuda:", "opencl:"};
    for (size_t i = 0; i < sizeof(kinds) / sizeof(kinds[0]); i++) {
        size_t kind = strlen(kinds[i]);
        if (strncmp(text, kinds[i], kind) != 0)
            continue;
        size_t digits = strspn(text + kind, DIGITS);
        return digits == 1 || (digits == 2 && text[kind] != '0') ? kind + digits : 0;
    }
    return 0;
}

static const char *add_one(struct device_list *self, const char *text, size_t size)
{
    struct device device = {0};
    size_t name = name_length(text);
    if (name == 0 || text[name] != '=')
        return "cuda:INDEX=SIZE or opencl:INDEX=SIZE, with an index from 0 to 99";
    memcpy(device.name, text, name);
    if (!size_parse(text + name + 1, size - name - 1, &device.budget_bytes) || device.budget_bytes == 0 ||
        device.budget_bytes > BUDGET_MAX)
        return "a budget such as 8G, from 1 byte to 16TiB";
    for (size_t i = 0; i < self->count; i++)
        if (strcmp(self->items[i].name, device.name) == 0)
            return "one entry for each device";
    if (self->count == DEVICES_MAX)
        return "a list of at most 16 devices";
    self->items[self->count++] = device;
    return NULL;
}

const char *device_list_add(struct device_list *self, const char *text)
{
    for (;;) {
        size_t size = strcspn(text, ",");
        const char *expected = add_one(self, text, size);
        if (expected != NULL || text[size] == '\0')
            return expected;
        text += size + 1;
    }
}
