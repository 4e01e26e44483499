/* Prepares a store for an image.
 *
 * 1. Every node checks that the store has no data. Most refusals therefore change nothing.
 * 2. The map closes the store, and the nodes check again. If a write has come in between, the store is reopened.
 * 3. The map discards the shards, and every node erases them.
 *
 * A restore that was interrupted after step 2 starts again at step 3. */
#include <stdio.h>
#include <string.h>

#include "client/image/image__.h"

struct begin_job {
    struct image__job base;
    char first[BACKUP_ID_TEXT_BYTES];
    uint32_t omitted;
    struct image_order order; /* that every node gets in turn */
    uint16_t node;            /* the last one that has got it */
    void (*then)(struct job *job);
    enum sluice_status refusal; /* kept while the store is reopened */
    char why[CLIENT_DETAIL_BYTES];
};

static void order_next(struct job *job)
{
    struct begin_job *self = (struct begin_job *)job;
    const struct map *map = job->client->map;
    uint16_t next = UINT16_MAX;
    for (const struct map_node *node = map->nodes; node < map->nodes + map->node_count; node++)
        if (!node->compute && node->id > self->node && node->id < next &&
            (node->state == MAP_NODE_UP || node->state == MAP_NODE_DRAINING))
            next = node->id;
    self->node = next;
    if (self->base.status != SLUICE_OK || next == UINT16_MAX)
        self->then(job);
    else
        image__order(&self->base, next, self->order, (struct slice){0}, order_next);
}

/* Stops at the first failure. */
static void order_all(struct begin_job *self, enum image_step step, void (*then)(struct job *job))
{
    self->order.step = step;
    self->node = 0;
    self->then = then;
    self->base.status = SLUICE_OK;
    order_next(&self->base.job);
}

static void change(struct begin_job *self, const char *step, void (*go)(struct job *job))
{
    image__change(&self->base, step,
                  json_pack("{s:s, s:i, s:O}", "first", self->first, "omitted", (int)self->omitted, "map",
                            json_object_get(self->base.document, "map")),
                  go);
}

/* A change can be logged twice, and then the second one is refused. So the map decides whether it has worked. */
static bool has_reached(struct begin_job *self, enum map_image_phase phase)
{
    const struct map_image *image = &self->base.job.client->map->image;
    if (image->phase == phase && image->since > self->base.since) {
        self->base.since = image->since;
        return true;
    }
    if (!image__failed(&self->base))
        job__fail(&self->base.job, SLUICE_CONFLICT, "another restore into this store has begun");
    return false;
}

static void on_wiped(struct job *job)
{
    if (!image__failed((struct image__job *)job))
        job__succeed(job);
}

static void on_discarded(struct job *job)
{
    if (has_reached((struct begin_job *)job, MAP_IMAGE_LOADING))
        order_all((struct begin_job *)job, IMAGE_WIPE, on_wiped);
}

static void on_reopened(struct job *job)
{
    struct begin_job *self = (struct begin_job *)job;
    job__fail(job, self->refusal, self->why);
}

static void on_checked(struct job *job)
{
    struct begin_job *self = (struct begin_job *)job;
    self->refusal = self->base.status;
    memcpy(self->why, self->base.detail, sizeof(self->why));
    if (self->refusal == SLUICE_OK)
        change(self, "discard", on_discarded);
    else
        image__change(&self->base, "reopen", json_object(), on_reopened);
}

static void on_closed(struct job *job)
{
    if (has_reached((struct begin_job *)job, MAP_IMAGE_CLOSED))
        order_all((struct begin_job *)job, IMAGE_CHECK, on_checked);
}

static void on_prechecked(struct job *job)
{
    if (!image__failed((struct image__job *)job))
        change((struct begin_job *)job, "close", on_closed);
}

static void begin(struct job *job)
{
    struct begin_job *self = (struct begin_job *)job;
    uint8_t id[BACKUP_ID_BYTES];
    if (json_integer_value(json_object_get(self->base.document, "image")) > IMAGE_FORMAT) {
        job__fail(job, SLUICE_INVALID, "the backup has a newer format; use a newer release");
        return;
    }
    if (!backup_id_parse(self->first, id) || !json_is_object(json_object_get(self->base.document, "map"))) {
        job__fail(job, SLUICE_INVALID, "a restore begins with the ID of a full image, and the BEGIN block of an image");
        return;
    }
    if (restore_clock__waits(&self->base.clock, job, begin))
        return;
    const struct map *map = job->client->map;
    const struct map_restore *restore = &map->history.restore;
    self->order.time_ns = strcmp(restore->first, self->first) == 0 ? restore->until_ns : 0;
    if (map->image.phase == MAP_IMAGE_LOADING || map->image.phase == MAP_IMAGE_COPYING)
        change(self, "discard", on_discarded);
    else if (map->image.phase == MAP_IMAGE_CLOSED)
        order_all(self, IMAGE_CHECK, on_checked);
    else
        order_all(self, IMAGE_CHECK, on_prechecked);
}

void image_restore_begin(struct sluice_client *client, const struct image_restore *request, sluice_done done, void *arg)
{
    struct begin_job *self = image__job_start(client, sizeof(*self), &request->call, done, arg, begin);
    if (self == NULL)
        return;
    self->base.document = json_loadb(request->begin, request->begin_size, 0, NULL);
    self->base.clock.time = image__number(self->base.document, "started_ns");
    (void)snprintf(self->first, sizeof(self->first), "%s", request->first);
    self->omitted = request->omitted;
}
