#include "protocol/text/bom.h"

#include <stdio.h>
#include <string.h>

size_t bom_size(const char *text, size_t size)
{
    return size >= 3 && memcmp(text, "\xef\xbb\xbf", 3) == 0 ? 3 : 0;
}

/* Without a mark, a first character in ASCII has a zero byte. */
const char *bom_encoding(const char *text, size_t size)
{
    if (size < 4)
        return NULL;
    if (memcmp(text, "\xff\xfe", 2) == 0 || (text[0] != 0 && text[1] == 0))
        return text[2] == 0 && text[3] == 0 ? "UTF-32LE" : "UTF-16LE";
    return memcmp(text, "\xfe\xff", 2) == 0 || (text[0] == 0 && text[1] != 0) ? "UTF-16BE" : NULL;
}

json_t *bom_json_load(const char *text, size_t size, size_t flags, json_error_t *error)
{
    size_t mark = bom_size(text, size);
    json_t *json = json_loadb(size == 0 ? "" : text + mark, size - mark, flags, error);
    if (json == NULL && error != NULL && bom_encoding(text, size) != NULL)
        snprintf(error->text, sizeof(error->text), "the text is %s; save it as UTF-8", bom_encoding(text, size));
    return json;
}
