/* How far a node has come in refilling its peers, in the shards that it leads. */
#ifndef SHARD_REFILL_H
#define SHARD_REFILL_H

#include "core/shard/host.h"

#define REFILL_UNKNOWN UINT64_MAX

struct refill_report {
    uint32_t shards;       /* in which the peer is behind; 0: the rest means nothing */
    uint64_t sent_bytes;   /* since it was last up to date */
    uint64_t left_bytes;   /* an estimate */
    uint64_t rate;         /* recent bytes per second */
    uint64_t seconds_left; /* REFILL_UNKNOWN: the peer does not gain on the writes */
};
/* As of the last host_sample_activities. */
struct refill_report host_refill(const struct host *self, uint16_t node);
/* A counter of what this process has proposed as the leader of an open group. */
uint64_t host_written_bytes(struct host *self, uint32_t group);

#endif
