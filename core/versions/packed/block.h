/* Log entries of one shard, encoded by column. They come back byte for byte: a body that is not a regular command is
 * stored as one string. Frozen. Private to core/versions. */
#ifndef VERSIONS_PACKED_BLOCK_H
#define VERSIONS_PACKED_BLOCK_H

#include "core/versions/entry.h"
#include "core/versions/packed/columns.h"

#define BLOCK_ENTRIES_MAX    128u
#define BLOCK_BODY_BYTES_MAX (512u << 10) /* of all bodies together */

struct block {
    uint32_t count;
    struct entry entries[BLOCK_ENTRIES_MAX]; /* without bodies */
    struct slice bodies[BLOCK_ENTRIES_MAX];
    uint8_t bytes[];
};

/* About how many bytes of the entry's body do not repeat in similar entries. Values that gets read from blocks count
 * three times, which keeps those blocks short. */
size_t block_weight(const struct entry *entry);
/* Each entry has a body that matches its checksum. */
void block_encode(const struct entry *entries, size_t count, struct column_writer *writer);
/* Verifies the bodies against their original checksums. Zeros may follow the encoding. The caller frees the block. */
enum sluice_status block_decode(struct slice encoded, uint32_t group, struct block **out) SLUICE_MUST_CHECK;
/* With a copy of its body. CORRUPT: the block does not have it. */
enum sluice_status block_entry(const struct block *self, uint64_t revision, struct entry *out) SLUICE_MUST_CHECK;

#endif
