/* A layout is an entry's body with places instead of its large values. The WAL and RocksDB hold it. Frozen,
 * little-endian, unaligned:
 *
 *   the body's size and the number of values, as uint32_t
 *   for each value, in order: its offset in the body, a value_span, and a CRC32C for each piece
 *   the rest of the body
 *
 * The record around it has the checksum. */
#ifndef VERSIONS_VALUES_LAYOUT_H
#define VERSIONS_VALUES_LAYOUT_H

#include "core/versions/values/files.h"

/* Of a done set that has bytes in files. */
uint32_t value_layout_size(const struct value_set *set);
void value_layout_encode(const struct value_set *set, uint8_t *out);

/* Borrows from the encoded bytes. */
struct value_layout {
    uint32_t body_size, count;
    const uint8_t *values, *rest;
    uint32_t begin; /* the offset of `rest` in the body */
};
/* False: it is malformed. */
bool value_layout_parse(struct slice encoded, struct value_layout *out);
/* Verifies and copies a range of the body. */
enum sluice_status value_layout_read(const struct value_layout *self, const struct value_files *files, uint64_t from,
                                     uint64_t size, uint8_t *out) SLUICE_MUST_CHECK;
/* Copies all but the values into a body. */
void value_layout_read_rest(const struct value_layout *self, uint8_t *body);
/* Is the whole body one value? */
bool value_layout_is_whole(const struct value_layout *self);
/* Forgets the values that end before this offset, which makes later reads cheaper. Those may not begin earlier. */
void value_layout_skip(struct value_layout *self, uint64_t offset);
/* Gives the values of a new set the places of equal ones in this layout of `body`, unless they are bundled. */
void value_layout_lend(const struct value_layout *self, const struct buf *body, struct value_set *set);

/* For the WAL's replay, before any write or sweep. */
/* Keeps new files from taking the numbers that the layout names. False: one of its files is missing or short. */
bool value_layout_reserve(const struct value_layout *self, struct value_files *files);
/* Rebuilds the body and its set. If a value is corrupt, that succeeds too, and the set is `lost`. */
enum sluice_status value_layout_recover(const struct value_layout *self, struct value_files *files, uint32_t body_crc,
                                        struct value_set **out) SLUICE_MUST_CHECK;

#endif
