/* The cluster level in the map, and everything that a rising level changes there. This runs when a log is replayed, so
 * the effects of a released level must never change. */
#include "core/cluster/changes__.h"
#include "protocol/lambda/options/conventions.h"

/* Earlier releases founded a cluster at level 1, so one that comes from there is new. An upgraded cluster keeps the
 * behavior that it had. */
static void take_defaults(struct map *map, uint32_t level)
{
    if (level >= MAP_LEVEL_HEALING)
        map->heals_by_default = true;
    if (level >= MAP_LEVEL_BALANCE)
        map->balancing = true;
}

/* All of this is in the entry, so a member of an earlier release stores the same map before it stops. */
void levels__found(struct map *map, uint32_t level, uint64_t time)
{
    map->level = level;
    take_defaults(map, level);
    if (level >= MAP_LEVEL_IDENTITY)
        map->history = (struct map_history){.id = time, .cause = MAP_HISTORY_FOUNDED};
}

/* The level never falls. It follows only from what the members registered, and not from what the release that applies
 * this supports: the map is the same everywhere, and a node that does not support its level stops. */
void levels__raise(struct map *map)
{
    uint32_t level = UINT32_MAX;
    for (size_t i = 0; i < map->node_count; i++)
        if (map->nodes[i].state != MAP_NODE_GONE && map->nodes[i].state != MAP_NODE_JOINING &&
            map->nodes[i].level_max < level)
            level = map->nodes[i].level_max;
    if (level <= map->level || level > UINT16_MAX)
        return;
    if (map->level == 1)
        take_defaults(map, level);
    for (size_t i = 0; level >= LAMBDA_CONVENTIONS_LEVEL && i < map->lambda_count; i++)
        for (struct map_lambda *lambda = &map->lambdas[i]; lambda != NULL; lambda = lambda->canary)
            lambda->options.conventions = lambda_conventions_of(map, lambda);
    map->level = level;
}

void levels__finish(struct edit *edit)
{
    const struct map *before = edit->change->map;
    if (before == NULL)
        return;
    /* A cluster that goes from level 1 straight to this level has never had a member without history identities. */
    if (before->level == 1 && edit->next->level >= MAP_LEVEL_IDENTITY)
        change__history_start(edit, MAP_HISTORY_FOUNDED);
    /* No earlier backup belongs to such a new history. Other clusters have not recorded their loosenings so far. */
    if (before->level > 1 && before->level < MAP_LEVEL_LOOSENED && edit->next->level >= MAP_LEVEL_LOOSENED)
        edit->next->loosened_known_ns = edit->change->time;
}
