/* Lambdas on this node: which shards feed which of them, uploads that are tried, logs that are followed. */
#include <semaphore.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "client/large/collect.h"
#include "core/base/address.h"
#include "core/base/memory/shared.h"
#include "core/lambda/deferred.h"
#include "core/lambda/patience.h"
#include "core/shard/reread.h"
#include "core/shard/sync_times.h"
#include "node/lambda/lambda_env.h"
#include "protocol/lambda/permissions.h"
#include "protocol/lambda/waiting.h"

enum sluice_status lambdas__create(struct node *self, char *error, size_t error_size)
{
    struct node__lambdas *lambdas = calloc(1, sizeof(*lambdas));
    if (lambdas == NULL)
        return SLUICE_MEMORY;
    lambdas->node = self;
    lambdas->closed = true;
    pthread_mutex_init(&lambdas->host_lock, NULL);
    self->lambdas = lambdas;
    (void)error;
    (void)error_size;
    return codecs__create(lambdas);
}

/* What lambdas read and write passes between threads of this process: by shared memory, also where the node serves
 * sockets alone. Nobody else is told of an address that is made here. */
static const char *listen_within(struct node *self)
{
    char made[64], error[256] = "";
    unsigned count = 0;
    const char *address;
    while ((address = fabric_listen_address(self->fabric, count)) != NULL && !address_is_shm(address))
        count++;
    if (address != NULL)
        return address;
    snprintf(made, sizeof(made), "shm:sluice-%016llx-%u", (unsigned long long)random_os(), self->options.id);
    if (fabric_listen(self->fabric, made, error, sizeof(error)) == SLUICE_OK)
        return fabric_listen_address(self->fabric, count);
    LOG_WARN("node", "the lambdas' traffic goes through a socket, because shared memory is unavailable: %s", error);
    return fabric_listen_address(self->fabric, 0);
}

enum sluice_status lambdas__start(struct node *self)
{
    struct node__lambdas *lambdas = self->lambdas;
    char error[256] = "";
    const char *address = listen_within(self);
    const struct sluice_options client = {
        .size = sizeof(client),
        .nodes = &address,
        .node_count = 1,
        .tls = {self->options.tls_ca, self->options.tls_certificate, self->options.tls_key},
        .trust_verbs_network = self->options.trust_verbs_network,
        .verbs_traffic_class = self->options.verbs_traffic_class,
    };
    enum sluice_status status = inner_create(&client, &lambdas->inner);
    if (status == SLUICE_OK)
        status = lambda_large__collect(lambdas);
    if (status != SLUICE_OK)
        return status;
    char *directory = data__path(self, "lambdas");
    struct lambda_host_options options = {
        .env = lambda_env__make(lambdas),
        .directory = directory,
        .allow_inprocess = self->options.allow_inprocess,
        .compiler = self->options.allow_compiler ? "/usr/bin/cc" : NULL,
        .workers = self->options.lambda_workers,
        .deadline_ns = self->options.lambda_deadline_ms * NS_PER_MS,
        .caps = self->options.lambda_caps,
        .resource_bytes = self->options.resource_bytes,
        .devices = self->options.devices,
        .environment = self->options.lambda_environment,
        .scratch_directory = self->options.lambda_scratch_path,
        .python_environments = self->options.python_environments,
        .wheel_keep_ns = self->options.wheel_keep_ms * NS_PER_MS,
        .free_percent = self->options.free_percent_min,
        .node = self->options.id,
        .gathers = true,
        .compute = self->options.compute,
    };
    memcpy(options.labels, self->options.labels, sizeof(options.labels));
    status = directory == NULL ? SLUICE_MEMORY : lambda_host_create(&options, &lambdas->host, error, sizeof(error));
    free(directory);
    if (status != SLUICE_OK) {
        LOG_ERROR("node", "lambdas cannot be hosted: %s", error);
        return status;
    }
    lambdas->host_open = true; /* nobody can have asked yet */
    lambdas->closed = false;
    /* A map that was recovered from disk has not been shown to the lambda host yet. */
    if (node__map(self) != NULL)
        lambdas__map_changed(self);
    return SLUICE_OK;
}

/* ---- Feeds ---- */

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

static bool feed_offer(void *arg, const struct version *version, const struct run_origin *origin)
{
    struct node__feed *feed = arg;
    if (feed->background.started_ns != 0 && version->time > feed->background.to_ns) {
        feed->background.read = true;
        lambda_backfill__passed(feed, version->revision - 1);
        return false;
    }
    if (version->key[0] == '_' && resume_is_key(version->key, version->key_size) &&
        resume_is_obsolete(version->key, version->key_size, node__map(feed->lambdas->node)->history.restore.until_ns))
        return true;
    lambda_resources__follow(feed, version->time);
    if (run_origin_is_call(origin))
        lambda_calls__offering(feed, version, origin);
    if (version->value_size >= REFERENCE_BYTES_MIN)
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
    return lambda_feed_accepts(feed->sink, version);
}

static void feed_passed(void *arg, uint64_t revision)
{
    struct node__feed *feed = arg;
    if (feed->background.started_ns != 0)
        lambda_backfill__passed(feed, revision);
    else
        lambda_feed_passed(feed->sink, revision);
}

static uint64_t feed_settled(void *arg)
{
    const struct node__feed *feed = arg;
    const uint64_t deferred = lambda_feed_deferred_from(feed->sink);
    if (deferred != 0)
        host_feed_check_behind(feed->source, deferred);
    if (lambda_backfill__finished(feed))
        atomic_store(&feed->lambdas->changed, true);
    return lambda_feed_settled(feed->sink);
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
    if (can_miss(feed))
        lambda_feed_behind(feed->sink, from, upto);
}

static void feed_missed(void *arg, uint64_t count, bool exact)
{
    const struct node__feed *feed = arg;
    if (can_miss(feed))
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

static void feed_free(struct node__lambdas *self, struct node__feed *feed)
{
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
        registered = feed->backfill.first;
    }
    /* `registered` is the first entry that is left. If retention has passed it, the feed must count those before it. */
    const bool passed = !feed->everywhere && !backfills && *from > 1 && registered < versions_whole_from(versions);
    if (*from < registered && !passed)
        *from = registered;
    return status;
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

static enum sluice_status sink_start(struct node__lambdas *self, struct node__feed *feed, uint64_t from)
{
    uint64_t tag = (uint64_t)(uintptr_t)feed;
    if (feed->triggers) /* times never repeat */
        return lambda_feed_start_triggers(self->host, feed->lambda, feed->group, host_time(self->node->host), tag,
                                          &feed->sink);
    enum sluice_status status = (feed->background.started_ns != 0 ? lambda_feed_start_background : lambda_feed_start)(
        self->host, feed->lambda, feed->group, feed->epoch, from, tag, &feed->sink);
    if (status != SLUICE_OK || feed->everywhere)
        return status;
    lambda_feed_inherits(feed->sink, host_time(self->node->host));
    feed->fenced = node__map(self->node)->level >= RUN_LEVEL;
    if (feed->fenced)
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
    if (background)
        lambda_backfill__adopt(feed);
    status = first_revision(node, feed, &from);
    if (status == SLUICE_OK)
        status = sink_start(self, feed, from);
    if (status != SLUICE_OK)
        goto fail_after_ref;
    if (background)
        lambda_backfill__passed(feed, from - 1);
    else
        lambda_feed_locate(feed->sink, node__map(node));
    (void)lambda_deferred__allow(feed);
    lambda_feed_serve(feed->sink, lambda, canary, share, feed->upcoming);
    if (feed->backfill.first != 0)
        lambda_feed_backfill(feed->sink, &feed->backfill);
    const struct host_feed_options options = {
        .group = group,
        .epoch = epoch,
        .from = from,
        .after = feed->after,
        .unawaited = feed->everywhere,
        .internal_keys = !background, /* the sink takes what asks for a replay */
        .pattern = feed_pattern,
        .accepts = feed_accepts,
        .offer = feed->triggers ? feed_offer_trigger : feed_offer,
        /* The log of a trigger pool has nothing for lambdas, and nothing in it waits for them. */
        .passed = feed->triggers ? NULL : feed_passed,
        .settled = feed->triggers ? NULL : feed_settled,
        .parked = feed->triggers || is_internal_shard(node, group) ? NULL : lambda_parked__oldest,
        .blocked = feed_blocked,
        .behind = feed->triggers ? NULL : feed_behind,
        .missed = feed->triggers ? NULL : feed_missed,
        .lambda = feed->triggers ? NULL : feed->cursor,
        .beside = background ? feed->background.beside : NULL,
        .arg = feed,
    };
    if (!feed->background.read)
        status = host_feed_start(node->host, &options, &feed->source);
    if (status != SLUICE_OK)
        goto fail_after_sink;
    feed->next = self->feeds;
    self->feeds = feed;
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

static const struct node__led *led_find(const struct node__lambdas *self, uint32_t group, uint64_t epoch)
{
    for (size_t i = 0; i < self->led_count; i++)
        if (self->led[i].group == group && self->led[i].epoch == epoch)
            return &self->led[i];
    return NULL;
}

static bool fed(const struct node__lambdas *self, const struct lambda *lambda, uint32_t group, uint64_t epoch,
                uint64_t background)
{
    const struct node__feed *feed = self->feeds;
    while (feed != NULL && (feed->lambda != lambda || feed->group != group || feed->epoch != epoch ||
                            feed->background.started_ns != background))
        feed = feed->next;
    return feed != NULL;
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
        if (background != 0 && !is_trigger_shard(self->node, led->group) &&
            !fed(self, lambda, led->group, led->epoch, background)) {
            feed_make(self, lambda, led->group, led->epoch, 0, true);
            /* Until the live feed starts, retention keeps all history. */
            if (!fed(self, lambda, led->group, led->epoch, background) && atomic_load(&self->changed))
                continue;
        }
        if ((!everywhere || is_trigger_shard(self->node, led->group)) && !fed(self, lambda, led->group, led->epoch, 0))
            feed_make(self, lambda, led->group, led->epoch, 0, false);
    }
    for (size_t i = 0; everywhere && i < self->replica_count; i++) {
        const struct node__replica *replica = &self->replicas[i];
        if (!is_trigger_shard(self->node, replica->group) && !fed(self, lambda, replica->group, replica->epoch, 0))
            feed_make(self, lambda, replica->group, replica->epoch, replicas__from(self, lambda_name(lambda), replica),
                      false);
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
    if (lambda_deferred__allow(feed) || others || before.share != share)
        lambda_feed_serve(feed->sink, lambda, canary, share, feed->upcoming);
    if (feed->source != NULL && lambda_backfill__finished(feed)) {
        host_feed_stop(feed->source);
        feed->source = NULL;
        lambda_parked__stop(feed);
    }
    if (others && feed->source != NULL) {
        feed->wanted = host_feed_rewatch(feed->source) == SLUICE_OK;
        host_feed_kick(feed->source); /* what had to wait for the version that was being loaded */
        self->refilling = true;
    }
    if (!feed->wanted) /* no memory: begun anew, from its cursor */
        atomic_store(&self->changed, true);
    versions_unref(&before);
}

static void feeds_follow(void *arg, struct lambda *lambda)
{
    struct node__lambdas *self = arg;
    for (struct node__feed *feed = self->feeds; feed != NULL; feed = feed->next)
        if (lambda_continues(lambda, feed->lambda) && lambda_feed_can_serve(feed->sink, lambda))
            feed_follow(self, feed, lambda);
}

/* Makes the feeds what they should be: one for each active lambda on each shard that is led here, or, where it runs on
 * every replica, that is here. */
static void sync_feeds(struct node__lambdas *self)
{
    struct node__feed **at = &self->feeds;
    for (struct node__feed *feed = self->feeds; feed != NULL; feed = feed->next)
        feed->wanted = false;
    if (!self->closed)
        lambda_host_each(self->host, feeds_follow, self);
    while (*at != NULL) {
        struct node__feed *feed = *at;
        bool there = feed->everywhere ? !self->closed : led_find(self, feed->group, feed->epoch) != NULL;
        bool outdated =
            !feed->fenced && !feed->everywhere && !feed->triggers && node__map(self->node)->level >= RUN_LEVEL;
        if (feed->wanted && there && !outdated && !lambda_backfill__obsolete(feed)) {
            at = &feed->next;
        } else {
            *at = feed->next;
            feed_free(self, feed);
        }
    }
    if (!self->closed)
        lambda_host_each(self->host, feed_where_missing, self);
    spread__peers(self);
}

/* Those that need the lead, or all. */
static void drop_feeds(struct node__lambdas *self, uint32_t group, bool all)
{
    struct node__feed **at = &self->feeds;
    while (*at != NULL) {
        struct node__feed *feed = *at;
        if (feed->group == group && (all || !feed->everywhere)) {
            *at = feed->next;
            feed_free(self, feed);
        } else {
            at = &feed->next;
        }
    }
}

void lambdas__role(void *arg, uint32_t group, uint64_t epoch, bool leading)
{
    struct node *node = arg;
    struct node__lambdas *self = node->lambdas;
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

void lambdas__peers_changed(struct node *node)
{
    if (node->lambdas != NULL)
        atomic_store(&node->lambdas->changed, true);
}

void lambdas__round(struct node *node)
{
    struct node__lambdas *self = node->lambdas;
    if (self->closed)
        return;
    /* Workers that find this stale ask whether the node still leads before they send anything. */
    lambda_host_alive(self->host);
    patience_set(self->host, sync_times_longest(node->host));
    if (atomic_exchange(&self->changed, false))
        sync_feeds(self);
    const bool room = atomic_exchange(&self->room, false);
    if (room || self->refilling)
        lambda_deferred__refill(self);
    if (room)
        for (struct node__feed *feed = self->feeds; feed != NULL; feed = feed->next)
            if (!feed->background.read)
                host_feed_kick(feed->source);
    if (call_journal_has_intake(&self->calls))
        call_journal_drain(&self->calls, host_time(node->host));
    spread__round(self);
    codecs__round(self->codecs);
}

void lambdas__call(struct node *node)
{
    if (!node->lambdas->closed)
        lambda_host_call(node->lambdas->host);
}

bool lambdas__rest(struct node *node, uint64_t *timeout_ns)
{
    return !node->lambdas->closed && lambda_host_rest(node->lambdas->host, timeout_ns);
}

void lambdas__rise(struct node *node)
{
    if (!node->lambdas->closed)
        lambda_host_rise(node->lambdas->host);
}

void lambdas__map_changed(struct node *node)
{
    struct node__lambdas *self = node->lambdas;
    if (self->closed)
        return;
    replicas__follow(self);
    shared_enable(node__map(node)->lambda_count > 0);
    enum sluice_status status = lambda_host_apply_map(self->host, node__map(node));
    if (status != SLUICE_OK)
        LOG_WARN("node", "the lambdas of the new map cannot be loaded: %s", sluice_status_text(status));
    atomic_store(&self->changed, true);
}

/* ---- Uploads that are tried ---- */

static void check_answer(struct node *node, void *arg)
{
    struct node__check *check = arg;
    struct node__check **at = &node->lambdas->checks;
    while (*at != NULL && *at != check)
        at = &(*at)->next;
    if (*at == check)
        *at = check->next;
    if (check->link != NULL)
        host_reply(node->host, check->link, &check->header, check->status, 0, check->text,
                   check->text == NULL ? 0 : strlen(check->text));
    free(check->text);
    free(check);
}

static void checked(void *arg, enum sluice_status status, const char *text)
{
    struct node__check *check = arg;
    check->status = status;
    check->text = text == NULL ? NULL : strdup(text);
    while (!node__post(check->node, check_answer, check))
        usleep(1000);
}

static void start_check(struct node *node, struct fabric_link *link, const struct wire_header *header,
                        const uint8_t *body)
{
    struct node__lambdas *self = node->lambdas;
    uint32_t config_size = 0;
    struct wire_signed proof = {0};
    const uint32_t proof_size = (header->flags & WIRE_FLAG_SIGNED) != 0 ? sizeof(proof) : 0;
    struct lambda_options wanted = {.profile = (header->flags & WIRE_FLAG_MODEL) != 0 ? LAMBDA_PROFILE_MODEL
                                                                                      : LAMBDA_PROFILE_STANDARD};
    const uint32_t limits_size = (header->flags & WIRE_FLAG_LIMITS) != 0 ? sizeof(wanted.limits) : 0;
    static const char malformed[] =
        "an upload is a 4-byte size, the configuration, the signature and the limits if any, and the shared object";
    if (header->body_size < 4 + proof_size + limits_size ||
        (memcpy(&config_size, body, 4), config_size > header->body_size - 4 - proof_size - limits_size)) {
        host_reply(node->host, link, header, SLUICE_INVALID, 0, malformed, sizeof(malformed) - 1);
        return;
    }
    /* The map says whose signature is needed, and the client may have changed that a moment ago. */
    if (node__map(node)->epoch < header->map_epoch) {
        static const char behind[] =
            "this node's cluster map is older than the client's; try again, or use another node";
        host_reply(node->host, link, header, SLUICE_STALE_MAP, 0, behind, sizeof(behind) - 1);
        return;
    }
    const uint32_t file_at = 4 + config_size + proof_size + limits_size;
    memcpy(&wanted.limits, body + file_at - limits_size, limits_size);
    struct signature_claim claim;
    memcpy(&proof, body + 4 + config_size, proof_size);
    proof.name[sizeof(proof.name) - 1] = proof.signature[sizeof(proof.signature) - 1] = '\0';
    signature_claim_make(node__map(node), proof.name, proof.signature, &claim);
    struct node__check *check = calloc(1, sizeof(*check));
    struct buf *file = buf_dup(body + file_at, header->body_size - file_at);
    enum sluice_status status = SLUICE_MEMORY;
    if (check != NULL && file != NULL) {
        *check = (struct node__check){.node = node, .link = link, .header = *header, .next = self->checks};
        self->checks = check;
        bool jailed = !node->options.allow_inprocess || (header->flags & WIRE_FLAG_ISOLATED) != 0;
        enum lambda_trust trust = (header->flags & WIRE_FLAG_OWNED) != 0 ? LAMBDA_OWNED
                                  : jailed                               ? LAMBDA_SANDBOXED
                                                                         : LAMBDA_TRUSTED;
        status = lambda_host_check(self->host, file, (const char *)body + 4, config_size, &claim, trust, &wanted,
                                   checked, check);
        if (status != SLUICE_OK)
            self->checks = check->next;
    }
    buf_unref(file);
    if (status == SLUICE_OK)
        return;
    free(check);
    const char *text = sluice_status_text(status);
    host_reply(node->host, link, header, status, 0, text, strlen(text));
}

/* ---- Logs that are followed ---- */

struct line {
    uint64_t tail;
    uint64_t time;
    size_t size;
    char text[];
};

static void send_line(struct node *node, void *arg)
{
    struct line *line = arg;
    struct node__tail *tail = node->lambdas->tails;
    while (tail != NULL && tail->number != line->tail)
        tail = tail->next;
    if (tail != NULL) {
        const struct wire_header header = {.magic = WIRE_MAGIC,
                                           .version = WIRE_VERSION,
                                           .type = WIRE_EVENT,
                                           .body_size = (uint32_t)line->size,
                                           .request_id = tail->request_id,
                                           .time = line->time,
                                           .node = node->options.id};
        const struct slice parts[2] = {{&header, sizeof(header)}, {line->text, line->size}};
        links__send_client(node, tail->link, parts, 2, NULL, 0, 0);
    }
    free(line);
}

/* Any thread. A line that finds no room is dropped: the log is for people. */
static void on_line(void *arg, uint64_t number, uint64_t time_ns, const char *text, size_t size)
{
    const struct node__tail *tail = arg;
    struct line *line = malloc(sizeof(*line) + size);
    (void)number;
    if (line == NULL)
        return;
    *line = (struct line){.tail = tail->number, .time = time_ns, .size = size};
    memcpy(line->text, text, size);
    if (!node__post(tail->node, send_line, line))
        free(line);
}

static void start_tail(struct node *node, struct fabric_link *link, const struct wire_header *header, const char *body)
{
    struct node__lambdas *self = node->lambdas;
    char name[LAMBDA_NAME_BYTES_MAX + 1];
    struct node__tail *tail = calloc(1, sizeof(*tail));
    snprintf(name, sizeof(name), "%.*s", (int)(header->body_size < sizeof(name) ? header->body_size : sizeof(name) - 1),
             body);
    enum sluice_status status = SLUICE_MEMORY;
    if (tail != NULL) {
        *tail = (struct node__tail){
            .node = node, .link = link, .request_id = header->request_id, .number = ++self->tails_made};
        status = lambda_host_log_subscribe(self->host, name, on_line, tail, &tail->subscription);
    }
    if (status == SLUICE_OK) {
        tail->next = self->tails;
        self->tails = tail;
        return;
    }
    free(tail);
    const char *text = status == SLUICE_NOT_FOUND ? "there is no such lambda on this node" : sluice_status_text(status);
    host_reply(node->host, link, header, status, 0, text, strlen(text));
}

static void drop_tails(struct node__lambdas *self, const struct fabric_link *link, uint64_t request_id)
{
    struct node__tail **at = &self->tails;
    while (*at != NULL) {
        struct node__tail *tail = *at;
        if ((link == NULL || tail->link == link) && (request_id == 0 || tail->request_id == request_id)) {
            *at = tail->next;
            lambda_log_unsubscribe(tail->subscription);
            free(tail);
        } else {
            at = &tail->next;
        }
    }
}

/* ---- Requests and the end ---- */

void lambdas__request(struct node *node, struct fabric_link *link, const struct wire_header *header, const void *body)
{
    struct node__lambdas *self = node->lambdas;
    if (self->closed || (header->type == WIRE_LAMBDA_CHECK && node__map(node) == NULL)) {
        static const char text[] = "the node is starting or stopping; try again";
        host_reply(node->host, link, header, SLUICE_UNAVAILABLE, 0, text, sizeof(text) - 1);
        return;
    }
    if (header->type == WIRE_LAMBDA_CHECK) {
        start_check(node, link, header, body);
    } else if (header->type == WIRE_LAMBDA_LOG) {
        start_tail(node, link, header, body);
    } else if (header->type == WIRE_CALL_REPORTS) {
        lambda_calls__serve(self, link, header, body);
    } else if (header->type == WIRE_DIFFERENCE) {
        codecs__difference(self->codecs, link, header, body);
    } else if (header->type == WIRE_LAMBDA_RUN) {
        spread__serve(self, link, header, body);
    } else {
        char name[LAMBDA_NAME_BYTES_MAX + 1];
        snprintf(name, sizeof(name), "%.*s",
                 (int)(header->body_size < sizeof(name) ? header->body_size : sizeof(name) - 1),
                 header->body_size == 0 ? "" : (const char *)body);
        for (const struct node__feed *feed = self->feeds; feed != NULL; feed = feed->next)
            lambda_feed_reading(feed->sink,
                                !feed->triggers && !feed->background.read && host_feed_reading(feed->source));
        char *text = lambda_host_status(self->host, header->body_size == 0 ? NULL : name);
        /* Whoever hears that a version is active may put what only that one watches: by the end of this round it is
         * fed.
         */
        atomic_store(&self->changed, true);
        host_reply(node->host, link, header, text == NULL ? SLUICE_MEMORY : SLUICE_OK, 0, text,
                   text == NULL ? 0 : strlen(text));
        free(text);
    }
}

void lambdas__link_down(struct node *node, struct fabric_link *link)
{
    for (struct node__check *check = node->lambdas->checks; check != NULL; check = check->next)
        if (check->link == link)
            check->link = NULL;
    drop_tails(node->lambdas, link, 0);
    spread__link_down(node->lambdas, link);
    codecs__link_down(node->lambdas->codecs, link);
}

void lambdas__cancel(struct node *node, struct fabric_link *link, uint64_t request_id)
{
    drop_tails(node->lambdas, link, request_id);
}

static void close_all(struct node *node, void *arg)
{
    struct node__lambdas *self = node->lambdas;
    self->closed = true;
    self->led_count = 0;
    sync_feeds(self);
    if (self->host != NULL)
        lambda_host_call(self->host);
    drop_tails(self, NULL, 0);
    if (arg != NULL)
        sem_post(arg);
}

void lambdas__stop(struct node *node)
{
    struct node__lambdas *self = node->lambdas;
    if (self == NULL || self->inner == NULL)
        return;
    sem_t done;
    sem_init(&done, 0, 0);
    /* Feeds are the reactor's; where it is gone already they are ours. */
    bool posted = node->thread_started && node__post(node, close_all, &done);
    while (posted && !atomic_load(&node->gone)) {
        struct timespec limit;
        clock_gettime(CLOCK_REALTIME, &limit);
        limit.tv_nsec += 50 * 1000 * 1000;
        limit.tv_sec += limit.tv_nsec / 1000000000;
        limit.tv_nsec %= 1000000000;
        if (sem_timedwait(&done, &limit) == 0)
            break;
    }
    if (!self->closed && (!node->thread_started || atomic_load(&node->gone)))
        close_all(node, NULL);
    pthread_mutex_lock(&self->host_lock);
    self->host_open = false;
    pthread_mutex_unlock(&self->host_lock);
    codecs__stop(self->codecs);
    if (self->host != NULL)
        lambda_host_destroy(self->host);
    self->host = NULL;
    lambda_wheels__free(self);
    inner_destroy(self->inner);
    self->inner = NULL;
    large_collector_destroy(self->collector);
    self->collector = NULL;
    sem_destroy(&done);
}

void lambdas__destroy(struct node *node)
{
    struct node__lambdas *self = node->lambdas;
    if (self == NULL)
        return;
    while (self->checks != NULL) {
        struct node__check *next = self->checks->next;
        free(self->checks->text);
        free(self->checks);
        self->checks = next;
    }
    free(self->led);
    replicas__free(self);
    spread__free(self);
    call_journal_deinit(&self->calls);
    codecs__destroy(self->codecs);
    pthread_mutex_destroy(&self->host_lock);
    free(self);
    node->lambdas = NULL;
}
