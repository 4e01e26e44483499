/* Reads, and the versions that a purge has removed from among their results. */
#ifndef SHARD_PURGED_H
#define SHARD_PURGED_H

#include "core/shard/host__.h"
#include "protocol/query/query.h"

/* Has a purge removed an event that this watch has yet to get? */
bool purged__from_watch(struct host__reader *reader);
/* The same for a watch that is about to start after reader->after_time, and has no position yet. */
bool purged__after_time(const struct host__reader *reader);
/* The time of the latest purge that leaves this range incomplete; 0: none does. */
uint64_t purged__from_range(const struct replica *replica, const struct query *query);
/* Does this time precede a purge of the key whose start is unknown? Only reads of that one key assume the worst. */
bool purged__may_cover(const struct replica *replica, struct slice key, uint64_t time);

/* A tombstone as a backup has it: with the content type of protocol/backup/restored_losses.h, if a purge wrote it or it
 * could be mistaken for that. */
struct version purged__marked(const struct replica *replica, const struct version *tombstone,
                              char field[WIRE_STORED_TYPE_BYTES_MAX]);

/* Has another pool taken this key? The tombstone of its purge can still be here, and no read may show it. */
bool purged__left_behind(const struct replica *replica, const char *key, size_t size);

#endif
