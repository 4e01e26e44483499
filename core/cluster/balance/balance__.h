/* What the files of this folder share. */
#ifndef CLUSTER_BALANCE_INTERNAL_H
#define CLUSTER_BALANCE_INTERNAL_H

#include "core/cluster/balance/plan.h"
#include "core/cluster/healing/healing__.h"

/* A write costs its leader about as much time as this many bytes of a value do. */
#define USAGE_WRITE_COST (UINT64_C(64) << 10)

enum { USAGE_VOTES = 1, USAGE_CATCHES_UP = 2, USAGE_LEADS = 4 };

/* Storage nodes send this to the map's replicas. Little-endian. */
struct usage_report {
    uint64_t map_epoch;
    uint64_t time_ns; /* the sender's monotonic clock */
    uint64_t file_system, room_bytes;
    uint64_t count;
    struct usage_replica {
        uint32_t shard, flags;
        uint64_t bytes;
        uint64_t work; /* a counter: the bytes written, and USAGE_WRITE_COST for each entry */
    } replicas[];
};
_Static_assert(sizeof(struct usage_report) == 40 && sizeof(struct usage_replica) == 24, "frozen layout");

/* The nodes that a shard's replicas, or its leadership, have left lately. */
struct departures {
    uint64_t nodes, latest_ns;
};

/* What the map's leader knows of a shard. */
struct shard_usage {
    uint32_t id;
    uint64_t bytes;               /* of its largest replica */
    uint64_t voting, catching_up; /* masks of nodes */
    uint64_t load;                /* work per second: the lower of the last two windows, which ignores bursts */
    uint32_t windows;             /* that have ended */
    uint16_t leader;              /* during the present window */
    uint64_t window_ns, window_work, last_rate;
    struct departures replicas, leaders;
};

/* The reports, put together. */
struct cluster_usage {
    struct targets targets; /* the healthy nodes are those with a current report */
    struct plan_node nodes[TOPOLOGY_NODES_MAX];
    uint64_t full; /* a mask of the nodes that refuse writes */
    bool copying;  /* a replica is being filled, and can finish */
    bool degraded; /* a replica is missing, or its move cannot finish */
};

struct participant;
/* gather.c. Also updates the participant's `shards`. False: reports are on their way, or memory is out. */
bool gather__usage(struct participant *self, const struct map *map, struct cluster_usage *out);

/* rebalance.c */
/* "balancing_set": {"enabled"}. */
enum sluice_status rebalance__set(struct edit *edit) SLUICE_MUST_CHECK;
/* "rebalance": {"epoch", "nodes": [{"node", "bytes"}], "shards": [{"shard", "bytes", "busy"}],
 * "replicas": [{"shard", "from", "to", "bytes"}], "leaders": [{"shard", "to"}]}. */
enum sluice_status rebalance__apply(struct edit *edit) SLUICE_MUST_CHECK;
/* The nodes that may get a replica of the pool. */
uint64_t rebalance__eligible(const struct map *map, const struct map_pool *pool);

#endif
