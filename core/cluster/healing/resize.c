/* Changes the replica count of a pool, and of the internal pools that store data for it. No other shard moves.
 *
 * 1. For a higher count, choose a target for each new replica, as for a move.
 * 2. For a lower one, drop the replicas that are needed least. A majority of those that stay must be sound.
 * 3. Repeat that for the pools of its chunks, and for the internal pools that follow the root pool.
 *
 * If one shard cannot change, the whole change is refused. */
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/panic.h"
#include "core/cluster/cluster.h"
#include "core/cluster/healing/healing__.h"
#include "core/cluster/placement.h"
#include "protocol/lambda/run.h"

struct resizing {
    struct edit *edit;
    struct target_loads loads;
    struct targets targets;
};

static void refuse(struct resizing *self, const struct map_shard *shard, const char *problem, const char *detail)
{
    const struct map_pool *pool = &self->edit->next->pools[shard->pool];
    change__refuse(self->edit, SLUICE_CONFLICT, "the pool %.100s cannot have %u replica%s now: shard %u %s%s",
                   pool->prefix[0] == '\0' ? "/" : pool->prefix, pool->replicas, pool->replicas == 1 ? "" : "s",
                   shard->id, problem, detail);
}

/* The position of the replica that is needed least. */
static uint32_t surplus(const struct resizing *self, const struct placement_shard *placement, uint64_t sound,
                        uint64_t selected)
{
    uint64_t highest = 0;
    uint32_t found = 0;
    for (uint32_t i = 0; i < placement->count; i++) {
        const uint16_t node = placement->nodes[i];
        const uint64_t crowding = topology_crowding(&self->loads.topology, node, placement_nodes(placement));
        const uint64_t rank = (~sound >> node & 1) << 51 | (~selected >> node & 1) << 50 | crowding << 34 |
                              (self->loads.topology.low_space >> node & 1) << 33 | (uint64_t)(i > 0) << 32 |
                              self->loads.replicas[node];
        if (rank >= highest) {
            highest = rank;
            found = i;
        }
    }
    return found;
}

static void shrink(struct resizing *self, struct map_shard *shard, uint64_t sound)
{
    const struct map *map = self->edit->next;
    const struct map_pool *pool = &map->pools[shard->pool];
    struct placement_shard placement;
    replicas__take(shard, pool->replicas, &placement);
    while (placement.count > pool->replicas) {
        const uint32_t at = surplus(self, &placement, sound, map_selected(map, pool->selector));
        self->loads.replicas[placement.nodes[at]]--;
        placement.count--;
        memmove(&placement.nodes[at], &placement.nodes[at + 1], (placement.count - at) * sizeof(placement.nodes[0]));
    }
    if (2 * (uint32_t)__builtin_popcountll(placement_nodes(&placement) & sound) <= placement.count)
        refuse(self, shard, "could lose its quorum or its only good copy, because too many of its replicas are ",
               "down, corrupt, divergent or still being filled; see sluice doctor");
    else if (!replicas__give(map, &placement, shard))
        refuse(self, shard, "needs the end of its earlier moves", "");
    shard->shrinking = pool->kind == MAP_POOL_PERSISTENT;
}

static void resize_shard(struct resizing *self, struct map_shard *shard, uint32_t count)
{
    char id[16], lacking[TARGET_TEXT_BYTES];
    (void)snprintf(id, sizeof(id), "%u", shard->id);
    const json_t *observed = json_object_get(json_object_get(self->edit->document, "shards"), id);
    const struct target_request request = {.shard = shard, .bytes = healing__number(observed, "bytes")};
    const bool shrinks = shard->replica_count > self->edit->next->pools[shard->pool].replicas;
    if (!shrinks && shard->replica_count >= count)
        return;
    if (observed == NULL)
        refuse(self, shard, "has no quorum or no leader; see sluice doctor", "");
    else if (shrinks)
        shrink(self, shard, healing__number(observed, "sound"));
    while (self->edit->change->outcome == SLUICE_OK && shard->replica_count < count)
        if (!healing__place(self->edit->next, &self->loads, &self->targets, request, lacking))
            refuse(self, shard, "needs ", lacking);
    ASSERT(self->edit->change->outcome != SLUICE_OK ||
           shard->replica_count == (shrinks ? self->edit->next->pools[shard->pool].replicas : count));
}

/* Unless `exact`, the pool takes as many replicas as it has nodes for. */
static void resize_pool(struct resizing *self, struct map_pool *pool, uint32_t replicas, bool exact)
{
    struct map *map = self->edit->next;
    const uint32_t nodes = (uint32_t)__builtin_popcountll(self->loads.usable & map_selected(map, pool->selector));
    if (pool->replicas == replicas)
        return;
    pool->replicas = replicas;
    for (size_t i = 0; i < map->shard_count && self->edit->change->outcome == SLUICE_OK; i++)
        if (&map->pools[map->shards[i].pool] == pool)
            resize_shard(self, &map->shards[i], exact ? replicas : MIN(replicas, nodes));
}

/* May the pool have chunks in the pools whose names have this replica count? Selectors do not narrow that down, since
 * those of both pools may have changed. */
static bool uses_chunks(const struct map_pool *pool, unsigned named)
{
    return named != 0 && pool->kind == MAP_POOL_PERSISTENT && !run_is_internal_pool(pool->prefix) &&
           (pool->replicas == named || (pool->former_replicas >> named & 1) != 0);
}

static uint32_t chunk_replicas(const struct map *map, unsigned named)
{
    uint32_t most = 0;
    for (size_t i = 0; i < map->pool_count; i++)
        if (uses_chunks(&map->pools[i], named))
            most = MAX(most, map->pools[i].replicas);
    return most;
}

static bool follows_root(const struct map_pool *pool)
{
    return run_is_internal_pool(pool->prefix) && large_pool_replicas(pool->prefix) == 0 && !bench_is_pool(pool->prefix);
}

void healing__resize(struct edit *edit, struct map_pool *pool, uint32_t replicas)
{
    struct map *map = edit->next;
    struct resizing self = {.edit = edit};
    target_loads_init(&self.loads, map);
    healing__read_targets(edit, &self.targets);
    for (size_t i = 0; i < map->pool_count; i++)
        if (uses_chunks(pool, large_pool_replicas(map->pools[i].prefix)))
            pool->former_replicas |= 1U << large_pool_replicas(map->pools[i].prefix);
    resize_pool(&self, pool, replicas, replicas > pool->replicas);
    for (size_t i = 0; i < map->pool_count; i++) {
        struct map_pool *other = &map->pools[i];
        const unsigned named = large_pool_replicas(other->prefix);
        if (uses_chunks(pool, named))
            resize_pool(&self, other, chunk_replicas(map, named), false);
        else if (pool->prefix[0] == '\0' && follows_root(other))
            resize_pool(&self, other, MAX(replicas, MIN(other->replicas, CLUSTER_REPLICAS)), false);
    }
}

bool healing__raise_chunks(struct map *map, const struct map_pool *pool)
{
    bool raised = false;
    for (size_t i = 0; i < map->pool_count; i++) {
        struct map_pool *chunks = &map->pools[i];
        if (uses_chunks(pool, large_pool_replicas(chunks->prefix)) && chunks->replicas < pool->replicas) {
            chunks->replicas = pool->replicas;
            raised = true;
        }
    }
    return raised;
}
