/* The memory budget of volatile replicas, and retention's steps (docs/design/storage.md, "Retention"):
 *
 * 1. The leader turns each scope's limits into a cutoff.
 * 2. It holds the cutoff back for lambdas, mirrors, imports and backups.
 * 3. It counts the events that lambdas will miss (missed.c), and proposes the cutoff with the holds.
 * 4. The log commits it, and reads follow it immediately.
 * 5. Each replica deletes the expired versions in the background, and compacts its log up to the entries that it keeps
 *    for lagging followers.
 *
 * Invariants: no cutoff passes a reader that retention waits for. Only a volatile shard cuts into the minimum history.
 */
#ifndef SHARD_RETENTION_INTERNAL_H
#define SHARD_RETENTION_INTERNAL_H

#include "core/shard/host__.h"

/* budget.c: the memory of volatile replicas. */
/* Tells all nodes the earliest time at which this node's lambdas may still read; 0: they have no unfinished event. */
void budget__set_needed(struct host *self, uint64_t time);
/* The earliest such time of all nodes; UINT64_MAX: there is none. */
uint64_t budget__needed(const struct host *self);
void budget__release(struct replica *self);
void budget__heard(struct host *self, uint16_t from, const void *data, size_t size);
/* Twice what the replica may hold before its history is trimmed: what others leave, and an equal share at least. */
uint64_t budget__share(const struct replica *self);
/* Would so many more bytes leave all history in place? BUSY: that depends on the writes in flight. */
enum sluice_status budget__keeps_history(const struct replica *self, uint64_t bytes);
/* Are three quarters of the budget used, on any voter? */
bool budget__tight(const struct replica *self);
/* For audits: is the node's usage the sum of its replicas' parts? */
bool budget__adds_up(const struct host *self);

/* retention.c: what the leader says of it, and its carrying out. */
void retain__turn(struct replica *self, uint64_t now);
uint64_t retain__next_ns(const struct replica *self);
/* Memory is short: retention looks at once. Returns the bytes of history that it could still drop. */
uint64_t retain__pressed(struct replica *self);
/* Only if the replica has `retain`: a scope's size and limits, and a bound of the event times in the history. */
struct scope_size retain__size(const struct replica *self, uint32_t owner);
uint64_t retain__newest_superseded(const struct replica *self);
/* The scope whose limits apply to the key. */
uint32_t retain__owner(const struct replica *self, struct slice key);
/* Just before the first entry from `revision` on; UINT64_MAX: there is none. */
uint64_t retain__time_before(const struct replica *self, uint64_t revision);
void retain__deinit(struct replica *self);

#endif
