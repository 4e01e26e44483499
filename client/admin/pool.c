/* Pools. A new one is first named in the map, where nothing is routed to it yet; then each shard that holds its keys so
 * far is told to take no more of them, and says whether it holds any; then it goes live. A delete goes the other way.
 * Every step can be repeated, so that whoever repeats the call finishes what a dead client began.
 *
 * If the prefix has versions and the policy has a retention or a lateness, the pool is put again as a shared one. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/admin/pool__.h"
#include "client/admin/pool_health__.h"
#include "client/control__.h"
#include "client/grants__.h"
#include "client/lambda/copies__.h"
#include "client/objects/objects__.h"
#include "core/base/text.h"
#include "protocol/close_prefix.h"
#include "protocol/map/pool_options.h"
#include "protocol/map/pool_patch.h"
#include "protocol/map/shared_pools.h"
#include "protocol/map/timing.h"
#include "protocol/retained.h"
#include "protocol/text/duration.h"

struct pool_job {
    struct job job;
    struct change change;
    struct pool_health health;
    struct copies copies;
    char *prefix;
    json_t *policy;
    bool force;
    bool unknown; /* there is no such pool; only what was left of it is cleared away */
    struct orders orders;
    uint64_t held;                          /* versions that stand in the way */
    void (*ordered)(struct pool_job *self); /* all shards have done as told */
    bool aborted;
    enum close_prefix_mode mode;
};

static void pool_deinit(struct job *job)
{
    struct pool_job *self = (struct pool_job *)job;
    orders__drop(&self->orders);
    copies__deinit(&self->copies);
    pool_health__deinit(&self->health);
    change__deinit(&self->change);
    json_decref(self->policy);
    free(self->prefix);
}

static void no_memory(struct pool_job *self)
{
    job__fail(&self->job, SLUICE_MEMORY, "no memory; retry the call to finish it");
}

/* --- Pools as users see them --- */

static json_t *number_text(uint64_t number)
{
    char text[24];
    snprintf(text, sizeof(text), "%llu", (unsigned long long)number);
    return json_string(text);
}

/* The selector, and by how many replicas the map falls short of it. */
static void add_selector(const struct map *map, const struct map_pool *pool, json_t *document)
{
    uint64_t selected = map_selected(map, pool->selector);
    json_int_t misplaced = 0, missing = 0;
    for (size_t i = 0; i < pool->shard_count; i++) {
        const struct map_shard *shard = map_shard_find(map, pool->shards[i]);
        misplaced += __builtin_popcountll(map_wanted(shard) & ~selected);
        missing += (json_int_t)pool->replicas - (json_int_t)shard->replica_count;
    }
    json_object_set_new(document, "selector", json_string(pool->selector));
    json_object_set_new(document, "misplaced_replicas", json_integer(misplaced));
    json_object_set_new(document, "missing_replicas", json_integer(missing));
}

/* What is not limited is left out, so that this document can be put again as it is. */
static json_t *pool_json(const struct map *map, const struct map_pool *pool)
{
    const struct map_limits limits = map_pool_limits(pool);
    json_t *document =
        json_pack("{s:s, s:s, s:s, s:I, s:I, s:s?}", "prefix", pool->prefix, "kind", map_pool_kind_name(pool->kind),
                  "state", map_pool_state_name(pool->state), "shards", (json_int_t)pool->shard_count, "replicas",
                  (json_int_t)pool->replicas, "affinity", pool->affinity);
    if (!pool_options_write(pool, POOL_RESET | POOL_STICKY, document) ||
        json_object_set_new(document, "retention", map_limits_json(&limits)) != 0) {
        json_decref(document);
        return NULL;
    }
    if (pool->selector[0] != '\0')
        add_selector(map, pool, document);
    return document;
}

static json_t *shared_json(const struct map *map, const struct map_shared_pool *shared)
{
    const struct map_pool *host = map_pool_of(map, shared->prefix, strlen(shared->prefix));
    const struct map_timing timing = map_folder_timing(host, shared->prefix);
    json_auto_t *document = pool_json(map, host);
    json_auto_t *own =
        json_pack("{s:s, s:o, s:o, s:b}", "prefix", shared->prefix, "retention", map_limits_json(&shared->limits),
                  "lateness", number_text(timing.lateness_ns), SHARED_MEMBER, true);
    json_object_del(document, "sources");
    return map_sources_write(timing.sources, own) && json_object_update(document, own) == 0 ? json_incref(document)
                                                                                            : NULL;
}

json_t *pool__document(const struct map *map, const char *prefix)
{
    const struct map_pool *pool = map_pool_find(map, prefix, strlen(prefix));
    const struct map_shared_pool *shared = map_shared_find(map, prefix);
    return pool != NULL ? pool_json(map, pool) : shared != NULL ? shared_json(map, shared) : NULL;
}

static const struct map_shared_pool *shared_of(const struct pool_job *self)
{
    return map_shared_find(self->job.client->map, self->prefix);
}

static const struct map_pool *pool_of(const struct pool_job *self)
{
    return map_pool_find(self->job.client->map, self->prefix, strlen(self->prefix));
}

/* False: there is no such pool. */
static bool answer_pool(struct pool_job *self)
{
    if (pool_of(self) == NULL && shared_of(self) == NULL)
        return false;
    job__answer_document(&self->job, pool__document(self->job.client->map, self->prefix));
    return true;
}

/* --- Orders to shards --- */

static void order_done(struct ask *ask, const struct reply *reply)
{
    struct pool_job *self = ask->owner;
    struct wire_record_view view;
    size_t offset = 0;
    if (reply->status == SLUICE_CONFLICT && (reply->flags & WIRE_FLAG_RECORD) &&
        wire_record_next(reply->body, reply->body_size, &offset, &view) == 1) {
        self->held += view.record->version;
    } else if (reply->status != SLUICE_OK && reply->status != SLUICE_STALE_MAP) {
        job__fail_reply(&self->job, reply);
        return;
    }
    if (orders__answered(&self->orders))
        self->ordered(self);
}

/* Adds the same order to all shards of a pool. */
static bool order(struct pool_job *self, enum wire_command_kind kind, const char *prefix, const struct map_pool *pool)
{
    for (size_t i = 0; i < pool->shard_count; i++)
        if (!orders__add(&self->orders, &self->job, write__command(kind, prefix, strlen(prefix), self->mode),
                         pool->shards[i], order_done))
            return false;
    return true;
}

static void orders_go(struct pool_job *self, void (*ordered)(struct pool_job *self))
{
    self->ordered = ordered;
    if (self->orders.count == 0)
        ordered(self);
    else
        orders__start(&self->orders);
}

static void send_change(struct pool_job *self, const char *name,
                        void (*done)(struct ask *ask, const struct reply *reply))
{
    json_t *document = json_pack("{s:s, s:s, s:o*, s:o*}", "change", name, "prefix", self->prefix, "force",
                                 self->force ? json_true() : NULL, "over_purged",
                                 self->mode == CLOSE_PREFIX_OVER_PURGED ? json_true() : NULL);
    if (!change__send(&self->change, &self->job, document, done))
        no_memory(self);
}

/* --- Put --- */

static void put_go(struct job *job);

static void put_done(struct job *job)
{
    if (!answer_pool((struct pool_job *)job))
        job__fail(job, SLUICE_CONFLICT, "the pool was deleted by another client meanwhile");
}

static void live(struct ask *ask, const struct reply *reply)
{
    struct pool_job *self = ask->owner;
    if (reply->status != SLUICE_OK)
        job__fail_reply(&self->job, reply);
    else
        job__when_changed(&self->job, put_done);
}

static bool would_share(const struct pool_job *self)
{
    const json_t *shared = json_object_get(self->policy, SHARED_MEMBER);
    const json_t *lateness = json_object_get(self->policy, "lateness");
    const bool has_lateness =
        json_is_string(lateness) ? strcmp(json_string_value(lateness), "0") != 0 : json_integer_value(lateness) != 0;
    if (shared != NULL)
        return json_is_true(shared);
    return json_is_object(json_object_get(self->policy, "retention")) || has_lateness;
}

static void aborted(struct ask *ask, const struct reply *reply)
{
    struct pool_job *self = ask->owner;
    char detail[CLIENT_DETAIL_BYTES];
    if (reply->status != SLUICE_OK && reply->status != SLUICE_NOT_FOUND) {
        job__fail_reply(&self->job, reply);
        return;
    }
    const json_t *shared = json_object_get(self->policy, SHARED_MEMBER);
    if (would_share(self)) {
        if (json_object_set_new(self->policy, SHARED_MEMBER, json_true()) == 0)
            put_go(&self->job);
        else
            no_memory(self);
        return;
    }
    const char *advice =
        shared == NULL ? "give the pool a retention or a lateness to keep them in their shards, or " : "";
    snprintf(detail, sizeof(detail),
             "the enclosing pool holds %s%llu versions under %s, history included; %spurge those keys (sluice purge), "
             "or choose another prefix",
             self->held >= WIRE_PREFIX_COUNT_MAX ? "at least " : "", (unsigned long long)self->held, self->prefix,
             advice);
    job__fail(&self->job, SLUICE_CONFLICT, detail);
}

static void reopened(struct pool_job *self)
{
    send_change(self, "pool_abort", aborted);
}

static const struct map_pool *enclosing(const struct pool_job *self)
{
    return map_pool_of(self->job.client->map, self->prefix, strlen(self->prefix));
}

static void closed(struct pool_job *self)
{
    if (self->held == 0) {
        send_change(self, "pool_live", live);
        return;
    }
    const struct map_pool *around = enclosing(self);
    if (around != NULL && self->mode == CLOSE_PREFIX_RECOUNT) {
        self->mode = CLOSE_PREFIX_OVER_PURGED;
        self->held = 0;
        if (order(self, WIRE_COMMAND_CLOSE_PREFIX, self->prefix, around))
            orders_go(self, closed);
        else
            no_memory(self);
        return;
    }
    if (around == NULL)
        reopened(self);
    else if (!order(self, WIRE_COMMAND_OPEN_PREFIX, self->prefix, around))
        no_memory(self);
    else
        orders_go(self, reopened);
}

static void scoped(struct pool_job *self)
{
    put_done(&self->job);
}

/* The leaders also do this once they have the map. But when the put returns, the host's limits must no longer apply. */
static void add_scopes(struct pool_job *self, const struct map_pool *host)
{
    const struct wire_retain head = {.version = 1, .kind = WIRE_RETAIN_SCOPE};
    for (size_t i = 0; i < host->shard_count; i++)
        if (!orders__add(&self->orders, &self->job,
                         wire_retain_command_for(self->prefix, strlen(self->prefix), &head, NULL, NULL),
                         host->shards[i], order_done)) {
            no_memory(self);
            return;
        }
    /* A concurrent put that has died may have left the prefix closed. */
    if (order(self, WIRE_COMMAND_OPEN_PREFIX, self->prefix, host))
        orders_go(self, scoped);
    else
        no_memory(self);
}

static void begun_shows(struct job *job)
{
    struct pool_job *self = (struct pool_job *)job;
    const struct map_pool *pool = pool_of(self), *around = enclosing(self);
    self->mode = CLOSE_PREFIX_RECOUNT;
    if (shared_of(self) != NULL) {
        add_scopes(self, around);
    } else if (pool == NULL && would_share(self)) {
        put_go(job); /* another client has found the versions first, and is about to share the pool */
    } else if (pool == NULL) {
        job__fail(job, SLUICE_CONFLICT, "the pool was deleted by another client meanwhile");
    } else if (pool->state == MAP_POOL_LIVE) {
        job__answer_document(job, pool_json(job->client->map, pool));
    } else if (around == NULL) {
        send_change(self, "pool_live", live);
    } else if (!order(self, WIRE_COMMAND_CLOSE_PREFIX, self->prefix, around)) {
        no_memory(self);
    } else {
        self->held = 0;
        orders_go(self, closed);
    }
}

static void begun(struct ask *ask, const struct reply *reply)
{
    struct pool_job *self = ask->owner;
    if (reply->status != SLUICE_OK)
        job__fail_reply(&self->job, reply);
    else
        job__when_changed(&self->job, begun_shows);
}

/* Before the root pool gets a retention, this saves the files for rollbacks. True: `go` is called again afterward. */
static bool saves_files(struct pool_job *self, void (*go)(struct job *job))
{
    const struct map *map = self->job.client->map;
    if (self->prefix[0] != '\0' || self->copies.job != NULL ||
        json_object_size(json_object_get(self->policy, "retention")) == 0)
        return false;
    if (change__renew(&self->change, &self->job, go))
        return true;
    if (map->lambda_count == 0 || copies__needed(map))
        return false;
    copies__make(&self->copies, &self->job, go);
    return true;
}

static void put_go(struct job *job)
{
    struct pool_job *self = (struct pool_job *)job;
    if (saves_files(self, put_go))
        return;
    json_t *document = json_pack("{s:s, s:b, s:s, s:O}", "change", "pool_begin", SHARED_KNOWN, true, "prefix",
                                 self->prefix, "policy", self->policy);
    if (!change__send(&self->change, job, document, begun))
        job__refuse(job, SLUICE_MEMORY, "no memory; nothing was changed");
}

/* A put keeps what it omits, and resets what is null. */
static void put_begin(struct job *job)
{
    struct pool_job *self = (struct pool_job *)job;
    const bool keeps = !run_is_internal_pool(self->prefix);
    if (keeps && change__renew(&self->change, job, put_begin))
        return;
    const struct map_pool *pool = keeps ? pool_of(self) : NULL;
    const bool exists = pool != NULL ? pool->state == MAP_POOL_LIVE : shared_of(self) != NULL;
    json_auto_t *current = !exists        ? json_object()
                           : pool != NULL ? pool_json(job->client->map, pool)
                                          : map_shared_json(shared_of(self));
    bool good = current != NULL;
    const struct pool_members kept = pool_members(POOL_RESET, 0);
    for (size_t i = 0; good && i < kept.count; i++) {
        const json_t *given = json_object_get(self->policy, kept.names[i]);
        json_t *former = json_object_get(current, kept.names[i]);
        if (json_is_null(given))
            json_object_del(self->policy, kept.names[i]);
        else if (given == NULL && former != NULL)
            good = json_object_set(self->policy, kept.names[i], former) == 0;
    }
    if (good)
        put_go(job);
    else
        no_memory(self);
}

static void send_patch(struct job *job, json_t *health)
{
    struct pool_job *self = (struct pool_job *)job;
    json_t *document = json_pack("{s:s, s:b, s:s, s:O, s:O*, s:O*}", "change", POOL_PATCH_CHANGE, SHARED_KNOWN, true,
                                 "prefix", self->prefix, "policy", self->policy, "targets",
                                 json_object_get(health, "targets"), "shards", json_object_get(health, "shards"));
    json_decref(health);
    if (!change__send(&self->change, job, document, live))
        job__refuse(job, SLUICE_MEMORY, "no memory; nothing was changed");
}

/* The map's own log merges the patch, so that concurrent patches do not undo each other. */
static void patch_go(struct job *job)
{
    struct pool_job *self = (struct pool_job *)job;
    if (saves_files(self, patch_go))
        return;
    if (json_object_get(self->policy, "replicas") != NULL)
        pool_health__start(&self->health, job, send_patch);
    else
        send_patch(job, NULL);
}

/* --- Delete --- */

static void delete_answer(struct pool_job *self)
{
    if (self->unknown)
        job__fail(&self->job, SLUICE_NOT_FOUND, "there is no such pool");
    else
        job__answer_document(&self->job, json_pack("{s:s, s:b}", "prefix", self->prefix, "deleted", 1));
}

static bool below(const char *prefix, const struct map_pool *pool)
{
    return text_prefix_holds(prefix, strlen(prefix), pool->prefix, strlen(pool->prefix));
}

static void nested_closed(struct pool_job *self)
{
    const struct map *map = self->job.client->map;
    for (size_t i = 0; i < map->pool_count; i++)
        if (text_prefix_holds(map->pools[i].prefix, strlen(map->pools[i].prefix), self->prefix, strlen(self->prefix)) &&
            !order(self, WIRE_COMMAND_OPEN_PREFIX, self->prefix, &map->pools[i])) {
            no_memory(self);
            return;
        }
    orders_go(self, delete_answer);
}

/* The keys go back to the enclosing pools. Those of pools within the deleted one don't: their prefixes were closed
 * there by the deleted one's, and are now closed in their own right. */
static void deleted_shows(struct job *job)
{
    struct pool_job *self = (struct pool_job *)job;
    const struct map *map = job->client->map;
    const struct map_pool *around = enclosing(self);
    self->mode = CLOSE_PREFIX_OVER_PURGED;
    for (size_t i = 0; around != NULL && i < map->pool_count; i++)
        if (below(self->prefix, &map->pools[i]) && map->pools[i].state == MAP_POOL_LIVE &&
            !order(self, WIRE_COMMAND_CLOSE_PREFIX, map->pools[i].prefix, around)) {
            no_memory(self);
            return;
        }
    orders_go(self, nested_closed);
}

static void deleted(struct ask *ask, const struct reply *reply)
{
    struct pool_job *self = ask->owner;
    if (reply->status == SLUICE_OK || change__was_done(&self->change, reply))
        job__when_changed(&self->job, deleted_shows);
    else
        job__fail_reply(&self->job, reply);
}

static void refuse_host(struct pool_job *self)
{
    job__fail(&self->job, SLUICE_CONFLICT, "the pool shares its shards with other pools; remove those first");
}

/* The map refuses to remove a pool that hosts others, whose keys must then be writable again. */
static void deleted_if_alone(struct ask *ask, const struct reply *reply)
{
    struct pool_job *self = ask->owner;
    if (reply->status != SLUICE_CONFLICT || pool_of(self) == NULL)
        deleted(ask, reply);
    else if (!order(self, WIRE_COMMAND_OPEN_PREFIX, self->prefix, pool_of(self)))
        no_memory(self);
    else
        orders_go(self, refuse_host);
}

static void refuse_delete(struct pool_job *self)
{
    char detail[CLIENT_DETAIL_BYTES];
    snprintf(detail, sizeof(detail),
             "the pool holds %llu versions, history included; delete it with force=true to lose them",
             (unsigned long long)self->held);
    job__fail(&self->job, SLUICE_CONFLICT, detail);
}

/* Its shards take no more, and hold nothing; else they go on as before. */
static void emptied(struct pool_job *self)
{
    const struct map_pool *pool = pool_of(self);
    if (self->held == 0)
        send_change(self, "pool_delete", deleted_if_alone);
    else if (pool == NULL)
        refuse_delete(self);
    else if (!order(self, WIRE_COMMAND_OPEN_PREFIX, self->prefix, pool))
        no_memory(self);
    else
        orders_go(self, refuse_delete);
}

static void unshared_shows(struct job *job)
{
    delete_answer((struct pool_job *)job);
}

static void unshared(struct ask *ask, const struct reply *reply)
{
    struct pool_job *self = ask->owner;
    if (reply->status == SLUICE_OK || change__was_done(&self->change, reply))
        job__when_changed(&self->job, unshared_shows);
    else
        job__fail_reply(&self->job, reply);
}

static void delete_go(struct job *job)
{
    struct pool_job *self = (struct pool_job *)job;
    const struct map_pool *pool = pool_of(self);
    self->change.there = pool != NULL || shared_of(self) != NULL;
    if (shared_of(self) != NULL) {
        send_change(self, "pool_unshare", unshared);
    } else if (pool == NULL) {
        self->unknown = true;
        deleted_shows(job);
    } else if (self->force || pool->state != MAP_POOL_LIVE) {
        send_change(self, "pool_delete", deleted);
    } else if (!order(self, WIRE_COMMAND_CLOSE_PREFIX, self->prefix, pool)) {
        no_memory(self);
    } else {
        orders_go(self, emptied);
    }
}

/* --- Starting --- */

/* A slash at either end is dropped; the root is "" or "/". */
static bool take_prefix(struct pool_job *self, const char *prefix)
{
    prefix += *prefix == '/';
    size_t size = strlen(prefix);
    size -= size > 0 && prefix[size - 1] == '/';
    const char *why = size == 0 ? NULL : text_key_error(prefix, size);
    if (why != NULL) {
        job__refuse(&self->job, SLUICE_INVALID, "a pool's prefix must be written like a key: %s", why);
        return false;
    }
    self->prefix = text__dup(prefix, size);
    if (self->prefix != NULL)
        return true;
    job__refuse(&self->job, SLUICE_MEMORY, "no memory; nothing was changed");
    return false;
}

void pool__normalize(json_t *policy)
{
    for (const struct pool_option *option = pool_options; option->name != NULL; option++) {
        if (option->kind != POOL_DURATION)
            continue;
        duration_member_to_stored(option->group != NULL ? json_object_get(policy, option->group) : policy,
                                  option->name);
        /* Outside a group, a change of the map takes only nanoseconds. */
        const char *text = option->group == NULL ? json_string_value(json_object_get(policy, option->name)) : NULL;
        uint64_t ns = 0;
        if (text != NULL && duration_parse_stored(text, DURATION_NEEDS_UNIT, &ns))
            json_object_set_new(policy, option->name, number_text(ns));
    }
}

static void start_with_policy(struct pool_job *self, const char *prefix, const char *policy_json,
                              void (*go)(struct job *job))
{
    json_error_t where;
    if (self == NULL || !take_prefix(self, prefix))
        return;
    self->policy = json_loads(policy_json == NULL ? "{}" : policy_json, JSON_REJECT_DUPLICATES, &where);
    if (!json_is_object(self->policy)) {
        job__refuse(&self->job, SLUICE_INVALID, "a pool's policy must be a JSON object: line %d, column %d: %s",
                    where.line, where.column, self->policy == NULL ? where.text : "got another type");
        return;
    }
    pool__normalize(self->policy);
    job__later(&self->job, go);
}

void sluice_pool_put(struct sluice_client *client, const struct sluice_call *call, const char *prefix,
                     const char *policy_json, sluice_done done, void *arg)
{
    start_with_policy(job__create(client, sizeof(struct pool_job), call, done, arg, pool_deinit), prefix, policy_json,
                      put_begin);
}

void sluice_pool_patch(struct sluice_client *client, const struct sluice_call *call, const char *prefix,
                       const char *policy_json, sluice_done done, void *arg)
{
    start_with_policy(job__create(client, sizeof(struct pool_job), call, done, arg, pool_deinit), prefix, policy_json,
                      patch_go);
}

void sluice_pool_delete(struct sluice_client *client, const struct sluice_call *call, const char *prefix, bool force,
                        sluice_done done, void *arg)
{
    struct pool_job *self = job__create(client, sizeof(*self), call, done, arg, pool_deinit);
    if (self == NULL || !take_prefix(self, prefix))
        return;
    if (self->prefix[0] == '\0') {
        job__refuse(&self->job, SLUICE_CONFLICT, "the root pool cannot be removed");
        return;
    }
    if (run_is_internal_pool(self->prefix) && !bench_is_pool(self->prefix)) {
        job__refuse(&self->job, SLUICE_CONFLICT, "the pools below _sluice/ cannot be removed");
        return;
    }
    self->force = force;
    job__later(&self->job, delete_go);
}

static void insert_sorted(json_t *pools, const char *prefix, json_t *pool)
{
    size_t at = json_array_size(pools);
    while (at > 0 && strcmp(json_string_value(json_object_get(json_array_get(pools, at - 1), "prefix")), prefix) > 0)
        at--;
    json_array_insert_new(pools, at, pool);
}

static void get_go(struct job *job)
{
    struct pool_job *self = (struct pool_job *)job;
    const struct map *map = job->client->map;
    if (self->prefix != NULL) {
        if (!answer_pool(self) && !change__renew(&self->change, job, get_go))
            job__fail(job, SLUICE_NOT_FOUND, "there is no such pool");
        return;
    }
    json_t *pools = json_array();
    for (const struct map_pool *pool = map->pools; pool < map->pools + map->pool_count; pool++) {
        if (!run_is_internal_pool(pool->prefix) && permissions_allow_pool(job->grants, pool->prefix, false))
            insert_sorted(pools, pool->prefix, pool_json(map, pool));
        for (size_t i = 0; i < pool->shared_count; i++)
            if (!pool->shared[i].removed && permissions_allow_pool(job->grants, pool->shared[i].prefix, false))
                insert_sorted(pools, pool->shared[i].prefix, shared_json(map, &pool->shared[i]));
    }
    job__answer_document(job, json_pack("{s:o}", "pools", pools));
}

void sluice_pool_get(struct sluice_client *client, const struct sluice_call *call, const char *prefix, sluice_done done,
                     void *arg)
{
    struct pool_job *self = job__create(client, sizeof(*self), call, done, arg, pool_deinit);
    if (self == NULL || (prefix != NULL && !take_prefix(self, prefix)))
        return;
    job__later(&self->job, get_go);
}
