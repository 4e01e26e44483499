/* One step of a delete by prefix: lists the next keys at one time, then deletes each on condition that the listed
 * version is still its latest. Nothing is kept between steps, so any client can take the next one. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/sluice_removal.h"
#include "client/objects/objects__.h"
#include "core/base/text.h"

#define IN_FLIGHT_MAX 64U /* deletes: enough to share group commits, few enough to leave room for other calls */

enum fate { FATE_OPEN, FATE_DELETED, FATE_CHANGED, FATE_ABSENT };

struct target {
    struct delete_job *owner;
    struct job *write; /* NULL: none is in flight */
    char *key;
    size_t key_size;
    uint64_t version, epoch;
    enum fate fate;
};

struct delete_job {
    struct job job;
    struct cut cut;
    struct scan scan;
    uint32_t *shards;
    size_t shard_count;
    struct target *targets;
    uint32_t limit, count, started, in_flight;
    uint64_t last_start_ns; /* monotonic */
    bool dry_run, more;
    enum sluice_status failure; /* of the first delete that failed; job.detail has its message */
    size_t prefix_size, after_size;
    char prefix[WIRE_KEY_BYTES_MAX], after[WIRE_KEY_BYTES_MAX + 1];
};

static void delete_deinit(struct job *job)
{
    struct delete_job *self = (struct delete_job *)job;
    cut__deinit(&self->cut);
    scan__deinit(&self->scan);
    for (uint32_t i = 0; i < self->count; i++) {
        if (self->targets[i].write != NULL)
            self->targets[i].write->done = job__nothing;
        free(self->targets[i].key);
    }
    free(self->targets);
    free(self->shards);
}

static enum sluice_status delete_closed(const struct job *job)
{
    return ((const struct delete_job *)job)->started > 0 ? SLUICE_OUTCOME_UNKNOWN : SLUICE_UNAVAILABLE;
}

/* --- The answer --- */

static json_t *keys_with(const struct delete_job *self, enum fate fate)
{
    json_t *keys = json_array();
    for (uint32_t i = 0; keys != NULL && i < self->count; i++) {
        const struct target *target = &self->targets[i];
        if (target->fate == fate && json_array_append_new(keys, json_stringn(target->key, target->key_size)) != 0) {
            json_decref(keys);
            return NULL;
        }
    }
    return keys;
}

static void answer(struct delete_job *self)
{
    uint32_t settled = 0, deleted = 0;
    while (settled < self->count && self->targets[settled].fate != FATE_OPEN)
        settled++;
    for (uint32_t i = 0; i < self->count; i++)
        deleted += self->targets[i].fate == FATE_DELETED;
    if (self->failure != SLUICE_OK && deleted == 0) {
        job__fail(&self->job, self->failure, self->job.detail);
        return;
    }
    bool more = self->more || settled < self->count;
    const char *next = settled == 0 ? self->after : self->targets[settled - 1].key;
    job__answer_document(&self->job, json_pack("{s:o, s:o, s:b, s:s*}", "deleted", keys_with(self, FATE_DELETED),
                                               "changed", keys_with(self, FATE_CHANGED), "more", more, "next",
                                               more && next[0] != '\0' ? next : NULL));
}

/* --- Deleting --- */

static void delete_more(struct delete_job *self);

static void note_failure(struct delete_job *self, enum sluice_status status, const char *detail)
{
    if (self->failure != SLUICE_OK)
        return;
    self->failure = status;
    (void)snprintf(self->job.detail, sizeof(self->job.detail), "%s", detail);
}

static void deleted(void *arg, const struct sluice_answer *reply)
{
    struct target *target = arg;
    struct delete_job *self = target->owner;
    target->write = NULL;
    self->in_flight--;
    if (reply->status == SLUICE_OK)
        target->fate = FATE_DELETED;
    else if (reply->status == SLUICE_CONDITION_FAILED)
        target->fate = reply->object_count > 0 ? FATE_CHANGED : FATE_ABSENT;
    else
        note_failure(self, reply->status, reply->detail);
    delete_more(self);
}

static void delete_more(struct delete_job *self)
{
    while (self->failure == SLUICE_OK && self->started < self->count && self->in_flight < IN_FLIGHT_MAX) {
        struct target *target = &self->targets[self->started];
        const struct sluice_operation operation = {.kind = SLUICE_DELETE,
                                                   .key = target->key,
                                                   .key_size = target->key_size,
                                                   .if_match = true,
                                                   .if_version = target->version,
                                                   .if_epoch = target->epoch};
        const struct sluice_write write = {
            .call = {.timeout_ms = (uint32_t)(job__left_ns(&self->job) / NS_PER_MS) + 1, .admin = self->job.admin},
            .operations = &operation,
            .operation_count = 1};
        /* A delete that runs into the deadline has an unknown outcome, so a slow step ends early. */
        if (self->started > 0 && clock_monotonic_ns() > self->last_start_ns)
            break;
        target->write = write__start(self->job.client, &write, deleted, target);
        if (target->write == NULL) {
            note_failure(self, SLUICE_BUSY, "the client has too many calls in flight, or no memory; try again");
            break;
        }
        self->started++;
        self->in_flight++;
    }
    if (self->in_flight == 0)
        answer(self);
}

/* --- Listing --- */

static bool take(struct delete_job *self, const struct scan_shard *shard)
{
    struct sluice_object object;
    record__object(&shard->view, false, NULL, &object);
    history__label(self->job.client->map, &object, false);
    char *key = text__dup(object.key, object.key_size);
    if (key == NULL)
        return false;
    self->targets[self->count++] = (struct target){.owner = self,
                                                   .key = key,
                                                   .key_size = object.key_size,
                                                   .version = object.version,
                                                   .epoch = object.epoch,
                                                   .fate = self->dry_run ? FATE_DELETED : FATE_OPEN};
    return true;
}

static void listed(struct job *job)
{
    struct delete_job *self = (struct delete_job *)job;
    scan__deinit(&self->scan);
    self->scan = (struct scan){0};
    if (self->dry_run)
        answer(self);
    else
        delete_more(self);
}

static void merge(struct scan *scan)
{
    struct delete_job *self = LIST__OF(scan, struct delete_job, scan);
    while (scan__is_ready(scan)) {
        struct scan_shard *first = scan__first(scan);
        if (scan->broken) {
            job__fail(&self->job, SLUICE_INTERNAL, "a node's response cannot be read; nothing was deleted");
            return;
        }
        if (first == NULL || self->count == self->limit) {
            self->more = first != NULL;
            listed(&self->job);
            return;
        }
        if (!take(self, first)) {
            job__fail(&self->job, SLUICE_MEMORY, "no memory; nothing was deleted");
            return;
        }
        scan__next(first);
    }
}

static void go(struct job *job);

static void scan_failed(struct scan *scan, const struct reply *reply)
{
    struct delete_job *self = LIST__OF(scan, struct delete_job, scan);
    if (!cut__expired(&self->cut, &self->job, reply, &self->shards, &self->shard_count)) {
        job__fail_reply(&self->job, reply);
        return;
    }
    scan__deinit(scan);
    while (self->count > 0)
        free(self->targets[--self->count].key);
    go(&self->job);
}

static void cut_known(struct cut *cut, const struct reply *failed)
{
    struct delete_job *self = LIST__OF(cut, struct delete_job, cut);
    const struct slice prefix = {self->prefix, self->prefix_size}, after = {self->after, self->after_size};
    if (failed != NULL) {
        job__fail_reply(&self->job, failed);
        return;
    }
    if (cut__outdated_shards(cut, &self->shards, &self->shard_count)) {
        go(&self->job);
        return;
    }
    self->scan = (struct scan){.page_limit = self->limit + 1, .ready = merge, .failed = scan_failed};
    if (!scan__start(&self->scan, &self->job, self->shards, self->shard_count, &prefix, &after, cut->time))
        job__refuse(&self->job, SLUICE_MEMORY, "no memory; nothing was deleted");
}

static void go(struct job *job)
{
    struct delete_job *self = (struct delete_job *)job;
    bool routed =
        route__shards_of_pool(job->client, 0, self->prefix, self->prefix_size, &self->shards, &self->shard_count);
    if (routed && self->shard_count == 0)
        job__refuse(job, SLUICE_UNAVAILABLE, "no live pool can hold such keys; try again");
    else if (!routed || !cut__start(&self->cut, job->client, self->shards, self->shard_count, job->after,
                                    job->deadline_ns, cut_known))
        job__refuse(job, SLUICE_MEMORY, "no memory; nothing was deleted");
}

static const char *request_error(const struct sluice_delete_prefix *request)
{
    if (request->prefix_size == 0)
        return "the prefix is empty, which would delete every object; name a prefix";
    const char *why = query__prefix_error(request->prefix, request->prefix_size);
    if (why != NULL)
        return why;
    if (request->limit > SLUICE_DELETE_PREFIX_LIMIT)
        return "a step deletes at most 1000 keys";
    if (request->after_size > 0 &&
        (text_key_error(request->after, request->after_size) != NULL || request->after_size < request->prefix_size ||
         memcmp(request->after, request->prefix, request->prefix_size) != 0))
        return "\"after\" must be a key under the prefix, such as \"next\" of the previous step";
    return NULL;
}

static void begin(struct delete_job *self, const struct sluice_delete_prefix *request)
{
    const char *why = request_error(request);
    if (why != NULL) {
        job__refuse(&self->job, SLUICE_INVALID, "%s", why);
        return;
    }
    self->job.closed = delete_closed;
    self->last_start_ns = self->job.deadline_ns - job__left_ns(&self->job) / 2;
    self->limit = request->limit == 0 ? SLUICE_DELETE_PREFIX_LIMIT : request->limit;
    self->dry_run = request->dry_run;
    self->prefix_size = request->prefix_size;
    self->after_size = request->after_size;
    memcpy(self->prefix, request->prefix, request->prefix_size);
    if (request->after_size > 0)
        memcpy(self->after, request->after, request->after_size);
    self->targets = calloc(self->limit, sizeof(*self->targets));
    if (self->targets == NULL)
        job__refuse(&self->job, SLUICE_MEMORY, "no memory; nothing was deleted");
    else
        job__later(&self->job, go);
}

void sluice_delete_prefix(struct sluice_client *client, const struct sluice_delete_prefix *request, sluice_done done,
                          void *arg)
{
    struct delete_job *self = job__create(client, sizeof(*self), &request->call, done, arg, delete_deinit);
    if (self != NULL)
        begin(self, request);
}

struct job *delete_prefix__start(struct sluice_client *client, const struct sluice_delete_prefix *request,
                                 sluice_done done, void *arg)
{
    struct delete_job *self = job__create_inner(client, sizeof(*self), &request->call, done, arg, delete_deinit);
    if (self == NULL)
        return NULL;
    begin(self, request);
    return &self->job;
}
