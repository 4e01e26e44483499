/* Ends the restore of an image: founds each shard, waits for its other replicas, and opens the store. The map says
 * which of these is next, so the call can be repeated at any point. */
#include "client/image/image__.h"

constexpr uint64_t LOOK_NS = 10 * NS_PER_MS;
constexpr uint64_t WAIT_NS = NS_PER_S; /* for the other replicas, in one call */

struct end_job {
    struct image__job base;
    bool paused;
    size_t founded;    /* shards */
    uint64_t until_ns; /* monotonic; 0: it has not waited yet */
    bool changed;      /* `base.status` is of a change that was made in `phase` */
    enum map_image_phase phase;
};

static void advance(struct job *job);

static void respond(struct job *job, bool restored)
{
    const size_t left = restored ? 0 : map_image_shards_left(job->client->map);
    job__answer_document(job, json_pack("{s:b, s:I}", "restored", restored, "shards_left", (json_int_t)left));
}

static void change(struct end_job *self, const char *step)
{
    self->changed = true;
    self->phase = self->base.job.client->map->image.phase;
    image__change(&self->base, step, json_pack("{s:b}", "paused", self->paused), advance);
}

static void on_founded(struct job *job)
{
    if (!image__failed((struct image__job *)job))
        advance(job);
}

static bool is_followed(const struct map *map, const struct map_shard *shard)
{
    for (const struct map_shard *later = shard + 1; later < map->shards + map->shard_count; later++)
        if (map->pools[later->pool].kind == MAP_POOL_PERSISTENT && image__founder(later) == image__founder(shard))
            return true;
    return false;
}

static void found_next(struct end_job *self)
{
    const struct map *map = self->base.job.client->map;
    if (self->founded >= map->shard_count || !map_image_is_loaded(map)) {
        change(self, "found");
        return;
    }
    const struct map_shard *shard = &map->shards[self->founded++];
    const enum image_step step = is_followed(map, shard) ? IMAGE_FOUND_EARLY : IMAGE_FOUND;
    image__order(&self->base, image__founder(shard),
                 (struct image_order){.step = step, .shard = shard->id, .epoch = shard->epoch}, (struct slice){0},
                 on_founded);
}

static void look_again(struct timer *timer)
{
    advance(&LIST__OF(timer, struct image__job, pause)->job);
}

static void await_replicas(struct end_job *self)
{
    const uint64_t now = clock_monotonic_ns();
    if (self->until_ns == 0)
        self->until_ns = now + WAIT_NS;
    self->base.pause.fire = look_again;
    if (now >= self->until_ns)
        respond(&self->base.job, false);
    else
        timer__set(&self->base.job.client->timers, &self->base.pause, now + LOOK_NS);
}

static void advance(struct job *job)
{
    struct end_job *self = (struct end_job *)job;
    const struct map *map = job->client->map;
    const struct map_image *image = &map->image;
    /* A change that was logged twice is refused, although the phase has moved on. */
    if (self->changed && self->phase == image->phase && image__failed(&self->base))
        return;
    self->changed = false;
    if (image->since != self->base.since || image->at_ns == 0 || image->phase == MAP_IMAGE_CLOSED)
        job__fail(job, SLUICE_CONFLICT, "no image has been given to this store, or another restore has begun");
    else if (image->interrupted)
        job__fail(job, SLUICE_CONFLICT, "a node has restarted during the restore; run the restore again");
    else if (image->phase == MAP_IMAGE_NONE || (image->phase == MAP_IMAGE_PAUSED && self->paused))
        respond(job, true);
    else if (image->phase == MAP_IMAGE_LOADING)
        found_next(self);
    else if (image->phase == MAP_IMAGE_COPYING && map_image_shards_left(map) > 0)
        await_replicas(self);
    else
        change(self, "open");
}

void image_restore_end(struct sluice_client *client, const struct sluice_call *call, bool paused, sluice_done done,
                       void *arg)
{
    struct end_job *self = image__job_start(client, sizeof(*self), call, done, arg, advance);
    if (self != NULL)
        self->paused = paused;
}
