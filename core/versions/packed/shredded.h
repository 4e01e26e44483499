/* JSON values as columns, which is one encoding of a page's copy. Values that differ only in their scalars have one
 * shape. Its text is stored once, and each scalar's place has a column, so a scan decodes only the member that it
 * needs. The values come back byte for byte. Frozen. Private to core/versions. Pure functions. */
#ifndef VERSIONS_PACKED_SHREDDED_H
#define VERSIONS_PACKED_SHREDDED_H

#include "core/versions/packed/page.h"
#include "protocol/series/reading.h"

constexpr uint32_t SHREDDED_FORMAT = 7; /* of the storage engine, from which on it may write them */

struct shredder {
    struct scalar {
        uint16_t offset, size; /* in its value */
    } scalars[PAGE_COPY_BYTES_MAX / 2];
};

/* Takes up to PAGE_ROWS_MAX values with PAGE_COPY_BYTES_MAX bytes in all, and returns the size of their encoding.
 * 0: it exceeds the capacity, or they are not JSON objects or arrays of a few shapes. */
size_t shredded_encode(struct shredder *self, const struct slice *values, size_t count, uint8_t *out, size_t capacity);

/* False for a zstd frame. */
bool shredded_has_mark(struct slice stored);

/* These two decode the last `count` values, and fail if `stored` is malformed. `room` has twice `size`, which is that
 * of all values. The results borrow from `room`. */
struct shredded {
    struct slice stored;
    size_t count;
    uint8_t *room;
    size_t size;
};
/* `values` come with their sizes. */
bool shredded_values(const struct shredded *self, struct slice *values);
/* The text at the path, as reading_find gives it. Its data is NULL for a value that has no scalar there. */
bool shredded_member(const struct shredded *self, const struct reading_path *path, struct slice *out);

#endif
