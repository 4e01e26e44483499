#include "protocol/lambda/backfill/replace.h"

#include <jansson.h>
#include <sys/param.h>

#include "protocol/lambda/window.h"

/* --- Ranges --- */

/* The event times of all windows that overlap the range. */
static struct withdrawn_range widen(const struct map_lambda *lambda, struct withdrawn_range range)
{
    struct withdrawn_range wide = range;
    struct window each;
    for (size_t i = 0; i < lambda->watch_count; i++) {
        if (!window_read(&lambda->watches[i], &each))
            continue;
        wide.from = MIN(wide.from, MAX(window_first(each, range.from), 1));
        wide.to = MAX(wide.to, MIN(window_last(each, range.to) + each.span - 1, REPLACE_NO_END));
    }
    return wide;
}

/* A window's origin has its last nanosecond. A restored result has no origin, and at the border of two windows it may
 * belong to either, so both run. */
struct replace_ranges replace_ranges_of(const struct map *map, const struct map_lambda *lambda,
                                        struct withdrawn_range range)
{
    const struct withdrawn_range wide = widen(lambda, range);
    struct replace_ranges self = {.origins = {range.from, wide.to}, .results = wide, .events = wide};
    if (map->history.cause >= MAP_HISTORY_RESTORED && stages_has_windows(lambda)) {
        self.results.to = MIN(wide.to + 1, REPLACE_NO_END);
        self.events = widen(lambda, (struct withdrawn_range){MAX(wide.from - 1, 1), self.results.to});
    }
    return self;
}

/* --- Stages --- */

const char *replace_obstacle(const struct map *map, const struct map_lambda *lambda)
{
    if (lambda->watch_count == 0)
        return "runs only as a stage of a graph; name that stage";
    if (strcmp(lambda->placement, "all") == 0)
        return "has the placement \"all\", and so no results";
    for (const struct map_watch *watch = lambda->watches; watch < lambda->watches + lambda->watch_count; watch++) {
        const size_t size = stages_watch_start(watch);
        const struct map_pool *pool = size != SIZE_MAX ? map_pool_of(map, watch->pattern, size) : NULL;
        if (watch->kind == MAP_WATCH_TIMED && !window_read(watch, &(struct window){0}))
            return "has timers or a fan-in, whose state depends on all earlier events";
        if (pool != NULL && pool->kind == MAP_POOL_TRIGGER)
            return "watches a trigger pool, whose events are not stored";
    }
    return NULL;
}

bool replace_follows(const struct map *map, const struct map_lambda *writer, const struct map_lambda *reader)
{
    return reader != writer && reader->outputs != NULL && reader->options.limits.network == 0 &&
           stages_triggers(writer, reader) && !stages_reaches(map, reader, writer);
}

void replace_followers(const struct map *map, const struct map_lambda *writer, bool out[STAGES_LAMBDAS_MAX])
{
    for (size_t i = 0; i < MIN(map->lambda_count, STAGES_LAMBDAS_MAX); i++) {
        if (out[i] || !replace_follows(map, writer, &map->lambdas[i]))
            continue;
        out[i] = true;
        if (replace_obstacle(map, &map->lambdas[i]) == NULL)
            replace_followers(map, &map->lambdas[i], out);
    }
}

size_t replace_depth(const struct map *map, const struct map_lambda *lambda)
{
    size_t depth = 0;
    for (const struct map_lambda *each = map->lambdas; each < map->lambdas + map->lambda_count; each++)
        depth +=
            each != lambda && (each->outputs != NULL || each->permissions != NULL) && stages_reaches(map, each, lambda);
    return depth;
}

/* --- Finding one --- */

bool replace_covers(const struct map_lambda *lambda, uint64_t event_time, uint64_t time)
{
    for (const struct map_background *each = &lambda->background; each != NULL; each = each->next)
        if (each->replace.phase != REPLACE_NONE && !each->cancelled &&
            (each->replace.phase == REPLACE_WAITING || time <= each->to_ns) &&
            withdrawn_range_has(widen(lambda, replace_range(each)), event_time))
            return true;
    return false;
}
