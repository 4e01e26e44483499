/* The progress of a backfill, summed over the shards. */
#include <jansson.h>
#include <stdlib.h>

#include "client/lambda/lambda__.h"
#include "core/base/log/log.h"
#include "protocol/lambda/backfill.h"
#include "protocol/lambda/lambda_pins.h"
#include "protocol/lambda/permissions.h"
#include "protocol/large.h"

/* While leadership moves, a shard may be reported twice or not at all. A node with an older map may report an earlier
 * backfill than that of `started_ns`; 0 accepts any. */
static const json_t *progress_of(const json_t *cursors, uint32_t shard, uint64_t started_ns)
{
    const json_t *cursor;
    size_t i;
    json_array_foreach(cursors, i, cursor)
    {
        const json_t *progress = json_object_get(cursor, "backfill");
        const char *started = json_string_value(json_object_get(progress, "started_ns"));
        if (json_integer_value(json_object_get(cursor, "shard")) == shard && progress != NULL &&
            (started_ns == 0 || (started != NULL && strtoull(started, NULL, 10) == started_ns)))
            return progress;
    }
    return NULL;
}

struct progress {
    json_int_t done, total;
    json_t *gap; /* owned */
    bool finished;
};

/* Of the backfill that is running. */
static struct progress sum(const json_t *document, const struct map *map, const struct map_lambda *lambda)
{
    const uint64_t started_ns = map->level >= MAP_LEVEL_BACKFILL_QUEUE ? lambda->background.started_ns : 0;
    struct progress self = {.finished = true};
    for (size_t i = 0; i < map->shard_count; i++) {
        const struct map_pool *pool = &map->pools[map->shards[i].pool];
        if (pool->kind == MAP_POOL_TRIGGER || large_pool_replicas(pool->prefix) != 0 ||
            !permissions_allow_pool(lambda->permissions, pool->prefix, true))
            continue;
        const json_t *progress = progress_of(json_object_get(document, "cursors"), map->shards[i].id, started_ns);
        const char *cause = json_string_value(json_object_get(progress, "gap"));
        self.finished = self.finished && (progress != NULL || pool->state != MAP_POOL_LIVE);
        self.done += json_integer_value(json_object_get(progress, "done"));
        self.total += json_integer_value(json_object_get(progress, "total"));
        if (cause != NULL && self.gap == NULL)
            self.gap = json_sprintf("the backfill is incomplete in shard %u of the pool /%s: %s", map->shards[i].id,
                                    pool->prefix, cause);
    }
    self.finished = self.finished && self.done == self.total;
    return self;
}

bool lambda_backfill__first_finished(const void *document, const struct map *map, const struct map_lambda *lambda)
{
    const struct progress progress = sum(document, map, lambda);
    if (progress.finished && progress.gap != NULL) /* the status will show the next one instead */
        LOG_WARN("client", "lambda %s: %s", lambda->name, json_string_value(progress.gap));
    json_decref(progress.gap);
    return progress.finished;
}

/* Takes the progress's `gap`. */
static json_t *describe(const struct map_lambda *lambda, const struct map_background *background, bool cancelled,
                        struct progress progress)
{
    char from[CLOCK_TEXT_BYTES], to[CLOCK_TEXT_BYTES];
    clock_format_rfc3339(background != NULL ? background->from_ns : lambda->from_ns, from);
    clock_format_rfc3339(background != NULL ? background->to_ns : 0, to);
    return json_pack("{s:s, s:s*, s:o*, s:I, s:I, s:b, s:o?, s:o*}", "from", from, "to", background != NULL ? to : NULL,
                     "cancelled", cancelled ? json_true() : NULL, "done", progress.done, "total", progress.total,
                     "finished", progress.finished, "gap", progress.gap, LAMBDA_PINS,
                     lambda_pins_show(background != NULL ? background->pins : lambda->pins));
}

void lambda_backfill__show(void *document, const struct map *map, const struct map_lambda *lambda)
{
    const struct map_background *background = lambda->background.started_ns != 0 ? &lambda->background : NULL;
    if (lambda->from_ns == 0 && background == NULL)
        return;
    const bool ended = background != NULL ? background->cancelled : lambda->from_cancelled;
    const struct progress progress = ended ? (struct progress){.finished = true} : sum(document, map, lambda);
    if (progress.gap != NULL && !json_is_string(json_object_get(document, "last_error")))
        json_object_set(document, "last_error", progress.gap);
    json_t *shown = describe(lambda, background, ended || backfill_is_narrowed(lambda, background != NULL), progress);
    json_auto_t *ahead = json_array();
    for (background = lambda->background.next; background != NULL; background = background->next) {
        json_array_append_new(ahead, shown);
        shown = describe(lambda, background, background->cancelled, (struct progress){0});
    }
    if (json_array_size(ahead) > 0)
        json_object_set(shown, "waits_for", ahead);
    json_object_set_new(document, "backfill", shown);
}
