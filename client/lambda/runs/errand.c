/* One node asks another to run a lambda on an event. */
#include "client/client.h"
#include "client/client__.h"

static void ran(struct ask *ask, const struct reply *reply)
{
    struct single_job *self = ask->owner;
    const struct sluice_object effects = {.data = reply->body, .data_size = reply->body_size, .size = reply->body_size};
    const struct sluice_answer answer = {
        .status = reply->status, .detail = reply->detail, .objects = &effects, .object_count = reply->header != NULL};
    job__answer(&self->job, &answer);
}

void sluice__lambda_run(struct sluice_client *client, uint16_t node, uint32_t shard, const void *body, size_t size,
                        uint32_t timeout_ms, sluice_done done, void *arg)
{
    const struct sluice_call call = {.timeout_ms = timeout_ms, .admin = true};
    struct single_job *self = job__single(client, &call, done, arg);
    if (self == NULL)
        return;
    self->job.deadline_ns = clock_monotonic_ns() + timeout_ms * NS_PER_MS; /* a run may outlast any other call */
    job__ask(&self->job, &self->ask, WIRE_LAMBDA_RUN, ran);
    self->ask.target = ASK_NODE;
    self->ask.node = node;
    self->ask.shard = shard;
    self->ask.once = true;
    self->ask.body = body;
    self->ask.body_size = size;
    ask__start(&self->ask);
}
