#include "protocol/backup/removals.h"

#include <jansson.h>
#include <string.h>
#include <sys/param.h>

#include "protocol/map/map.h"

static bool add(json_t *removals, const char *prefix, uint64_t time_ns)
{
    return json_object_set_new(removals, prefix, json_sprintf("%llu", (unsigned long long)time_ns)) == 0;
}

/* The change that creates a pool over purged keys records a removal too. */
static bool is_creation(const struct map *map, const struct map_removal *removal)
{
    const struct map_pool *pool = map_pool_find(map, removal->prefix, strlen(removal->prefix));
    return pool != nullptr && pool->live_ns == removal->time_ns + 1;
}

json_t *removals_json(const struct map *map, uint64_t until_ns)
{
    const struct map_history *history = &map->history;
    json_auto_t *removals = json_object();
    bool good = history->forgotten_ns == 0 || add(removals, "", MIN(history->forgotten_ns, until_ns));
    for (size_t i = 0; good && i < history->removal_count; i++)
        good = is_creation(map, &history->removals[i]) ||
               add(removals, history->removals[i].prefix, MIN(history->removals[i].time_ns, until_ns));
    return good ? json_incref(removals) : nullptr;
}
