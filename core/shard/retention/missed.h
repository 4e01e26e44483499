/* Counts the events that a lambda misses when retention stops waiting for it. Private to core/shard. */
#ifndef SHARD_MISSED_H
#define SHARD_MISSED_H

#include "core/shard/host__.h"

/* The leader is about to remove history up to `time`. False: the count is not complete; call again in the next round,
 * and remove nothing until then. */
bool missed__prepare(struct replica *self, uint64_t time) SLUICE_MUST_CHECK;
struct map_lambda;
/* May this shard hold events of the lambda? */
bool missed__has_events(const struct replica *self, const struct map *map, const struct map_lambda *entry);
/* Is there a lambda without a feed that may have events in this shard? True if the map is unknown. */
bool missed__awaits_feed(const struct replica *self);
void missed__deinit(struct replica *self);

#endif
