#include "client/admin/mirror.h"

#include <jansson.h>

#include "client/control__.h"
#include "client/objects/gaps__.h"
#include "client/objects/objects__.h"

struct mirror_job {
    struct job job;
    struct change change;
    json_t *document; /* of the change, until it is sent */
    struct orders orders;
    struct map_mirror end; /* its document is not used */
    uint64_t time_ns;
};

static void deinit(struct job *job)
{
    struct mirror_job *self = (struct mirror_job *)job;
    change__deinit(&self->change);
    orders__drop(&self->orders);
    json_decref(self->document);
}

static void succeed(struct job *job)
{
    job__answer_json(job, SLUICE_OK, "", "{}");
}

const struct map *sluice__map(const struct sluice_client *client)
{
    return client->map;
}

static void on_changed(struct ask *ask, const struct reply *reply)
{
    if (reply->status == SLUICE_OK)
        job__when_changed(ask->owner, succeed);
    else
        job__fail_reply(ask->owner, reply);
}

static void send_change(struct job *job)
{
    struct mirror_job *self = (struct mirror_job *)job;
    json_t *document = self->document;
    self->document = NULL;
    if (!(document == NULL ? change__renew(&self->change, job, succeed)
                           : change__send(&self->change, job, document, on_changed)))
        job__fail(job, SLUICE_MEMORY, "no memory; nothing was changed");
}

void sluice__map_change(struct sluice_client *client, const struct sluice_call *call, json_t *change, sluice_done done,
                        void *arg)
{
    struct mirror_job *self = job__create(client, sizeof(*self), call, done, arg, deinit);
    if (self == NULL) {
        json_decref(change);
        return;
    }
    self->document = change;
    job__later(&self->job, send_change);
}

static void on_released(struct ask *ask, const struct reply *reply)
{
    struct mirror_job *self = ask->owner;
    if (reply->status != SLUICE_OK && reply->status != SLUICE_STALE_MAP)
        job__fail_reply(&self->job, reply);
    else if (orders__answered(&self->orders))
        succeed(&self->job);
}

/* Pools that keep everything never compact their logs, so cursors would pile up there. */
static void send_cursors(struct job *job)
{
    struct mirror_job *self = (struct mirror_job *)job;
    const struct map *map = job->client->map;
    char name[MIRROR_CURSOR_BYTES];
    size_t size = mirror_cursor_name(self->end.id, name);
    for (size_t i = 0; i < map->shard_count; i++) {
        const struct map_pool *pool = &map->pools[map->shards[i].pool];
        if (pool->state == MAP_POOL_LIVE && gaps__possible(pool) && mirror_has_pool(map, &self->end, pool) &&
            !orders__add(&self->orders, job, write__command(WIRE_COMMAND_CURSOR, name, size, self->time_ns),
                         map->shards[i].id, on_released)) {
            job__fail(job, SLUICE_MEMORY, "no memory for the request");
            return;
        }
    }
    if (self->orders.count == 0)
        succeed(job);
    else
        orders__start(&self->orders);
}

void sluice__mirror_release(struct sluice_client *client, const struct sluice_call *call, const struct map_mirror *end,
                            uint64_t time_ns, sluice_done done, void *arg)
{
    struct mirror_job *self = job__create(client, sizeof(*self), call, done, arg, deinit);
    if (self == NULL)
        return;
    self->end = *end;
    self->time_ns = time_ns;
    job__later(&self->job, send_cursors);
}
