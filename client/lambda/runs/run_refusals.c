/* Asks the ledgers that can know a write's identity, as protocol/lambda/refusals.h describes: those of the key's shards
 * in its pool and in all pools around that. */
#include <stdlib.h>
#include <string.h>

#include "client/control__.h"
#include "client/lambda/runs/runs__.h"
#include "client/objects/objects__.h"
#include "protocol/lambda/parked_retry.h"
#include "protocol/lambda/refusals.h"

/* Has no job of its own, because it must outlive those of its requests when the client is closed. */
struct round {
    struct sluice_client *client;
    const struct lambda_write *write;
    enum sluice_status status; /* to record */
    struct bytes asked;        /* the shards (uint32_t) */
    bool has_newest_map;       /* it has read the map since its last request to a shard */
    uint64_t deadline_ns;
    sluice_done done;
    void *arg;
};

struct renew_job {
    struct job job;
    struct change change;
};

static void advance(struct round *self);

static void finish(struct round *self, enum sluice_status status)
{
    self->done(self->arg, &(struct sluice_answer){.status = status, .detail = sluice_status_text(status)});
    bytes_free(&self->asked);
    free(self);
}

static bool was_asked(const struct round *self, uint32_t shard)
{
    for (size_t at = 0; at < self->asked.size; at += sizeof(shard))
        if (memcmp(self->asked.data + at, &shard, sizeof(shard)) == 0)
            return true;
    return false;
}

/* From the innermost pool on. 0: all have been asked. */
static uint32_t next_shard(const struct round *self)
{
    const struct map *map = self->client->map;
    const struct lambda_write *write = self->write;
    const struct map_pool *pool = map != NULL ? map_pool_of(map, write->key, write->key_size) : NULL;
    for (; pool != NULL; pool = pool->prefix[0] != '\0' ? map_pool_of(map, pool->prefix, strlen(pool->prefix)) : NULL) {
        const struct route *route = route__in_pool(self->client, pool, write->key, write->key_size);
        if (route != NULL && pool->kind != MAP_POOL_TRIGGER && !was_asked(self, route->id))
            return route->id;
    }
    return 0;
}

static void shard_responded(void *arg, const struct sluice_answer *answer)
{
    struct round *self = arg;
    const bool goes_on = self->status == REFUSAL_NONE ? answer->status == REFUSAL_NONE
                                                      : parked_keeps_refusal(answer->status, self->write->remove);
    if (goes_on)
        advance(self);
    else
        finish(self, answer->status);
}

static void ask_shard(struct round *self, const struct sluice_call *call, uint32_t shard)
{
    const struct lambda_write *write = self->write;
    const struct wire_run fields = {
        .flags = WIRE_RUN_REFUSES, .generation = write->generation, .origin = write->origin};
    const struct run_head head = run_head__make(fields, write->map_stamp, write->oldest, (struct run_link){0});
    const struct sluice_operation operation = {
        .kind = SLUICE_PUT, .key = "run", .key_size = 3, .if_match = true, .if_version = self->status};
    const struct write__identity as = {.client = write->client,
                                       .sequence = write->sequence,
                                       .watermark = write->watermark,
                                       .run = &head.run,
                                       .shard = shard,
                                       .kind = WIRE_COMMAND_COMMIT};
    self->has_newest_map = false;
    if (bytes_append(&self->asked, &shard, sizeof(shard)) != SLUICE_OK)
        finish(self, SLUICE_MEMORY);
    else
        write__as(self->client, &(struct sluice_write){.call = *call, .operations = &operation, .operation_count = 1},
                  &as, shard_responded, self);
}

static void map_read(void *arg, const struct sluice_answer *answer)
{
    struct round *self = arg;
    self->has_newest_map = true;
    if (answer->status == SLUICE_OK)
        advance(self);
    else
        finish(self, SLUICE_UNAVAILABLE);
}

static void renew_deinit(struct job *job)
{
    change__deinit(&((struct renew_job *)job)->change);
}

static void renew_go(struct job *job)
{
    if (!change__renew(&((struct renew_job *)job)->change, job, renew_go))
        job__succeed(job);
}

static void advance(struct round *self)
{
    const uint64_t now = clock_monotonic_ns();
    const uint32_t shard = next_shard(self);
    if (shard == 0 && (self->has_newest_map || self->status == REFUSAL_NONE)) {
        finish(self, self->status);
        return;
    }
    if (now >= self->deadline_ns) {
        finish(self, SLUICE_DEADLINE);
        return;
    }
    const struct sluice_call call = {.timeout_ms = (uint32_t)((self->deadline_ns - now) / NS_PER_MS) + 1,
                                     .admin = true};
    if (shard != 0) {
        ask_shard(self, &call, shard);
        return;
    }
    struct job *renew = job__create(self->client, sizeof(struct renew_job), &call, map_read, self, renew_deinit);
    if (renew != NULL)
        job__later(renew, renew_go);
}

void run__refuse(struct sluice_client *client, const struct sluice_call *call, const struct lambda_write *write,
                 enum sluice_status status, sluice_done done, void *arg)
{
    struct round *self = malloc(sizeof(*self));
    if (self == NULL) {
        done(arg, &(struct sluice_answer){.status = SLUICE_MEMORY, .detail = "no memory for the request"});
        return;
    }
    *self = (struct round){.client = client,
                           .write = write,
                           .status = status,
                           .deadline_ns = job__deadline(client, call),
                           .done = done,
                           .arg = arg};
    advance(self);
}
