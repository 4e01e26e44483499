/* Sends one effect of a run. */
#include <stdlib.h>
#include <sys/param.h>

#include "client/lambda/runs/runs__.h"
#include "client/objects/objects__.h"
#include "protocol/bulk.h"
#include "protocol/event_time/backdated.h"
#include "protocol/event_time/corrections.h"
#include "protocol/lambda/backfill/precedence.h"
#include "protocol/lambda/checkpoint.h"
#include "protocol/lambda/parked_retry.h"
#include "protocol/lambda/refusals.h"
#include "protocol/lambda/trigger_stamp.h"
#include "protocol/map/shared_pools.h"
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
        .if_version = run_write_revises(write) != 0 ? 0 : write->if_version,
        .if_absent = (write->flags & WIRE_IF_ABSENT) != 0,
        .if_present = (write->flags & WIRE_IF_PRESENT) != 0,
        .has_object_time = (write->flags & WIRE_OBJECT_TIME) != 0,
        .object_time_ns = write->object_time,
        .codec = (enum sluice_codec)write->codec,
    };
}

/* 0: the write is no revision. */
static uint64_t target_of(const struct lambda_write *write)
{
    const uint64_t revises = run_write_revises(write);
    return revises <= RUN_PUT_RACES ? 0 : revises & ~(RUN_RETRACTS | RUN_REVIVES);
}

/* The flags of precedence.h. */
static uint32_t precedence_of(const struct lambda_write *write)
{
    const uint64_t revises = run_write_revises(write);
    const uint32_t order = run_origin_marks(&write->origin) & (RUN_ORIGIN_BACKGROUND | RUN_ORIGIN_DATED);
    if (write->trigger || write->internal || write->codec == WIRE_CODEC_APPEND)
        return 0; /* these displace no result */
    if ((revises & RUN_RETRACTS) != 0)
        return WIRE_RUN_BY_TIME;
    if (revises == RUN_PUT_BY_TIME || revises == RUN_PUT_RACES)
        return WIRE_RUN_BY_TIME | (revises == RUN_PUT_RACES ? WIRE_RUN_RACES : 0);
    if (write->codec != 0 || (write->flags & ~WIRE_OBJECT_TIME) != 0) /* they yield only beside live events */
        return order == RUN_ORIGIN_BACKGROUND && write->since > write->origin.time ? WIRE_RUN_BY_TIME : 0;
    if (order == 0 && write->since == 0)
        return 0;
    if (order == 0 && run_origin_is_old(&write->origin)) /* its reading has become current again */
        return WIRE_RUN_BY_TIME | WIRE_RUN_RACES;
    if (order == 0)
        return write->remove ? WIRE_RUN_TOMBSTONE : 0;
    return WIRE_RUN_BY_TIME | (target_of(write) != 0 && (revises & RUN_REVIVES) == 0 ? WIRE_RUN_REVISES : 0);
}

/* False: the marks do not fit. */
static bool add_marks(const struct lambda_write *write, struct sluice_operation *operation,
                      struct stored_labels *labels)
{
    const bool retracts = (run_write_revises(write) & RUN_RETRACTS) != 0;
    struct sluice_labels scratch;
    size_t size = operation->labels_size;
    const char *own = labels_unmarked(operation->labels, &size, &scratch);
    if (stored_labels_read(own, size, labels) != NULL || (retracts && !labels_add_name(labels, BACKDATED_LABEL)) ||
        (write->remove && !labels_add_name(labels, DELETES_LABEL)) ||
        (target_of(write) != 0 && !labels_add_revision(labels, target_of(write), retracts)))
        return false;
    operation->labels = labels->text;
    operation->labels_size = labels->size;
    operation->if_version = bulk_condition_pack((struct bulk_condition){.guarded = true}); /* keeps the labels */
    return true;
}

static void add_precedence(const struct map *map, const struct lambda_write *write, uint32_t flags,
                           struct sluice_operation *operation)
{
    const struct map_pool *pool = map_pool_of(map, write->key, write->key_size);
    if (flags == WIRE_RUN_TOMBSTONE) {
        operation->if_version = write->since;
        return;
    }
    if (pool != NULL && !operation->if_match)
        operation->if_version |= MIN(map_key_limits(pool, write->key, write->key_size).count, UINT32_MAX);
    if (!operation->has_object_time) /* the outbox is from before RUN_REVISIONS_LEVEL */
        operation->object_time_ns = write->origin.object_time;
    operation->has_object_time = operation->object_time_ns != 0;
}

static void write_value(struct sluice_client *client, const struct sluice_call *call, const struct lambda_write *write,
                        struct write__identity *as, sluice_done done, void *arg)
{
    struct sluice_operation operation = operation_of(write);
    struct stored_labels labels;
    struct sluice_write request = {.call = *call,
                                   .operations = &operation,
                                   .operation_count = 1,
                                   .into = write->trigger ? SLUICE_INTO_TRIGGER : SLUICE_INTO_STORED,
                                   .trace = write->trace};
    request.call.admin = write->internal || as->shard != 0;
    as->client = write->client;
    as->sequence = write->sequence;
    as->watermark = write->watermark;
    as->reference = write->reference.magic != 0 ? &write->reference : NULL;
    as->run_flags = precedence_of(write);
    as->origin_time = (as->run_flags & WIRE_RUN_BY_TIME) != 0 ? write->since
                      : run_origin_yields(&write->origin)     ? 0 /* it would be read as a guard */
                                                              : write->origin.time;
    const bool may_delete_late = write->remove && !operation.if_match && (as->run_flags & WIRE_RUN_BY_TIME) != 0;
    if ((target_of(write) != 0 || may_delete_late) && !add_marks(write, &operation, &labels)) {
        done(arg, &(struct sluice_answer){.status = SLUICE_INVALID, .detail = "its labels are invalid"});
        return;
    }
    if (as->run_flags != 0 && (client->map == NULL || client->map->level < RUN_REVISIONS_LEVEL)) {
        done(arg, &(struct sluice_answer){.status = SLUICE_UNAVAILABLE, .detail = "it waits for the upgrade"});
        return;
    }
    if (as->run_flags != 0)
        add_precedence(client->map, write, as->run_flags, &operation);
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
    const bool is_parked = refusals_is_value(write->source, write->source_size);
    const struct sluice_get get = {.call = {.timeout_ms = call->timeout_ms, .admin = is_parked},
                                   .key = write->source,
                                   .key_size = write->source_size,
                                   .version = is_parked ? 0 : write->source_version};
    sluice_get(client, &get, source_read, self);
}

static void write_to(struct sluice_client *client, const struct sluice_call *call, const struct lambda_write *write,
                     uint32_t shard, sluice_done done, void *arg)
{
    const struct wire_run fields = {
        .flags = write->results << WIRE_RUN_RESULTS_SHIFT, .generation = write->generation, .origin = write->origin};
    const struct run_head head = run_head__make(fields, write->map_stamp, write->oldest, write->link);
    union {
        struct wire_run run;
        uint8_t room[sizeof(head) + EVIDENCE_BYTES_MAX];
    } whole;
    run_head__put(&head, write->evidence, &whole.run);
    struct write__identity as = {.run = &whole.run, .key_shard = shard};
    run_past__note_write(client, write->client, 0, write);
    run__write_as(client, call, write, &as, done, arg);
}

/* A write whose key's shard may be newer than its run, and so may lack its refusal. */
struct moved {
    struct sluice_client *client;
    struct sluice_call call;
    const struct lambda_write *write;
    uint32_t shard;
    uint64_t deadline_ns;
    sluice_done done;
    void *arg;
};

static void ledgers_asked(void *arg, const struct sluice_answer *answer)
{
    struct moved self = *(struct moved *)arg;
    const uint64_t now = clock_monotonic_ns();
    free(arg);
    self.call.timeout_ms = now < self.deadline_ns ? (uint32_t)((self.deadline_ns - now) / NS_PER_MS) + 1 : 1;
    if (answer->status == REFUSAL_NONE)
        write_to(self.client, &self.call, self.write, self.shard, self.done, self.arg);
    else
        self.done(self.arg, answer);
}

/* The root pool's shards are never new. */
static bool may_have_moved(const struct map *map, const struct map_pool *pool, struct route *route, uint64_t stamp)
{
    if (route->first_stamp == 0)
        route->first_stamp = run_map_stamp(map_stamp_generation(map), map->epoch);
    return run_stamp_untagged(stamp) < route->first_stamp && pool->prefix[0] != '\0' &&
           map->level >= PARKED_RETRY_LEVEL;
}

void run__write(struct sluice_client *client, const struct sluice_call *call, const struct lambda_write *write,
                sluice_done done, void *arg)
{
    const struct map *map = client->map;
    if (write->internal || write->trigger || write->map_stamp == 0 || write->map_stamp == RUN_TRIGGER_STAMP) {
        write_to(client, call, write, 0, done, arg);
        return;
    }
    const struct map_pool *pool = map != NULL ? map_pool_of(map, write->key, write->key_size) : NULL;
    struct route *route = pool != NULL ? route__in_pool(client, pool, write->key, write->key_size) : NULL;
    if (route != NULL && !may_have_moved(map, pool, route, write->map_stamp)) {
        write_to(client, call, write, route->id, done, arg);
        return;
    }
    struct moved *self = route != NULL ? malloc(sizeof(*self)) : NULL;
    if (self == NULL) {
        done(arg, &(struct sluice_answer){.status = route != NULL ? SLUICE_MEMORY : SLUICE_UNAVAILABLE,
                                          .detail = "the write cannot be sent now"});
        return;
    }
    *self = (struct moved){client, *call, write, route->id, job__deadline(client, call), done, arg};
    run__refuse(client, call, write, REFUSAL_NONE, ledgers_asked, self);
}
