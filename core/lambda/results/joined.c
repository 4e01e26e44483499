#include <jansson.h>
#include <semaphore.h>
#include <string.h>
#include <sys/param.h>

#include "core/lambda/results/joined__.h"
#include "protocol/event_time/corrections.h"
#include "protocol/lambda/graph/joins.h"
#include "protocol/lambda/graph/stages.h"

/* A read further ahead asks for the latest reading, whatever its time. */
constexpr uint64_t AHEAD_MAX_NS = 600 * NS_PER_S;

/* A new reference to the keys that a repeat reads anew. NULL: the event is none. */
static json_t *requested_keys(const struct lambda__event *event)
{
    json_auto_t *record = event->replays ? lambda__record_read(event->value, event->value_size) : nullptr;
    json_t *keys = json_object_get(record, JOINS_MEMBER);
    return outputs_valid(keys) ? json_incref(keys) : nullptr;
}

bool joined__is_repeat(const struct lambda__event *event)
{
    json_auto_t *keys = requested_keys(event);
    return keys != nullptr;
}

bool joined__only_deletes(const struct lambda__event *event)
{
    json_auto_t *record = event->replays ? lambda__record_read(event->value, event->value_size) : nullptr;
    return json_is_true(json_object_get(record, JOINS_DELETES));
}

bool joined__is_notice(const struct lambda__event *event)
{
    json_auto_t *keys = requested_keys(event);
    return keys != nullptr && json_array_size(keys) == 0 && !joined__only_deletes(event);
}

uint64_t joined__again_at(const struct lambda__event *event)
{
    const struct lambda *lambda = event->lambda;
    if (event->replays) /* an earlier leader may have run a later request, whose result must stay */
        return MAX(event->time, event->item.feed->inherited);
    if (event->timer || run_origin_marks(&event->origin) == 0)
        return 0;
    const struct map_background *backfill = lambda__own_backfill(event);
    if (backfill != nullptr)
        return MAX(backfill->started_ns, backfill->to_ns);
    return lambda__backfill_start(event) ?: event->time <= lambda->registered_ns ? lambda->registered_ns : 0;
}

void joined__begin(struct sluice_context *context, const struct lambda__event *event)
{
    const uint64_t at = MAX(joined__again_at(event), lambda__event_resumed(event) ? context->run->join.at_least : 0);
    if (at == 0 || context->event->timer != nullptr)
        return;
    context->followed = requested_keys(event);
    if (context->followed == nullptr && !lambda__event_resumed(event)) {
        pthread_mutex_lock(&context->host->lock);
        context->followed = json_incref(context->lambda->slot->outputs.followed);
        pthread_mutex_unlock(&context->host->lock);
    }
    if (context->followed != nullptr && !lambda__joins(context->lambda))
        context->join = (struct lambda__join){.cut = at, .reach = at};
}

/* The time of the event, or those of the window. */
static struct withdrawn_range times_of(const struct sluice_event *event)
{
    return event->window_end_ns != 0
               ? (struct withdrawn_range){event->window_start_ns, event->window_end_ns - 1}
               : (struct withdrawn_range){event->object.object_time_ns, event->object.object_time_ns};
}

/* A read without an end, or up to the handler's clock, asks for what is known now. A later run would get more, so it is
 * no join. Nor is one that names its commit timestamp. `out` gets only the durations. */
static bool is_join(const struct sluice_context *context, const struct lambda_query *query, struct joins *out)
{
    const bool is_point = query->kind == LAMBDA_QUERY_AT || query->kind == LAMBDA_QUERY_NEAREST;
    const struct withdrawn_range own = times_of(context->event);
    const uint64_t from = is_point ? query->time : query->from, to = is_point ? query->time : query->to;
    if (!query->by_object_time || to == 0 || (!is_point && query->time != 0 && query->time < context->call.at))
        return false;
    *out = (struct joins){.ahead_ns = to - MIN(to, own.to),
                          .behind_ns = own.from - MIN(own.from, from),
                          .near_ns = query->kind == LAMBDA_QUERY_NEAREST ? query->tolerance : 0};
    const uint64_t now = clock_realtime_ns(), running_ns = clock_monotonic_ns() - context->run->started_ns;
    const bool is_round =
        (out->ahead_ns + 1) % NS_PER_MS <= 1; /* a span from the event, though the run has passed it */
    return out->ahead_ns <= AHEAD_MAX_NS && (is_round || to > now || to + running_ns < now);
}

bool joined__reads_anew(const struct sluice_context *context, const struct lambda_query *query)
{
    struct joins unused;
    return outputs_cover(context->followed, query->key, strlen(query->key)) &&
           (!query->by_object_time || is_join(context, query, &unused));
}

static void note(struct sluice_context *context, const struct joins *more)
{
    struct lambda__outputs *self = &context->lambda->slot->outputs;
    pthread_mutex_lock(&context->host->lock);
    if (!joins_cover(self->listed_joins, more) && !joins_cover(self->unlisted_joins, more) &&
        joins_add(&self->unlisted_joins, more))
        sem_post(&context->host->watermarks_wake);
    pthread_mutex_unlock(&context->host->lock);
}

/* Triggers and the handler's own timers never run again. */
static bool may_run_again(const struct sluice_context *context, const struct sluice_event *event)
{
    return (event->object.version != 0 || event->window_end_ns != 0) && !context->reads_only &&
           atomic_load(&context->host->delivery.level) >= RUN_REVISIONS_LEVEL;
}

/* The commit timestamp of the oldest event for which the run stands. */
static uint64_t first_of(const struct lambda *lambda, const struct sluice_event *event)
{
    const bool has_backfilled = lambda->from_ns != 0 || lambda->background.started_ns != 0;
    return event->object.version != 0 ? event->object.time_ns : has_backfilled ? 1 : lambda->registered_ns;
}

/* Those make the window run again by themselves. */
static bool reads_own_window(const struct sluice_event *window, const struct lambda_query *query)
{
    return query->kind == LAMBDA_QUERY_RANGE && !query->prefix && strcmp(query->key, window->object.key) == 0 &&
           query->from >= window->window_start_ns && query->to < window->window_end_ns;
}

void joined__note(struct sluice_context *context, const struct lambda_query *query)
{
    const struct lambda__event *event = context->run != nullptr ? context->run->event : nullptr;
    const struct lambda *lambda = context->lambda;
    const struct sluice_lambda_object *object = &context->event->object;
    struct joins read;
    if (event == nullptr || event->replays || !may_run_again(context, context->event) ||
        reads_own_window(context->event, query) || !is_join(context, query, &read))
        return;
    const bool has_seen_later =
        wait_for_covers(lambda->options.wait_for, query->key, query->prefix) || joined__reads_anew(context, query);
    json_auto_t *keys = json_pack("[s]", query->key);
    read.keys = keys;
    read.lead_ns =
        object->object_time_ns > object->time_ns + JOINS_LEAD_NS ? object->object_time_ns - object->time_ns : 0;
    read.first_ns = first_of(lambda, context->event);
    read.since_ns = MAX(context->call.cut_origin != 0 ? context->call.cut_time : object->time_ns,
                        has_seen_later ? joined__again_at(event) : 0);
    if (keys != nullptr)
        note(context, &read);
}

void joined__note_result(struct sluice_context *context, const struct sluice_event *event, uint64_t time)
{
    const struct withdrawn_range own = times_of(event);
    if (!withdrawn_range_has(own, time) && may_run_again(context, event))
        note(context, &(struct joins){.early_ns = own.from - MIN(own.from, time),
                                      .late_ns = time - MIN(time, own.to),
                                      .first_ns = INT64_MAX,
                                      .since_ns = event->object.time_ns});
}

void joined__note_delete(struct sluice_context *context, const struct sluice_event *event, const char *key)
{
    if (context->run->event->replays || !may_run_again(context, event) || strcmp(key, event->object.key) == 0)
        return;
    json_auto_t *keys = json_pack("[s]", key);
    if (keys != nullptr)
        note(context, &(struct joins){.removed = keys,
                                      .first_ns = first_of(context->lambda, event),
                                      .since_ns = event->object.time_ns});
}

struct joins joined__offsets(const struct sluice_context *context)
{
    const struct lambda__outputs *self = &context->lambda->slot->outputs;
    struct joins listed = {}, unlisted = {};
    pthread_mutex_lock(&context->host->lock);
    (void)joins_read(self->listed_joins, &listed);
    (void)joins_read(self->unlisted_joins, &unlisted);
    pthread_mutex_unlock(&context->host->lock);
    return (struct joins){.early_ns = MAX(listed.early_ns, unlisted.early_ns),
                          .late_ns = MAX(listed.late_ns, unlisted.late_ns)};
}
