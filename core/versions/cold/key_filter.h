/* The key filter: a Bloom filter of all keys in the store's index, so that the put of a new key needs no search in
 * RocksDB. Private to core/versions.
 *
 * It takes no memory until lookups have often found nothing. A thread then fills it from the index, and again whenever
 * it is full and the keys have doubled, which clears out the deleted ones. Meanwhile it rules out nothing. */
#ifndef VERSIONS_KEY_FILTER_H
#define VERSIONS_KEY_FILTER_H

#include "core/versions/cold/cold.h"

#define KEY_FILTER_MISSES 4096u /* lookups in vain before it is filled */

struct key_filter;

/* NULL: no memory. */
struct key_filter *key_filter_create(uint64_t bytes);
/* Before RocksDB is closed. NULL is fine. */
void key_filter_destroy(struct key_filter *self);

/* Any thread. True only if the index has no record with this prefix (cold__index_prefix). */
bool key_filter_excludes(const struct key_filter *self, struct slice prefix);
/* Any thread. A lookup in RocksDB has found nothing. */
void key_filter_missed(struct key_filter *self);

/* The index thread, for each record after it was written and before it is published. `first`: of its key. */
void key_filter_add(struct key_filter *self, struct slice prefix, bool first);
/* The index thread, between batches: begins to fill the filter if that is due. */
void key_filter_maintain(struct key_filter *self, const struct cold *cold);

#endif
