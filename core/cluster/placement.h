/* Which nodes hold a shard. Pure: the placement that is, and the nodes that may be used, in; the one to be wanted, out.
 *
 * It keeps what can stay, gives each shard as many replicas as it wants (or as there are nodes), evens out the number
 * of replicas per node to within one with as few moves as that takes, and then does the same for the preferred leaders,
 * by reordering alone.
 *
 * Failure domains come before balance: a shard's replicas are spread as evenly as possible over zones, then over hosts,
 * and no move for balance makes that worse.
 *
 * Shards that name their pool are evened out within it first. Counts move no replica of a shard that has a size, and no
 * leader of a busy one: balance/ places those.
 *
 * A dead node gets a replica only if no other node is left, and a node that is low on space only if the failure domains
 * require it too. Both keep what they have: healing/ moves replicas off dead nodes. */
#ifndef CLUSTER_PLACEMENT_H
#define CLUSTER_PLACEMENT_H

#include "core/cluster/topology.h"

#define PLACEMENT_NODES_MAX TOPOLOGY_NODES_MAX

struct placement_shard {
    uint32_t wanted;                  /* replicas, at least 1 */
    uint16_t nodes[MAP_REPLICAS_MAX]; /* in: what is; out: what is wanted, the preferred leader first */
    uint32_t count;
    /* All zero unless balancing is on. */
    uint32_t pool; /* from 1 on; the shards of a pool are neighbors */
    bool busy;
    uint64_t bytes;
};

/* `usable` is a mask of nodes 1 … 63, not empty. Shards before `first` are counted and stay as they are. */
void placement_solve(const struct topology *topology, uint64_t usable, struct placement_shard *shards, size_t count,
                     size_t first);
/* Only the last part of that, which reorders the nodes. */
void placement_lead(const struct topology *topology, uint64_t usable, struct placement_shard *shards, size_t count,
                    size_t first);
/* The shard's nodes as a mask. */
uint64_t placement_nodes(const struct placement_shard *shard);

#endif
