/* Failure domains: which nodes fail together, according to their labels `zone` and `host`. */
#ifndef CLUSTER_TOPOLOGY_H
#define CLUSTER_TOPOLOGY_H

#include "protocol/map/map.h"

#define TOPOLOGY_NODES_MAX 64

/* For each node, a mask of the other nodes in its zone and on its host. Both relations are symmetric, and nodes that
 * share a host share a zone. All zero: every node fails independently. */
struct topology {
    uint64_t zone[TOPOLOGY_NODES_MAX];
    uint64_t host[TOPOLOGY_NODES_MAX];
    uint64_t dead, low_space; /* masks of the nodes that new replicas should avoid */
    /* While balancing is on: the recorded sizes of each node's replicas, and its capacity. */
    uint64_t bytes[TOPOLOGY_NODES_MAX], capacity[TOPOLOGY_NODES_MAX];
};

/* Covers the nodes in the mask `nodes`. A node without a label shares that domain with no other. Below
 * MAP_LEVEL_LABELS the map has no labels, so the placement is that of the releases that know no topology. */
void topology_init(struct topology *self, const struct map *map, uint64_t nodes);

/* The cost of a replica on `node` beside replicas on `others`. One more in its zone outweighs all on its host. */
unsigned topology_crowding(const struct topology *self, unsigned node, uint64_t others);
/* Those of `candidates` to which the replica on `from` can move without becoming more crowded. */
uint64_t topology_destinations(const struct topology *self, uint64_t replicas, unsigned from, uint64_t candidates);
/* In millionths of the node's capacity, with `more` bytes on it. 0 if no capacity is known. */
uint32_t topology_fullness(const struct topology *self, unsigned node, uint64_t more);

/* The largest kind of domain of which any one can fail and leave a majority of the replicas. */
enum topology_tolerance { TOPOLOGY_TOLERATES_NONE, TOPOLOGY_TOLERATES_HOST, TOPOLOGY_TOLERATES_ZONE };
enum topology_tolerance topology_tolerance(const struct topology *self, uint64_t replicas);

#endif
