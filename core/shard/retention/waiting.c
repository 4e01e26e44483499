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
#include "core/shard/read/watch/unfinished.h"
#include "core/shard/retention/missed.h"
#include "core/shard/retention/samples.h"
#include "core/versions/rules/events.h"
#include "core/versions/step.h"
#include "core/versions/walk/outline.h"
#include "protocol/lambda/author.h"
#include "protocol/lambda/backfill/backfill.h"
#include "protocol/lambda/backfill/lambda_pins.h"
#include "protocol/lambda/checkpoint.h"
#include "protocol/lambda/outbox.h"
#include "protocol/lambda/restored.h"
#include "protocol/map/map.h"
#include "protocol/text/hex.h"

#define PAGE_ITEMS 1000U

struct inquiry {
    struct replica *replica;
    const struct map *map;
    const json_t *request;
    json_t *response;
    json_t *found;
    const struct map_lambda *lambda;
    const struct map_background *backfill; /* whose events are asked for; NULL: the live ones */
    struct pattern **patterns; /* by watch, first the lambda's and then its canary's; NULL where it is no pattern */
    size_t pattern_count;
    struct run_checkpoint checkpoint; /* of the request */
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

/* --- The present --- */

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

static void tell_ledger(struct inquiry *self)
{
    machine_each_mark(self->replica->machine, add_mark, self);
    set(self, self->response, "marks", json_incref(self->found));
    set(self, self->response, "epoch", json_integer((json_int_t)self->replica->epoch));
    set(self, self->response, "next", json_integer((json_int_t)versions_applied(self->replica->versions, NULL) + 1));
}

static void release_patterns(struct inquiry *self)
{
    while (self->pattern_count > 0)
        pattern_destroy(self->patterns[--self->pattern_count]);
    free((void *)self->patterns);
    self->patterns = NULL;
}

/* Compiles the lambda's patterns. False: none of them can match in this shard's pool. */
static bool select_lambda(struct inquiry *self, const struct map_lambda *lambda)
{
    const struct map_pool *pool = &self->map->pools[map_shard_find(self->map, self->replica->group)->pool];
    bool watches = false;
    char error[128];
    release_patterns(self);
    if (lambda == NULL || run_is_internal_pool(pool->prefix) || !missed__has_events(self->replica, self->map, lambda))
        return false;
    self->lambda = lambda;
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

static uint64_t cursor_of(const struct replica *replica, const char *name)
{
    return machine_cursor(replica->machine, name, strlen(name));
}

/* The cursor is up to a second behind, and that of an idle feed thousands of entries. Those may match a filter that the
 * lambda has got since. */
static uint64_t finished_upto(const struct replica *replica, const char *name)
{
    uint64_t finished = cursor_of(replica, name);
    for (const struct host__reader *feed = replica->feeds; feed != NULL; feed = feed->feed_next) {
        if (feed->feed.lambda == NULL || strcmp(feed->feed.lambda, name) != 0)
            continue;
        if (unfinished__origin(feed) == 0 && feed->next_revision > finished)
            finished = feed->next_revision - 1;
        else if (feed->feed.finished != NULL)
            finished = MAX(finished, feed->feed.finished(feed->feed.arg));
    }
    return finished;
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

static json_t *checkpoint_json(const struct replica *replica, const char *cursor)
{
    return hex_json(machine_checkpoint(replica->machine, author_feed(cursor, replica->group, replica->epoch)));
}

static void tell_cursors(struct inquiry *self)
{
    const struct replica *replica = self->replica;
    for (size_t i = 0; i < self->map->lambda_count; i++) {
        const struct map_lambda *lambda = &self->map->lambdas[i];
        char name[MAP_LAMBDA_NAME_BYTES_MAX + 1];
        map_lambda_cursor(lambda, NULL, name);
        const bool watches = select_lambda(self, lambda);
        set(self, self->response, name,
            json_pack("{s:I, s:o, s:b}", "cursor",
                      (json_int_t)(watches ? finished_upto(replica, name) : cursor_of(replica, name)), "checkpoint",
                      checkpoint_json(replica, name), "watches", watches));
        for (const struct map_background *each = &lambda->background; watches && each != NULL && each->started_ns != 0;
             each = each->next) {
            map_lambda_cursor(lambda, each, name);
            if (!each->cancelled && each->replace.phase == REPLACE_NONE &&
                cursor_of(replica, name) <= versions_applied(replica->versions, NULL))
                set(self, self->response, name,
                    json_pack("{s:I, s:o}", "cursor", (json_int_t)cursor_of(replica, name), "checkpoint",
                              checkpoint_json(replica, name)));
        }
    }
}

static void tell_limits(struct inquiry *self)
{
    const struct replica *replica = self->replica;
    const struct host_options *options = &replica->host->options;
    const struct map_pool *pool = &self->map->pools[map_shard_find(self->map, replica->group)->pool];
    const uint64_t age_ns = pool->backlog.age_ns != 0 ? pool->backlog.age_ns : options->retain_lambda_ns;
    const uint64_t bytes =
        pool->backlog.bytes != 0 ? pool->backlog.bytes / pool->shard_count : options->retain_lambda_bytes;
    struct samples samples;
    samples__init(&samples, replica, 0);
    const uint64_t gap = pool->shared_count > 0 ? samples__cutoff(replica) : 0;
    const uint64_t floor = samples__time_of(&samples, replica, bytes);
    set(self, self->response, "age", json_integer((json_int_t)MIN(age_ns, INT64_MAX)));
    if (!replica->memory_only) /* memory bounds a volatile pool's history */
        set(self, self->response, "floor", json_integer((json_int_t)MAX(floor, gap)));
}

/* --- The log --- */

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

static void find_marks(struct inquiry *self, const struct entry *entry, const struct wire_command *command)
{
    const struct wire_run *run = wire_run_of(command);
    struct wire_operation_view view;
    struct version version;
    size_t offset = 0;
    bool applied = false;
    if (run == NULL || command->client == 0)
        return;
    for (uint32_t i = 0;
         !applied && command->kind == WIRE_COMMAND_WRITE && wire_operation_next(command, &offset, &view); i++)
        applied = made(self, entry, &view, i, &version);
    /* A later run of its key may commit before this one has written anything. */
    applied = applied || machine_committed_at(self->replica->machine, command) == entry->index;
    add_mark(self, &(struct machine_mark){.client = command->client,
                                          .sequence = command->sequence,
                                          .flags = (applied ? WAITING_APPLIED : 0) |
                                                   ((run->flags & WIRE_RUN_COMMITS) != 0 ? WAITING_COMMITS : 0) |
                                                   ((run->flags & WIRE_RUN_COVERS) != 0 ? WAITING_COVERS : 0),
                                          .revision = entry->index,
                                          .outbox = {wire_run_outbox(run), run->outbox_size}});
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
    return resume_is_key(key, size) && (asked(self, "background") == 0 || has_backlog(self)) && size > end &&
           key[end] == '/' && memcmp(key + start, name, end - start) == 0 &&
           !resume_is_obsolete(key, size, self->map->history.restore.until_ns);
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
                                           .marks = in_order_marks(self->lambda)};
    struct run_origin origin;
    if (marks__origin(self->replica, &backfill, command, version, &origin) != SLUICE_OK)
        return NULL; /* the step is repeated if it has waited for the disk */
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
    for (uint32_t i = 0; command->kind == WIRE_COMMAND_WRITE && wire_operation_next(command, &offset, &view); i++) {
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

/* Visits the first entry from `*revision` on, and moves past it. NOT_FOUND: there is none up to the wanted time. */
static enum sluice_status visit_next(struct inquiry *self, uint64_t *revision, visitor visit)
{
    struct versions *versions = self->replica->versions;
    const struct wire_command *command;
    const char *why;
    struct entry entry;
    uint64_t next = 0;
    json_array_clear(self->found);
    if (!versions_step_begin(versions, self->replica->searching))
        return SLUICE_AGAIN;
    enum sluice_status status = versions_next(versions, *revision, &next);
    if (status == SLUICE_OK && next > versions_applied(versions, NULL))
        status = SLUICE_NOT_FOUND;
    if (status == SLUICE_OK && (status = read_entry(versions, next, &entry)) == SLUICE_OK) {
        if (entry.time > asked(self, "to"))
            status = SLUICE_NOT_FOUND;
        else if (entry.kind == ENTRY_COMMAND && entry.body != NULL &&
                 wire_command_read(entry.body->data, entry.body->size, &command, &why) == SLUICE_OK)
            visit(self, &entry, command);
        buf_unref(entry.body);
    }
    if (!versions_step_end(versions, &self->replica->searching))
        return SLUICE_AGAIN;
    *revision = next + 1;
    return status;
}

static void tell_log(struct inquiry *self, uint64_t after_ns, visitor visit)
{
    struct host *host = self->replica->host;
    const uint64_t until_ns = host__now(host) + HOST__PAGE_NS;
    json_t *items = json_array();
    uint64_t first = 1;
    enum sluice_status status = SLUICE_OK;
    /* Only once, because this search releases an entry that was fetched for the previous request. */
    if (visit != find_marks && asked(self, "placed") == 0)
        self->status = host_revision_after(host, self->replica->group, MAX(after_ns, asked(self, "after")), &first);
    set(self, self->response, "old", json_boolean(asked(self, "after") > after_ns && first > asked(self, "from")));
    if (asked(self, "epoch") != self->replica->epoch) /* the backup reports the loss of the pool's memory */
        status = SLUICE_NOT_FOUND;
    uint64_t revision = first = MAX(first, asked(self, "from"));
    while (status == SLUICE_OK && self->status == SLUICE_OK && json_array_size(items) < PAGE_ITEMS &&
           (revision == first || host__now(host) < until_ns)) {
        status = visit_next(self, &revision, visit);
        if (status == SLUICE_OK && json_array_extend(items, self->found) != 0)
            status = SLUICE_MEMORY;
    }
    set(self, self->response, "items", items);
    if (status == SLUICE_OK || (status == SLUICE_AGAIN && (revision > first || asked(self, "waits") == 0)))
        set(self, self->response, "next", json_integer((json_int_t)revision));
    else if (status != SLUICE_NOT_FOUND)
        self->status = status;
}

static void tell_marks(struct inquiry *self)
{
    tell_log(self, 0, find_marks);
    tell_limits(self);
}

static void set_outbox(struct inquiry *self, struct slice outbox)
{
    struct lambda_write write;
    size_t offset = 0;
    if (outbox.size == 0 || outbox.size > WAITING_OUTBOX_BYTES_MAX ||
        outbox_next(outbox.data, outbox.size, &offset, &write) != 1)
        return;
    while (write.internal) /* a restore queues events only under the keys of users */
        if (outbox_next(outbox.data, outbox.size, &offset, &write) != 1)
            return;
    set(self, self->response, "outbox", hex_json(outbox));
    set(self, self->response, "key", json_stringn(write.key, write.key_size));
}

static void find_outbox(struct inquiry *self, const struct entry *entry, const struct wire_command *command)
{
    const struct wire_run *run = wire_run_of(command);
    if (run != NULL && entry->index == asked(self, "from"))
        set_outbox(self, (struct slice){wire_run_outbox(run), run->outbox_size});
}

static void tell_outbox(struct inquiry *self)
{
    uint64_t revision = MAX(asked(self, "from"), 1);
    const struct slice kept = machine_outbox(self->replica->machine, revision, 0);
    if (kept.size > 0)
        set_outbox(self, kept);
    else if (visit_next(self, &revision, find_outbox) == SLUICE_AGAIN)
        self->status = SLUICE_AGAIN;
}

/* An earlier release does not name the backfill. One that has left the map has no events to tell. */
static void tell_events(struct inquiry *self)
{
    const struct map_background *list = &self->lambda->background;
    if (asked(self, "background") == 0) {
        tell_log(self, map_lambda_after(self->lambda), find_events);
        return;
    }
    self->backfill = asked(self, "backfill") != 0 ? map_background_find(list, asked(self, "backfill")) : list;
    if (self->backfill != NULL)
        tell_log(self, has_backlog(self) ? self->lambda->former.after_ns : self->backfill->from_ns - 1, find_events);
}

static void tell(struct inquiry *self, const char *ask, const char *lambda)
{
    if (strcmp(ask, "ledger") == 0)
        tell_ledger(self);
    else if (strcmp(ask, "cursors") == 0)
        tell_cursors(self);
    else if (strcmp(ask, "marks") == 0)
        tell_marks(self);
    else if (strcmp(ask, "outbox") == 0)
        tell_outbox(self);
    else if (strcmp(ask, "events") != 0)
        self->status = SLUICE_INVALID;
    else if (select_lambda(self, map_lambda_find(self->map, lambda)))
        tell_events(self);
}

void waiting__serve(struct replica *replica, void *link, const struct wire_header *header, const uint8_t *body)
{
    struct host *host = replica->host;
    if (!replica->leading) {
        serve__elsewhere(replica, link, header->request_id);
        return;
    }
    json_auto_t *request = json_loadb((const char *)body, header->body_size, 0, NULL);
    json_auto_t *response = json_object(), *found = json_array();
    const struct map *map = host->env.map == NULL ? NULL : host->env.map(host->env.arg);
    struct inquiry self = {.replica = replica, .map = map, .request = request, .response = response, .found = found};
    const char *ask, *lambda = "";
    size_t size;
    void *checkpoint = run_checkpoint_from_hex(json_string_value(json_object_get(request, "checkpoint")), &size);
    self.checkpoint = run_checkpoint_read(checkpoint, size);
    if (checkpoint == NULL || (header->flags & WIRE_FLAG_ADMIN) == 0 ||
        json_unpack(request, "{s:s, s?s}", "ask", &ask, "lambda", &lambda) != 0)
        self.status = SLUICE_INVALID;
    else if (map == NULL || map->epoch < header->map_epoch || map_shard_find(map, replica->group) == NULL ||
             !replica__closed(replica, asked(&self, "to")))
        self.status = SLUICE_AGAIN; /* a deposed leader may lack entries */
    else
        tell(&self, ask, lambda);
    free(checkpoint);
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
