#include "gateway/text/labels.h"

#include <jansson.h>
#include <string.h>

#include "gateway/text/parse.h"

static void trim(const char **text, size_t *size)
{
    while (*size > 0 && (**text == ' ' || **text == '\t')) {
        (*text)++;
        (*size)--;
    }
    while (*size > 0 && ((*text)[*size - 1] == ' ' || (*text)[*size - 1] == '\t'))
        (*size)--;
}

static const char *add_pair(const char *pair, size_t size, struct sluice_labels *out)
{
    char value[LABELS_HEADER_BYTES];
    const char *equals = memchr(pair, '=', size);
    if (equals == NULL)
        return "expected name=value pairs between commas; write a comma in a value as %2C";
    struct sluice_label label = {pair, (size_t)(equals - pair), equals + 1, size - (size_t)(equals - pair) - 1};
    trim(&label.name, &label.name_size);
    trim(&label.value, &label.value_size);
    if (label.value_size > sizeof(value))
        return "a version's labels have at most 1,024 bytes";
    if (!parse_percent(label.value, label.value_size, value, &label.value_size))
        return "a percent sign in a value must be followed by two hex digits other than 00; write the sign itself as "
               "%25";
    label.value = value;
    return sluice_labels_add(out, &label);
}

const char *labels_from_header(const char *text, struct sluice_labels *out)
{
    const char *why = NULL;
    /* Empty elements of a list are ignored (RFC 9110, 5.6.1). */
    while (why == NULL && *(text += strspn(text, " \t,")) != '\0') {
        size_t size = strcspn(text, ",");
        why = add_pair(text, size, out);
        text += size;
    }
    return why;
}

const char *labels_from_json(const struct json_t *json, struct sluice_labels *out)
{
    const char *name, *why = json_is_object(json) ? NULL : "labels must be an object of names and values";
    json_t *value;
    json_object_foreach((json_t *)json, name, value)
    {
        const struct sluice_label label = {name, strlen(name), json_string_value(value), json_string_length(value)};
        why = json_is_string(value) ? sluice_labels_add(out, &label) : "a label's value must be a string";
        if (why != NULL)
            break;
    }
    return why;
}

void labels_to_header(const char *labels, size_t size, char out[LABELS_HEADER_BYTES])
{
    size = size < STORED_LABELS_TEXT_MAX ? size : STORED_LABELS_TEXT_MAX;
    for (size_t i = 0; i < size; i++) {
        unsigned char c = (unsigned char)labels[i];
        if (c == '\n') {
            out = i + 1 < size ? stpcpy(out, ", ") : out;
        } else if (c > ' ' && c < 0x7f && strchr("%,;\"\\+", c) == NULL) {
            *out++ = (char)c;
        } else {
            *out++ = '%';
            *out++ = "0123456789ABCDEF"[c >> 4];
            *out++ = "0123456789ABCDEF"[c & 15];
        }
    }
    *out = '\0';
}

void labels_emit(struct emit *out, const char *labels, size_t size)
{
    struct sluice_label label;
    if (size == 0)
        return;
    emit_text(out, ",\"labels\":{");
    for (size_t offset = 0; sluice_labels_next(labels, size, &offset, &label);) {
        emit_string(out, label.name, label.name_size);
        emit_char(out, ':');
        emit_string(out, label.value, label.value_size);
        emit_char(out, offset < size ? ',' : '}');
    }
}
