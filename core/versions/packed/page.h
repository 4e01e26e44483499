/* A page is one index record ('I') that holds consecutive versions of a key, with a copy of their small values. It is
 * stored under its first version's number. A record of an earlier format reads as a page of one. Frozen. Private to
 * core/versions. */
#ifndef VERSIONS_PACKED_PAGE_H
#define VERSIONS_PACKED_PAGE_H

#include "core/versions/cold/cold.h"

#define PAGE_ROWS_MAX       128u
#define PAGE_TEXT_BYTES_MAX 8192u /* of content types and values, decoded */
/* Only a page of one version, with long labels, can be longer than COLD_TABLE_BYTES_MAX. */
#define PAGE_BYTES_MAX      2048u
#define PAGE_COPY_BYTES_MAX (64u << 10)

struct page_row {
    struct cold_record record; /* without a checksum */
    const char *type;
    const void *value; /* NULL: the entry has it, and maybe a copy that has not been loaded */
};

/* It ends a page that has rows of the format COLD_RECORD_COPIED: see copy.h. */
struct page_copy {
    uint32_t size, stored_size; /* 0: there is none */
    uint32_t crc;               /* CRC32C of the stored bytes */
};
_Static_assert(sizeof(struct page_copy) == 12, "frozen layout");

struct page {
    uint64_t first; /* the number of rows[0] */
    uint32_t count;
    bool packed; /* false: a record of an earlier format */
    bool full;   /* later versions did not fit */
    struct page_copy copy;
    struct page_row rows[PAGE_ROWS_MAX];
    uint8_t text[PAGE_TEXT_BYTES_MAX];
};

/* Does a page get a copy of this version's value? */
bool page_inlines(const struct cold_record *record);

/* Such versions of a page are in event-time order, so they share one record of that index: see cold.h. A restore can
 * remove a key while its event times still lie ahead, and the key's next versions are then not ordered after those. */
static inline bool page_in_run(uint32_t flags)
{
    return version_is_clocked(flags) && version_is_in_order(flags) &&
           ((flags & VERSION_RESTORED) == 0 || version_ahead_class(flags) == 0);
}

/* Encodes as many rows as fit, at least one, and returns their number. `name`: the page's key in RocksDB. */
uint32_t page_encode(struct slice name, const struct page_row *rows, size_t count, uint8_t out[PAGE_BYTES_MAX],
                     size_t *size);
/* The size of these rows' values in a copy. */
size_t page_copied_bytes(const struct page_row *rows, size_t count);
/* Completes an encoded page for which that is not 0. */
void page_set_copy(struct slice name, uint8_t *page, size_t size, struct page_copy copy);
/* The rows borrow from `stored` and from the page itself. */
enum sluice_status page_decode(struct slice name, struct slice stored, struct page *out) SLUICE_MUST_CHECK;

#endif
