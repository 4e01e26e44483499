/* How long a write takes to become durable, on this node and on its peers. The times are those of this node's latest
 * ceilings, so they stand still while it is idle. */
#ifndef SHARD_SYNC_TIMES_H
#define SHARD_SYNC_TIMES_H

#include "core/shard/host.h"

/* 0: unknown. */
uint64_t sync_times_of(const struct host *host, uint16_t node);
uint64_t sync_times_longest(const struct host *host);
/* Is the disk of `node` so slow that voters with disks like that of `other` would not wait for its election? */
bool sync_times_lags(const struct host *host, uint16_t node, uint16_t other);
/* Starts a measurement, which costs every node one WAL write. */
void sync_times_refresh(struct host *host);

#endif
