/* What the calls of a restore are made of: orders to nodes, and changes of the map. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/image/image__.h"

static void deinit(struct job *job)
{
    struct image__job *self = (struct image__job *)job;
    ask__cancel(&self->ask);
    bytes_free(&self->body);
    change__deinit(&self->change);
    restore_clock__deinit(&self->clock, job);
    timer__stop(&job->client->timers, &self->pause);
    json_decref(self->document);
}

static void take_newest_map(struct job *job)
{
    struct image__job *self = (struct image__job *)job;
    if (change__renew(&self->change, job, take_newest_map))
        return;
    self->since = job->client->map->image.since;
    if (job->client->map->level < MAP_IMAGE_LEVEL)
        job__fail(job, SLUICE_CONFLICT, "this backup needs release 0.8.0 on all nodes; finish the upgrade first");
    else
        self->go(job);
}

void *image__job_start(struct sluice_client *client, size_t size, const struct sluice_call *call, sluice_done done,
                       void *arg, void (*go)(struct job *job))
{
    struct sluice_call own = *call;
    own.admin = true;
    own.timeout_ms = call->timeout_ms != 0 ? call->timeout_ms : CLIENT_TIMEOUT_MS_MAX;
    struct image__job *self = job__create(client, size, &own, done, arg, deinit);
    if (self == NULL)
        return NULL;
    self->call = own;
    self->go = go;
    self->job.passes_barrier = true;
    job__later(&self->job, take_newest_map);
    return self;
}

static void note_outcome(struct image__job *self, const struct reply *reply)
{
    self->status = reply->status;
    (void)snprintf(self->detail, sizeof(self->detail), "%s", reply->detail);
}

static void on_order(struct ask *ask, const struct reply *reply)
{
    struct image__job *self = ask->owner;
    note_outcome(self, reply);
    if (reply->status == SLUICE_UNAVAILABLE || reply->status == SLUICE_DEADLINE) {
        self->status = SLUICE_UNAVAILABLE;
        (void)snprintf(self->detail, sizeof(self->detail),
                       "node %u does not respond, and a restore needs every storage node; start it or remove it",
                       ask->node);
    }
    self->go(&self->job);
}

void image__order(struct image__job *self, uint16_t node, struct image_order order, struct slice rest,
                  void (*go)(struct job *job))
{
    order.since = self->since;
    self->body.size = 0;
    if (bytes_append(&self->body, &order, sizeof(order)) != SLUICE_OK ||
        (rest.size > 0 && bytes_append(&self->body, rest.data, rest.size) != SLUICE_OK)) {
        job__fail(&self->job, SLUICE_MEMORY, sluice_status_text(SLUICE_MEMORY));
        return;
    }
    self->go = go;
    /* The reason of a failure must reach a caller that has the same timeout. */
    self->job.deadline_ns = job__deadline(self->job.client, &self->call);
    job__ask(&self->job, &self->ask, WIRE_IMAGE_LOAD, on_order);
    self->ask.deadline_ns -= job__left_ns(&self->job) / 4;
    self->ask.target = ASK_NODE;
    self->ask.node = node;
    self->ask.body = self->body.data;
    self->ask.body_size = self->body.size;
    ask__start(&self->ask);
}

static void on_change(struct ask *ask, const struct reply *reply)
{
    struct image__job *self = ask->owner;
    note_outcome(self, reply);
    if (reply->header == NULL || reply->header->map_epoch == 0)
        self->go(&self->job);
    else
        job__when_changed(&self->job, self->go);
}

void image__change(struct image__job *self, const char *step, json_t *members, void (*go)(struct job *job))
{
    json_t *document =
        json_pack("{s:o, s:o}", "change", json_sprintf("image_%s", step), "since", image__decimal(self->since));
    if (json_object_update_new(document, members) != 0) {
        json_decref(document);
        document = NULL;
    }
    self->go = go;
    self->job.deadline_ns = job__deadline(self->job.client, &self->call);
    if (!change__send(&self->change, &self->job, document, on_change))
        job__fail(&self->job, SLUICE_MEMORY, sluice_status_text(SLUICE_MEMORY));
}

bool image__failed(struct image__job *self)
{
    if (self->status == SLUICE_OK)
        return false;
    job__fail(&self->job, self->status, self->detail);
    return true;
}

uint16_t image__founder(const struct map_shard *shard)
{
    return (uint16_t)__builtin_ctzll(shard->founders | UINT64_C(1) << 63);
}
