/* Finds the events that wait for lambdas at the backup's time. docs/design/lambdas.md explains the steps. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "api/sluice_backup.h"
#include "client/admin/mirror.h"
#include "client/lambda/waiting.h"
#include "core/base/clock.h"
#include "gateway/service/backup/archive__.h"
#include "protocol/lambda/author.h"
#include "protocol/lambda/backfill/lambda_pins.h"
#include "protocol/lambda/checkpoint.h"
#include "protocol/lambda/options/permissions.h"
#include "protocol/lambda/parked.h"
#include "protocol/map/rename.h"

#define EVENTS_MAX       100000U /* of one lambda */
#define OUTBOX_BYTES_MAX (128U << 20)
#define EAGER_REQUESTS   64U /* for an entry that is being read from disk */
#define BLOCK_BYTES      (1U << 20)
#define SEARCH_TIMEOUTS  12U /* for the events of all lambdas */
#define SEARCH_NS_MAX    (240 * NS_PER_S)

/* Each step but the last visits every shard. The backup takes its time after STEP_CURSORS. */
enum step { STEP_LEDGER, STEP_CURSORS, STEP_MARKS, STEP_EVENTS, STEP_PARKED };

/* What the marks say about one event. */
struct run {
    uint64_t outbox; /* its revision in `shard` */
    uint32_t shard;
    uint32_t sent, effects;
    uint32_t flags;
    uint16_t tag; /* of the event's key, if it has an outbox */
    bool certain; /* the outbox is that of a commit which was applied */
};

struct archive_waiting {
    enum step step;
    uint32_t shard;
    size_t lambda; /* its index among the definitions */
    uint64_t from;
    uint32_t stalls;
    json_t *shards; /* by ID: `epoch`, `next`, `age` and `cursors` */
    json_t *runs;   /* by client ID and event number: the bytes of a struct run */
    json_t *summary;
    uint64_t timeout_origin; /* the earliest of a fan-in that has begun; 0: none */
    uint32_t timeout_shard;  /* of one of its inputs */
    struct emit lines;
    size_t lines_sent, outbox_bytes;
    bool broken;                             /* memory ran out */
    bool incomplete;                         /* marks are missing, so any event may have run */
    uint64_t floor;                          /* earlier history exceeds a shard's backlog limit in bytes */
    uint64_t search_ends_ns, lambda_ends_ns; /* monotonic */
    uint64_t pins_noted[2];                  /* the oldest origin so far of parked, and of waiting events */

    /* Of the current feed: */
    uint64_t after;   /* the backup has no history for events up to this time */
    uint64_t pools;   /* that its lambda may read */
    bool placed, old; /* the shard has found the start; events were left out for their age */
    uint64_t feed, covered;
    const char *checkpoint_hex; /* in `shards` */
    bool ordered, deterministic;
    /* A backfill's `started_ns`, or 0. Its feeds follow the live ones, and get what those leave of the limits. */
    uint64_t background;
    uint64_t backfill_to;
    json_t *keys;   /* by key: its waiting events */
    size_t count;   /* of those */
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

static void set(struct archive_waiting *self, json_t *object, const char *name, json_t *value)
{
    self->broken |= json_object_set_new(object, name, value) != 0;
}

static json_t *member(struct archive_waiting *self, json_t *object, const char *name, json_t *(*create)(void))
{
    if (json_object_get(object, name) == NULL)
        set(self, object, name, create());
    return json_object_get(object, name);
}

static void count(struct archive_waiting *self, const char *lambda, const char *what)
{
    json_t *counts = member(self, self->summary, lambda, json_object);
    set(self, counts, what, json_integer((json_int_t)number_of(counts, what) + 1));
}

static json_t *shard_facts(struct archive_waiting *self)
{
    return member(self, self->shards, name_of(self->shard).text, json_object);
}

/* NULL after the last. */
static const char *lambda_name(const struct archive_writer *writer)
{
    const json_t *lambdas = json_object_get(writer->definitions, "lambdas");
    return json_string_value(json_object_get(json_array_get(lambdas, writer->waiting->lambda), "name"));
}

/* --- Runs --- */

static struct run run_find(const struct archive_waiting *self, uint64_t client, uint64_t event)
{
    struct run run = {0};
    const json_t *found = json_object_get(json_object_get(self->runs, name_of(client).text), name_of(event).text);
    if (found != NULL)
        memcpy(&run, json_string_value(found), sizeof(run));
    return run;
}

static void take_marks(struct archive_waiting *self, const json_t *marks)
{
    for (size_t i = 0; i < json_array_size(marks); i++) {
        json_int_t client = 0, sequence = 0, flags = 0, revision = 0, effects = 0, tag = 0;
        self->broken |= json_unpack(json_array_get(marks, i), "[IIIIII]", &client, &sequence, &flags, &revision,
                                    &effects, &tag) != 0;
        const uint64_t event = run_sequence_event((uint64_t)sequence);
        const bool applied = (flags & WAITING_APPLIED) != 0;
        struct run run = run_find(self, (uint64_t)client, event);
        run.flags |= (uint32_t)flags;
        if (applied)
            run.sent = MAX(run.sent, run_sequence_index((uint64_t)sequence) + 1);
        if (revision != 0 && (flags & WAITING_COMMITS) != 0 && !run.certain) {
            run.outbox = (uint64_t)revision;
            run.shard = self->shard;
            run.effects = (uint32_t)effects;
            run.tag = (uint16_t)tag;
            run.certain = applied;
        }
        set(self, member(self, self->runs, name_of((uint64_t)client).text, json_object), name_of(event).text,
            json_stringn_nocheck((const char *)&run, sizeof(run)));
    }
}

/* A commit has the feed's ID if it is the run's first effect, and otherwise an ID of its own. */
static struct run run_of(const struct archive_waiting *self, uint64_t event)
{
    const struct run effects = run_find(self, self->feed, event);
    const struct run own = run_find(self, run_own_client(self->feed), event);
    struct run run = effects.certain || own.outbox == 0 ? effects : own;
    run.flags = effects.flags | own.flags;
    run.sent = effects.sent;
    return run;
}

static void review_runs(struct archive_waiting *self, uint64_t client)
{
    json_t *runs = json_object_get(self->runs, name_of(client).text);
    size_t size;
    void *checkpoint = run_checkpoint_from_hex(self->checkpoint_hex, &size);
    self->broken |= checkpoint == NULL;
    for (void *at = json_object_iter(runs); at != NULL; at = json_object_iter_next(runs, at)) {
        const uint64_t event = strtoull(json_object_iter_key(at), NULL, 10);
        const struct run run = run_of(self, event);
        if ((run.flags & WAITING_APPLIED) == 0 || run_event_revision(event) < self->from)
            continue;
        if ((run.flags & WAITING_COVERS) != 0)
            self->covered = MAX(self->covered, event);
        /* A finished run may have lost its records before its outbox. */
        if (run_checkpoint_covers_tag(run_checkpoint_read(checkpoint, size), run_event_revision(event), run.tag))
            continue;
        if (run.sent < run.effects) /* a timer's run gets no other description */
            set(self, self->unsent, json_object_iter_key(at), json_object());
    }
    free(checkpoint);
}

/* --- Events --- */

static uint64_t readable_pools(const struct map *map, const struct map_lambda *lambda)
{
    uint64_t pools = 0;
    for (const struct map_pool *pool = map->pools; pool < map->pools + map->pool_count; pool++)
        if (pool->shard_count > 0 && !run_is_internal_pool(pool->prefix) &&
            permissions_reach_pool(lambda, pool->prefix))
            pools |= archive__pool_bit(pool->shards[0]);
    return pools;
}

static bool fans_in(const struct map_lambda *lambda)
{
    for (; lambda != NULL; lambda = lambda->canary)
        for (size_t i = 0; i < lambda->watch_count; i++)
            if (map_watch_is_fan_in(lambda->watches[i].kind, lambda->watches[i].pattern))
                return true;
    return false;
}

/* The pools that a later stage may read at the time of an unfinished origin. */
static uint64_t downstream_pools(const struct map *map)
{
    uint64_t pools = 0;
    for (size_t i = 0; i < map->lambda_count; i++)
        for (const struct map_lambda *lambda = &map->lambdas[i]; lambda != NULL; lambda = lambda->canary)
            if (lambda->options.cut == LAMBDA_CUT_ORIGIN || fans_in(lambda))
                pools |= readable_pools(map, lambda);
    return pools;
}

/* The pools share one cut, so each that a lambda may read limits it. */
static void take_limits(struct archive_writer *writer, const json_t *response)
{
    struct archive_waiting *self = writer->waiting;
    const struct map *map = sluice__map(writer->client);
    const struct map_shard *shard = map_shard_find(map, self->shard);
    set(self, shard_facts(self), "age", json_integer((json_int_t)number_of(response, "age")));
    for (size_t i = 0; shard != NULL && number_of(response, "floor") > self->floor && i < map->lambda_count; i++)
        if ((readable_pools(map, &map->lambdas[i]) & archive__pool_bit(map->pools[shard->pool].shards[0])) != 0)
            self->floor = number_of(response, "floor");
}

static uint64_t origin_time(const json_t *event)
{
    const char *origin = json_string_value(json_object_get(event, "origin"));
    return origin != NULL ? strtoull(origin, NULL, 10) : number_of(event, "time_ns");
}

static void keep_tags(struct archive_writer *writer, uint64_t time)
{
    if (time != 0)
        writer->plan.site.tags_from = MIN(writer->plan.site.tags_from, time);
}

static void keep_history(struct archive_writer *writer, uint64_t time)
{
    struct site_plan *site = &writer->plan.site;
    if (writer->plan.ranges || time <= MAX(writer->waiting->after, 1) || time > writer->plan.at)
        return;
    site->waiting_pools |= writer->waiting->pools;
    if (site->waiting_cut == 0 || time <= site->waiting_cut)
        site->waiting_cut = time - 1;
}

static void write_line(struct archive_waiting *self, const json_t *line)
{
    char *text = json_dumps(line, JSON_COMPACT);
    self->broken |= text == NULL;
    emit_text(&self->lines, text != NULL ? text : "");
    emit_char(&self->lines, '\n');
    free(text);
}

/* Later stages handle the event's results with their own pins. */
static void note_later_pins(struct archive_writer *writer, uint64_t origin, bool waits)
{
    struct archive_waiting *self = writer->waiting;
    const struct map *map = sluice__map(writer->client);
    if (origin == 0 || (self->pins_noted[waits] != 0 && origin >= self->pins_noted[waits]))
        return;
    self->pins_noted[waits] = origin;
    for (const struct map_lambda *each = map->lambdas; each < map->lambdas + map->lambda_count; each++) {
        const struct map_background *range = map_background_last(&each->background);
        self->broken |= !archive__note_pins(writer, origin <= map_lambda_pins_until(each) ? each->pins : NULL, waits) ||
                        !archive__note_pins(writer, origin <= range->to_ns ? range->pins : NULL, waits);
    }
}

static void note_pins(struct archive_writer *writer, const json_t *event, bool waits)
{
    writer->waiting->broken |= !archive__note_pins(writer, json_object_get(event, LAMBDA_PINS), waits);
    note_later_pins(writer, origin_time(event), waits);
}

static void write_event(struct archive_writer *writer, json_t *event)
{
    struct archive_waiting *self = writer->waiting;
    set(self, event, "lambda", json_string(lambda_name(writer)));
    json_object_del(event, "skips");
    write_line(self, event);
    count(self, lambda_name(writer), "events");
    note_pins(writer, event, true);
    keep_history(writer, origin_time(event));
    keep_tags(writer, origin_time(event));
}

static uint64_t history_limit(const struct archive_writer *writer)
{
    const uint64_t at = writer->plan.at, oldest = at - MIN(at, number_of(shard_facts(writer->waiting), "age"));
    return writer->plan.ranges ? 0 : MIN(MAX(oldest, writer->waiting->floor), at);
}

static void take_event(struct archive_writer *writer, json_t *event)
{
    struct archive_waiting *self = writer->waiting;
    const uint64_t number = number_of(event, "number");
    const struct run run = run_of(self, number);
    const char *key = json_string_value(json_object_get(event, "key"));
    const bool began = (run.flags & WAITING_APPLIED) != 0 || number <= self->covered;
    if (key == NULL)
        return;
    /* Nothing records a run without effects, but a key's events finish in order. */
    if ((began && self->ordered) || json_is_true(json_object_get(event, "skips"))) {
        self->count -= json_array_size(json_object_get(self->keys, key));
        json_object_del(self->keys, key);
    }
    if (json_object_get(self->unsent, name_of(number).text) != NULL)
        set(self, self->unsent, name_of(number).text, json_incref(event));
    if (began && (!self->deterministic || (run.flags & WAITING_COMMITS) != 0 || number <= self->covered))
        return;
    if (began)
        set(self, event, "sent", json_integer(run.sent));
    if (self->after != 0 && origin_time(event) <= self->after && json_object_get(event, "outbox") == NULL) {
        self->old = true;
    } else {
        self->broken |= json_array_append(member(self, self->keys, key, json_array), event) != 0;
        self->count++;
    }
}

static void take_outbox(struct archive_writer *writer, json_t *response)
{
    struct archive_waiting *self = writer->waiting;
    void *first = json_object_iter(self->unsent);
    json_t *event = json_object_iter_value(first), *outbox = json_object_get(response, "outbox");
    const uint64_t number = strtoull(json_object_iter_key(first), NULL, 10);
    self->outbox_bytes += json_string_length(outbox) / 2;
    if (outbox == NULL || self->outbox_bytes > OUTBOX_BYTES_MAX) {
        count(self, lambda_name(writer), "unsent");
    } else {
        set(self, event, "outbox", json_incref(outbox));
        set(self, event, "sent", json_integer(run_of(self, number).sent));
        set(self, event, "number", json_integer((json_int_t)number));
        self->broken |= json_object_update_missing(event, response) != 0;
        write_event(writer, event);
    }
    json_object_del(self->unsent, name_of(number).text);
}

static void begin_feed(struct archive_writer *writer)
{
    struct archive_waiting *self = writer->waiting;
    const struct map_lambda *lambda = map_lambda_find(sluice__map(writer->client), lambda_name(writer));
    char name[MAP_LAMBDA_NAME_BYTES_MAX + 1];
    const struct map_background *background =
        lambda == NULL ? NULL : map_background_find(&lambda->background, self->background);
    if (lambda == NULL || (self->background != 0 && background == NULL))
        return;
    self->backfill_to = background != NULL ? MIN(background->to_ns, writer->plan.at) : 0;
    map_lambda_cursor(lambda, background, name);
    const json_t *cursor = json_object_get(json_object_get(shard_facts(self), "cursors"), name);
    if (background != NULL && cursor == NULL)
        return;
    self->feed = author_feed(name, self->shard, number_of(shard_facts(self), "epoch"));
    self->from = number_of(cursor, "cursor") + 1;
    self->checkpoint_hex = json_string_value(json_object_get(cursor, "checkpoint"));
    self->ordered = strcmp(map_lambda_order(lambda), "free") != 0;
    self->deterministic = lambda->options.deterministic != 0;
    self->covered = self->stalls = 0;
    self->pools = readable_pools(sluice__map(writer->client), lambda) | downstream_pools(sluice__map(writer->client));
    self->after = history_limit(writer);
    review_runs(self, self->feed);
    review_runs(self, run_own_client(self->feed));
    if (json_is_false(json_object_get(cursor, "watches")))
        self->from = 0;
}

static void end_feed(struct archive_writer *writer)
{
    struct archive_waiting *self = writer->waiting;
    for (void *at = json_object_iter(self->keys); at != NULL; at = json_object_iter_next(self->keys, at))
        for (size_t i = 0; i < json_array_size(json_object_iter_value(at)); i++)
            write_event(writer, json_array_get(json_object_iter_value(at), i));
    json_object_clear(self->keys);
    if (self->old)
        count(self, lambda_name(writer), "old");
    self->count = 0;
    self->checkpoint_hex = NULL;
    self->placed = self->old = false;
}

/* Keeps the events found so far, unless a later one may have superseded them. */
static void abandon_search(struct archive_writer *writer, const char *reason)
{
    struct archive_waiting *self = writer->waiting;
    for (void *at = json_object_iter(self->keys); at != NULL; at = json_object_iter_next(self->keys, at))
        if (json_is_true(json_object_get(json_array_get(json_object_iter_value(at), 0), "skips")))
            json_array_clear(json_object_iter_value(at));
    count(self, lambda_name(writer), reason);
    self->from = 0;
}

static void limit_search(struct archive_writer *writer)
{
    struct archive_waiting *self = writer->waiting;
    if (self->step != STEP_EVENTS)
        return;
    const uint64_t now = clock_monotonic_ns();
    const uint64_t found = self->count + number_of(json_object_get(self->summary, lambda_name(writer)), "events");
    if (self->from != 0 && (self->incomplete || now >= self->lambda_ends_ns))
        abandon_search(writer, "unread");
    else if (self->from != 0 && found >= EVENTS_MAX)
        abandon_search(writer, "excess");
    if (!self->incomplete && now < self->search_ends_ns)
        return;
    for (size_t i = 0; i < json_object_size(self->unsent); i++)
        count(self, lambda_name(writer), "unsent");
    json_object_clear(self->unsent);
}

/* Each lambda gets half of the remaining time, so one backlog cannot use it up. */
static void allot_time(struct archive_writer *writer)
{
    struct archive_waiting *self = writer->waiting;
    const uint64_t now = clock_monotonic_ns();
    if (self->lambda == 0)
        self->search_ends_ns = now + MIN(writer->call.timeout_ms * NS_PER_MS * SEARCH_TIMEOUTS, SEARCH_NS_MAX);
    self->lambda_ends_ns = (now + self->search_ends_ns) / 2;
}

/* --- Fan-ins --- */

static void keep_inputs(struct archive_writer *writer, const char *prefix, uint64_t origin)
{
    struct archive_waiting *self = writer->waiting;
    const struct map *map = sluice__map(writer->client);
    const struct map_pool *own = map_pool_of(map, prefix, strlen(prefix));
    for (const struct map_pool *pool = map->pools; pool < map->pools + map->pool_count; pool++) {
        if (pool->shard_count == 0 || (pool != own && strncmp(pool->prefix, prefix, strlen(prefix)) != 0))
            continue;
        writer->plan.site.window_pools |= archive__pool_bit(pool->shards[0]);
        writer->plan.site.windows_cut = MIN(writer->plan.site.windows_cut, MAX(origin, 2) - 1);
        if (self->timeout_origin == 0 || origin < self->timeout_origin) {
            self->timeout_origin = origin;
            self->timeout_shard = pool->shards[0];
        }
    }
}

struct state_prefix {
    char text[MAP_LAMBDA_NAME_BYTES_MAX + 48];
};

static struct state_prefix state_prefix_of(const struct map_lambda *lambda)
{
    struct state_prefix prefix;
    (void)snprintf(prefix.text, sizeof(prefix.text), RUN_STATE_POOL "/%s.%llx/", map_lambda_first_name(lambda),
                   (unsigned long long)lambda->identity);
    return prefix;
}

void archive__note_timeout(struct archive_writer *writer, struct slice key, uint64_t origin)
{
    const struct map *map = sluice__map(writer->client);
    keep_tags(writer, origin);
    for (size_t i = 0; i < map->lambda_count; i++) {
        const struct state_prefix prefix = state_prefix_of(&map->lambdas[i]);
        if (key.size < strlen(prefix.text) || memcmp(key.data, prefix.text, strlen(prefix.text)) != 0)
            continue;
        for (const struct map_lambda *lambda = &map->lambdas[i]; lambda != NULL; lambda = lambda->canary)
            for (size_t k = 0; k < lambda->watch_count; k++)
                if (lambda->watches[k].kind == WIRE_PATTERN_PREFIX)
                    keep_inputs(writer, lambda->watches[k].pattern, origin);
    }
}

/* What their handlers read beside the inputs has the limits of a backlog. */
static void write_fan_ins(struct archive_writer *writer)
{
    struct archive_waiting *self = writer->waiting;
    const struct map *map = sluice__map(writer->client);
    for (size_t i = 0; i < map->lambda_count; i++) {
        if (!fans_in(&map->lambdas[i]))
            continue;
        json_auto_t *line = json_pack("{s:s}", "fan_in", state_prefix_of(&map->lambdas[i]).text);
        write_line(self, line);
    }
    if (self->timeout_origin == 0)
        return;
    self->shard = self->timeout_shard;
    self->after = history_limit(writer);
    self->pools = downstream_pools(map);
    keep_history(writer, MAX(self->timeout_origin, self->after + 1));
}

/* --- Parked events --- */

static void list_parked(struct archive_writer *writer, const char *cursor);

/* They get only their pinned versions: one forgotten event must not add a pool's history to every later backup. */
static void on_parked(void *arg, const struct sluice_answer *answer)
{
    struct archive_writer *writer = arg;
    if (archive__over(writer, answer))
        return;
    for (size_t i = 0; i < answer->object_count && !writer->plan.ranges; i++) {
        const struct sluice_object *record = &answer->objects[i];
        json_auto_t *event = json_loadb(record->data, record->data_size, 0, NULL);
        char name[MAP_LAMBDA_NAME_BYTES_MAX + 1];
        (void)snprintf(name, sizeof(name), "%.*s", (int)(record->key_size - strlen(PARKED_PREFIX)),
                       record->key + strlen(PARKED_PREFIX));
        *strchrnul(name, '/') = '\0';
        keep_tags(writer, origin_time(event));
        note_pins(writer, event, false);
        const struct map_lambda *lambda = rename_find(sluice__map(writer->client), name);
        if (number_of(event, "version") != 0 && lambda != NULL)
            count(writer->waiting, lambda->name, "parked");
    }
    if (answer->cursor != NULL)
        list_parked(writer, answer->cursor);
    else
        archive__find_pinned(writer);
}

static void list_parked(struct archive_writer *writer, const char *cursor)
{
    struct sluice_list list = {.call = writer->call,
                               .prefix = PARKED_PREFIX,
                               .prefix_size = strlen(PARKED_PREFIX),
                               .cursor = cursor,
                               .at_ns = writer->plan.at,
                               .values = true};
    list.call.admin = writer->asking = true;
    sluice_backup_list(writer->client, &list, on_parked, writer);
}

/* --- Steps --- */

static void on_response(void *arg, const struct sluice_answer *answer)
{
    static const struct sluice_answer nothing = {.status = SLUICE_OK};
    struct archive_writer *writer = arg;
    struct archive_waiting *self = writer->waiting;
    /* Only a shard that responds to nothing fails the backup, which could not read its objects either. */
    const bool down =
        self->step == STEP_LEDGER && (answer->status == SLUICE_UNAVAILABLE || answer->status == SLUICE_DEADLINE);
    const bool failed = answer->status != SLUICE_OK && answer->status != SLUICE_STALE_MAP;
    if (answer->status != SLUICE_OK && !down)
        answer = &nothing;
    if (archive__over(writer, answer))
        return;
    self->incomplete |= failed && self->step != STEP_EVENTS;
    json_auto_t *response = answer->object_count == 0
                                ? json_object()
                                : json_loadb(answer->objects[0].data, answer->objects[0].data_size, 0, NULL);
    const json_t *items = json_object_get(response, "items");
    const uint64_t next = items != NULL ? number_of(response, "next") : 0;
    self->broken |= response == NULL;
    if (self->step == STEP_LEDGER) {
        take_marks(self, json_object_get(response, "marks"));
        json_object_del(response, "marks");
        self->broken |= json_object_update(shard_facts(self), response) != 0;
    } else if (self->step == STEP_CURSORS) {
        set(self, shard_facts(self), "cursors", json_incref(response));
    } else if (self->step == STEP_MARKS) {
        take_marks(self, items);
        take_limits(writer, response);
    } else if (self->from == 0) {
        take_outbox(writer, response);
    } else if (failed) {
        abandon_search(writer, "unread");
    } else {
        self->placed = true;
        self->old |= json_is_true(json_object_get(response, "old"));
        for (size_t i = 0; i < json_array_size(items); i++)
            take_event(writer, json_array_get(items, i));
    }
    self->stalls = next == self->from ? self->stalls + 1 : 0;
    self->from = next;
    limit_search(writer);
    archive__find_waiting(writer);
}

static void ask(struct archive_writer *writer, const char *what, uint32_t shard, uint64_t from)
{
    struct archive_waiting *self = writer->waiting;
    const uint64_t to = self->background != 0 && self->from != 0 ? self->backfill_to : writer->plan.at;
    writer->asking = true;
    sluice__waiting_ask(writer->client, &writer->call, shard,
                        json_pack("{s:s, s:s*, s:I, s:I, s:I, s:s*, s:i, s:I, s:i, s:I, s:I}", "ask", what, "lambda",
                                  lambda_name(writer), "from", (json_int_t)from, "to", (json_int_t)to, "epoch",
                                  (json_int_t)number_of(shard_facts(self), "epoch"), "checkpoint", self->checkpoint_hex,
                                  "waits", self->stalls >= EAGER_REQUESTS, "after", (json_int_t)self->after, "placed",
                                  self->placed, "background", (json_int_t)(self->background != 0 ? writer->plan.at : 0),
                                  "backfill", (json_int_t)self->background),
                        on_response, writer);
}

const struct map_shard *archive__shard_after(const struct map *map, uint32_t id)
{
    const struct map_shard *next = NULL;
    for (const struct map_shard *shard = map->shards; shard < map->shards + map->shard_count; shard++) {
        const struct map_pool *pool = &map->pools[shard->pool];
        if (shard->id > id && (next == NULL || shard->id < next->id) && pool->state == MAP_POOL_LIVE &&
            pool->kind != MAP_POOL_TRIGGER &&
            (!run_is_internal_pool(pool->prefix) || strcmp(pool->prefix, RUN_STATE_POOL) == 0))
            next = shard;
    }
    return next;
}

/* False: that was the last. */
static bool next_shard(struct archive_waiting *self, const struct map *map)
{
    const struct map_shard *next = archive__shard_after(map, self->shard);
    self->shard = next != NULL ? next->id : 0;
    if (next != NULL && number_of(shard_facts(self), "epoch") < next->epoch)
        set(self, self->shards, name_of(next->id).text, json_pack("{s:I}", "epoch", (json_int_t)next->epoch));
    return next != NULL;
}

/* The `started_ns` of the current lambda's next backfill, or 0. */
static uint64_t next_backfill(struct archive_writer *writer)
{
    const char *name = lambda_name(writer);
    const struct map_lambda *lambda = name != NULL ? map_lambda_find(sluice__map(writer->client), name) : NULL;
    const struct map_background *each = lambda != NULL ? &lambda->background : NULL;
    while (each != NULL && each->started_ns <= writer->waiting->background)
        each = each->next;
    return each != NULL ? each->started_ns : 0;
}

void archive__find_waiting(struct archive_writer *writer)
{
    static const char *const asks[] = {"ledger", "cursors", "marks", "events"};
    struct archive_waiting *self = writer->waiting;
    while (self->step != STEP_PARKED && self->from == 0 && json_object_size(self->unsent) == 0) {
        end_feed(writer);
        if (self->step == STEP_EVENTS && self->shard == 0 && self->background == 0)
            allot_time(writer);
        if (next_shard(self, sluice__map(writer->client))) {
            if (self->step == STEP_EVENTS)
                begin_feed(writer);
            else if (!self->incomplete)
                self->from = MAX(number_of(shard_facts(self), "next"), 1);
            limit_search(writer);
        } else if (self->step == STEP_EVENTS) {
            self->background = next_backfill(writer);
            self->lambda += self->background == 0;
            self->step = lambda_name(writer) != NULL ? STEP_EVENTS : STEP_PARKED;
        } else if (++self->step == STEP_MARKS) {
            archive__pin(writer);
            return;
        }
    }
    if (self->step == STEP_PARKED) {
        json_object_clear(self->runs);
        write_fan_ins(writer);
        list_parked(writer, NULL);
    } else if (self->from != 0) {
        ask(writer, asks[self->step], self->shard, self->from);
    } else {
        const struct run run = run_of(self, strtoull(json_object_iter_key(json_object_iter(self->unsent)), NULL, 10));
        ask(writer, "outbox", run.shard, run.outbox);
    }
}

void archive__prepare_waiting(struct archive_writer *writer)
{
    const struct map *map = sluice__map(writer->client);
    struct site_plan *site = &writer->plan.site;
    if (map->lambda_count == 0)
        site->tags_from = 0;
    for (size_t i = 0; site->tags_from != 0 && i < map->lambda_count; i++)
        site->fans_in |= fans_in(&map->lambdas[i]);
    if (site->tags_from == 0 || writer->plan.at != 0) {
        archive__pin(writer);
    } else if ((writer->waiting = malloc(sizeof(*writer->waiting))) == NULL) {
        (void)archive__over(writer, &(struct sluice_answer){.status = SLUICE_MEMORY});
    } else {
        site->tags_from = writer->plan.ranges ? 1 : UINT64_MAX;
        *writer->waiting = (struct archive_waiting){.shards = json_object(),
                                                    .runs = json_object(),
                                                    .summary = json_object(),
                                                    .keys = json_object(),
                                                    .unsent = json_object()};
        archive__find_waiting(writer);
    }
}

bool archive__describe_waiting(const struct archive_waiting *self, json_t *content)
{
    return self == NULL ||
           (!self->broken && !self->lines.failed && json_object_set(content, "waiting", self->summary) == 0);
}

bool archive__put_waiting(struct archive_writer *writer, struct emit *out)
{
    struct archive_waiting *self = writer->waiting;
    if (self == NULL || self->lines_sent == self->lines.out.size)
        return false;
    const char *first = (const char *)self->lines.out.data + self->lines_sent;
    const char *last = rawmemchr(first + MIN(BLOCK_BYTES, self->lines.out.size - self->lines_sent) - 1, '\n');
    const struct sluice_object record = {.key = WAITING_RECORD_KEY,
                                         .key_size = strlen(WAITING_RECORD_KEY),
                                         .content_type = "",
                                         .version = 1,
                                         .time_ns = 1, /* an earlier release takes it for an unused upload */
                                         .object_time_ns = 1,
                                         .data = first,
                                         .data_size = (size_t)(last + 1 - first)};
    self->lines_sent += record.data_size;
    archive__put_objects(writer, &(struct sluice_answer){.objects = &record, .object_count = 1}, BACKUP_LAMBDAS, out);
    return true;
}

void archive__free_waiting(struct archive_waiting *self)
{
    if (self == NULL)
        return;
    json_decref(self->shards);
    json_decref(self->runs);
    json_decref(self->summary);
    json_decref(self->keys);
    json_decref(self->unsent);
    emit_free(&self->lines);
    free(self);
}
