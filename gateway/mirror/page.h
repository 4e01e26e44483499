/* A page takes a mirror from one position in its source's history to the next. Frozen format, little-endian:
 *
 *     struct page_frame | JSON head, padded to 8 bytes with spaces | wire_records, whose keys lack the prefix
 *
 * Pure functions; any thread. */
#ifndef GATEWAY_MIRROR_PAGE_H
#define GATEWAY_MIRROR_PAGE_H

#include <jansson.h>

#include "gateway/text/emit.h"
#include "protocol/wire.h"

#define PAGE_BYTES_MAX   (8u << 20) /* unless it has a single larger value */
#define PAGE_RECORDS_MAX 8192u
#define PAGE_POOLS_BYTES 2048u
#define PAGE_FORMAT      1u

struct page_frame {
    [[gnu::nonstring]] char magic[4]; /* "SLMP" */
    uint32_t format;
    uint32_t crc; /* CRC32C of all that follows the frame */
    uint32_t head_size;
};
_Static_assert(sizeof(struct page_frame) == 16, "frozen layout");

/* All zero: nothing has been sent. */
struct position {
    uint64_t time;                                 /* versions up to this time are sent */
    uint64_t shard, restored, revision, operation; /* if shard is not 0: of that time, only up to this version */
    uint64_t cut;                                  /* not 0: the objects as of this time are being listed */
    uint64_t large, offset;           /* identifies the next version, a large one, of which `offset` bytes are sent */
    uint64_t history;                 /* the source's local__history */
    uint64_t relist;                  /* not 0: the history has changed, and a listing is due at this time */
    uint64_t overtaken;               /* forced listings since it was last current; 1 until the first `relist` */
    char key[WIRE_KEY_BYTES_MAX + 1]; /* the listing has come up to this key */
};
/* Missing members are zero. False: the key is too long. */
bool position_read(const json_t *json, struct position *out);
json_t *position_json(const struct position *self);
bool position_equal(const struct position *a, const struct position *b);
/* The source time up to which nothing more is to come. */
uint64_t position_closed(const struct position *self);

struct page {
    struct position from, to;
    uint64_t gap;                       /* not 0: versions between `from` and this time may be missing */
    char pools[PAGE_POOLS_BYTES];       /* of the gap, as JSON: see gaps.c */
    char lost[WIRE_KEY_BYTES_MAX + 1];  /* not empty: a version of this key is left out, because it is corrupt */
    uint64_t lost_time, lost_pool_size; /* its time, and how much of the key is its pool's prefix */
    uint64_t large_size; /* not 0: the only record has the chunk at `large_offset` of a value of this size */
    uint64_t large_offset;
    uint64_t read_ms;          /* how long the source of a pull took to make the page; 0: unknown */
    uint64_t final, final_cut; /* not 0: the source's event times up to `final` were final at that timestamp */
    bool more;                 /* the source has more at once */
    struct slice records;
};
/* Reads all but the records from the first bytes of a page, without checking its CRC. False: too few, or malformed. */
bool page_peek(struct slice bytes, struct page *out);
/* `bytes` is aligned to 8. Returns NULL, or what is wrong. */
const char *page_read(struct slice bytes, struct page *out);
/* `out` is empty before. */
void page_write(const struct page *self, struct emit *out);

/* A record that is not deleted and has no data says, in a listing, that the key still exists. A source of an earlier
 * release does not say which versions were `late`, so all count as that. */
void page_add_record(struct emit *records, const struct sluice_object *object, size_t prefix_size);
/* Walks the records of a page that page_read has checked; start with *offset = 0. */
bool page_next_record(const struct page *self, size_t *offset, struct sluice_object *out);

#endif
