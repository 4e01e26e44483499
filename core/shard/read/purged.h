/* Reads of many keys, and the versions that a purge has removed from among them. */
#ifndef SHARD_PURGED_H
#define SHARD_PURGED_H

#include "core/shard/host__.h"

/* Has a purge removed an event that this watch has yet to get? */
bool purged__from_watch(struct host__reader *reader);
/* The same for a watch that is about to start after reader->after_time, and has no position yet. */
bool purged__after_time(const struct host__reader *reader);
/* The time of the latest purge that leaves this range incomplete; 0: none does. */
uint64_t purged__from_range(const struct replica *replica, const struct wire_query *query);

/* A tombstone as a backup has it: if a purge wrote it, with the content type of protocol/restored_losses.h. */
struct version purged__marked(const struct replica *replica, const struct version *tombstone,
                              char field[WIRE_STORED_TYPE_BYTES_MAX]);

/* Has another pool taken this key? The tombstone of its purge can still be here, and no read may show it. */
bool purged__left_behind(const struct replica *replica, const char *key, size_t size);

#endif
