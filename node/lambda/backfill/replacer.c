/* The phases of a replacing backfill; see protocol/lambda/backfill/replace.h. */
#include <jansson.h>
#include <stdio.h>
#include <sys/param.h>

#include "core/base/clock.h"
#include "core/base/pattern.h"
#include "node/lambda/backfill/replacer__.h"
#include "protocol/lambda/timer_head.h"
#include "protocol/lambda/total.h"
#include "protocol/map/timing.h"

#define PAUSES_MAX 12U              /* between two looks at a long run */
#define MARGIN_NS  (120 * NS_PER_S) /* in which a user can repeat a command */

/* --- Waiting --- */

static enum sluice_status list_state(struct replacer *self, const struct map_lambda *lambda, char space,
                                     replacer_visit visit, void *arg)
{
    char prefix[sizeof(RUN_STATE_POOL) + MAP_LAMBDA_NAME_BYTES_MAX + 24];
    const int size = snprintf(prefix, sizeof(prefix), RUN_STATE_POOL "/%s.%llx/%c", map_lambda_first_name(lambda),
                              (unsigned long long)lambda->identity, space);
    const struct sluice_list request = {
        .prefix = prefix, .prefix_size = (size_t)size, .values = space == LAMBDA__STATE_TIMER};
    return replacer__list(self, request, visit, arg);
}

/* The window that is due first. */
struct due {
    uint64_t time;
    char key[WIRE_KEY_BYTES_MAX + 1];
};

static bool find_due(void *arg, const struct sluice_object *object)
{
    struct due *self = arg;
    struct timer_view timer;
    if (object->data != NULL &&
        timer_view_read(object->key, object->key_size, object->data, object->data_size, &timer) &&
        timer_view_is(&timer, "window") && timer.head.due < self->time) {
        self->time = timer.head.due;
        (void)snprintf(self->key, sizeof(self->key), "%.*s", (int)timer.head.key_size, timer.key);
    }
    return true;
}

/* Waits until the windows have fired that were due by then. One that waits for its pool's sources is not final yet. */
static enum sluice_status await_windows(struct replacer *self, const struct map_lambda *lambda, uint64_t until)
{
    for (;;) {
        struct due due = {.time = UINT64_MAX};
        uint64_t final = UINT64_MAX;
        enum sluice_status status = list_state(self, lambda, LAMBDA__STATE_TIMER, find_due, &due);
        if (status != SLUICE_OK || due.time > until)
            return status;
        const struct map_pool *pool = map_pool_of(self->map, due.key, strlen(due.key));
        if (pool != NULL && map_key_timing(pool, due.key, strlen(due.key)).sources != NULL)
            status = replacer__watermark(self, due.key, due.time - 1, &final);
        if (status != SLUICE_OK || final < due.time - 1 || (status = replacer__pause(self)) != SLUICE_OK)
            return status;
    }
}

/* Results that an earlier stage writes later are events for a map, but a window or join would have missed them. */
static enum sluice_status pass_stopped(struct replacer *self, const struct map_lambda *stage)
{
    if (!stages_waits(self->lambda))
        return SLUICE_OK;
    return replacer__refuse(self,
                            "the earlier stage %s is disabled or has failed to load, so its results may be "
                            "incomplete; enable, repair or remove it first",
                            stage->name);
}

/* Waits until the lambda has finished its events up to `*time`, which then covers their results. An earlier stage that
 * does not run is not waited for. CLOSED also if the map lacks outputs: the phase begins again with the next one. */
static enum sluice_status await_events(struct replacer *self, const struct map_lambda *lambda, uint64_t *time,
                                       bool *stopped)
{
    struct pipeline_progress progress = {0};
    enum sluice_status status;
    while ((status = replacer__progress(self, lambda->name, &progress)) == SLUICE_OK && progress.oldest <= *time) {
        *stopped = progress.stopped && lambda != self->lambda;
        if (*stopped)
            return pass_stopped(self, lambda);
        if ((status = replacer__pause(self)) != SLUICE_OK)
            return status;
    }
    *time = MAX(*time, progress.now);
    if (status == SLUICE_OK && progress.outputs_epoch > self->map->epoch)
        return SLUICE_CLOSED;
    return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
}

/* The same with its windows. */
static enum sluice_status await_stage(struct replacer *self, const struct map_lambda *lambda, uint64_t *time)
{
    const uint64_t until = *time;
    bool stopped = false;
    enum sluice_status status = await_events(self, lambda, time, &stopped);
    if (status != SLUICE_OK || stopped || !stages_has_windows(lambda))
        return status;
    status = await_windows(self, lambda, until);
    *time = MAX(*time, clock_realtime_ns());
    return status != SLUICE_OK ? status : await_events(self, lambda, time, &stopped);
}

/* CLOSED: a lambda has written keys that the map does not show yet, and which may make it an earlier stage. */
static enum sluice_status check_outputs(struct replacer *self)
{
    const struct map *map = self->map;
    enum sluice_status status = SLUICE_OK;
    for (const struct map_lambda *each = map->lambdas; each < map->lambdas + map->lambda_count; each++) {
        struct pipeline_progress progress = {0};
        if (each == self->lambda || (each->outputs == NULL && each->enabled))
            status = replacer__progress(self, each->name, &progress);
        if (status == SLUICE_CLOSED || progress.outputs_epoch > map->epoch)
            return SLUICE_CLOSED;
    }
    return SLUICE_OK;
}

/* In the order of the pipeline, so that what has left one stage is waited for in the next. The lambda's own waiting
 * events may have been withdrawn, and then no new result would supersede theirs. */
static enum sluice_status await_pipeline(struct replacer *self)
{
    const struct map *map = self->map;
    const size_t count = MIN(map->lambda_count, STAGES_LAMBDAS_MAX);
    size_t depths[STAGES_LAMBDAS_MAX];
    uint64_t time = MAX(self->lambda->background.started_ns, clock_realtime_ns());
    enum sluice_status status = SLUICE_OK;
    for (size_t i = 0; i < count; i++) {
        const struct map_lambda *each = &map->lambdas[i];
        depths[i] =
            each != self->lambda && stages_reaches(map, each, self->lambda) ? replace_depth(map, each) : SIZE_MAX;
    }
    for (size_t depth = 0; depth < count; depth++)
        for (size_t i = 0; i < count && status == SLUICE_OK; i++)
            status = depths[i] == depth ? await_stage(self, &map->lambdas[i], &time) : SLUICE_OK;
    return status != SLUICE_OK ? status : await_stage(self, self->lambda, &time);
}

/* Until then the former version writes results, and if the new one fails to load, nothing could restore them. */
static enum sluice_status await_loaded(struct replacer *self)
{
    for (;;) {
        json_auto_t *document = NULL;
        enum sluice_status status = replacer__status(self, &document);
        const char *state = json_string_value(json_object_get(document, "state"));
        const bool is_loaded = state != NULL && strcmp(state, "loading") != 0 && strcmp(state, "failed") != 0;
        for (unsigned i = 0; i < PAUSES_MAX / 2 && status == SLUICE_OK && !is_loaded; i++)
            status = replacer__pause(self);
        if (status != SLUICE_OK || is_loaded)
            return status;
    }
}

/* The backfill in a status whose events have all run, or NULL. */
static const json_t *find_finishing(const json_t *status)
{
    const json_t *last = json_object_get(status, "backfill"), *earlier = json_object_get(last, "waits_for");
    for (size_t i = 0; i <= json_array_size(earlier); i++) {
        const json_t *each = i < json_array_size(earlier) ? json_array_get(earlier, i) : last;
        const char *phase = json_string_value(json_object_get(json_object_get(each, "replace"), "phase"));
        if (phase != NULL && strcmp(phase, "finishing") == 0)
            return each;
    }
    return NULL;
}

static enum sluice_status await_run(struct replacer *self)
{
    for (unsigned round = 1;; round++) {
        json_auto_t *document = NULL;
        enum sluice_status status = replacer__status(self, &document);
        const json_t *own = find_finishing(document);
        if (json_is_string(json_object_get(own, "gap")))
            (void)replacer__refuse(self, "%s", json_string_value(json_object_get(own, "gap")));
        for (unsigned i = 0; i < MIN(round, PAUSES_MAX) && status == SLUICE_OK && own == NULL; i++)
            status = replacer__pause(self);
        if (status != SLUICE_OK || own != NULL)
            return status;
    }
}

/* --- What could prevent it --- */

static bool note_found(void *arg, const struct sluice_object *object)
{
    (void)object;
    *(bool *)arg = true;
    return false;
}

static enum sluice_status check_state(struct replacer *self)
{
    bool found = false;
    enum sluice_status status = list_state(self, self->lambda, LAMBDA__STATE_USER, note_found, &found);
    if (status == SLUICE_OK && !found)
        status = list_state(self, self->lambda, LAMBDA__STATE_TOTAL, note_found, &found);
    if (status != SLUICE_OK || !found)
        return status;
    return replacer__refuse(
        self, "it keeps state or totals, which have seen the earlier events and cannot be rewound; to start "
              "again, remove the lambda, withdraw its results, and upload it with --from 0");
}

static bool is_missing(enum sluice_status status)
{
    return status == SLUICE_GONE || status == SLUICE_EPOCH_LOST;
}

/* `key` NULL: all versions below the prefix that were committed since then. */
static enum sluice_status probe(struct replacer *self, struct slice prefix, const char *key, uint64_t from)
{
    if (key == NULL)
        return replacer__probe(self, prefix, from);
    const struct sluice_history request = {.key = key,
                                           .key_size = strlen(key),
                                           .time_from_ns = from,
                                           .time_to_ns = MAX(from, self->ranges.events.to),
                                           .limit = 1,
                                           .by_object_time = true};
    const enum sluice_status status = replacer__history(self, request, note_found, &(bool){false});
    return status == SLUICE_NOT_FOUND ? SLUICE_OK : status;
}

/* Raises `*from` to the first second from which nothing is missing. */
static enum sluice_status find_complete(struct replacer *self, struct slice prefix, const char *key, uint64_t *from)
{
    enum sluice_status status = probe(self, prefix, key, *from);
    if (!is_missing(status))
        return status;
    uint64_t low = *from / NS_PER_S, high = MAX(clock_realtime_ns(), *from) / NS_PER_S + 1;
    while (high - low > 1 && (status == SLUICE_OK || is_missing(status))) {
        const uint64_t middle = low + (high - low) / 2;
        status = probe(self, prefix, key, middle * NS_PER_S);
        *(is_missing(status) ? &low : &high) = middle;
    }
    *from = high * NS_PER_S;
    return is_missing(status) ? SLUICE_OK : status;
}

/* Can retention remove whole objects there? Then no key tells what is missing. */
static bool expires(const struct map *map, struct slice prefix)
{
    for (const struct map_pool *pool = map->pools; pool < map->pools + map->pool_count; pool++)
        if ((pool->ttl_ns != 0 || pool->max_bytes != 0 || pool->kind == MAP_POOL_VOLATILE) &&
            memcmp(pool->prefix, prefix.data, MIN(strlen(pool->prefix), prefix.size)) == 0)
            return true;
    return false;
}

/* Readings are committed after their event time. If some commits are gone, each key may still have the range. */
static enum sluice_status check_watch(struct replacer *self, const struct map_watch *watch, uint64_t *from)
{
    const struct slice prefix = {watch->pattern, stages_watch_start(watch)};
    struct pattern *pattern = NULL;
    struct bytes keys = {0};
    char error[128];
    enum sluice_status status = prefix.size == SIZE_MAX ? SLUICE_OK : probe(self, prefix, NULL, *from);
    if (!is_missing(status))
        return status;
    if (expires(self->map, prefix))
        return find_complete(self, prefix, NULL, from);
    status = pattern_compile(watch->kind, watch->pattern, strlen(watch->pattern), &pattern, error, sizeof(error));
    if (status == SLUICE_OK)
        status = replacer__keys(self, prefix, &keys);
    for (size_t at = 0; at < keys.size && status == SLUICE_OK; at += strlen((const char *)keys.data + at) + 1) {
        const char *key = (const char *)keys.data + at;
        status = pattern_match(pattern, key, strlen(key)) ? find_complete(self, prefix, key, from) : SLUICE_OK;
    }
    pattern_destroy(pattern);
    bytes_free(&keys);
    return status;
}

/* The first second from which a range would need only inputs from `complete` on, even after retention has moved on. */
static uint64_t working_start(const struct replacer *self, uint64_t complete)
{
    const uint64_t now = clock_realtime_ns(), safe = complete + MIN((now - MIN(now, complete)) / 2, MARGIN_NS);
    uint64_t low = safe / NS_PER_S, high = REPLACE_NO_END / NS_PER_S;
    while (low < high) {
        const uint64_t middle = low + (high - low) / 2;
        const struct withdrawn_range range = {middle * NS_PER_S, REPLACE_NO_END};
        if (replace_ranges_of(self->map, self->lambda, range).events.from >= safe)
            high = middle;
        else
            low = middle + 1;
    }
    return high * NS_PER_S;
}

/* A result whose inputs are gone could not be computed again. */
static enum sluice_status check_inputs(struct replacer *self)
{
    const struct map_lambda *lambda = self->lambda;
    uint64_t from = self->ranges.events.from;
    enum sluice_status status = SLUICE_OK;
    for (size_t i = 0; i < lambda->watch_count && status == SLUICE_OK; i++)
        status = check_watch(self, &lambda->watches[i], &from);
    for (const char *prefix = lambda->options.wait_for; *prefix != '\0' && status == SLUICE_OK;
         prefix = wait_for_next(prefix)) {
        char text[WIRE_KEY_BYTES_MAX + 1];
        (void)snprintf(text, sizeof(text), "%.*s", (int)wait_for_size(prefix), prefix);
        status = check_watch(self, &(struct map_watch){.kind = WIRE_PATTERN_PREFIX, .pattern = text}, &from);
    }
    if (status != SLUICE_OK || from == self->ranges.events.from)
        return status;
    char text[CLOCK_TEXT_BYTES], start_text[CLOCK_TEXT_BYTES];
    const uint64_t start = working_start(self, from);
    const bool remains = start <= lambda->background.replace.to_ns;
    clock_format_rfc3339(from, text);
    clock_format_rfc3339(start, start_text);
    return replacer__refuse(self,
                            "retention, a purge or a backup without history has removed inputs from before %s, so "
                            "their results would be lost; %s %s",
                            text, remains ? "to recompute the rest, give --from" : "a range must begin no earlier than",
                            start_text);
}

/* --- The phases. Each returns OK if the next one may begin. --- */

static enum sluice_status check(struct replacer *self)
{
    enum sluice_status status = check_state(self);
    if (status == SLUICE_OK)
        status = await_loaded(self);
    if (status == SLUICE_OK)
        status = await_pipeline(self);
    if (status == SLUICE_OK)
        status = check_outputs(self);
    if (status == SLUICE_OK)
        status = check_inputs(self);
    return status != SLUICE_OK ? status : replacer__check_results(self);
}

static enum sluice_status finish(struct replacer *self)
{
    uint64_t time = self->lambda->background.to_ns;
    enum sluice_status status = await_run(self);
    if (status == SLUICE_OK && stages_has_windows(self->lambda))
        status = await_stage(self, self->lambda, &time);
    if (status == SLUICE_OK)
        status = check_outputs(self);
    /* After a gap, the results that are left may be those of events that are gone. */
    return status != SLUICE_OK || self->refusal[0] != '\0' ? status : replacer__sweep(self);
}

static enum sluice_status settle(struct replacer *self)
{
    uint64_t time = self->lambda->background.to_ns;
    return await_events(self, self->lambda, &time, &(bool){false});
}

void replacer__run(struct replacer *self)
{
    const struct map_background *backfill = &self->lambda->background;
    self->ranges = replace_ranges_of(self->map, self->lambda, replace_range(backfill));
    const enum sluice_status status = backfill->replace.phase == REPLACE_WAITING   ? check(self)
                                      : backfill->replace.phase == REPLACE_CLEARED ? settle(self)
                                                                                   : finish(self);
    if (status == SLUICE_CLOSED || status == SLUICE_MEMORY)
        return;
    if (status != SLUICE_OK && self->refusal[0] == '\0')
        (void)replacer__refuse(self, "its inputs or results cannot be read: %s", self->detail);
    json_auto_t *step = json_pack("{s:s*}", "refusal", self->refusal[0] != '\0' ? self->refusal : NULL);
    /* Until this node has the next map, it would begin the phase again. */
    const bool is_sent = replacer__step(self, step) != SLUICE_MEMORY;
    while (is_sent && replacer__pause(self) == SLUICE_OK)
        continue;
}
