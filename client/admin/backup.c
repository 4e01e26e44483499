/* The cluster map's part in backups and restores: histories, and the definitions of lambdas. */
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "api/sluice_backup.h"
#include "client/admin/restore_clock.h"
#include "client/admin/restore_known.h"
#include "client/control__.h"
#include "protocol/lambda/backfill/lambda_pins.h"
#include "protocol/lambda/backfill/replace.h"
#include "protocol/lambda/deletes.h"
#include "protocol/lambda/files/signature.h"
#include "protocol/lambda/graph/stages.h"
#include "protocol/map/rename.h"
#include "protocol/map/takeover.h"

struct backup_job {
    struct job job;
    struct change change;
    struct restore_clock clock;
    struct sluice_backup_state request;
    json_t *document; /* a change that is yet to be sent */
};

static void backup_deinit(struct job *job)
{
    struct backup_job *self = (struct backup_job *)job;
    change__deinit(&self->change);
    restore_clock__deinit(&self->clock, job);
    json_decref(self->document);
}

static json_t *time_json(uint64_t time)
{
    return json_sprintf("%llu", (unsigned long long)time);
}

/* --- Definitions. Backups store this JSON, so members may be added but not changed. --- */

/* A restore records these backfills as cancelled, so that a site file that names one does not start it again. */
static bool add_backfills(json_t *version, const struct map_lambda *lambda)
{
    const struct map_background *range = map_background_last(&lambda->background), none = {0};
    range = range->replace.phase != REPLACE_NONE ? &none : range;
    return (lambda->from_ns == 0 && range->started_ns == 0) ||
           json_object_set_new(version, "backfilled",
                               json_pack("{s:o, s:o, s:o, s:o, s:O*, s:o*, s:O*}", "from", time_json(lambda->from_ns),
                                         "range_from", time_json(range->from_ns), "range_to", time_json(range->to_ns),
                                         "range_started", time_json(range->started_ns), LAMBDA_PINS, lambda->pins,
                                         "pins_until",
                                         lambda->pins != NULL ? time_json(map_lambda_pins_until(lambda)) : NULL,
                                         "range_pins", range->pins)) == 0;
}

/* A restore starts these again, because their progress means nothing in another store. */
static bool add_replacing(json_t *version, const struct map_lambda *lambda)
{
    json_auto_t *list = json_array();
    for (const struct map_background *each = &lambda->background; each != NULL; each = each->next)
        if (replace_is_pending(each) &&
            json_array_append_new(list, json_pack("{s:o, s:o, s:b, s:o*}", "from", time_json(each->replace.from_ns),
                                                  "to", time_json(each->replace.to_ns), "replace", true, LAMBDA_PINS,
                                                  lambda->image == NULL && each->replace.pins_until_ns == 0
                                                      ? lambda_pins_show(each->pins)
                                                      : NULL)) != 0)
            return false;
    return json_array_size(list) == 0 || json_object_set(version, "replacing", list) == 0;
}

/* The restored store cannot check a suspicion, so that becomes a mark. */
static bool add_outputs(json_t *version, const struct map_lambda *lambda)
{
    const uint64_t missed = stages_earlier(lambda->missed_ns, lambda->suspect_ns);
    return (lambda->outputs == NULL ||
            json_object_set_new(version, STAGES_OUTPUTS, json_deep_copy(lambda->outputs)) == 0) &&
           (lambda->output_times == NULL ||
            json_object_set_new(version, STAGES_TIMES, json_deep_copy(lambda->output_times)) == 0) &&
           (missed == 0 || json_object_set_new(version, STAGES_MISSED, time_json(missed)) == 0);
}

static json_t *version_json(const struct map_lambda *lambda, json_t *canary)
{
    json_t *version =
        json_pack("{s:s, s:I, s:s, s:s, s:s, s:s, s:s, s:b, s:b, s:I, s:s*, s:s*, s:o*}", "name", lambda->name,
                  "version", (json_int_t)lambda->version, "sha256", lambda->sha256, "config", lambda->config,
                  "placement", lambda->placement, "isolation", lambda->isolation, "order", map_lambda_order(lambda),
                  "enabled", lambda->enabled, "for_graphs", lambda->watch_count == 0, "share",
                  (json_int_t)lambda->share, "signature", lambda->signature, "image", lambda->image, "canary", canary);
    if (lambda_options_write(&lambda->options, false, version) &&
        lambda_options_write_conventions(&lambda->options, version) && add_backfills(version, lambda) &&
        json_object_set(version, LAMBDA_DELETES, json_boolean(lambda->options.deletes)) == 0 &&
        add_replacing(version, lambda) &&
        (lambda->permissions == NULL || json_object_set(version, "permissions", lambda->permissions) == 0) &&
        add_outputs(version, lambda) &&
        (lambda->first_name == NULL ||
         json_object_set_new(version, FIRST_NAME, json_string(lambda->first_name)) == 0) &&
        json_object_set_new(version, "registered_ns", time_json(lambda->registered_ns)) == 0 &&
        json_object_set_new(version, "identity", time_json(lambda->identity)) == 0)
        return version;
    json_decref(version);
    return NULL;
}

static bool add_serving(json_t *version, const struct map *map, const struct map_lambda *lambda)
{
    struct map_lambda serving;
    const bool good = !takeover_read(map, lambda, &serving) ||
                      json_object_set_new(version, TAKEOVER_SERVING, version_json(&serving, NULL)) == 0;
    map_lambda_clear(&serving);
    return good;
}

static json_t *lambda_json(const struct map *map, const struct map_lambda *lambda)
{
    json_t *canary = lambda->canary == NULL ? NULL : version_json(lambda->canary, NULL);
    json_auto_t *version = canary == NULL && lambda->canary != NULL ? NULL : version_json(lambda, canary);
    return version != NULL && add_serving(version, map, lambda) ? json_incref(version) : NULL;
}

static json_t *definitions_json(const struct map *map)
{
    char key[SIGNATURE_KEY_TEXT_BYTES + 1];
    json_t *document = json_pack("{s:[], s:[], s:[]}", "lambdas", "graphs", "keys");
    bool good = document != NULL;
    for (size_t i = 0; good && i < map->lambda_count; i++)
        good = json_array_append_new(json_object_get(document, "lambdas"), lambda_json(map, &map->lambdas[i])) == 0;
    for (size_t i = 0; good && i < map->graph_count; i++)
        good = json_array_append_new(
                   json_object_get(document, "graphs"),
                   json_pack("{s:s, s:s}", "name", map->graphs[i].name, "document", map->graphs[i].document)) == 0;
    for (size_t i = 0; good && i < map->key_count; i++) {
        signature_key_text(map->keys[i].bytes, key);
        good = json_array_append_new(json_object_get(document, "keys"),
                                     json_pack("{s:s, s:s}", "name", map->keys[i].name, "public_key", key)) == 0;
    }
    if (good)
        return document;
    json_decref(document);
    return NULL;
}

/* --- State --- */

/* A pool that may reuse version numbers of keys that an earlier backup holds; NULL: none. */
static const struct map_pool *pool_with_new_history(const struct map *map, uint64_t after_ns)
{
    for (size_t i = 0; i < map->pool_count; i++)
        if (map->pools[i].history > after_ns && map->pools[i].history == map->pools[i].live_ns &&
            !run_is_internal_pool(map->pools[i].prefix))
            return &map->pools[i];
    return NULL;
}

static bool chain_broken(const struct map *map, const struct sluice_backup_state *request, char *why, size_t size)
{
    const char *removed = NULL;
    const struct map_pool *made = pool_with_new_history(map, request->since_ns);
    if (!map_history_owns(map, request->since_history, request->since_ns))
        snprintf(why, size, "the previous backup belongs to another history: %s",
                 map_history_cause_text(map->history.cause));
    else if (map_history_removed(map, request->since_ns, "", 0, &removed) && removed != NULL)
        snprintf(why, size, "the pool \"%.200s\" was removed after the previous backup", removed);
    else if (map_history_removed(map, request->since_ns, "", 0, &removed))
        snprintf(why, size, "a pool was removed after the previous backup");
    else if (made != NULL)
        snprintf(why, size,
                 "the pool \"%.200s\" was created after the previous backup, inside a pool that may have expired its "
                 "keys",
                 made->prefix);
    else
        return false;
    return true;
}

static void state_go(struct job *job)
{
    struct backup_job *self = (struct backup_job *)job;
    char why[CLIENT_DETAIL_BYTES - 32], detail[CLIENT_DETAIL_BYTES];
    if (change__renew(&self->change, job, state_go))
        return;
    const struct map *map = job->client->map;
    if (self->request.since_ns != 0 && chain_broken(map, &self->request, why, sizeof(why))) {
        snprintf(detail, sizeof(detail), "%s; make a full backup", why);
        job__fail(job, SLUICE_GONE, detail);
        return;
    }
    const struct map_restore *restore = &map->history.restore;
    json_t *document = json_pack("{s:b, s:o, s:o, s:{s:s, s:s, s:s, s:o, s:o}}", "recorded", true, "history",
                                 time_json(map->history.id), "changed", time_json(map_history_changed(map)), "restore",
                                 "first", restore->first, "current", restore->current, "last", restore->last,
                                 "until_ns", time_json(restore->until_ns), "known_ns", time_json(restore->known_ns));
    if (json_object_set_new(document, "cause", json_string(map_history_cause_name(map->history.cause))) != 0 ||
        !map_history_write_ended(&map->history, document) ||
        (self->request.lambdas && json_object_set_new(document, "lambdas", definitions_json(map)) != 0)) {
        json_decref(document);
        document = NULL;
    }
    job__answer_document(job, document);
}

void sluice_backup_state(struct sluice_client *client, const struct sluice_backup_state *request, sluice_done done,
                         void *arg)
{
    struct backup_job *self = job__create(client, sizeof(*self), &request->call, done, arg, backup_deinit);
    if (self == NULL)
        return;
    self->request = *request;
    if (request->lambdas && !request->call.admin)
        job__refuse(&self->job, SLUICE_FORBIDDEN, "reading the definitions of lambdas needs admin");
    else
        job__later(&self->job, state_go);
}

/* --- A new history --- */

static void record_shows(struct job *job)
{
    job__answer_document(job, json_pack("{s:o}", "history", time_json(job->client->map->history.id)));
}

static void recorded(struct ask *ask, const struct reply *reply)
{
    if (reply->status == SLUICE_OK)
        job__when_changed(ask->owner, record_shows);
    else
        job__fail_reply(ask->owner, reply);
}

static void record_go(struct job *job)
{
    struct backup_job *self = (struct backup_job *)job;
    if (restore_clock__waits(&self->clock, job, record_go))
        return;
    if (!change__send(&self->change, job, json_incref(self->document), recorded))
        job__fail(job, SLUICE_MEMORY, "no memory; nothing was changed");
}

/* Takes the document, and sends it once the cluster's time has reached `after_ns`. */
static void record(struct sluice_client *client, const struct sluice_call *call, uint64_t after_ns, json_t *document,
                   sluice_done done, void *arg)
{
    struct backup_job *self = job__create(client, sizeof(*self), call, done, arg, backup_deinit);
    if (self == NULL) {
        json_decref(document);
        return;
    }
    self->clock.time = after_ns;
    self->document = document;
    if (!call->admin)
        job__refuse(&self->job, SLUICE_FORBIDDEN, "a restore needs admin");
    else
        job__later(&self->job, record_go);
}

void sluice__restore_known(struct sluice_client *client, const struct sluice_call *call, uint64_t known_ns,
                           sluice_done done, void *arg)
{
    record(client, call, 0, json_pack("{s:s, s:o}", "change", "history_known", "known_ns", time_json(known_ns)), done,
           arg);
}

void sluice_restore_record(struct sluice_client *client, const struct sluice_restore_record *request, sluice_done done,
                           void *arg)
{
    json_t *document = json_pack("{s:s, s:s, s:s, s:s, s:o, s:o}", "change", "history_restored", "first",
                                 request->first, "current", request->current, "last", request->last, "until_ns",
                                 time_json(request->until_ns), "after", time_json(request->history));
    record(client, &request->call, request->until_ns, document, done, arg);
}
