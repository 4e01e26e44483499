/* How the index thread writes and rewrites pages and blocks. These functions add to the store's batch, which reads do
 * not see: the caller writes it before the same key or span is changed again. Private to core/versions. */
#ifndef VERSIONS_PACKED_PACKER_H
#define VERSIONS_PACKED_PACKER_H

#include "core/versions/cold/cursor.h"
#include "core/versions/conversion/conversion.h"
#include "core/versions/packed/shredded.h"
#include "core/versions/packed/span.h"
#include "core/versions/upkeep/renew.h"

#define PACKER_ROWS          (3 * PAGE_ROWS_MAX)
#define PACKER_SCRATCH_BYTES (SPAN_SLOTS * SPAN_ENTRY_BYTES_MAX)

struct store;
struct store_group;
struct store_item;

struct packer {
    void *compressor;
    /* tidy.c */
    uint64_t tidy_ns;           /* of the next step; UINT64_MAX: no span is untidy */
    uint64_t lap_ns;            /* of the next walk over the untidy spans, while one is under way */
    struct bytes lap, next_lap; /* the ranges of marks that these walks have yet to read */
    bool listed;                /* those cover all marks */
    uint64_t appended_bytes;    /* to value files, in this step */
    /* merge.c */
    struct bytes due_keys;
    struct unmerged *unmerged;
    uint64_t calm_ns;       /* from then on, unless another busy window comes first */
    uint64_t garbage_bytes; /* that merges have left in the tables */
    bool was_busy;
    uint64_t recent_versions, recent_since_ns;
    /* repack.c */
    struct bytes repacks; /* requests */
    size_t repacked;      /* of those bytes */
    struct renewals renewals;
    /* convert.c */
    struct conversion *conversion;
    uint64_t convert_ns; /* of the next step */
    _Atomic struct conversion_progress progress;
    /* pages.c */
    uint8_t copy[PAGE_COPY_BYTES_MAX], compressed[PAGE_COPY_BYTES_MAX], columns[PAGE_COPY_BYTES_MAX];
    struct shredder shredder;

    struct page_row rows[PACKER_ROWS];
    uint8_t scratch[PACKER_SCRATCH_BYTES];
};

/* ---- pages.c ---- */

/* Would a page move this inline value to a copy, once it has several? Readers of metadata then do not load it. */
bool pages_would_copy(const struct page_row *row);
/* Stores consecutive versions that no page has. With `more`, it leaves out the last rows, which may not fill a page.
 * Returns how many it stored. It chooses where the values go that the rows bring. */
size_t pages_put(struct store *store, uint32_t group, struct slice key, uint64_t first, const struct page_row *rows,
                 size_t count, bool more);
/* Deletes the page that holds exactly these rows, but not its copy. */
void pages_delete(struct store *store, uint32_t group, struct slice key, uint64_t first, const struct page_row *rows,
                  size_t count);
void pages_delete_copy(struct store *store, uint32_t group, struct slice key, uint64_t last, size_t parts);
/* Rewrites the cursor's page without these rows. Unless they are purged, renew.h may remove their values later. */
void pages_trim(struct store *store, struct cursor *cursor, const bool removed[PAGE_ROWS_MAX], bool purge);

/* ---- merge.c ---- */

/* When merge_step has work; UINT64_MAX: never. */
uint64_t merge_due_ns(const struct packer *self);
/* Some milliseconds of work. Writes the batch. */
void merge_step(struct store *store);
void merge_deinit(struct packer *self);
/* So many pages with so many rows have been replaced. */
void merge_count_garbage(struct packer *self, size_t pages, size_t rows);
/* For a cursor that gives up before many deleted records. The caller destroys them. */
rocksdb_readoptions_t *merge_options_create(void);

/* ---- repack.c ---- */

struct repack {
    uint32_t group;
    struct slice key;
    uint64_t first, last;        /* versions; short pages before them are taken too */
    const struct entry *entries; /* by revision; their versions may be from before the store had copies */
    size_t entry_count;
};
/* Repacks the newest of these versions, and returns the last one that is left, or 0. Writes the batch. */
uint64_t repack_key(struct store *store, const struct repack *task);
/* Queues that for repack_step, which does some milliseconds of work. */
void repack_request(struct packer *self, uint32_t group, struct slice key, uint64_t first, uint64_t last);
void repack_step(struct store *store);
/* Rewrites the cursor's page with a new copy. False: no memory, or a read failed. */
bool repack_page(struct store *store, struct cursor *cursor);

/* ---- convert.c ---- */

/* Before the store's threads start: gives the late versions from before format 6 their places on the object clock. */
enum sluice_status convert_index_late(struct store *store) SLUICE_MUST_CHECK;
/* When convert_step has work; UINT64_MAX: never. */
uint64_t convert_due_ns(const struct store *store);
/* Some milliseconds of work. Writes the batch. True: more can be done. */
bool convert_step(struct store *store);
/* False also if that cannot be read. Any thread. */
bool convert_is_finished(const struct cold *cold);
/* Releases the entries that it has loaded. A later step loads them again. */
void convert_forget(struct packer *self);

/* ---- blocks.c ---- */

/* Chooses the form of the batch's entries, and writes and syncs their file blocks. Returns the bytes written. */
uint64_t blocks_prepare(struct store *store);
/* The blocks and directories of the group's entries. */
void blocks_encode(struct store *store, struct store_group *group);
/* A batch of small values, encoded by column for a record of its own. Empty: it is stored as it is. */
struct slice blocks_shrink(struct store *store, const struct store_item *item);
struct slice blocks_shrink_trimmed(struct store *store, const struct entry *entry);
/* Adds table blocks of these entries, whose slots have no block. */
void blocks_put_table(struct store *store, struct span *span, const struct entry *entries, size_t count);
/* Deletes a block, and takes it out of its slots. */
void blocks_delete(struct store *store, struct span *span, size_t head);
/* Moves an entry, or the mark of its loss, to a record of its own. */
void blocks_move_out(struct store *store, struct span *span, const struct entry *entry);
/* Stores the directory without the blocks that have no entry left. `untidy`: also have the others rewritten. */
void blocks_put_span(struct store *store, struct span *span, bool untidy);
void blocks_deinit(struct packer *self);

/* ---- tidy.c ---- */

/* Rewrites some spans that are due, or with `all` some of all untidy ones. Writes the batch. True: there are more. */
bool tidy_step(struct store *store, bool all);
/* Packs the table blocks anew, with those of these entries that have a body. The caller stores the directory. */
enum sluice_status tidy_replace(struct store *store, struct span *span,
                                const struct entry replacements[SPAN_SLOTS]) SLUICE_MUST_CHECK;
void tidy_deinit(struct packer *self);

#endif
