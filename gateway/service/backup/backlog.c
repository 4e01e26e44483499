/* A cursor means nothing in a store with other shards, so this names the waiting events by key and version:
 *
 * 1. Ask every shard for its ledgers and outboxes, which show the runs that have begun.
 * 2. For a time before the image's, ask which feeds have written since.
 * 3. For each feed, ask for the events beyond its cursor, and drop those that have run.
 * 4. Fetch the outboxes of its runs that have effects left. */
#include "gateway/service/backup/backlog.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "client/admin/mirror.h"
#include "client/lambda/waiting.h"
#include "protocol/lambda/backfill/replace.h"
#include "protocol/lambda/checkpoint.h"
#include "protocol/lambda/run.h"
#include "protocol/text/hex.h"

enum step { STEP_RUNS, STEP_LATE, STEP_EVENTS };

/* What the shards know about one event. */
struct run {
    uint64_t outbox; /* its revision in `shard` */
    uint32_t shard;
    uint32_t sent, effects;
    uint32_t flags;
    uint16_t tag; /* of the event's key, if it has an outbox */
    bool began;
};

struct backlog {
    struct sluice_client *client;
    struct sluice_call call;
    sluice_done done;
    void *arg;
    uint64_t until_ns;
    bool is_earlier; /* than the image's time */
    bool broken;     /* memory ran out */
    json_t *result;
    json_t *runs; /* by client ID and event number: the bytes of a struct run */
    json_t *late; /* by feed: the first revision whose event has an effect after `until_ns` */

    enum step step;
    size_t shard, lambda; /* indexes in the map, which a paused store keeps */
    uint64_t backfill;    /* its start; 0: the lambda's live feed */
    uint64_t from;        /* 0: the first page */
    bool listed;          /* the last page has come */

    /* Of the current feed: */
    uint64_t feed, covered;
    size_t count;   /* of `keys`, and of its lambda's other feeds */
    json_t *keys;   /* by key: its waiting events */
    json_t *unsent; /* by number: the events of committed runs with effects left */
};

struct name {
    char text[24];
};

static struct name name_of(uint64_t number)
{
    struct name name;
    (void)snprintf(name.text, sizeof(name.text), "%llu", (unsigned long long)number);
    return name;
}

static uint64_t number_of(const json_t *object, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(object, name));
}

static void set(struct backlog *self, json_t *object, const char *name, json_t *value)
{
    self->broken |= json_object_set_new(object, name, value) != 0;
}

static json_t *member(struct backlog *self, json_t *object, const char *name, json_t *(*create)(void))
{
    if (json_object_get(object, name) == NULL)
        set(self, object, name, create());
    return json_object_get(object, name);
}

/* NULL after the last. */
static const struct map_lambda *lambda_of(const struct backlog *self)
{
    const struct map *map = sluice__map(self->client);
    return self->lambda < map->lambda_count ? &map->lambdas[self->lambda] : NULL;
}

static void lose(struct backlog *self, const char *reason)
{
    json_t *lost = json_object_get(self->result, "lost");
    if (json_object_get(lost, lambda_of(self)->name) == NULL)
        set(self, lost, lambda_of(self)->name, json_string(reason));
}

/* --- Runs --- */

static struct run run_find(const struct backlog *self, uint64_t client, uint64_t event)
{
    struct run run = {0};
    const json_t *found = json_object_get(json_object_get(self->runs, name_of(client).text), name_of(event).text);
    if (found != NULL)
        memcpy(&run, json_string_value(found), sizeof(run));
    return run;
}

static void take_runs(struct backlog *self, const json_t *marks)
{
    for (size_t i = 0; i < json_array_size(marks); i++) {
        struct {
            json_int_t client, sequence, flags, revision, effects, tag;
        } mark = {0};
        self->broken |= json_unpack(json_array_get(marks, i), "[IIIIII]", &mark.client, &mark.sequence, &mark.flags,
                                    &mark.revision, &mark.effects, &mark.tag) != 0;
        const uint64_t event = run_sequence_event((uint64_t)mark.sequence);
        struct run run = run_find(self, (uint64_t)mark.client, event);
        run.began = true;
        run.flags |= (uint32_t)mark.flags;
        run.sent = MAX(run.sent, run_sequence_index((uint64_t)mark.sequence) + 1);
        if (mark.revision != 0) {
            run.outbox = (uint64_t)mark.revision;
            run.shard = sluice__map(self->client)->shards[self->shard].id;
            run.effects = (uint32_t)mark.effects;
            run.tag = (uint16_t)mark.tag;
        }
        set(self, member(self, self->runs, name_of((uint64_t)mark.client).text, json_object), name_of(event).text,
            json_stringn_nocheck((const char *)&run, sizeof(run)));
    }
}

static void take_late(struct backlog *self, json_t *feeds)
{
    for (void *at = json_object_iter(feeds); at != NULL; at = json_object_iter_next(feeds, at)) {
        const json_t *known = json_object_get(self->late, json_object_iter_key(at));
        if (known == NULL || json_integer_value(json_object_iter_value(at)) < json_integer_value(known))
            set(self, self->late, json_object_iter_key(at), json_incref(json_object_iter_value(at)));
    }
}

/* Outboxes and batches are filed under the feed's own client ID, and so is a commit that is not the first effect. */
static struct run run_of(const struct backlog *self, uint64_t event)
{
    const struct run effects = run_find(self, self->feed, event);
    struct run run = run_find(self, run_own_client(self->feed), event);
    run.began |= effects.began;
    run.flags |= effects.flags;
    run.sent = effects.sent;
    return run;
}

/* --- Events --- */

static void begin_feed(struct backlog *self, const json_t *response)
{
    const json_t *text = json_object_get(response, "checkpoint");
    const size_t size = json_string_length(text) / 2;
    const uint64_t last = number_of(response, "last");
    uint8_t *bytes = malloc(size + 1);
    self->broken |= bytes == NULL || (size > 0 && !hex_read(json_string_value(text), bytes, size));
    self->feed = number_of(response, "feed");
    self->covered = 0;
    json_t *runs = json_object_get(self->runs, name_of(run_own_client(self->feed)).text);
    for (void *at = json_object_iter(runs); at != NULL && !self->broken; at = json_object_iter_next(runs, at)) {
        const uint64_t event = strtoull(json_object_iter_key(at), NULL, 10);
        const uint64_t revision = run_event_revision(event);
        const struct run run = run_of(self, event);
        if ((run.flags & WAITING_COVERS) != 0)
            self->covered = MAX(self->covered, event);
        /* A finished run may have lost its records before its outbox. A timer's run gets no other description. */
        if (run.sent < run.effects && revision > number_of(response, "cursor") &&
            (!self->is_earlier || revision <= last) &&
            !run_checkpoint_covers_tag(run_checkpoint_read(bytes, size), revision, run.tag))
            set(self, self->unsent, json_object_iter_key(at), json_object());
    }
    free(bytes);
    const uint64_t late = number_of(self->late, name_of(self->feed).text);
    if (late != 0 && late <= last)
        lose(self, "ran");
    if (json_is_true(json_object_get(response, "unlisted")))
        lose(self, "unlisted");
}

static void take_event(struct backlog *self, json_t *event)
{
    const struct map_lambda *lambda = lambda_of(self);
    const uint64_t number = number_of(event, "number");
    const struct run run = run_of(self, number);
    const char *key = json_string_value(json_object_get(event, "key"));
    const bool began = run.began || number <= self->covered;
    if (key == NULL)
        return;
    /* Nothing records a run without effects, but a key's events finish in order. */
    if ((began && strcmp(map_lambda_order(lambda), "free") != 0) || json_is_true(json_object_get(event, "skips"))) {
        self->count -= json_array_size(json_object_get(self->keys, key));
        (void)json_object_del(self->keys, key);
    }
    (void)json_object_del(event, "skips");
    if (json_object_get(self->unsent, name_of(number).text) != NULL)
        set(self, self->unsent, name_of(number).text, json_incref(event));
    /* A deterministic run has no outbox, so it runs again without the effects that are there. */
    if (began && (lambda->options.deterministic == 0 || (run.flags & WAITING_COMMITS) != 0 || number <= self->covered))
        return;
    if (began)
        set(self, event, "sent", json_integer(run.sent));
    self->broken |= json_array_append(member(self, self->keys, key, json_array), event) != 0;
    self->count++;
}

static json_t *waiting_of(struct backlog *self)
{
    return member(self, json_object_get(self->result, "waiting"), lambda_of(self)->name, json_array);
}

static void take_events(struct backlog *self, const json_t *response)
{
    const json_t *events = json_object_get(response, "events");
    if (self->from == 0)
        begin_feed(self, response);
    for (size_t i = 0; i < json_array_size(events); i++)
        take_event(self, json_array_get(events, i));
    if (!self->listed && self->count >= WAITING_EVENTS_MAX) {
        lose(self, "excess");
        self->listed = true;
    }
    if (!self->listed)
        return;
    for (void *at = json_object_iter(self->keys); at != NULL; at = json_object_iter_next(self->keys, at))
        self->broken |= json_array_extend(waiting_of(self), json_object_iter_value(at)) != 0;
    (void)json_object_clear(self->keys);
}

static uint64_t first_unsent(const struct backlog *self)
{
    return strtoull(json_object_iter_key(json_object_iter(self->unsent)), NULL, 10);
}

static void take_outbox(struct backlog *self, json_t *response)
{
    const uint64_t number = first_unsent(self);
    json_t *event = json_object_get(self->unsent, name_of(number).text);
    if (json_object_get(response, "outbox") == NULL) {
        lose(self, "large");
    } else {
        set(self, event, "outbox", json_incref(json_object_get(response, "outbox")));
        set(self, event, "sent", json_integer(run_of(self, number).sent));
        set(self, event, "number", json_integer((json_int_t)number));
        self->broken |=
            json_object_update_missing(event, response) != 0 || json_array_append(waiting_of(self), event) != 0;
    }
    (void)json_object_del(self->unsent, name_of(number).text);
}

static void note_fan_ins(struct backlog *self, const struct map_lambda *lambda)
{
    char prefix[MAP_LAMBDA_NAME_BYTES_MAX + 48];
    (void)snprintf(prefix, sizeof(prefix), RUN_STATE_POOL "/%s.%llx/", map_lambda_first_name(lambda),
                   (unsigned long long)lambda->identity);
    for (; lambda != NULL; lambda = lambda->canary)
        for (size_t i = 0; i < lambda->watch_count; i++)
            if (map_watch_is_fan_in(lambda->watches[i].kind, lambda->watches[i].pattern))
                set(self, json_object_get(self->result, "fan_ins"), prefix, json_true());
}

/* --- Steps --- */

static void finish(struct backlog *self, const struct sluice_answer *failure)
{
    char *text = failure == NULL && !self->broken ? json_dumps(self->result, JSON_COMPACT) : NULL;
    const struct sluice_answer answer = {.status = text != NULL ? SLUICE_OK : SLUICE_MEMORY, .json = text};
    self->done(self->arg, failure != NULL ? failure : &answer);
    free(text);
    json_decref(self->result);
    json_decref(self->runs);
    json_decref(self->late);
    json_decref(self->keys);
    json_decref(self->unsent);
    free(self);
}

/* After the last shard. A restore starts a replacing backfill again by itself. */
static void next_pass(struct backlog *self)
{
    self->shard = 0;
    if (self->step != STEP_EVENTS) {
        self->step = self->step == STEP_RUNS && self->is_earlier ? STEP_LATE : STEP_EVENTS;
        return;
    }
    const struct map_background *each = &lambda_of(self)->background;
    while (each != NULL &&
           (each->started_ns <= self->backfill || each->started_ns > self->until_ns || replace_is_pending(each)))
        each = each->next;
    self->backfill = each != NULL ? each->started_ns : 0;
    if (each == NULL) {
        self->lambda++;
        self->count = 0;
    }
}

static bool skips_shard(const struct backlog *self)
{
    const struct map *map = sluice__map(self->client);
    const struct map_pool *pool = &map->pools[map->shards[self->shard].pool];
    if (pool->state != MAP_POOL_LIVE || pool->kind == MAP_POOL_TRIGGER)
        return true;
    /* The restore takes the state of lambdas as of the image, so a later change of it is not lost. */
    if (run_is_internal_pool(pool->prefix) && (self->step == STEP_LATE || strcmp(pool->prefix, RUN_STATE_POOL) != 0))
        return true;
    return self->step == STEP_EVENTS && lambda_of(self)->registered_ns > self->until_ns;
}

static void on_response(void *arg, const struct sluice_answer *answer);

static void ask_next(struct backlog *self)
{
    static const char *const asks[] = {[STEP_RUNS] = "runs", [STEP_LATE] = "late", [STEP_EVENTS] = "events"};
    const struct map *map = sluice__map(self->client);
    if (self->listed && json_object_size(self->unsent) > 0 && !self->broken) {
        const struct run run = run_of(self, first_unsent(self));
        sluice__waiting_ask(self->client, &self->call, run.shard,
                            json_pack("{s:s, s:I}", "ask", "outbox", "from", (json_int_t)run.outbox), on_response,
                            self);
        return;
    }
    if (self->listed) {
        self->shard++;
        self->from = 0;
        self->listed = false;
    }
    while (lambda_of(self) != NULL && (self->shard >= map->shard_count || skips_shard(self)))
        if (self->shard++ >= map->shard_count)
            next_pass(self);
    if (lambda_of(self) == NULL || self->broken) {
        finish(self, NULL);
        return;
    }
    sluice__waiting_ask(self->client, &self->call, map->shards[self->shard].id,
                        json_pack("{s:s, s:s, s:I, s:I, s:I}", "ask", asks[self->step], "lambda", lambda_of(self)->name,
                                  "backfill", (json_int_t)self->backfill, "until", (json_int_t)self->until_ns, "from",
                                  (json_int_t)self->from),
                        on_response, self);
}

static void on_response(void *arg, const struct sluice_answer *answer)
{
    static const struct sluice_answer changed = {.status = SLUICE_CONFLICT, .detail = "the paused store has changed"};
    struct backlog *self = arg;
    if (answer->status != SLUICE_OK || lambda_of(self) == NULL ||
        self->shard >= sluice__map(self->client)->shard_count) {
        finish(self, answer->status != SLUICE_OK ? answer : &changed);
        return;
    }
    json_auto_t *response = json_loadb(answer->objects[0].data, answer->objects[0].data_size, 0, NULL);
    const uint64_t next = number_of(response, "next");
    const bool is_outbox = self->listed;
    self->broken |= response == NULL;
    self->listed = next == 0;
    if (is_outbox)
        take_outbox(self, response);
    else if (self->step == STEP_RUNS)
        take_runs(self, json_object_get(response, "runs"));
    else if (self->step == STEP_LATE)
        take_late(self, json_object_get(response, "feeds"));
    else
        take_events(self, response);
    self->from = next;
    ask_next(self);
}

void backlog_find(struct sluice_client *client, const struct sluice_call *call, uint64_t until_ns, sluice_done done,
                  void *arg)
{
    const struct map *map = sluice__map(client);
    if (map == NULL || map->image.phase != MAP_IMAGE_PAUSED) {
        done(arg, &(struct sluice_answer){.status = SLUICE_CONFLICT,
                                          .detail = "only a store that a restore has paused can list waiting events"});
        return;
    }
    struct backlog *self = malloc(sizeof(*self));
    if (self == NULL) {
        done(arg, &(struct sluice_answer){.status = SLUICE_MEMORY});
        return;
    }
    const bool is_earlier = until_ns != 0 && until_ns < map->image.at_ns;
    *self =
        (struct backlog){.client = client,
                         .call = *call,
                         .done = done,
                         .arg = arg,
                         .until_ns = is_earlier ? until_ns : map->image.at_ns,
                         .is_earlier = is_earlier,
                         .result = json_pack("{s:b, s:{}, s:{}, s:{}}", "restored", true, "waiting", "lost", "fan_ins"),
                         .runs = json_object(),
                         .late = json_object(),
                         .keys = json_object(),
                         .unsent = json_object()};
    if (map->unsubscribed.time_ns > self->until_ns)
        set(self, json_object_get(self->result, "lost"), map->unsubscribed.lambda, json_string("changed"));
    /* The state of a fan-in may have inputs from after an earlier time. */
    for (size_t i = 0; !is_earlier && i < map->lambda_count; i++)
        note_fan_ins(self, &map->lambdas[i]);
    ask_next(self);
}
