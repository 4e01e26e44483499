/* The text of a CSV cell as JSON. Pure functions. */
#ifndef CLI_TABLE_CELL_H
#define CLI_TABLE_CELL_H

#include <string.h>

#include "cli/common/cli.h"
#include "protocol/text/csv_cell.h"

static inline void append_json(struct bytes *out, struct json_text text)
{
    if (text.size == 0)
        return;
    if (text.size > out->capacity - out->size)
        cli_must_status(bytes_reserve(out, text.size));
    memcpy(out->data + out->size, text.data, text.size);
    out->size += text.size;
}

static inline void append_text(struct bytes *out, const char *text)
{
    append_json(out, (struct json_text){text, strlen(text)});
}

/* As a JSON string. */
void append_quoted(struct bytes *out, const char *text, size_t size);
/* Without the white space between its tokens. */
void append_compact(struct bytes *out, struct json_text json);
/* json_text_decode into `storage`, whose contents it replaces. */
struct json_text decode_string(struct json_text token, struct bytes *storage);

#endif
