/* Designated nodes: in a fifth of the runs with operators, the pool has a selector, nodes restart with other labels,
 * and removed nodes come back as compute nodes. */
#include "tests/sim/sim.h"

bool sim_labelled(void)
{
    return sim.faults.members != 0 && sim.seed % 5 == 2;
}

bool sim_returns_as_compute(uint32_t node)
{
    return sim_labelled() && node != 2;
}

void sim_relabel(struct sim_node *node)
{
    if (!sim_crash(node))
        return;
    node->labels = node->labels == NULL ? "disk=hdd" : NULL;
    sim.totals.relabelled++;
    sim_say("node %u will have the labels \"%s\"", node->id, node->labels == NULL ? "" : node->labels);
}

static uint64_t storage_nodes(const struct map *map)
{
    uint64_t mask = 0;
    for (size_t i = 0; i < map->node_count; i++)
        if (!map->nodes[i].compute && map->nodes[i].state == MAP_NODE_UP)
            mask |= UINT64_C(1) << map->nodes[i].id;
    return mask;
}

void sim_check_designation(const struct map *before, const struct map *after)
{
    uint64_t storage = storage_nodes(after), matching = storage & map_selected(after, after->pools[0].selector);
    bool removal = before->epoch + 1 != after->epoch || (storage_nodes(before) & ~storage) != 0 ||
                   after->pools[0].replicas < before->pools[0].replicas;
    for (uint32_t group = 0; group <= sim.group_count; group++) {
        const struct map_shard *shard = group == MAP_GROUP ? &after->group : map_shard_find(after, group);
        for (size_t i = 0; i < after->node_count; i++)
            if (after->nodes[i].compute && map_replica_find(shard, after->nodes[i].id) != NULL)
                sim_fail("compute node %u has a replica of group %u", after->nodes[i].id, group);
        if (group == MAP_GROUP)
            continue;
        uint64_t wanted = map_wanted(shard);
        if ((wanted & storage & ~matching) != 0 && (matching & ~wanted) != 0)
            sim_fail("group %u is wanted on a node that does not match, while one that matches is free", group);
        /* Only the removal of a node may cost a replica, be it one that had not come yet. */
        uint64_t had = map_wanted(map_shard_find(before, group));
        if (!removal && (had & ~storage) == 0 && paxos_mask_count(wanted) < paxos_mask_count(had))
            sim_fail("group %u has lost a replica, and no node was removed", group);
    }
}
