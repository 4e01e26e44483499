/* The changes that record which nodes are dead or low on space, and that move single replicas away from them.
 *
 * 1. Skip a requested move if its node has returned or its shard has moved since.
 * 2. Choose the target (target.c).
 * 3. Put it in the old replica's place and reserve the space, so that two leaders cannot count on the same bytes.
 *
 * Invariant: a move drops no data. The old replica stays in the map, as a leaving one. */
#include <stdio.h>
#include <sys/param.h>

#include "core/base/panic.h"
#include "core/cluster/healing/healing__.h"
#include "core/cluster/placement.h"

enum sluice_status healing__observed(struct edit *edit)
{
    struct map *map = edit->next;
    const uint64_t dead = healing__number(edit->document, "dead");
    const uint64_t recovered = healing__number(edit->document, "recovered");
    const uint64_t low_space = healing__number(edit->document, "low_space");
    if (healing__number(edit->document, "epoch") != map->epoch) {
        change__refuse(edit, SLUICE_CONFLICT, "the cluster map has changed since the nodes were observed");
        return SLUICE_OK;
    }
    for (size_t i = 0; i < map->node_count; i++) {
        struct map_node *node = &map->nodes[i];
        const uint64_t own = healing__bit(node->id);
        node->low_space = (low_space & own) != 0;
        if ((dead & own) != 0)
            node->absence = MAP_NODE_DEAD;
        else if ((recovered & own) != 0)
            node->absence = MAP_NODE_PRESENT;
    }
    struct placement_shard group;
    if (replicas__heal_group(map, healing__number(edit->document, "silent"), &group))
        (void)replicas__give(map, &group, &map->group);
    membership__finish_drains(map);
    return recovered != 0 ? replicas__replan(edit) : SLUICE_OK;
}

void healing__read_targets(const struct edit *edit, struct targets *out)
{
    size_t i;
    const json_t *item;
    *out = (struct targets){0};
    json_array_foreach(json_object_get(edit->document, "targets"), i, item)
    {
        const uint64_t node = healing__number(item, "node");
        if (node >= TOPOLOGY_NODES_MAX)
            continue;
        out->healthy |= healing__bit(node);
        out->space[node] = (struct node_space){healing__number(item, "room"), healing__number(item, "total")};
    }
}

bool healing__place(struct map *map, struct target_loads *loads, const struct targets *targets,
                    struct target_request request, char lacking[TARGET_TEXT_BYTES])
{
    struct map_shard *shard = &map->shards[request.shard - map->shards];
    const uint16_t to = target_choose(map, loads, targets, request, lacking);
    if (to == 0)
        return false;
    struct placement_shard placement;
    uint32_t at = 0;
    replicas__take(shard, 0, &placement);
    while (at < placement.count && placement.nodes[at] != request.from)
        at++;
    ASSERT(request.from == 0 ? at < MAP_REPLICAS_MAX : at < placement.count);
    ASSERT(((map_wanted(shard) | loads->topology.dead | ~targets->healthy) & healing__bit(to)) == 0);
    placement.nodes[at] = to;
    placement.count = MAX(placement.count, at + 1);
    if (!replicas__give(map, &placement, shard)) {
        (void)snprintf(lacking, TARGET_TEXT_BYTES, "the end of its earlier moves");
        return false;
    }
    ASSERT(shard->replicas[at].node == to);
    ASSERT(request.from == 0 || map_replica_find(shard, request.from) != NULL);
    shard->replicas[at].reserved_bytes = request.bytes;
    loads->reserved_bytes[to] += request.bytes;
    loads->replicas[to]++;
    loads->topology.bytes[to] += shard->bytes;
    return true;
}

/* The node may have returned, or the shard may have moved, while the request was on its way. */
static bool is_current(const struct target_loads *loads, const struct map_shard *shard, const json_t *move)
{
    const uint64_t from = healing__number(move, "from");
    if (shard == NULL || shard->moving != healing__number(move, "moving") ||
        (map_wanted(shard) & healing__bit(from)) == 0)
        return false;
    return (loads->topology.dead & healing__bit(from)) != 0 ||
           map_replica_find(shard, (uint16_t)from)->reserved_bytes != 0;
}

enum sluice_status healing__replace(struct edit *edit)
{
    char lacking[TARGET_TEXT_BYTES];
    struct target_loads loads;
    struct targets targets;
    size_t i, moved = 0;
    const json_t *move;
    target_loads_init(&loads, edit->next);
    healing__read_targets(edit, &targets);
    json_array_foreach(json_object_get(edit->document, "moves"), i, move)
    {
        const struct target_request request = {.shard =
                                                   map_shard_find(edit->next, (uint32_t)healing__number(move, "shard")),
                                               .from = (uint16_t)healing__number(move, "from"),
                                               .bytes = healing__number(move, "bytes")};
        moved +=
            is_current(&loads, request.shard, move) && healing__place(edit->next, &loads, &targets, request, lacking);
    }
    if (moved == 0)
        change__refuse(edit, SLUICE_CONFLICT, "none of the replicas can move");
    return SLUICE_OK;
}
