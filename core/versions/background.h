/* All that the storage engine's write path may ask of the background work above it; scripts/borders allows no other
 * call upwards. For the index thread. Private to core/versions. */
#ifndef VERSIONS_BACKGROUND_H
#define VERSIONS_BACKGROUND_H

#include "core/versions/cold/store__.h"

/* Compacts the group's log, unless that has to wait for the window. */
void store__run_compact(struct store *self, struct store_group *group);
/* A window has brought `count` versions of the key, up to this one. `copies`: some of them suit a copy. */
void merge_note(struct store *store, uint32_t group, struct slice key, uint64_t number,
                const struct cold_record *record, size_t count, bool copies);
/* After a window with so many versions was written. Writes the batch. */
void merge_after_window(struct store *store, uint64_t versions);
/* Has the span's blocks rewritten soon, also after a restart. */
void tidy_request(struct store *store, struct span *span);
/* Tallies the group's part of the window. */
void tally_window(struct store_group *group);

/* Adds a mark for the page that ends with this version to the store's batch. */
void renew_later(struct store *store, uint32_t group, struct slice key, uint64_t last);

#endif
