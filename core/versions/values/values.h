/* The store's use of value files. RocksDB keeps only an entry's header and where its large values are. This saves
 * RocksDB's copies, checksum and compression attempt, and a deleted value's blocks are freed without moving its
 * neighbors. Private to core/versions. */
#ifndef VERSIONS_VALUES_VALUES_H
#define VERSIONS_VALUES_VALUES_H

#include "core/versions/cold/cold.h"
#include "core/versions/values/layout.h"

#define VALUE_PIECES_MAX   (ENTRY_BODY_BYTES_MAX / VALUE_PIECE_BYTES + 1u)
#define VALUE_LAYOUT_PIECE (UINT32_MAX - 1u) /* the record of kind 'B' with this number holds the entry's layout */

struct store;
struct store_group;

/* A record of kind 'L' keeps blocks from being freed. In format 4 it is this struct, covers an entry's whole body, and
 * has as many checksums as that has pieces. From format 5 on, `size` is 0 and value_spans follow it.
 * Those that do not fit in a table go to further records, whose keys end with a byte that counts from 1. */
struct value_extent {
    uint32_t crc; /* CRC32C of what follows, and of the record's key */
    uint32_t size;
    struct value_place place;
    uint32_t piece_crcs[VALUE_PIECES_MAX];
};
_Static_assert(offsetof(struct value_extent, place) == 8 && offsetof(struct value_extent, piece_crcs) == 16,
               "frozen layout");

/* ---- extent.c: the records ---- */

/* How many spans a record of kind 'L' has; 0: it is corrupt. */
size_t values_extent_count(struct slice key, struct slice record);
struct value_span values_extent_span(struct slice record, size_t which);
/* The record's first span. NOT_FOUND: the entry is not in a value file. */
enum sluice_status values_extent_find(const struct cold *cold, uint32_t group, uint64_t revision,
                                      struct value_extent *out) SLUICE_MUST_CHECK;
/* Do the entry's records keep these bytes? */
bool values_extent_covers(const struct cold *cold, uint32_t group, uint64_t revision, struct value_span bytes);
/* An entry's layout, which stays valid until it is closed. NOT_FOUND: it has none. */
struct stored_layout {
    struct value_layout layout;
    rocksdb_pinnableslice_t *pin;
};
enum sluice_status values_layout_open(const struct cold *cold, uint32_t group, uint64_t revision,
                                      struct stored_layout *out) SLUICE_MUST_CHECK;
void values_layout_close(struct stored_layout *self);
/* Verifies and copies a range of the entry's body. NOT_FOUND likewise. */
enum sluice_status values_entry_read(const struct cold *cold, uint32_t group, uint64_t revision, uint64_t from,
                                     uint64_t size, uint8_t *out) SLUICE_MUST_CHECK;
/* These add to the index thread's batch. */
/* Replaces the entry's records. False: it is in no value file, as when `set` is NULL, and RocksDB must take its body.
 * `again`: the store may have the entry already. */
bool values_entry_put(struct store *store, uint32_t group, const struct entry *entry, struct value_set *set,
                      bool again);
/* The record for bytes from values_append. */
void values_block_put(struct store *store, uint32_t group, uint64_t revision, struct value_span span);
/* Deletes either kind, if RocksDB has it. */
void values_entry_drop(struct store *store, uint32_t group, uint64_t revision);

/* ---- batch.c: the index thread's writes. They stay pinned until the next values_publish. ---- */

struct value_batch {
    struct bytes sets;       /* struct value_set *, with a reference each */
    size_t unsynced_from;    /* the first one that values_sync has not seen */
    struct bytes dropped;    /* struct value_span */
    uint64_t hints_until_ns; /* see hints.h; 0: there are none */
    bool hints_known;        /* this process has looked for stored ones */
};

/* Sets store->cold.values. */
enum sluice_status values_open(struct store *store, const struct store_options *options) SLUICE_MUST_CHECK;
void values_close(struct store *store);
/* Gives the batch's items their `values`: those that the WAL has written, or else new ones. Returns the bytes
 * that they count toward a flush. */
uint64_t values_write_batch(struct store *store);
/* Whether the entry's values are in files already and stay there, so that it adds little to a batch. */
bool values_are_final(struct store *store, const struct buf *body);
/* Whether the WAL has put any of the body's values in a file. */
bool values_are_logged(struct store *store, const struct buf *body);
/* A set for the trimmed body of a stored entry, with the places that it takes over. NULL: there are none. */
struct value_set *values_inherit(struct store *store, const struct entry *entry, struct buf *trimmed);
/* Writes one body anew, except for what it has `inherited`. NULL: RocksDB must take it. */
struct value_set *values_write_one(struct store *store, struct buf *body, struct value_set *inherited);
/* The bytes that the batch has dropped since `dropped` had this size. */
uint64_t values_dropped_since(const struct store *store, size_t size);
/* Writes bytes that have checksums of their own. False: RocksDB must take them. */
bool values_append(struct store *store, struct slice bytes, struct value_place *out);
/* False: all that was appended since the last call is void. */
bool values_sync(struct store *store);
/* Both at once, for bytes that replace longer ones and may therefore use the disk's reserve. */
bool values_replace(struct store *store, struct slice bytes, struct value_place *out);
/* After each write to RocksDB. */
void values_publish(struct store *store);
/* RocksDB has the group's state record for this revision, so a start after the next flush replays nothing up to it. */
void values_indexed(const struct store_group *group, uint64_t revision);

/* ---- collect.c: the reclaim thread ---- */

/* Frees the blocks that nothing uses, and adds their size to `*freed_bytes`. Marks the store as damaged if a file is
 * missing or short. STORAGE_FULL: there is no room for the flush that must come first. */
enum sluice_status values_collect(struct store *store, uint64_t *freed_bytes) SLUICE_MUST_CHECK;
/* Has enough died to be worth that flush? */
bool values_collection_due(struct store *store);

#endif
