/* A change of the cluster map: JSON to the leader of the map group. */
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "client/control__.h"

/* The reply names the map that has the change; an earlier one may have some other change that ours had not seen. Where
 * nothing was to be changed it is the one that is here. A refusal names the map that caused it, which has the change
 * if an earlier attempt made it. */
static void answered(struct ask *ask, const struct reply *reply)
{
    struct change *self = LIST__OF(ask, struct change, ask);
    uint64_t named = reply->header == NULL ? 0 : reply->header->map_epoch;
    if (named != 0 && (reply->status != SLUICE_OK || named >= self->epoch))
        self->epoch = named - 1;
    self->done(ask, reply);
}

bool change__send(struct change *self, struct job *job, void *document,
                  void (*done)(struct ask *ask, const struct reply *reply))
{
    change__deinit(self);
    bool good = document != NULL && (job->grants == NULL || json_object_set(document, "by", job->grants) == 0);
    self->text = !good ? NULL : json_dumps(document, JSON_COMPACT);
    json_decref(document);
    if (self->text == NULL)
        return false;
    self->epoch = job->client->map == NULL ? 0 : job->client->map->epoch;
    self->done = done;
    job->change = self;
    job__ask(job, &self->ask, WIRE_MAP_CHANGE, answered);
    self->ask.flags |= WIRE_FLAG_ADMIN;
    self->ask.target = ASK_SHARD;
    self->ask.shard = MAP_GROUP;
    self->ask.writes = true;
    self->ask.body = self->text;
    self->ask.body_size = strlen(self->text);
    ask__start(&self->ask);
    return true;
}

void change__deinit(struct change *self)
{
    ask__cancel(&self->ask);
    free(self->text);
    self->text = NULL;
}

static bool shows(struct job *job)
{
    const struct map *map = job->client->map;
    return map != NULL && map->epoch > job->change->epoch;
}

void job__when_changed(struct job *self, void (*go)(struct job *self))
{
    job__when_mapped(self, shows, go);
}

static void newest_known(struct ask *ask, const struct reply *reply)
{
    struct change *self = LIST__OF(ask, struct change, ask);
    struct job *job = ask->owner;
    if (reply->status != SLUICE_OK) {
        job__fail_reply(job, reply);
        return;
    }
    uint64_t newest = reply->header == NULL ? 0 : reply->header->map_epoch;
    self->epoch = newest == 0 ? 0 : newest - 1;
    job__when_changed(job, self->go);
}

bool change__renew(struct change *self, struct job *job, void (*go)(struct job *job))
{
    if (self->renewed)
        return false;
    self->renewed = true;
    self->go = go;
    job->change = self;
    job__ask(job, &self->ask, WIRE_TIME, newest_known);
    self->ask.target = ASK_SHARD;
    self->ask.shard = MAP_GROUP;
    ask__start(&self->ask);
    return true;
}

static void deleted_shows(struct job *job)
{
    job__answer_document(job, json_pack("{s:s, s:b}", "name", job->change->name, "deleted", 1));
}

bool change__was_done(const struct change *self, const struct reply *reply)
{
    return reply->status == SLUICE_NOT_FOUND && self->there && self->ask.maybe_applied;
}

static void deleted(struct ask *ask, const struct reply *reply)
{
    struct job *job = ask->owner;
    if (reply->status == SLUICE_OK || change__was_done(job->change, reply))
        job__when_changed(job, deleted_shows);
    else
        job__fail_reply(job, reply);
}

void change__delete(struct change *self, struct job *job, const char *kind, const char *name, bool there,
                    void (*go)(struct job *job))
{
    if (!there && change__renew(self, job, go))
        return;
    self->name = name;
    self->there = there;
    if (!change__send(self, job, json_pack("{s:s, s:s}", "change", kind, "name", name), deleted))
        job__fail(job, SLUICE_MEMORY, "no memory; nothing was changed");
}
