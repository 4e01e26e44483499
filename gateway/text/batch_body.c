#include "gateway/text/batch_body.h"

#include <ctype.h>
#include <stdlib.h>
#include <string.h>

#include "protocol/text/base64.h"

#define DATA_NAME       "\"data\""
#define OPERATION_DEPTH 3 /* as in {"operations":[{ */
#define BLOCK_BYTES     4096u

static enum sluice_status append(struct bytes *outline, const char *from, const char *to)
{
    const size_t size = (size_t)(to - from);
    return outline->size + size > BATCH_BODY_OUTLINE_MAX ? SLUICE_TOO_LARGE : bytes_append(outline, from, size);
}

static bool is_token(struct json_text token, const char *text)
{
    return token.size == strlen(text) && memcmp(token.data, text, token.size) == 0;
}

enum sluice_status batch_body_split(struct json_text body, struct bytes *outline, struct json_text *data, size_t count)
{
    const char *copied = body.data, *end = body.data + body.size;
    struct json_text name = {0}, colon = {0};
    size_t index = 0;
    long depth = 0;
    for (struct json_text token; (token = json_scan_token(&body)).size > 0; name = colon, colon = token) {
        const char first = *token.data;
        depth += (first == '{' || first == '[') - (first == '}' || first == ']');
        index += first == ',' && depth == OPERATION_DEPTH - 1;
        if (first != '"' || depth != OPERATION_DEPTH || index >= count || !is_token(colon, ":") ||
            !is_token(name, DATA_NAME))
            continue;
        data[index] = (struct json_text){token.data + 1, token.size - 2};
        const enum sluice_status status = append(outline, copied, token.data + 1);
        if (status != SLUICE_OK)
            return status;
        copied = token.data + token.size - 1;
    }
    return append(outline, copied, end);
}

/* Encoders escape / as \/, and + or = as \u00XX. Any other backslash stays, and is not base64. */
static char take_character(struct json_text *rest)
{
    const char *at = rest->data;
    char character = at[0];
    size_t size = 1;
    if (character == '\\' && rest->size >= 2 && at[1] == '/') {
        character = '/';
        size = 2;
    } else if (character == '\\' && rest->size >= 6 && memcmp(at + 1, "u00", 3) == 0 && isxdigit((uint8_t)at[4]) &&
               isxdigit((uint8_t)at[5])) {
        character = (char)strtoul((const char[]){at[4], at[5], '\0'}, NULL, 16);
        size = 6;
    }
    *rest = (struct json_text){at + size, rest->size - size};
    return character;
}

bool batch_body_decode(struct json_text data, uint8_t *out, size_t *out_size)
{
    if (memchr(data.data, '\\', data.size) == NULL)
        return base64_decode(BASE64_PADDED, data.data, data.size, out, out_size);
    for (*out_size = 0; data.size > 0;) {
        char block[BLOCK_BYTES];
        size_t size = 0, decoded = 0;
        while (size < sizeof(block) && data.size > 0)
            block[size++] = take_character(&data);
        if ((data.size > 0 && block[size - 1] == '=') ||
            !base64_decode(BASE64_PADDED, block, size, out + *out_size, &decoded))
            return false;
        *out_size += decoded;
    }
    return true;
}
