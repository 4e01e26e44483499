/* Tells all shards of a pool that keys of a folder had vanished before the backup was made. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/admin/retained.h"
#include "client/control__.h"
#include "protocol/backup/restored_losses.h"
#include "protocol/map/shared_pools.h"
#include "protocol/retained.h"

struct vanished_job {
    struct job job;
    struct change change; /* only to fetch the newest map */
    struct orders orders;
    json_t *note;
    const char *folder; /* these two borrow from the note */
    json_t *except;
    uint64_t time_ns;
};

static void deinit(struct job *job)
{
    struct vanished_job *self = (struct vanished_job *)job;
    change__deinit(&self->change);
    orders__drop(&self->orders);
    json_decref(self->note);
}

static void succeed(struct job *job)
{
    job__answer(job, &(struct sluice_answer){.status = SLUICE_OK,
                                             .detail = sluice_status_text(SLUICE_OK),
                                             .at_ns = job->client->seen_time,
                                             .durable = true});
}

static void on_reply(struct ask *ask, const struct reply *reply)
{
    struct vanished_job *self = ask->owner;
    if (reply->status != SLUICE_OK)
        job__fail_reply(&self->job, reply);
    else if (orders__answered(&self->orders))
        succeed(&self->job);
}

static bool is_under(const char *key, const char *folder)
{
    return strncmp(key, folder, strlen(folder)) == 0;
}

static bool is_affected(const struct vanished_job *self, const char *key)
{
    for (size_t i = 0; i < json_array_size(self->except); i++)
        if (is_under(key, json_string_value(json_array_get(self->except, i))))
            return false;
    return is_under(key, self->folder);
}

/* False: no memory. */
static bool add_orders(struct vanished_job *self, const struct map_pool *host, const char *key)
{
    const struct wire_retain head = {.version = 1, .kind = WIRE_RETAIN_VANISHED, .hold_count = 1};
    for (size_t i = 0; i < host->shard_count; i++)
        if (!orders__add(&self->orders, &self->job,
                         wire_retain_command_for(key, strlen(key), &head, NULL, &self->time_ns), host->shards[i],
                         on_reply))
            return false;
    return true;
}

/* Shared pools that the note does not except were created after the backup, and inherit the gap. */
static void go(struct job *job)
{
    struct vanished_job *self = (struct vanished_job *)job;
    if (change__renew(&self->change, job, go)) /* another gateway may have just created the pools */
        return;
    const struct map *map = job->client->map;
    const struct map_pool *host = map_pool_of(map, self->folder, strlen(self->folder));
    if (host == NULL || host->kind == MAP_POOL_TRIGGER || host->shard_count == 0) {
        succeed(job);
        return;
    }
    bool good = add_orders(self, host, self->folder[0] != '\0' ? self->folder : "/");
    for (size_t i = 0; good && i < host->shared_count; i++) {
        char inner[WIRE_KEY_BYTES_MAX + 2];
        (void)snprintf(inner, sizeof(inner), "%s/", host->shared[i].prefix);
        if (strcmp(inner, self->folder) != 0 && is_affected(self, inner))
            good = add_orders(self, host, inner);
    }
    if (good)
        orders__start(&self->orders);
    else
        job__fail(job, SLUICE_MEMORY, "no memory for the request");
}

static bool read_note(struct vanished_job *self)
{
    const char *kind, *time;
    char *end;
    if (json_unpack(self->note, "{s:s, s:s, s:o, s:s}", "note", &kind, "folder", &self->folder, "except", &self->except,
                    "time_ns", &time) != 0)
        return false;
    for (size_t i = 0; i < json_array_size(self->except); i++)
        if (!json_is_string(json_array_get(self->except, i)))
            return false;
    self->time_ns = strtoull(time, &end, 10);
    return strcmp(kind, VANISHED_NOTE) == 0 && strlen(self->folder) <= WIRE_KEY_BYTES_MAX && self->time_ns != 0 &&
           *end == '\0';
}

void sluice__restore_vanished(struct sluice_client *client, const struct sluice_call *call, const char *note,
                              size_t size, sluice_done done, void *arg)
{
    struct vanished_job *self = job__create(client, sizeof(*self), call, done, arg, deinit);
    if (self == NULL)
        return;
    self->note = json_loadb(note, size, 0, NULL);
    if (read_note(self))
        job__when_mapped(&self->job, NULL, go);
    else
        job__refuse(&self->job, SLUICE_INVALID, "a restore takes only the \"" VANISHED_NOTE "\" notes of a backup");
}
