/* An index of large values by their checksums, which RocksDB holds while the node is being refilled. Snapshots bring a
 * value and a lambda's copy of it hours apart, and the table in memory remembers neither that long nor across a start.
 * For the index thread. */
#ifndef VERSIONS_VALUES_HINTS_H
#define VERSIONS_VALUES_HINTS_H

#include "core/versions/values/files.h"

struct store;

/* Before an entry's values are written. `refilling`: it is of a snapshot. An hour after the last such entry, this adds
 * the removal of all hints to the batch. */
void hints_begin(struct store *store, bool refilling);
/* Adds the hints for an entry's values to the batch. */
void hints_put(struct store *store, const struct entry *entry, const struct value_set *set);
/* For value_files_options.find_hint. */
bool hints_find(void *store, struct value_hint *hint);

#endif
