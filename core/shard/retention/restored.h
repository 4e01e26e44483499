/* How far a restore has come in a shard. Retention's earlier cutoffs cannot affect the rest of that restore. */
#ifndef SHARD_RESTORED_H
#define SHARD_RESTORED_H

#include "core/shard/host.h"

/* A commit timestamp of the original store; 0: nothing was restored. */
uint64_t host_group_restored_time(const struct host *self, uint32_t group);
/* The backup lacked versions of these scopes up to this time; 0: it lacked none, or nothing was restored. */
uint64_t host_group_restored_cut(const struct host *self, uint32_t group, uint64_t scopes);
/* The latest map whose limits this leader has applied to the restored history, with committed cutoffs. 0: none yet;
 * UINT64_MAX: the shard has no limits. */
uint64_t host_group_retention_epoch(const struct host *self, uint32_t group);

#endif
