/* Any bytes as a bundle, as its manifest and as a wheel's name. No accepted name leads outside its folder. */
#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <zip.h>

#include "core/base/panic.h"
#include "core/lambda/bundle/bundle__.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static const struct bundle__platform node = {.python = 11, .glibc = 36, .machine = "x86_64"};
    char error[BUNDLE_ERROR_BYTES], name[BUNDLE_NAME_BYTES] = "", path[BUNDLE_NAME_BYTES + 2];
    struct bundle bundle;
    memcpy(name, data, size < sizeof(name) ? size : sizeof(name) - 1);
    (void)bundle__wheel_fits(&node, name);
    json_decref(bundle_manifest_parse((const char *)data, size, error));
    if (!bundle_is(data, size) || !bundle_open(&bundle, data, size, error))
        return 0;
    for (uint64_t i = 0; i < (uint64_t)zip_get_num_entries(bundle.zip, 0); i++) {
        if (bundle_entry_name(bundle.zip, i, bundle.skip, name) != BUNDLE_ENTRY_FILE)
            continue;
        (void)snprintf(path, sizeof(path), "/%s/", name);
        ASSERT(strstr(path, "/../") == NULL && strstr(path, "//") == NULL);
    }
    for (size_t i = 0; i < bundle.wheel_count; i++)
        ASSERT(strchr(bundle.wheels[i].name, '/') == NULL && wheel_chunks(&bundle.wheels[i]) <= WHEELS_CHUNKS_MAX);
    bundle_close(&bundle);
    return 0;
}
