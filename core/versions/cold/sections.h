/* A long batch that RocksDB keeps is cut into sections between its operations, so that a
 * value is read without the others. Its record of kind 'E' has the header alone. Private to core/versions. */
#ifndef VERSIONS_COLD_SECTIONS_H
#define VERSIONS_COLD_SECTIONS_H

#include "core/versions/cold/cold.h"

#define SECTION_BYTES (32u << 10) /* at most, unless it has one operation */

/* These add to the index thread's batch. False: the entry is not worth it. */
bool sections_put(struct store *store, uint32_t group, const struct entry *entry);
/* False: RocksDB has none of this entry. */
bool sections_drop(struct store *store, uint32_t group, uint64_t revision);

/* Verifies and copies a range of the body. NOT_FOUND: the entry has no sections. */
enum sluice_status sections_read(const struct cold *cold, uint32_t group, uint64_t revision, uint64_t from,
                                 uint64_t size, uint8_t *out) SLUICE_MUST_CHECK;
/* A copy of `bare`, which is no patch, with its value. NOT_FOUND: read the whole entry. AGAIN without a miss: a thread
 * has to read it. */
enum sluice_status sections_version(const struct cold *cold, uint32_t group, const struct version *bare,
                                    struct version *out) SLUICE_MUST_CHECK;

#endif
