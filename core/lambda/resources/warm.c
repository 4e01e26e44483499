/* A warm-up is a run without an event. It belongs to a feed of no shard, may not write, and calls the callbacks that
 * the lambda has registered for one key. Those ask for their resource as any run does. */
#include "core/lambda/resources/warm__.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/text.h"
#include "core/lambda/delivery/delivery__.h"
#include "core/lambda/process/process__.h"
#include "core/lambda/run/crash__.h"
#include "core/lambda/run/run__.h"
#include "protocol/lambda/options/permissions.h"

#define SURVEY_NS (3 * NS_PER_S)

struct warm_up {
    struct sluice_context context;
    struct lambda__run run;
    struct sluice_event view;
    const struct resource__declared *declared;
    bool candidate;
};

static __thread struct warm_up *current;

/* --- Declared keys ----------------------------------------------------------------------------------------------- */

struct lambda__verdict *lambda__warm_verdict(const struct lambda *lambda, const char *key)
{
    for (unsigned i = 0; lambda != NULL && i < lambda->warmth.key_count; i++)
        if (strcmp(lambda->warmth.keys[i].key, key) == 0)
            return &lambda->warmth.keys[i];
    return NULL;
}

static size_t ask_for_keys(struct lambda *lambda, char out[LAMBDA__DECLARED_BYTES])
{
    char error[LAMBDA__ERROR_BYTES];
    if (!lambda->isolated)
        return lambda__library_declared(&lambda->library, out);
    struct lambda__process *process = lambda__process_take(lambda, 0, NULL, error);
    if (process == NULL)
        return 0;
    const size_t size = lambda__process_declared(process, out);
    (void)lambda__process_rest(lambda, process);
    return size;
}

static void add_key(struct lambda *lambda, const char *key)
{
    struct lambda__warmth *warmth = &lambda->warmth;
    if (warmth->key_count == LAMBDA__DECLARED_MAX || text_key_error(key, strlen(key)) != NULL ||
        wire_key_internal(key, strlen(key)) || lambda__warm_verdict(lambda, key) != NULL ||
        (lambda->permissions != NULL && !permissions_allow(lambda->permissions, PERMISSION_READ, key, strlen(key))))
        return;
    struct lambda__verdict *keys = realloc(warmth->keys, (warmth->key_count + 1) * sizeof(*keys));
    if (keys == NULL)
        return;
    warmth->keys = keys;
    keys[warmth->key_count] = (struct lambda__verdict){.key = strdup(key)};
    warmth->key_count += keys[warmth->key_count].key != NULL;
}

void lambda__warm_declare(struct lambda *lambda)
{
    char *keys = lambda->host->options.env.watch != NULL ? calloc(1, LAMBDA__DECLARED_BYTES + 1) : NULL;
    const size_t size = keys != NULL ? ask_for_keys(lambda, keys) : 0;
    pthread_mutex_lock(&lambda->host->lock);
    for (size_t at = 0; at < size; at += strlen(keys + at) + 1)
        add_key(lambda, keys + at);
    pthread_mutex_unlock(&lambda->host->lock);
    free(keys);
}

static bool read_latest(const struct lambda *lambda, struct resource__declared *out)
{
    const struct lambda_env *env = &lambda->host->options.env;
    const struct lambda_call call = {
        .lambda = lambda_name(lambda), .deadline_ns = clock_monotonic_ns() + SURVEY_NS, .without_value = true};
    struct lambda_object object = {0};
    if (!lambda__env_enter(lambda->host))
        return false;
    const enum sluice_status status = env->watch(env->arg, out->key)
                                          ? env->get(env->arg, &call, out->key, strlen(out->key), 0, &object)
                                          : SLUICE_AGAIN;
    if (status == SLUICE_OK && object.owner != NULL)
        env->release(env->arg, object.owner);
    lambda__env_leave(lambda->host);
    out->next_version = (status == SLUICE_OK ? object.version : 0) + 1;
    if (status == SLUICE_OK && !object.deleted)
        out->latest = (struct resource_span){.version = object.version,
                                             .time = object.time,
                                             .until = object.time,
                                             .size = object.value_size,
                                             .shard = object.shard};
    return status == SLUICE_OK || status == SLUICE_NOT_FOUND || status == SLUICE_GONE;
}

bool lambda__warm_survey(struct lambda *lambda, struct resource__declared *out)
{
    /* In this order, because a trial ends only after its upload has been committed. */
    out->candidate = resource__candidate_of(lambda->host, out->key);
    pthread_mutex_unlock(&lambda->host->lock);
    const bool answered = read_latest(lambda, out);
    pthread_mutex_lock(&lambda->host->lock);
    if (!answered)
        return false;
    resource__candidates_adopt(lambda, out->key, &out->latest, clock_monotonic_ns() + SURVEY_NS);
    resource__candidates_drop(lambda, out);
    return true;
}

/* --- Requests for resources -------------------------------------------------------------------------------------- */

bool resource__is_warm_up(const struct sluice_context *context)
{
    return current != NULL && context == &current->context;
}

bool resource__warm_version(struct resource__request *request)
{
    if (!resource__is_warm_up(request->context) || strcmp(request->key, current->declared->key) != 0)
        return false;
    const struct resource__declared *declared = current->declared;
    request->span = declared->latest;
    if (current->candidate) {
        request->candidate = &declared->candidate.trial;
        request->span = (struct resource_span){
            .version = declared->next_version, .time = declared->candidate.time, .size = request->candidate->size};
    }
    return true;
}

bool resource__warm_yields(const struct resource__request *request)
{
    const struct lambda *lambda = request->context->lambda;
    struct lambda *next = lambda->slot->upcoming;
    if (resource__is_warm_up(request->context))
        return false;
    if (lambda__warm_verdict(lambda, request->key) != NULL && !lambda__event_stays(request->context->run->event))
        return true; /* the next version has taken over since the run began */
    if (next == NULL || next == lambda || lambda != lambda->slot->current)
        return false;
    struct lambda__warmth *warmth = &next->warmth;
    if (warmth->since == 0 || request->span.time <= warmth->since || warmth->blind ||
        lambda__warm_verdict(next, request->key) == NULL)
        return warmth->has_turn;
    warmth->yielded = warmth->yielded == 0 ? request->span.time : MIN(warmth->yielded, request->span.time);
    return true;
}

/* --- The run ----------------------------------------------------------------------------------------------------- */

struct lambda_feed *lambda__warm_feed(struct lambda *lambda)
{
    struct lambda_feed *feed = calloc(1, sizeof(*feed));
    if (feed != NULL) {
        feed->host = lambda->host;
        feed->slot = lambda->slot;
    }
    return feed;
}

static int refuse_state(struct sluice_context *context, const char *name, struct sluice_lambda_object *out)
{
    (void)name;
    (void)out;
    return resource__fail(context, SLUICE_LAMBDA_FORBIDDEN, "a warm-up has no state");
}

static bool call(struct warm_up *self, struct lambda *lambda, struct lambda__process *process)
{
    struct sluice_context *context = &self->context;
    if (process != NULL)
        return lambda__process_warm(process, context, &context->feed->stopped);
    lambda__work_begin(lambda, 0, 0);
    const int result = lambda__library_warm(&lambda->library, context, &self->view);
    lambda__work_end();
    if (result != 0 && context->error[0] == '\0')
        (void)snprintf(context->error, sizeof(context->error), "the callback returned %d", result);
    return result == 0;
}

bool lambda__warm_up(struct lambda *lambda, struct lambda_feed *feed, struct lambda__process *process,
                     const struct resource__declared *declared, bool candidate, char error[LAMBDA__ERROR_BYTES])
{
    struct warm_up *self = calloc(1, sizeof(*self));
    struct lambda__event *event = calloc(1, sizeof(*event));
    const uint64_t now = clock_monotonic_ns(), timeout_ns = resource__load_timeout_ns(lambda);
    bool good = false;
    (void)snprintf(error, LAMBDA__ERROR_BYTES, "out of memory");
    if (self == NULL || event == NULL)
        goto done;
    struct sluice_context *context = &self->context;
    event->lambda = lambda;
    event->item.feed = feed;
    event->time = MAX(clock_realtime_ns(), declared->latest.time);
    self->declared = declared;
    self->candidate = candidate;
    self->run = (struct lambda__run){.event = event, .feed = feed, .lane = LANE_NONE, .started_ns = now};
    self->view = (struct sluice_event){
        .size = sizeof(self->view),
        .attempt = 1,
        .timeout_ns = timeout_ns,
        .labels = "",
        .object = {.key = declared->key, .content_type = "", .value = "", .time_ns = event->time}};
    context->host = lambda->host;
    context->feed = feed;
    context->lambda = lambda;
    context->event = &self->view;
    context->run = &self->run;
    context->load_state = refuse_state;
    context->permissions = lambda->permissions;
    context->reads_only = true;
    context->call =
        (struct lambda_call){.lambda = lambda_name(lambda), .at = event->time, .deadline_ns = now + timeout_ns};
    current = self;
    good = call(self, lambda, process);
    memcpy(error, context->error, LAMBDA__ERROR_BYTES);
    self->run.started_ns = clock_monotonic_ns(); /* the time of its resources' last use */
    lambda__resources_release(context, process);
    current = NULL;
    lambda__context_free(context);
done:
    free(event);
    free(self);
    return good;
}
