#include "protocol/lambda/result_origin.h"

#include <string.h>

#include "protocol/text/hex.h"

#define TIME_DIGITS 16U

_Static_assert(RESULT_ORIGIN_LINE_BYTES > sizeof(struct sluice_trace), "the line cannot pass for a trace context");

static bool parse_time(const char *text, uint64_t *out)
{
    uint8_t bytes[sizeof(*out)];
    if (!hex_read(text, bytes, sizeof(bytes)))
        return false;
    *out = 0;
    for (size_t i = 0; i < sizeof(bytes); i++)
        *out = *out << 8 | bytes[i];
    return true;
}

static bool parse(const char *text, struct result_origin *out)
{
    uint8_t flags;
    if (!hex_read(text + RESULT_ORIGIN_TEXT_BYTES - 2, &flags, sizeof(flags)))
        return false;
    return parse_time(text, &out->time) && parse_time(text + TIME_DIGITS, &out->object_time);
}

/* Returns the label's size with its newline. 0: there is none, or it is a user's label of that name. */
static size_t find_label(const char *labels, size_t size, struct sluice_label *out, uint64_t *replaced_at)
{
    struct result_origin origin;
    size_t end = 0;
    *replaced_at = 0;
    const bool found = sluice_labels_next(labels, size, &end, out) && end <= size &&
                       out->name_size == strlen(RESULT_ORIGIN_LABEL) &&
                       memcmp(out->name, RESULT_ORIGIN_LABEL, out->name_size) == 0 &&
                       (out->value_size == RESULT_ORIGIN_TEXT_BYTES ||
                        (out->value_size == RESULT_ORIGIN_TEXT_BYTES + TIME_DIGITS &&
                         parse_time(out->value + RESULT_ORIGIN_TEXT_BYTES, replaced_at))) &&
                       parse(out->value, &origin);
    return found ? end : 0;
}

bool result_origin_read(const char *field, size_t size, struct result_origin *out)
{
    if (!stored_type_may_have_labels(field, size))
        return false;
    const struct stored_type type = stored_type_read(field, size);
    return 1 + type.origin_size == RESULT_ORIGIN_LINE_BYTES && parse(type.origin, out);
}

/* Writes the stored type with this text as its hidden line, and returns its size. */
static size_t put_with_line(const struct stored_type *own, const char *text, size_t text_size, char *field)
{
    const size_t size = stored_type_size(own), line_size = text_size + 2;
    stored_type_put(own, field);
    const struct stored_type type = stored_type_read(field, size);
    char *line = field + type.type_size + 1;
    const char *rest = type.labels != NULL ? type.labels : field + type.type_size;
    const size_t rest_size = (size_t)(field + size - rest);
    memmove(line + line_size, rest, rest_size);
    line[-1] = '\0';
    line[0] = RESULT_ORIGIN_LINE_MARK;
    *(char *)mempcpy(line + 1, text, text_size) = '\n';
    return type.type_size + 1 + line_size + rest_size;
}

size_t result_origin_label_size(const char *labels, size_t size)
{
    struct sluice_label label;
    uint64_t replaced_at;
    return find_label(labels, size, &label, &replaced_at);
}

bool result_origin_rewind(char *labels, size_t size, uint64_t time)
{
    struct sluice_label label;
    uint64_t replaced_at;
    if (find_label(labels, size, &label, &replaced_at) == 0 || replaced_at <= time)
        return false;
    memset(labels + (label.value - labels) + RESULT_ORIGIN_TEXT_BYTES, '0', TIME_DIGITS);
    return true;
}

size_t result_origin_restore(struct stored_type type, char out[WIRE_STORED_TYPE_BYTES_MAX])
{
    struct sluice_label label;
    uint64_t replaced_at;
    const size_t label_size = find_label(type.labels, type.labels_size, &label, &replaced_at);
    if (label_size > 0) {
        type.labels += label_size;
        type.labels_size -= label_size;
        if (replaced_at == 0)
            return put_with_line(&type, label.value, RESULT_ORIGIN_TEXT_BYTES, out);
    }
    stored_type_put(&type, out);
    return stored_type_size(&type);
}
