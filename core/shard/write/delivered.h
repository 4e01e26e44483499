/* Writes with WIRE_FLAG_DELIVERED in a persistent pool: the leader responds once a quorum has the entry in memory, if
 * it can predict the outcome. The entry is still applied only when it is stable. */
#ifndef SHARD_DELIVERED_H
#define SHARD_DELIVERED_H

#include "core/shard/host__.h"
#include "protocol/query/query.h"

/* The leader has queued such a write. replica.delivered is then set until all of them are stable. */
void delivered__want(struct replica *self);
/* Responds to those that a quorum has by now. Called at the end of a round while replica.delivered is set. */
void delivered__pump(struct replica *self);
/* The revision that must be stable before a linearizable read that arrives now is served. */
uint64_t delivered__barrier(const struct replica *self, const struct query *query);
void delivered__drop(struct replica *self);

#endif
