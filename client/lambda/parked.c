/* Events that lambdas have parked: what the notes in the store say, and asking for them to be handled again or
 * forgotten. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/sluice_removal.h"
#include "client/grants__.h"
#include "client/lambda/backfill/pinning__.h"
#include "client/lambda/lambda__.h"
#include "client/objects/objects__.h"
#include "protocol/lambda/parked.h"
#include "protocol/lambda/parked_retry.h"
#include "protocol/lambda/refusals.h"

#define SHOWN_MAX   1000u  /* with what they say: for one lambda */
#define COUNTED_MAX 10000u /* over all lambdas */
#define WRITES_MAX  16u    /* at a time */

/* An optional member of a record: a skip has begun to delete its values. */
#define SKIPPED "skipped"

/* A replay or a skip waits for the retries that nodes have begun, in so many further passes. */
#define PASSES_MAX    50U
#define PASS_PAUSE_NS (100 * NS_PER_MS)

struct job *parked__list(struct job *job, const char *lambda, uint32_t timeout_ms, const char *cursor, sluice_done done,
                         void *arg)
{
    char prefix[sizeof(PARKED_PREFIX) + MAP_LAMBDA_NAME_BYTES_MAX + 1];
    const struct map_lambda *known = lambda == NULL ? NULL : map_lambda_find(job->client->map, lambda);
    lambda = known != NULL ? map_lambda_first_name(known) : lambda;
    snprintf(prefix, sizeof(prefix), PARKED_PREFIX "%s%s", lambda == NULL ? "" : lambda, lambda == NULL ? "" : "/");
    const struct sluice_list request = {.call = {.timeout_ms = timeout_ms, .admin = true},
                                        .prefix = prefix,
                                        .prefix_size = strlen(prefix),
                                        .limit = lambda == NULL ? COUNTED_MAX : SHOWN_MAX,
                                        .cursor = cursor,
                                        .values = lambda != NULL};
    return list__start(job->client, &request, done, arg);
}

static bool replaying(const struct sluice_object *note, const struct map_lambda *lambda)
{
    return parked_is_replaying(note->content_type, note->content_type_size, note->time_ns, lambda->registered_ns);
}

/* Notes outlast their lambda, so an older one may be another team's. */
static bool visible(const struct job *job, const struct sluice_object *note, const struct map_lambda *lambda)
{
    static const char former[] = "/" PARKED_FORMER;
    const size_t at = strlen(PARKED_PREFIX) + strlen(map_lambda_first_name(lambda)), size = sizeof(former) - 1;
    bool restored_former = note->key_size >= at + size && memcmp(note->key + at, former, size) == 0;
    return job->grants == NULL || (note->time_ns > lambda->registered_ns && !restored_former);
}

static json_t *event_json(const struct sluice_object *note, const struct map_lambda *lambda)
{
    char when[CLOCK_TEXT_BYTES], ns[24];
    json_t *event = json_loadb(note->data == NULL ? "" : note->data, note->data_size, 0, NULL);
    if (!json_is_object(event)) {
        json_decref(event);
        return NULL;
    }
    clock_format_rfc3339(note->time_ns, when);
    snprintf(ns, sizeof(ns), "%llu", (unsigned long long)note->time_ns);
    json_object_del(event, "time_ns");
    json_object_del(event, "origin");
    json_object_del(event, PARKED_SINCE);
    json_object_del(event, "labels");
    json_object_del(event, "outbox");
    json_object_del(event, PARKED_VALUES);
    json_object_del(event, SKIPPED);
    json_object_del(event, "sent");
    json_object_del(event, "timer_record");
    json_object_set_new(event, LAMBDA_PINS, lambda_pins_show(json_object_get(event, LAMBDA_PINS)));
    json_object_set_new(event, "at", json_string(when));
    json_object_set_new(event, "at_ns", json_string(ns));
    json_object_set_new(event, "replaying", json_boolean(replaying(note, lambda)));
    const enum parked_retry retry = parked_retry_of(event, lambda->identity);
    json_object_set_new(event, "retry", json_string(parked_retry_name(retry)));
    if (retry == PARKED_RETRY_AUTOMATIC && !replaying(note, lambda)) {
        clock_format_rfc3339(parked_retry_due(event, note->time_ns), when);
        json_object_set_new(event, "retry_at", json_string(when));
    }
    json_object_del(event, PARKED_SCHEDULE);
    json_object_del(event, PARKED_AUTOMATIC);
    return event;
}

/* Does the listing end before it has passed all notes of the lambda? */
static bool cut_short(const struct map_lambda *lambda, const struct sluice_answer *answer)
{
    char prefix[sizeof(PARKED_PREFIX) + MAP_LAMBDA_NAME_BYTES_MAX + 1];
    if (answer->cursor == NULL)
        return false;
    const struct sluice_object *last = &answer->objects[answer->object_count - 1];
    size_t size = (size_t)snprintf(prefix, sizeof(prefix), PARKED_PREFIX "%s/", map_lambda_first_name(lambda));
    return memcmp(last->key, prefix, last->key_size < size ? last->key_size : size) <= 0;
}

void parked__show(void *document, const struct job *job, const struct map_lambda *lambda,
                  const struct sluice_answer *answer)
{
    size_t name_size = strlen(map_lambda_first_name(lambda)), at = strlen(PARKED_PREFIX);
    json_t *events = json_array();
    json_int_t count = 0;
    bool values = false;
    for (size_t i = 0; i < answer->object_count; i++) {
        const struct sluice_object *note = &answer->objects[i];
        if (note->key_size <= at + name_size || memcmp(note->key + at, map_lambda_first_name(lambda), name_size) != 0 ||
            note->key[at + name_size] != '/' || !visible(job, note, lambda))
            continue;
        count++;
        values = values || note->data != NULL;
        json_t *event = note->data == NULL ? NULL : event_json(note, lambda);
        if (event != NULL)
            json_array_append_new(events, event);
    }
    json_object_set_new(document, "parked", json_integer(count));
    bool more = cut_short(lambda, answer);
    if (more)
        json_object_set_new(document, "parked_more", json_true());
    if (values || (count == 0 && !more))
        json_object_set(document, "parked_events", events);
    json_decref(events);
}

/* --- Replay and skip ------------------------------------------------------------------------------------------------
 */

struct note {
    char *key;
    void *data;
    size_t data_size;
    uint64_t version;
    char *values; /* in a skip, the prefix of its large values, or NULL */
    enum { STEP_PUT, STEP_VALUES, STEP_DELETE } step;
};

struct parked_job;
struct writing {
    struct parked_job *owner;
    struct job *write; /* NULL: free */
    struct note *note;
};

struct parked_job {
    struct job job;
    struct change change; /* none: it asks for the map */
    char *key;            /* NULL: all */
    size_t key_size;
    uint64_t version;
    bool skip;
    struct pinning pinning;
    struct job *reading;
    char *cursor;
    struct note *notes; /* of this page */
    size_t note_count, next;
    struct writing writes[WRITES_MAX];
    unsigned in_flight;
    json_int_t events;           /* done */
    unsigned busy, unrepeatable; /* left alone: they are being replayed, or can't be */
    bool contended;              /* this pass has met a node's retry */
    unsigned passes;             /* that are over */
    struct timer again;
};

static void notes_free(struct parked_job *self)
{
    for (size_t i = 0; i < self->note_count; i++) {
        free(self->notes[i].key);
        free(self->notes[i].data);
        free(self->notes[i].values);
    }
    free(self->notes);
    self->notes = NULL;
    self->note_count = self->next = 0;
}

static void parked_deinit(struct job *job)
{
    struct parked_job *self = (struct parked_job *)job;
    if (self->reading != NULL)
        self->reading->done = job__nothing;
    for (size_t i = 0; i < WRITES_MAX; i++)
        if (self->writes[i].write != NULL)
            self->writes[i].write->done = job__nothing;
    timer__stop(&job->client->timers, &self->again);
    change__deinit(&self->change);
    pinning__deinit(&self->pinning);
    notes_free(self);
    free(self->cursor);
    free(self->key);
}

static uint32_t left_ms(const struct job *job)
{
    uint64_t now = clock_monotonic_ns();
    return job->deadline_ns > now + NS_PER_MS ? (uint32_t)((job->deadline_ns - now) / NS_PER_MS) : 1;
}

static void finish(struct parked_job *self)
{
    if (self->events > 0 || self->key == NULL)
        job__answer_document(&self->job, json_pack("{s:s, s:I, s:o*}", "name", self->job.name, "events", self->events,
                                                   LAMBDA_PINS, lambda_pins_show(self->pinning.pins)));
    else if (self->busy > 0)
        job__fail(&self->job, SLUICE_CONFLICT, "it is being replayed; see the lambda's status for the result");
    else if (self->unrepeatable > 0)
        job__fail(
            &self->job, SLUICE_CONFLICT,
            "it came from a trigger pool, which stores nothing to replay, or a skip of it was interrupted; skip it");
    else
        job__fail(&self->job, SLUICE_NOT_FOUND, "no such event is parked");
}

static void go_on(struct parked_job *self);

static void written(void *arg, const struct sluice_answer *answer);
static void values_deleted(void *arg, const struct sluice_answer *answer);

/* A replay writes the record as a request, and a skip deletes it. If it has large values, a skip first marks it, so
 * that no retry begins, then deletes those, and then the record. After an interruption the event is thus still listed.
 */
static bool send_step(struct writing *writing)
{
    const struct parked_job *self = writing->owner;
    const struct note *note = writing->note;
    const struct sluice_call call = {.timeout_ms = left_ms(&self->job), .admin = true};
    const char *type = self->skip ? PARKED_TYPE : PARKED_REPLAY_TYPE;
    struct sluice_operation operation = {.kind = SLUICE_DELETE,
                                         .key = note->key,
                                         .key_size = strlen(note->key),
                                         .if_match = true,
                                         .if_version = note->version};
    if (note->step == STEP_PUT) {
        operation.kind = SLUICE_PUT;
        operation.content_type = type;
        operation.content_type_size = strlen(type);
        operation.data = note->data;
        operation.data_size = note->data_size;
    }
    if (note->step == STEP_VALUES) {
        const struct sluice_delete_prefix request = {
            .call = call, .prefix = note->values, .prefix_size = strlen(note->values)};
        writing->write = delete_prefix__start(self->job.client, &request, values_deleted, writing);
    } else {
        const struct sluice_write request = {.call = call, .operations = &operation, .operation_count = 1};
        writing->write = write__start(self->job.client, &request, written, writing);
    }
    if (writing->write == NULL)
        job__fail(&writing->owner->job, SLUICE_BUSY, "too many calls are in flight; retry for the remaining events");
    return writing->write != NULL;
}

static void values_deleted(void *arg, const struct sluice_answer *answer)
{
    struct writing *writing = arg;
    writing->write = NULL;
    if (answer->status != SLUICE_OK) {
        job__fail(&writing->owner->job, answer->status, answer->detail);
        return;
    }
    json_auto_t *result = json_loads(answer->json, 0, NULL);
    if (json_is_false(json_object_get(result, "more")))
        writing->note->step = STEP_DELETE;
    (void)send_step(writing);
}

static void written(void *arg, const struct sluice_answer *answer)
{
    struct writing *writing = arg;
    struct parked_job *self = writing->owner;
    writing->write = NULL;
    if (answer->status == SLUICE_OK && self->skip && writing->note->step == STEP_PUT) {
        writing->note->version = answer->objects[0].version;
        writing->note->step = STEP_VALUES;
        (void)send_step(writing);
        return;
    }
    self->in_flight--;
    if (answer->status == SLUICE_OK) {
        self->events++;
    } else if (answer->status == SLUICE_CONDITION_FAILED) { /* somebody was faster */
        self->contended = true;
    } else if (answer->status != SLUICE_NOT_FOUND && answer->status != SLUICE_DELETED) {
        job__fail(&self->job, answer->status, answer->detail);
        return;
    }
    go_on(self);
}

/* False: the job has failed. */
static bool write_note(struct parked_job *self, struct note *note)
{
    struct writing *writing = self->writes;
    while (writing->write != NULL)
        writing++;
    *writing = (struct writing){.owner = self, .note = note};
    self->in_flight++;
    return send_step(writing);
}

/* Does the user mean it, and can it be done? */
static bool chosen(struct parked_job *self, const struct sluice_object *note, const struct map_lambda *lambda)
{
    json_t *event = json_loadb(note->data == NULL ? "" : note->data, note->data_size, 0, NULL);
    const json_t *key = json_object_get(event, "key");
    uint64_t version = (uint64_t)json_integer_value(json_object_get(event, "version"));
    bool meant = self->key == NULL || (json_string_length(key) == self->key_size &&
                                       memcmp(json_string_value(key), self->key, self->key_size) == 0 &&
                                       (self->version == 0 || self->version == version));
    meant = meant && (self->passes == 0 || parked_is_automatic(event));
    const bool lacks_input = version == 0 && json_object_get(event, PARKED_OUTBOX) == NULL;
    bool busy = meant && replaying(note, lambda),
         unrepeatable = meant && !self->skip && (lacks_input || json_object_get(event, SKIPPED) != NULL);
    self->contended |= busy && parked_is_automatic(event);
    json_decref(event);
    self->busy += busy;
    self->unrepeatable += unrepeatable;
    return meant && !busy && !unrepeatable;
}

static bool note_replace(struct note *note, const json_t *event)
{
    char *text = json_dumps(event, JSON_COMPACT);
    if (text == NULL)
        return false;
    free(note->data);
    note->data = text;
    note->data_size = strlen(text);
    return true;
}

/* False: out of memory. */
static bool note_plan_skip(struct note *note)
{
    json_auto_t *event = json_loadb(note->data, note->data_size, 0, NULL);
    const char *values = json_string_value(json_object_get(event, PARKED_VALUES));
    if (values == NULL || !refusals_is_value(values, strlen(values))) {
        note->step = STEP_DELETE;
        return true;
    }
    note->values = text__dup(values, strlen(values));
    (void)json_object_del(event, PARKED_SCHEDULE);
    return note->values != NULL &&
           json_object_update_new(event, json_pack("{s:b, s:s, s:s}", SKIPPED, true, PARKED_OUTBOX, "", "error",
                                                   "a skip of this event has not finished; skip it again")) == 0 &&
           note_replace(note, event);
}

/* `pins`, which may be NULL, replace the event's earlier pins of the same keys. False: out of memory. */
static bool note_amend(struct note *note, json_t *pins, uint64_t time)
{
    json_auto_t *event = json_loadb(note->data, note->data_size, 0, NULL);
    json_auto_t *change = json_pack("{s:O*}", LAMBDA_PINS, pins);
    return json_object_update_recursive(event, change) == 0 && parked_request(event, time, false) &&
           note_replace(note, event);
}

static bool note_take(struct parked_job *self, const struct sluice_object *from)
{
    struct note *note = &self->notes[self->note_count++];
    *note = (struct note){.key = text__dup(from->key, from->key_size),
                          .data = text__dup(from->data == NULL ? "" : from->data, from->data_size),
                          .data_size = from->data_size,
                          .version = from->version};
    return note->key != NULL && note->data != NULL &&
           (self->skip ? note_plan_skip(note) : note_amend(note, self->pinning.pins, from->time_ns));
}

static void page_read(void *arg, const struct sluice_answer *answer)
{
    struct parked_job *self = arg;
    self->reading = NULL;
    if (answer->status != SLUICE_OK) {
        job__fail(&self->job, answer->status, answer->detail);
        return;
    }
    const struct map_lambda *lambda = grants__lambda(&self->job, self->job.name);
    if (lambda == NULL) {
        job__fail(&self->job, SLUICE_NOT_FOUND, "there is no such lambda");
        return;
    }
    notes_free(self);
    free(self->cursor);
    self->cursor = answer->cursor == NULL ? NULL : text__dup(answer->cursor, strlen(answer->cursor));
    self->notes = calloc(answer->object_count + 1, sizeof(*self->notes));
    bool good = self->notes != NULL && (answer->cursor == NULL) == (self->cursor == NULL);
    for (size_t i = 0; good && i < answer->object_count; i++)
        if (visible(&self->job, &answer->objects[i], lambda) && chosen(self, &answer->objects[i], lambda))
            good = note_take(self, &answer->objects[i]);
    if (good)
        go_on(self);
    else
        job__fail(&self->job, SLUICE_MEMORY, "no memory for the request");
}

static void read_page(struct parked_job *self)
{
    self->reading = parked__list(&self->job, self->job.name, left_ms(&self->job), self->cursor, page_read, self);
    if (self->reading == NULL)
        job__fail(&self->job, SLUICE_BUSY, "too many calls are in flight; try again");
}

static void next_pass(struct timer *timer)
{
    read_page(LIST__OF(timer, struct parked_job, again));
}

static void end_pass(struct parked_job *self)
{
    const uint64_t next_ns = clock_monotonic_ns() + PASS_PAUSE_NS;
    if (!self->contended || ++self->passes > PASSES_MAX || next_ns + NS_PER_S > self->job.deadline_ns) {
        finish(self);
        return;
    }
    self->contended = false;
    self->again.fire = next_pass;
    timer__set(&self->job.client->timers, &self->again, next_ns);
}

static void go_on(struct parked_job *self)
{
    while (self->in_flight < WRITES_MAX && self->next < self->note_count)
        if (!write_note(self, &self->notes[self->next++]))
            return;
    if (self->in_flight > 0)
        return;
    if (self->cursor != NULL)
        read_page(self);
    else
        end_pass(self);
}

static void parked_go(struct job *job)
{
    struct parked_job *self = (struct parked_job *)job;
    const struct map_lambda *lambda = grants__lambda(job, self->job.name);
    if (lambda == NULL && change__renew(&self->change, job, parked_go))
        return;
    if (lambda == NULL)
        job__fail(job, SLUICE_NOT_FOUND, "there is no such lambda");
    else if (!pinning__resolve(&self->pinning, job, lambda->permissions, parked_go))
        read_page(self);
}

void sluice_lambda_parked(struct sluice_client *client, const struct sluice_lambda_parked *request, sluice_done done,
                          void *arg)
{
    sluice_lambda_replay_pinned(client, request, NULL, done, arg);
}

void sluice_lambda_replay_pinned(struct sluice_client *client, const struct sluice_lambda_parked *request,
                                 const char *pins_json, sluice_done done, void *arg)
{
    json_error_t where = {0};
    json_auto_t *pins = pins_json == NULL ? NULL : json_loads(pins_json, JSON_REJECT_DUPLICATES, &where);
    struct parked_job *self =
        job__create_named(client, sizeof(*self), &request->call, request->name, done, arg, parked_deinit);
    if (self == NULL)
        return;
    self->key = request->key == NULL ? NULL : text__dup(request->key, request->key_size);
    self->key_size = request->key_size;
    self->version = request->version;
    self->skip = request->skip;
    if (request->key != NULL && self->key == NULL)
        job__refuse(&self->job, SLUICE_MEMORY, "no memory for the request");
    else if (pins_json != NULL && pins == NULL)
        job__refuse(&self->job, SLUICE_INVALID, "pins must be a JSON object: %s", where.text);
    else if (self->skip && json_object_size(pins) > 0)
        job__refuse(&self->job, SLUICE_INVALID, "pins apply to a replay, not to a skip");
    else if (pinning__take(&self->pinning, &self->job, pins))
        job__later(&self->job, parked_go);
}
