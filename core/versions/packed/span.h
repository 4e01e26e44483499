/* Small entries are stored in blocks. A span is SPAN_SLOTS consecutive revisions of a shard, and its directory says
 * which block holds each of them. An entry that no directory lists has a record of its own ('E'), or is gone.
 *
 * - A table block is encoded by column (block.h), and stored in parts that RocksDB keeps in its tables.
 * - A file block lies in a value file. Each of its entries has its own checksums and is read alone.
 *
 * An entry can move to another block or to a record of its own, but never from such a record into a block. Readers
 * therefore ask the directory first. Frozen. Any thread. Private to core/versions. */
#ifndef VERSIONS_PACKED_SPAN_H
#define VERSIONS_PACKED_SPAN_H

#include "core/versions/cold/cold.h"
#include "core/versions/packed/block.h"

#define SPAN_SLOTS           BLOCK_ENTRIES_MAX
#define SPAN_VERSIONS_MAX    127u /* of one entry */
#define SPAN_BODY_BYTES_MAX  16312u
#define SPAN_ENTRY_BYTES_MAX (sizeof(struct entry_header) + SPAN_BODY_BYTES_MAX)
#define SPAN_PARTS_MAX       255u

#define SPAN_UNTIDY 1u /* it has a record of kind 'H' */
#define SPAN_URGENT 2u /* it holds purged or corrupt bytes */

struct span {
    uint32_t group;
    uint64_t first; /* the revision of slot 0 */
    uint64_t flags;
    uint64_t block[SPAN_SLOTS]; /* span_block_id; 0: none. A removed entry keeps it until its bytes have gone. */
    uint64_t left[SPAN_SLOTS];  /* the entry's versions; 0: it is not here */
    uint64_t size[SPAN_SLOTS];  /* the entry's bytes in a file block, or the parts of its table block */
};

/* A block is named by its kind and its first slot. */
static inline uint64_t span_block_id(size_t slot, bool in_file)
{
    return 1 + slot + (in_file ? SPAN_SLOTS : 0);
}

static inline bool span_in_file(const struct span *self, size_t slot)
{
    return self->block[slot] > SPAN_SLOTS;
}

/* The first slot of this slot's block. */
static inline size_t span_head(const struct span *self, size_t slot)
{
    return (self->block[slot] - 1) % SPAN_SLOTS;
}

static inline bool span_is_head(const struct span *self, size_t slot)
{
    return self->block[slot] != 0 && span_head(self, slot) == slot;
}

/* The bytes of a file block's entries before slot `end`. */
uint32_t span_file_offset(const struct span *self, size_t head, size_t end);

/* The key of the directory ('G') or of its mark ('H'), and that of a part of a table block. */
size_t span_key(cold_key out, char kind, uint32_t group, uint64_t revision);
size_t span_part_key(cold_key out, const struct span *self, size_t head, size_t part);
size_t span_encode(const struct span *self, struct slice name, uint8_t out[COLD_TABLE_BYTES_MAX]);
/* Leaves `group` and `first` alone. */
bool span_decode(struct slice name, struct slice stored, struct span *out);

/* The directory of this revision's span; an empty one if there is none. */
enum sluice_status span_read(const struct cold *cold, uint32_t group, uint64_t revision,
                             struct span *out) SLUICE_MUST_CHECK;
/* The caller frees the block. */
enum sluice_status span_read_table_block(const struct cold *cold, const struct span *self, size_t head,
                                         struct block **out) SLUICE_MUST_CHECK;
/* Bytes of a file block, unverified. AGAIN: without `wait`, they are not in the page cache. */
enum sluice_status span_read_file_block(const struct cold *cold, const struct span *self, size_t head, uint32_t from,
                                        uint32_t size, bool wait, uint8_t *out) SLUICE_MUST_CHECK;
/* Verifies and copies one entry of a file block: its header and body, or a zstd frame of them. */
enum sluice_status span_file_entry(const struct cold *cold, struct slice stored, uint32_t group, uint64_t revision,
                                   struct entry *out) SLUICE_MUST_CHECK;

/* As cold_entry, cold_entry_header and cold_next, for the entries in blocks alone. */
enum sluice_status span_entry(const struct cold *cold, uint32_t group, uint64_t revision,
                              struct entry *out) SLUICE_MUST_CHECK;
enum sluice_status span_entry_header(const struct cold *cold, uint32_t group, uint64_t revision, struct entry *out,
                                     uint32_t *body_size) SLUICE_MUST_CHECK;
enum sluice_status span_next(const struct cold *cold, uint32_t group, uint64_t revision, uint64_t last,
                             uint64_t *next) SLUICE_MUST_CHECK;

/* The directories and table blocks that were decoded last, for readers that follow the log. NULL: no memory. */
struct span_cache *span_cache_create(void);
/* The index thread calls it right before and right after each write to RocksDB. */
void span_cache_toggle(struct span_cache *self);
/* Replaces a zstd frame by its contents in `out`, using the cache's decompressor. */
enum sluice_status span_decompress(struct span_cache *cache, struct slice *stored, uint8_t *out,
                                   size_t capacity) SLUICE_MUST_CHECK;
/* NULL is fine. */
void span_cache_destroy(struct span_cache *self);

#endif
