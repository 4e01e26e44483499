/* Which part of a shard's log a backfill covers, and whether all of that history is still there. */
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/panic.h"
#include "core/base/pattern.h"
#include "core/shard/cursor.h"
#include "core/shard/retention/restored.h"
#include "core/versions/rules/scopes.h"
#include "node/lambda/lambda_env.h"
#include "protocol/lambda/backfill/backfill.h"

#define FORMER_WAIT_NS (2 * NS_PER_S)

/* Can the pool hold a key that the lambda watches? A backfill neither reads other pools nor reports their gaps. */
bool lambda_backfill__watches(const struct map *map, const struct map_pool *pool, const struct lambda *lambda)
{
    const struct pattern *pattern;
    size_t pool_size = strlen(pool->prefix), size;
    if (wire_key_internal(pool->prefix, pool_size))
        return false;
    for (size_t i = 0; (pattern = lambda_pattern(lambda, i)) != NULL; i++) {
        const char *prefix = pattern_prefix(pattern, &size);
        if (!wire_key_internal(prefix, size) &&
            (map_pool_of(map, prefix, size) == pool || (size <= pool_size && memcmp(pool->prefix, prefix, size) == 0)))
            return true;
    }
    return false;
}

static uint64_t watched_scopes(const struct versions *versions, const struct lambda *lambda)
{
    const struct pattern *pattern;
    uint64_t scopes = 0;
    for (size_t i = 0; (pattern = lambda_pattern(lambda, i)) != NULL; i++) {
        struct slice prefix;
        prefix.data = pattern_prefix(pattern, &prefix.size);
        if (!wire_key_internal(prefix.data, prefix.size))
            scopes |= versions_scopes_under(versions, prefix);
    }
    return scopes;
}

/* Does the backfill, which began at `began_ns`, reach back before a restore? Restored versions are no events for any
 * other feed. A forced recovery keeps no record of a restore. */
static bool reaches_restored(const struct node__feed *feed, uint64_t began_ns)
{
    const struct map_history *history = &node__map(feed->lambdas->node)->history;
    return feed->range_after < history->id &&
           feed->range_after < host_group_restored_time(feed->lambdas->node->host, feed->group) &&
           (history->cause == MAP_HISTORY_RECOVERED || history->id < began_ns);
}

static bool is_past_range(const struct node__feed *feed, uint64_t *applied)
{
    uint64_t time = 0;
    *applied = versions_applied(host_group_versions(feed->lambdas->node->host, feed->group), &time);
    return time > feed->background.to_ns;
}

/* A later leader cannot tell whether retention removed versions before or after the backfill ran them. The shard
 * therefore records a gap as a second cursor, whose name is frozen. */
static void gap_cursor(const struct node__feed *feed, char out[sizeof(feed->cursor)])
{
    (void)snprintf(out, sizeof(feed->cursor), "!%s", feed->cursor + 1);
}

static bool has_gap(const struct node__feed *feed)
{
    char name[sizeof(feed->cursor)];
    gap_cursor(feed, name);
    return host_cursor(feed->lambdas->node->host, feed->group, name) != 0;
}

void lambda_backfill__record_gap(const struct node__feed *feed)
{
    char name[sizeof(feed->cursor)];
    gap_cursor(feed, name);
    host_cursor_propose(feed->lambdas->node->host, feed->group, name, 1);
}

enum sluice_status lambda_backfill__plan(struct node__feed *feed, const struct map_lambda *entry, uint64_t next)
{
    struct node *node = feed->lambdas->node;
    struct lambda_backfill *out = &feed->backfill;
    const uint64_t to = feed->background.started_ns != 0 ? feed->background.to_ns : entry->registered_ns;
    uint64_t applied;
    feed->background.end_known = is_past_range(feed, &applied);
    const struct map *map = node__map(node);
    const struct map_shard *shard = map_shard_find(map, feed->group);
    struct versions *versions = host_group_versions(node->host, feed->group);
    *out = (struct lambda_backfill){0};
    const uint64_t after =
        feed->background.started_ns == 0 && !entry->from_cancelled ? entry->from_ns - 1 : feed->after;
    feed->range_after = after;
    /* Restored versions stand in the log at the time of the restore. */
    const bool restored = !feed->background.replaces && lambda_backfill__reads(feed).restored;
    enum sluice_status status =
        host_revision_after(node->host, feed->group, restored ? MAX(to, map->history.id) : to, &out->end);
    out->first = out->end;
    if (status != SLUICE_OK || shard == NULL || feed->triggers ||
        !lambda_backfill__watches(map, &map->pools[shard->pool], feed->lambda))
        return status;
    status = host_revision_after(node->host, feed->group, after, &out->first);
    const uint64_t scopes = watched_scopes(versions, feed->lambda);
    const struct scope_cutoffs cutoffs = versions_cutoffs(versions, scopes);
    if (feed->background.replaces) { /* its events were complete before it withdrew any result */
        feed->background.whole_from = versions_whole_from(versions);
        out->gap = has_gap(feed) ? "retention dropped versions before the backfill reached them" : NULL;
        return status;
    }
    const bool dropped = after < cutoffs.whole_after && next < cutoffs.whole_from && next <= out->end;
    if (dropped && status == SLUICE_OK)
        lambda_backfill__record_gap(feed);
    if (dropped || has_gap(feed))
        out->gap = "retention has dropped some of the versions since that time";
    else if (after < host_group_restored_cut(node->host, feed->group, scopes))
        out->gap = "the store was restored from a backup that lacked some of the versions since that time";
    else if (shard->epoch > 1 && out->first <= 1)
        out->gap = "this volatile shard has lost its memory, and with it the versions until then";
    return status;
}

void lambda_backfill__succeed(const struct node__feed *feed)
{
    (void)lambda_feed_settled(feed->sink);
    feed->lambdas->former_due_ns = clock_monotonic_ns() + FORMER_WAIT_NS;
}

static uint64_t former_cursor(const struct node__feed *feed, uint64_t from_ns, uint64_t registered_ns)
{
    char name[sizeof(feed->cursor)];
    map_cursor_name(lambda_first_name(feed->lambda), from_ns, registered_ns, name);
    return host_cursor(feed->lambdas->node->host, feed->group, name);
}

/* The first revision that the lambda had not handled when the backfill began. */
static enum sluice_status first_waiting(const struct node__feed *feed, const struct map_former *former, uint64_t *out)
{
    struct host *host = feed->lambdas->node->host;
    uint64_t next = former_cursor(feed, former->from_ns, former->registered_ns) + 1, begun = 1;
    enum sluice_status status = host_revision_after(host, feed->group, former->after_ns, out);
    if (status == SLUICE_OK && next == 1 && former->earlier_registered_ns != 0) {
        status = host_revision_after(host, feed->group, former->from_ns - 1, &begun);
        next = MIN(begun, former_cursor(feed, former->earlier_from_ns, former->earlier_registered_ns) + 1);
    }
    *out = MAX(*out, next);
    return status;
}

/* The former feed writes its cursor as it stops. A start before that would repeat the events that it handled last. */
enum sluice_status lambda_backfill__keep_backlog(struct node__feed *feed, const struct map_lambda *entry, uint64_t next)
{
    struct lambda_backfill *plan = &feed->backfill;
    const struct map *map = node__map(feed->lambdas->node);
    const struct map_shard *shard = map_shard_find(map, feed->group);
    const bool succeeds = feed->background.started_ns != 0 ? backfill_is_split(&entry->background, entry->registered_ns)
                                                           : !entry->from_cancelled;
    if (entry->former.after_ns == 0 || !succeeds || feed->triggers || shard == NULL ||
        !lambda_backfill__watches(map, &map->pools[shard->pool], feed->lambda))
        return SLUICE_OK;
    const enum sluice_status status = first_waiting(feed, &entry->former, &plan->waiting);
    if (status != SLUICE_OK)
        return status;
    if (plan->waiting < plan->first && next == 1 && clock_monotonic_ns() < feed->lambdas->former_due_ns)
        return SLUICE_AGAIN;
    plan->first = MIN(plan->first, plan->waiting);
    feed->after = MIN(feed->after, entry->former.after_ns);
    if (plan->first > next) /* for backups, calls and retention, which would begin at `after_ns` */
        host_cursor_propose(feed->lambdas->node->host, feed->group, feed->cursor, plan->first - 1);
    return SLUICE_OK;
}

struct host_backfill lambda_backfill__reads(const struct node__feed *feed)
{
    const struct map_lambda *entry = map_lambda_find(node__map(feed->lambdas->node), lambda_name(feed->lambda));
    if (feed->background.replaces)
        return (struct host_backfill){.to = feed->background.to_ns,
                                      .known = feed->background.to_ns,
                                      .marks = REPLACE_MARKS,
                                      .restored =
                                          node__map(feed->lambdas->node)->history.cause >= MAP_HISTORY_RESTORED};
    if (feed->background.started_ns != 0)
        return (struct host_backfill){.to = feed->background.to_ns,
                                      .known = feed->background.started_ns,
                                      .marks = RUN_ORIGIN_BACKGROUND,
                                      .restored = reaches_restored(feed, feed->background.started_ns)};
    const uint64_t to = entry->from_ns != 0 ? entry->registered_ns : 0;
    return (struct host_backfill){
        .to = to, .known = to, .marks = in_order_marks(entry), .restored = to != 0 && reaches_restored(feed, to)};
}

enum sluice_status lambda_backfill__narrow(struct node__feed *feed, const struct map_lambda *entry, uint64_t *from)
{
    struct host *host = feed->lambdas->node->host;
    uint64_t first = 1;
    feed->narrowed = backfill_is_narrowed(entry, feed->background.started_ns != 0);
    if (!feed->narrowed || feed->triggers)
        return SLUICE_OK;
    const enum sluice_status status = host_revision_after(host, feed->group, entry->former.registered_ns, &first);
    first = MIN(MAX(first, former_cursor(feed, entry->former.from_ns, entry->former.registered_ns) + 1),
                feed->backfill.end);
    if (status == SLUICE_OK && first > *from) {
        *from = first;
        host_cursor_propose(host, feed->group, feed->cursor, first - 1); /* for backups, calls and retention */
    }
    return status;
}

uint64_t lambda_backfill__wanted(const struct node *node, const struct lambda *lambda)
{
    const struct map_lambda *entry = map_lambda_find(node__map(node), lambda_name(lambda));
    if (entry == NULL || entry->background.cancelled)
        return 0;
    const struct map_background *first = &entry->background;
    if (first->replace.phase != REPLACE_NONE) /* it can be added without a new version */
        return first->replace.phase == REPLACE_RUNNING && lambda_version(lambda) == entry->version ? first->started_ns
                                                                                                   : 0;
    return map_background_find(lambda_background(lambda), first->started_ns) != NULL ? first->started_ns : 0;
}

const struct map_background *lambda_backfill__adopt(struct node__feed *feed)
{
    const struct node *node = feed->lambdas->node;
    const struct map *map = node__map(node);
    const struct map_lambda *entry = map_lambda_find(map, lambda_name(feed->lambda));
    ASSERT(entry != NULL && entry->background.started_ns != 0 && feed->background.started_ns == 0);
    const struct map_background *background = &entry->background;
    feed->background.started_ns = background->started_ns;
    feed->background.to_ns = background->to_ns;
    feed->background.replaces = background->replace.phase != REPLACE_NONE;
    if (feed->background.replaces) {
        feed->background.events = replace_ranges_of(map, entry, replace_range(background)).events;
        feed->background.is_first_stage = true;
        for (size_t i = 0; i < map->lambda_count; i++)
            feed->background.is_first_stage &= !stages_triggers(&map->lambdas[i], entry);
    }
    memcpy(feed->background.beside, feed->cursor, sizeof(feed->cursor));
    map_cursor_name(lambda_first_name(feed->lambda), background->from_ns, background->started_ns, feed->cursor);
    return background;
}

/* A later stage leaves the recomputed results of an earlier one to its own backfill. A new leader may be offered them
 * again after that has begun. */
bool lambda_backfill__skips(const struct node__feed *feed, const struct version *version,
                            const struct run_origin *origin)
{
    const struct withdrawn_range range = feed->background.events;
    if (feed->background.replaces)
        return !withdrawn_range_has(range, version->object_time) &&
               (origin != NULL ? !withdrawn_range_has(range, origin->object_time) : feed->background.is_first_stage);
    if ((version->flags & VERSION_RESTORED) != 0) /* its place in the log does not tell its time */
        return version->time <= feed->range_after ||
               (feed->background.started_ns != 0 && version->time > feed->background.to_ns);
    if (origin == NULL || (run_origin_marks(origin) & RUN_ORIGIN_RECOMPUTES) == 0 || feed->everywhere ||
        wire_key_internal(version->key, version->key_size))
        return false;
    const struct map_lambda *entry = map_lambda_find(node__map(feed->lambdas->node), lambda_name(feed->lambda));
    return entry != NULL && replace_covers(entry, origin->object_time, version->time);
}

bool lambda_backfill__obsolete(const struct node__feed *feed)
{
    const struct node *node = feed->lambdas->node;
    const bool background = feed->background.started_ns != 0;
    if (background && feed->background.started_ns != lambda_backfill__wanted(node, feed->lambda))
        return true;
    const struct map_lambda *entry =
        feed->backfill.first == feed->backfill.end ? NULL : map_lambda_find(node__map(node), lambda_name(feed->lambda));
    return entry != NULL && ((backfill_is_narrowed(entry, background) && !feed->narrowed) ||
                             (!background && entry->from_cancelled && feed->after != map_lambda_after(entry)));
}

void lambda_backfill__passed(struct node__feed *feed, uint64_t revision)
{
    uint64_t applied;
    ASSERT(feed->background.started_ns != 0);
    if (feed->background.end_known ? revision + 1 >= feed->backfill.end
                                   : is_past_range(feed, &applied) && revision >= applied)
        feed->background.read = true;
    lambda_feed_passed(feed->sink, feed->background.read ? BACKFILL_FINISHED : revision);
}

bool lambda_backfill__may_grow(const struct node__feed *feed)
{
    struct host_closed closed;
    return feed->background.started_ns != 0 && !feed->background.end_known &&
           host_close_time(feed->lambdas->node->host, feed->group, (struct slice){"", 0}, feed->background.to_ns,
                           &closed) &&
           closed.closed_time < feed->background.to_ns;
}

bool lambda_backfill__finished(const struct node__feed *feed)
{
    return feed->background.read && lambda_feed_settled(feed->sink) >= BACKFILL_FINISHED;
}
