/* The map change that completes a forced recovery: every node but the survivors is gone.
 *
 * A shard that a survivor holds continues from that replica: its log counts the survivors alone until the lost voters
 * are removed (paxos_set_lost). A shard that no survivor holds, and every volatile shard, is replaced by an empty one
 * with a new number. */
#include <stdlib.h>

#include "core/cluster/changes__.h"
#include "protocol/map/generation.h"

/* Clients and nodes keep the map with the highest epoch, and the lost nodes may have got further than the survivors. */
#define EPOCH_STEP (UINT64_C(1) << 20)

static size_t keep_survivors(struct map_replica *replicas, size_t count, uint64_t survivors)
{
    size_t kept = 0;
    for (size_t i = 0; i < count; i++)
        if ((survivors >> replicas[i].node & 1) != 0)
            replicas[kept++] = replicas[i];
    return kept;
}

/* Returns whether a survivor holds the shard. */
static bool drop_lost_replicas(const struct map *map, struct map_shard *shard)
{
    shard->replica_count = keep_survivors(shard->replicas, shard->replica_count, map->recovery.survivors);
    shard->leaving_count = keep_survivors(shard->leaving, shard->leaving_count, map->recovery.survivors);
    shard->moving = map->epoch + 1;
    return shard->replica_count + shard->leaving_count > 0;
}

static int by_id(const void *left, const void *right)
{
    uint32_t a = ((const struct map_shard *)left)->id, b = ((const struct map_shard *)right)->id;
    return (a > b) - (a < b);
}

/* The new shards get the highest numbers, so they end up last. Returns the index of the first of them. */
static size_t replace_lost_shards(struct map *map)
{
    size_t kept = 0;
    for (size_t i = 0; i < map->shard_count; i++) {
        struct map_shard *shard = &map->shards[i];
        struct map_pool *pool = &map->pools[shard->pool];
        if (drop_lost_replicas(map, shard) && pool->kind != MAP_POOL_VOLATILE) {
            kept++;
            continue;
        }
        for (size_t k = 0; k < pool->shard_count; k++)
            if (pool->shards[k] == shard->id)
                pool->shards[k] = map->next_shard;
        *shard = (struct map_shard){.id = map->next_shard++, .epoch = 1, .pool = shard->pool};
    }
    qsort(map->shards, map->shard_count, sizeof(*map->shards), by_id);
    return kept;
}

enum sluice_status change__recover(struct edit *edit)
{
    struct map *map = edit->next;
    uint64_t generation = 0, survivors = 0, members = 0;
    for (size_t i = 0; i < map->node_count; i++)
        if (map->nodes[i].state != MAP_NODE_GONE && !map->nodes[i].compute)
            members |= UINT64_C(1) << map->nodes[i].id;
    if (!change__number(json_object_get(edit->document, "generation"), &generation) ||
        !change__number(json_object_get(edit->document, "survivors"), &survivors) || generation > GENERATION_MAX ||
        generation <= map->recovery.generation || (survivors & members) == 0) {
        change__refuse(edit, SLUICE_CONFLICT, "a recovery needs a later generation and a survivor that is a member");
        return SLUICE_OK;
    }
    map->epoch += EPOCH_STEP;
    map->recovery = (struct map_recovery){.generation = generation, .survivors = survivors, .shard = map->next_shard};
    for (size_t i = 0; i < map->node_count; i++)
        if ((survivors >> map->nodes[i].id & 1) == 0)
            map->nodes[i].state = MAP_NODE_GONE;
        else if (map->nodes[i].state != MAP_NODE_GONE)
            map->nodes[i].state = MAP_NODE_UP;
    for (size_t i = 0; i < map->node_count; i++)
        map->nodes[i].absence = MAP_NODE_PRESENT;
    /* Only nodes that know this change take part in a recovery. */
    if (map->level < MAP_LEVEL_IDENTITY)
        map->level = MAP_LEVEL_IDENTITY;
    change__history_start(edit, MAP_HISTORY_RECOVERED);
    (void)drop_lost_replicas(map, &map->group);
    enum sluice_status status = replicas__place_new(map, replace_lost_shards(map));
    return status != SLUICE_OK ? status : replicas__replan(edit);
}
