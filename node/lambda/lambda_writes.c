/* What the lambda host writes, through the inner client: commits, effects and cursors. Called from worker threads. */
#include "client/lambda/runs.h"
#include "node/lambda/lambda_env.h"

struct request {
    struct sluice_call call;
    const struct lambda_write *write;
    struct run_commit *commit;
    const struct run_feed *feed;
    uint32_t shard;
    uint64_t revision;
    struct lambda_object *out;
    enum sluice_status status;
    struct inner_call *waiting;
};

static enum sluice_status run(struct node__lambdas *self, void (*start)(struct sluice_client *, struct inner_call *),
                              struct request *request)
{
    return inner_run(self->inner, start, request) ? request->status : SLUICE_CLOSED;
}

static struct request *begin(struct inner_call *call)
{
    struct request *request = call->arg;
    request->waiting = call;
    return request;
}

static void done(void *arg, const struct sluice_answer *answer)
{
    struct request *request = arg;
    request->status = answer->status;
    if (answer->status == SLUICE_OK && request->out != NULL)
        request->status = lambda_env__keep(&answer->objects[0], request->out);
    if (request->write != NULL)
        run_write_made(request->write, answer);
    inner_done(request->waiting);
}

/* Whoever sees a write in a cut sees its cause. The deadline was set before the host made sure that this node leads; a
 * fresh timeout would outlast that. */
static struct sluice_call call_of(const struct lambda_call *call)
{
    return (struct sluice_call){.timeout_ms = lambda_env__timeout(call), .after_ns = call->at};
}

static void start_write(struct sluice_client *client, struct inner_call *call)
{
    struct request *request = begin(call);
    sluice__run_write(client, &request->call, request->write, done, request);
}

static enum sluice_status write_effect(void *arg, const struct lambda_call *call, const struct lambda_write *write)
{
    struct request request = {.call = call_of(call), .write = write};
    if (request.call.timeout_ms > write->timeout_ms)
        request.call.timeout_ms = write->timeout_ms;
    return run(arg, start_write, &request);
}

static void start_commit(struct sluice_client *client, struct inner_call *call)
{
    struct request *request = begin(call);
    sluice__run_commit(client, &request->call, request->commit, done, request);
}

static enum sluice_status commit_run(void *arg, const struct lambda_call *call, struct run_commit *commit)
{
    /* With placement `spread`, another node may have created the pool. */
    enum sluice_status status = commit->state_count > 0 ? lambda_writes__state_pool(arg, call) : SLUICE_OK;
    struct request request = {.call = call_of(call), .commit = commit};
    return status != SLUICE_OK ? status : run(arg, start_commit, &request);
}

static void start_outbox(struct sluice_client *client, struct inner_call *call)
{
    struct request *request = begin(call);
    sluice__run_outbox(client, &request->call, request->shard, request->revision, done, request);
}

static enum sluice_status read_outbox(void *arg, const struct lambda_call *call, uint32_t shard, uint64_t revision,
                                      struct lambda_object *out)
{
    struct request request = {.call = call_of(call), .shard = shard, .revision = revision, .out = out};
    return run(arg, start_outbox, &request);
}

static void start_cursor(struct sluice_client *client, struct inner_call *call)
{
    struct request *request = begin(call);
    sluice__run_cursor(client, request->feed, done, request);
}

static enum sluice_status move_cursor(void *arg, const struct run_feed *feed)
{
    struct request request = {.feed = feed};
    return run(arg, start_cursor, &request);
}

static void start_pool(struct sluice_client *client, struct inner_call *call)
{
    struct request *request = begin(call);
    sluice__run_state_pool(client, &request->call, done, request);
}

enum sluice_status lambda_writes__state_pool(struct node__lambdas *self, const struct lambda_call *call)
{
    if (atomic_load(&self->state_pool))
        return SLUICE_OK;
    struct request request = {.call = call_of(call)};
    if (run(self, start_pool, &request) != SLUICE_OK)
        return SLUICE_UNAVAILABLE;
    atomic_store(&self->state_pool, true);
    return SLUICE_OK;
}

void lambda_writes__offer(struct lambda_env *env)
{
    env->write = write_effect;
    env->commit = commit_run;
    env->outbox = read_outbox;
    env->cursor = move_cursor;
}
