/* Keeps the history that lambdas with a backlog may still read. Each node:
 *
 * 1. reports to all nodes the origin of each lambda's oldest unfinished event, and the origins of parked events;
 * 2. reports the earliest possible event of a lambda whose backlog no leader knows;
 * 3. reports all history for the windows that a restore has left waiting for sources;
 * 4. holds retention at the earliest reported origin, in the pools that the lambda may read.
 *
 * A report counts for one to two periods. That covers a change of leader, and a result's way to the next stage of its
 * pipeline. A lambda that keeps up is never reported, because the minimum history covers its reads. */
#include "core/shard/retention/backlog.h"

#include <string.h>
#include <sys/param.h>

#include "core/shard/common/common__.h"
#include "core/shard/read/read__.h"
#include "core/shard/read/watch/unfinished.h"
#include "core/shard/retention/missed.h"
#include "core/shard/retention/retention__.h"
#include "protocol/lambda/author.h"
#include "protocol/lambda/graph/stages.h"
#include "protocol/lambda/options/permissions.h"
#include "protocol/map/backlog_defaults.h"
#include "protocol/map/timing.h"

#define REPORT_EVERY_NS    (200 * NS_PER_MS)
#define SURVEYS_PER_PERIOD 4U
#define PERIOD_MIN_NS      (2 * NS_PER_S)
#define ALL_HISTORY        UINT64_C(1) /* as an origin */

static uint64_t period_ns(const struct host *host)
{
    uint64_t period = host->options.retain_kept_ns / 4;
    return period > PERIOD_MIN_NS ? period : PERIOD_MIN_NS;
}

/* The live feeds keep history for a backfill's reads, because its own feeds end shard by shard. */
static uint64_t lambda_of(const struct host__reader *feed)
{
    return author_feed(feed->feed.beside != NULL ? feed->feed.beside : feed->feed.lambda, 0, 0);
}

static void add(struct backlog_set *self, struct backlog backlog)
{
    uint32_t at = 0;
    while (at < self->count && self->items[at].lambda != backlog.lambda)
        at++;
    if (at == BACKLOG_LAMBDAS_MAX)
        self->items[--at].lambda = 0;
    if (at == self->count)
        self->items[self->count++] = backlog;
    else if (backlog.origin < self->items[at].origin)
        self->items[at].origin = backlog.origin;
    /* A full set loses no report: its last item then stands for all lambdas. */
    ASSERT(at < self->count && (self->items[at].lambda == backlog.lambda || self->items[at].lambda == 0));
}

/* Of a list of backfills, or `after` if that is earlier. */
static uint64_t earliest_event(const struct map_background *each, uint64_t after)
{
    for (; each != NULL && each->started_ns != 0; each = each->next)
        after = each->cancelled || each->replace.phase == REPLACE_DONE ? after : MIN(after, each->from_ns - 1);
    return after;
}

/* Backfills that wait their turn need no report, because every node has the map. */
static void add_queued(struct backlog_set *set, const struct map *map)
{
    char name[MAP_LAMBDA_NAME_BYTES_MAX + 1];
    for (size_t i = 0; i < map->lambda_count; i++) {
        const struct map_background *first = &map->lambdas[i].background;
        const bool is_idle = first->replace.phase == REPLACE_WAITING || first->replace.phase == REPLACE_CLEARED;
        const uint64_t origin = earliest_event(is_idle ? first : first->next, UINT64_MAX);
        if (origin == UINT64_MAX)
            continue;
        map_lambda_cursor(&map->lambdas[i], NULL, name);
        add(set, (struct backlog){author_feed(name, 0, 0), origin});
    }
}

static void note_wait(void *arg, const struct map_timing *timing)
{
    uint64_t *longest = arg;
    if (timing->sources != NULL)
        *longest = MAX(*longest, timing->lateness_ns);
}

bool backlog__follows_restore(struct host *host, uint64_t age_ns)
{
    const struct map *map = host->env.map == NULL ? NULL : host->env.map(host->env.arg);
    uint64_t longest = 0;
    if (map == NULL || map->history.cause != MAP_HISTORY_RESTORED)
        return false;
    map_timings_each(map, "", 0, note_wait, &longest);
    const uint64_t since = clock__before(host, age_ns);
    return longest != 0 && since - MIN(since, longest) < map->history.id;
}

/* The earliest origin of a lambda whose backlog is not known, given that of its own events. */
static uint64_t presumed(struct host *host, const struct map_lambda *entry, uint64_t origin)
{
    return stages_waits(entry) && backlog__follows_restore(host, DEFAULT_BACKLOG_NS) ? ALL_HISTORY : origin;
}

/* Forgets old reports, and returns the set for new ones. */
static struct backlog_set *advance(struct host *host)
{
    struct backlogs *self = &host->backlogs;
    /* A node that was stalled has yet to read the reports of that time. */
    self->age_ns += MIN(host__turn(host) - self->aged_ns, period_ns(host) / 2);
    self->aged_ns = host__turn(host);
    if (self->age_ns >= period_ns(host)) {
        self->age_ns = 0;
        self->sets[++self->period % 2].count = 0;
        self->map_epoch = 0;
    }
    const struct map *map = host->env.map == NULL ? NULL : host->env.map(host->env.arg);
    if (map != NULL && map->epoch != self->map_epoch) {
        self->map_epoch = map->epoch;
        add_queued(&self->sets[self->period % 2], map);
    }
    return &self->sets[self->period % 2];
}

void backlog__heard(struct host *host, uint16_t from, const void *data, size_t size)
{
    struct backlog backlog;
    if (size % sizeof(backlog) != 0 || size > BACKLOG_LAMBDAS_MAX * sizeof(backlog)) {
        LOG_WARN("shard", "node %u sent a malformed backlog report", from);
        return;
    }
    for (size_t offset = 0; offset < size; offset += sizeof(backlog)) {
        memcpy(&backlog, (const char *)data + offset, sizeof(backlog));
        add(advance(host), backlog);
    }
}

static void publish(struct host *host, const struct backlog_set *own)
{
    for (uint32_t i = 0; i < own->count; i++)
        add(advance(host), own->items[i]);
    for (uint16_t node = 1; own->count > 0 && node < PAIRS_NODES_MAX; node++) {
        struct peer_header header = {.kind = PEER_BACKLOG};
        struct slice parts[2] = {[1] = {own->items, own->count * sizeof(own->items[0])}};
        if (host->peer_added[node])
            peers__send(host, node, &header, parts, 2);
    }
}

/* Reports this node's backlogs, if that is due. */
static void report_if_due(struct host *host, uint64_t now)
{
    if (now < host->backlogs.report_ns)
        return;
    host->backlogs.report_ns = now + REPORT_EVERY_NS;
    struct backlog_set own = {0};
    uint64_t recent = clock__before(host, host->options.retain_kept_ns / 2);
    for (const struct replica *replica = host->replicas; replica != NULL; replica = replica->next)
        for (const struct host__reader *feed = replica->feeds; feed != NULL; feed = feed->feed_next) {
            uint64_t origin = unfinished__origin(feed);
            if (origin == 0 || origin > recent || feed->feed.lambda == NULL || feed->feed.unawaited)
                continue;
            /* The lambda may have had no use for the event, and then moves its cursor only on request. */
            if (feed->feed.settled != NULL)
                (void)feed->feed.settled(feed->feed.arg, true);
            add(&own, (struct backlog){lambda_of(feed), origin});
        }
    publish(host, &own);
}

/* Only the leader knows, once the lambda is loaded there and its feed has found an event or the end of the log. */
static bool knows_backlog(const struct replica *replica, const char *name)
{
    for (const struct host__reader *feed = replica->feeds; feed != NULL; feed = feed->feed_next)
        if (feed->feed.lambda != NULL && strcmp(feed->feed.lambda, name) == 0)
            return unfinished__origin(feed) != 0 || !host_feed_reading((const struct host_feed *)(const void *)feed);
    return false;
}

/* The peer timeout can be longer than a period. */
static bool hears_leader(const struct replica *replica, uint64_t now)
{
    const struct host *host = replica->host;
    return replica__follows(replica, now) &&
           now < host->pairs.peers[replica->paxos.leader].heard_ns + period_ns(host) / SURVEYS_PER_PERIOD;
}

static bool is_unknown(struct host *host, const struct map *map, const struct map_lambda *entry, const char *name)
{
    for (const struct replica *replica = host->replicas; replica != NULL; replica = replica->next) {
        if (hears_leader(replica, host__turn(host)) || knows_backlog(replica, name))
            continue;
        const struct map_shard *shard = map_shard_find(map, replica->group);
        if (replica->machine != NULL && shard != NULL && map->pools[shard->pool].kind != MAP_POOL_TRIGGER &&
            !run_is_internal_pool(map->pools[shard->pool].prefix) && missed__has_events(replica, map, entry))
            return true;
    }
    return false;
}

/* In place of lambda_of, for the parked events that need resources from this shard. */
static uint64_t parked_in(const struct host__reader *feed, uint32_t shard)
{
    return author_feed(feed->feed.lambda, shard, 1);
}

static void add_parked(const struct host *host, struct backlog_set *set)
{
    uint32_t shard;
    uint64_t origin;
    for (const struct replica *replica = host->replicas; replica != NULL; replica = replica->next)
        for (const struct host__reader *feed = replica->feeds; feed != NULL; feed = feed->feed_next) {
            if (feed->feed.parked == NULL || feed->feed.lambda == NULL || feed->feed.unawaited)
                continue;
            for (size_t i = 0; feed->feed.parked_reads(feed->feed.arg, i, &shard, &origin); i++)
                add(set, (struct backlog){parked_in(feed, shard), origin});
        }
}

/* An open window is no unfinished event, and reads versions from long before its run. */
static void add_restored_windows(struct host *host, struct backlog_set *set)
{
    if (!backlog__follows_restore(host, DEFAULT_BACKLOG_NS))
        return;
    for (const struct replica *replica = host->replicas; replica != NULL; replica = replica->next)
        for (const struct host__reader *feed = replica->feeds; feed != NULL; feed = feed->feed_next)
            if (feed->feed.restored_windows != NULL && feed->feed.lambda != NULL &&
                feed->feed.restored_windows(feed->feed.arg))
                add(set, (struct backlog){lambda_of(feed), ALL_HISTORY});
}

/* Such a lambda may need all history. Two surveys in a row must find that, so that an election holds nothing back. */
static void survey_if_due(struct host *host, uint64_t now)
{
    struct backlogs *self = &host->backlogs;
    if (now < self->survey_ns)
        return;
    self->survey_ns = now + period_ns(host) / SURVEYS_PER_PERIOD;
    (void)advance(host);
    const struct map *map = host->env.map == NULL ? NULL : host->env.map(host->env.arg);
    struct backlog_set unknown = {0}, lasting = {0};
    for (size_t i = 0; map != NULL && i < map->lambda_count; i++) {
        const struct map_lambda *entry = &map->lambdas[i];
        char name[MAP_LAMBDA_NAME_BYTES_MAX + 1];
        map_lambda_cursor(entry, NULL, name);
        /* Each shard waits for a disabled lambda by itself. */
        if (entry->enabled && is_unknown(host, map, entry, name))
            add(&unknown,
                (struct backlog){author_feed(name, 0, 0),
                                 presumed(host, entry, earliest_event(&entry->background, map_lambda_after(entry)))});
    }
    for (uint32_t i = 0; i < unknown.count; i++)
        for (uint32_t k = 0; k < self->unknown.count; k++)
            if (self->unknown.items[k].lambda == unknown.items[i].lambda)
                add(&lasting, unknown.items[i]);
    self->unknown = unknown;
    add_parked(host, &lasting);
    add_restored_windows(host, &lasting);
    publish(host, &lasting);
}

/* The feed's lambda, if it can read the past of the feed's shard. */
static const struct map_lambda *reader_of(const struct host__reader *feed)
{
    const struct host *host = feed->replica->host;
    const struct map *map = host->env.map == NULL ? NULL : host->env.map(host->env.arg);
    const struct map_shard *shard = map == NULL ? NULL : map_shard_find(map, feed->replica->group);
    if (shard == NULL || run_is_internal_pool(map->pools[shard->pool].prefix))
        return NULL;
    for (size_t i = 0; i < map->lambda_count; i++) {
        const struct map_lambda *entry = &map->lambdas[i];
        char name[MAP_LAMBDA_NAME_BYTES_MAX + 1];
        map_lambda_cursor(entry, NULL, name);
        if (strcmp(name, feed->feed.lambda) == 0)
            return permissions_reach_pool(entry, map->pools[shard->pool].prefix) ? entry : NULL;
    }
    return NULL;
}

/* The earliest origin under either ID. */
static uint64_t reported(struct host *host, uint64_t id, uint64_t other_id)
{
    uint64_t origin = UINT64_MAX;
    (void)advance(host);
    for (const struct backlog_set *set = host->backlogs.sets; set < host->backlogs.sets + 2; set++)
        for (const struct backlog *each = set->items; each < set->items + set->count; each++)
            if (each->lambda == id || each->lambda == other_id)
                origin = MIN(origin, each->origin);
    return origin;
}

uint64_t backlog__needed(const struct host__reader *feed)
{
    struct host *host = feed->replica->host;
    if (feed->feed.lambda == NULL)
        return UINT64_MAX;
    /* After a restart, or when a lambda is enabled, its other feeds have yet to find their backlogs. */
    bool starting = !feed->replica->memory_only && host__turn(host) < unfinished__since_ns(feed) + period_ns(host);
    const uint64_t needed = MIN(starting ? feed->feed.after : UINT64_MAX, reported(host, lambda_of(feed), 0));
    const struct map_lambda *entry = needed != UINT64_MAX ? reader_of(feed) : NULL;
    return entry == NULL ? UINT64_MAX : starting ? presumed(host, entry, needed) : needed;
}

uint64_t backlog__parked(const struct host__reader *feed)
{
    if (feed->feed.lambda == NULL)
        return UINT64_MAX;
    const uint64_t needed = reported(feed->replica->host, parked_in(feed, feed->replica->group), parked_in(feed, 0));
    return needed != UINT64_MAX && reader_of(feed) != NULL ? needed : UINT64_MAX;
}

void backlog__turn(struct host *self, uint64_t now)
{
    survey_if_due(self, now);
    if (now < unfinished__next_ns(self))
        return;
    const uint64_t origin = unfinished__look(self, now);
    report_if_due(self, now);
    budget__set_needed(self, origin);
}
