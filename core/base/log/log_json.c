/* Log records as JSON. Jansson cannot do this: it allocates, which a panic must not, and it refuses invalid UTF-8. */
#include <stdio.h>
#include <string.h>

#include "core/base/log/log__.h"
#include "core/base/text.h"

#define FORMAT_BYTES_MAX 512
#define NAME_BYTES_MAX   64
#define VALUE_BYTES_MAX  128 /* encoded; the message has the whole value */
#define NAME_CHARACTERS  "abcdefghijklmnopqrstuvwxyz0123456789_"
#define END_TRUNCATED    ",\"truncated\":true}\n"

_Static_assert(LOG__FIELDS_MAX *(NAME_BYTES_MAX + VALUE_BYTES_MAX + 8) + 1024 < LOG__JSON_BYTES_MAX,
               "the fields must leave room for the rest");

/* How many bytes the first `size` bytes of the format print. */
static size_t printed_size(const char *format, size_t size, va_list arguments)
{
    char start[FORMAT_BYTES_MAX];
    va_list copy;
    memcpy(start, format, size);
    start[size] = '\0';
    va_copy(copy, arguments);
    const int printed = vsnprintf(NULL, 0, start, copy);
    va_end(copy);
    return printed < 0 ? 0 : (size_t)printed;
}

static bool has_field(const struct log__record *record, const char *name, size_t size)
{
    for (size_t i = 0; i < record->field_count; i++)
        if (record->fields[i].name_size == size && memcmp(record->fields[i].name, name, size) == 0)
            return true;
    return false;
}

void log__find_fields(struct log__record *record, const char *format, va_list arguments)
{
    for (const char *equals = strstr(format, "=%"); equals != NULL && record->field_count < LOG__FIELDS_MAX;
         equals = strstr(equals + 1, "=%")) {
        const char *name = equals;
        while (name > format && strchr(NAME_CHARACTERS, name[-1]) != NULL)
            name--;
        const char *conversion = equals + 2 + strspn(equals + 2, "0123456789.*hlzjt");
        const size_t name_size = (size_t)(equals - name), format_size = (size_t)(conversion + 1 - format);
        if (name_size == 0 || name_size > NAME_BYTES_MAX || (name > format && strchr(" (", name[-1]) == NULL) ||
            *conversion == '\0' || strchr("dusx", *conversion) == NULL || format_size >= FORMAT_BYTES_MAX ||
            has_field(record, name, name_size))
            continue;
        const size_t begin = printed_size(format, (size_t)(equals + 1 - format), arguments);
        const size_t end = printed_size(format, format_size, arguments);
        if (begin > end || end > record->message_size)
            return;
        const bool padded = strchr("hlzjtdu", equals[2]) == NULL;
        record->fields[record->field_count++] =
            (struct log__field){.name = name,
                                .name_size = name_size,
                                .value = record->message + begin,
                                .value_size = end - begin,
                                .number = !padded && (*conversion == 'd' || *conversion == 'u')};
    }
}

/* Encodes the character at the start of `text`. Returns how many bytes of `text` it has. */
static size_t encode_character(const char *text, size_t size, char out[8])
{
    const unsigned char *bytes = (const unsigned char *)text;
    const size_t length = bytes[0] < 0x80 ? 1 : bytes[0] < 0xe0 ? 2 : bytes[0] < 0xf0 ? 3 : 4;
    if (length > size || !text_utf8_valid(text, length)) {
        memcpy(out, "\\ufffd", 7);
        return 1;
    }
    /* Terminals obey the C1 controls, and some readers end a line at U+0085, U+2028 and U+2029. */
    if (bytes[0] < 0x20 || bytes[0] == 0x7f || (bytes[0] == 0xc2 && bytes[1] < 0xa0))
        (void)snprintf(out, 8, "\\u%04x", bytes[length - 1]);
    else if (bytes[0] == 0xe2 && bytes[1] == 0x80 && (bytes[2] == 0xa8 || bytes[2] == 0xa9))
        (void)snprintf(out, 8, "\\u%04x", bytes[2] == 0xa8 ? 0x2028 : 0x2029);
    else
        (void)snprintf(out, 8, "%s%.*s", *text == '"' || *text == '\\' ? "\\" : "", (int)length, text);
    return length;
}

struct line {
    char *data;
    size_t size;
};

static void add_bytes(struct line *line, const char *text, size_t size)
{
    memcpy(line->data + line->size, text, size);
    line->size += size;
}

static void add(struct line *line, const char *text)
{
    add_bytes(line, text, strlen(text));
}

/* Adds a string of at most `room` bytes between its quotes. Returns false if that cut it. */
static bool add_string(struct line *line, const char *text, size_t size, size_t room)
{
    size_t at = 0;
    add(line, "\"");
    while (at < size) {
        char encoded[8];
        const size_t taken = encode_character(text + at, size - at, encoded), length = strlen(encoded);
        if (length > room)
            break;
        add_bytes(line, encoded, length);
        room -= length;
        at += taken;
    }
    add(line, "\"");
    return at == size;
}

static void add_member(struct line *line, const char *start, const char *text)
{
    add(line, start);
    (void)add_string(line, text, strlen(text), NAME_BYTES_MAX);
}

static bool add_fields(struct line *line, const struct log__record *record)
{
    bool whole = true;
    for (size_t i = 0; i < record->field_count; i++) {
        const struct log__field *field = &record->fields[i];
        add(line, i == 0 ? ",\"fields\":{\"" : ",\"");
        add_bytes(line, field->name, field->name_size);
        add(line, "\":");
        if (field->number)
            add_bytes(line, field->value, field->value_size);
        else if (!add_string(line, field->value, field->value_size, VALUE_BYTES_MAX))
            whole = false;
    }
    if (record->field_count > 0)
        add(line, "}");
    return whole;
}

size_t log__encode_json(const struct log__record *record, char out[LOG__JSON_BYTES_MAX])
{
    struct line line = {.data = out};
    add_member(&line, "{\"time\":", record->time);
    add_member(&line, ",\"level\":", record->level);
    if (record->program != NULL)
        add_member(&line, ",\"program\":", record->program);
    if (record->node != 0) {
        char node[24];
        (void)snprintf(node, sizeof(node), ",\"node\":%u", record->node);
        add(&line, node);
    }
    add_member(&line, ",\"component\":", record->component);
    const bool fields_whole = add_fields(&line, record);
    add(&line, ",\"message\":");
    const size_t room = LOG__JSON_BYTES_MAX - line.size - strlen("\"\"" END_TRUNCATED);
    const bool message_whole = add_string(&line, record->message, record->message_size, room);
    add(&line, fields_whole && message_whole && !record->truncated ? "}\n" : END_TRUNCATED);
    return line.size;
}
