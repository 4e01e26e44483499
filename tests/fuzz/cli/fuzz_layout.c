/* A file's attributes from any labels, and a file's name from any segment. */
#include <stdlib.h>
#include <string.h>

#include "api/sluice_labels.h"
#include "cli/remote/layout.h"
#include "core/base/panic.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const char *text = (const char *)data;
    char name[NAME_MAX + 1];
    struct sluice_labels labels;
    if (size == 0 || memchr(data, 0, size) != NULL)
        return 0;
    layout_name(text, size, size % 2 == 0, name);
    const size_t stem = layout_alias_stem(name);
    ASSERT((strlen(name) == size && memcmp(name, text, size) == 0) || (stem > 0 && memcmp(name, text, stem) == 0));
    if (sluice_labels_read(text, size, &labels) != NULL || labels.size == 0)
        return 0;
    struct remote_object object = {.version = 1, .size = 3, .type = "text/plain", .labels = strdup(labels.text)};
    const struct layout_attributes first = layout_attributes_of(&object);
    ASSERT(S_ISREG(first.mode) && first.mtime.tv_nsec >= 0 && first.mtime.tv_nsec < 1000000000);
    if (layout_store_attributes(&object, &first, object.size)) {
        const struct layout_attributes second = layout_attributes_of(&object);
        ASSERT(second.mode == first.mode && second.uid == first.uid && second.gid == first.gid);
    }
    free(object.labels);
    return 0;
}
