/* The map changes of balancing. They carry the measurements, so that every node computes the same map. */
#include <string.h>

#include "core/cluster/balance/balance__.h"
#include "core/cluster/placement.h"

enum sluice_status rebalance__set(struct edit *edit)
{
    struct map *map = edit->next;
    const json_t *enabled = json_object_get(edit->document, "enabled");
    if (!json_is_boolean(enabled))
        change__refuse(edit, SLUICE_INVALID, "\"enabled\" must be true or false");
    map->balancing = json_is_true(enabled);
    edit->change->reply = strdup(map->balancing ? "{\"balancing\":true}" : "{\"balancing\":false}");
    return edit->change->reply == NULL ? SLUICE_MEMORY : SLUICE_OK;
}

uint64_t rebalance__eligible(const struct map *map, const struct map_pool *pool)
{
    uint64_t nodes = 0;
    for (size_t i = 0; i < map->node_count; i++)
        if (!map->nodes[i].compute && map->nodes[i].state == MAP_NODE_UP && map->nodes[i].absence == MAP_NODE_PRESENT)
            nodes |= healing__bit(map->nodes[i].id);
    return nodes & map_selected(map, pool->selector);
}

static struct map_shard *shard_of(struct map *map, const json_t *item)
{
    const struct map_shard *shard = map_shard_find(map, (uint32_t)healing__number(item, "shard"));
    return shard == NULL ? NULL : &map->shards[shard - map->shards];
}

/* The replica count if the shard is not wanted on that node. */
static size_t position_of(const struct map_shard *shard, uint64_t node)
{
    size_t at = 0;
    while (at < shard->replica_count && shard->replicas[at].node != node)
        at++;
    return at;
}

static bool record_node(struct map *map, const json_t *item)
{
    const struct map_node *node = map_node_find(map, (uint16_t)healing__number(item, "node"));
    if (node != NULL)
        map->nodes[node - map->nodes].capacity_bytes = healing__number(item, "bytes");
    return node != NULL;
}

static bool record_shard(struct map *map, const json_t *item)
{
    struct map_shard *shard = shard_of(map, item);
    if (shard == NULL)
        return false;
    shard->bytes = healing__number(item, "bytes");
    shard->busy = json_is_true(json_object_get(item, "busy"));
    return true;
}

static bool move_replica(struct map *map, const json_t *item)
{
    struct map_shard *shard = shard_of(map, item);
    const uint64_t from = healing__number(item, "from"), to = healing__number(item, "to");
    if (!map->balancing || shard == NULL || position_of(shard, from) == shard->replica_count)
        return false;
    struct topology topology;
    topology_init(&topology, map, replicas__usable(map));
    const uint64_t target = healing__bit(to) & rebalance__eligible(map, &map->pools[shard->pool]);
    if (topology_destinations(&topology, map_wanted(shard), (unsigned)from, target) == 0)
        return false;
    struct placement_shard placement;
    const size_t at = position_of(shard, from);
    const bool has_copy = map_replica_find(shard, (uint16_t)to) != NULL;
    replicas__take(shard, 0, &placement);
    placement.nodes[at] = (uint16_t)to;
    if (!replicas__give(map, &placement, shard))
        return false;
    shard->replicas[at].reserved_bytes = has_copy ? 0 : healing__number(item, "bytes");
    return true;
}

static bool move_leader(struct map *map, const json_t *item)
{
    struct map_shard *shard = shard_of(map, item);
    const size_t at = shard == NULL ? 0 : position_of(shard, healing__number(item, "to"));
    if (!map->balancing || shard == NULL || at == shard->replica_count)
        return false;
    const struct map_replica leader = shard->replicas[at];
    shard->replicas[at] = shard->replicas[0];
    shard->replicas[0] = leader;
    return true;
}

static bool apply_each(struct edit *edit, const char *name, bool (*apply)(struct map *map, const json_t *item))
{
    const json_t *list = json_object_get(edit->document, name);
    for (size_t i = 0; i < json_array_size(list); i++)
        if (!apply(edit->next, json_array_get(list, i)))
            return false;
    return true;
}

enum sluice_status rebalance__apply(struct edit *edit)
{
    if (healing__number(edit->document, "epoch") != edit->next->epoch)
        change__refuse(edit, SLUICE_CONFLICT, "the cluster map has changed since the shards were measured");
    else if (!apply_each(edit, "nodes", record_node) || !apply_each(edit, "shards", record_shard) ||
             !apply_each(edit, "replicas", move_replica) || !apply_each(edit, "leaders", move_leader))
        change__refuse(edit, SLUICE_CONFLICT, "the cluster map does not allow these moves");
    const json_t *moved = edit->change->outcome == SLUICE_OK ? json_object_get(edit->document, "replicas") : NULL;
    enum sluice_status status = SLUICE_OK;
    for (size_t i = 0; status == SLUICE_OK && i < json_array_size(moved); i++)
        status = replicas__spread_leaders(edit->next, shard_of(edit->next, json_array_get(moved, i))->pool);
    return status;
}
