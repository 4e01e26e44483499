/* Large objects in a node: their values for lambdas, and the collector of their chunks. */
#include <stdlib.h>
#include <string.h>

#include "api/sluice_large.h"
#include "client/large/collect.h"
#include "node/lambda/lambda_env.h"

#define KEEP_MS_DEFAULT 3600000u

struct reading {
    struct sluice_get get;
    struct sluice_value *value;
    const void *data;
    size_t size;
    uint64_t time;
    enum sluice_status status;
    struct inner_call *call;
};

static void got(void *arg, const struct sluice_answer *answer)
{
    struct reading *self = arg;
    self->status = answer->status;
    if (answer->status == SLUICE_OK) {
        self->value = sluice_value_ref(answer->objects[0].value);
        self->data = answer->objects[0].data;
        self->size = answer->objects[0].data_size;
        self->time = answer->objects[0].time_ns;
    }
    inner_done(self->call);
}

static void start_get(struct sluice_client *client, struct inner_call *call)
{
    struct reading *self = call->arg;
    self->call = call;
    sluice_get(client, &self->get, got, self);
}

/* The bytes are copied on the caller's thread, so that the client's thread goes on serving other lambdas. */
enum sluice_status lambda_large__read(void *arg, const struct lambda_call *call, const struct lambda_object *object,
                                      void *out)
{
    const struct node__lambdas *lambdas = arg;
    for (uint64_t offset = 0; offset < object->value_size; offset += SLUICE_CHUNK_BYTES) {
        struct reading reading = {.get = {.call = {.timeout_ms = lambda_env__timeout(call)},
                                          .key = object->key,
                                          .key_size = object->key_size,
                                          .version = object->version,
                                          .offset = offset,
                                          .length = SLUICE_CHUNK_BYTES}};
        if (clock_monotonic_ns() >= call->deadline_ns)
            return SLUICE_DEADLINE;
        if (!inner_run(lambdas->inner, start_get, &reading))
            return SLUICE_CLOSED;
        if (reading.status != SLUICE_OK)
            return reading.status;
        /* A pool that is created again repeats version numbers. */
        uint64_t left = object->value_size - offset;
        bool same =
            reading.time == object->time && reading.size == (left < SLUICE_CHUNK_BYTES ? left : SLUICE_CHUNK_BYTES);
        if (same)
            memcpy((uint8_t *)out + offset, reading.data, reading.size);
        sluice_value_unref(reading.value);
        if (!same)
            return SLUICE_GONE;
    }
    return SLUICE_OK;
}

static void start_collector(struct sluice_client *client, struct inner_call *call)
{
    large_collector_start(call->arg, client);
    inner_done(call);
}

enum sluice_status lambda_large__collect(struct node__lambdas *self)
{
    const struct node_options *options = &self->node->options;
    uint64_t keep_ms = options->upload_keep_ms != 0 ? options->upload_keep_ms : KEEP_MS_DEFAULT;
    self->collector = large_collector_create(options->id, keep_ms * NS_PER_MS);
    if (self->collector == NULL)
        return SLUICE_MEMORY;
    return inner_run(self->inner, start_collector, self->collector) ? SLUICE_OK : SLUICE_CLOSED;
}
