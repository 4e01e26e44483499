/* What the lambda host writes through the inner client: commits, effects and cursors. No thread waits for them. The
 * client's thread starts all that are unsent in each round, and returns that round's responses together. */
#include "client/lambda/runs/runs.h"
#include "node/lambda/lambda_env.h"
#include "protocol/lambda/refusals.h"

/* Without a ledger, shards remember an effect for 15 minutes. Only its feed knows that an older one is unsent. */
#define FINISH_WITHIN_NS (600 * NS_PER_S)

static void send_requests(void *arg, struct run_request *requests)
{
    struct node__lambdas *self = arg;
    struct run_request *oldest = requests, *newest = NULL;
    for (struct run_request *next; requests != NULL; requests = next) {
        next = requests->next;
        requests->next = newest;
        newest = requests;
    }
    struct run_request *earlier = atomic_load(&self->unsent);
    do
        oldest->next = earlier;
    while (!atomic_compare_exchange_weak(&self->unsent, &earlier, newest));
    if (earlier == NULL)
        inner_wake(self->inner);
}

static void responded(void *arg, const struct sluice_answer *answer)
{
    struct run_request *request = arg;
    struct node__lambdas *self = request->sender;
    request->status = answer->status;
    if (request->kind == RUN_REQUEST_WRITE)
        *request->write.made = run_write_made(answer);
    request->next = NULL;
    *(self->responses != NULL ? &self->last_response->next : &self->responses) = request;
    self->last_response = request;
}

/* The deadline was set before the host made sure that this node leads; a fresh timeout would outlast that. */
static void start(struct sluice_client *client, struct run_request *request, uint64_t now)
{
    if (now >= request->deadline_ns)
        responded(request, &(struct sluice_answer){.status = SLUICE_DEADLINE});
    else
        sluice__run_request(client, request, (uint32_t)((request->deadline_ns - now) / NS_PER_MS) + 1, responded,
                            request);
}

static void pool_made(void *arg, const struct sluice_answer *answer)
{
    struct run_request *request = arg;
    struct node__lambdas *self = request->sender;
    if (answer->status != SLUICE_OK) {
        responded(request, &(struct sluice_answer){.status = SLUICE_UNAVAILABLE});
        return;
    }
    atomic_store(&self->state_pool, true);
    request->next = NULL;
    send_requests(self, request);
}

static bool needs_state_pool(const struct run_request *request)
{
    if (request->kind == RUN_REQUEST_COMMIT)
        return request->commit.state_count > 0;
    return request->kind == RUN_REQUEST_WRITE && refusals_is_value(request->write.key, request->write.key_size);
}

static bool start_unsent(struct node__lambdas *self, struct sluice_client *client)
{
    struct run_request *oldest = NULL, *next;
    if (atomic_load(&self->unsent) == NULL)
        return false;
    for (struct run_request *newest = atomic_exchange(&self->unsent, NULL); newest != NULL; newest = next) {
        next = newest->next;
        newest->next = oldest;
        oldest = newest;
    }
    for (const uint64_t now = clock_monotonic_ns(); oldest != NULL; oldest = next) {
        next = oldest->next;
        oldest->sender = self;
        /* If the run was on another node, this one may not have seen the pool yet. */
        if (!atomic_load(&self->state_pool) && needs_state_pool(oldest))
            sluice__run_state_pool(client, &(struct sluice_call){.timeout_ms = oldest->timeout_ms}, pool_made, oldest);
        else
            start(client, oldest, now);
    }
    return true;
}

bool lambda_writes__round(struct sluice_client *client, void *arg)
{
    struct node__lambdas *self = arg;
    struct run_request *responses = self->responses;
    self->responses = NULL;
    if (responses != NULL)
        lambda_host_respond(responses);
    return start_unsent(self, client);
}

/* --- Calls that a run waits for --- */

struct waited {
    struct sluice_call call;
    struct run_writer writer;
    enum sluice_status status;
    struct inner_call *waiting;
};

static void done(void *arg, const struct sluice_answer *answer)
{
    struct waited *self = arg;
    self->status = answer->status;
    inner_done(self->waiting);
}

static void start_finish(struct sluice_client *client, struct inner_call *call)
{
    struct waited *self = call->arg;
    self->waiting = call;
    sluice__run_finish(client, &self->call, &self->writer, done, self);
}

static enum sluice_status finish(void *arg, const struct lambda_call *call, const struct lambda_object *state)
{
    const struct node__lambdas *self = arg;
    struct waited waited = {.call = {.timeout_ms = lambda_env__timeout(call), .after_ns = state->time},
                            .writer = {.shard = state->shard,
                                       .revision = state->revision,
                                       .stale = state->time + FINISH_WITHIN_NS < clock_realtime_ns()}};
    return inner_run(self->inner, start_finish, &waited) ? waited.status : SLUICE_CLOSED;
}

static void start_pool(struct sluice_client *client, struct inner_call *call)
{
    struct waited *self = call->arg;
    self->waiting = call;
    sluice__run_state_pool(client, &self->call, done, self);
}

enum sluice_status lambda_writes__state_pool(struct node__lambdas *self, const struct lambda_call *call)
{
    if (atomic_load(&self->state_pool))
        return SLUICE_OK;
    struct waited waited = {.call = {.timeout_ms = lambda_env__timeout(call), .after_ns = call->at}};
    if (!inner_run(self->inner, start_pool, &waited) || waited.status != SLUICE_OK)
        return SLUICE_UNAVAILABLE;
    atomic_store(&self->state_pool, true);
    return SLUICE_OK;
}

void lambda_writes__offer(struct lambda_env *env)
{
    env->send = send_requests;
    env->finish = finish;
}
