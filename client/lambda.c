/* Lambdas: an upload is tried on a node first, kept as an object, then named in the map, which is what makes nodes load
 * it. */
#include <jansson.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/client__.h"
#include "client/lambda_bundle__.h"
#include "client/lambda_object__.h"
#include "protocol/bundle.h"
#include "protocol/signature.h"

#define SETTLE_NS       (2 * NS_PER_S) /* so long an upload waits until the nodes have loaded it */
#define SETTLE_EVERY_NS (50 * NS_PER_MS)
#define PARKED_MS       2000u /* so long a status waits for what is parked */

struct lambda_job {
    struct job job;
    struct change change;
    struct gather gather;
    struct ask check;
    struct image image; /* the file, where it is there already */
    struct job *put;    /* the write of the object, while it is under way */
    struct job *notes;  /* what is parked is being read */
    struct timer again;
    char *check_body; /* u32 size of the configuration, the configuration, the signature, the limits */
    json_t *config;   /* its text */
    json_t *watches;
    json_t *overrides; /* of the manifest of `made_of`; NULL: none */
    struct lambda_options options;
    uint64_t from_ns;  /* 0: no backfill */
    char identity[24]; /* in decimal, from a backup; "": the map chooses it */
    char placement[32];
    char isolation[32];                       /* "": as the nodes have it */
    char order[32];                           /* of events; "": a canary's, as with the version in service */
    char signature[SIGNATURE_TEXT_BYTES + 1]; /* "": none */
    char *made_of;                            /* the lambda whose file it is; NULL: the file came with the call */
    char *reconfig; /* the configuration that it is given then; NULL: that lambda becomes what it was before */
    uint64_t made_of_version;
    bool beside;    /* its file is no longer where it was uploaded to */
    uint32_t share; /* as a canary, of the keys; 0: it is none */
    bool idle;      /* kept for graphs: it is loaded on trial, but neither initialised nor run */
    bool unnamed;   /* the map is not changed: the answer is the change */
    char *crashed;  /* how `version` has */
    struct sluice_value *file;
    struct sluice_value *former; /* of the version in service, while a canary comes */
    size_t file_size;
    char sha256[65];
    uint64_t version;
    uint64_t settled_by_ns;
    uint64_t checked_ns; /* when validation began, and then how long it took */
    json_t *warning;     /* of the node that validated it; NULL: none */
};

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
    change__deinit(&self->change);
    gather__deinit(&self->gather);
    json_decref(self->config);
    json_decref(self->watches);
    json_decref(self->overrides);
    json_decref(self->warning);
    sluice_value_unref(self->file);
    sluice_value_unref(self->former);
    free(self->check_body);
    free(self->made_of);
    free(self->crashed);
    free(self->reconfig);
}

static struct lambda_job *lambda_create(struct sluice_client *client, const struct sluice_call *call, const char *name,
                                        sluice_done done, void *arg)
{
    struct lambda_job *self = job__create_named(client, sizeof(*self), call, name, done, arg, lambda_deinit);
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
        parked__show(document, lambda, notes);
    return document;
}

static void notes_known(void *arg, const struct sluice_answer *notes)
{
    struct lambda_job *self = arg;
    self->notes = NULL;
    const struct map *map = self->job.client->map;
    if (self->job.name != NULL) {
        const struct map_lambda *lambda = map_lambda_find(map, self->job.name);
        if (lambda == NULL)
            job__fail(&self->job, SLUICE_NOT_FOUND, "there is no such lambda");
        else
            job__answer_document(&self->job, whole_json(self, lambda, notes));
        return;
    }
    json_t *list = json_array();
    for (size_t i = 0; i < map->lambda_count; i++)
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

static void gather_statuses(struct lambda_job *self, void (*done)(struct gather *gather))
{
    size_t size = self->job.name == NULL ? 0 : strlen(self->job.name);
    self->gather.prompt = true;
    if (!gather__start(&self->gather, &self->job, WIRE_LAMBDA_STATUS, self->job.name, size, done))
        job__fail(&self->job, SLUICE_MEMORY, "no memory for the request");
}

static void get_go(struct job *job)
{
    struct lambda_job *self = (struct lambda_job *)job;
    bool missing = self->job.name != NULL && map_lambda_find(job->client->map, self->job.name) == NULL;
    if (missing && change__renew(&self->change, job, get_go))
        return;
    if (missing)
        job__fail(job, SLUICE_NOT_FOUND, "there is no such lambda");
    else
        gather_statuses(self, statuses_known);
}

void sluice_lambda_get(struct sluice_client *client, const struct sluice_call *call, const char *name, sluice_done done,
                       void *arg)
{
    struct lambda_job *self = lambda_create(client, call, name, done, arg);
    if (self != NULL)
        job__later(&self->job, get_go);
}

/* --- Delete, enable, disable --- */

static void changed_shows(struct job *job)
{
    struct lambda_job *self = (struct lambda_job *)job;
    const struct map_lambda *lambda = map_lambda_find(job->client->map, self->job.name);
    job__answer_document(job, lambda == NULL ? json_pack("{s:s, s:b}", "name", self->job.name, "deleted", 1)
                                             : json_pack("{s:s, s:I, s:s, s:b}", "name", self->job.name, "version",
                                                         (json_int_t)lambda->version, "sha256", lambda->sha256,
                                                         "enabled", lambda->enabled ? 1 : 0));
}

static void changed(struct ask *ask, const struct reply *reply)
{
    struct lambda_job *self = ask->owner;
    if (reply->status == SLUICE_OK)
        job__when_changed(&self->job, changed_shows);
    else if (change__was_done(&self->change, reply))
        changed_shows(&self->job);
    else
        job__fail_reply(&self->job, reply);
}

static void send_change(struct lambda_job *self, json_t *document)
{
    if (!change__send(&self->change, &self->job, document, changed))
        job__fail(&self->job, SLUICE_MEMORY, "no memory; nothing was changed");
}

static void delete_lambda(struct job *job, bool force, void (*go)(struct job *job))
{
    struct lambda_job *self = (struct lambda_job *)job;
    self->change.there = map_lambda_find(job->client->map, job->name) != NULL;
    if (self->change.there || !change__renew(&self->change, job, go))
        send_change(self, json_pack("{s:s, s:s, s:o*}", "change", "lambda_delete", "name", job->name, "force",
                                    force ? json_true() : NULL));
}

static void delete_go(struct job *job)
{
    delete_lambda(job, false, delete_go);
}

static void delete_forced_go(struct job *job)
{
    delete_lambda(job, true, delete_forced_go);
}

void sluice_lambda_delete(struct sluice_client *client, const struct sluice_call *call, const char *name, bool force,
                          sluice_done done, void *arg)
{
    struct lambda_job *self = lambda_create(client, call, name, done, arg);
    if (self != NULL)
        job__later(&self->job, force ? delete_forced_go : delete_go);
}

static void enable_go(struct job *job)
{
    struct lambda_job *self = (struct lambda_job *)job;
    send_change(self, json_pack("{s:s, s:s, s:b}", "change", "lambda_enable", "name", self->job.name, "enabled", 1));
}

static void disable_go(struct job *job)
{
    struct lambda_job *self = (struct lambda_job *)job;
    send_change(self, json_pack("{s:s, s:s, s:b}", "change", "lambda_enable", "name", self->job.name, "enabled", 0));
}

static void crashed_go(struct job *job)
{
    struct lambda_job *self = (struct lambda_job *)job;
    send_change(self, json_pack("{s:s, s:s, s:b, s:I, s:s}", "change", "lambda_enable", "name", self->job.name,
                                "enabled", 0, "version", (json_int_t)self->version, "crashed", self->crashed));
}

void sluice__lambda_crashed(struct sluice_client *client, const struct sluice_call *call, const char *name,
                            uint64_t version, const char *words, sluice_done done, void *arg)
{
    struct lambda_job *self = lambda_create(client, call, name, done, arg);
    if (self == NULL)
        return;
    self->version = version;
    self->crashed = strdup(words);
    if (self->crashed == NULL)
        job__refuse(&self->job, SLUICE_MEMORY, "no memory; nothing was changed");
    else
        job__later(&self->job, crashed_go);
}

/* --- Upload --- */

static void uploaded_answer(struct lambda_job *self, const char *state)
{
    job__answer_document(&self->job, json_pack("{s:s, s:I, s:s, s:s, s:O*}", "name", self->job.name, "version",
                                               (json_int_t)self->version, "sha256", self->sha256, "state", state,
                                               "warning", self->warning));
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
    const char *state = NULL;
    for (size_t i = 0; i < gather->count; i++) {
        const json_t *entry = lambda__entry(&gather->nodes[i], self->job.name);
        if (gather->nodes[i].json == NULL)
            continue;
        const char *its = upload_state(self, entry);
        state = state == NULL ? its : lambda__worse_state(state, its);
    }
    bool settled = state != NULL && strcmp(state, "loading") != 0;
    uint64_t now = clock_monotonic_ns();
    if (settled || now >= self->settled_by_ns)
        uploaded_answer(self, state == NULL ? "loading" : state);
    else
        timer__set(&client->timers, &self->again, now + SETTLE_EVERY_NS);
}

static void settle_again(struct timer *timer)
{
    gather_statuses(LIST__OF(timer, struct lambda_job, again), settling);
}

static bool is_bundle(const struct lambda_job *self)
{
    return bundle_is(sluice_value_data(self->file), self->file_size);
}

static void named_shows(struct job *job)
{
    struct lambda_job *self = (struct lambda_job *)job;
    if (upload_find(self) == NULL) {
        job__fail(job, SLUICE_CONFLICT, "the lambda was removed by somebody else meanwhile");
        return;
    }
    /* The nodes take about as long to load it as the validation did. */
    uint64_t load_ns = self->options.limits.load_timeout_ms != 0 || is_bundle(self) ? 2 * self->checked_ns : 0;
    uint64_t by = clock_monotonic_ns() + SETTLE_NS + load_ns;
    self->settled_by_ns = by < job->deadline_ns ? by : job->deadline_ns - NS_PER_MS;
    gather_statuses(self, settling);
}

static void conflict_shows(struct job *job)
{
    struct lambda_job *self = (struct lambda_job *)job;
    const struct map_lambda *lambda = upload_find(self);
    if (lambda != NULL && lambda->version == self->version && strcmp(lambda->sha256, self->sha256) == 0)
        named_shows(job);
    else
        job__fail(job, SLUICE_CONFLICT, "another version of this lambda was uploaded meanwhile; upload it again");
}

static void named(struct ask *ask, const struct reply *reply)
{
    struct lambda_job *self = ask->owner;
    if (reply->status == SLUICE_OK)
        job__when_changed(&self->job, named_shows);
    else if (reply->status == SLUICE_CONFLICT && ask->maybe_applied)
        /* Perhaps it is our own first attempt that is in the way. */
        job__when_changed(&self->job, conflict_shows);
    else
        job__fail_reply(&self->job, reply);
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
    if (json_object_set(document, "config", self->config) != 0 ||
        json_object_set(document, "watches", self->watches) != 0 ||
        !lambda_options_write(&self->options, again, document) ||
        (self->from_ns != 0 &&
         json_object_set_new(document, "from", json_sprintf("%llu", (unsigned long long)self->from_ns)) != 0) ||
        (self->identity[0] != '\0' && json_object_set_new(document, "identity", json_string(self->identity)) != 0) ||
        (self->idle && json_object_set_new(document, "enabled", json_false()) != 0) ||
        (self->share != 0 && json_object_set_new(document, "share", json_integer(self->share)) != 0) ||
        (self->signature[0] != '\0' && json_object_set_new(document, "signature", json_string(self->signature)) != 0) ||
        (again && json_object_set_new(document, "after", json_integer((json_int_t)self->made_of_version)) != 0)) {
        json_decref(document);
        document = NULL;
    }
    if (self->unnamed) {
        job__answer_document(&self->job, document);
        return;
    }
    if (!change__send(&self->change, &self->job, document, named))
        job__fail(&self->job, SLUICE_MEMORY, "no memory; the lambda before stays in service");
}

static void put_file(struct lambda_job *self, const char *beside, struct sluice_value *file, size_t size,
                     sluice_done done)
{
    char key[sizeof(LAMBDA__KEY_PREFIX) + MAP_LAMBDA_NAME_BYTES_MAX + sizeof(LAMBDA__IN_SERVICE)];
    uint64_t now = clock_monotonic_ns();
    uint64_t left_ms = self->job.deadline_ns > now ? (self->job.deadline_ns - now) / NS_PER_MS : 0;
    snprintf(key, sizeof(key), LAMBDA__KEY_PREFIX "%s%s", self->job.name, beside);
    const struct sluice_operation operation = {
        .kind = SLUICE_PUT,
        .key = key,
        .key_size = strlen(key),
        .content_type = "application/x-sharedlib",
        .content_type_size = strlen("application/x-sharedlib"),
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
        job__fail(&self->job, SLUICE_BUSY, "too much is in flight; the lambda before stays in service, try again");
}

static void keep(struct lambda_job *self)
{
    put_file(self, "", self->file, self->file_size, kept);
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

static void former_fetched(struct image *image, const struct reply *failed, struct sluice_value *file, size_t size)
{
    struct lambda_job *self = LIST__OF(image, struct lambda_job, image);
    self->former = file;
    if (failed == NULL)
        put_file(self, LAMBDA__IN_SERVICE, file, size, former_kept);
    else if (failed->status == SLUICE_CONFLICT)
        keep(self); /* gone: then it was put there when an earlier canary came */
    else
        job__fail_reply(&self->job, failed);
}

/* A pool's retention never drops the newest version of an object, which will be the canary's file. So that of the
 * version in service is put beside it first, for nodes that have yet to load it. */
static void keep_both(struct lambda_job *self)
{
    const struct map_lambda *lambda = map_lambda_find(self->job.client->map, self->job.name);
    if (lambda == NULL)
        job__fail(&self->job, SLUICE_CONFLICT, "the lambda was removed by somebody else meanwhile");
    else if (!image__fetch(&self->image, &self->job, self->job.name, lambda->version, former_fetched))
        job__fail(&self->job, SLUICE_MEMORY, "no memory; the lambda before stays in service");
}

/* What it registers that not all nodes know yet, as a message; NULL: nothing. */
static const char *is_ahead(const struct lambda_job *self)
{
    const json_t *watch;
    size_t i;
    uint32_t level = self->job.client->map->level;
    json_array_foreach(self->watches, i, watch)
    {
        json_int_t kind = json_integer_value(json_object_get(watch, "kind"));
        if (kind == MAP_WATCH_DELTAS && level < MAP_LEVEL_DELTAS)
            return "delta codecs are offered once all nodes run a release that knows them";
        if (kind == MAP_WATCH_TIMED && level < MAP_LEVEL_IDENTITY)
            return "timers, windows and fan-in need cluster level 4; finish upgrading the nodes";
        if (kind == MAP_WATCH_TIMED && self->options.batch > 1)
            return "timers, windows and fan-in work on single events; upload this lambda without batch";
    }
    return NULL;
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
        job__fail(&self->job, SLUICE_INTERNAL, "the node's answer cannot be read");
    else if (is_ahead(self) && change__await_nodes(&self->job, upload_go))
        return;
    else if (is_ahead(self))
        job__fail(&self->job, SLUICE_UNPROCESSABLE, is_ahead(self));
    else if (apart && strcmp(self->isolation, "inprocess") == 0)
        job__fail(
            &self->job, SLUICE_UNPROCESSABLE,
            "the nodes run lambdas in processes of their own alone: say \"isolation\":\"process\" or nothing, or start "
            "the nodes with allow-inprocess = yes");
    else if (self->share != 0)
        keep_both(self);
    else
        keep(self);
}

static bool hash_file(struct lambda_job *self)
{
    unsigned char digest[EVP_MAX_MD_SIZE];
    unsigned int size = 0;
    if (EVP_Digest(sluice_value_data(self->file), self->file_size, digest, &size, EVP_sha256(), NULL) != 1) {
        ERR_clear_error();
        return false;
    }
    for (unsigned int i = 0; i < size && 2 * i + 2 < sizeof(self->sha256); i++)
        snprintf(self->sha256 + 2 * i, 3, "%02x", digest[i]);
    return true;
}

static bool take_text(struct lambda_job *self, const json_t *manifest, const char *name, const char *otherwise,
                      char *out, size_t size)
{
    const json_t *value = json_object_get(manifest, name);
    const char *text = value == NULL ? otherwise : json_string_value(value);
    if (text == NULL || strlen(text) >= size) {
        job__refuse(&self->job, SLUICE_INVALID, "the manifest's \"%s\" is a short text", name);
        return false;
    }
    snprintf(out, size, "%s", text);
    return true;
}

static bool take_signature(struct lambda_job *self, const json_t *manifest)
{
    const json_t *value = json_object_get(manifest, "signature");
    const char *text = json_string_value(value);
    if (value == NULL)
        return true;
    if (text == NULL || !signature_text_good(text)) {
        job__refuse(&self->job, SLUICE_INVALID,
                    "the manifest's \"signature\" is the base64 of an Ed25519 signature, %u characters in one line",
                    SIGNATURE_TEXT_BYTES);
        return false;
    }
    memcpy(self->signature, text, SIGNATURE_TEXT_BYTES);
    return true;
}

/* As which lambda the file was signed: a graph's stage runs that of another one. */
static const char *signed_as(const struct lambda_job *self)
{
    return self->made_of != NULL ? self->made_of : self->job.name;
}

static bool has_limits(const struct lambda_job *self)
{
    return memcmp(&self->options.limits, &(struct lambda_limits){0}, sizeof(struct lambda_limits)) != 0;
}

static bool take_config(struct lambda_job *self, const json_t *manifest)
{
    const json_t *config = json_object_get(manifest, "config");
    if (config != NULL && !json_is_object(config)) {
        job__refuse(&self->job, SLUICE_INVALID, "the manifest's \"config\" is a JSON object");
        return false;
    }
    char *text = config == NULL ? text__dup("{}", 2) : json_dumps(config, JSON_COMPACT);
    self->config = text == NULL ? NULL : json_string(text);
    /* Nothing at all says that it is not to be initialised. */
    uint32_t size = text == NULL || self->idle ? 0 : (uint32_t)strlen(text);
    struct wire_signed proof = {0};
    size_t proof_size = self->signature[0] == '\0' ? 0 : sizeof(proof);
    snprintf(proof.name, sizeof(proof.name), "%s", signed_as(self));
    memcpy(proof.signature, self->signature, sizeof(self->signature));
    size_t limits_size = has_limits(self) ? sizeof(self->options.limits) : 0;
    self->check_body = malloc(sizeof(size) + size + proof_size + limits_size);
    if (self->check_body != NULL && text != NULL) {
        memcpy(self->check_body, &size, sizeof(size));
        memcpy(self->check_body + sizeof(size), text, size);
        memcpy(self->check_body + sizeof(size) + size, &proof, proof_size);
        memcpy(self->check_body + sizeof(size) + size + proof_size, &self->options.limits, limits_size);
        self->check.body_size = sizeof(size) + size + proof_size + limits_size;
    }
    free(text);
    if (self->config != NULL && self->check_body != NULL)
        return true;
    job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
    return false;
}

static bool take_canary(struct lambda_job *self, const json_t *manifest)
{
    const json_t *share = json_object_get(manifest, "canary");
    if (share == NULL)
        return true;
    if (!canary__read_share(json_number_value(share), &self->share))
        job__refuse(&self->job, SLUICE_INVALID,
                    "the manifest's \"canary\" is the share of the keys that the new version has, more than 0 and less "
                    "than 1: 0.05 is one key in twenty");
    else if (self->idle)
        job__refuse(&self->job, SLUICE_INVALID, "a canary is put to work at once; leave out \"enabled\"");
    else
        return true;
    return false;
}

bool lambda__read_from(const json_t *value, uint64_t *out)
{
    *out = (uint64_t)json_integer_value(value);
    bool good = json_is_string(value) ? clock_parse(json_string_value(value), json_string_length(value), out)
                                      : json_is_integer(value) && json_integer_value(value) >= 0;
    *out += *out == 0;
    return good;
}

/* Read as nanoseconds, a recent time in a coarser unit lies early in 1970, and would backfill all history. */
static bool has_wrong_unit(uint64_t from_ns)
{
    return from_ns >= 1000000000u && from_ns < 10000000000000000u;
}

/* Only what a backup writes. */
static bool is_identity(const char *text)
{
    char again[24];
    snprintf(again, sizeof(again), "%llu", strtoull(text, NULL, 10));
    return strcmp(again, text) == 0;
}

static bool take_options(struct lambda_job *self, const json_t *manifest)
{
    char error[128];
    const json_t *from = json_object_get(manifest, "from"), *identity = json_object_get(manifest, "identity");
    const char *why = NULL;
    if (!take_text(self, manifest, "identity", "", self->identity, sizeof(self->identity)))
        return false;
    if (!lambda_options_read(&self->options, manifest, error, sizeof(error)))
        why = error;
    else if (identity != NULL && !is_identity(self->identity))
        why = "identity must be a 64-bit number in decimal, as a backup has it";
    else if (from != NULL && !lambda__read_from(from, &self->from_ns))
        why = "from must be a time: RFC 3339, or nanoseconds since 1970";
    else if (from != NULL && has_wrong_unit(self->from_ns))
        why = "from looks like seconds, milliseconds or microseconds; give nanoseconds since 1970 or RFC 3339, or 0 "
              "for all history";
    else if ((from != NULL || identity != NULL) && self->share != 0)
        why = "from and identity cannot be given for a canary, which shares the events and the state of the current "
              "version";
    else if (from != NULL && self->idle)
        why = "from cannot be given for a lambda that runs only in graphs; give it at the vertex";
    else if (from != NULL && strcmp(self->placement, "all") == 0)
        why = "from needs a durable cursor, which the placement \"all\" does not have";
    else if (self->options.batch_ms != 0 && self->options.batch < 2 && !self->idle)
        why = "batch_ms needs a batch of 2 or more";
    else if (self->options.batch > 1 && self->options.cut == LAMBDA_CUT_ORIGIN)
        why = "batch needs the cut \"event\": the events of a batch have different origins, and a run has one cut";
    if (why != NULL)
        job__refuse(&self->job, SLUICE_INVALID, "the manifest's %s", why);
    return why == NULL;
}

static bool take_limits(struct lambda_job *self)
{
    const char *sandboxed = lambda_limits_need_sandbox(&self->options.limits);
    if (sandboxed != NULL && strcmp(self->isolation, "inprocess") == 0) {
        job__refuse(&self->job, SLUICE_INVALID,
                    "the manifest's %s needs the isolation \"process\": an in-process lambda has no sandbox",
                    sandboxed);
        return false;
    }
    if (sandboxed != NULL && self->isolation[0] == '\0')
        (void)snprintf(self->isolation, sizeof(self->isolation), "process");
    self->job.deadline_ns += lambda_options_upload_ns(&self->options);
    return true;
}

static bool take_manifest(struct lambda_job *self, const char *manifest_json)
{
    static const char *const known[] = {"name",    "config",    "placement", "isolation", "order",
                                        "enabled", "signature", "canary",    "from",      "identity"};
    json_error_t where;
    const char *name;
    json_t *value;
    json_t *manifest = json_loads(manifest_json == NULL ? "{}" : manifest_json, JSON_REJECT_DUPLICATES, &where);
    bool good = json_is_object(manifest);
    if (!good)
        job__refuse(&self->job, SLUICE_INVALID, "the manifest is a JSON object: line %d, column %d: %s", where.line,
                    where.column, manifest == NULL ? where.text : "another type came");
    if (good && self->file != NULL)
        good = lambda_bundle__complete(&self->job, sluice_value_data(self->file), self->file_size, manifest);
    json_object_foreach(manifest, name, value)
    {
        size_t i = 0;
        while (i < sizeof(known) / sizeof(known[0]) && strcmp(known[i], name) != 0)
            i++;
        if (good && i == sizeof(known) / sizeof(known[0]) && lambda_option_find(name) == NULL) {
            job__refuse(&self->job, SLUICE_UNPROCESSABLE,
                        "this release knows no \"%.32s\" in a manifest; known are name, config, placement, isolation, "
                        "order, enabled, signature, canary, object, from, " LAMBDA_OPTION_NAMES "%s",
                        name,
                        self->file != NULL && is_bundle(self) ? "; and in " BUNDLE_MANIFEST
                                                                ", entry, exclude, environment and platform"
                                                              : "");
            good = false;
        }
    }
    const json_t *enabled = json_object_get(manifest, "enabled");
    self->idle = json_is_false(enabled);
    if (good && enabled != NULL && !json_is_boolean(enabled)) {
        job__refuse(&self->job, SLUICE_INVALID, "the manifest's \"enabled\" is true or false");
        good = false;
    }
    good = good && take_canary(self, manifest) &&
           take_text(self, manifest, "placement", self->share == 0 ? "leader" : "", self->placement,
                     sizeof(self->placement)) &&
           take_text(self, manifest, "isolation", "", self->isolation, sizeof(self->isolation)) &&
           take_text(self, manifest, "order", self->share == 0 ? "key" : "", self->order, sizeof(self->order)) &&
           take_options(self, manifest) && take_limits(self) && take_signature(self, manifest) &&
           take_config(self, manifest);
    json_decref(manifest);
    return good;
}

/* Nodes judge the signature too, and the map what may come now; who sends what they would refuse is told at once. */
static void try_out(struct lambda_job *self)
{
    struct signature_claim claim;
    char words[256];
    const char *why = words;
    enum sluice_status status =
        map_upload_admit(self->job.client->map, self->job.name, self->share != 0, words, sizeof(words));
    if (status == SLUICE_OK && self->order[0] != '\0')
        status = map_order_admit(self->job.client->map, self->order, words, sizeof(words));
    const char *used = self->from_ns != 0          ? "from"
                       : self->identity[0] != '\0' ? "identity"
                       : is_bundle(self)           ? "a bundle"
                                                   : lambda_options_used(&self->options);
    if (status == SLUICE_OK)
        status = map_option_admit(self->job.client->map, used, words, sizeof(words));
    if (status != SLUICE_OK && self->job.client->map->level < MAP_LEVEL_OPTIONS &&
        change__await_nodes(&self->job, upload_go))
        return;
    if (status == SLUICE_OK) {
        signature_claim_make(self->job.client->map, signed_as(self), self->signature, &claim);
        status = signature_admit(&claim, self->sha256, &why);
    }
    if (status != SLUICE_OK && change__renew(&self->change, &self->job, upload_go))
        return;
    if (status != SLUICE_OK) {
        job__fail(&self->job, status, why);
        return;
    }
    size_t body_size = self->check.body_size;
    job__ask(&self->job, &self->check, WIRE_LAMBDA_CHECK, checked);
    self->check.flags |= WIRE_FLAG_ADMIN | (strcmp(self->isolation, "process") == 0 ? WIRE_FLAG_ISOLATED : 0) |
                         (self->signature[0] != '\0' ? WIRE_FLAG_SIGNED : 0) |
                         (has_limits(self) ? WIRE_FLAG_LIMITS : 0);
    self->checked_ns = clock_monotonic_ns();
    self->check.target = ASK_ANY;
    self->check.body = self->check_body;
    self->check.body_size = body_size;
    self->check.payload = (struct buf *)(void *)self->file;
    self->check.payload_size = (uint32_t)self->file_size;
    ask__start(&self->check);
}

static void upload_go(struct job *job)
{
    try_out((struct lambda_job *)job);
}

void sluice_lambda_upload(struct sluice_client *client, const struct sluice_lambda_upload *request, sluice_done done,
                          void *arg)
{
    if (lambda_object__upload(client, request, done, arg))
        return;
    struct lambda_job *self =
        lambda_create(client, &request->call, request->name == NULL ? "" : request->name, done, arg);
    if (self == NULL)
        return;
    self->again.fire = settle_again;
    if (request->file == NULL || request->file_size == 0 || request->file_size > WIRE_VALUE_BYTES_MAX) {
        job__refuse(&self->job, request->file_size > WIRE_VALUE_BYTES_MAX ? SLUICE_TOO_LARGE : SLUICE_INVALID,
                    "an upload needs a file of at most 64 MiB, or an \"object\" in its manifest");
        return;
    }
    self->file = sluice_value_ref(request->file);
    self->file_size = request->file_size;
    if (!take_manifest(self, request->manifest_json))
        return;
    if (!hash_file(self)) {
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
        return;
    }
    job__later(&self->job, upload_go);
}

/* --- The same file with another configuration, and the version before --- */

static void fetched(struct image *image, const struct reply *failed, struct sluice_value *file, size_t size)
{
    struct lambda_job *self = LIST__OF(image, struct lambda_job, image);
    const struct map_lambda *lambda = map_lambda_find(self->job.client->map, self->made_of);
    bool gone = failed != NULL && failed->status == SLUICE_CONFLICT;
    if (gone && self->reconfig != NULL && !self->beside) { /* retention has dropped it: see keep_both */
        self->beside = true;
        if (!image__fetch(&self->image, &self->job, self->made_of, 0, fetched))
            job__fail(&self->job, SLUICE_MEMORY, "no memory for the request");
        return;
    }
    if (failed != NULL) {
        job__fail_reply(&self->job, failed);
        return;
    }
    self->file = file;
    self->file_size = size;
    if (!hash_file(self))
        job__fail(&self->job, SLUICE_MEMORY, "no memory for the request");
    else if (self->beside && (lambda == NULL || strcmp(self->sha256, lambda->sha256) != 0))
        job__fail(&self->job, SLUICE_CONFLICT, "the file of that lambda is not kept any more; upload it again");
    else
        try_out(self);
}

/* With the version whose file it is for; NULL: there is none before this one, or no memory. */
static json_t *adopted_manifest(const struct lambda_job *self, const struct map_lambda *lambda, uint64_t *version)
{
    *version = lambda->version;
    if (self->reconfig != NULL) {
        json_t *same = json_pack("{s:o, s:s, s:s, s:s*, s:s*}", "config", json_loads(self->reconfig, 0, NULL),
                                 "placement", lambda->placement, "isolation", lambda->isolation, "signature",
                                 lambda->signature, "order", lambda->order);
        if (lambda_options_write(&lambda->options, true, same) &&
            (self->overrides == NULL || json_object_update(same, self->overrides) == 0))
            return same;
        json_decref(same);
        return NULL;
    }
    json_t *before = lambda->before == NULL ? NULL : json_loads(lambda->before, 0, NULL);
    *version = (uint64_t)json_integer_value(json_object_get(before, "version"));
    json_t *manifest =
        json_pack("{s:o, s:O, s:O, s:O, s:O*, s:O*}", "config",
                  json_loads(before == NULL ? "" : json_string_value(json_object_get(before, "config")), 0, NULL),
                  "placement", json_object_get(before, "placement"), "isolation", json_object_get(before, "isolation"),
                  "enabled", json_object_get(before, "enabled"), "signature", json_object_get(before, "signature"),
                  "order", json_object_get(before, "order"));
    struct lambda_options options = {0};
    bool good = lambda_options_read(&options, before, NULL, 0) && lambda_options_write(&options, true, manifest);
    json_decref(before);
    if (good)
        return manifest;
    json_decref(manifest);
    return NULL;
}

static void adopt_go(struct job *job)
{
    struct lambda_job *self = (struct lambda_job *)job;
    if (change__renew(&self->change, job, adopt_go))
        return;
    const struct map_lambda *lambda = map_lambda_find(job->client->map, self->made_of);
    if (lambda == NULL) {
        job__fail(job, SLUICE_NOT_FOUND, "there is no such lambda");
        return;
    }
    if (lambda->image != NULL) {
        job__fail(job, SLUICE_CONFLICT, "it is a stage of a graph; change its configuration there");
        return;
    }
    char words[256];
    if (!self->unnamed &&
        map_upload_admit(job->client->map, self->job.name, false, words, sizeof(words)) != SLUICE_OK) {
        job__fail(job, SLUICE_CONFLICT, words);
        return;
    }
    if (self->reconfig == NULL && lambda->before == NULL) {
        job__fail(job, SLUICE_CONFLICT, "there is no version before this one to go back to");
        return;
    }
    uint64_t version;
    self->made_of_version = lambda->version;
    json_t *manifest = adopted_manifest(self, lambda, &version);
    char *text = manifest == NULL ? NULL : json_dumps(manifest, JSON_COMPACT);
    json_decref(manifest);
    if (text == NULL)
        job__fail(job, SLUICE_MEMORY, "no memory for the request");
    else if (take_manifest(self, text) && !image__fetch(&self->image, job, lambda->name, version, fetched))
        job__refuse(job, SLUICE_MEMORY, "no memory for the request");
    free(text);
}

/* Without a configuration it goes back. */
static bool adopt(struct lambda_job *self, const char *image, const char *config)
{
    self->again.fire = settle_again;
    self->made_of = text__dup(image, strlen(image));
    self->reconfig = config == NULL ? NULL : text__dup(config, strlen(config));
    return self->made_of != NULL && (config == NULL) == (self->reconfig == NULL);
}

void sluice_lambda_configure(struct sluice_client *client, const struct sluice_call *call, const char *name,
                             const char *config_json, sluice_done done, void *arg)
{
    json_error_t where;
    struct lambda_job *self = lambda_create(client, call, name, done, arg);
    if (self == NULL)
        return;
    json_t *config = json_loads(config_json, JSON_REJECT_DUPLICATES, &where);
    if (!json_is_object(config))
        job__refuse(&self->job, SLUICE_INVALID, "a configuration is a JSON object: line %d, column %d: %s", where.line,
                    where.column, config == NULL ? where.text : "another type came");
    else if (!adopt(self, name, config_json))
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
    else
        job__later(&self->job, adopt_go);
    json_decref(config);
}

struct job *lambda__prepare(struct sluice_client *client, const struct sluice_call *call, const char *image,
                            const char *name, const char *config, json_t *overrides, sluice_done done, void *arg)
{
    struct lambda_job *self = lambda_create(client, call, name, job__nothing, NULL);
    if (self == NULL)
        return NULL;
    self->unnamed = true;
    self->overrides = json_incref(overrides);
    if (!adopt(self, image, config)) {
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
        return NULL;
    }
    self->job.done = done;
    self->job.arg = arg;
    job__later(&self->job, adopt_go);
    return &self->job;
}

/* --- By name --- */

void sluice_lambda_action(struct sluice_client *client, const struct sluice_call *call, const char *name,
                          const char *action, sluice_done done, void *arg)
{
    struct lambda_job *self = lambda_create(client, call, name, done, arg);
    if (self == NULL)
        return;
    if (strcmp(action, "enable") == 0)
        job__later(&self->job, enable_go);
    else if (strcmp(action, "disable") == 0)
        job__later(&self->job, disable_go);
    else if (strcmp(action, "rollback") == 0 && adopt(self, name, NULL))
        job__later(&self->job, adopt_go);
    else if (strcmp(action, "rollback") == 0)
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
    else
        job__refuse(&self->job, SLUICE_INVALID,
                    "\"%.32s\" is nothing that can be done to a lambda; enable, disable and rollback are", action);
}
