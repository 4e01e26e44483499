#include "cli/table/cell.h"

#include "protocol/text/json_members.h"

void append_quoted(struct bytes *out, const char *text, size_t size)
{
    size_t start = 0;
    append_text(out, "\"");
    for (size_t i = 0; i < size; i++) {
        const unsigned char c = (unsigned char)text[i];
        if (c >= ' ' && c != '"' && c != '\\')
            continue;
        append_json(out, (struct json_text){text + start, i - start});
        cli_must_status(bytes_printf(out, c < ' ' ? "\\u%04x" : "\\%c", c));
        start = i + 1;
    }
    append_json(out, (struct json_text){text + start, size - start});
    append_text(out, "\"");
}

void append_compact(struct bytes *out, struct json_text json)
{
    for (struct json_text token; (token = json_scan_token(&json)).size > 0;)
        append_json(out, token);
}

struct json_text decode_string(struct json_text token, struct bytes *storage)
{
    storage->size = 0;
    cli_must_status(bytes_reserve(storage, token.size));
    return json_text_decode(token, (char *)storage->data);
}
