/* A lambda's backfills in its status: their progress, summed over the shards, and the work that a new one drops. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/lambda/lambda__.h"
#include "protocol/lambda/backfill/backfill.h"
#include "protocol/lambda/backfill/lambda_pins.h"
#include "protocol/lambda/options/permissions.h"
#include "protocol/large.h"

/* While leadership moves, a shard may be reported twice or not at all. A node with an older map may report an earlier
 * backfill than that of `started_ns`; 0 accepts any. */
static const json_t *progress_of(const json_t *cursors, uint32_t shard, const char *member, uint64_t started_ns)
{
    const json_t *cursor;
    size_t i;
    json_array_foreach(cursors, i, cursor)
    {
        const json_t *progress = json_object_get(cursor, member);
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

/* Of the backfill that is running. `beside`: of the one in order that runs beside it instead. */
static struct progress sum(const json_t *document, const struct map *map, const struct map_lambda *lambda, bool beside)
{
    const uint64_t started_ns = beside ? 0 : lambda->background.started_ns;
    const char *member = beside ? BACKFILL_BESIDE : "backfill";
    struct progress self = {.finished = true};
    for (size_t i = 0; i < map->shard_count; i++) {
        const struct map_pool *pool = &map->pools[map->shards[i].pool];
        if (pool->kind == MAP_POOL_TRIGGER || large_pool_replicas(pool->prefix) != 0 ||
            !permissions_allow_pool(lambda->permissions, pool->prefix, true))
            continue;
        const json_t *progress =
            progress_of(json_object_get(document, "cursors"), map->shards[i].id, member, started_ns);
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

bool lambda_backfill__first_finished(const void *document, const struct map *map, const struct map_lambda *lambda,
                                     json_t *gaps)
{
    if (lambda->background.replace.phase != REPLACE_NONE) /* it ends with a step of its own */
        return false;
    const struct progress progress = sum(document, map, lambda, false);
    json_auto_t *gap = progress.gap;
    return progress.finished && (gap == NULL || json_object_set(gaps, lambda->name, gap) == 0);
}

/* The stages that have yet to follow it, or cannot. One that another team owns stays nameless. */
static json_t *later_stages(const struct map *map, const struct map_lambda *lambda, uint64_t started_ns)
{
    bool follows[STAGES_LAMBDAS_MAX] = {false};
    json_t *list = json_array();
    replace_followers(map, lambda, follows);
    for (size_t i = 0; i < MIN(map->lambda_count, STAGES_LAMBDAS_MAX); i++) {
        const struct map_lambda *each = &map->lambdas[i];
        const struct map_background *last = map_background_last(&each->background);
        const bool is_own = lambda->permissions == NULL || permissions_equal(lambda->permissions, each->permissions);
        const char *refusal = last->started_ns >= started_ns && last->replace.refusal[0] != '\0'
                                  ? (is_own ? last->replace.refusal : "its status says why")
                                  : NULL;
        const bool is_pending = replace_is_pending(last) || replace_is_pending(&each->background);
        if (follows[i] && (is_pending || refusal != NULL))
            json_array_append_new(list, json_pack("{s:s?, s:b, s:b, s:s*}", "name", is_own ? each->name : NULL,
                                                  "finished", !is_pending, "enabled", each->enabled, "gap", refusal));
    }
    return list;
}

/* Completes `progress`, which is that of the shards. */
static json_t *describe_replace(const struct map *map, const struct map_lambda *lambda,
                                const struct map_background *backfill, struct progress *progress)
{
    const struct map_replace *self = &backfill->replace;
    const char *phase = !replace_is_pending(backfill)    ? "ended"
                        : self->phase != REPLACE_RUNNING ? "preparing"
                        : progress->finished             ? "finishing"
                                                         : "running";
    progress->finished = !replace_is_pending(backfill);
    if (self->refusal[0] != '\0') {
        json_decref(progress->gap);
        progress->gap = json_string(self->refusal);
    }
    return json_pack("{s:o, s:s, s:o}", "id", json_sprintf("%llu", (unsigned long long)backfill->started_ns), "phase",
                     phase, "later_stages", later_stages(map, lambda, backfill->started_ns));
}

/* Takes the progress's `gap`. */
static json_t *describe(const struct map *map, const struct map_lambda *lambda, const struct map_background *background,
                        bool cancelled, struct progress progress)
{
    char from[CLOCK_TEXT_BYTES], to[CLOCK_TEXT_BYTES];
    const bool replaces = background != NULL && background->replace.phase != REPLACE_NONE;
    json_t *replace = replaces ? describe_replace(map, lambda, background, &progress) : NULL;
    const struct withdrawn_range range =
        background != NULL ? backfill_shown_range(background) : (struct withdrawn_range){.from = lambda->from_ns};
    clock_format_rfc3339(range.from, from);
    clock_format_rfc3339(range.to, to);
    return json_pack("{s:s, s:s*, s:o*, s:I, s:I, s:b, s:o?, s:o*, s:o*}", "from", from, "to",
                     background != NULL ? to : NULL, "cancelled", cancelled ? json_true() : NULL, "done", progress.done,
                     "total", progress.total, "finished", progress.finished, "gap", progress.gap, LAMBDA_PINS,
                     lambda_pins_show(background != NULL ? background->pins : lambda->pins), "replace", replace);
}

/* The backfill in order, if a later one with "to" has started beside it. Else NULL. */
static json_t *describe_beside(const json_t *document, const struct map *map, const struct map_lambda *lambda)
{
    if (lambda->background.started_ns == 0 || lambda->from_ns == 0 || lambda->from_cancelled)
        return NULL;
    return describe(map, lambda, NULL, backfill_is_narrowed(lambda, false), sum(document, map, lambda, true));
}

void lambda_backfill__show(void *document, const struct map *map, const struct map_lambda *lambda)
{
    const struct map_background *background = lambda->background.started_ns != 0 ? &lambda->background : NULL;
    if (lambda->from_ns == 0 && background == NULL)
        return;
    const bool ended = background != NULL ? background->cancelled : lambda->from_cancelled;
    const bool is_idle =
        background != NULL && background->replace.phase != REPLACE_NONE && background->replace.phase != REPLACE_RUNNING;
    struct progress progress =
        ended || is_idle ? (struct progress){.finished = true} : sum(document, map, lambda, false);
    if (progress.gap != NULL && !json_is_string(json_object_get(document, "last_error")))
        json_object_set(document, "last_error", progress.gap);
    json_auto_t *ahead = json_array(), *beside = describe_beside(document, map, lambda);
    json_auto_t *incomplete = json_deep_copy(lambda->incomplete) ?: json_array();
    if (json_is_false(json_object_get(beside, "finished"))) {
        json_array_append(ahead, beside);
        if (lambda->background.next == NULL)
            progress.finished = false; /* a script that waits for the latest one expects all old events to be handled */
    } else if (json_is_string(json_object_get(beside, "gap"))) {
        json_array_insert_new(
            incomplete, 0,
            json_pack("{s:O, s:O}", "from", json_object_get(beside, "from"), "gap", json_object_get(beside, "gap")));
    }
    json_t *shown =
        describe(map, lambda, background, ended || backfill_is_narrowed(lambda, background != NULL), progress);
    for (background = lambda->background.next; background != NULL; background = background->next) {
        json_array_append_new(ahead, shown);
        shown = describe(map, lambda, background, background->cancelled, (struct progress){0});
    }
    if (json_array_size(ahead) > 0)
        json_object_set(shown, "waits_for", ahead);
    if (json_array_size(incomplete) > 0)
        json_object_set(shown, "incomplete", incomplete);
    json_object_set_new(document, "backfill", shown);
}

bool lambda_backfill__cancellable(const struct map_lambda *lambda)
{
    const struct map_background *last = map_background_last(&lambda->background);
    return (lambda->from_ns != 0 && !lambda->from_cancelled) || (last->started_ns != 0 && !last->cancelled);
}

/* UINT64_MAX: no event waits. 0: a node is still reading the oldest. */
static uint64_t oldest_waiting(const json_t *document)
{
    uint64_t oldest = UINT64_MAX;
    const json_t *cursor;
    size_t i;
    json_array_foreach(json_object_get(document, "cursors"), i, cursor)
    {
        const char *text = json_string_value(json_object_get(cursor, "oldest_ns"));
        if (text != NULL)
            oldest = MIN(oldest, strtoull(text, NULL, 10));
    }
    return oldest;
}

/* How many unfinished backfills with "to" begin before that time. Such times compare as texts. */
static size_t ranges_before(const json_t *document, const char *time)
{
    const json_t *last = json_object_get(document, "backfill"), *earlier = json_object_get(last, "waits_for");
    size_t count = 0;
    for (size_t i = 0; i <= json_array_size(earlier); i++) {
        const json_t *each = i < json_array_size(earlier) ? json_array_get(earlier, i) : last;
        count += json_is_false(json_object_get(each, "finished")) && json_object_get(each, "to") != NULL &&
                 (json_object_get(each, "replace") != NULL ||
                  strcmp(json_string_value(json_object_get(each, "from")), time) < 0);
    }
    return count;
}

json_t *lambda_backfill__obstacle(const void *document, uint64_t from_ns)
{
    char from[CLOCK_TEXT_BYTES];
    clock_format_rfc3339(from_ns, from);
    const size_t count = ranges_before(document, from);
    return count == 0
               ? NULL
               : json_sprintf("a backfill without an end would drop the rest of %zu unfinished backfill%s; wait "
                              "or cancel first, give it an end, or add --skip-backlog (\"" BACKFILL_SKIPS "\": true)",
                              count, count > 1 ? "s" : "");
}

json_t *lambda_backfill__drops(const void *document, const struct map_lambda *lambda, uint64_t from_ns)
{
    char from[CLOCK_TEXT_BYTES], ranges[64] = "";
    clock_format_rfc3339(from_ns, from);
    const size_t count = ranges_before(document, from);
    const bool paused = !lambda->enabled && lambda->watch_count > 0 && from_ns > map_lambda_after(lambda);
    const bool events = paused || oldest_waiting(document) < from_ns;
    if (count > 0)
        (void)snprintf(ranges, sizeof(ranges), "%zu unfinished backfill%s", count, count > 1 ? "s" : "");
    if (count == 0 && !events)
        return NULL;
    return json_sprintf(
        "a backfill without an end starts the lambda again, which drops the events before %s of %s%s%s; "
        "to run them, start a backfill that covers them",
        from, events ? "its backlog" : "", events && count > 0 ? " and of " : "", ranges);
}
