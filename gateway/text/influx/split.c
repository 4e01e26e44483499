#include "gateway/text/influx/split.h"

#include <string.h>

static enum influx_section next_section(enum influx_section section, char c, bool escaped)
{
    switch (section) {
    case INFLUX_INDENT:
        return influx_is_blank(c) ? section : c == '#' ? INFLUX_REST : INFLUX_SERIES;
    case INFLUX_SERIES:
        return c == ' ' && !escaped ? INFLUX_FIELD_NAME : section;
    case INFLUX_FIELD_NAME:
        return c == '=' && !escaped ? INFLUX_VALUE_START : section;
    case INFLUX_VALUE_START:
    case INFLUX_VALUE:
        if (c == '"' && section == INFLUX_VALUE_START)
            return INFLUX_STRING;
        return c == ',' ? INFLUX_FIELD_NAME : c == ' ' ? INFLUX_REST : INFLUX_VALUE;
    case INFLUX_STRING:
        return c == '"' && !escaped ? INFLUX_VALUE : section;
    case INFLUX_REST:
        break;
    }
    return section;
}

size_t influx_split(struct influx_splitter *self, const char *data, size_t size, bool *ended)
{
    /* Most points have no string, and then only their line break matters. */
    const char *end = self->section != INFLUX_STRING ? memchr(data, '\n', size) : NULL;
    size_t at = end != NULL && memchr(data, '"', (size_t)(end - data)) == NULL ? (size_t)(end - data) : 0;
    for (; at < size; at++) {
        const char c = data[at];
        self->line_breaks += c == '\n';
        if (c == '\n' && self->section != INFLUX_STRING) {
            *self = (struct influx_splitter){.line_breaks = self->line_breaks};
            *ended = true;
            return at + 1;
        }
        if (self->line_breaks == 0 && self->section == INFLUX_INDENT && c != '\0' && strchr("\ufeff", c) != NULL)
            continue; /* a byte order mark */
        self->section = next_section(self->section, c, self->escaped);
        self->escaped = c == '\\' && !(self->escaped && self->section == INFLUX_STRING);
    }
    *ended = false;
    return size;
}
