/* Counts the events that a lambda misses. Removed versions cannot be counted afterwards, so the leader:
 *
 * 1. tallies the lambda's events up to a cutoff that passes it, as a span, before it proposes that cutoff;
 * 2. subtracts each one that the lambda still takes, for example because it is an object's latest version;
 * 3. reports the rest as missed when the feed has passed the span.
 *
 * Tallies live in the leader's memory. A lambda that keeps up has none.
 *
 * Invariant: spans ascend without overlap, so no event counts twice. */
#include "core/shard/retention/missed.h"

#include <stdlib.h>
#include <string.h>

#include "core/base/audit.h"
#include "core/shard/common/common__.h"
#include "core/shard/read/read__.h"
#include "core/shard/read/watch/tally.h"
#include "core/shard/retention/retention__.h"
#include "core/versions/rules/events.h"
#include "core/versions/step.h"
#include "core/versions/walk/outline.h"
#include "protocol/lambda/options/permissions.h"
#include "protocol/large.h"
#include "protocol/map/map.h"

#define ENTRIES_PER_LOOK  16U /* between two looks at the clock */
#define ENTRIES_PER_ROUND 4096U

/* A lambda as this shard sees it, with or without a feed. */
struct subscriber {
    const char *name;
    uint64_t registered_ns;
    uint64_t revision; /* of its next event, at the earliest */
    uint32_t operation;
    struct host__reader *feed;      /* NULL: it is disabled, is being loaded, or has failed to load */
    const struct map_lambda *entry; /* without a feed */
    struct pattern **patterns;      /* of `entry`, compiled when first needed; NULL where a watch is no pattern */
};

static void drop_unwanted(struct replica *self)
{
    for (struct host__reader *feed = self->feeds; feed != NULL; feed = feed->feed_next)
        if (feed->tally != NULL && !feed->tally->wanted)
            feed->tally = NULL;
    for (struct missed__tally **at = &self->tallies; *at != NULL;) {
        struct missed__tally *tally = *at;
        if (tally->wanted) {
            tally->wanted = false;
            at = &tally->next;
            continue;
        }
        *at = tally->next;
        versions_fetch_release(tally->fetch);
        free(tally);
    }
}

void missed__deinit(struct replica *self)
{
    drop_unwanted(self);
}

/* ---- Counting ---- */

static bool compile(struct subscriber *self)
{
    char error[128];
    if (self->feed != NULL || self->patterns != NULL)
        return true;
    self->patterns = (struct pattern **)calloc(self->entry->watch_count, sizeof(*self->patterns));
    for (size_t i = 0; self->patterns != NULL && i < self->entry->watch_count; i++) {
        const struct map_watch *watch = &self->entry->watches[i];
        if (watch->kind < MAP_WATCH_DELTAS &&
            pattern_compile(watch->kind, watch->pattern, strlen(watch->pattern), &self->patterns[i], error,
                            sizeof(error)) == SLUICE_MEMORY)
            return false;
    }
    return self->patterns != NULL;
}

static void release(struct subscriber *self)
{
    for (size_t i = 0; self->patterns != NULL && i < self->entry->watch_count; i++)
        pattern_destroy(self->patterns[i]);
    free((void *)self->patterns);
}

static bool watches(const struct subscriber *self, struct slice key)
{
    if (wire_key_internal(key.data, key.size))
        return false;
    if (self->feed != NULL)
        return watch__wants(self->feed, key.data, key.size);
    for (size_t i = 0; i < self->entry->watch_count; i++)
        if (self->patterns[i] != NULL && pattern_match(self->patterns[i], key.data, key.size))
            return true;
    return false;
}

/* The labels are taken from the entry, which is in memory. */
static bool accepts(const struct subscriber *self, const struct wire_operation_view *view, struct version version)
{
    version.key = view->key;
    version.key_size = view->operation->key_size;
    version.content_type = view->content_type;
    version.content_type_size = view->operation->content_type_size;
    if (self->feed != NULL)
        return watch__accepts(self->feed, &version);
    const struct map_lambda *entry = self->entry;
    return version_is_event(&version,
                            (struct event_rule){.options = &entry->options,
                                                .latest = strcmp(map_lambda_order(entry), "latest") == 0,
                                                .backfill_to = entry->from_ns != 0 ? entry->registered_ns : 0});
}

/* An operation whose condition failed made no version, and so no event. */
static uint64_t events_of(const struct replica *self, const struct subscriber *lambda, const struct entry *entry,
                          uint32_t first)
{
    const struct wire_command *command = entry->time > lambda->registered_ns ? watch__command(entry) : NULL;
    struct wire_operation_view view;
    size_t offset = 0;
    uint64_t events = 0;
    for (uint32_t number = 0; command != NULL && wire_operation_next(command, &offset, &view); number++) {
        const struct slice key = {view.key, view.operation->key_size};
        struct version version;
        if (number < first || !watches(lambda, key) ||
            versions_here(self->versions, key, 0, entry->time, &version) != SLUICE_OK)
            continue;
        events += version.revision == entry->index && version.operation == number && accepts(lambda, &view, version);
        version_release(&version);
    }
    return events;
}

/* The first entry that is not counted yet. AGAIN: it is being read; NOT_FOUND: there is none. */
static enum sluice_status next_entry(const struct replica *self, struct missed__tally *tally, struct entry *out)
{
    uint64_t next = 0;
    const enum sluice_status status = versions_next(self->versions, tally->upto + 1, &next);
    return status != SLUICE_OK ? status : versions_outline(self->versions, next, out);
}

static void add_span(struct missed__tally *self, uint64_t events)
{
    if (events == 0)
        return;
    AUDIT(self->upto >= (self->span_count == 0 ? self->from : self->spans[self->span_count - 1].end + 1));
    if (self->span_count < MISSED_SPANS_MAX)
        self->spans[self->span_count++].events = 0;
    self->spans[self->span_count - 1].end = self->upto;
    self->spans[self->span_count - 1].events += events;
}

/* An entry that cannot be read ends the tally: retention must go on, and the rest is reported as an upper bound. */
static bool count_until(struct replica *self, struct missed__tally *tally, struct subscriber *lambda, uint64_t time,
                        uint64_t until_ns)
{
    uint64_t events = 0;
    bool done = false;
    for (uint32_t read = 1; !done && read <= ENTRIES_PER_ROUND; read++) {
        struct entry entry;
        uint64_t its = 0;
        if (!versions_step_begin(self->versions, tally->fetch))
            break;
        const bool found = next_entry(self, tally, &entry) == SLUICE_OK;
        const bool counts = found && entry.time <= time && compile(lambda);
        if (counts)
            its = events_of(self, lambda, &entry, entry.index == tally->from ? tally->operation : 0);
        if (found)
            buf_unref(entry.body);
        if (!versions_step_end(self->versions, &tally->fetch))
            break;
        done = !counts;
        events += its;
        if (found)
            tally->upto = done ? entry.index - 1 : entry.index;
        if (read % ENTRIES_PER_LOOK == 0 && host__now(self->host) > until_ns)
            break;
    }
    add_span(tally, events);
    return done;
}

static bool prepare_for(struct replica *self, struct subscriber *lambda, uint64_t time, uint64_t until_ns)
{
    struct missed__tally *tally = missed__find(self, lambda->name, lambda->registered_ns);
    uint64_t whole_from = versions_whole_from(self->versions);
    if (tally != NULL && tally->span_count == 0 && tally->upto < lambda->revision)
        tally = NULL; /* the lambda has caught up */
    if (tally == NULL) {
        if (retain__time_before(self, lambda->revision) >= time || (tally = calloc(1, sizeof(*tally))) == NULL)
            return true;
        strncpy(tally->lambda, lambda->name, sizeof(tally->lambda) - 1);
        tally->registered_ns = lambda->registered_ns;
        tally->ballot = self->paxos.ballot;
        tally->from = lambda->revision > whole_from ? lambda->revision : whole_from;
        tally->upto = tally->from - 1;
        tally->operation = tally->from == lambda->revision ? lambda->operation : 0;
        tally->next = self->tallies;
        self->tallies = tally;
    }
    tally->wanted = true;
    if (lambda->feed != NULL)
        lambda->feed->tally = tally;
    bool done = count_until(self, tally, lambda, time, until_ns);
    release(lambda);
    return done;
}

static bool is_fed(const struct replica *self, const char *name)
{
    for (const struct host__reader *feed = self->feeds; feed != NULL; feed = feed->feed_next)
        if (feed->feed.lambda != NULL && strcmp(feed->feed.lambda, name) == 0)
            return true;
    return false;
}

/* One team's disabled lambda must not hold back the history of another's pools. */
bool missed__has_events(const struct replica *self, const struct map *map, const struct map_lambda *entry)
{
    const struct map_shard *shard = map_shard_find(map, self->group);
    if (shard != NULL && large_pool_replicas(map->pools[shard->pool].prefix) != 0)
        return false;
    return entry->watch_count > 0 && (entry->placement == NULL || strcmp(entry->placement, "all") != 0) &&
           (shard == NULL || permissions_reach_pool(entry, map->pools[shard->pool].prefix));
}

bool missed__awaits_feed(const struct replica *self)
{
    const struct host *host = self->host;
    const struct map *map = host->env.map == NULL ? NULL : host->env.map(host->env.arg);
    bool exempt = false;
    for (size_t i = 0; map != NULL && i < map->lambda_count; i++) {
        const struct map_lambda *entry = &map->lambdas[i];
        char name[MAP_LAMBDA_NAME_BYTES_MAX + 1];
        map_lambda_cursor(entry, NULL, name);
        if (is_fed(self, name))
            continue;
        if (missed__has_events(self, map, entry))
            return true;
        exempt = exempt || entry->permissions != NULL;
    }
    return !exempt;
}

bool missed__prepare(struct replica *self, uint64_t time)
{
    struct host *host = self->host;
    const struct map *map = host->env.map == NULL ? NULL : host->env.map(host->env.arg);
    uint64_t until_ns = host__now(host) + HOST__PAGE_NS;
    bool done = true;
    for (struct host__reader *feed = self->feeds; feed != NULL; feed = feed->feed_next) {
        struct subscriber lambda = {.name = feed->feed.lambda,
                                    .registered_ns = feed->feed.after,
                                    .revision = feed->next_revision,
                                    .operation = feed->next_operation,
                                    .feed = feed};
        if (lambda.name != NULL && !feed->feed.unawaited)
            done = prepare_for(self, &lambda, time, until_ns) && done;
    }
    for (size_t i = 0; map != NULL && i < map->lambda_count; i++) {
        const struct map_lambda *entry = &map->lambdas[i];
        char name[MAP_LAMBDA_NAME_BYTES_MAX + 1];
        map_lambda_cursor(entry, NULL, name);
        if (!missed__has_events(self, map, entry) || map_lambda_after(entry) >= time || is_fed(self, name))
            continue;
        struct subscriber lambda = {.name = name,
                                    .registered_ns = map_lambda_after(entry),
                                    .revision = host_cursor(host, self->group, name) + 1,
                                    .entry = entry};
        uint64_t first = 0;
        const enum sluice_status status = host_revision_after(host, self->group, lambda.registered_ns, &first);
        if (status == SLUICE_AGAIN)
            return false;
        if (status == SLUICE_OK && first > lambda.revision)
            lambda.revision = first;
        done = prepare_for(self, &lambda, time, until_ns) && done;
    }
    drop_unwanted(self);
    return done;
}
