/* From a version to the event that caused it. The log entry of a lambda's effect has the ID of its feed, which is a
 * hash of the lambda and the event's shard, and a sequence number that holds the event's place in that shard's log. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/sluice_cause.h"
#include "client/lambda/cause/cause__.h"
#include "client/lambda/runs/pipeline.h"
#include "core/base/text.h"
#include "protocol/lambda/graph/stages.h"
#include "protocol/lambda/options/permissions.h"

#define EPOCHS_MAX 16U /* the latest of a volatile shard, among which a feed is looked for */

#define EVENT_GONE "Retention or a purge has removed the event."

/* --- The document --- */

void cause__set(struct cause_job *self, const char *name, json_t *value)
{
    self->broken |= json_object_set_new(self->document, name, value) != 0;
}

void cause__explain(struct cause_job *self, const char *sentence)
{
    const char *before = json_string_value(json_object_get(self->document, "reason"));
    if (before == NULL || strstr(before, sentence) == NULL)
        cause__set(self, "reason", before == NULL ? json_string(sentence) : json_sprintf("%s %s", before, sentence));
}

json_t *cause__time(uint64_t time_ns)
{
    return json_sprintf("%llu", (unsigned long long)time_ns);
}

/* A content type can have any bytes, and a prefix can end within a character. */
json_t *cause__text(const char *text, size_t size)
{
    char ascii[WIRE_KEY_BYTES_MAX];
    if (text_utf8_valid(text, size))
        return json_stringn(text, size);
    size_t used = 0;
    for (; used < size && used < sizeof(ascii); used++)
        ascii[used] = (char)((uint8_t)text[used] < 0x80 ? text[used] : '?');
    return json_stringn(ascii, used);
}

json_t *cause__object(const struct sluice_object *object)
{
    return json_pack("{s:s%, s:I, s:o, s:o, s:b, s:I, s:o}", "key", object->key, object->key_size, "version",
                     (json_int_t)object->version, "time_ns", cause__time(object->time_ns), "object_time_ns",
                     cause__time(object->object_time_ns), "deleted", object->deleted, "size", (json_int_t)object->size,
                     "content_type", cause__text(object->content_type, object->content_type_size));
}

bool cause__readable(const struct cause_job *self, const char *key, size_t size)
{
    return !wire_key_internal(key, size) && permissions_allow(self->job.grants, PERMISSION_READ, key, size);
}

void cause__finish(struct cause_job *self)
{
    job__answer_document(&self->job, self->broken ? NULL : json_incref(self->document));
}

static void finish_because(struct cause_job *self, const char *sentence)
{
    cause__explain(self, sentence);
    cause__finish(self);
}

/* --- Requests --- */

bool cause__get(struct cause_job *self, const struct query *query,
                void (*done)(struct ask *ask, const struct reply *reply))
{
    free(self->query);
    self->query = query_dup(query);
    if (self->query == NULL) {
        job__fail(&self->job, SLUICE_MEMORY, "no memory for the request");
        return false;
    }
    job__ask_key(&self->job, &self->ask, self->query, done);
    return true;
}

/* `version` 0: the latest. */
static void ask_author(struct cause_job *self, const char *key, size_t size, uint64_t version,
                       void (*done)(struct ask *ask, const struct reply *reply))
{
    const struct query query = {.kind = QUERY_AUTHOR,
                                .key = {key, size},
                                .author = {.by_version = version != 0,
                                           .version = version,
                                           .with_evidence = !self->brief,
                                           .with_copies = !self->brief}};
    if (cause__get(self, &query, done))
        ask__start(&self->ask);
}

/* `object` borrows from the reply. False: the job has failed. */
static bool take_author(struct cause_job *self, const struct reply *reply, struct wire_author *author,
                        struct sluice_object *object)
{
    struct wire_record_view view;
    if (reply->status != SLUICE_OK) {
        job__fail_reply(&self->job, reply);
        return false;
    }
    if (!author_read(reply->body, reply->body_size, author, &view)) {
        job__fail(&self->job, SLUICE_INTERNAL, "the node's response cannot be read");
        return false;
    }
    record__object(&view, false, NULL, object);
    return true;
}

/* --- The event --- */

/* True: the event does not exist any more, and the job has finished. */
static bool finished_without_event(struct cause_job *self, const struct reply *reply)
{
    if (reply->status == SLUICE_GONE || reply->status == SLUICE_NOT_FOUND)
        finish_because(self, EVENT_GONE);
    else if (reply->status == SLUICE_EPOCH_LOST)
        finish_because(self, "The event's volatile pool has lost its memory since.");
    else
        return false;
    return true;
}

static void event_found(struct cause_job *self, const struct sluice_object *event)
{
    if (cause__readable(self, event->key, event->key_size))
        cause__set(self, "event", cause__object(event));
    else
        cause__explain(self, "This token may not read the event.");
    if (self->brief)
        cause__finish(self);
    else
        cause__cut_of_event(self, event->time_ns);
}

static void timer_found(struct cause_job *self)
{
    cause__explain(self, "The run handled a timer, the end of a window or the timeout of a fan-in, not a change.");
    if (self->brief)
        cause__finish(self);
    else if (self->recorded)
        cause__cut_of_event(self, self->head.at);
    else
        cause__cut_of_timer(self);
}

static void replayed_came(struct ask *ask, const struct reply *reply)
{
    struct cause_job *self = ask->owner;
    struct wire_author author;
    struct sluice_object event;
    if (reply->status == SLUICE_TRIGGER_POOL) { /* which has replaced the event's pool */
        finish_because(self, EVENT_GONE);
        return;
    }
    if (finished_without_event(self, reply) || !take_author(self, reply, &author, &event))
        return;
    if (event.time_ns == self->replayed_time)
        event_found(self, &event);
    else /* the key's numbers have started again */
        finish_because(self, EVENT_GONE);
}

static void note_came(struct ask *ask, const struct reply *reply)
{
    struct cause_job *self = ask->owner;
    struct wire_record_view view;
    size_t offset = 0;
    if (finished_without_event(self, reply))
        return;
    if (reply->status != SLUICE_OK) {
        job__fail_reply(&self->job, reply);
        return;
    }
    json_t *note = wire_record_next(reply->body, reply->body_size, &offset, &view) == 1
                       ? json_loadb(view.value, view.record->carried_size, 0, NULL)
                       : NULL;
    const json_t *key = json_object_get(note, "key");
    const json_int_t version = json_integer_value(json_object_get(note, "version"));
    const char *why;
    self->replayed_time = (uint64_t)json_integer_value(json_object_get(note, "time_ns"));
    if (json_object_get(note, "timer_record") != NULL)
        timer_found(self);
    else if (json_is_string(key) && version > 0 &&
             query__check_key(json_string_value(key), json_string_length(key), false, &why) == SLUICE_OK)
        ask_author(self, json_string_value(key), json_string_length(key), (uint64_t)version, replayed_came);
    else
        finish_because(self, "The record of the parked event names no version.");
    json_decref(note);
}

/* A replay's event is the request for it: a version of the parked event's note, which names the real event. */
static void replay_found(struct cause_job *self, const struct sluice_object *note)
{
    cause__set(self, "replayed", json_true());
    struct query query = query_of_latest((struct slice){note->key, note->key_size});
    query.get.by_version = true;
    query.get.version = note->version;
    if (!cause__get(self, &query, note_came))
        return;
    self->ask.flags |= WIRE_FLAG_ADMIN;
    self->ask.target = ASK_SHARD; /* a restore's request is in the shard of its event */
    self->ask.shard = note->shard;
    ask__start(&self->ask);
}

static void event_came(struct ask *ask, const struct reply *reply)
{
    struct cause_job *self = ask->owner;
    struct wire_author author;
    struct sluice_object event;
    if (finished_without_event(self, reply) || !take_author(self, reply, &author, &event))
        return;
    /* A forced recovery can cut off a log, whose revisions are then used again by later writes. */
    if (event.shard < self->job.client->map->recovery.shard && event.time_ns > self->time) {
        finish_because(self, "The event was lost in a forced recovery.");
        return;
    }
    if (self->timer) {
        cause__set(self, "timer", cause__object(&event));
        cause__finish(self);
        return;
    }
    if (wire_key_internal(event.key, event.key_size)) {
        replay_found(self, &event);
        return;
    }
    /* A batch has the number of its last event and the origin of its first. */
    if (!self->recorded)
        self->batch |= (self->author.flags & WIRE_AUTHOR_RUN) != 0 && author.origin.id != self->author.origin.id;
    if (self->batch)
        cause__set(self, "batch", json_true());
    event_found(self, &event);
}

static void find_event(struct cause_job *self, uint32_t shard, uint64_t epoch)
{
    const bool is_member = self->recorded && (self->head.flags & EVIDENCE_MEMBER) != 0;
    const uint64_t event = is_member ? self->head.event : run_sequence_event(self->author.sequence);
    const uint64_t revision = run_event_revision(event);
    const struct query query = {
        .kind = QUERY_AUTHOR,
        .author = {.revision = revision, .operation = (uint16_t)(event - run_event(revision, 0)), .epoch = epoch}};
    if (!cause__get(self, &query, event_came))
        return;
    self->ask.target = ASK_SHARD;
    self->ask.shard = shard;
    ask__start(&self->ask);
}

static void find_recorded_event(struct cause_job *self)
{
    const struct evidence_head *head = &self->head;
    self->batch = (head->flags & EVIDENCE_BATCH) != 0;
    if ((head->flags & EVIDENCE_REPLAY) != 0)
        cause__set(self, "replayed", json_true());
    if ((head->flags & EVIDENCE_TIMER) != 0) {
        timer_found(self);
    } else if ((head->flags & EVIDENCE_TRIGGER) != 0) {
        cause__explain(self, "The event came from a trigger pool, which stores nothing.");
        cause__cut_of_event(self, head->at);
    } else if (map_shard_find(self->job.client->map, (uint32_t)head->shard) == NULL) {
        finish_because(self, "The event's pool has been removed since.");
    } else {
        find_event(self, (uint32_t)head->shard, head->epoch);
    }
}

/* --- The lambda --- */

struct source {
    const struct map_lambda *lambda;
    const struct map_shard *shard;
    uint64_t epoch;
};

static bool find_shard(const struct map *map, const char *cursor, uint64_t feed, struct source *out)
{
    for (size_t i = 0; i < map->shard_count; i++) {
        out->shard = &map->shards[i];
        for (out->epoch = out->shard->epoch; out->epoch > 0 && out->shard->epoch - out->epoch < EPOCHS_MAX;
             out->epoch--)
            if (author_feed(cursor, out->shard->id, out->epoch) == feed)
                return true;
    }
    return false;
}

static bool find_source(const struct map *map, uint64_t feed, struct source *out)
{
    char backfill[MAP_LAMBDA_NAME_BYTES_MAX + 1];
    for (size_t i = 0; i < map->lambda_count; i++) {
        const struct map_lambda *lambda = out->lambda = &map->lambdas[i];
        map_lambda_cursor(lambda, NULL, backfill);
        if (find_shard(map, map_lambda_first_name(lambda), feed, out) ||
            (lambda->from_ns != 0 && find_shard(map, backfill, feed, out)))
            return true;
        map_lambda_cursor(lambda, &lambda->background, backfill);
        if (lambda->background.started_ns != 0 && find_shard(map, backfill, feed, out))
            return true;
    }
    return false;
}

/* `lambda` is the one that has the name now, or NULL. An earlier one of that name may have been another team's. */
static bool name_lambda(struct cause_job *self, const struct map_lambda *lambda)
{
    const json_t *grants = self->job.grants;
    const bool named =
        grants == NULL || (lambda != NULL && grants_own_lambda(grants, lambda) && self->time > lambda->registered_ns);
    if (named)
        cause__set(self, "lambda", cause__text(self->lambda, strlen(self->lambda)));
    return named;
}

/* The feed leads to the lambda's present name, also after a rename. */
static void find_lambda(struct job *job)
{
    struct cause_job *self = (struct cause_job *)job;
    const struct map *map = job->client->map;
    struct source source;
    const bool has_source = find_source(map, self->author.client, &source);
    if (has_source) {
        (void)snprintf(self->lambda, sizeof(self->lambda), "%s", source.lambda->name);
    } else if (change__renew(&self->change, job, find_lambda)) {
        return;
    } else if (self->recorded) {
        (void)snprintf(self->lambda, sizeof(self->lambda), "%.*s", (int)self->head.name_size, self->head.name);
    } else {
        finish_because(self, "The event came from a trigger pool, which stores nothing, or the lambda, its backfill "
                             "or the event's pool has been removed since.");
        return;
    }
    const bool named = name_lambda(self, map_lambda_find(map, self->lambda));
    if (self->recorded || !has_source) {
        cause__describe_run(self, named, find_recorded_event);
        return;
    }
    self->timer = strcmp(map->pools[source.shard->pool].prefix, RUN_STATE_POOL) == 0;
    if (self->brief && !self->timer && self->author.origin.hops <= 1)
        cause__finish(self);
    else if (self->timer && !self->brief)
        timer_found(self);
    else
        find_event(self, source.shard->id, source.epoch);
}

/* --- The result --- */

static void lambda_wrote(struct cause_job *self)
{
    const struct run_origin *origin = &self->author.origin;
    const bool early = (self->author.flags & WIRE_AUTHOR_RUN) == 0;
    self->batch = (self->author.flags & WIRE_AUTHOR_BATCH) != 0;
    cause__set(self, "written_by", json_string("lambda"));
    cause__set(self, "lambda", json_null());
    cause__set(self, "event", json_null());
    cause__set(self, "origin",
               early ? json_null()
                     : json_pack("{s:o, s:o}", "time_ns", cause__time(origin->time), "object_time_ns",
                                 cause__time(origin->object_time)));
    cause__set(self, "hops", early ? json_null() : json_integer(origin->hops));
    cause__set(self, "cut", json_null());
    cause__set(self, "run", json_null());
    if (early)
        cause__explain(self, "The run is from an early release, which recorded neither its origin nor its hops.");
    find_lambda(&self->job);
}

static void finish_unknown(struct cause_job *self, const char *sentence)
{
    cause__set(self, "written_by", json_string("unknown"));
    finish_because(self, sentence);
}

static void finish_without_original(struct cause_job *self)
{
    cause__set(self, "copy_of", json_null());
    finish_unknown(self, "The store has copied an earlier version, which retention or a purge has removed since.");
}

static bool is_output(const struct cause_job *self)
{
    const struct map *map = self->job.client->map;
    for (size_t i = 0; i < map->lambda_count; i++)
        if (outputs_cover(map->lambdas[i].outputs, self->job.name, strlen(self->job.name)))
            return true;
    return false;
}

/* A copy that the store has made after an import or a withdrawal has the cause of its original. */
static void result_came(struct ask *ask, const struct reply *reply)
{
    struct cause_job *self = ask->owner;
    struct sluice_object object;
    const bool is_original = json_object_get(self->document, "object") != NULL;
    if (is_original && (reply->status == SLUICE_GONE || reply->status == SLUICE_NOT_FOUND)) {
        finish_without_original(self);
        return;
    }
    if (!take_author(self, reply, &self->author, &object))
        return;
    self->time = object.time_ns;
    const uint8_t *evidence = author_evidence(reply->body);
    struct evidence_reader reader;
    self->recorded = evidence != NULL &&
                     evidence_open(&reader, memcpy(self->evidence, evidence, evidence_size(evidence)), &self->head);
    cause__set(self, is_original ? "copy_of" : "object", cause__object(&object));
    if (object.restored) {
        finish_unknown(self, "The version was restored from a backup, which does not record who wrote it.");
    } else if ((self->author.flags & WIRE_AUTHOR_COPY) != 0) {
        if (self->author.sequence != 0 && self->author.sequence < object.version)
            ask_author(self, self->job.name, strlen(self->job.name), self->author.sequence, result_came);
        else
            finish_without_original(self);
    } else if ((self->author.flags & WIRE_AUTHOR_WITHDRAWAL) != 0 && is_output(self)) {
        finish_unknown(self, "The version records that a replacing backfill or a client has withdrawn results.");
    } else if ((self->author.flags & (WIRE_AUTHOR_RUN | WIRE_AUTHOR_EARLY_RUN)) != 0) {
        lambda_wrote(self);
    } else {
        cause__set(self, "written_by",
                   json_string((self->author.flags & WIRE_AUTHOR_EXPIRY) != 0 ? "expiry" : "client"));
        cause__finish(self);
    }
}

static void begin(struct job *job)
{
    struct cause_job *self = (struct cause_job *)job;
    ask_author(self, job->name, strlen(job->name), self->version, result_came);
}

static void cause_deinit(struct job *job)
{
    struct cause_job *self = (struct cause_job *)job;
    if (self->range != NULL)
        self->range->done = job__nothing;
    timer__stop(&job->client->timers, &self->limit);
    ask__cancel(&self->ask);
    cause__run_deinit(self);
    change__deinit(&self->change);
    free(self->query);
    json_decref(self->also);
    json_decref(self->document);
}

static void start(struct sluice_client *client, const struct sluice_call *call, const char *key, size_t key_size,
                  uint64_t version, bool brief, sluice_done done, void *arg)
{
    struct cause_job *self = job__create(client, sizeof(*self), call, done, arg, cause_deinit);
    if (self == NULL)
        return;
    const char *why;
    enum sluice_status status = query__check_key(key, key_size, false, &why);
    if (status != SLUICE_OK) {
        job__refuse(&self->job, status, "%s", why);
        return;
    }
    self->job.name = text__dup(key, key_size);
    self->version = version;
    self->brief = brief;
    self->document = json_object();
    if (self->job.name == NULL || self->document == NULL)
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
    else
        job__later(&self->job, begin);
}

void sluice_cause(struct sluice_client *client, const struct sluice_call *call, const char *key, size_t key_size,
                  uint64_t version, sluice_done done, void *arg)
{
    start(client, call, key, key_size, version, false, done, arg);
}

void sluice__writer(struct sluice_client *client, const struct sluice_call *call, const char *key, uint64_t version,
                    sluice_done done, void *arg)
{
    start(client, call, key, strlen(key), version, true, done, arg);
}
