/* Previews: the map's own code judges a list of changes, each as if the earlier ones had been made. */
#include "protocol/map/preview.h"

#include <string.h>

#include "client/admin/deploy.h"
#include "client/admin/pool__.h"
#include "client/admin/pool_health__.h"
#include "client/grants__.h"
#include "protocol/map/mirror.h"
#include "protocol/map/pool_patch.h"
#include "protocol/map/shared_pools.h"

struct preview_job {
    struct job job;
    struct change change;
    struct pool_health health;
    json_t *entries;
    json_t *changes; /* of the map; "entry" in each is the index of its entry */
};

struct entry_view {
    const char *kind, *name;
    json_t *value;
};

static void deinit(struct job *job)
{
    struct preview_job *self = (struct preview_job *)job;
    pool_health__deinit(&self->health);
    change__deinit(&self->change);
    json_decref(self->entries);
    json_decref(self->changes);
}

static struct entry_view entry_at(const struct preview_job *self, size_t index)
{
    const json_t *entry = json_array_get(self->entries, index);
    return (struct entry_view){json_string_value(json_object_get(entry, "kind")),
                               json_string_value(json_object_get(entry, "name")), json_object_get(entry, "value")};
}

static void refuse(struct preview_job *self, size_t index, const char *detail)
{
    job__answer_document(&self->job, json_pack("{s:I, s:s}", "refused", (json_int_t)index, "detail", detail));
}

static const char *object_error(const struct map *map, const char *key)
{
    for (size_t i = 0; i < map->mirror_count; i++)
        if (map->mirrors[i].target && mirror_has_key(&map->mirrors[i], key, strlen(key)))
            return "the key is in the target of a mirror, where only the mirror can write";
    const struct map_pool *pool = map_pool_of(map, key, strlen(key));
    return pool != NULL && pool->kind == MAP_POOL_TRIGGER ? "the key is in a trigger pool, which stores nothing" : NULL;
}

static void respond(struct preview_job *self, const struct map *next)
{
    json_auto_t *pools = json_array();
    for (size_t i = 0; i < json_array_size(self->entries); i++) {
        const struct entry_view entry = entry_at(self, i);
        const char *error = strcmp(entry.kind, "object") == 0 ? object_error(next, entry.name) : NULL;
        if (error != NULL) {
            refuse(self, i, error);
            return;
        }
        if (strcmp(entry.kind, "pool") == 0 && json_array_append_new(pools, pool__document(next, entry.name)) != 0) {
            job__fail(&self->job, SLUICE_MEMORY, "no memory for the response");
            return;
        }
    }
    job__answer_document(&self->job, json_pack("{s:O}", "pools", pools));
}

static void on_reply(struct ask *ask, const struct reply *reply)
{
    struct preview_job *self = ask->owner;
    struct map *next = NULL;
    char error[256];
    if (reply->status != SLUICE_OK) {
        job__fail_reply(&self->job, reply);
        return;
    }
    json_auto_t *document = json_loadb((const char *)reply->body, reply->body_size, 0, NULL);
    const json_t *refused = json_object_get(document, "refused");
    if (refused != NULL) {
        const json_t *change = json_array_get(self->changes, (size_t)json_integer_value(refused));
        refuse(self, (size_t)json_integer_value(json_object_get(change, "entry")),
               json_string_value(json_object_get(document, "detail")));
    } else if (map_parse((const char *)reply->body, reply->body_size, &next, error) == SLUICE_OK) {
        respond(self, next);
        map_destroy(next);
    } else {
        job__fail(&self->job, SLUICE_INTERNAL, "the node's response cannot be read");
    }
}

/* Takes `change`, which gets the members of `defaults` that it lacks. */
static bool add(struct preview_job *self, size_t index, json_t *change, json_t *defaults)
{
    return json_array_append_new(self->changes, change) == 0 &&
           json_object_set_new(change, "entry", json_integer((json_int_t)index)) == 0 &&
           (defaults == NULL || json_object_update_missing(change, defaults) == 0);
}

static bool resizes(const struct map *map, struct entry_view entry)
{
    const struct map_pool *pool = map_pool_find(map, entry.name, strlen(entry.name));
    const json_t *replicas = json_object_get(entry.value, "replicas");
    return strcmp(entry.kind, "pool") == 0 && pool != NULL && replicas != NULL && !json_is_null(replicas) &&
           json_integer_value(replicas) != pool->replicas;
}

static json_t *pool_change(const char *change, struct entry_view entry)
{
    return json_pack("{s:s, s:b, s:s, s:O}", "change", change, SHARED_KNOWN, true, "prefix", entry.name, "policy",
                     entry.value);
}

/* Takes `name`. The map has no rules for a configuration, which may hold secrets. */
static bool add_lambda(struct preview_job *self, size_t index, json_t *name, json_t *settings)
{
    return add(self, index,
               json_pack("{s:s, s:o, s:i, s:{}}", "change", "lambda_put", "name", name, "version", INT32_MAX, "config"),
               json_is_object(settings) ? settings : NULL);
}

static bool add_stages(struct preview_job *self, size_t index, struct entry_view graph)
{
    const char *vertex;
    json_t *settings;
    json_object_foreach(graph.value, vertex, settings)
    {
        if (!add_lambda(self, index, json_sprintf("%s.%s", graph.name, vertex), settings))
            return false;
    }
    return true;
}

static bool add_entry(struct preview_job *self, size_t index, json_t *health)
{
    const struct entry_view entry = entry_at(self, index);
    if (strcmp(entry.kind, "quota") == 0)
        return add(self, index,
                   json_pack("{s:s, s:s, s:O}", "change", "quota_put", "prefix", entry.name, "limits", entry.value),
                   NULL);
    if (strcmp(entry.kind, "lambda") == 0)
        return add_lambda(self, index, json_string(entry.name), entry.value);
    if (strcmp(entry.kind, "graph") == 0)
        return add_stages(self, index, entry);
    if (strcmp(entry.kind, "pool") != 0)
        return true;
    pool__normalize(entry.value);
    return (!resizes(self->job.client->map, entry) ||
            add(self, index, pool_change(POOL_PATCH_CHANGE, entry), health)) &&
           add(self, index, pool_change("pool_begin", entry), NULL);
}

static void send_changes(struct job *job, json_t *health)
{
    struct preview_job *self = (struct preview_job *)job;
    bool good = true;
    for (size_t i = 0; good && i < json_array_size(self->entries); i++)
        good = add_entry(self, i, health);
    json_decref(health);
    if (good && json_array_size(self->changes) == 0)
        respond(self, job->client->map);
    else if (!good ||
             !change__send(&self->change, job,
                           json_pack("{s:s, s:O}", "change", PREVIEW_CHANGE, "changes", self->changes), on_reply))
        job__refuse(job, SLUICE_MEMORY, "no memory for the request");
}

static void start(struct job *job)
{
    struct preview_job *self = (struct preview_job *)job;
    if (change__renew(&self->change, job, start))
        return;
    const struct map *map = job->client->map;
    bool needs_health = false;
    for (size_t i = 0; i < json_array_size(self->entries); i++) {
        const struct entry_view entry = entry_at(self, i);
        if ((strcmp(entry.kind, "lambda") == 0 &&
             grants__lambda(job, entry.name) != map_lambda_find(map, entry.name)) ||
            (strcmp(entry.kind, "graph") == 0 && grants__graph(job, entry.name) != map_graph_find(map, entry.name))) {
            refuse(self, i, "another team has this name; names are shared by all teams, so choose another");
            return;
        }
        needs_health = needs_health || resizes(map, entry);
    }
    if (needs_health)
        pool_health__start(&self->health, job, send_changes);
    else
        send_changes(job, NULL);
}

void sluice__preview(struct sluice_client *client, const struct sluice_call *call, json_t *entries, sluice_done done,
                     void *arg)
{
    struct preview_job *self = job__create(client, sizeof(*self), call, done, arg, deinit);
    if (self == NULL)
        return;
    self->entries = json_incref(entries);
    self->changes = json_array();
    job__later(&self->job, start);
}
