/* A line of a bulk write: it stays within its storage, and what passes as JSON is JSON for Jansson too. */
#include <stdlib.h>

#include "core/base/panic.h"
#include "gateway/text/bulk_line.h"
#include "protocol/text/json_members.h"

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    const struct json_text text = {(const char *)data, size};
    struct bulk_line line;
    char *storage = malloc(size);
    if (storage != NULL && bulk_line_read(text, storage, &line) == NULL)
        ASSERT(line.put.key_size + line.put.data_size < size);
    free(storage);
    json_auto_t *tree = json_loadb(text.data, size, JSON_DECODE_ANY | JSON_DECODE_INT_AS_REAL | JSON_ALLOW_NUL, NULL);
    ASSERT(tree != NULL || !json_text_is_valid(text));
    return 0;
}
