/* Fan-in. Each run reads from the store which inputs its origin had produced by the run's time. So the outcome depends
 * only on commit timestamps: not on the order of the runs, on a backlog or on a failover. The first input, or the list
 * of the others, sets the timeout. The last one, or else the timeout, calls the handler.
 *
 * Downtime extends a timeout. Nodes differ in what they know of it, so only the timeout's own runs act on that: an
 * input after the original due time never calls the handler, and the timer repeats until it finds them all. */
#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "core/lambda/run/run__.h"
#include "core/lambda/timers/downtime__.h"
#include "core/lambda/timers/fan_in__.h"
#include "protocol/event_time/corrections.h"
#include "protocol/lambda/call.h"
#include "protocol/lambda/restored.h"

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

int fan_in__prefixes_read(struct sluice_context *context, const struct lambda__watch *prefixes,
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

int fan_in__inputs_load(struct sluice_context *context, const struct fan_in__inputs *self, struct sluice_event *view)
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

const struct fan_in__input *fan_in__completed_by(const struct fan_in__inputs *self)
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
    if (timer->timed.listed)
        return fan_in__list_ends(context, prefixes, timer, inputs, view);
    const int result = fan_in__prefixes_read(context, prefixes, timer, true, inputs);
    return result != 0 || inputs->is_over || inputs->first == NULL ? result
                                                                   : fan_in__inputs_load(context, inputs, view);
}

static int timeout_came(struct sluice_context *context, const struct lambda__watch *prefixes,
                        struct fan_in__inputs *inputs, const struct lambda__timer *timeout, struct sluice_event *view)
{
    uint64_t due = 0;
    if (inputs->first == NULL || inputs->first->time != timeout->head.since)
        return SLUICE_LAMBDA_GONE;
    const int result = fan_in__due(context, timeout->head.since, timeout->timed.span, &due);
    const struct fan_in__input *last = fan_in__completed_by(inputs);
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

int fan_in__find_timeout(struct sluice_context *context, const struct fan_in__inputs *inputs,
                         struct lambda__timer *timer)
{
    timer->head.since = inputs->first->time;
    timer->head.slot = (uint32_t)((lambda__mix(timer->head.origin.id) + inputs->lists_before) % FAN_IN__SLOTS + 1);
    return fan_in__due(context, timer->head.since, timer->timed.span, &timer->head.due);
}

static int input_came(struct sluice_context *context, const struct lambda__watch *prefixes,
                      const struct fan_in__inputs *inputs, struct lambda__timer *timer, struct sluice_event *view)
{
    if (inputs->count == 0)
        return inputs->misses_event ? fan_in__result_revised(context, prefixes, timer, view->object.key) : 0;
    if (inputs->first == NULL)
        return SLUICE_LAMBDA_GONE;
    int result = fan_in__find_timeout(context, inputs, timer);
    if (result != 0)
        return result;
    if (view->object.time_ns > timer->head.due) {
        /* A repeat has written what its first run did not. */
        if (!timer->timed.listed && (run_origin_marks(&timer->head.origin) & RUN_ORIGIN_REPLACES) != 0)
            return fan_in__revise(context, *timer, &timer->head.origin, LAMBDA__ANSWERS_AGAIN);
        if (!fan_in__extends_to(context, timer->head.since, timer->timed.span, timer->head.due, view->object.time_ns))
            lambda__count(context->feed->slot, "late_inputs", 1);
        return 0;
    }
    if (!fan_in__has_event(inputs, &view->object)) {
        lambda__count(context->feed->slot, "extra_inputs", 1);
        return 0;
    }
    const struct fan_in__input *last = fan_in__completed_by(inputs);
    if (last == NULL)
        return fan_in__is_event(inputs->first, &view->object) ? lambda__timer_arm(context, timer) : 0;
    if (!fan_in__is_event(last, &view->object))
        return 0;
    /* This only saves work: a timeout that finds all inputs does nothing. */
    result = lambda__timer_disarm(context, timer);
    return result != 0           ? result
           : timer->timed.listed ? fan_in__list_ends(context, prefixes, timer, inputs, view)
                                 : fan_in__inputs_load(context, inputs, view);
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
    /* A list that takes another's place acts when it ends. */
    if (timer.timed.listed ? is_retraction : labels_have(labels, strlen(labels), REPLACES_LABEL)) {
        const int armed = fan_in__input_supersedes(context, prefixes, &timer);
        if (armed != 0)
            return lambda__timed_fail(context, "repeating the fan-in", armed);
    }
    if (is_retraction || context->timer_waits || labels_have(labels, strlen(labels), REINSTATED_LABEL))
        return LAMBDA__SKIP;
    struct fan_in__inputs inputs = {0};
    const bool is_again = timeout != NULL && lambda__answers_again(timeout);
    int result = timeout == NULL && view->object.version == 0 ? SLUICE_LAMBDA_INVALID
                 : is_again                                   ? fan_in__answer_again(context, prefixes, timeout, view)
                 : timer.timed.listed
                     ? fan_in__list_read(context, prefixes, &timer, timeout != NULL, &view->object, &inputs)
                     : fan_in__prefixes_read(context, prefixes, &timer, false, &inputs);
    if (result == 0 && !is_again)
        result = timeout == NULL ? input_came(context, prefixes, &inputs, &timer, view)
                                 : timeout_came(context, prefixes, &inputs, timeout, view);
    if (result == SLUICE_LAMBDA_GONE && origin->time <= atomic_load(&context->host->copied))
        (void)snprintf(context->error, sizeof(context->error),
                       "the restored inputs of the fan-in are incomplete: the backup lacked their history or origins, "
                       "or retention has dropped them");
    if (result != 0)
        return lambda__timed_fail(context, "reading the inputs of the fan-in", result);
    return view->inputs != NULL ? LAMBDA__CALL : LAMBDA__SKIP;
}
