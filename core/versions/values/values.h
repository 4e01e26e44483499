/* Value files hold the bodies of entries that brought one large, incompressible value. RocksDB keeps only the entry's
 * header and its extent. This saves RocksDB's copies, checksum and compression attempt, and a deleted value's blocks
 * are freed without moving its neighbors. Private to core/versions.
 *
 * - A body is durable before RocksDB gets its extent.
 * - A block is written once. It is freed only when no extent covers it, now or after a crash. */
#ifndef VERSIONS_VALUES_VALUES_H
#define VERSIONS_VALUES_VALUES_H

#include <limits.h>

#include "core/versions/cold/cold.h"

#define VALUE_FILE_SUFFIX ".values"
#define VALUE_FILE_BYTES  (256u << 20) /* the batch that passes this size is the file's last */
#define VALUE_BLOCK_BYTES 4096u        /* each body begins on a block */
#define VALUE_BYTES_MIN   (32u << 10)
#define VALUE_PIECES_MAX  (ENTRY_BODY_BYTES_MAX / COLD_PIECE_BYTES + 1u)

struct store;
struct store_item;

struct value_place {
    uint32_t file; /* 0: the body is not in a value file */
    uint32_t offset;
};

/* The record of kind 'L'. It is stored with as many checksums as the body has pieces. */
struct value_extent {
    uint32_t crc; /* CRC32C of what follows, and of the record's key */
    uint32_t size;
    struct value_place place;
    uint32_t piece_crcs[VALUE_PIECES_MAX]; /* CRC32C of each COLD_PIECE_BYTES of the body */
};
_Static_assert(offsetof(struct value_extent, place) == 8 && offsetof(struct value_extent, piece_crcs) == 16,
               "frozen layout");

/* extent.c. Any thread. */
void values_path(char out[PATH_MAX], const char *directory, uint64_t file);
void values_extent_put(rocksdb_writebatch_t *batch, uint32_t group, const struct entry *entry,
                       struct value_place place);
void values_extent_delete(rocksdb_writebatch_t *batch, uint32_t group, uint64_t revision);
/* False: the record is corrupt. */
bool values_extent_parse(struct slice key, struct slice record, struct value_extent *out);
/* NOT_FOUND: the entry is not in a value file. */
enum sluice_status values_extent_find(const struct cold *cold, uint32_t group, uint64_t revision,
                                      struct value_extent *out) SLUICE_MUST_CHECK;

/* read.c. Any thread. Reads and verifies a range of the body. CORRUPT also if the file is missing or short. */
enum sluice_status values_read(const struct cold *cold, const struct value_extent *extent, uint64_t from, uint64_t size,
                               uint8_t *out) SLUICE_MUST_CHECK;

/* write.c. The index thread's, but for the atomic fields. */
struct value_writer {
    int fd;                  /* of the open file; -1: none */
    struct value_place next; /* where the next body goes */
    uint32_t synced;         /* the open file is durable up to here */
    uint32_t written_back;   /* and on the disk up to here */
    uint64_t retry_ns;       /* after a failure, values go to RocksDB until then */
    void *compressor;
    _Atomic struct value_place published; /* RocksDB has every extent that it will ever get below this place */
    atomic_uint_fast64_t bytes;           /* that the files take, about */
};

void values_init(struct value_writer *self, const char *directory);
void values_deinit(struct value_writer *self);
/* Writes and syncs the bodies of the batch that belong in a value file, and sets their items' places. A body that
 * cannot be written gets no place, so it goes to RocksDB. Returns the bytes written. */
uint64_t values_write_batch(struct store *store);
/* The same for one body. */
struct value_place values_write_one(struct store *store, const struct buf *body);
/* After RocksDB has taken the batch with their extents. */
void values_publish(struct value_writer *self);

/* collect.c. The reclaim thread. Frees the blocks that no extent covers, and adds their size to `*freed_bytes`.
 * Marks the store as damaged if a file is missing or short.
 * STORAGE_FULL: there is no room for the flush that must come first. */
enum sluice_status values_collect(struct store *store, uint64_t *freed_bytes) SLUICE_MUST_CHECK;

#endif
