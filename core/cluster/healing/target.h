/* Chooses the node for one new replica of a shard that already has data. Pure. */
#ifndef CLUSTER_HEALING_TARGET_H
#define CLUSTER_HEALING_TARGET_H

#include "core/cluster/topology.h"

#define TARGET_TEXT_BYTES (SELECTOR_BYTES + 160u)

struct node_space {
    uint64_t room_bytes; /* until the node refuses writes */
    uint64_t total_bytes;
};

/* What the author of a change has observed. The map does not know it. */
struct targets {
    uint64_t healthy; /* a mask of nodes */
    struct node_space space[TOPOLOGY_NODES_MAX];
};

struct target_request {
    const struct map_shard *shard;
    uint16_t from;  /* the replica to replace, whose spread over zones and hosts must be kept; 0: add a replica */
    uint64_t bytes; /* of one replica on disk */
};

/* The nodes' shares of a map. */
struct target_loads {
    struct topology topology;
    uint64_t usable;
    size_t replicas[TOPOLOGY_NODES_MAX];
    uint64_t reserved_bytes[TOPOLOGY_NODES_MAX];
};
void target_loads_init(struct target_loads *self, const struct map *map);

/* Returns 0 if no node fits. `lacking` then describes the node that is needed. */
uint16_t target_choose(const struct map *map, const struct target_loads *loads, const struct targets *targets,
                       struct target_request request, char lacking[TARGET_TEXT_BYTES]);

#endif
