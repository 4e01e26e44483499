/* Tells a restore of versions what the lambdas of an image had left to do. The store is paused, so nothing changes
 * between two requests, and it has no clients whom a read from the disk would delay. */
#include "core/shard/retention/waiting.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/base/crc.h"
#include "core/shard/common/common__.h"
#include "core/shard/machine/machine_cursors.h"
#include "core/shard/machine/machine_runs.h"
#include "core/shard/read/causes.h"
#include "core/shard/read/marks.h"
#include "core/shard/read/read__.h"
#include "core/shard/retention/missed.h"
#include "core/versions/rules/events.h"
#include "core/versions/walk/outline.h"
#include "protocol/lambda/author.h"
#include "protocol/lambda/backfill/backfill.h"
#include "protocol/lambda/backfill/lambda_pins.h"
#include "protocol/lambda/checkpoint.h"
#include "protocol/lambda/outbox.h"
#include "protocol/lambda/restored.h"
#include "protocol/map/map.h"
#include "protocol/text/hex.h"

struct inquiry {
    struct replica *replica;
    const struct map *map;
    const json_t *request;
    json_t *response;
    json_t *found; /* its member that has the result */
    const struct map_lambda *lambda;
    const struct map_background *backfill; /* whose events are asked for; NULL: the live ones */
    struct pattern **patterns; /* by watch, first the lambda's and then its canary's; NULL where it is no pattern */
    size_t pattern_count;
    struct run_checkpoint checkpoint;
    enum sluice_status status;
};

static uint64_t asked(const struct inquiry *self, const char *name)
{
    return (uint64_t)json_integer_value(json_object_get(self->request, name));
}

static void set(struct inquiry *self, json_t *object, const char *name, json_t *value)
{
    if (json_object_set_new(object, name, value) != 0)
        self->status = SLUICE_MEMORY;
}

static void add(struct inquiry *self, json_t *item)
{
    if (json_array_append_new(self->found, item) != 0)
        self->status = SLUICE_MEMORY;
}

static json_t *hex_json(struct slice bytes)
{
    char *text = malloc(2 * bytes.size + 1);
    if (text != NULL)
        hex_write(bytes.data, bytes.size, text);
    json_t *json = json_string_nocheck(text);
    free(text);
    return json;
}

/* --- Runs --- */

static void add_mark(void *arg, const struct machine_mark *mark)
{
    struct lambda_write write = {0};
    uint64_t effects = 0;
    for (size_t at = 0; mark->outbox.size > 0 && outbox_next(mark->outbox.data, mark->outbox.size, &at, &write) == 1;)
        if (!write.internal)
            effects = run_sequence_index(write.sequence) + 1;
    add(arg, json_pack("[I, I, i, I, I, i]", (json_int_t)mark->client, (json_int_t)mark->sequence, (int)mark->flags,
                       (json_int_t)mark->revision, (json_int_t)effects, (int)run_stamp_tag(write.map_stamp)));
}

static void tell_outbox(struct inquiry *self)
{
    const struct slice outbox = machine_outbox(self->replica->machine, asked(self, "from"), 0);
    struct lambda_write write = {.internal = true};
    size_t offset = 0;
    while (write.internal) /* a restore queues events only under the keys of users */
        if (outbox.size > WAITING_OUTBOX_BYTES_MAX || outbox_next(outbox.data, outbox.size, &offset, &write) != 1)
            return;
    set(self, self->response, "outbox", hex_json(outbox));
    set(self, self->response, "key", json_stringn(write.key, write.key_size));
}

/* --- The log --- */

typedef void (*visitor)(struct inquiry *self, const struct entry *entry, const struct wire_command *command);

/* Only a resumed event's value is needed. */
static enum sluice_status read_entry(struct versions *versions, uint64_t revision, struct entry *out)
{
    const enum sluice_status status = versions_outline(versions, revision, out);
    const struct wire_command *command = status == SLUICE_OK ? watch__command(out) : NULL;
    struct wire_operation_view view;
    for (size_t offset = 0; command != NULL && wire_operation_next(command, &offset, &view);)
        if (resume_is_key(view.key, view.operation->key_size)) {
            buf_unref(out->body);
            return versions_entry(versions, revision, out);
        }
    return status;
}

/* Visits a page of the writes from `revision` up to the time `to`. */
static void walk(struct inquiry *self, uint64_t revision, uint64_t to, visitor visit)
{
    struct versions *versions = self->replica->versions;
    const uint64_t until_ns = host__now(self->replica->host) + HOST__PAGE_NS;
    struct entry entry;
    do {
        enum sluice_status status = versions_next(versions, revision, &revision);
        if (status == SLUICE_OK)
            status = read_entry(versions, revision++, &entry);
        if (status != SLUICE_OK) {
            self->status = status == SLUICE_NOT_FOUND ? self->status : status;
            return;
        }
        const struct wire_command *command = entry.time <= to ? watch__command(&entry) : NULL;
        if (command != NULL)
            visit(self, &entry, command);
        buf_unref(entry.body);
    } while (self->status == SLUICE_OK && entry.time <= to && host__now(self->replica->host) < until_ns);
    if (entry.time <= to)
        set(self, self->response, "next", json_integer((json_int_t)revision));
}

static uint64_t revision_after(struct inquiry *self, uint64_t time)
{
    uint64_t revision = 1;
    const enum sluice_status status = versions_revision_after(self->replica->versions, time, &revision);
    if (status != SLUICE_OK)
        self->status = status;
    return revision;
}

/* The effects of a batch name only its last event, so their origins tell whether it had earlier ones. */
static void find_late(struct inquiry *self, const struct entry *, const struct wire_command *command)
{
    const struct wire_run *run = wire_run_of(command);
    char feed[24];
    if (run == NULL)
        return;
    const bool is_early =
        run->origin.time != 0 && run->origin.time <= asked(self, "until") && !run_origin_in_background(&run->origin);
    const json_int_t revision = is_early ? 1 : (json_int_t)run_event_revision(run_sequence_event(command->sequence));
    /* Only a commit names its feed. Any other effect has that as its client. */
    (void)snprintf(feed, sizeof(feed), "%llu", (unsigned long long)(run->feed != 0 ? run->feed : command->client));
    const json_t *known = json_object_get(self->found, feed);
    if (known == NULL || revision < json_integer_value(known))
        set(self, self->found, feed, json_integer(revision));
}

/* --- Events --- */

static void release_patterns(struct inquiry *self)
{
    while (self->pattern_count > 0)
        pattern_destroy(self->patterns[--self->pattern_count]);
    free((void *)self->patterns);
}

/* Compiles the lambda's patterns. False: none of them can match in this shard's pool. */
static bool compile_patterns(struct inquiry *self)
{
    const struct map_lambda *lambda = self->lambda;
    const struct map_pool *pool = &self->map->pools[map_shard_find(self->map, self->replica->group)->pool];
    bool watches = false;
    char error[128];
    if (run_is_internal_pool(pool->prefix) || !missed__has_events(self->replica, self->map, lambda))
        return false;
    self->patterns = (struct pattern **)calloc(
        lambda->watch_count + (lambda->canary != NULL ? lambda->canary->watch_count : 0), sizeof(*self->patterns));
    if (self->patterns == NULL)
        self->status = SLUICE_MEMORY;
    for (; lambda != NULL; lambda = lambda->canary)
        for (size_t i = 0; self->status == SLUICE_OK && i < lambda->watch_count; i++) {
            const struct map_watch *watch = &lambda->watches[i];
            struct pattern **pattern = &self->patterns[self->pattern_count++];
            size_t size;
            if (watch->kind < MAP_WATCH_DELTAS && pattern_compile(watch->kind, watch->pattern, strlen(watch->pattern),
                                                                  pattern, error, sizeof(error)) == SLUICE_MEMORY)
                self->status = SLUICE_MEMORY;
            const char *prefix = *pattern != NULL ? pattern_prefix(*pattern, &size) : NULL;
            watches |= prefix != NULL &&
                       (map_pool_of(self->map, prefix, size) == pool || strncmp(pool->prefix, prefix, size) == 0);
        }
    return watches && self->status == SLUICE_OK;
}

/* The log also has commands that the shard refused. */
static bool made(struct inquiry *self, const struct entry *entry, const struct wire_operation_view *view,
                 uint32_t operation, struct version *out)
{
    const struct slice key = {view->key, view->operation->key_size};
    struct version version;
    const enum sluice_status status = versions_here(self->replica->versions, key, 0, entry->time, &version);
    if (status == SLUICE_MEMORY || status == SLUICE_CORRUPT)
        self->status = status;
    if (status != SLUICE_OK)
        return false;
    *out = (struct version){.key = view->key,
                            .key_size = view->operation->key_size,
                            .content_type = view->content_type,
                            .content_type_size = view->operation->content_type_size,
                            .flags = version.flags,
                            .version = version.version,
                            .revision = version.revision,
                            .operation = version.operation,
                            .time = version.time,
                            .object_time = version.object_time};
    version_release(&version);
    return out->revision == entry->index && out->operation == operation;
}

/* The version of the lambda that has the key, if it watches it. */
static const struct map_lambda *watcher_of(const struct inquiry *self, const char *key, size_t size)
{
    const struct map_lambda *canary = self->lambda->canary;
    const struct map_lambda *lambda =
        canary != NULL && map_key_place(key, size) < canary->share ? canary : self->lambda;
    struct pattern **patterns = self->patterns + (lambda == canary ? self->lambda->watch_count : 0);
    for (size_t i = 0; i < lambda->watch_count && !wire_key_internal(key, size); i++)
        if (patterns[i] != NULL && pattern_match(patterns[i], key, size))
            return lambda;
    return NULL;
}

/* Has the background backfill taken over the events that were waiting at its start? */
static bool has_backlog(const struct inquiry *self)
{
    return self->backfill != NULL && self->lambda->former.after_ns != 0 &&
           backfill_is_split(self->backfill, self->lambda->registered_ns);
}

/* Has an earlier restore queued this event for the lambda? */
static bool is_resumed(const struct inquiry *self, const char *key, size_t size)
{
    const char *name = map_lambda_first_name(self->lambda);
    const size_t start = strlen(RESUME_PREFIX), end = start + strlen(name);
    return resume_is_key(key, size) && (self->backfill == NULL || has_backlog(self)) && size > end && key[end] == '/' &&
           memcmp(key + start, name, end - start) == 0 &&
           !resume_is_obsolete(key, size, map_image_copied_ns(self->map));
}

/* As a later stage assumes it: the earliest end of a range that may hold the origin. 1: none is known. */
static uint64_t backfill_end(struct inquiry *self, uint64_t origin)
{
    const struct map *map = self->map;
    uint64_t end;
    const enum sluice_status status = causes__backfill_end(self->replica->versions, origin, &end);
    if (status == SLUICE_MEMORY || status == SLUICE_CORRUPT)
        self->status = status;
    for (size_t i = 0; i < map->lambda_count; i++)
        if (map->lambdas[i].background.to_ns >= origin)
            end = MIN(end, map->lambdas[i].background.to_ns);
    return end != UINT64_MAX ? end : 1;
}

static json_t *event_json(struct inquiry *self, const struct map_lambda *lambda, const struct wire_command *command,
                          const struct version *version)
{
    const struct map_background *background = self->backfill;
    const uint64_t in_order_to = self->lambda->from_ns != 0 ? self->lambda->registered_ns : 0;
    const struct event_rule rule = {.options = &lambda->options,
                                    .latest = strcmp(map_lambda_order(self->lambda), "latest") == 0,
                                    .backfill_to = background != NULL ? background->to_ns : in_order_to};
    if (!version_is_event(version, rule) ||
        run_checkpoint_covers(self->checkpoint, version->revision, crc32c(version->key, version->key_size)))
        return NULL;
    const struct run_place place = {self->replica->group, version->operation, version->time, version->object_time};
    const struct host_backfill backfill = {.to = rule.backfill_to,
                                           .known = background != NULL ? background->started_ns : in_order_to,
                                           .marks = background != NULL ? RUN_ORIGIN_BACKGROUND
                                                                       : in_order_marks(self->lambda)};
    struct run_origin origin;
    const enum sluice_status status = marks__origin(self->replica, &backfill, command, version, &origin);
    if (status != SLUICE_OK) {
        self->status = status == SLUICE_NOT_FOUND ? self->status : status;
        return NULL;
    }
    const struct stored_type type = stored_type_read(version->content_type, version->content_type_size);
    json_t *pins = map_background_pins(&lambda->background, background, lambda->pins, map_lambda_pins_until(lambda),
                                       origin.time, version->time);
    json_t *event = json_pack("{s:s%, s:I, s:I, s:I, s:I, s:b, s:O*}", "key", version->key, (size_t)version->key_size,
                              "version", (json_int_t)version->version, "shard", (json_int_t)place.shard, "revision",
                              (json_int_t)version->revision, "time_ns", (json_int_t)version->time, "skips",
                              event_rule_skips(rule, origin.time), LAMBDA_PINS, pins);
    set(self, event, "origin",
        json_sprintf("%llu %llu %llu", (unsigned long long)origin.time, (unsigned long long)origin.object_time,
                     (unsigned long long)origin.id));
    if (background == NULL && run_origin_in_background(&origin) && version_is_backdated(version))
        set(self, event, "yields", json_true());
    if (background != NULL || (run_origin_in_background(&origin) && version->time > in_order_to))
        set(self, event, "backfill_to",
            json_integer((json_int_t)(background != NULL ? background->to_ns : backfill_end(self, origin.time))));
    if (run_origin_marks(&origin) != 0)
        set(self, event, "marks", json_integer(run_origin_marks(&origin)));
    if (type.labels_size > 0)
        set(self, event, "labels", json_stringn(type.labels, type.labels_size));
    return event;
}

static void find_events(struct inquiry *self, const struct entry *entry, const struct wire_command *command)
{
    struct wire_operation_view view;
    struct version version;
    size_t offset = 0;
    for (uint32_t i = 0; wire_operation_next(command, &offset, &view); i++) {
        const struct map_lambda *lambda = watcher_of(self, view.key, view.operation->key_size);
        if ((lambda == NULL && !is_resumed(self, view.key, view.operation->key_size)) ||
            !made(self, entry, &view, i, &version))
            continue;
        json_t *event = lambda != NULL ? event_json(self, lambda, command, &version)
                                       : json_loadb(view.value, view.operation->value_size, 0, NULL);
        if (!json_is_object(event)) {
            json_decref(event);
            continue;
        }
        set(self, event, "number", json_integer((json_int_t)run_event(entry->index, i)));
        add(self, event);
    }
}

static void tell_events(struct inquiry *self)
{
    const struct replica *replica = self->replica;
    const struct map_background *backfill = self->backfill;
    const uint64_t until = asked(self, "until");
    char name[MAP_LAMBDA_NAME_BYTES_MAX + 1];
    map_lambda_cursor(self->lambda, backfill, name);
    const uint64_t feed = author_feed(name, replica->group, replica->epoch);
    const uint64_t cursor = machine_cursor(replica->machine, name, strlen(name));
    const struct slice checkpoint = machine_checkpoint(replica->machine, feed);
    self->checkpoint = run_checkpoint_read(checkpoint.data, checkpoint.size);
    set(self, self->response, "feed", json_integer((json_int_t)feed));
    set(self, self->response, "cursor", json_integer((json_int_t)cursor));
    set(self, self->response, "checkpoint", hex_json(checkpoint));
    if (!compile_patterns(self))
        return;
    set(self, self->response, "last", json_integer((json_int_t)revision_after(self, until) - 1));
    if (backfill != NULL && (backfill->cancelled || backfill->replace.phase != REPLACE_NONE))
        return;
    uint64_t after = backfill != NULL ? backfill->from_ns - 1 : map_lambda_after(self->lambda);
    after = has_backlog(self) ? MIN(after, self->lambda->former.after_ns) : after;
    /* A backfill can run restored versions, which are not in the log at their own times. */
    const struct machine_restored *restored = machine_restored(replica->machine);
    set(self, self->response, "unlisted", json_boolean(after < restored->time && cursor < restored->last));
    const uint64_t from = asked(self, "from") != 0 ? asked(self, "from") : MAX(cursor + 1, revision_after(self, after));
    if (self->status == SLUICE_OK)
        walk(self, from, backfill != NULL ? MIN(backfill->to_ns, until) : until, find_events);
}

/* --- Requests --- */

static bool find_feed(struct inquiry *self, const char *name)
{
    const uint64_t started = asked(self, "backfill");
    self->lambda = map_lambda_find(self->map, name);
    if (self->lambda != NULL && started != 0)
        self->backfill = map_background_find(&self->lambda->background, started);
    return self->lambda != NULL && (started == 0 || self->backfill != NULL);
}

static bool begin_list(struct inquiry *self, const char *name, json_t *empty)
{
    self->found = empty;
    set(self, self->response, name, empty);
    return self->status == SLUICE_OK;
}

static void tell(struct inquiry *self, const char *ask, const char *lambda)
{
    if (strcmp(ask, "runs") == 0) {
        if (begin_list(self, "runs", json_array()))
            machine_each_mark(self->replica->machine, add_mark, self);
    } else if (strcmp(ask, "late") == 0) {
        const uint64_t from =
            asked(self, "from") != 0 ? asked(self, "from") : revision_after(self, asked(self, "until"));
        if (begin_list(self, "feeds", json_object()))
            walk(self, from, UINT64_MAX, find_late);
    } else if (strcmp(ask, "outbox") == 0) {
        tell_outbox(self);
    } else if (strcmp(ask, "events") != 0 || !find_feed(self, lambda)) {
        self->status = SLUICE_INVALID;
    } else if (begin_list(self, "events", json_array())) {
        tell_events(self);
    }
}

void waiting__serve(struct replica *replica, void *link, const struct wire_header *header, const uint8_t *body)
{
    struct host *host = replica->host;
    const struct map *map = host->env.map == NULL ? NULL : host->env.map(host->env.arg);
    if ((header->flags & WIRE_FLAG_ADMIN) == 0 || map == NULL || map->image.phase != MAP_IMAGE_PAUSED ||
        map_shard_find(map, replica->group) == NULL) {
        serve__text(host, link, header, SLUICE_INVALID, "only an admin of a paused store can list waiting events");
        return;
    }
    if (!replica->leading) {
        serve__elsewhere(replica, link, header->request_id);
        return;
    }
    json_auto_t *request = json_loadb((const char *)body, header->body_size, 0, NULL);
    json_auto_t *response = json_object();
    struct inquiry self = {.replica = replica, .map = map, .request = request, .response = response};
    const char *ask = "";
    const char *lambda = "";
    (void)json_unpack(request, "{s:s, s?s}", "ask", &ask, "lambda", &lambda);
    tell(&self, ask, lambda);
    release_patterns(&self);
    char *text = self.status == SLUICE_OK ? json_dumps(response, JSON_COMPACT) : NULL;
    if (text != NULL && strlen(text) > WIRE_VALUE_BYTES_MAX)
        self.status = SLUICE_TOO_LARGE;
    if (text != NULL && self.status == SLUICE_OK)
        host_reply(host, link, header, SLUICE_OK, 0, text, strlen(text));
    else
        serve__text(host, link, header, self.status != SLUICE_OK ? self.status : SLUICE_MEMORY,
                    "a shard cannot list the events that wait for lambdas");
    free(text);
}
