#include "protocol/bom.h"

#include <stdbool.h>
#include <stdio.h>
#include <string.h>

size_t bom_size(const char *text, size_t size)
{
    return size >= 3 && memcmp(text, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
}

/* JSON starts with an ASCII character, so UTF-16 without a mark has a zero byte in its first two. */
static bool is_utf16(const char *text, size_t size)
{
    return size >= 2 &&
           (memcmp(text, "\xff\xfe", 2) == 0 || memcmp(text, "\xfe\xff", 2) == 0 || (text[0] == 0) != (text[1] == 0));
}

json_t *bom_json_load(const char *text, size_t size, size_t flags, json_error_t *error)
{
    size_t mark = bom_size(text, size);
    json_t *json = json_loadb(size == 0 ? "" : text + mark, size - mark, flags, error);
    if (json == NULL && error != NULL && is_utf16(text, size))
        snprintf(error->text, sizeof(error->text), "the text is UTF-16; save it as UTF-8");
    return json;
}
