/* Fan-in. Each run reads from the store which inputs its origin had produced by the run's time. So the outcome depends
 * only on commit timestamps: not on the order of the runs, on a backlog or on a failover. The first input sets the
 * timeout, and the last one, or else the timeout, calls the handler. */
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "core/lambda/run/run__.h"
#include "core/lambda/timers/timed__.h"
#include "protocol/lambda/call.h"
#include "protocol/lambda/restored.h"

#define SLOTS 4096u

/* The origin's first version below one prefix. */
struct input {
    const struct run_origin *origin; /* NULL: the cut shows only its versions */
    bool by_key;                     /* keys break ties, because a restore changes the shards */
    uint64_t time, version;          /* 0: there is none */
    uint32_t shard, operation;
    char key[WIRE_KEY_BYTES_MAX + 1];
};

static bool precedes(const struct input *a, const struct input *b)
{
    if (a->time != b->time)
        return a->time < b->time;
    if (a->by_key)
        return strcmp(a->key, b->key) < 0;
    return a->shard != b->shard ? a->shard < b->shard : a->operation < b->operation;
}

/* The cut shows every version that has the origin's own timestamp. */
static bool belongs(const struct lambda_object *object, const struct run_origin *origin)
{
    const struct wire_command plain = {.version = 1};
    const struct run_place place = {.shard = object->shard, .operation = object->operation, .time = object->time};
    return origin == NULL || object->time > origin->time || run_origin_of(&plain, &place).id == origin->id ||
           call_origin_id(&place) == origin->id;
}

static bool take_first(void *arg, const struct lambda_object *object)
{
    struct input *self = arg;
    struct input found = {.origin = self->origin,
                          .by_key = self->by_key,
                          .time = object->time,
                          .version = object->version,
                          .shard = object->shard,
                          .operation = object->operation};
    memcpy(found.key, object->key, object->key_size);
    if (belongs(object, self->origin) && (self->time == 0 || precedes(&found, self)))
        *self = found;
    return true;
}

struct inputs {
    const struct lambda__watch *prefixes;
    uint32_t count, present;
    const struct input *first, *last;
    struct input each[LAMBDA__INPUTS_MAX];
};

static int inputs_read(struct sluice_context *context, const struct run_origin *origin, struct inputs *self)
{
    struct lambda_call call = context->call;
    int result = 0;
    /* A restored origin has a new place in the logs, so only its tag identifies it. */
    call.cut_needs_tags = origin->time <= atomic_load(&context->host->restored);
    call.cut_time = origin->time - call.cut_needs_tags;
    call.cut_origin = origin->id;
    for (uint32_t i = 0; result == 0 && i < self->count; i++) {
        struct input *input = &self->each[i];
        const struct lambda_query query = {
            .kind = LAMBDA_QUERY_RANGE, .key = self->prefixes[i].text, .prefix = true, .from = origin->time};
        input->origin = call.cut_needs_tags ? NULL : origin;
        input->by_key = atomic_load(&context->host->delivery.level) >= WAITING_LEVEL;
        result = lambda__timed_query(context, &call, &query, take_first, input);
        if (input->time == 0)
            continue;
        self->present++;
        self->first = self->first == NULL || precedes(input, self->first) ? input : self->first;
        self->last = self->last == NULL || precedes(self->last, input) ? input : self->last;
    }
    return result;
}

static int inputs_load(struct sluice_context *context, const struct inputs *self, struct sluice_event *view)
{
    struct sluice_lambda_object *objects = lambda__arena_take(&context->arena, self->count * sizeof(*objects));
    if (objects == NULL)
        return SLUICE_LAMBDA_MEMORY;
    for (uint32_t i = 0; i < self->count; i++) {
        const struct input *input = &self->each[i];
        objects[i] = (struct sluice_lambda_object){.key = self->prefixes[i].text, .content_type = ""};
        int result =
            input->time == 0 ? 0 : lambda__host_interface.get_version(context, input->key, input->version, &objects[i]);
        if (result != 0 && !objects[i].deleted)
            return result == SLUICE_LAMBDA_NOT_FOUND ? SLUICE_LAMBDA_GONE : result;
    }
    view->inputs = objects;
    view->input_count = self->count;
    return 0;
}

static bool is_event(const struct input *input, const struct sluice_lambda_object *event)
{
    return input != NULL && input->version == event->version && strcmp(input->key, event->key) == 0;
}

static bool is_input(const struct inputs *self, const struct sluice_lambda_object *event)
{
    for (uint32_t i = 0; i < self->count; i++)
        if (is_event(&self->each[i], event))
            return true;
    return false;
}

static bool watched(const struct inputs *self, const char *key)
{
    for (uint32_t i = 0; i < self->count; i++)
        if (pattern_match(self->prefixes[i].pattern, key, strlen(key)))
            return true;
    return false;
}

static int skip_pauses(struct sluice_context *context, struct lambda__timer_head *head)
{
    struct sluice_lambda_object stored = {0};
    if (head->since > atomic_load(&context->host->restored))
        return 0;
    const int result = lambda__state_load(context, RESTORED_SPACE RESTORED_PAUSES, &stored);
    if (result != 0 || stored.size == 0)
        return result;
    json_auto_t *pauses = json_loadb(stored.value, stored.size, 0, NULL);
    json_int_t from, to;
    for (size_t i = 0; i < json_array_size(pauses); i++)
        if (json_unpack(json_array_get(pauses, i), "[I, I]", &from, &to) == 0)
            head->due = restored_due(head->since, head->due, (uint64_t)from, (uint64_t)to);
    return pauses != NULL ? 0 : SLUICE_LAMBDA_MEMORY;
}

static int input_came(struct sluice_context *context, const struct inputs *inputs, struct lambda__timer *timer,
                      struct sluice_event *view)
{
    if (inputs->first == NULL)
        return SLUICE_LAMBDA_GONE;
    timer->head.since = inputs->first->time;
    timer->head.due = inputs->first->time + timer->timed.span;
    timer->head.slot = (uint32_t)(lambda__mix(timer->head.origin.id) % SLOTS + 1);
    int result = skip_pauses(context, &timer->head);
    if (result != 0)
        return result;
    if (view->object.time_ns > timer->head.due) {
        lambda__count(context->feed->slot, "late_inputs", 1);
        return 0;
    }
    if (!is_input(inputs, &view->object)) {
        lambda__count(context->feed->slot, "extra_inputs", 1);
        return 0;
    }
    if (inputs->present < inputs->count)
        return is_event(inputs->first, &view->object) ? lambda__timer_arm(context, timer) : 0;
    if (!is_event(inputs->last, &view->object))
        return 0;
    /* This only saves work: a timeout that finds all inputs does nothing. */
    result = lambda__timer_disarm(context, timer);
    return result != 0 ? result : inputs_load(context, inputs, view);
}

enum lambda__begun lambda__fan_in(struct sluice_context *context, size_t index, const struct run_origin *origin,
                                  const struct lambda__timer *timeout, struct sluice_event *view)
{
    const struct lambda__watch *watch = &context->lambda->wanted[index];
    struct lambda__timer timer;
    if (!lambda__timer_init(&timer, watch->text, view->object.key))
        return LAMBDA__SKIP;
    struct inputs inputs = {.prefixes = watch - timer.timed.inputs, .count = timer.timed.inputs};
    if (timeout == NULL && !watched(&inputs, view->object.key))
        return LAMBDA__SKIP;
    timer.head.origin = *origin;
    int result =
        timeout == NULL && view->object.version == 0 ? SLUICE_LAMBDA_INVALID : inputs_read(context, origin, &inputs);
    if (result == 0 && timeout == NULL)
        result = input_came(context, &inputs, &timer, view);
    else if (result == 0 && (inputs.first == NULL || inputs.first->time != timeout->head.since))
        result = SLUICE_LAMBDA_GONE;
    else if (result == 0 && inputs.present < inputs.count)
        result = inputs_load(context, &inputs, view);
    if (result == SLUICE_LAMBDA_GONE && origin->time <= atomic_load(&context->host->restored))
        (void)snprintf(context->error, sizeof(context->error),
                       "the restored inputs of the fan-in are incomplete: the backup lacked their history or origins, "
                       "or retention has dropped them");
    if (result != 0)
        return lambda__timed_fail(context, "reading the inputs of the fan-in", result);
    return view->inputs != NULL ? LAMBDA__CALL : LAMBDA__SKIP;
}
