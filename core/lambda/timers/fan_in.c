/* Fan-in. Each run reads from the store which inputs its origin had produced by the run's time. So the outcome depends
 * only on commit timestamps: not on the order of the runs, on a backlog or on a failover. The first input, or the list
 * of the others, sets the timeout. The last one, or else the timeout, calls the handler.
 *
 * Downtime extends a timeout. Nodes differ in what they know of it, so only the timeout's own runs act on that: an
 * input after the original due time never calls the handler, and the timer repeats until it finds them all.
 *
 * Inputs are superseded at any time, and the runs for different inputs overtake each other. Each such event therefore
 * sets a timer for the origin that it has changed. Once the first answer is given, that timer answers again, or takes
 * the answer back, so that all answers follow each other. */
#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "core/lambda/results/earlier__.h"
#include "core/lambda/run/run__.h"
#include "core/lambda/timers/downtime__.h"
#include "core/lambda/timers/fan_in__.h"
#include "protocol/event_time/corrections.h"
#include "protocol/lambda/call.h"
#include "protocol/lambda/restored.h"

#define SLOTS 4096u

/* Keys break ties, because a restore changes the shards. */
static bool precedes(const struct fan_in__input *a, const struct fan_in__input *b)
{
    return a->time != b->time ? a->time < b->time : strcmp(a->key, b->key) < 0;
}

/* --- Reading the inputs -------------------------------------------------------------------------------------------*/

/* The cut shows every version that has the origin's own timestamp. */
static bool belongs(const struct lambda_object *object, const struct run_origin *origin)
{
    const struct wire_command plain = {.version = 1};
    const struct run_place place = {.shard = object->shard, .operation = object->operation, .time = object->time};
    return origin == NULL || object->time > origin->time || run_origin_of(&plain, &place).id == origin->id ||
           call_origin_id(&place) == origin->id;
}

struct scan {
    const struct run_origin *origin; /* NULL: the cut shows only its versions */
    fan_in__take take;
    void *arg;
    bool with_deletes, failed;
};

static bool scanned(void *arg, const struct lambda_object *object)
{
    struct scan *self = arg;
    char key[WIRE_KEY_BYTES_MAX + 1];
    if (object->deleted && !self->with_deletes)
        return true;
    const struct fan_in__input found = {.key = key,
                                        .time = object->time,
                                        .version = object->version,
                                        .event_time = object->object_time,
                                        .shard = object->shard,
                                        .operation = object->operation,
                                        .deleted = object->deleted};
    memcpy(key, object->key, object->key_size);
    key[object->key_size] = '\0';
    self->failed = self->failed || (belongs(object, self->origin) && !self->take(self->arg, &found));
    return true;
}

static int scan_range(struct sluice_context *context, const struct run_origin *origin, const char *prefix,
                      const char *key, fan_in__take take, void *arg)
{
    struct lambda_call call = context->call;
    /* A restored origin has a new place in the logs, so only its tag identifies it. */
    call.cut_needs_tags = origin->time <= atomic_load(&context->host->copied);
    call.cut_time = origin->time - call.cut_needs_tags;
    call.cut_origin = origin->id;
    const struct lambda_query query = {.kind = LAMBDA_QUERY_RANGE,
                                       .key = key != NULL ? key : prefix,
                                       .prefix = key == NULL,
                                       .from = origin->time,
                                       .origin_prefix = prefix};
    struct scan scan = {.origin = call.cut_needs_tags ? NULL : origin,
                        .take = take,
                        .arg = arg,
                        .with_deletes = context->lambda->options.deletes != 0};
    const int result = lambda__timed_query(context, &call, &query, scanned, &scan);
    return scan.failed ? SLUICE_LAMBDA_MEMORY : result;
}

int fan_in__scan(struct sluice_context *context, const struct run_origin *origin, const char *prefix, fan_in__take take,
                 void *arg)
{
    return scan_range(context, origin, prefix, NULL, take, arg);
}

int fan_in__scan_key(struct sluice_context *context, const struct run_origin *origin, const char *prefix,
                     const char *key, fan_in__take take, void *arg)
{
    return scan_range(context, origin, prefix, key, take, arg);
}

struct earliest {
    struct fan_in__input *input;
    struct lambda__arena *arena;
    struct fan_in__input passed; /* the input follows this one */
};

static bool take_earliest(void *arg, const struct fan_in__input *found)
{
    const struct earliest *self = arg;
    if ((self->input->time != 0 && !precedes(found, self->input)) || !precedes(&self->passed, found))
        return true;
    const char *key = lambda__arena_text(self->arena, found->key, strlen(found->key));
    if (key == NULL)
        return false;
    *self->input = *found;
    self->input->key = key;
    return true;
}

static bool follows_inputs(const struct sluice_context *context)
{
    return context->host->options.env.authors != NULL &&
           atomic_load(&context->host->delivery.level) >= RUN_REVISIONS_LEVEL;
}

int fan_in__is_superseded(struct sluice_context *context, const struct fan_in__input *input, bool *out, bool *is_over)
{
    struct earlier trace = {.context = context, .key = input->key, .from = input->event_time};
    const enum sluice_status status = follows_inputs(context) ? earlier__trace(&trace, input->version) : SLUICE_OK;
    const struct earlier_event *own = (const void *)trace.events.data;
    *out = status == SLUICE_OK && trace.is_superseded;
    *is_over |= *out && own->successor_origin != own->origin.id;
    bytes_free(&trace.events);
    return lambda__code_of(status);
}

static int prefix_read(struct sluice_context *context, const char *prefix, const struct lambda__timer *timer,
                       bool counting, struct fan_in__input *out, bool *is_over)
{
    struct earliest earliest = {.input = out, .arena = &context->arena};
    for (bool passes = false;; earliest.passed = *out) {
        *out = (struct fan_in__input){.key = prefix};
        int result = fan_in__scan(context, &timer->head.origin, prefix, take_earliest, &earliest);
        if (result != 0 || out->time == 0 || !counting ||
            (result = fan_in__is_superseded(context, out, &passes, is_over)) != 0 || !passes)
            return result;
    }
}

/* The inputs of on_all: the origin's first version below each prefix, or the first that is `counting` now. */
static int prefixes_read(struct sluice_context *context, const struct lambda__watch *prefixes,
                         const struct lambda__timer *timer, bool counting, struct fan_in__inputs *self)
{
    *self = (struct fan_in__inputs){.count = timer->timed.inputs};
    self->each = lambda__arena_take(&context->arena, self->count * sizeof(*self->each));
    int result = self->each == NULL ? SLUICE_LAMBDA_MEMORY : 0;
    for (uint32_t i = 0; result == 0 && i < self->count; i++) {
        struct fan_in__input *input = &self->each[i];
        result = prefix_read(context, prefixes[i].text, timer, counting, input, &self->is_over);
        if (input->time != 0 && (self->first == NULL || precedes(input, self->first)))
            self->first = input;
    }
    return result;
}

static int inputs_load(struct sluice_context *context, const struct fan_in__inputs *self, struct sluice_event *view)
{
    struct sluice_lambda_object *objects = lambda__arena_take(&context->arena, self->count * sizeof(*objects));
    if (objects == NULL)
        return SLUICE_LAMBDA_MEMORY;
    for (uint32_t i = 0; i < self->count; i++) {
        const struct fan_in__input *input = &self->each[i];
        objects[i] = (struct sluice_lambda_object){.key = input->key, .content_type = ""};
        int result =
            input->time == 0 ? 0 : lambda__host_interface.get_version(context, input->key, input->version, &objects[i]);
        if (result != 0 && !objects[i].deleted)
            return result == SLUICE_LAMBDA_NOT_FOUND ? SLUICE_LAMBDA_GONE : result;
    }
    view->inputs = objects;
    view->input_count = self->count;
    return 0;
}

/* --- What a run does with them ------------------------------------------------------------------------------------*/

bool fan_in__is_event(const struct fan_in__input *input, const struct sluice_lambda_object *event)
{
    return input->version == event->version && strcmp(input->key, event->key) == 0;
}

bool fan_in__has_event(const struct fan_in__inputs *self, const struct sluice_lambda_object *event)
{
    for (uint32_t i = 0; i < self->count; i++)
        if (fan_in__is_event(&self->each[i], event))
            return true;
    return false;
}

/* The input that came last; NULL while one is missing. */
static const struct fan_in__input *completed_by(const struct fan_in__inputs *self)
{
    const struct fan_in__input *last = self->first;
    for (uint32_t i = 0; i < self->count; i++) {
        if (self->each[i].time == 0)
            return NULL;
        last = precedes(last, &self->each[i]) ? &self->each[i] : last;
    }
    return last;
}

static bool watched(const struct lambda__watch *prefixes, uint32_t count, const char *key)
{
    for (uint32_t i = 0; i < count; i++)
        if (pattern_match(prefixes[i].pattern, key, strlen(key)))
            return true;
    return false;
}

int fan_in__due(struct sluice_context *context, uint64_t since, uint64_t span, uint64_t *out)
{
    struct sluice_lambda_object stored = {0};
    *out = since + span;
    if (since > atomic_load(&context->host->restored))
        return 0;
    const int result = lambda__state_load(context, RESTORED_SPACE RESTORED_PAUSES, &stored);
    if (result != 0 || stored.size == 0)
        return result;
    json_auto_t *pauses = json_loadb(stored.value, stored.size, 0, NULL);
    json_int_t from, to;
    for (size_t i = 0; i < json_array_size(pauses); i++)
        if (json_unpack(json_array_get(pauses, i), "[I, I]", &from, &to) == 0)
            *out = restored_due(since, *out, (uint64_t)from, (uint64_t)to);
    return pauses != NULL ? 0 : SLUICE_LAMBDA_MEMORY;
}

static struct downtime_extension extended(const struct sluice_context *context, uint64_t since, uint64_t span,
                                          uint64_t due)
{
    struct downtime *downtime = lambda__scheduler_downtime(context->host);
    return downtime != NULL ? downtime_extend(downtime, since, span, due, clock_realtime_ns())
                            : (struct downtime_extension){.due = due};
}

bool fan_in__extends_to(const struct sluice_context *context, uint64_t since, uint64_t span, uint64_t due,
                        uint64_t time)
{
    return time <= extended(context, since, span, due).due;
}

/* A timer answers with the inputs that count now, and not at all if none does or its origin is over. */
static int answer_now(struct sluice_context *context, const struct lambda__watch *prefixes,
                      const struct lambda__timer *timer, struct fan_in__inputs *inputs, struct sluice_event *view)
{
    bool is_gone = false;
    const int result = timer->timed.listed ? fan_in__is_superseded(context, inputs->first, &is_gone, &inputs->is_over)
                                           : prefixes_read(context, prefixes, timer, true, inputs);
    return result != 0 || is_gone || inputs->is_over || inputs->first == NULL ? result
                                                                              : inputs_load(context, inputs, view);
}

static int timeout_came(struct sluice_context *context, const struct lambda__watch *prefixes,
                        struct fan_in__inputs *inputs, const struct lambda__timer *timeout, struct sluice_event *view)
{
    uint64_t due = 0;
    if (inputs->first == NULL || inputs->first->time != timeout->head.since)
        return SLUICE_LAMBDA_GONE;
    const int result = fan_in__due(context, timeout->head.since, timeout->timed.span, &due);
    const struct fan_in__input *last = completed_by(inputs);
    if (result != 0 || (last != NULL && last->time <= due))
        return result;
    const struct downtime_extension extension = extended(context, timeout->head.since, timeout->timed.span, due);
    if (last != NULL || extension.due <= timeout->head.due)
        return answer_now(context, prefixes, timeout, inputs, view);
    /* The pauses between its runs grow with the time since the node resumed. */
    const uint64_t now = MAX(clock_realtime_ns(), MAX(timeout->head.due, extension.resumed));
    struct lambda__timer later = *timeout;
    later.head.due = MIN(extension.due, now + MAX(NS_PER_S, (now - extension.resumed) / 2));
    later.head.fired = 0;
    return lambda__timer_arm(context, &later);
}

/* Makes `timer` the origin's timeout. */
static int find_timeout(struct sluice_context *context, const struct fan_in__inputs *inputs,
                        struct lambda__timer *timer)
{
    timer->head.since = inputs->first->time;
    timer->head.slot = (uint32_t)((lambda__mix(timer->head.origin.id) + inputs->lists_before) % SLOTS + 1);
    return fan_in__due(context, timer->head.since, timer->timed.span, &timer->head.due);
}

/* May an input or the timeout still give the first answer? An answer at a key that the map lacks cannot be found yet.
 */
static int is_unanswered(struct sluice_context *context, const struct fan_in__inputs *inputs,
                         struct lambda__timer timeout, bool *out)
{
    const struct lambda_env *env = &context->host->options.env;
    const struct fan_in__input *last = completed_by(inputs);
    struct lambda_progress progress;
    const int result = find_timeout(context, inputs, &timeout);
    if (timeout.timed.listed)
        (void)snprintf(timeout.key, sizeof(timeout.key), "%s", inputs->first->key);
    if (result != 0 || !lambda__env_enter(context->host))
        return result != 0 ? result : SLUICE_LAMBDA_UNAVAILABLE;
    const enum sluice_status status = env->progress(env->arg, &context->call, context->lambda->slot->name, &progress);
    lambda__env_leave(context->host);
    pthread_mutex_lock(&context->host->lock);
    const uint64_t map_epoch = context->host->map_epoch;
    pthread_mutex_unlock(&context->host->lock);
    *out = status == SLUICE_OK &&
           (progress.outputs_epoch > map_epoch ||
            progress.oldest <= (last != NULL ? MIN(last->time, timeout.head.due) : timeout.head.due));
    const bool was_in_time = last != NULL && last->time <= timeout.head.due; /* its timeout may still be set */
    return status != SLUICE_OK || *out || was_in_time ? lambda__code_of(status)
                                                      : lambda__timer_is_set(context, timeout, out);
}

/* Without inputs, the run takes the earlier answer back. While an origin that is over has some left, its answer waits
 * for the revision. */
static int answer_again(struct sluice_context *context, const struct lambda__watch *prefixes,
                        const struct lambda__timer *timer, struct sluice_event *view)
{
    struct fan_in__inputs first = {0}, counting = {0};
    bool waits = false, is_alone = true;
    int result = timer->timed.listed ? fan_in__list_again(context, prefixes, timer, &first, &counting, &is_alone)
                                     : prefixes_read(context, prefixes, timer, false, &first)
                                           ?: prefixes_read(context, prefixes, timer, true, &counting);
    context->timer_waits = first.first == NULL || !is_alone || (counting.is_over && counting.first != NULL);
    if (!is_alone) { /* the record of an answer names only its origin */
        lambda__outdated(context->feed->slot, LAMBDA__OUTDATED_RUNS);
        return result;
    }
    if (result == 0 && !context->timer_waits && (!counting.is_over || completed_by(&first) != NULL))
        result = is_unanswered(context, &first, *timer, &waits);
    if (result != 0 || !waits)
        return result != 0 || counting.is_over || counting.first == NULL ? result
                                                                         : inputs_load(context, &counting, view);
    struct lambda__timer later = *timer;
    const uint64_t now = MAX(clock_realtime_ns(), timer->head.due), waited = now - MIN(now, first.first->time);
    later.head.due = now + MAX(LAMBDA__GATHER_NS, MIN(waited / 2, timer->timed.span / 16));
    later.head.fired = 0;
    context->timer_waits = true;
    return lambda__timer_arm(context, &later);
}

/* The runs of several inputs can commit in any order, so the due time counts from now. */
static int input_revised(struct sluice_context *context, struct lambda__timer timer, const struct run_origin *origin)
{
    if (context->lambda->options.limits.network != 0) {
        if (origin->id == timer.head.origin.id)
            lambda__outdated(context->feed->slot, LAMBDA__WITHHELD_REVISIONS);
        return 0;
    }
    timer.head.since = LAMBDA__ANSWERS_AGAIN;
    if (timer.timed.listed) /* all of the origin's results share the timer */
        timer.key[timer.head.key_size = 0] = '\0';
    timer.head.origin = *origin;
    timer.head.origin.cycle_hops =
        run_origin_cycle_hops(origin) | RUN_ORIGIN_BACKGROUND | RUN_ORIGIN_AMENDS | RUN_ORIGIN_REPLACES;
    timer.head.due = MAX(clock_realtime_ns(), context->event->object.time_ns) + LAMBDA__GATHER_NS;
    timer.head.slot = (uint32_t)(SLOTS + lambda__mix(origin->id) % SLOTS + 1);
    return lambda__timer_rearm(context, &timer);
}

/* Sets the timers of the origins whose inputs the event has superseded. If its own is among them, only that timer
 * answers. */
static int input_supersedes(struct sluice_context *context, const struct lambda__timer *timer)
{
    const struct sluice_lambda_object *event = &context->event->object;
    struct earlier trace = {.context = context, .key = event->key, .from = event->object_time_ns};
    int result = lambda__code_of(earlier__trace(&trace, event->version));
    const struct earlier_event *all = (const void *)trace.events.data;
    for (size_t i = 1; result == 0 && i < trace.events.size / sizeof(*all); i++) {
        const bool is_own = all[i].origin.id == timer->head.origin.id;
        if (all[i].successor != event->version || (all[i].is_retraction && !is_own) ||
            context->outbox.state_count > RUN_CHECKS_MAX / 2)
            continue;
        context->timer_waits |= is_own;
        result = input_revised(context, *timer, &all[i].origin);
    }
    bytes_free(&trace.events);
    return result;
}

static int input_came(struct sluice_context *context, const struct fan_in__inputs *inputs, struct lambda__timer *timer,
                      struct sluice_event *view)
{
    if (inputs->count == 0)
        return inputs->misses_event ? input_revised(context, *timer, &timer->head.origin) : 0;
    if (inputs->first == NULL)
        return SLUICE_LAMBDA_GONE;
    int result = find_timeout(context, inputs, timer);
    if (result != 0)
        return result;
    if (view->object.time_ns > timer->head.due) {
        /* A repeat has written what its first run did not. */
        if (!timer->timed.listed && (run_origin_marks(&timer->head.origin) & RUN_ORIGIN_REPLACES) != 0)
            return input_revised(context, *timer, &timer->head.origin);
        if (!fan_in__extends_to(context, timer->head.since, timer->timed.span, timer->head.due, view->object.time_ns))
            lambda__count(context->feed->slot, "late_inputs", 1);
        return 0;
    }
    if (!fan_in__has_event(inputs, &view->object)) {
        lambda__count(context->feed->slot, "extra_inputs", 1);
        return 0;
    }
    const struct fan_in__input *last = completed_by(inputs);
    if (last == NULL)
        return fan_in__is_event(inputs->first, &view->object) ? lambda__timer_arm(context, timer) : 0;
    if (!fan_in__is_event(last, &view->object))
        return 0;
    /* This only saves work: a timeout that finds all inputs does nothing. */
    result = lambda__timer_disarm(context, timer);
    return result != 0 ? result : inputs_load(context, inputs, view);
}

bool lambda__revises_origin(const struct sluice_event *view, const struct run_origin *origin)
{
    return labels_target(view->labels, strlen(view->labels)) > origin->time;
}

enum lambda__begun lambda__fan_in(struct sluice_context *context, size_t index, const struct run_origin *origin,
                                  const struct lambda__timer *timeout, struct sluice_event *view)
{
    const struct lambda__watch *watch = &context->lambda->wanted[index];
    struct lambda__timer timer;
    if (!lambda__timer_init(&timer, watch->text, view->object.key))
        return LAMBDA__SKIP;
    const struct lambda__watch *prefixes = watch - timer.timed.inputs;
    if (timeout == NULL && !watched(prefixes, timer.timed.inputs, view->object.key))
        return LAMBDA__SKIP;
    timer.head.origin = *origin;
    timer.head.since = timeout != NULL ? timeout->head.since : 0;
    const char *labels = timeout == NULL ? view->labels : "";
    const bool is_retraction = labels_retract(labels, strlen(labels));
    if (!timer.timed.listed && labels_have(labels, strlen(labels), REPLACES_LABEL) && follows_inputs(context)) {
        const int armed = input_supersedes(context, &timer);
        if (armed != 0)
            return lambda__timed_fail(context, "repeating the fan-in", armed);
    }
    if (timer.timed.listed && is_retraction && lambda__revises_origin(view, origin)) {
        const int armed = input_revised(context, timer, origin);
        return armed == 0 ? LAMBDA__SKIP : lambda__timed_fail(context, "repeating the fan-in", armed);
    }
    if (is_retraction || context->timer_waits || labels_have(labels, strlen(labels), REINSTATED_LABEL))
        return LAMBDA__SKIP;
    struct fan_in__inputs inputs = {0};
    const bool is_again = timeout != NULL && lambda__answers_again(timeout);
    int result = timeout == NULL && view->object.version == 0 ? SLUICE_LAMBDA_INVALID
                 : is_again                                   ? answer_again(context, prefixes, timeout, view)
                 : timer.timed.listed
                     ? fan_in__list_read(context, prefixes, &timer, timeout != NULL, &view->object, &inputs)
                     : prefixes_read(context, prefixes, &timer, false, &inputs);
    if (result == 0 && !is_again)
        result = timeout == NULL ? input_came(context, &inputs, &timer, view)
                                 : timeout_came(context, prefixes, &inputs, timeout, view);
    if (result == SLUICE_LAMBDA_GONE && origin->time <= atomic_load(&context->host->copied))
        (void)snprintf(context->error, sizeof(context->error),
                       "the restored inputs of the fan-in are incomplete: the backup lacked their history or origins, "
                       "or retention has dropped them");
    if (result != 0)
        return lambda__timed_fail(context, "reading the inputs of the fan-in", result);
    return view->inputs != NULL ? LAMBDA__CALL : LAMBDA__SKIP;
}
