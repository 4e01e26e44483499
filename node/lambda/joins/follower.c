/* Watches the keys that a lambda joins, and hands their changes to repeats.c in rounds.
 *
 * Invariant: the runs for every change up to the stored position have been requested. A repeat that was not needed
 * changes nothing, so a successor may begin at any earlier position. */
#include <inttypes.h>
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/watch/flagged.h"
#include "node/lambda/joins/follower__.h"
#include "protocol/event_time/corrections.h"
#include "protocol/map/timing.h"
#include "protocol/wire.h"

constexpr uint64_t GATHER_NS = 200 * NS_PER_MS; /* in which further changes join a round */
constexpr uint64_t RESTART_NS = NS_PER_S;
constexpr uint32_t PROGRESS_MS = 10000;
constexpr size_t CHANGES_MAX = 65536; /* of a round; the watches pause there */

/* The client's thread fills it. The follower's thread takes from it there, so it needs no lock. */
struct intake {
    struct follower *follower;
    struct source {
        struct intake *intake;
        struct sluice_watch *watch; /* NULL: it has ended */
        uint64_t closed_ns;         /* it has shown all changes up to this timestamp */
        bool of_deletes;            /* it watches keys that the lambda deletes */
    } sources[2 * (STAGES_OUTPUTS_MAX + 1)];
    struct bytes changes;
    uint64_t last_ns; /* the latest timestamp that a watch has shown */
    bool has_failed;  /* a change is missing */
    atomic_bool has_news;
};

struct round {
    struct intake *intake;
    struct bytes changes; /* not yet followed */
    uint64_t closed_ns, last_ns;
    bool has_failed;
};

static size_t source_count(const struct intake *self)
{
    return json_array_size(self->follower->joins.keys) + json_array_size(self->follower->joins.removed);
}

static void changes_free(struct bytes *changes)
{
    const struct change *all = (const void *)changes->data;
    for (size_t i = 0; i < changes->size / sizeof(*all); i++)
        free(all[i].key);
    bytes_free(changes);
}

/* --- On the client's thread --- */

static void announce(struct intake *self)
{
    if (!atomic_exchange(&self->has_news, true))
        sem_post(&self->follower->wake);
}

/* A lambda that waits for the key has seen its punctual readings, unless it reads further ahead than it waits. The
 * map has that reach rounded up by at most half. */
static bool was_awaited(const struct follower *follower, const struct sluice_object *object, const char *key)
{
    const struct lambda_options *options = &follower->lambda->options;
    const struct map_pool *pool = map_pool_of(follower->map, key, object->key_size);
    const uint64_t reach = follower->joins.ahead_ns + follower->joins.near_ns,
                   waits = options->wait_ahead_ms * NS_PER_MS;
    if (object->late || pool == nullptr || !wait_for_covers(options->wait_for, key, false))
        return false;
    const struct map_timing timing = map_key_timing(pool, key, object->key_size);
    return reach <= waits || ((timing.sources == nullptr || reach / 2 <= waits) &&
                              object->time_ns + reach - waits <= object->object_time_ns + timing.lateness_ns);
}

/* A copy or the deletion that ends a withdrawal is no reading. */
static bool matters(const struct follower *follower, const struct sluice_object *object, const char *key,
                    struct withdrawn_range *range)
{
    *range = (struct withdrawn_range){object->object_time_ns, object->object_time_ns};
    if (labels_withdrawal(object->labels, object->labels_size, range))
        return true;
    return object->object_time_ns != WITHDRAWAL_TIME &&
           !labels_have(object->labels, object->labels_size, REINSTATED_LABEL) && !was_awaited(follower, object, key);
}

/* A retraction can take a delete back. */
static bool may_give_value(const struct sluice_object *object, struct withdrawn_range *range)
{
    *range = (struct withdrawn_range){object->object_time_ns, object->object_time_ns};
    return object->late && !object->deleted && object->object_time_ns != WITHDRAWAL_TIME;
}

static void add_change(struct source *source, const struct sluice_object *object)
{
    struct intake *self = source->intake;
    struct withdrawn_range range;
    char *key = strndup(object->key, object->key_size);
    self->last_ns = MAX(self->last_ns, object->time_ns);
    if (key != nullptr &&
        !(source->of_deletes ? may_give_value(object, &range) : matters(self->follower, object, key, &range))) {
        free(key);
        return;
    }
    if (key == nullptr ||
        bytes_append(&self->changes,
                     &(struct change){key, range.from, range.to, object->time_ns, object->version, source->of_deletes},
                     sizeof(struct change)) != SLUICE_OK) {
        free(key);
        self->has_failed = true;
    }
    if (self->changes.size >= CHANGES_MAX * sizeof(struct change))
        sluice_watch_pause(source->watch);
    announce(self);
}

static void event_came(void *arg, const struct sluice_watch_event *event)
{
    struct source *source = arg;
    if (event->type == SLUICE_WATCH_PUT || event->type == SLUICE_WATCH_DELETE) {
        add_change(source, event->object);
    } else if (event->type == SLUICE_WATCH_PROGRESS && event->closed_ns > source->closed_ns) {
        if (source->closed_ns < source->intake->last_ns)
            announce(source->intake);
        source->closed_ns = event->closed_ns;
    } else if (event->type == SLUICE_WATCH_END) {
        source->watch = nullptr;
        source->intake->has_failed = true;
        announce(source->intake);
    }
}

static void start_watches(struct sluice_client *client, struct inner_call *call)
{
    const struct round *round = call->arg;
    struct intake *self = round->intake;
    char cursor[CLOCK_TEXT_BYTES], error[256];
    clock_format_rfc3339(round->closed_ns, cursor);
    for (size_t i = 0; i < source_count(self); i++) {
        const struct joins *joins = &self->follower->joins;
        const json_t *joined = json_array_get(joins->keys, i);
        const json_t *key = joined ?: json_array_get(joins->removed, i - json_array_size(joins->keys));
        const uint32_t flags = WIRE_FLAG_FOLLOWS | (joined == nullptr ? WIRE_FLAG_OUT_OF_ORDER : 0);
        struct source *source = &self->sources[i];
        const struct sluice_watch_options options = {.kind = WIRE_PATTERN_PREFIX,
                                                     .pattern = json_string_value(key),
                                                     .pattern_size = json_string_length(key),
                                                     .cursor = cursor,
                                                     .gaps = true,
                                                     .progress_ms = PROGRESS_MS};
        *source = (struct source){.intake = self, .closed_ns = round->closed_ns, .of_deletes = joined == nullptr};
        if (sluice__watch_with(client, &options, flags, event_came, source, &source->watch, error) != SLUICE_OK) {
            self->has_failed = true;
            announce(self);
        }
    }
    inner_done(call);
}

static void stop_watches(struct sluice_client *client, struct inner_call *call)
{
    struct intake *self = call->arg;
    (void)client;
    for (size_t i = 0; i < source_count(self); i++)
        if (self->sources[i].watch != nullptr)
            sluice_watch_stop(self->sources[i].watch);
    inner_done(call);
}

static void take_changes(struct sluice_client *client, struct inner_call *call)
{
    struct round *round = call->arg;
    struct intake *self = round->intake;
    (void)client;
    atomic_store(&self->has_news, false);
    round->has_failed = self->has_failed || (self->changes.size > 0 && bytes_append(&round->changes, self->changes.data,
                                                                                    self->changes.size) != SLUICE_OK);
    round->last_ns = self->last_ns;
    if (!round->has_failed) {
        self->changes.size = 0;
        round->closed_ns = UINT64_MAX;
    }
    for (size_t i = 0; !round->has_failed && i < source_count(self); i++)
        round->closed_ns = MIN(round->closed_ns, self->sources[i].closed_ns);
    for (size_t i = 0; !round->has_failed && i < source_count(self); i++)
        if (self->sources[i].watch != nullptr)
            sluice_watch_resume(self->sources[i].watch);
    inner_done(call);
}

/* --- On the follower's thread --- */

/* `due_ns` 0: only news end the wait. */
static bool await_news(struct follower *self, const struct intake *intake, uint64_t due_ns)
{
    const struct timespec due = {(time_t)(due_ns / NS_PER_S), (long)(due_ns % NS_PER_S)};
    while (!atomic_load(&self->stop) && !atomic_load(&intake->has_news) &&
           (due_ns == 0 || clock_monotonic_ns() < due_ns))
        (void)(due_ns == 0 ? sem_wait(&self->wake) : sem_clockwait(&self->wake, CLOCK_MONOTONIC, &due));
    return follower__pause(self, GATHER_NS);
}

static uint64_t position_of(const struct round *round)
{
    const struct change *all = (const void *)round->changes.data;
    uint64_t position = round->closed_ns;
    for (size_t i = 0; i < round->changes.size / sizeof(*all); i++)
        position = MIN(position, all[i].time - 1);
    return position;
}

/* Until a watch fails. An idle lambda causes no writes. */
static void follow(struct follower *self, uint64_t *position)
{
    struct intake intake = {.follower = self};
    struct round round = {.intake = &intake, .closed_ns = *position};
    if (!inner_run(self->inner, start_watches, &round))
        return;
    for (uint64_t due_ns = 0; await_news(self, &intake, round.changes.size > 0 ? MAX(due_ns, 1) : 0) &&
                              inner_run(self->inner, take_changes, &round) && !round.has_failed &&
                              follower__sift(self, &round.changes) &&
                              follower__repeat(self, &round.changes, &due_ns);) {
        const uint64_t reached = position_of(&round);
        if (reached > *position && round.last_ns > *position && follower__write_position(self, reached))
            *position = reached;
    }
    (void)inner_run(self->inner, stop_watches, &intake);
    changes_free(&intake.changes);
    changes_free(&round.changes);
}

/* A lambda that only counts what it misses has seen the changes up to its last backfill, and would count them again. */
static bool pass_backfill(struct follower *self, uint64_t *position)
{
    const struct map_lambda *lambda = self->lambda;
    const uint64_t began_ns =
        MAX(map_background_last(&lambda->background)->started_ns, lambda->from_ns != 0 ? lambda->registered_ns : 0);
    bool has_state = false;
    if (began_ns > *position && !follower__has_state(self, &has_state))
        return false;
    *position = has_state || !stages_follows(lambda) ? MAX(*position, began_ns) : *position;
    return true;
}

void follower__run(struct follower *self)
{
    json_auto_t *keys = joins_watched(self->map, self->lambda);
    uint64_t position;
    if (!joins_read(self->lambda->joins, &self->joins) || !follower__read_position(self, &position) ||
        !pass_backfill(self, &position))
        return;
    json_auto_t *reached = self->reached = follower__reached(self->map, self->lambda);
    json_auto_t *own_keys = self->own_keys = json_object();
    self->joins.keys = keys;
    do
        follow(self, &position);
    while (follower__pause(self, RESTART_NS));
}
