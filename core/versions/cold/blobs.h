/* Corrupt values in RocksDB's blob files. An iterator that reaches one fails without telling the key, and a compaction
 * that moves one makes the whole database read-only. Private to core/versions. */
#ifndef VERSIONS_CORRUPTION_BLOBS_H
#define VERSIONS_CORRUPTION_BLOBS_H

#include "core/versions/cold/cold.h"

/* Stored in place of an entry or a chunk that is known to be corrupt. It fails every check, as the original did. */
#define BLOBS_LOST_MARK "LOST"

/* Moves `key` to the first stored key in [key, last], even if that key's value is corrupt. All keys in that range have
 * `size` bytes. NOT_FOUND: there is none. */
enum sluice_status blobs_first_key(const struct cold *cold, uint8_t *key, const uint8_t *last,
                                   size_t size) SLUICE_MUST_CHECK;

/* Reads all entries and chunks, and replaces the corrupt ones by the mark. Then a compaction can move the rest. */
enum sluice_status blobs_discard_corrupt(struct store *store) SLUICE_MUST_CHECK;

#endif
