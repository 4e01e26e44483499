/* Which nodes the map wants each shard on: the placement (placement.h), within each pool's selector. */
#include <stdlib.h>
#include <string.h>

#include "core/cluster/changes__.h"
#include "core/cluster/placement.h"

#define GROUP_FEW  3u /* replicas of the map itself */
#define GROUP_MANY 5u /* from as many nodes on */

static uint64_t bit(uint16_t node)
{
    return node < PLACEMENT_NODES_MAX ? UINT64_C(1) << node : 0;
}

bool replicas__held(const struct map *map, uint16_t node)
{
    bool found = map_replica_find(&map->group, node) != NULL;
    for (size_t i = 0; !found && i < map->shard_count; i++)
        found = map_replica_find(&map->shards[i], node) != NULL;
    return found;
}

/* One that is still to come counts once somebody was told to be replaced by it. */
uint64_t replicas__usable(const struct map *map)
{
    uint64_t mask = 0;
    for (size_t i = 0; i < map->node_count; i++) {
        const struct map_node *node = &map->nodes[i];
        if (!node->compute &&
            (node->state == MAP_NODE_UP || (node->state == MAP_NODE_JOINING && replicas__held(map, node->id))))
            mask |= bit(node->id);
    }
    return mask;
}

bool replicas__labels_matter(const struct map *before, const struct map *map)
{
    for (size_t i = 0; i < map->pool_count; i++)
        if (map->pools[i].selector[0] != '\0')
            return true;
    struct topology old, new;
    topology_init(&old, before, replicas__usable(before));
    topology_init(&new, map, replicas__usable(map));
    return memcmp(&old, &new, offsetof(struct topology, dead)) != 0;
}

void replicas__take(const struct map_shard *shard, uint32_t wanted, struct placement_shard *out)
{
    *out = (struct placement_shard){.wanted = wanted, .count = (uint32_t)shard->replica_count};
    for (size_t i = 0; i < shard->replica_count; i++)
        out->nodes[i] = shard->replicas[i].node;
}

/* One for each shard, and room for one more. NULL: out of memory. */
static struct placement_shard *placements_create(const struct map *map)
{
    struct placement_shard *placements = calloc(map->shard_count + 1, sizeof(*placements));
    for (size_t i = 0; placements != NULL && i < map->shard_count; i++)
        replicas__take(&map->shards[i], map->pools[map->shards[i].pool].replicas, &placements[i]);
    for (size_t i = 0; placements != NULL && map->balancing && i < map->shard_count; i++) {
        placements[i].pool = (uint32_t)map->shards[i].pool + 1;
        placements[i].busy = map->shards[i].busy;
        placements[i].bytes = map->shards[i].bytes;
    }
    return placements;
}

bool replicas__give(const struct map *map, const struct placement_shard *placement, struct map_shard *shard)
{
    struct map_shard before = *shard;
    shard->replica_count = placement->count;
    shard->leaving_count = 0;
    for (uint32_t i = 0; i < placement->count; i++) {
        const struct map_replica *known = map_replica_find(&before, placement->nodes[i]);
        shard->replicas[i] =
            known != NULL ? *known : (struct map_replica){.node = placement->nodes[i], .since = map->epoch + 1};
    }
    for (size_t i = 0; i < before.replica_count + before.leaving_count; i++) {
        const struct map_replica *old =
            i < before.replica_count ? &before.replicas[i] : &before.leaving[i - before.replica_count];
        if (map_replica_find(shard, old->node) != NULL)
            continue;
        if (shard->leaving_count == MAP_REPLICAS_MAX) {
            *shard = before;
            return false;
        }
        shard->leaving[shard->leaving_count++] = *old;
    }
    if (map_wanted(shard) != map_wanted(&before))
        shard->moving = map->epoch + 1;
    return true;
}

/* ---- Selectors ---- */

/* Solves the shards whose pools select exactly `nodes`. `alike` is scratch memory for all shards. */
static void solve_alike(const struct map *map, const struct topology *topology, const uint64_t *selected,
                        uint64_t nodes, size_t first, struct placement_shard *placements, struct placement_shard *alike)
{
    size_t count = 0, fixed = 0;
    for (size_t i = 0; i < map->shard_count; i++) {
        if (selected[map->shards[i].pool] != nodes)
            continue;
        alike[count++] = placements[i];
        fixed += i < first;
    }
    if (fixed == count)
        return;
    if (nodes != 0)
        placement_solve(topology, nodes, alike, count, fixed);
    for (size_t i = fixed; nodes == 0 && i < count; i++)
        alike[i].count = 0;
    for (size_t i = 0, next = 0; i < map->shard_count; i++)
        if (selected[map->shards[i].pool] == nodes)
            placements[i] = alike[next++];
}

/* A replica that has no matching node to move to stays where it is: a changed label must not cost a copy. */
static void keep_misplaced(const struct map_shard *shard, uint64_t others, struct placement_shard *placement)
{
    for (size_t i = 0; i < shard->replica_count && placement->count < placement->wanted; i++)
        if ((others & bit(shard->replicas[i].node)) != 0)
            placement->nodes[placement->count++] = shard->replicas[i].node;
}

/* Pools that select the same nodes are balanced together. A shard from `first` on may end up without a node. */
static enum sluice_status solve(const struct map *map, const struct topology *topology, uint64_t usable, size_t first,
                                struct placement_shard *placements)
{
    uint64_t *selected = calloc(map->pool_count + 1, sizeof(*selected));
    struct placement_shard *alike = calloc(map->shard_count + 1, sizeof(*alike));
    bool good = selected != NULL && alike != NULL;
    for (size_t i = 0; good && i < map->pool_count; i++)
        selected[i] = usable & map_selected(map, map->pools[i].selector);
    for (size_t i = 0; good && i < map->pool_count; i++) {
        size_t earliest = 0;
        while (selected[earliest] != selected[i])
            earliest++;
        if (earliest == i)
            solve_alike(map, topology, selected, selected[i], first, placements, alike);
    }
    for (size_t i = first; good && i < map->shard_count; i++)
        keep_misplaced(&map->shards[i], usable & ~selected[map->shards[i].pool], &placements[i]);
    free(alike);
    free(selected);
    return good ? SLUICE_OK : SLUICE_MEMORY;
}

/* Only a forced recovery leaves a shard with neither a replica nor a matching node. It must be somewhere. */
static void place_homeless(const struct topology *topology, uint64_t usable, struct placement_shard *placement)
{
    if (placement->count == 0)
        placement_solve(topology, usable, placement, 1, 0);
}

/* False: refused. */
static bool selectors_keep_replicas(struct edit *edit, const struct placement_shard *placements)
{
    const struct map *map = edit->next;
    bool force = json_is_true(json_object_get(edit->document, "force"));
    for (size_t i = 0; i < map->shard_count; i++) {
        const struct map_pool *pool = &map->pools[map->shards[i].pool];
        uint32_t count = placements[i].count;
        if (pool->selector[0] == '\0' || count >= map->shards[i].replica_count || (force && count > 0))
            continue;
        change__refuse(edit, SLUICE_CONFLICT,
                       "the pool %.60s would keep %u of its %u replicas, because no other node matches \"%.60s\": add "
                       "such a node or change the selector first%s",
                       pool->prefix[0] == '\0' ? "/" : pool->prefix, count, pool->replicas, pool->selector,
                       count > 0 ? ", or remove the node with force" : "");
        return false;
    }
    return true;
}

/* ---- Planning ---- */

static void hand_over(struct placement_shard *placement, uint16_t old, uint16_t new)
{
    for (uint32_t k = 0; k < placement->count; k++)
        if (placement->nodes[k] == new)
            return;
    for (uint32_t k = 0; k < placement->count; k++)
        if (placement->nodes[k] == old)
            placement->nodes[k] = new;
}

/* Five replicas, unless three tolerate more: with zones of 3, 1 and 1 nodes, the first would hold a majority of five.
 */
static void place_group(const struct topology *topology, uint64_t usable, struct placement_shard *group)
{
    if ((unsigned)__builtin_popcountll(usable & ~topology->dead) >= GROUP_FEW)
        usable &= ~topology->dead;
    struct placement_shard many = *group;
    many.wanted = GROUP_MANY;
    placement_solve(topology, usable, &many, 1, 0);
    placement_solve(topology, usable, group, 1, 0);
    if (many.count == GROUP_MANY &&
        topology_tolerance(topology, placement_nodes(&many)) >= topology_tolerance(topology, placement_nodes(group)))
        *group = many;
}

bool replicas__heal_group(const struct map *map, uint64_t silent, struct placement_shard *out)
{
    uint64_t dead = 0, running = 0;
    for (size_t i = 0; i < map->node_count; i++) {
        const struct map_node *node = &map->nodes[i];
        if (node->absence == MAP_NODE_DEAD)
            dead |= bit(node->id);
        else if (node->state == MAP_NODE_UP && !node->compute)
            running |= bit(node->id) & ~silent;
    }
    if ((map_wanted(&map->group) & dead) == 0 || (unsigned)__builtin_popcountll(running) < GROUP_FEW)
        return false;
    struct topology topology;
    struct map_shard trial = map->group;
    topology_init(&topology, map, running);
    replicas__take(&map->group, GROUP_FEW, out);
    place_group(&topology, running, out);
    return replicas__give(map, out, &trial);
}

static void give_placements(struct edit *edit, const struct topology *topology, uint64_t usable,
                            struct placement_shard *placements)
{
    struct map *map = edit->next;
    bool good = replicas__give(map, &placements[map->shard_count], &map->group);
    for (size_t i = 0; good && i < map->shard_count; i++) {
        place_homeless(topology, usable, &placements[i]);
        good = replicas__give(map, &placements[i], &map->shards[i]);
    }
    if (!good)
        change__refuse(edit, SLUICE_CONFLICT,
                       "too many replicas of one shard are already moving; wait until they have moved (see sluice "
                       "cluster) and try again");
}

enum sluice_status replicas__replan_without(struct edit *edit, uint16_t old, uint16_t new)
{
    struct map *map = edit->next;
    uint64_t usable = (replicas__usable(map) | (new == 0 ? 0 : bit(new))) & ~bit(old);
    struct placement_shard *placements = placements_create(map);
    if (placements == NULL)
        return SLUICE_MEMORY;
    struct placement_shard *group = &placements[map->shard_count];
    replicas__take(&map->group, GROUP_FEW, group);
    for (size_t i = 0; new != 0 && i <= map->shard_count; i++)
        hand_over(&placements[i], old, new);
    struct topology topology;
    topology_init(&topology, map, usable);
    place_group(&topology, usable, group);
    enum sluice_status status = solve(map, &topology, usable, 0, placements);
    if (status == SLUICE_OK && (old == 0 || selectors_keep_replicas(edit, placements)))
        give_placements(edit, &topology, usable, placements);
    free(placements);
    return status;
}

enum sluice_status replicas__replan(struct edit *edit)
{
    return replicas__replan_without(edit, 0, 0);
}

enum sluice_status replicas__spread_leaders(struct map *map, size_t pool)
{
    struct topology topology;
    struct placement_shard *placements = placements_create(map);
    if (placements == NULL)
        return SLUICE_MEMORY;
    size_t count = 0;
    for (size_t i = 0; i < map->shard_count; i++)
        if (map->shards[i].pool == pool)
            placements[count++] = placements[i];
    topology_init(&topology, map, replicas__usable(map));
    placement_lead(&topology, replicas__usable(map) & map_selected(map, map->pools[pool].selector), placements, count,
                   0);
    for (size_t i = 0, next = 0; i < map->shard_count; i++)
        if (map->shards[i].pool == pool)
            (void)replicas__give(map, &placements[next++], &map->shards[i]);
    free(placements);
    return SLUICE_OK;
}

enum sluice_status replicas__place_new(struct map *map, size_t first)
{
    uint64_t usable = replicas__usable(map);
    struct topology topology;
    topology_init(&topology, map, usable);
    struct placement_shard *placements = placements_create(map);
    enum sluice_status status = placements == NULL ? SLUICE_MEMORY : solve(map, &topology, usable, first, placements);
    for (size_t i = first; status == SLUICE_OK && i < map->shard_count; i++) {
        struct map_shard *shard = &map->shards[i];
        bool in_memory = map->pools[shard->pool].kind == MAP_POOL_VOLATILE;
        place_homeless(&topology, usable, &placements[i]);
        shard->replica_count = placements[i].count;
        for (uint32_t k = 0; k < placements[i].count; k++) {
            const struct map_node *node = map_node_find(map, placements[i].nodes[k]);
            shard->replicas[k] =
                (struct map_replica){.node = node->id, .incarnation = in_memory ? node->incarnation : 0};
        }
        shard->founders = map_wanted(shard);
    }
    free(placements);
    return status;
}
