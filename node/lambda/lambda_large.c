/* Large objects in a node: their values for lambdas, and the collector of their chunks. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "api/sluice_large.h"
#include "client/large/collect.h"
#include "core/base/crc.h"
#include "node/lambda/lambda_env.h"
#include "protocol/lambda/files/model_trial.h"

#define KEEP_MS_DEFAULT 3600000u

struct reading {
    struct sluice_get get;
    const struct sluice_object *upload; /* NULL: it reads a stored version */
    struct sluice_value *value;
    const void *data;
    size_t size;
    uint64_t time;
    uint32_t large_crc, type_crc;
    size_t type_size;
    enum sluice_status status;
    struct inner_call *call;
};

static void got(void *arg, const struct sluice_answer *answer)
{
    struct reading *self = arg;
    self->status = answer->status;
    if (answer->status == SLUICE_OK) {
        self->value = answer->objects[0].value != NULL ? sluice_value_ref(answer->objects[0].value) : NULL;
        self->data = answer->objects[0].data;
        self->size = answer->objects[0].data_size;
        self->time = answer->objects[0].time_ns;
        self->large_crc = answer->objects[0].large != NULL ? large_crc(answer->objects[0].large) : 0;
        self->type_size = answer->objects[0].content_type_size;
        self->type_crc = crc32c(answer->objects[0].content_type, self->type_size);
    }
    inner_done(self->call);
}

static void start_get(struct sluice_client *client, struct inner_call *call)
{
    struct reading *self = call->arg;
    self->call = call;
    if (self->upload != NULL)
        sluice_large_read(client, &self->get.call, self->upload, self->get.offset, self->get.length, got, self);
    else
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

enum sluice_status lambda_large__read_upload(void *arg, const struct lambda_call *call, const struct model_trial *trial,
                                             void *out)
{
    const struct node__lambdas *lambdas = arg;
    const struct sluice_large large = large_make(trial->upload, trial->size, trial->crc);
    const struct sluice_object upload = {.key = "", .content_type = "", .size = trial->size, .large = &large};
    for (uint64_t offset = 0; offset < trial->size; offset += SLUICE_CHUNK_BYTES) {
        struct reading reading = {.get = {.call = {.timeout_ms = lambda_env__timeout(call)},
                                          .offset = offset,
                                          .length = MIN(trial->size - offset, SLUICE_CHUNK_BYTES)},
                                  .upload = &upload};
        if (clock_monotonic_ns() >= call->deadline_ns)
            return SLUICE_DEADLINE;
        if (!inner_run(lambdas->inner, start_get, &reading))
            return SLUICE_CLOSED;
        if (reading.status != SLUICE_OK)
            return reading.status;
        memcpy((uint8_t *)out + offset, reading.data, reading.size);
        sluice_value_unref(reading.value);
    }
    return SLUICE_OK;
}

/* Only a large version has a stored checksum. */
enum sluice_status lambda_large__checksum(void *arg, const struct lambda_call *call, const struct lambda_object *object,
                                          uint32_t *out)
{
    const struct node__lambdas *lambdas = arg;
    const bool is_large = object->value_size > WIRE_VALUE_BYTES_MAX;
    struct reading reading = {.get = {.call = {.timeout_ms = lambda_env__timeout(call)},
                                      .key = object->key,
                                      .key_size = object->key_size,
                                      .version = object->version,
                                      .head = is_large}};
    if (!inner_run(lambdas->inner, start_get, &reading))
        return SLUICE_CLOSED;
    if (reading.status != SLUICE_OK)
        return reading.status;
    *out = crc32c_combine(is_large ? reading.large_crc : crc32c(reading.data, reading.size), reading.type_crc,
                          reading.type_size);
    sluice_value_unref(reading.value);
    return reading.time == object->time ? SLUICE_OK : SLUICE_GONE;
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
