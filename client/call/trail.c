/* Follows a call's trail, the writes that the store has of its origin, where reports may be missing. For each watch
 * of a lambda that lags, may skip events or is stopped, it:
 *
 * 1. checks the call's own write;
 * 2. reads the origin's writes under the watch's prefix, and checks those;
 * 3. stops at a write that the lambda may still run, until the lambda has passed it.
 *
 * If no watch stops it, the pipeline has finished. */
#include <stdio.h>
#include <stdlib.h>

#include "client/call/call__.h"
#include "client/objects/reads.h"

#define WRITES_MAX 1000U /* for one watch */

static void check_inputs(struct call *self);

uint64_t call_trail__oldest(const json_t *progress, const char *lambda)
{
    return (uint64_t)json_integer_value(json_object_get(json_object_get(progress, lambda), "oldest"));
}

/* No log has their events. */
static bool reaches_triggers(const struct map *map, const struct call_input *input)
{
    const struct map_pool *own = map_pool_of(map, input->prefix, input->prefix_size);
    for (const struct map_pool *pool = map->pools; pool < map->pools + map->pool_count; pool++)
        if (pool->kind == MAP_POOL_TRIGGER &&
            (pool == own || strncmp(pool->prefix, input->prefix, input->prefix_size) == 0))
            return true;
    return false;
}

static const json_t *cursors_of(const struct call *self, const struct call_input *input, const char *list)
{
    return json_object_get(json_object_get(self->trail.progress, input->lambda->name), list);
}

/* A lambda's oldest event says nothing about the shards where it is stopped, or about a background backfill. */
static bool has_hidden_events(const struct call *self, const struct call_input *input)
{
    return json_array_size(cursors_of(self, input, "stopped_at")) > 0 ||
           map_background_at(&input->lambda->background, self->time + 1, UINT64_MAX) != NULL;
}

static bool lags(const struct call *self, const struct call_input *input)
{
    return call_trail__oldest(self->trail.progress, input->lambda->name) <= self->trail.until ||
           has_hidden_events(self, input);
}

/* NULL: the list has none of that shard. */
static const json_t *cursor_of(const json_t *cursors, uint32_t shard)
{
    for (size_t i = 0; i < json_array_size(cursors); i++)
        if (json_integer_value(json_object_get(json_array_get(cursors, i), "shard")) == shard)
            return json_array_get(cursors, i);
    return NULL;
}

static bool has_passed(const json_t *cursor, const struct sluice_object *write)
{
    return write->revision != 0 && (uint64_t)json_integer_value(json_object_get(cursor, "revision")) >= write->revision;
}

static void blame(struct call_trail *self, enum call_reason reason, const struct call_input *input,
                  const struct sluice_object *write)
{
    if (reason <= self->reason)
        return;
    self->reason = reason;
    (void)snprintf(self->lambda, sizeof(self->lambda), "%s", input->lambda->name);
    free(self->key);
    self->key = write == NULL ? NULL : strndup(write->key, write->key_size);
}

/* `write` NULL: there may be writes that the store does not show. */
static bool must_wait(struct call *self, const struct call_input *input, const struct sluice_object *write)
{
    struct call_trail *trail = &self->trail;
    const struct call_outcome outcome =
        call_outcome_of_write(call_failure__stages(self->calls), input, write, self->prefix);
    blame(trail, outcome.reason, input, write);
    if (outcome.awaited == NULL)
        return false;
    if ((write == NULL || input->has_timers) && has_hidden_events(self, input))
        blame(trail, REASON_UNKNOWN, input, NULL);
    if (write != NULL) {
        const json_t *stop = cursor_of(cursors_of(self, input, "stopped_at"), write->shard);
        const bool backfills =
            call_backfill_covers(input->lambda, write->time_ns) &&
            (map_background_at(input->lambda->background.next, write->time_ns, write->time_ns) != NULL ||
             !has_passed(cursor_of(cursors_of(self, input, "backfill_at"), write->shard), write));
        if (stop != NULL &&
            (backfills || (write->time_ns > map_lambda_after(input->lambda) && !has_passed(stop, write))))
            blame(trail, input->lambda->enabled ? REASON_UNLOADED : REASON_DISABLED, input, write);
        if (stop != NULL || backfills)
            return stop == NULL;
    }
    const uint64_t time = write == NULL || input->has_timers ? trail->until : write->time_ns;
    if (call_trail__oldest(trail->progress, outcome.awaited) > time)
        return false;
    (void)snprintf(trail->awaited, sizeof(trail->awaited), "%s", outcome.awaited);
    trail->awaited_time = time;
    return true;
}

static void writes_came(void *arg, const struct sluice_answer *answer)
{
    struct call *self = arg;
    if (!call__resume(self))
        return;
    struct call_input input;
    const bool whole = answer->status == SLUICE_OK && answer->cursor == NULL && answer->gap_count == 0;
    bool stops = self->candidate != NULL || self->trail.map_epoch != self->calls->client->map->epoch ||
                 !call_stages_input(call_failure__stages(self->calls), self->trail.input++, &input) ||
                 (!whole && must_wait(self, &input, NULL));
    for (size_t i = answer->object_count; !stops && i > 0; i--)
        stops = must_wait(self, &input, &answer->objects[i - 1]);
    if (answer->status != SLUICE_OK) /* the next read may show that there is nothing to wait for */
        self->trail.awaited_time = 0;
    if (stops)
        call_search__advance(self);
    else
        check_inputs(self);
}

static void read_writes(struct call *self, const struct call_input *input)
{
    const struct read_cut cut = {.time = self->time, .until = self->trail.until, .origin = self->origin};
    /* The call can end without this read, so the read must leave it time. */
    const uint64_t timeout_ms = (self->deadline_ns - self->started_ns) / NS_PER_MS / 4 + 1;
    const struct sluice_range range = {.call.timeout_ms = (uint32_t)timeout_ms,
                                       .prefix = input->prefix,
                                       .prefix_size = input->prefix_size,
                                       .time_from_ns = self->time + 1,
                                       .time_to_ns = cut.until,
                                       .limit = WRITES_MAX,
                                       .gaps = true};
    self->busy = true;
    sluice__range_in(self->calls->client, &range, &cut, writes_came, self);
}

static void check_inputs(struct call *self)
{
    const struct sluice_client *client = self->calls->client;
    const struct call_stages *stages = call_failure__stages(self->calls);
    const struct sluice_object own = {.key = self->key,
                                      .key_size = strlen(self->key),
                                      .labels = self->labels,
                                      .labels_size = strlen(self->labels),
                                      .revision = self->revision,
                                      .shard = self->shard,
                                      .time_ns = self->time};
    bool stops = stages == NULL;
    for (struct call_input input; !stops && call_stages_input(stages, self->trail.input, &input); self->trail.input++) {
        /* A former version, with other watches, may still be running. */
        const bool changed = input.lambda->selection_ns > self->time;
        stops = must_wait(self, &input, &own) ||
                ((changed || reaches_triggers(client->map, &input)) && must_wait(self, &input, NULL));
        if (!stops && (input.may_skip || lags(self, &input))) {
            read_writes(self, &input);
            return;
        }
    }
    if (!stops) {
        self->finished = true;
        self->search_end = client->seen_time;
    }
    call_search__advance(self);
}

void call_trail__follow(struct call *self, json_t *progress, uint64_t until)
{
    struct call_trail *trail = &self->trail;
    const uint64_t map_epoch = self->calls->client->map->epoch;
    if (self->busy || (trail->awaited_time != 0 && trail->map_epoch == map_epoch &&
                       call_trail__oldest(progress, trail->awaited) <= trail->awaited_time)) {
        call_search__advance(self);
        return;
    }
    call_trail__deinit(trail);
    *trail = (struct call_trail){.progress = json_incref(progress), .until = until, .map_epoch = map_epoch};
    check_inputs(self);
}

void call_trail__deinit(struct call_trail *self)
{
    json_decref(self->progress);
    free(self->key);
}
