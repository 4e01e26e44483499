/* The byte order mark that editors on Windows put at the start of a file. */
#ifndef PROTOCOL_BOM_H
#define PROTOCOL_BOM_H

#include <jansson.h>
#include <stddef.h>

/* 3 if `text` starts with UTF-8's mark, else 0. */
size_t bom_size(const char *text, size_t size);
/* The name that iconv has for the encoding of a text that starts so. NULL: UTF-8, or one that cannot be recognized. */
const char *bom_encoding(const char *text, size_t size);
/* json_loadb for JSON that must be UTF-8: skips the mark, and names another encoding as the cause in `error`, which may
 * be NULL. */
json_t *bom_json_load(const char *text, size_t size, size_t flags, json_error_t *error);

#endif
