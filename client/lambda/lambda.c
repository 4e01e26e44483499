/* Lambdas: an upload is tried on a node first, kept as an object, then named in the map, which is what makes nodes load
 * it. */
#include <elf.h>
#include <jansson.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "client/grants__.h"
#include "client/lambda/lambda_inherit__.h"
#include "client/lambda/lambda_job__.h"
#include "client/lambda/lambda_object__.h"
#include "client/lambda/lambda_settings__.h"
#include "client/lambda/lambda_status__.h"
#include "client/lambda/triggers__.h"
#include "client/objects/objects__.h"
#include "protocol/lambda/backfill/backfill.h"
#include "protocol/lambda/batches.h"
#include "protocol/lambda/deletes.h"
#include "protocol/lambda/files/bundle.h"
#include "protocol/lambda/files/kept_files.h"
#include "protocol/lambda/graph/stages.h"
#include "protocol/lambda/listed.h"
#include "protocol/lambda/options/conventions.h"
#include "protocol/lambda/timer_head.h"
#include "protocol/map/rename.h"
#include "protocol/map/takeover.h"
#include "protocol/text/hex.h"

#define SETTLE_NS (2 * NS_PER_S) /* so long an upload waits until the nodes have loaded it */
#define PARKED_MS 2000u          /* so long a status waits for what is parked */

static void lambda_deinit(struct job *job)
{
    struct lambda_job *self = (struct lambda_job *)job;
    if (self->put != NULL)
        self->put->done = job__nothing;
    if (self->notes != NULL)
        self->notes->done = job__nothing;
    timer__stop(&job->client->timers, &self->again);
    ask__cancel(&self->check);
    image__deinit(&self->image);
    copies__deinit(&self->copies);
    pinning__deinit(&self->pinning);
    change__deinit(&self->change);
    gather__deinit(&self->gather);
    json_decref(self->config);
    json_decref(self->watches);
    json_decref(self->overrides);
    json_decref(self->patch);
    json_decref(self->manifest);
    json_decref(self->inherited);
    json_decref(self->permissions);
    json_decref(self->warning);
    json_decref(self->drops);
    sluice_value_unref(self->file);
    sluice_value_unref(self->former);
    free(self->manifest_json);
    free(self->check_body);
    free(self->made_of);
    free(self->crashed);
    free(self->reconfig);
}

struct lambda_job *lambda_job__create(struct sluice_client *client, const struct sluice_call *call, const char *name,
                                      sluice_done done, void *arg)
{
    struct lambda_job *self = job__create_named(client, sizeof(*self), call, name, done, arg, lambda_deinit);
    if (self != NULL)
        self->asked_ns = clock_realtime_ns();
    if (self == NULL || name == NULL || map_lambda_name_error(name) == NULL)
        return self;
    job__refuse(&self->job, SLUICE_INVALID, "%s", map_lambda_name_error(name));
    return NULL;
}

/* --- Get --- */

static json_t *whole_json(const struct lambda_job *self, const struct map_lambda *lambda,
                          const struct sluice_answer *notes)
{
    json_t *document = lambda__json(&self->gather, lambda);
    if (document != NULL && notes->status == SLUICE_OK)
        parked__show(document, &self->job, lambda, notes);
    if (document != NULL)
        lambda_status__add_health(document, self->job.client->map, lambda);
    if (document != NULL && self->job.grants != NULL)
        lambda_status__hide_shards(document, self->job.client->map, lambda);
    return document;
}

static void notes_known(void *arg, const struct sluice_answer *notes)
{
    struct lambda_job *self = arg;
    self->notes = NULL;
    const struct map *map = self->job.client->map;
    if (self->job.name != NULL) {
        const struct map_lambda *lambda = grants__lambda(&self->job, self->job.name);
        if (lambda == NULL)
            job__fail(&self->job, SLUICE_NOT_FOUND, "there is no such lambda");
        else
            job__answer_document(&self->job, whole_json(self, lambda, notes));
        return;
    }
    json_t *list = json_array();
    for (size_t i = 0; i < map->lambda_count; i++)
        if (grants_own_lambda(self->job.grants, &map->lambdas[i]))
            json_array_append_new(list, whole_json(self, &map->lambdas[i], notes));
    job__answer_document(&self->job, json_pack("{s:o}", "lambdas", list));
}

/* Where a shard that may hold notes does not answer, the rest is told without them. */
static void statuses_known(struct gather *gather)
{
    struct lambda_job *self = LIST__OF(gather, struct lambda_job, gather);
    uint64_t now = clock_monotonic_ns();
    uint64_t half_ms = self->job.deadline_ns > now ? (self->job.deadline_ns - now) / NS_PER_MS / 2 : 0;
    self->notes = parked__list(&self->job, self->job.name, half_ms < PARKED_MS ? (uint32_t)half_ms + 1 : PARKED_MS,
                               NULL, notes_known, self);
    if (self->notes == NULL)
        notes_known(self, &(struct sluice_answer){.status = SLUICE_BUSY});
}

void lambda_job__gather_statuses(struct lambda_job *self, void (*done)(struct gather *gather))
{
    const char *name = self->renamed_from[0] == '\0' ? self->job.name : NULL;
    self->gather.prompt = true;
    if (!gather__start(&self->gather, &self->job, WIRE_LAMBDA_STATUS, name, name == NULL ? 0 : strlen(name), done))
        job__fail(&self->job, SLUICE_MEMORY, "no memory for the request");
}

static void get_go(struct job *job)
{
    struct lambda_job *self = (struct lambda_job *)job;
    bool missing = self->job.name != NULL && grants__lambda(job, self->job.name) == NULL;
    if (missing && change__renew(&self->change, job, get_go))
        return;
    if (missing)
        job__fail(job, SLUICE_NOT_FOUND, "there is no such lambda");
    else
        lambda_job__gather_statuses(self, statuses_known);
}

void sluice_lambda_get(struct sluice_client *client, const struct sluice_call *call, const char *name, sluice_done done,
                       void *arg)
{
    struct lambda_job *self = lambda_job__create(client, call, name, done, arg);
    if (self != NULL)
        job__later(&self->job, get_go);
}

/* --- Upload --- */

static void add_warning(struct lambda_job *self, const char *text)
{
    json_auto_t *other = self->warning;
    self->warning = other == NULL ? json_string(text) : json_sprintf("%s; %s", json_string_value(other), text);
}

static void uploaded_answer(struct lambda_job *self, const char *state)
{
    job__answer_document(&self->job,
                         json_pack("{s:s, s:I, s:s, s:s, s:O*, s:o*}", "name", self->job.name, "version",
                                   (json_int_t)self->version, "sha256", self->sha256, "state", state, "warning",
                                   self->warning, LAMBDA_PINS, lambda_pins_show(self->pinning.pins)));
}

/* What a node says of the version that was uploaded. */
static const char *upload_state(const struct lambda_job *self, const json_t *entry)
{
    const json_t *its = self->share == 0 ? entry : json_object_get(entry, "canary");
    const char *state = json_string_value(json_object_get(its, "state"));
    bool seen = json_integer_value(json_object_get(its, "version")) == (json_int_t)self->version;
    return seen && state != NULL ? state : "loading";
}

/* As the map has it; NULL: not at all, or an earlier one. */
static const struct map_lambda *upload_find(const struct lambda_job *self)
{
    const struct map_lambda *lambda = map_lambda_find(self->job.client->map, self->job.name);
    if (lambda != NULL && self->share != 0 && lambda->version < self->version)
        lambda = lambda->canary;
    return lambda == NULL || lambda->version < self->version ? NULL : lambda;
}

/* Waits for a moment until all nodes that answer have loaded it, so that who uploads sees whether that went well. */
static void settling(struct gather *gather)
{
    struct lambda_job *self = LIST__OF(gather, struct lambda_job, gather);
    struct sluice_client *client = self->job.client;
    const char *state = NULL, *refusal = NULL;
    for (size_t i = 0; i < gather->count; i++) {
        const json_t *entry = lambda__entry(&gather->nodes[i], self->job.name);
        if (gather->nodes[i].json == NULL)
            continue;
        const char *its = upload_state(self, entry);
        state = state == NULL ? its : lambda__worse_state(state, its);
        refusal = refusal ?: takeover_refusal(entry, self->version);
    }
    const bool pending = triggers__pending(gather, client->map, map_lambda_find(client->map, self->job.name));
    if (state == NULL || pending)
        state = "loading";
    uint64_t now = clock_monotonic_ns();
    if (refusal != NULL)
        add_warning(self, refusal);
    if (strcmp(state, "loading") != 0 || refusal != NULL ||
        (pending ? !triggers__can_wait(&self->job) : now >= self->settled_by_ns))
        uploaded_answer(self, state);
    else
        timer__set(&client->timers, &self->again, now + LAMBDA_JOB__POLL_NS);
}

static void settle_again(struct timer *timer)
{
    lambda_job__gather_statuses(LIST__OF(timer, struct lambda_job, again), settling);
}

static bool is_bundle(const struct lambda_job *self)
{
    return self->file != NULL && bundle_is(sluice_value_data(self->file), self->file_size);
}

static void named_shows(struct job *job)
{
    struct lambda_job *self = (struct lambda_job *)job;
    if (upload_find(self) == NULL) {
        job__fail(job, SLUICE_CONFLICT, "the lambda was removed by another client meanwhile");
        return;
    }
    /* The nodes take about as long to load it as the validation did. */
    uint64_t load_ns = lambda_options_upload_ns(&self->options) != 0 || is_bundle(self) ? 2 * self->checked_ns : 0;
    uint64_t by = clock_monotonic_ns() + SETTLE_NS + load_ns;
    self->again.fire = settle_again;
    self->settled_by_ns = by < job->deadline_ns ? by : job->deadline_ns - NS_PER_MS;
    lambda_job__gather_statuses(self, settling);
}

static void replace_shows(struct job *job)
{
    struct lambda_job *self = (struct lambda_job *)job;
    const struct map_lambda *lambda = map_lambda_find(job->client->map, job->name);
    if (lambda != NULL) {
        self->version = lambda->version;
        memcpy(self->sha256, lambda->sha256, sizeof(self->sha256));
    }
    named_shows(job);
}

static void replace_added(struct ask *ask, const struct reply *reply)
{
    struct lambda_job *self = ask->owner;
    if (reply->status == SLUICE_OK)
        job__when_changed(&self->job, replace_shows);
    else
        job__fail_reply(&self->job, reply);
}

void lambda_job__replace(struct job *job)
{
    struct lambda_job *self = (struct lambda_job *)job;
    if (change__renew(&self->change, job, lambda_job__replace) ||
        !grants__admit(job, &self->change, lambda_job__replace))
        return;
    if (!change__send(&self->change, job,
                      json_pack("{s:s, s:s, s:o, s:o}", "change", REPLACE_CHANGE, "name", job->name, "from",
                                json_sprintf("%llu", (unsigned long long)self->from_ns), "to",
                                json_sprintf("%llu", (unsigned long long)self->to_ns)),
                      replace_added))
        job__fail(job, SLUICE_MEMORY, "no memory; nothing was changed");
}

static void conflict_shows(struct job *job)
{
    struct lambda_job *self = (struct lambda_job *)job;
    const struct map_lambda *lambda = upload_find(self);
    if (lambda != NULL && lambda->version == self->version && strcmp(lambda->sha256, self->sha256) == 0)
        named_shows(job);
    else
        job__fail(job, SLUICE_CONFLICT, self->conflict);
}

static void named(struct ask *ask, const struct reply *reply)
{
    struct lambda_job *self = ask->owner;
    if (reply->status == SLUICE_OK) {
        job__when_changed(&self->job, named_shows);
    } else if (reply->status == SLUICE_CONFLICT && ask->maybe_applied) {
        /* Perhaps it is our own first attempt that is in the way. */
        snprintf(self->conflict, sizeof(self->conflict), "%s", reply->detail);
        job__when_changed(&self->job, conflict_shows);
    } else {
        job__fail_reply(&self->job, reply);
    }
}

static void kept(void *arg, const struct sluice_answer *answer)
{
    struct lambda_job *self = arg;
    self->put = NULL;
    if (answer->status != SLUICE_OK) {
        job__fail(&self->job, answer->status, answer->detail);
        return;
    }
    self->version = answer->objects[0].version;
    json_t *document = json_pack(
        "{s:s, s:s, s:I, s:s, s:s*, s:s, s:s*, s:I}", "change", self->share == 0 ? "lambda_put" : "lambda_canary_put",
        "name", self->job.name, "version", (json_int_t)self->version, "sha256", self->sha256, "placement",
        self->placement[0] == '\0' ? NULL : self->placement, "isolation", self->isolation, "order",
        self->order[0] == '\0' ? NULL : self->order, "size", (json_int_t)self->file_size);
    bool again = self->made_of != NULL && !self->unnamed;
    json_t *backfilled = json_object_get(self->manifest, "backfilled");
    json_t *first_name = json_object_get(self->manifest, FIRST_NAME);
    if (json_object_set(document, "config", self->config) != 0 || !stages_copy_learned(document, self->manifest) ||
        (backfilled != NULL && json_object_set(document, "backfilled", backfilled) != 0) ||
        json_object_set(document, "watches", self->watches) != 0 ||
        !lambda_options_write(&self->options, again, document) ||
        json_object_set(document, "permissions", self->permissions != NULL ? self->permissions : json_null()) != 0 ||
        (self->from_ns != 0 &&
         json_object_set_new(document, "from", json_sprintf("%llu", (unsigned long long)self->from_ns)) != 0) ||
        (self->from_ns != 0 && self->to_ns == 0 && json_is_false(json_object_get(self->manifest, "in_order")) &&
         json_object_set_new(document, "may_split", json_true()) != 0) ||
        (json_is_true(json_object_get(self->manifest, BACKFILL_SKIPS)) &&
         json_object_set_new(document, BACKFILL_SKIPS, json_true()) != 0) ||
        (self->to_ns != 0 &&
         json_object_set_new(document, "to", json_sprintf("%llu", (unsigned long long)self->to_ns)) != 0) ||
        (self->replaces && json_object_set_new(document, "replace", json_true()) != 0) ||
        (self->pinning.pins != NULL && json_object_set(document, LAMBDA_PINS, self->pinning.pins) != 0) ||
        (self->identity[0] != '\0' && json_object_set_new(document, "identity", json_string(self->identity)) != 0) ||
        (self->renamed_from[0] != '\0' &&
         json_object_set_new(document, RENAMED_FROM, json_string(self->renamed_from)) != 0) ||
        (first_name != NULL && json_object_set(document, FIRST_NAME, first_name) != 0) ||
        ((self->idle || self->paused) && json_object_set_new(document, "enabled", json_false()) != 0) ||
        (self->share != 0 && json_object_set_new(document, "share", json_integer(self->share)) != 0) ||
        (self->signature[0] != '\0' && json_object_set_new(document, "signature", json_string(self->signature)) != 0) ||
        (again && json_object_set_new(document, "after", json_integer((json_int_t)self->made_of_version)) != 0)) {
        json_decref(document);
        document = NULL;
    }
    if (self->unnamed) {
        (void)json_object_set(document, "drops", self->drops); /* the graph takes it out again */
        job__answer_document(&self->job, document);
        return;
    }
    if (!change__send(&self->change, &self->job, document, named))
        job__fail(&self->job, SLUICE_MEMORY, "no memory; the previous version stays in service");
}

static void put_file(struct lambda_job *self, const char *beside, const char *type, struct sluice_value *file,
                     size_t size, sluice_done done)
{
    char key[sizeof(LAMBDA__KEY_PREFIX) + MAP_LAMBDA_NAME_BYTES_MAX + sizeof(LAMBDA__IN_SERVICE)];
    uint64_t now = clock_monotonic_ns();
    uint64_t left_ms = self->job.deadline_ns > now ? (self->job.deadline_ns - now) / NS_PER_MS : 0;
    snprintf(key, sizeof(key), LAMBDA__KEY_PREFIX "%s%s", self->job.name, beside);
    const struct sluice_operation operation = {
        .kind = SLUICE_PUT,
        .key = key,
        .key_size = strlen(key),
        .content_type = type,
        .content_type_size = strlen(type),
        .data_size = size,
        .value = file,
    };
    const struct sluice_write request = {
        .call = {.timeout_ms = left_ms == 0 ? 1 : (uint32_t)left_ms, .admin = true},
        .operations = &operation,
        .operation_count = 1,
    };
    self->put = write__start(self->job.client, &request, done, self);
    if (self->put == NULL)
        job__fail(&self->job, SLUICE_BUSY,
                  "too many calls are in flight; the previous version stays in service, try again");
}

static void keep(struct lambda_job *self)
{
    put_file(self, "", LAMBDA_FILE_TYPE, self->file, self->file_size, kept);
}

static void former_kept(void *arg, const struct sluice_answer *answer)
{
    struct lambda_job *self = arg;
    self->put = NULL;
    if (answer->status == SLUICE_OK)
        keep(self);
    else
        job__fail(&self->job, answer->status, answer->detail);
}

/* Backups and earlier releases look for the file that a canary has followed only under LAMBDA__IN_SERVICE. */
static void former_copied(void *arg, const struct sluice_answer *answer)
{
    struct lambda_job *self = arg;
    if (answer->status == SLUICE_OK && self->share != 0)
        put_file(self, LAMBDA__IN_SERVICE, LAMBDA_FILE_TYPE, self->former, self->former_size, former_kept);
    else
        former_kept(self, answer);
}

/* A file that is gone or corrupt must not prevent the upload that replaces it. */
static bool is_lost(const struct reply *failed)
{
    return failed->status == SLUICE_CONFLICT || failed->status == SLUICE_CORRUPT;
}

static void former_fetched(struct image *image, const struct reply *failed, struct sluice_value *file, size_t size)
{
    struct lambda_job *self = LIST__OF(image, struct lambda_job, image);
    char type[KEPT_FILE_TYPE_BYTES];
    kept_file_type(image->version, type);
    self->former = file;
    self->former_size = size;
    if (failed == NULL && !copies__needed(self->job.client->map))
        former_copied(self, &(struct sluice_answer){.status = SLUICE_OK});
    else if (failed == NULL)
        put_file(self, kept_file_suffix(self->free_copy), type, file, size, former_copied);
    else if (is_lost(failed))
        keep(self);
    else
        job__fail_reply(&self->job, failed);
}

static void copy_former(struct lambda_job *self)
{
    const struct map_lambda *lambda = map_lambda_find(self->job.client->map, self->job.name);
    if (lambda == NULL || self->unnamed || (self->share == 0 && !copies__needed(self->job.client->map)))
        keep(self);
    else if (!image__fetch(&self->image, &self->job, self->job.name, lambda->version, former_fetched))
        job__fail(&self->job, SLUICE_MEMORY, "no memory; the previous version stays in service");
}

static void rollback_found(struct image *image, const struct reply *failed, struct sluice_value *file, size_t size)
{
    struct lambda_job *self = LIST__OF(image, struct lambda_job, image);
    (void)size;
    sluice_value_unref(file);
    self->free_copy = failed == NULL ? image->copies_tried % KEPT_FILES : 0;
    if (failed == NULL || is_lost(failed))
        copy_former(self);
    else
        job__fail_reply(&self->job, failed);
}

/* Then the version in service does not become the one to roll back to. */
static bool is_identical(const struct lambda_job *self)
{
    return self->share == 0 && lambda_settings__unchanged(self);
}

/* Stores the uploaded file, after a copy of the one in service. */
static void keep_both(struct lambda_job *self)
{
    const struct map_lambda *lambda = map_lambda_find(self->job.client->map, self->job.name);
    json_auto_t *before = lambda == NULL || lambda->before == NULL ? NULL : json_loads(lambda->before, 0, NULL);
    const uint64_t version = (uint64_t)json_integer_value(json_object_get(before, "version"));
    if (version == 0 || !copies__needed(self->job.client->map))
        copy_former(self);
    else if (is_identical(self))
        keep(self);
    else if (!image__fetch_copy(&self->image, &self->job, self->job.name, version, rollback_found))
        job__fail(&self->job, SLUICE_MEMORY, "no memory; the previous version stays in service");
}

#define RECENT_NS (2 * NS_PER_S)

/* A backfill from now repeats nothing. */
static bool repeats_results(const struct lambda_job *self)
{
    const struct map_lambda *former = lambda_job__replaced(self);
    return self->from_ns != 0 && !self->replaces && !self->unnamed && former != NULL && former->outputs != NULL &&
           self->from_ns + RECENT_NS < self->asked_ns && replace_obstacle(self->job.client->map, former) == NULL &&
           (self->to_ns == 0 || self->to_ns > map_lambda_after(former));
}

/* See conventions.h. The mark does not affect a shared object. */
static void tell_mark(struct lambda_job *self)
{
    const struct map_lambda *former = lambda_job__replaced(self);
    if (self->made_of != NULL ||
        (self->file_size >= SELFMAG && memcmp(sluice_value_data(self->file), ELFMAG, SELFMAG) == 0))
        return;
    if (self->options.conventions == LAMBDA_CONVENTIONS_LEVEL_5)
        add_warning(self,
                    "it counts as a lambda from before 0.6.0, so Python fails the calls whose meaning has changed; "
                    "upload it again, without the setting conventions");
    else if (former != NULL && former->options.conventions == LAMBDA_CONVENTIONS_LEVEL_5)
        add_warning(self, "this replaces a version from before 0.6.0: Python now stores NumPy numbers as JSON, encodes "
                          "arrays by their content type, and gives small whole event times a unit");
}

static void validated(struct lambda_job *self)
{
    tell_mark(self);
    if (!self->dry_run && repeats_results(self))
        add_warning(self, "an earlier result stays unless the new run writes its key at the same event time; "
                          "--replace (\"replace\": true) withdraws those too");
    if (self->dry_run)
        lambda_settings__respond(self);
    else
        keep_both(self);
}

/* A dry run reports it apart, because a site file names its backfill even if that is not to start again. */
static void unfinished_work_known(struct gather *gather)
{
    struct lambda_job *self = LIST__OF(gather, struct lambda_job, gather);
    const struct map_lambda *former = lambda_job__replaced(self);
    json_auto_t *status = former == NULL ? NULL : lambda__json(gather, former);
    const bool keeps = self->job.client->map->level >= BACKFILL_KEEPS_LEVEL &&
                       !json_is_true(json_object_get(self->manifest, BACKFILL_SKIPS));
    if (status != NULL)
        self->drops = keeps ? lambda_backfill__obstacle(status, self->from_ns)
                            : lambda_backfill__drops(status, former, self->from_ns);
    if (self->drops != NULL && !self->dry_run && keeps) {
        job__fail(&self->job, SLUICE_CONFLICT, json_string_value(self->drops));
        return;
    }
    if (self->drops != NULL && !self->dry_run)
        add_warning(self, json_string_value(self->drops));
    validated(self);
}

static void upload_go(struct job *job);

static void checked(struct ask *ask, const struct reply *reply)
{
    struct lambda_job *self = ask->owner;
    /* Tracebacks are longer than other answers' words. */
    char *words = reply->status == SLUICE_UNPROCESSABLE && (reply->flags & WIRE_FLAG_RECORD) == 0
                      ? text__dup((const char *)reply->body, reply->body_size)
                      : NULL;
    if (words != NULL && words[0] != '\0') {
        job__fail(&self->job, reply->status, words);
        free(words);
        return;
    }
    free(words);
    if (reply->status != SLUICE_OK) {
        job__fail_reply(&self->job, reply);
        return;
    }
    json_t *answer = json_loadb((const char *)reply->body, reply->body_size, 0, NULL);
    json_t *watches = json_object_get(answer, "watches");
    json_decref(self->watches); /* it may be tried again */
    const char *isolation = json_string_value(json_object_get(answer, "isolation"));
    bool apart = isolation != NULL && strcmp(isolation, "process") == 0;
    self->watches = json_is_array(watches) ? json_incref(watches) : NULL;
    json_decref(self->warning);
    self->warning = json_incref(json_object_get(answer, "warning"));
    self->checked_ns = clock_monotonic_ns() - self->checked_ns;
    json_decref(answer);
    if (self->isolation[0] == '\0')
        snprintf(self->isolation, sizeof(self->isolation), apart ? "process" : "inprocess");
    if (self->watches == NULL)
        job__fail(&self->job, SLUICE_INTERNAL, "the node's response cannot be read");
    else if (!lambda_job__watches_permitted(self) || !lambda_job__name_permitted(self))
        return;
    else if (apart && strcmp(self->isolation, "inprocess") == 0)
        job__fail(&self->job, SLUICE_UNPROCESSABLE,
                  "the nodes run lambdas only in sandboxes: use \"isolation\":\"process\" or omit it, or start the "
                  "nodes with allow-inprocess = yes");
    else if (self->from_ns > 1 && self->to_ns == 0 && lambda_job__replaced(self) != NULL)
        lambda_job__gather_statuses(self, unfinished_work_known);
    else
        validated(self);
}

bool lambda_job__hash_file(struct lambda_job *self)
{
    unsigned char digest[EVP_MAX_MD_SIZE];
    unsigned int size = 0;
    if (EVP_Digest(sluice_value_data(self->file), self->file_size, digest, &size, EVP_sha256(), NULL) != 1) {
        ERR_clear_error();
        return false;
    }
    hex_write(digest, sizeof(self->sha256) / 2, self->sha256);
    return true;
}

/* A lambda gets into the node's process only by asking for it. It then stays there, if the nodes still allow that. */
static bool wants_sandbox(const struct lambda_job *self)
{
    const struct map_lambda *serving = lambda_job__replaced(self);
    const char *isolation = self->isolation[0] == '\0' && serving != NULL ? serving->isolation : self->isolation;
    return strcmp(isolation, "inprocess") != 0;
}

/* On any node if `node` is 0. */
static void check_at(struct lambda_job *self, uint16_t node)
{
    size_t body_size = self->check.body_size;
    job__ask(&self->job, &self->check, WIRE_LAMBDA_CHECK, checked);
    self->check.flags |= WIRE_FLAG_ADMIN | (wants_sandbox(self) ? WIRE_FLAG_ISOLATED : 0) |
                         (self->signature[0] != '\0' ? WIRE_FLAG_SIGNED : 0) |
                         (permissions_owner(self->permissions) != NULL ? WIRE_FLAG_OWNED : 0) |
                         (self->options.profile == LAMBDA_PROFILE_MODEL ? WIRE_FLAG_MODEL : 0) |
                         (lambda_job__has_limits(self) ? WIRE_FLAG_LIMITS : 0);
    self->checked_ns = clock_monotonic_ns();
    self->check.target = node == 0 ? ASK_ANY : ASK_NODE;
    self->check.node = node;
    self->check.body = self->check_body;
    self->check.body_size = body_size;
    self->check.payload = (struct buf *)(void *)self->file;
    self->check.payload_size = (uint32_t)self->file_size;
    ask__start(&self->check);
}

static void validators_known(struct gather *gather)
{
    struct lambda_job *self = LIST__OF(gather, struct lambda_job, gather);
    char words[LAMBDA_STATUS_WORDS_BYTES];
    uint16_t node = lambda_status__loader(gather, self->options.selector, words);
    if (node != 0)
        check_at(self, node);
    else if (!change__renew(&self->change, &self->job, upload_go))
        job__fail(&self->job, SLUICE_CONFLICT, words);
}

/* Only a node that will load the lambda has the devices, environments and caps by which to judge it. */
static void choose_validator(struct lambda_job *self)
{
    const struct map *map = self->job.client->map;
    const struct map_lambda *serving = self->share == 0 ? NULL : map_lambda_find(map, self->job.name);
    if (serving != NULL && self->options.selector[0] == '\0')
        memcpy(self->options.selector, serving->options.selector, SELECTOR_BYTES);
    bool any = self->options.selector[0] == '\0';
    for (size_t i = 0; any && i < map->node_count; i++)
        any = !map->nodes[i].compute;
    if (any)
        check_at(self, 0);
    else
        lambda_job__gather_statuses(self, validators_known);
}

/* The mark alone is no difference, so that a site file that has not changed uploads nothing. */
static void keep_mark_in_dry_run(struct lambda_job *self)
{
    const struct map_lambda *serving = lambda_job__replaced(self);
    if (!self->dry_run || self->made_of != NULL || serving == NULL ||
        json_object_get(self->manifest, LAMBDA_CONVENTIONS) != NULL)
        return;
    self->options.conventions = serving->options.conventions;
    if (!lambda_settings__unchanged(self))
        self->options.conventions = LAMBDA_CONVENTIONS_LEVEL_6;
}

/* Code that is in service goes on getting deletes, also if a site file that predates the option declares it. */
static void keep_deletes(struct lambda_job *self)
{
    const struct map_lambda *serving = lambda_job__replaced(self);
    if (lambda_deletes_implied(self->job.client->map->level))
        self->options.deletes = 1;
    else if (self->made_of == NULL && json_object_get(self->manifest, LAMBDA_DELETES) == NULL && serving != NULL &&
             strcmp(serving->sha256, self->sha256) == 0)
        self->options.deletes = serving->options.deletes;
}

/* Nodes judge the signature too, and the map what may come now; who sends what they would refuse is told at once. */
void lambda_job__validate(struct lambda_job *self)
{
    struct signature_claim claim;
    char words[256];
    const char *why = words;
    keep_deletes(self);
    keep_mark_in_dry_run(self);
    if (!lambda_job__name_permitted(self)) /* the file is stored under the name before the map judges the change */
        return;
    if (self->dry_run && lambda_settings__unchanged(self)) {
        lambda_settings__respond(self);
        return;
    }
    enum sluice_status status =
        map_upload_admit(self->job.client->map, self->job.name, self->share != 0, words, sizeof(words));
    if (status == SLUICE_OK && self->order[0] != '\0')
        status = map_order_admit(self->job.client->map, self->order, words, sizeof(words));
    struct lambda_options needed = self->options;
    needed.deletes &= !lambda_deletes_implied(self->job.client->map->level);
    const char *used = lambda_options_used(&needed, NULL);
    if (status == SLUICE_OK)
        status = map_option_admit(self->job.client->map, used, words, sizeof(words));
    if (status != SLUICE_OK && self->job.client->map->level < lambda_option_level(used) &&
        change__await_nodes(&self->job, upload_go))
        return;
    if (status == SLUICE_OK) {
        signature_claim_make(self->job.client->map, lambda_job__signed_as(self), self->signature, &claim);
        status = signature_admit(&claim, self->sha256, &why);
    }
    if (status != SLUICE_OK && change__renew(&self->change, &self->job, upload_go))
        return;
    if (status != SLUICE_OK) {
        job__fail(&self->job, status, why);
        return;
    }
    if (self->unchecked)
        lambda_settings__respond(self);
    else if (self->dry_run || !pinning__resolve(&self->pinning, &self->job, self->permissions, upload_go))
        choose_validator(self);
}

static void upload_go(struct job *job)
{
    lambda_job__validate((struct lambda_job *)job);
}

/* An older map could lack a setting that another client has just made, and the upload would drop it. */
static void upload_begin(struct job *job)
{
    struct lambda_job *self = (struct lambda_job *)job;
    if (change__renew(&self->change, job, upload_begin))
        return;
    if (lambda_job__take_manifest(self, self->manifest_json))
        lambda_job__validate(self);
    else
        lambda_inherit__explain(self);
}

void sluice_lambda_upload(struct sluice_client *client, const struct sluice_lambda_upload *request, sluice_done done,
                          void *arg)
{
    if (lambda_object__upload(client, request, done, arg))
        return;
    struct lambda_job *self =
        lambda_job__create(client, &request->call, request->name == NULL ? "" : request->name, done, arg);
    if (self == NULL)
        return;
    if (request->file == NULL || request->file_size == 0 || request->file_size > WIRE_VALUE_BYTES_MAX) {
        job__refuse(&self->job, request->file_size > WIRE_VALUE_BYTES_MAX ? SLUICE_TOO_LARGE : SLUICE_INVALID,
                    "an upload needs a file of at most 64 MiB, or an \"object\" in its manifest");
        return;
    }
    self->file = sluice_value_ref(request->file);
    self->file_size = request->file_size;
    self->manifest_json = strdup(request->manifest_json != NULL ? request->manifest_json : "{}");
    if (self->manifest_json == NULL || !lambda_job__hash_file(self)) {
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
        return;
    }
    job__later(&self->job, upload_begin);
}
