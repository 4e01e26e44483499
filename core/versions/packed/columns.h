/* Column encodings, of which pages, blocks and directories are made. Frozen. Private to core/versions.
 *
 * Numbers are bit-packed as offsets from their minimum, in units of their greatest common divisor (frame of reference;
 * Goldstein et al., 1998), after taking differences if that is shorter, and in two widths if a few are large. Strings
 * are stored once, in a row, by dictionary, or bit-packed for each byte position. The reader must know each column's
 * type and length. */
#ifndef VERSIONS_PACKED_COLUMNS_H
#define VERSIONS_PACKED_COLUMNS_H

#include <stdbool.h>

#include "core/base/memory/buf.h"

#define COLUMN_ROWS_MAX 1024u

/* Beyond its capacity it only counts, so `size` tells how much room was needed. */
struct column_writer {
    uint8_t *data;
    size_t capacity, size;
};

void column_put_bytes(struct column_writer *self, const void *data, size_t size);
void column_put_varint(struct column_writer *self, uint64_t value);
void column_put_numbers(struct column_writer *self, const uint64_t *values, size_t count);
/* For numbers that may be close to those of an earlier column. */
void column_put_near(struct column_writer *self, const uint64_t *values, const uint64_t *reference, size_t count);
void column_put_strings(struct column_writer *self, const struct slice *strings, size_t count);

/* After an error it sets `failed`, and its results are arbitrary but safe to read. */
struct column_reader {
    const uint8_t *at, *end;
    uint8_t *text; /* room for the strings that cannot be borrowed from the input */
    size_t text_room;
    bool failed;
};

/* Empty if the input is too short. */
struct slice column_get_bytes(struct column_reader *self, uint64_t size);
uint64_t column_get_varint(struct column_reader *self);
void column_get_numbers(struct column_reader *self, size_t count, uint64_t *out);
void column_get_near(struct column_reader *self, const uint64_t *reference, size_t count, uint64_t *out);
void column_get_strings(struct column_reader *self, size_t count, struct slice *out);

/* Has it read all of its input without an error? */
static inline bool column_done(const struct column_reader *self)
{
    return !self->failed && self->at == self->end;
}

#endif
