/* Holds: instants that retention keeps. One is named in the map first, so that leaders know it; then every shard's log
 * says that all of that time is there, and keeps it; then it is live. Repeating the call finishes what a dead client
 * began. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/control__.h"
#include "client/objects/objects__.h"
#include "protocol/retained.h"

struct hold_job {
    struct job job;
    struct change change;
    struct cut cut;
    uint64_t time;
    struct orders orders;
    bool gone;
};

static void hold_deinit(struct job *job)
{
    struct hold_job *self = (struct hold_job *)job;
    cut__deinit(&self->cut);
    orders__drop(&self->orders);
    change__deinit(&self->change);
}

static json_t *hold_json(const struct map_hold *hold)
{
    char time[24];
    snprintf(time, sizeof(time), "%llu", (unsigned long long)hold->time);
    return json_pack("{s:s, s:s, s:s}", "name", hold->name, "at_ns", time, "state", hold->live ? "live" : "creating");
}

static void send_change(struct hold_job *self, const char *name,
                        void (*done)(struct ask *ask, const struct reply *reply))
{
    if (!change__send(&self->change, &self->job, json_pack("{s:s, s:s}", "change", name, "name", self->job.name), done))
        job__fail(&self->job, SLUICE_MEMORY, "no memory; retry the call to finish it");
}

/* --- Put --- */

static void put_done(struct job *job)
{
    struct hold_job *self = (struct hold_job *)job;
    const struct map_hold *hold = map_hold_find(job->client->map, self->job.name);
    if (hold == NULL)
        job__fail(job, SLUICE_CONFLICT, "the hold was removed by another client meanwhile");
    else
        job__answer_document(job, hold_json(hold));
}

static void live(struct ask *ask, const struct reply *reply)
{
    struct hold_job *self = ask->owner;
    if (reply->status != SLUICE_OK)
        job__fail_reply(&self->job, reply);
    else
        job__when_changed(&self->job, put_done);
}

static void given_up(struct ask *ask, const struct reply *reply)
{
    struct hold_job *self = ask->owner;
    if (reply->status != SLUICE_OK && reply->status != SLUICE_NOT_FOUND)
        job__fail_reply(&self->job, reply);
    else
        job__fail(&self->job, SLUICE_GONE,
                  "retention or a purge has already removed versions of that time; hold a later time");
}

static void order_done(struct ask *ask, const struct reply *reply)
{
    struct hold_job *self = ask->owner;
    if (reply->status == SLUICE_GONE) {
        const struct map *map = self->job.client->map;
        const struct map_shard *shard = map_shard_find(map, ask->shard);
        self->gone = self->gone || shard == NULL || !run_is_internal_pool(map->pools[shard->pool].prefix);
    } else if (reply->status != SLUICE_OK && reply->status != SLUICE_STALE_MAP) {
        job__fail_reply(&self->job, reply);
        return;
    }
    if (!orders__answered(&self->orders))
        return;
    if (self->gone)
        send_change(self, "hold_delete", given_up);
    else
        send_change(self, "hold_live", live);
}

static void named(struct job *job)
{
    struct hold_job *self = (struct hold_job *)job;
    const struct map *map = job->client->map;
    const struct map_hold *hold = map_hold_find(map, self->job.name);
    /* A restore repeats the call for the shards of pools that it has created since. */
    const bool restored = map->history.restore.current[0] != '\0' && self->time <= map->history.restore.until_ns;
    if (hold == NULL || (hold->live && !restored)) {
        put_done(job);
        return;
    }
    struct wire_retain retain = {.version = 1, .kind = WIRE_RETAIN_HOLD, .hold_count = 1, .map_epoch = hold->since};
    /* Leaders go on above it, so what is written once the hold stands is not in it. */
    job->after = job->after > self->time ? job->after : self->time;
    for (size_t i = 0; i < map->shard_count; i++) {
        retain.flags =
            restored && !run_is_internal_pool(map->pools[map->shards[i].pool].prefix) ? WIRE_HOLD_RESTORED : 0;
        if (!orders__add(&self->orders, job, wire_retain_command(&retain, NULL, &self->time), map->shards[i].id,
                         order_done)) {
            job__fail(job, SLUICE_MEMORY, "no memory; retry the call to finish it");
            return;
        }
    }
    orders__start(&self->orders);
}

static void begun(struct ask *ask, const struct reply *reply)
{
    struct hold_job *self = ask->owner;
    if (reply->status != SLUICE_OK)
        job__fail_reply(&self->job, reply);
    else
        job__when_changed(&self->job, named);
}

static void name_it(struct hold_job *self)
{
    char time[24];
    snprintf(time, sizeof(time), "%llu", (unsigned long long)self->time);
    json_t *document = json_pack("{s:s, s:s, s:s}", "change", "hold_put", "name", self->job.name, "time", time);
    if (!change__send(&self->change, &self->job, document, begun))
        job__refuse(&self->job, SLUICE_MEMORY, "no memory; nothing was changed");
}

static void put_go(struct job *job);

static void now_known(struct cut *cut, const struct reply *failed)
{
    struct hold_job *self = LIST__OF(cut, struct hold_job, cut);
    if (failed != NULL) {
        job__fail_reply(&self->job, failed);
        return;
    }
    if (cut__outdated(cut)) {
        put_go(&self->job);
        return;
    }
    self->time = cut->time;
    name_it(self);
}

static void put_go(struct job *job)
{
    struct hold_job *self = (struct hold_job *)job;
    uint64_t now = client__cluster_time(job->client);
    uint32_t *shards = NULL;
    size_t count;
    if (self->time > now && self->time > job->client->seen_time)
        job__refuse(job, SLUICE_INVALID, "a hold's time must not be in the future");
    else if (self->time != 0)
        name_it(self);
    /* Now is what a snapshot would show: all that was acknowledged, and nothing that is to come. */
    else if (!route__shards_of_prefix(job->client, "", 0, &shards, &count) ||
             !cut__start(&self->cut, job->client, shards, count, job->after, job->deadline_ns, now_known))
        job__refuse(job, SLUICE_MEMORY, "no memory; nothing was changed");
    free(shards);
}

void sluice_hold_put(struct sluice_client *client, const struct sluice_call *call, const char *name, uint64_t at_ns,
                     sluice_done done, void *arg)
{
    struct hold_job *self = job__create_named(client, sizeof(*self), call, name, done, arg, hold_deinit);
    if (self == NULL)
        return;
    self->time = at_ns;
    job__later(&self->job, put_go);
}

/* --- Delete, get --- */

static void delete_go(struct job *job)
{
    struct hold_job *self = (struct hold_job *)job;
    bool there = map_hold_find(job->client->map, self->job.name) != NULL;
    change__delete(&self->change, job, "hold_delete", self->job.name, there, delete_go);
}

void sluice_hold_delete(struct sluice_client *client, const struct sluice_call *call, const char *name,
                        sluice_done done, void *arg)
{
    struct hold_job *self = job__create_named(client, sizeof(*self), call, name, done, arg, hold_deinit);
    if (self != NULL)
        job__later(&self->job, delete_go);
}

static void get_go(struct job *job)
{
    struct hold_job *self = (struct hold_job *)job;
    const struct map *map = job->client->map;
    const struct map_hold *hold = self->job.name == NULL ? NULL : map_hold_find(map, self->job.name);
    bool missing = self->job.name != NULL && hold == NULL;
    if (missing && change__renew(&self->change, job, get_go))
        return;
    if (missing) {
        job__fail(job, SLUICE_NOT_FOUND, "there is no such hold");
    } else if (hold != NULL) {
        job__answer_document(job, hold_json(hold));
    } else {
        json_t *holds = json_array();
        for (size_t i = 0; i < map->hold_count; i++)
            json_array_append_new(holds, hold_json(&map->holds[i]));
        job__answer_document(job, json_pack("{s:o}", "holds", holds));
    }
}

void sluice_hold_get(struct sluice_client *client, const struct sluice_call *call, const char *name, sluice_done done,
                     void *arg)
{
    struct hold_job *self = job__create_named(client, sizeof(*self), call, name, done, arg, hold_deinit);
    if (self != NULL)
        job__later(&self->job, get_go);
}
