/* Subscribes each lambda to the shards of this node, and follows changes of leaders and versions. */
#include <stdio.h>
#include <stdlib.h>
#include <utlist.h>

#include "core/lambda/deferred.h"
#include "core/lambda/open_windows.h"
#include "core/shard/reread.h"
#include "node/lambda/lambda_env.h"
#include "node/lambda/parked_retries.h"
#include "protocol/lambda/options/permissions.h"
#include "protocol/lambda/waiting.h"

#define CALL_AGE_MAX_NS (120 * NS_PER_S) /* twice the longest timeout */

/* Those of all its versions; the sink knows which of them has a key. */
static const struct pattern *feed_pattern(void *arg, size_t number)
{
    const struct node__feed *feed = arg;
    const struct lambda *const others[] = {feed->canary, feed->upcoming}, *before = feed->lambda;
    const struct pattern *pattern = lambda_pattern(before, number);
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]) && pattern == NULL; i++) {
        if (others[i] == NULL)
            continue;
        for (size_t own = 0; lambda_pattern(before, own) != NULL; own++)
            number--;
        before = others[i];
        pattern = lambda_pattern(before, number);
    }
    return pattern;
}

static bool offer(struct node__feed *feed, const struct version *version, const struct run_origin *origin)
{
    if (feed->background.started_ns != 0 && version->time > feed->background.to_ns &&
        (version->flags & VERSION_RESTORED) == 0) {
        feed->background.read = true;
        lambda_backfill__passed(feed, version->revision - 1);
        return false;
    }
    if (version->key[0] == '_' && resume_is_key(version->key, version->key_size) &&
        resume_is_obsolete(version->key, version->key_size, map_image_copied_ns(node__map(feed->lambdas->node))))
        return true;
    if (version->key[0] == '_')
        parked_retries_notice(feed, version);
    if (lambda_backfill__skips(feed, version, origin))
        return true;
    lambda_resources__follow(feed, version->time);
    if (run_origin_is_call(origin))
        lambda_calls__offering(feed, version, origin);
    if (version->value_size >= REFERENCE_BYTES_MIN && (version->flags & VERSION_RESTORED) == 0)
        lambda_feed_ballot(feed->sink, version->revision,
                           host_entry_ballot(feed->lambdas->node->host, feed->group, version->revision));
    if (!lambda_feed_skips(feed->sink, origin) || wire_key_internal(version->key, version->key_size))
        return lambda_feed_offer(feed->sink, version, origin);
    bool superseded = false;
    if (!lambda_latest__superseded(feed, version, &superseded)) {
        atomic_store(&feed->lambdas->room, true); /* it is offered again in the next round */
        return false;
    }
    return (superseded ? lambda_feed_offer_superseded : lambda_feed_offer)(feed->sink, version, origin);
}

static bool feed_offer(void *arg, const struct version *version, const struct run_origin *origin)
{
    struct node__feed *feed = arg;
    const bool taken = offer(feed, version, origin);
    if (!taken || lambda_feed_deferred_from(feed->sink) != 0)
        lambda_deferred__wait(feed);
    return taken;
}

static bool feed_offer_trigger(void *arg, const struct version *event, const struct run_origin *origin)
{
    struct node__feed *feed = arg;
    struct version numbered = *event;
    numbered.revision = feed->events + 1;
    lambda_resources__follow(feed, event->time);
    if (run_origin_is_call(origin))
        lambda_calls__offering(feed, event, origin);
    if (!lambda_feed_offer(feed->sink, &numbered, origin)) {
        if (run_origin_is_call(origin))
            lambda_calls__missed(feed, event, origin, CALL_DROPPED);
        return false;
    }
    feed->events++;
    lambda_feed_passed(feed->sink, feed->events);
    return true;
}

static bool feed_accepts(void *arg, const struct version *version)
{
    const struct node__feed *feed = arg;
    return !lambda_backfill__skips(feed, version, NULL) && lambda_feed_accepts(feed->sink, version);
}

/* Only to tell a waiting caller that the lambda has filtered its event out. A retry applies the filter itself. */
static bool feed_needs_origin(void *arg, const struct version *version)
{
    const struct node__feed *feed = arg;
    return feed->background.started_ns == 0 && version->revision >= feed->backfill.end &&
           version->time + CALL_AGE_MAX_NS > host_time(feed->lambdas->node->host);
}

static void feed_passed(void *arg, uint64_t revision)
{
    struct node__feed *feed = arg;
    if (feed->background.started_ns != 0)
        lambda_backfill__passed(feed, revision);
    else
        lambda_feed_passed(feed->sink, revision);
}

static uint64_t feed_settled(void *arg, bool ask)
{
    const struct node__feed *feed = arg;
    const uint64_t deferred = lambda_feed_deferred_from(feed->sink);
    if (deferred != 0)
        host_feed_check_behind(feed->source, deferred);
    if (lambda_backfill__finished(feed))
        atomic_store(&feed->lambdas->changed, true);
    return ask ? lambda_feed_settled(feed->sink) : lambda_feed_durable(feed->sink);
}

static bool feed_restored_windows(void *arg)
{
    const struct node__feed *feed = arg;
    return lambda_feed_has_restored_windows(feed->sink);
}

static bool feed_blocked(void *arg)
{
    const struct node__feed *feed = arg;
    return lambda_feed_blocked(feed->sink);
}

/* Retention does not wait for a disabled lambda in the pools that it cannot read, and it misses nothing there. */
static bool can_miss(const struct node__feed *feed)
{
    const struct map *map = node__map(feed->lambdas->node);
    const struct map_lambda *entry = map_lambda_find(map, lambda_name(feed->lambda));
    const struct map_shard *shard = map_shard_find(map, feed->group);
    return entry == NULL || shard == NULL || permissions_reach_pool(entry, map->pools[shard->pool].prefix);
}

static void feed_behind(void *arg, uint64_t from, uint64_t upto)
{
    const struct node__feed *feed = arg;
    if (!can_miss(feed) || upto < feed->background.whole_from)
        return;
    lambda_feed_behind(feed->sink, from, upto);
    if (from < feed->backfill.end)
        lambda_backfill__record_gap(feed);
}

static void feed_missed(void *arg, uint64_t count, bool exact)
{
    const struct node__feed *feed = arg;
    if (can_miss(feed) && !feed->background.replaces)
        lambda_feed_missed(feed->sink, count, exact);
}

static void versions_unref(const struct node__feed *feed)
{
    lambda_unref(feed->lambda);
    lambda_unref(feed->canary);
    lambda_unref(feed->upcoming);
}

/* Within lambda_host_each. */
static void versions_set(struct node__feed *feed, struct lambda *lambda, struct lambda *canary, uint32_t share)
{
    struct lambda *upcoming = lambda_upcoming(lambda);
    feed->lambda = lambda_ref(lambda);
    feed->canary = canary == NULL ? NULL : lambda_ref(canary);
    feed->upcoming = upcoming == NULL ? NULL : lambda_ref(upcoming);
    feed->share = share;
    feed->search.revision = 0; /* the label filter may differ */
}

struct node__feed *lambda_feeds__find(const struct node__lambdas *self, const struct lambda *lambda, uint32_t group,
                                      bool background)
{
    const struct node__feed_key key = {lambda_name(lambda), group, background};
    struct node__feed *feed = NULL;
    HASH_FIND(hh, self->feeds_by_key, &key, sizeof(key), feed);
    return feed;
}

static void feed_free(struct node__lambdas *self, struct node__feed *feed)
{
    const struct map_lambda *entry = map_lambda_find(node__map(self->node), lambda_name(feed->lambda));
    if (entry != NULL && entry->former.registered_ns != 0 && !lambda_active(feed->lambda))
        lambda_backfill__succeed(feed);
    DL_DELETE(self->feeds, feed);
    HASH_DEL(self->feeds_by_key, feed);
    if (feed->waiting_prev != NULL)
        DL_DELETE2(self->waiting, feed, waiting_prev, waiting_next);
    if (feed->source != NULL)
        host_feed_stop(feed->source);
    lambda_parked__stop(feed);
    if (feed->everywhere)
        replicas__reached(self, feed);
    lambda_feed_stop(feed->sink);
    versions_unref(feed);
    free(feed);
}

/* Events begin where the shard's cursor stands, or with the lambda's registration or backfill where it has none. */
static enum sluice_status first_revision(struct node *node, struct node__feed *feed, uint64_t *from)
{
    const struct map_lambda *entry = map_lambda_find(node__map(node), lambda_name(feed->lambda));
    struct versions *versions = host_group_versions(node->host, feed->group);
    uint64_t registered = 1;
    if (entry == NULL || versions == NULL)
        return SLUICE_NOT_FOUND;
    enum sluice_status status = host_revision_after(node->host, feed->group, entry->registered_ns, &registered);
    if (status != SLUICE_OK)
        return status;
    if (!feed->everywhere)
        *from = host_cursor(node->host, feed->group, feed->cursor) + 1;
    /* A replica that lags will apply what came before. */
    feed->after = feed->background.started_ns != 0 ? entry->background.from_ns - 1 : map_lambda_after(entry);
    const bool backfills = entry->from_ns != 0 || feed->background.started_ns != 0;
    if (backfills) {
        status = lambda_backfill__plan(feed, entry, *from);
        if (status == SLUICE_OK)
            status = lambda_backfill__keep_backlog(feed, entry, *from);
        registered = feed->backfill.first;
    }
    /* `registered` is the first entry that is left. If retention has passed it, the feed must count those before it. */
    const bool passed = !feed->everywhere && !backfills && *from > 1 && registered < versions_whole_from(versions);
    if (*from < registered && !passed)
        *from = registered;
    return status == SLUICE_OK && backfills ? lambda_backfill__narrow(feed, entry, from) : status;
}

static bool is_trigger_shard(const struct node *node, uint32_t group)
{
    const struct map *map = node__map(node);
    const struct map_shard *shard = map_shard_find(map, group);
    return shard != NULL && map->pools[shard->pool].kind == MAP_POOL_TRIGGER;
}

/* The time of the shard's last entry, or just after it: a later leader starts with an entry of its own. */
static uint64_t next_generation(struct node__lambdas *self, uint32_t group)
{
    struct node__led *led = self->led;
    uint64_t time = 0;
    while (led->group != group)
        led++;
    (void)versions_applied(host_group_versions(self->node->host, group), &time);
    led->generation = time > led->generation ? time : led->generation + 1;
    return led->generation;
}

static enum sluice_status sink_start(struct node__lambdas *self, struct node__feed *feed,
                                     const struct map_background *backfill, uint64_t from)
{
    uint64_t tag = (uint64_t)(uintptr_t)feed;
    if (feed->triggers) /* times never repeat */
        return lambda_feed_start_triggers(self->host, feed->lambda, feed->group, host_time(self->node->host), tag,
                                          &feed->sink);
    enum sluice_status status =
        backfill != NULL
            ? lambda_feed_start_background(self->host, feed->lambda, backfill, feed->group, feed->epoch, from, tag,
                                           &feed->sink)
            : lambda_feed_start(self->host, feed->lambda, feed->group, feed->epoch, from, tag, &feed->sink);
    if (status != SLUICE_OK || feed->everywhere)
        return status;
    lambda_feed_inherits(feed->sink, host_time(self->node->host));
    lambda_feed_generation(feed->sink, next_generation(self, feed->group));
    return status;
}

/* No chunk of a large object is an event. */
static bool is_chunk_shard(const struct node *node, uint32_t group)
{
    const struct map *map = node__map(node);
    const struct map_shard *shard = map == NULL ? NULL : map_shard_find(map, group);
    return shard != NULL && large_pool_replicas(map->pools[shard->pool].prefix) != 0;
}

static bool is_internal_shard(const struct node *node, uint32_t group)
{
    const struct map *map = node__map(node);
    const struct map_shard *shard = map_shard_find(map, group);
    return shard != NULL && run_is_internal_pool(map->pools[shard->pool].prefix);
}

/* `from`: the first revision for a lambda that runs on every replica; 0: the shard is led here. */
static void feed_make(struct node__lambdas *self, struct lambda *lambda, uint32_t group, uint64_t epoch, uint64_t from,
                      bool background)
{
    struct node *node = self->node;
    struct lambda *canary;
    uint32_t share;
    if (is_chunk_shard(node, group))
        return;
    if (!lambda_canary(lambda, &canary, &share))
        return; /* asked again when it is there */
    struct node__feed *feed = calloc(1, sizeof(*feed));
    enum sluice_status status = SLUICE_MEMORY;
    if (feed == NULL)
        goto fail;
    versions_set(feed, lambda, canary, share);
    feed->lambdas = self;
    snprintf(feed->cursor, sizeof(feed->cursor), "%s", lambda_cursor_name(lambda));
    feed->group = group;
    feed->epoch = epoch;
    feed->everywhere = from != 0;
    feed->triggers = is_trigger_shard(node, group);
    const struct map_background *backfill = background ? lambda_backfill__adopt(feed) : NULL;
    status = first_revision(node, feed, &from);
    if (status == SLUICE_OK)
        status = sink_start(self, feed, backfill, from);
    if (status != SLUICE_OK)
        goto fail_after_ref;
    if (background)
        lambda_backfill__passed(feed, from - 1);
    else
        lambda_feed_locate(feed->sink, node__map(node));
    lambda_deferred__allow(feed);
    lambda_feed_serve(feed->sink, lambda, canary, share, feed->upcoming);
    if (feed->backfill.first != 0)
        lambda_feed_backfill(feed->sink, &feed->backfill);
    const struct host_feed_options options = {
        .group = group,
        .epoch = epoch,
        .from = from,
        .after = feed->after,
        .unawaited = feed->everywhere,
        /* The sink takes what asks for a replay. A backfill that keeps the backlog has the events of a restore. */
        .internal_keys = !background || feed->backfill.waiting != 0,
        .pattern = feed_pattern,
        .accepts = feed_accepts,
        .needs_origin = feed_needs_origin,
        .offer = feed->triggers ? feed_offer_trigger : feed_offer,
        /* The log of a trigger pool has nothing for lambdas, and nothing in it waits for them. */
        .passed = feed->triggers ? NULL : feed_passed,
        .settled = feed->triggers ? NULL : feed_settled,
        .parked = feed->triggers || is_internal_shard(node, group) ? NULL : lambda_parked__oldest,
        .parked_reads = lambda_parked__reads,
        .restored_windows = feed_restored_windows,
        .blocked = feed_blocked,
        .behind = feed->triggers ? NULL : feed_behind,
        .missed = feed->triggers ? NULL : feed_missed,
        .lambda = feed->triggers ? NULL : feed->cursor,
        .beside = background ? feed->background.beside : NULL,
        .backfill = lambda_backfill__reads(feed),
        .arg = feed,
    };
    if (!feed->background.read)
        status = host_feed_start(node->host, &options, &feed->source);
    if (status != SLUICE_OK)
        goto fail_after_sink;
    feed->key = (struct node__feed_key){lambda_name(lambda), group, background};
    DL_PREPEND(self->feeds, feed);
    HASH_ADD(hh, self->feeds_by_key, key, sizeof(feed->key), feed);
    parked_retries_follow(feed);
    return;

fail_after_sink:
    lambda_feed_stop(feed->sink);
fail_after_ref:
    versions_unref(feed);
fail:
    free(feed);
    if (status == SLUICE_AGAIN) { /* its start is being read from the disk */
        atomic_store(&self->changed, true);
        return;
    }
    LOG_WARN("node", "lambda %s cannot subscribe to shard %u: %s", lambda_name(lambda), group,
             sluice_status_text(status));
}

static bool fed(const struct node__lambdas *self, const struct lambda *lambda, uint32_t group, bool background)
{
    return lambda_feeds__find(self, lambda, group, background) != NULL;
}

static void feed_where_missing(void *arg, struct lambda *lambda)
{
    struct node__lambdas *self = arg;
    bool everywhere = lambda_placement(lambda) == LAMBDA_ALL;
    if (!lambda_active(lambda))
        return;
    const uint64_t background = lambda_backfill__wanted(self->node, lambda);
    /* An event of a trigger pool is known to one replica alone. */
    for (size_t i = 0; i < self->led_count; i++) {
        const struct node__led *led = &self->led[i];
        if (background != 0 && !is_trigger_shard(self->node, led->group) && !fed(self, lambda, led->group, true)) {
            feed_make(self, lambda, led->group, led->epoch, 0, true);
            /* Until the live feed starts, retention keeps all history. */
            if (!fed(self, lambda, led->group, true) && atomic_load(&self->changed))
                continue;
        }
        if ((!everywhere || is_trigger_shard(self->node, led->group)) && !fed(self, lambda, led->group, false))
            feed_make(self, lambda, led->group, led->epoch, 0, false);
    }
    for (size_t i = 0; everywhere && i < self->replica_count; i++) {
        const struct node__replica *replica = &self->replicas[i];
        if (!is_trigger_shard(self->node, replica->group) && !fed(self, lambda, replica->group, false))
            feed_make(self, lambda, replica->group, replica->epoch,
                      replicas__from(self, lambda_first_name(lambda), replica), false);
    }
}

/* Another version, another canary or another share takes over at the revision where the feed is: what came before stays
 * with the version that got it, so that no event is missed, or run by two. */
static void feed_follow(struct node__lambdas *self, struct node__feed *feed, struct lambda *lambda)
{
    const struct node__feed before = *feed;
    struct lambda *canary;
    uint32_t share;
    feed->wanted = true;
    if (!lambda_canary(lambda, &canary, &share) && before.lambda == lambda) {
        canary = before.canary; /* the next one is being loaded */
        share = before.share;
    }
    versions_set(feed, lambda, canary, share);
    bool others = before.lambda != lambda || before.canary != canary || before.upcoming != feed->upcoming;
    if (others || before.share != share)
        lambda_feed_serve(feed->sink, lambda, canary, share, feed->upcoming);
    if (feed->source != NULL && lambda_backfill__finished(feed)) {
        host_feed_stop(feed->source);
        feed->source = NULL;
        lambda_parked__stop(feed);
    }
    if (others)
        parked_retries_follow(feed);
    if (others && feed->source != NULL)
        feed->wanted = host_feed_rewatch(feed->source) == SLUICE_OK;
    if ((others || lambda_refused(feed->upcoming)) && feed->source != NULL) {
        host_feed_kick(feed->source); /* what had to wait for the version that was being loaded */
        self->refilling = true;
    }
    if (!feed->wanted) /* no memory: begun anew, from its cursor */
        atomic_store(&self->changed, true);
    versions_unref(&before);
}

static void follow_in_shard(struct node__lambdas *self, struct lambda *lambda, uint32_t group, uint64_t epoch,
                            bool everywhere)
{
    for (int background = 0; background < 2; background++) {
        struct node__feed *feed = lambda_feeds__find(self, lambda, group, background);
        if (feed != NULL && feed->epoch == epoch && feed->everywhere == everywhere &&
            lambda_continues(lambda, feed->lambda) && lambda_feed_can_serve(feed->sink, lambda))
            feed_follow(self, feed, lambda);
    }
}

static void feeds_follow(void *arg, struct lambda *lambda)
{
    struct node__lambdas *self = arg;
    for (size_t i = 0; i < self->led_count; i++)
        follow_in_shard(self, lambda, self->led[i].group, self->led[i].epoch, false);
    for (size_t i = 0; lambda_placement(lambda) == LAMBDA_ALL && i < self->replica_count; i++)
        follow_in_shard(self, lambda, self->replicas[i].group, self->replicas[i].epoch, true);
}

/* Makes the feeds what they should be: one for each active lambda on each shard that is led here, or, where it runs on
 * every replica, that is here. */
void lambda_feeds__sync(struct node__lambdas *self)
{
    for (struct node__feed *feed = self->feeds; feed != NULL; feed = feed->next)
        feed->wanted = false;
    if (!self->closed)
        lambda_host_each(self->host, feeds_follow, self);
    for (struct node__feed *feed = self->feeds, *next; feed != NULL; feed = next) {
        next = feed->next;
        if (!feed->wanted || lambda_backfill__obsolete(feed))
            feed_free(self, feed);
    }
    if (!self->closed)
        lambda_host_each(self->host, feed_where_missing, self);
    spread__peers(self);
}

/* Those that need the lead, or all. */
static void drop_feeds(struct node__lambdas *self, uint32_t group, bool all)
{
    for (struct node__feed *feed = self->feeds, *next; feed != NULL; feed = next) {
        next = feed->next;
        if (feed->group == group && (all || !feed->everywhere))
            feed_free(self, feed);
    }
}

void lambdas__role(void *arg, uint32_t group, uint64_t epoch, bool leading)
{
    struct node *node = arg;
    struct node__lambdas *self = node->lambdas;
    if (self != NULL && group == MAP_GROUP)
        self->next_backfills.leads_map = leading;
    if (self == NULL || group == MAP_GROUP)
        return; /* the map group holds no objects */
    if (leading) {
        if (self->led_count == self->led_capacity) {
            size_t capacity = self->led_capacity == 0 ? 16 : self->led_capacity * 2;
            struct node__led *grown = realloc(self->led, capacity * sizeof(*grown));
            if (grown == NULL) {
                node__fail(node, SLUICE_MEMORY, "no memory to track a shard that this node leads");
                return;
            }
            self->led = grown;
            self->led_capacity = capacity;
        }
        self->led[self->led_count++] = (struct node__led){.group = group, .epoch = epoch};
        /* The host is in the midst of a step; feeds begin at the round's end. */
        atomic_store(&self->changed, true);
        return;
    }
    recent_gets_deposed(&self->gets);
    for (size_t i = 0; i < self->led_count; i++)
        if (self->led[i].group == group)
            self->led[i--] = self->led[--self->led_count];
    drop_feeds(self, group, false);
}

void lambdas__left(void *arg, uint32_t group, uint64_t epoch)
{
    const struct node *node = arg;
    (void)epoch;
    if (node->lambdas == NULL)
        return;
    drop_feeds(node->lambdas, group, true);
    replicas__forget(node->lambdas, group);
}
