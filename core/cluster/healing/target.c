/* Chooses the target of a move (docs/design/membership.md, "Dead nodes"):
 *
 * 1. Take the nodes that run, have no corrupt database and match the pool's selector.
 * 2. Keep those that leave the shard spread over zones and hosts as well as before.
 * 3. Keep those with free space for the shard and for further writes.
 * 4. Prefer the best spread, then a node that is not low on space, one that still has the data, and the emptiest.
 *
 * Invariant: a move starts from a wanted replica, whose place is the measure for step 2. */
#include "core/cluster/healing/target.h"

#include <stdio.h>
#include <sys/param.h>

#include "core/base/audit.h"
#include "core/cluster/healing/healing__.h"

/* A new replica leaves a tenth of the disk for writes, so that a repair does not make the cluster read-only. A small
 * replica leaves a multiple of its size instead. */
#define HEADROOM_SHARE 10u
#define HEADROOM_TIMES 64u

void target_loads_init(struct target_loads *self, const struct map *map)
{
    *self = (struct target_loads){.usable = replicas__usable(map)};
    topology_init(&self->topology, map, self->usable);
    for (size_t i = 0; i < map->shard_count; i++)
        for (size_t k = 0; k < map->shards[i].replica_count; k++) {
            const struct map_replica *replica = &map->shards[i].replicas[k];
            self->replicas[replica->node]++;
            self->reserved_bytes[replica->node] += replica->reserved_bytes;
        }
}

static bool has_room(struct node_space space, uint64_t reserved_bytes, uint64_t bytes)
{
    const uint64_t headroom = MIN(space.total_bytes / HEADROOM_SHARE, bytes * HEADROOM_TIMES);
    return space.room_bytes > reserved_bytes + bytes + headroom;
}

/* Lower is better. A node that the shard is leaving may still have its data. */
static uint64_t cost(const struct target_loads *loads, const struct map_shard *shard, uint16_t node, unsigned crowding)
{
    const uint64_t empty = map_replica_find(shard, node) == NULL, low = loads->topology.low_space >> node & 1;
    const uint64_t fullness = shard->bytes == 0 ? 0 : topology_fullness(&loads->topology, node, shard->bytes);
    return (uint64_t)crowding << 34 | low << 33 | empty << 32 | (fullness != 0 ? fullness : loads->replicas[node]);
}

uint16_t target_choose(const struct map *map, const struct target_loads *loads, const struct targets *targets,
                       struct target_request request, char lacking[TARGET_TEXT_BYTES])
{
    AUDIT(request.from == 0 || (map_wanted(request.shard) & healing__bit(request.from)) != 0);
    const char *selector = map->pools[request.shard->pool].selector;
    const uint64_t others = map_wanted(request.shard) & ~healing__bit(request.from);
    const uint64_t spare = loads->usable & targets->healthy & ~loads->topology.dead & ~map_wanted(request.shard);
    const uint64_t matching = spare & map_selected(map, selector);
    uint64_t best_cost = UINT64_MAX;
    uint16_t best = 0;
    const bool list_full = request.from != 0 && request.shard->leaving_count == MAP_REPLICAS_MAX;
    bool spreads = false;
    for (uint64_t rest = matching; rest != 0; rest &= rest - 1) {
        const uint16_t node = healing__first(rest);
        const unsigned crowding = topology_crowding(&loads->topology, node, others);
        if (request.from != 0 && crowding > topology_crowding(&loads->topology, request.from, others))
            continue;
        spreads = true;
        if (list_full && map_replica_find(request.shard, node) == NULL) /* a node that is leaving frees its place */
            continue;
        if (has_room(targets->space[node], loads->reserved_bytes[node], request.bytes) &&
            cost(loads, request.shard, node, crowding) < best_cost) {
            best_cost = cost(loads, request.shard, node, crowding);
            best = node;
        }
    }
    if (spare == 0)
        (void)snprintf(lacking, TARGET_TEXT_BYTES, "another healthy storage node");
    else if (matching == 0)
        (void)snprintf(lacking, TARGET_TEXT_BYTES, "another healthy node that matches the selector \"%s\"", selector);
    else if (!spreads)
        (void)snprintf(lacking, TARGET_TEXT_BYTES, "a healthy node outside the zones and hosts of the other replicas");
    else if (list_full)
        (void)snprintf(lacking, TARGET_TEXT_BYTES, "the end of earlier moves (%d replicas are still leaving)",
                       MAP_REPLICAS_MAX);
    else
        (void)snprintf(lacking, TARGET_TEXT_BYTES, "a node with enough free disk space");
    return best;
}
