/* One call of the user's: counted, bounded in time, answered exactly once. */
#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/client__.h"
#include "core/base/audit.h"

static void say_verdict(struct timer *timer)
{
    struct job *self = LIST__OF(timer, struct job, verdict);
    job__fail(self, self->status, self->detail);
}

uint64_t job__deadline(const struct sluice_client *client, const struct sluice_call *call)
{
    const uint64_t ms = call->timeout_ms == 0 ? client->timeout_ms : call->timeout_ms;
    return clock_monotonic_ns() + (ms < CLIENT_TIMEOUT_MS_MAX ? ms : CLIENT_TIMEOUT_MS_MAX) * NS_PER_MS;
}

void *job__create(struct sluice_client *client, size_t size, const struct sluice_call *call, sluice_done done,
                  void *arg, void (*deinit)(struct job *self))
{
    struct job *self = calloc(1, size);
    if (self == NULL) {
        /* Nothing can be put off without memory. */
        const struct sluice_answer answer = {.status = SLUICE_MEMORY, .detail = sluice_status_text(SLUICE_MEMORY)};
        done(arg, &answer);
        return NULL;
    }
    self->client = client;
    self->done = done;
    self->arg = arg;
    self->deadline_ns = job__deadline(client, call);
    self->after = call->after_ns > client->restored_time ? call->after_ns : client->restored_time;
    self->admin = call->admin;
    self->grants = json_incref(client->grants);
    self->deinit = deinit;
    self->verdict.fire = say_verdict;
    list__init(&self->waiter.link);
    list__append(&client->jobs, &self->link);
    client->in_flight++;
    client->figures.calls++;
    if (client->closing) {
        job__refuse(self, SLUICE_UNAVAILABLE, "the client is being closed; nothing was applied");
        return NULL;
    }
    if (client->in_flight > client->in_flight_max) {
        job__refuse(self, SLUICE_BUSY, "this client has reached its limit of %u calls in flight; try again in a moment",
                    client->in_flight_max);
        return NULL;
    }
    return self;
}

void *job__create_inner(struct sluice_client *client, size_t size, const struct sluice_call *call, sluice_done done,
                        void *arg, void (*deinit)(struct job *self))
{
    struct job *self = job__create(client, size, call, job__nothing, NULL, deinit);
    if (self == NULL)
        return NULL;
    self->done = done;
    self->arg = arg;
    return self;
}

void *job__create_named(struct sluice_client *client, size_t size, const struct sluice_call *call, const char *name,
                        sluice_done done, void *arg, void (*deinit)(struct job *self))
{
    struct job *self = job__create(client, size, call, done, arg, deinit);
    if (self == NULL || name == NULL)
        return self;
    self->name = text__dup(name, strlen(name));
    if (self->name != NULL)
        return self;
    job__refuse(self, SLUICE_MEMORY, "no memory for the request");
    return NULL;
}

uint64_t job__left_ns(const struct job *self)
{
    uint64_t now = clock_monotonic_ns();
    return self->deadline_ns > now ? self->deadline_ns - now : 1;
}

void job__refuse(struct job *self, enum sluice_status status, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(self->detail, sizeof(self->detail), format, arguments);
    va_end(arguments);
    self->status = status;
    timer__set(&self->client->timers, &self->verdict, clock_monotonic_ns());
}

static bool is_barred(const struct job *self)
{
    return barrier_holds(self->client->map) && !self->passes_barrier;
}

/* The reason must reach a caller that has the same deadline, as over gRPC. */
static void await_barrier(struct job *self)
{
    const uint64_t until_ns = MIN(self->deadline_ns - job__left_ns(self) / 4, self->client->barrier_until_ns);
    (void)snprintf(self->detail, sizeof(self->detail), "%s", self->client->barrier);
    if (!self->verdict.armed || until_ns < self->verdict.at_ns)
        timer__set(&self->client->timers, &self->verdict, until_ns);
}

static void map_changed(struct map_waiter *waiter)
{
    struct job *self = LIST__OF(waiter, struct job, waiter);
    if (is_barred(self)) {
        await_barrier(self);
        return;
    }
    if (self->mapped != NULL && !self->mapped(self))
        return;
    list__remove(&self->waiter.link);
    timer__stop(&self->client->timers, &self->verdict);
    self->go(self);
}

void job__when_mapped(struct job *self, bool (*mapped)(struct job *self), void (*go)(struct job *self))
{
    if (self->client->map != NULL && !is_barred(self) && (mapped == NULL || mapped(self))) {
        go(self);
        return;
    }
    self->mapped = mapped;
    self->go = go;
    self->waiter.changed = map_changed;
    list__append(&self->client->map_waiters, &self->waiter.link);
    self->status = SLUICE_UNAVAILABLE;
    const char *error = self->client->map == NULL ? link__seed_error(self->client) : NULL;
    snprintf(self->detail, sizeof(self->detail), "%s%s%s",
             self->client->map == NULL
                 ? "no core node could be reached before the deadline; nothing was applied, try again"
                 : "the cluster map did not change in time; try again",
             error == NULL ? "" : ". The last error was: ", error == NULL ? "" : error);
    timer__set(&self->client->timers, &self->verdict, self->deadline_ns);
    if (is_barred(self))
        await_barrier(self);
}

static void begin_later(struct timer *timer)
{
    struct job *self = LIST__OF(timer, struct job, verdict);
    self->verdict.fire = say_verdict;
    job__when_mapped(self, NULL, self->go);
}

void job__later(struct job *self, void (*go)(struct job *self))
{
    self->go = go;
    self->verdict.fire = begin_later;
    timer__set(&self->client->timers, &self->verdict, clock_monotonic_ns());
}

static void remove_job(struct job *self)
{
    list__remove(&self->link);
    list__remove(&self->waiter.link);
    timer__stop(&self->client->timers, &self->verdict);
    self->client->in_flight--;
}

/* A caller that knows nothing of large values would take one for empty. */
static struct sluice_answer refusal_of_large(struct job *self, const struct sluice_object *object)
{
    snprintf(self->detail, sizeof(self->detail),
             "version %llu has %llu bytes, and a page carries values of up to 64 MiB; set truncate to leave such "
             "values out, and get them one by one",
             (unsigned long long)object->version, (unsigned long long)object->size);
    return (struct sluice_answer){.status = SLUICE_TOO_LARGE, .detail = self->detail, .at_ns = self->client->seen_time};
}

void job__answer(struct job *self, const struct sluice_answer *answer)
{
    struct sluice_answer refusal;
    for (size_t i = 0; self->whole_values && i < answer->object_count; i++)
        if (answer->objects[i].large != NULL) {
            refusal = refusal_of_large(self, &answer->objects[i]);
            answer = &refusal;
        }
    /* The answer may lie in the job, so that it is freed after the callback; nobody can find it any more by then. */
    remove_job(self);
    /* The objects are the job's own, and constant only to the user. */
    for (size_t i = 0; !self->has_tags && i < answer->object_count; i++)
        history__label(self->client->map, (struct sluice_object *)(uintptr_t)&answer->objects[i], answer->replayed);
    self->done(self->arg, answer);
    if (self->deinit != NULL)
        self->deinit(self);
    json_decref(self->grants);
    free(self->name);
    free(self);
}

static uint32_t retry_after_ms(enum sluice_status status)
{
    return status == SLUICE_BUSY ? 100 : status == SLUICE_UNAVAILABLE ? 1000 : 0;
}

static void finish(struct job *self, enum sluice_status status, const char *detail, bool fixed)
{
    const struct sluice_answer answer = {
        .status = status,
        .detail = detail,
        .at_ns = self->client->seen_time,
        .retry_after_ms = retry_after_ms(status),
        .fixed = fixed,
    };
    job__answer(self, &answer);
}

void job__finish(struct job *self, enum sluice_status status, const char *detail)
{
    finish(self, status, detail, false);
}

void job__succeed(struct job *self)
{
    job__finish(self, SLUICE_OK, "");
}

void job__fail(struct job *self, enum sluice_status status, const char *detail)
{
    AUDIT(status != SLUICE_OK);
    job__finish(self, status, detail);
}

void job__fail_reply(struct job *self, const struct reply *reply)
{
    /* What only client and node understand is not for users. */
    if (reply->status == SLUICE_STALE_MAP || reply->status == SLUICE_NOT_LEADER)
        job__fail(self, SLUICE_UNAVAILABLE, "the cluster map changed meanwhile; nothing was applied, try again");
    else
        finish(self, reply->status, reply->detail, (reply->flags & WIRE_FLAG_CLOSED) != 0);
}

void job__answer_json(struct job *self, enum sluice_status status, const char *detail, const char *json)
{
    const struct sluice_answer answer = {
        .status = status,
        .detail = detail,
        .at_ns = self->client->seen_time,
        .json = json,
        .retry_after_ms = retry_after_ms(status),
        .durable = true,
    };
    job__answer(self, &answer);
}

void job__answer_document(struct job *self, void *document)
{
    /* A share of 0.05 is written as such. */
    char *text = document == NULL ? NULL : json_dumps(document, JSON_COMPACT | JSON_REAL_PRECISION(15));
    json_decref(document);
    if (text == NULL)
        job__fail(self, SLUICE_MEMORY, "no memory for the response");
    else
        job__answer_json(self, SLUICE_OK, sluice_status_text(SLUICE_OK), text);
    free(text);
}

void job__ask(struct job *self, struct ask *ask, enum wire_type type,
              void (*done)(struct ask *self, const struct reply *reply))
{
    *ask = (struct ask){
        .client = self->client,
        .type = (uint8_t)type,
        .flags = self->client->record_flags | (self->admin ? WIRE_FLAG_ADMIN : 0) |
                 (self->skips_purged ? WIRE_FLAG_LOST : 0),
        .after = self->after,
        .deadline_ns = self->deadline_ns,
        .done = done,
        .owner = self,
    };
}

void job__ask_key(struct job *self, struct ask *ask, const struct query *query,
                  void (*done)(struct ask *self, const struct reply *reply))
{
    job__ask(self, ask, query_type(query), done);
    ask->query = query;
    ask->target = ASK_KEY;
    ask->key = query->key.data;
    ask->key_size = query->key.size;
}

void job__ask_shard(struct job *self, struct ask *ask, const struct query *query, uint32_t shard,
                    void (*done)(struct ask *self, const struct reply *reply))
{
    job__ask(self, ask, query_type(query), done);
    ask->query = query;
    ask->target = ASK_SHARD;
    ask->shard = shard;
}

static void single_deinit(struct job *job)
{
    struct single_job *self = (struct single_job *)job;
    ask__cancel(&self->ask);
    free(self->owned);
}

struct single_job *job__single(struct sluice_client *client, const struct sluice_call *call, sluice_done done,
                               void *arg)
{
    return job__create(client, sizeof(struct single_job), call, done, arg, single_deinit);
}

void job__pass_reply(struct ask *ask, const struct reply *reply)
{
    struct sluice_object object = {
        .key = "", .data = reply->body, .data_size = reply->body_size, .size = reply->body_size, .content_type = ""};
    const struct sluice_answer answer = {
        .status = SLUICE_OK, .detail = reply->detail, .objects = &object, .object_count = ask->type != WIRE_WRITE};
    if (reply->status == SLUICE_OK)
        job__answer(ask->owner, &answer);
    else
        job__fail_reply(ask->owner, reply);
}

void job__nothing(void *arg, const struct sluice_answer *answer)
{
    (void)arg;
    (void)answer;
}
