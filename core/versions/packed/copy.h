/* A page's copy holds the values of its rows with the format COLD_RECORD_COPIED. The log has a key's readings between
 * those of other keys; the copy has them in a row, where they compress well and a scan reads nothing else.
 *
 * It is columns (shredded.h), a zstd frame, or the plain bytes if neither is shorter, in parts ('A') that RocksDB keeps
 * in its tables. It is named after the page's last version and ends with the last value, so it still fits when the
 * first rows are removed. The entries keep the values too, and serve a reader whose page has been replaced. Frozen.
 * Private to core/versions. */
#ifndef VERSIONS_PACKED_COPY_H
#define VERSIONS_PACKED_COPY_H

#include "core/versions/packed/page.h"

#define COPY_BYTES           (32u << 10) /* of values, unless there is only one; a get decompresses them all */
#define COPY_STORED_BYTES    (8u << 10)  /* about; a get reads them all */
#define COPY_VALUE_BYTES_MIN 24u         /* shorter values do not fill a page much sooner than their metadata does */
#define COPY_ROWS_MIN        8u          /* fewer values are read as quickly from entries of their own */
#define COPY_ANY_BYTES_MAX   4096u       /* longer values must be JSON, and compress */

/* Does the value look like a JSON object or array that a scan can read? */
bool copy_suits(struct slice value);

/* The entry that has a value. */
struct copy_source {
    uint32_t operations;
    bool has_extents;
};
/* The format for a version whose value no page has yet. */
uint16_t copy_format(uint64_t number, const struct cold_record *record, const void *value, struct copy_source source);

struct copy_name {
    cold_key bytes; /* the last one is the number of the part */
    size_t size;
};
void copy_name_init(struct copy_name *self, uint32_t group, struct slice key, uint64_t last);

static inline uint8_t copy_parts(struct page_copy copy)
{
    return (uint8_t)((copy.stored_size + COLD_TABLE_BYTES_MAX - 1) / COLD_TABLE_BYTES_MAX);
}

/* All zero at first. */
struct copy_reader {
    rocksdb_iterator_t *iterator;
    uint64_t next; /* the first version of the page whose copy probably follows the iterator */
    struct bytes buffer;
};
/* Reads the page's copy as it is stored. NOT_FOUND: the page has been replaced. */
enum sluice_status copy_read(struct copy_reader *self, const struct cold *cold, uint32_t group, struct slice key,
                             const struct page *page) SLUICE_MUST_CHECK;
/* These two decode what was read, and their results are valid until the next call of any of the three. The first gives
 * the page's rows their values. */
enum sluice_status copy_values(struct copy_reader *self, const struct cold *cold, struct page *page) SLUICE_MUST_CHECK;
/* Each row's scalar at the path. Its data is NULL where that needs the whole value. */
void copy_member(struct copy_reader *self, const struct page *page, const struct reading_path *path,
                 struct slice out[PAGE_ROWS_MAX]);
void copy_reader_deinit(struct copy_reader *self);

#endif
