/* The time of a cut "now": the highest time that the leaders of all its shards report in one round. A leader's time is
 * at or above everything that it has acknowledged, so all of that is in the cut. */
#include <stdlib.h>

#include "client/objects/objects__.h"

#define CUTS_MAX 3U /* of one call, if they keep expiring */

static void cut_end(struct cut *self, const struct reply *failed)
{
    for (size_t i = 0; i < self->count; i++)
        ask__cancel(&self->asks[i]);
    self->done(self, failed);
}

static void told(struct ask *ask, const struct reply *reply)
{
    struct cut *self = ask->owner;
    /* A shard whose pool has been deleted meanwhile has nothing to add. */
    if (reply->status != SLUICE_OK && reply->status != SLUICE_STALE_MAP) {
        cut_end(self, reply);
        return;
    }
    if (reply->status == SLUICE_OK && reply->header->time > self->time)
        self->time = reply->header->time;
    if (--self->left == 0)
        cut_end(self, NULL);
}

bool cut__start(struct cut *self, struct sluice_client *client, const uint32_t *shards, size_t count, uint64_t after,
                uint64_t deadline_ns, void (*done)(struct cut *self, const struct reply *failed))
{
    *self = (struct cut){.time = after, .map_epoch = client->map->epoch, .done = done};
    if (count > 0)
        self->asks = calloc(count, sizeof(*self->asks));
    if (self->asks == NULL)
        return false;
    self->count = self->left = count;
    for (size_t i = 0; i < count; i++) {
        self->asks[i] = (struct ask){
            .client = client,
            .type = WIRE_TIME,
            .target = ASK_SHARD,
            .shard = shards[i],
            .after = after,
            .deadline_ns = deadline_ns,
            .done = told,
            .owner = self,
        };
        ask__start(&self->asks[i]);
    }
    return true;
}

void cut__deinit(struct cut *self)
{
    for (size_t i = 0; i < self->count; i++)
        ask__cancel(&self->asks[i]);
    free(self->asks);
    self->asks = NULL;
    self->count = 0;
}

bool cut__outdated(struct cut *self)
{
    if (self->asks[0].client->map->epoch == self->map_epoch)
        return false;
    cut__deinit(self);
    return true;
}

static void forget_shards(uint32_t **shards, size_t *count)
{
    free(*shards);
    *shards = NULL;
    *count = 0;
}

bool cut__outdated_shards(struct cut *self, uint32_t **shards, size_t *count)
{
    if (!cut__outdated(self))
        return false;
    forget_shards(shards, count);
    return true;
}

bool cut__expired(struct cut *self, struct job *job, const struct reply *reply, uint32_t **shards, size_t *count)
{
    if (reply->status != SLUICE_GONE || ++job->expired_cuts >= CUTS_MAX || clock_monotonic_ns() >= job->deadline_ns)
        return false;
    cut__deinit(self);
    forget_shards(shards, count);
    return true;
}
