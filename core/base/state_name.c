#include "core/base/state_name.h"

#include <math.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/text.h"
#include "protocol/text/json_parse.h"

/* Devices publish words such as ON without quotes. False: it was meant to be JSON. */
static bool trim_plain_text(struct json_text *text)
{
    const char *end = text->data + text->size, *start = json_skip_space(text->data, end);
    while (end > start && json_is_space(end[-1]))
        end--;
    *text = (struct json_text){start, (size_t)(end - start)};
    return text->size > 0 && strchr("{[\"", *start) == nullptr;
}

/* `size` bytes of `name` are set. If they are one too many, the name ends before the character that does not fit. */
static bool end_name(char name[SLUICE_STATE_BYTES_MAX + 1], size_t size)
{
    if (size > SLUICE_STATE_BYTES_MAX)
        for (size--; size > 0 && (name[size] & 0xc0) == 0x80;)
            size--;
    name[size] = '\0';
    return strlen(name) == size && text_utf8_valid(name, size);
}

bool state_name_find(struct json_text text, const struct reading_path *path, char out[SLUICE_STATE_BYTES_MAX + 1])
{
    constexpr size_t capacity = SLUICE_STATE_BYTES_MAX + 1;
    struct reading_value value;
    if (!reading_find(text, path, &value)) {
        value = (struct reading_value){.kind = READING_OTHER, .text = text};
        if (path->count > 0 || !trim_plain_text(&value.text))
            return false;
    }
    if (reading_is_number(value.kind) && value.number == trunc(value.number) && fabs(value.number) < 0x1p53)
        return snprintf(out, capacity, "%lld", (long long)value.number) > 0;
    if (value.kind != READING_OTHER && !reading_is_number(value.kind))
        return false;
    if (value.text.data[0] == '"')
        return end_name(out, json_string_decode(value.text, out, capacity));
    memcpy(out, value.text.data, MIN(value.text.size, capacity));
    if (!end_name(out, MIN(value.text.size, capacity)))
        return false;
    if (strcmp(out, "null") == 0 || strcmp(out, "NaN") == 0)
        out[0] = '\0';
    return true;
}
