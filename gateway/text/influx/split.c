#include "gateway/text/influx/split.h"

#include <string.h>

static enum influx_section next_section(enum influx_section section, char c, bool escaped)
{
    switch (section) {
    case INFLUX_INDENT:
        return influx_is_blank(c) ? section : c == '#' ? INFLUX_COMMENT : INFLUX_SERIES;
    case INFLUX_SERIES:
        return c == ' ' && !escaped ? INFLUX_FIELD_NAME : section;
    case INFLUX_FIELD_NAME:
        return c == '=' && !escaped ? INFLUX_VALUE_START : section;
    case INFLUX_VALUE_START:
    case INFLUX_VALUE:
        if (c == '"' && section == INFLUX_VALUE_START)
            return INFLUX_STRING;
        return c == ',' ? INFLUX_FIELD_NAME : c == ' ' ? INFLUX_TIMESTAMP : INFLUX_VALUE;
    case INFLUX_STRING:
        return c == '"' && !escaped ? INFLUX_VALUE : section;
    case INFLUX_TIMESTAMP:
    case INFLUX_COMMENT:
        break;
    }
    return section;
}

/* A name may contain a CR, as in InfluxDB, unless the body's lines end with one. */
static bool ends_line(const struct influx_splitter *self, char c)
{
    const bool in_name = self->section == INFLUX_SERIES || self->section == INFLUX_FIELD_NAME;
    return self->section != INFLUX_STRING && (c == '\n' || (c == '\r' && (!in_name || self->has_bare_cr)));
}

/* Most points have no string and no CR, and then only their line break matters. */
static size_t plain_size(const struct influx_splitter *self, const char *data, size_t size)
{
    const char *end = self->section != INFLUX_STRING && !self->has_bare_cr ? memchr(data, '\n', size) : NULL;
    const size_t length = end != NULL ? (size_t)(end - data) : 0;
    return length > 0 && memchr(data, '"', length) == NULL && memchr(data, '\r', length) == NULL ? length : 0;
}

size_t influx_split(struct influx_splitter *self, const char *data, size_t size, bool *ended)
{
    if (self->after_cr && size > 0) {
        self->after_cr = false;
        self->has_bare_cr = data[0] != '\n';
        *ended = data[0] == '\n';
        if (*ended)
            return 1;
    }
    for (size_t at = plain_size(self, data, size); at < size; at++) {
        const char c = data[at];
        if (ends_line(self, c)) {
            *self = (struct influx_splitter){.after_cr = c == '\r', .line_breaks = self->line_breaks + 1};
            *ended = true;
            return at + 1;
        }
        self->line_breaks += c == '\n';
        if (self->line_breaks == 0 && self->section == INFLUX_INDENT && c != '\0' && strchr("\ufeff", c) != NULL)
            continue; /* a byte order mark */
        self->section = next_section(self->section, c, self->escaped);
        self->escaped = c == '\\' && !(self->escaped && self->section == INFLUX_STRING);
    }
    *ended = false;
    return size;
}
