/* Any text as the value of --device: an error message, or one device for each entry of the text. */
#include <stdlib.h>
#include <string.h>

#include "core/base/panic.h"
#include "protocol/lambda/options/device.h"
#include "protocol/text/size.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

/* The text after the device's entry. */
static const char *skip_entry(const char *text, const struct device *device)
{
    uint64_t bytes = 0;
    size_t name_size = strnlen(device->name, DEVICE_NAME_BYTES);
    ASSERT(name_size < DEVICE_NAME_BYTES && strncmp(text, device->name, name_size) == 0 && text[name_size] == '=');
    text += name_size + 1;
    size_t budget_size = strcspn(text, ",");
    ASSERT(size_parse(text, budget_size, &bytes) && bytes == device->budget_bytes);
    return text + budget_size;
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    struct device_list list = {0};
    char *text = strndup((const char *)data, size);
    ASSERT(text != NULL);
    const char *expected = device_list_add(&list, text), *at = text;
    ASSERT(list.count <= DEVICES_MAX && (expected == NULL ? list.count > 0 : expected[0] != '\0'));
    for (size_t i = 0; i < list.count; i++) {
        at = skip_entry(at, &list.items[i]);
        ASSERT(*at == (expected == NULL && i + 1 == list.count ? '\0' : ','));
        at++;
        for (size_t k = 0; k < i; k++)
            ASSERT(strcmp(list.items[k].name, list.items[i].name) != 0);
    }
    if (expected == NULL)
        ASSERT(device_list_add(&list, text) != NULL); /* the option repeated */
    free(text);
    return 0;
}
