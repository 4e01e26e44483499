/* Sends one effect of a run. */
#include <stdlib.h>

#include "client/lambda/runs/runs__.h"
#include "client/objects/objects__.h"
#include "protocol/stored_type.h"

static struct sluice_operation operation_of(const struct lambda_write *write)
{
    struct stored_type type = {.type_size = write->content_type_size};
    if (type.type_size > 0 && write->content_type[type.type_size - 1] == '\n')
        type = stored_type_read(write->content_type, write->content_type_size);
    return (struct sluice_operation){
        .kind = write->remove       ? SLUICE_DELETE
                : write->codec != 0 ? SLUICE_PATCH
                                    : SLUICE_PUT,
        .key = write->key,
        .key_size = write->key_size,
        .content_type = write->content_type,
        .content_type_size = type.type_size,
        .labels = type.labels,
        .labels_size = type.labels_size,
        .data = write->value,
        .value = write->owner,
        .data_size = write->value_size,
        .if_match = (write->flags & WIRE_IF_VERSION) != 0,
        .if_version = write->if_version,
        .if_absent = (write->flags & WIRE_IF_ABSENT) != 0,
        .if_present = (write->flags & WIRE_IF_PRESENT) != 0,
        .has_object_time = (write->flags & WIRE_OBJECT_TIME) != 0,
        .object_time_ns = write->object_time,
        .codec = (enum sluice_codec)write->codec,
    };
}

static void write_value(struct sluice_client *client, const struct sluice_call *call, const struct lambda_write *write,
                        struct write__identity *as, sluice_done done, void *arg)
{
    const struct sluice_operation operation = operation_of(write);
    struct sluice_write request = {.call = *call,
                                   .operations = &operation,
                                   .operation_count = 1,
                                   .into = write->trigger ? SLUICE_INTO_TRIGGER : SLUICE_INTO_STORED,
                                   .trace = write->trace};
    request.call.admin = write->internal || as->shard != 0;
    as->client = write->client;
    as->sequence = write->sequence;
    as->watermark = write->watermark;
    as->origin_time = write->origin.time;
    as->reference = write->reference.magic != 0 ? &write->reference : NULL;
    if (run_origin_asks(&write->origin) || (write->remove && write->backfill_to != 0))
        run_backfill__write(client, write, &request, as, done, arg);
    else
        write__as(client, &request, as, done, arg);
}

/* A write from an outbox that names its value. */
struct forwarded {
    struct sluice_client *client;
    struct sluice_call call;
    struct lambda_write write;
    struct write__identity as;
    uint64_t deadline_ns;
    sluice_done done;
    void *arg;
    struct buf *value;
    uint64_t run[]; /* what `as` points to */
};

static void forwarded_done(void *arg, const struct sluice_answer *answer)
{
    struct forwarded *self = arg;
    self->done(self->arg, answer);
    buf_unref(self->value);
    free(self);
}

static void source_read(void *arg, const struct sluice_answer *answer)
{
    struct forwarded *self = arg;
    const uint64_t now = clock_monotonic_ns();
    enum sluice_status status = answer->status;
    if (status == SLUICE_CORRUPT || run_write_refused(status))
        status = SLUICE_GONE;
    else if (status == SLUICE_OK && now >= self->deadline_ns)
        status = SLUICE_DEADLINE;
    else if (status == SLUICE_OK &&
             (self->value = buf_dup(answer->objects[0].data, (uint32_t)answer->objects[0].data_size)) == NULL)
        status = SLUICE_MEMORY;
    if (status != SLUICE_OK) {
        forwarded_done(self, &(struct sluice_answer){.status = status, .detail = "its value cannot be read"});
        return;
    }
    self->write.value = self->value->data;
    self->write.value_size = self->value->size;
    self->call.timeout_ms = (uint32_t)((self->deadline_ns - now) / NS_PER_MS) + 1;
    write_value(self->client, &self->call, &self->write, &self->as, forwarded_done, self);
}

void run__write_as(struct sluice_client *client, const struct sluice_call *call, const struct lambda_write *write,
                   struct write__identity *as, sluice_done done, void *arg)
{
    if (write->source_version == 0 || write->value != NULL) {
        write_value(client, call, write, as, done, arg);
        return;
    }
    struct forwarded *self = malloc(sizeof(*self) + as->run->size);
    if (self == NULL) {
        done(arg, &(struct sluice_answer){.status = SLUICE_MEMORY, .detail = "no memory for the request"});
        return;
    }
    *self = (struct forwarded){.client = client,
                               .call = *call,
                               .write = *write,
                               .as = *as,
                               .deadline_ns = job__deadline(client, call),
                               .done = done,
                               .arg = arg};
    self->as.run = memcpy(self->run, as->run, as->run->size);
    const struct sluice_get get = {.call.timeout_ms = call->timeout_ms,
                                   .key = write->source,
                                   .key_size = write->source_size,
                                   .version = write->source_version};
    sluice_get(client, &get, source_read, self);
}

void run__write(struct sluice_client *client, const struct sluice_call *call, const struct lambda_write *write,
                sluice_done done, void *arg)
{
    const struct wire_run fields = {.generation = write->generation, .origin = write->origin};
    const struct run_head head = run_head__make(fields, write->map_stamp, write->oldest, write->link);
    union {
        struct wire_run run;
        uint8_t room[sizeof(head) + EVIDENCE_BYTES_MAX];
    } whole;
    run_head__put(&head, write->evidence, &whole.run);
    struct write__identity as = {.run = &whole.run};
    run_past__note_write(client, write->client, 0, write);
    run__write_as(client, call, write, &as, done, arg);
}
