/* The record cache: the index's records in memory, packed to some ten bytes each, so that an old version costs one read
 * of RocksDB, that of its entry. Private to core/versions.
 *
 * It holds nothing that the index does not: a record is put after it was written, and forgotten before it is deleted.
 * That it lacks one says nothing. Records are named by their keys in the index (cold__index_key). One thread changes
 * the cache; any may read it. */
#ifndef VERSIONS_RECORDS_H
#define VERSIONS_RECORDS_H

#include "core/versions/cold/cold.h"

/* An object's versions whose numbers give the same quotient by this lie in one page, and leave the cache together. */
#define RECORDS_PER_PAGE 128u

struct records;

/* NULL: no memory. */
struct records *records_create(uint64_t bytes_max);
/* NULL is fine. */
void records_destroy(struct records *self);

/* Fills the record, but for its checksum, and the content type. Never waits: false also while the cache is changed. */
bool records_get(struct records *self, struct slice name, struct cold_found *out);
/* Copies a record; one that does not follow the last of its page begins that anew. Pages that were not used lately make
 * room (CLOCK; Corbató, 1968). Where there is no memory the record is not kept. */
void records_put(struct records *self, struct slice name, const struct cold_record *record, const char *type);
/* The older ones of its page go with it. */
void records_forget(struct records *self, struct slice name);
void records_forget_group(struct records *self, uint32_t group);

/* Any thread. */
struct store_figures records_figures(const struct records *self);

#endif
