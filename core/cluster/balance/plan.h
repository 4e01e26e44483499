/* Chooses the next moves that even out a load: replicas by bytes, or leaders by writes. Pure.
 *
 * A node's utilization is its load divided by its capacity. A step relieves the most utilized node that it can, and
 * leaves every receiver clearly below where that node was. So the sorted utilizations fall with each step, and no
 * placement comes back while the weights stay the same. */
#ifndef CLUSTER_BALANCE_PLAN_H
#define CLUSTER_BALANCE_PLAN_H

#include "core/cluster/topology.h"

/* Fewer than a leader runs to replace dead nodes, so that a repair can always start. */
#define PLAN_MOVES_MAX 3u

struct plan_node {
    uint64_t load, capacity; /* a capacity of 0: the node takes no part */
    uint64_t room;           /* for additional copies, since the source keeps its own until the move ends */
    uint64_t siblings;       /* a mask of the other nodes on its file system */
};

struct plan_item {
    uint32_t shard;
    uint64_t weight;
    uint64_t holders, allowed; /* masks: the nodes that have it, and those that may get it */
};

struct plan_model {
    const struct topology *topology;
    struct plan_node nodes[TOPOLOGY_NODES_MAX];
    struct plan_item *items; /* those that may move; the loads include them */
    size_t item_count;
    double utilization_min; /* of a node that gives something up */
    double margin;          /* below 1: the part of the source's utilization that a receiver may reach */
};

struct plan_move {
    uint32_t shard;
    uint16_t from, to;
    uint64_t weight;
};

/* Returns the number of moves, which can run at the same time. Afterward the model shows their result. */
size_t plan_round(struct plan_model *model, struct plan_move out[PLAN_MOVES_MAX]);

#endif
