/* The progress of a backfill, summed over the shards. */
#include <jansson.h>

#include "client/lambda/lambda__.h"
#include "protocol/lambda/backfill.h"
#include "protocol/lambda/lambda_pins.h"
#include "protocol/lambda/permissions.h"
#include "protocol/large.h"

/* While leadership moves, a shard may be reported twice or not at all. */
static const json_t *progress_of(const json_t *cursors, uint32_t shard)
{
    const json_t *cursor;
    size_t i;
    json_array_foreach(cursors, i, cursor)
    {
        if (json_integer_value(json_object_get(cursor, "shard")) == shard &&
            json_object_get(cursor, "backfill") != NULL)
            return json_object_get(cursor, "backfill");
    }
    return NULL;
}

void lambda_backfill__show(void *document, const struct map *map, const struct map_lambda *lambda)
{
    const struct map_background *background = lambda->background.started_ns != 0 ? &lambda->background : NULL;
    const bool ended = background != NULL ? background->cancelled : lambda->from_cancelled;
    const bool cancelled = ended || backfill_is_narrowed(lambda, background != NULL);
    char from[CLOCK_TEXT_BYTES], to[CLOCK_TEXT_BYTES];
    json_int_t done = 0, total = 0;
    json_t *gap = NULL;
    bool finished = true;
    if (lambda->from_ns == 0 && background == NULL)
        return;
    for (size_t i = 0; i < map->shard_count && !ended; i++) {
        const struct map_pool *pool = &map->pools[map->shards[i].pool];
        if (pool->kind == MAP_POOL_TRIGGER || large_pool_replicas(pool->prefix) != 0 ||
            !permissions_allow_pool(lambda->permissions, pool->prefix, true))
            continue;
        const json_t *progress = progress_of(json_object_get(document, "cursors"), map->shards[i].id);
        const char *cause = json_string_value(json_object_get(progress, "gap"));
        finished = finished && (progress != NULL || pool->state != MAP_POOL_LIVE);
        done += json_integer_value(json_object_get(progress, "done"));
        total += json_integer_value(json_object_get(progress, "total"));
        if (cause != NULL && gap == NULL)
            gap = json_sprintf("the backfill is incomplete in shard %u of the pool /%s: %s", map->shards[i].id,
                               pool->prefix, cause);
    }
    if (gap != NULL && !json_is_string(json_object_get(document, "last_error")))
        json_object_set(document, "last_error", gap);
    clock_format_rfc3339(background != NULL ? background->from_ns : lambda->from_ns, from);
    clock_format_rfc3339(lambda->background.to_ns, to);
    json_object_set_new(document, "backfill",
                        json_pack("{s:s, s:s*, s:o*, s:I, s:I, s:b, s:o?, s:o*}", "from", from, "to",
                                  background != NULL ? to : NULL, "cancelled", cancelled ? json_true() : NULL, "done",
                                  done, "total", total, "finished", finished && done == total, "gap", gap, LAMBDA_PINS,
                                  lambda_pins_show(background != NULL ? background->pins : lambda->pins)));
}
