/* Pipelined puts. Each key's puts form a chain, which is sent in rounds. A round's first put has no condition, and each
 * other one names its predecessor, so the shard refuses whatever follows a lost, reordered or failed put. The next
 * round begins when all have been answered. Its first put always gets a final answer, so the chain ends. */
#include <stdlib.h>
#include <string.h>

#include "api/sluice_pipeline.h"
#include "client/objects/write__.h"
#include "protocol/bulk.h"

struct step {
    const struct sluice_write *write;
    struct chain *chain;
    bool answered;
};

struct chain {
    struct pipeline *pipeline;
    struct step *first, *end; /* `first` begins the current round */
    size_t calls;
    bool failed;
};

struct pipeline {
    struct task task;
    struct sluice_pipeline request;
    struct step *steps; /* by key, then by position */
    size_t running;
    struct chain chains[];
};

static void deinit(struct task *task)
{
    free(((struct pipeline *)task)->steps);
}

static void chain_ended(struct pipeline *self)
{
    if (--self->running == 0)
        task__answer(&self->task,
                     &(struct sluice_answer){.status = SLUICE_OK, .detail = "", .at_ns = self->task.client->seen_time});
}

static void call_ended(struct chain *chain);

static void on_written(void *arg, const struct sluice_answer *answer)
{
    struct step *step = arg;
    struct chain *chain = step->chain;
    const struct pipeline *self = chain->pipeline;
    if (step == chain->first || (answer->status != BULK_OUT_OF_TURN && answer->status != SLUICE_BUSY)) {
        step->answered = true;
        /* GONE: an earlier attempt was applied, and retention has removed its version since. */
        chain->failed |= answer->status != SLUICE_OK && answer->status != SLUICE_GONE;
        self->request.each(self->task.arg, (size_t)(step->write - self->request.puts), answer);
    }
    call_ended(chain);
}

static bool can_chain(const struct map *map, const struct sluice_write *write)
{
    const struct sluice_operation *put = write->operations;
    const struct map_pool *pool = map == NULL ? NULL : map_pool_of(map, put->key, put->key_size);
    /* A large command travels apart from small ones, which would overtake it. */
    return pool != NULL && pool->kind != MAP_POOL_TRIGGER && write->into != SLUICE_INTO_TRIGGER &&
           put->key_size + put->data_size + 2 * (size_t)WIRE_STORED_TYPE_BYTES_MAX < FABRIC_BULK_BYTES_MIN;
}

static struct sluice_write write_of(const struct step *step)
{
    const struct task *task = &step->chain->pipeline->task;
    struct sluice_write write = *step->write;
    write.call = task->call;
    write.call.timeout_ms = task__call(task).timeout_ms;
    return write;
}

/* `previous` is the sequence number of its predecessor, or 0. Returns its own, or 0 if it was not sent. */
static uint64_t send_chained(struct sluice_client *client, struct step *step, uint64_t previous)
{
    if (step->answered || !can_chain(client->map, step->write))
        return 0;
    struct sluice_write write = write_of(step);
    struct sluice_operation put = *write.operations;
    put.if_version = BULK_PIPELINED | (previous == 0 ? 0 : client->sequence + 1 - previous);
    write.operations = &put;
    return write__bulk(client, &write, on_written, step);
}

static void send_round(struct chain *chain)
{
    struct sluice_client *client = chain->pipeline->task.client;
    struct step *step = chain->first;
    if (step + 1 < chain->end)
        for (uint64_t sequence = 0; step < chain->end && (sequence = send_chained(client, step, sequence)) != 0; step++)
            chain->calls++;
    if (step == chain->first) {
        const struct sluice_write write = write_of(step);
        chain->calls++;
        sluice_write(client, &write, on_written, step);
    }
}

static void call_ended(struct chain *chain)
{
    while (--chain->calls == 0) {
        while (chain->first < chain->end && chain->first->answered)
            chain->first++;
        if (chain->failed || chain->first == chain->end || clock_monotonic_ns() >= chain->pipeline->task.deadline_ns) {
            chain_ended(chain->pipeline);
            return;
        }
        chain->calls = 1; /* a call that fails at once must not end the round */
        send_round(chain);
    }
}

static int compare_keys(const struct step *left, const struct step *right)
{
    const struct sluice_operation *a = left->write->operations, *b = right->write->operations;
    if (a->key_size != b->key_size)
        return a->key_size < b->key_size ? -1 : 1;
    return memcmp(a->key, b->key, a->key_size);
}

static int compare_steps(const void *left, const void *right)
{
    const struct step *a = left, *b = right;
    const int order = compare_keys(a, b);
    return order != 0 ? order : (a->write > b->write) - (a->write < b->write);
}

static void begin(struct pipeline *self)
{
    const size_t count = self->request.put_count;
    for (size_t i = 0; i < count; i++)
        self->steps[i].write = &self->request.puts[i];
    qsort(self->steps, count, sizeof(*self->steps), compare_steps);
    /* A chain has the index of its first put, so that the chains start in the caller's order. */
    for (struct step *step = self->steps, *end = step + count; step < end;) {
        struct chain *chain = &self->chains[step->write - self->request.puts];
        *chain = (struct chain){.pipeline = self, .first = step, .calls = 1};
        for (; step < end && compare_keys(chain->first, step) == 0; step++)
            step->chain = chain;
        chain->end = step;
    }
    self->running = 1;
    for (struct chain *chain = self->chains; chain < self->chains + count; chain++) {
        if (chain->pipeline == NULL)
            continue;
        self->running++;
        send_round(chain);
        call_ended(chain);
    }
    chain_ended(self);
}

static const char *request_error(const struct sluice_pipeline *request)
{
    if (request->size < sizeof(*request) || request->each == NULL)
        return "a pipeline needs `size` and `each`";
    if (request->put_count == 0 || request->put_count > SLUICE_PIPELINE_PUTS_MAX)
        return "a pipeline has 1 to 1024 puts";
    for (size_t i = 0; i < request->put_count; i++) {
        const struct sluice_operation *put = request->puts[i].operations;
        if (request->puts[i].operation_count != 1 || put->kind != SLUICE_PUT || put->key == NULL ||
            (operation_flags(put) & ~WIRE_OBJECT_TIME) != 0)
            return "each write of a pipeline must be one put, with a key and without conditions";
    }
    return NULL;
}

void sluice_pipeline(struct sluice_client *client, const struct sluice_pipeline *request, sluice_done done, void *arg)
{
    const char *error = request_error(request);
    const size_t count = error == NULL ? request->put_count : 0;
    struct pipeline *self =
        task__create(client, sizeof(*self) + count * sizeof(struct chain), &request->call, done, arg);
    if (self == NULL)
        return;
    self->task.deinit = deinit;
    self->steps = calloc(count + 1, sizeof(*self->steps));
    if (error != NULL) {
        task__refuse(&self->task, SLUICE_INVALID, error);
    } else if (self->steps == NULL) {
        task__refuse(&self->task, SLUICE_MEMORY, "no memory for the pipeline");
    } else {
        self->request = *request;
        begin(self);
    }
}
