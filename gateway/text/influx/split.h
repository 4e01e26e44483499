/* Finds the ends of points in line protocol that arrives in pieces. A line break inside a string field does not end its
 * point. A line ends with LF, CR LF or CR. Pure; any thread. */
#ifndef GATEWAY_TEXT_INFLUX_SPLIT_H
#define GATEWAY_TEXT_INFLUX_SPLIT_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

enum influx_section {
    INFLUX_INDENT,
    INFLUX_SERIES,
    INFLUX_FIELD_NAME,
    INFLUX_VALUE_START,
    INFLUX_VALUE,
    INFLUX_STRING,
    INFLUX_TIMESTAMP,
    INFLUX_COMMENT,
};

/* Zero-initialize it. */
struct influx_splitter {
    enum influx_section section;
    bool escaped;         /* the previous byte is a backslash that applies to the next one */
    bool after_cr;        /* the previous byte is a CR that has ended a line */
    bool has_bare_cr;     /* a line has ended with CR alone */
    uint64_t line_breaks; /* so far, also those in strings */
};

/* Returns how many bytes belong to the current point. `*ended`: the last of them is the line break that ends it. */
size_t influx_split(struct influx_splitter *self, const char *data, size_t size, bool *ended);

static inline bool influx_is_blank(char c)
{
    return c == ' ' || c == '\t' || c == '\r';
}

#endif
