/* Calls in the gateway's loop: how they get there from gRPC's thread, and the order of their handlers. */
#include <string.h>

#include "api/sluice_group.h"
#include "core/base/clock.h"
#include "core/base/panic.h"
#include "gateway/grpc/grpc__.h"
#include "gateway/service/pace.h"

#define CALL_TIMEOUT_MS_MAX 60000u
#define RATE_RETRY_MS       1000u
#define RETRY_MS            100u

/* Ends the streams whose credential is no longer valid. Other calls are waiting for the store, and end soon. */
static void end_lapsed(struct service_timer *timer)
{
    struct rpc_shared *shared = (struct rpc_shared *)(void *)((char *)timer - offsetof(struct rpc_shared, lapse_timer));
    for (struct rpc *rpc = shared->started, *next; rpc != NULL; rpc = next) {
        next = rpc->next;
        if (rpc->method->gone != NULL && !rpc->lapsed && !service_recheck(&rpc->call)) {
            rpc->lapsed = true;
            rpc->method->gone(rpc);
        }
    }
    if (shared->started != NULL)
        service_timer_set(shared->service, timer, shared->service->now_ns + SERVICE_RECHECK_NS);
}

static void link_started(struct rpc *self)
{
    struct rpc_shared *shared = self->shared;
    self->has_started = true;
    self->next = shared->started;
    if (self->next != NULL)
        self->next->previous = self;
    shared->started = self;
    shared->lapse_timer.run = end_lapsed;
    if (!shared->lapse_timer.armed && !auth_is_open(shared->service->auth))
        service_timer_set(shared->service, &shared->lapse_timer, shared->service->now_ns + SERVICE_RECHECK_NS);
}

void rpc__unlink(struct rpc *self)
{
    if (!self->has_started)
        return;
    if (self->previous != NULL)
        self->previous->next = self->next;
    else
        self->shared->started = self->next;
    if (self->next != NULL)
        self->next->previous = self->previous;
    self->previous = self->next = NULL;
    self->has_started = false;
}

static bool must_end(const struct rpc *self)
{
    return self->shared->cutting || (self->shared->stopping && self->method->endless);
}

static void attend_one(struct rpc *self, unsigned attention)
{
    const struct rpc_method *method = self->method;
    /* Once a call was handed over, nobody but its handlers, in this thread, finishes it. */
    if (self->over)
        return;
    if (!self->has_started) {
        if ((attention & RPC_ATTEND_GONE) || must_end(self)) {
            rpc_fail(self, SLUICE_UNAVAILABLE,
                     method->by_turns ? "the call was cancelled; its earlier messages may have been applied"
                                      : "the call was cancelled before it began; nothing was applied");
            return;
        }
        ASSERT(attention & RPC_ATTEND_START);
        /* A client can take any time to send a stream. */
        if (method->takes_stream && !rpc_passed(self, service_recheck(&self->call)))
            return;
        link_started(self);
        method->start(self);
        return;
    }
    if ((attention & RPC_ATTEND_GONE) && method->gone != NULL)
        method->gone(self);
    else if ((attention & RPC_ATTEND_READY) && method->ready != NULL)
        method->ready(self);
}

static void attend_all(struct service_job *job)
{
    struct rpc_shared *self = (struct rpc_shared *)(void *)((char *)job - offsetof(struct rpc_shared, attend_job));
    pthread_mutex_lock(&self->lock);
    struct rpc *first = self->attend_first;
    self->attend_first = self->attend_last = NULL;
    self->attend_posted = false;
    pthread_mutex_unlock(&self->lock);

    while (first != NULL) {
        struct rpc *rpc = first;
        pthread_mutex_lock(&self->lock);
        first = rpc->attend_next;
        unsigned attention = rpc->attention;
        rpc->attention = 0;
        rpc->attended = false;
        pthread_mutex_unlock(&self->lock);
        if (!self->service->closing)
            sluice_group_catch_up(self->service->client);
        attend_one(rpc, attention);
        rpc__unref(rpc);
    }
    rpc__shared_unref(self);
}

/* One job carries all that waits by the time it runs. */
void rpc__attend(struct rpc *self, enum rpc_attention attention)
{
    struct rpc_shared *shared = self->shared;
    pthread_mutex_lock(&shared->lock);
    self->attention |= attention;
    if (!self->attended) {
        rpc__ref(self);
        self->attended = true;
        self->attend_next = NULL;
        if (shared->attend_last != NULL)
            shared->attend_last->attend_next = self;
        else
            shared->attend_first = self;
        shared->attend_last = self;
    }
    if (!shared->attend_posted) {
        /* Where the loop has no room, the next call that needs it tries again. */
        shared->attend_job.run = attend_all;
        rpc__shared_ref(shared);
        shared->attend_posted = service_post(shared->service, &shared->attend_job);
        if (!shared->attend_posted)
            rpc__shared_unref(shared);
    }
    pthread_mutex_unlock(&shared->lock);
}

void rpc__gone_all(struct rpc_shared *shared)
{
    if (shared->cutting)
        service_timer_clear(shared->service, &shared->lapse_timer);
    for (struct rpc *rpc = shared->started, *next; rpc != NULL; rpc = next) {
        next = rpc->next; /* a handler finishes no call but its own */
        if (rpc->method->gone != NULL && must_end(rpc))
            rpc->method->gone(rpc);
    }
}

/* --- Shorthands --------------------------------------------------------------------------------------------------*/

void rpc_succeed(struct rpc *self, struct rpc_message *message)
{
    rpc_finish(self, &(struct rpc_outcome){.status = SLUICE_OK}, message);
}

static void fail_now(struct rpc *self, enum sluice_status status, const char *detail)
{
    struct rpc_outcome outcome = {.status = status, .detail = detail};
    if (status == SLUICE_BUSY)
        outcome.retry_after_ms = RETRY_MS;
    else if (status == SLUICE_RATE_LIMITED)
        outcome.retry_after_ms = RATE_RETRY_MS;
    rpc_finish(self, &outcome, NULL);
}

static void resume_paced(struct service_call *call)
{
    fail_now((struct rpc *)((char *)call - offsetof(struct rpc, call)), call->status, call->why);
}

/* A stream is not delayed, because its `gone` could finish it meanwhile. */
static bool delayed(struct rpc *self, enum sluice_status status, const char *detail)
{
    if (self->method == NULL || self->method->gone != NULL || !pace_delays(&self->call, status, resume_paced))
        return false;
    (void)service_refuse(&self->call, status, "%s", detail != NULL ? detail : sluice_status_text(status));
    return true;
}

void rpc_fail(struct rpc *self, enum sluice_status status, const char *detail)
{
    ASSERT(status != SLUICE_OK);
    if (!delayed(self, status, detail))
        fail_now(self, status, detail);
}

void rpc_fail_answer(struct rpc *self, const struct sluice_answer *answer)
{
    ASSERT(answer->status != SLUICE_OK);
    if (delayed(self, answer->status, answer->detail))
        return;
    struct rpc_outcome outcome = {.status = answer->status,
                                  .detail = answer->detail,
                                  .json = answer->json,
                                  .retry_after_ms = answer->retry_after_ms};
    if (answer->status == SLUICE_DELETED && answer->object_count > 0)
        outcome.version = answer->objects[0].version;
    rpc_finish(self, &outcome, NULL);
}

bool rpc_passed(struct rpc *self, bool passed)
{
    if (!passed)
        rpc_fail(self, self->call.status, self->call.why);
    return passed;
}

struct service_call *rpc_call(struct rpc *self)
{
    if (self->deadline_ns != UINT64_MAX) {
        uint64_t now = clock_monotonic_ns();
        uint64_t left_ms = self->deadline_ns > now ? (self->deadline_ns - now) / NS_PER_MS : 0;
        self->call.store.timeout_ms = left_ms < 1                     ? 1
                                      : left_ms > CALL_TIMEOUT_MS_MAX ? CALL_TIMEOUT_MS_MAX
                                                                      : (uint32_t)left_ms;
    }
    return &self->call;
}
