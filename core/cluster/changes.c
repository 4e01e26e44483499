#include "core/cluster/changes.h"

#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/base/pattern.h"
#include "core/base/text.h"
#include "core/cluster/changes__.h"
#include "core/cluster/cluster.h"
#include "protocol/run.h"

#define MAP_TEXT_BYTES_MAX (14u << 20)
#define LAMBDAS_MAX        256u

void change__refuse(struct edit *edit, enum sluice_status outcome, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(edit->change->words, sizeof(edit->change->words), format, arguments);
    va_end(arguments);
    edit->change->outcome = outcome;
}

static const char *text_of(const struct edit *edit, const char *name)
{
    return json_string_value(json_object_get(edit->document, name));
}

bool change__number(const json_t *value, uint64_t *out)
{
    if (json_is_integer(value) && json_integer_value(value) >= 0) {
        *out = (uint64_t)json_integer_value(value);
        return true;
    }
    const char *text = json_string_value(value);
    char *end = NULL;
    if (text == NULL || *text < '0' || *text > '9')
        return false;
    *out = strtoull(text, &end, 10);
    return *end == '\0';
}

static void *grown(void *array, size_t count, size_t item)
{
    return reallocarray(array, count + 1, item);
}

/* ---- Shards ---- */

static enum sluice_status add_shards(struct map *map, struct map_pool *pool, size_t pool_index, size_t count)
{
    struct map_shard *shards = reallocarray(map->shards, map->shard_count + count, sizeof(*shards));
    if (shards == NULL)
        return SLUICE_MEMORY;
    map->shards = shards;
    pool->shards = calloc(count, sizeof(*pool->shards));
    if (pool->shards == NULL)
        return SLUICE_MEMORY;
    size_t first = map->shard_count;
    for (size_t i = 0; i < count; i++) {
        struct map_shard *shard = &map->shards[map->shard_count++];
        *shard = (struct map_shard){.id = map->next_shard++, .epoch = 1, .pool = pool_index};
        pool->shards[pool->shard_count++] = shard->id;
    }
    return replicas__place_new(map, first);
}

/* ---- Bootstrap ---- */

static enum sluice_status apply_bootstrap(struct edit *edit)
{
    char error[256];
    if (edit->change->map != NULL) {
        /* Somebody was first, which is what the author wanted too: nothing changes. */
        map_destroy(edit->next);
        edit->next = NULL;
        return SLUICE_OK;
    }
    char *text = json_dumps(json_object_get(edit->document, "map"), JSON_COMPACT);
    if (text == NULL) {
        change__refuse(edit, SLUICE_INVALID, "bootstrap needs a map");
        return SLUICE_OK;
    }
    enum sluice_status status = map_parse(text, strlen(text), &edit->next, error);
    free(text);
    if (status == SLUICE_MEMORY)
        return status;
    if (status != SLUICE_OK)
        change__refuse(edit, status, "%s", error);
    return SLUICE_OK;
}

/* ---- Pools ---- */

struct policy {
    enum map_pool_kind kind;
    uint64_t shards, replicas, lateness_ns;
    struct change_retention retention;
    const char *affinity;
    uint64_t delta_chain;
    uint32_t delta_codecs; /* as in struct map_pool */
    const char *delta_lambda;
    char selector[SELECTOR_BYTES];
    bool has_kind, has_shards, has_affinity, has_replicas, has_selector;
};

static bool policy_number(struct edit *edit, const json_t *object, const char *name, uint64_t low, uint64_t high,
                          uint64_t *out, bool *given)
{
    const json_t *value = json_object_get(object, name);
    if (value == NULL || json_is_null(value))
        return true;
    if (!change__number(value, out) || *out < low || *out > high) {
        change__refuse(edit, SLUICE_INVALID, "\"%s\" must be a number from %llu to %llu", name, (unsigned long long)low,
                       (unsigned long long)high);
        return false;
    }
    if (given != NULL)
        *given = true;
    return true;
}

static bool policy_kind(struct edit *edit, const json_t *object, struct policy *out)
{
    const json_t *value = json_object_get(object, "kind");
    if (value == NULL)
        return true;
    const char *kind = json_string_value(value);
    out->has_kind = true;
    if (kind != NULL && strcmp(kind, "persistent") == 0)
        out->kind = MAP_POOL_PERSISTENT;
    else if (kind != NULL && strcmp(kind, "volatile") == 0)
        out->kind = MAP_POOL_VOLATILE;
    else if (kind != NULL && strcmp(kind, "trigger") == 0)
        out->kind = MAP_POOL_TRIGGER;
    else {
        change__refuse(edit, SLUICE_INVALID, "\"kind\" must be \"persistent\", \"volatile\" or \"trigger\"");
        return false;
    }
    return true;
}

static bool policy_affinity(struct edit *edit, const json_t *object, struct policy *out)
{
    const json_t *value = json_object_get(object, "affinity");
    char error[256];
    struct pattern *pattern = NULL;
    if (value == NULL || json_is_null(value))
        return true;
    out->affinity = json_string_value(value);
    out->has_affinity = true;
    if (out->affinity == NULL ||
        pattern_compile(4, out->affinity, strlen(out->affinity), &pattern, error, sizeof(error)) != SLUICE_OK) {
        change__refuse(edit, SLUICE_INVALID, "\"affinity\" must be a regular expression: %s",
                       out->affinity == NULL ? "a text was expected" : error);
        return false;
    }
    pattern_destroy(pattern);
    return true;
}

static bool policy_deltas(struct edit *edit, const json_t *object, struct policy *out)
{
    const json_t *deltas = json_object_get(object, "deltas"), *codecs = json_object_get(deltas, "codecs"), *name;
    const json_t *lambda = json_object_get(deltas, "lambda");
    size_t i;
    if ((deltas != NULL && !json_is_object(deltas)) || (codecs != NULL && !json_is_array(codecs))) {
        change__refuse(edit, SLUICE_INVALID,
                       "\"deltas\" is an object such as {\"codecs\": [\"merge\", \"append\"], \"chain\": 64}");
        return false;
    }
    out->delta_codecs = codecs != NULL;
    json_array_foreach(codecs, i, name)
    {
        unsigned codec = json_is_string(name) ? wire_codec_named(json_string_value(name)) : 0;
        if (codec == 0) {
            change__refuse(edit, SLUICE_UNPROCESSABLE,
                           "the codecs of deltas are append, merge and zstd; one of your own is named by \"lambda\"");
            return false;
        }
        out->delta_codecs |= 1u << codec;
    }
    /* Older releases pass it over, so this one does too while they may be there. It need not be uploaded yet. */
    if (lambda != NULL && edit->next->level >= MAP_LEVEL_DELTAS) {
        out->delta_lambda = json_string_value(lambda);
        const char *why = out->delta_lambda == NULL ? "a lambda's name was expected, and another type came"
                                                    : map_lambda_name_error(out->delta_lambda);
        if (why != NULL) {
            change__refuse(edit, SLUICE_INVALID, "\"lambda\" of \"deltas\" is the name of a lambda: %s", why);
            return false;
        }
    }
    return policy_number(edit, deltas, "chain", 1, WIRE_CHAIN_MAX, &out->delta_chain, NULL);
}

static bool policy_selector(struct edit *edit, const json_t *object, struct policy *out)
{
    char error[LABEL_ERROR_BYTES];
    const json_t *value = json_object_get(object, "selector");
    out->has_selector = value != NULL && !json_is_null(value);
    if (!out->has_selector || selector_read(value, out->selector, error))
        return true;
    change__refuse(edit, SLUICE_INVALID, "\"selector\": %s", error);
    return false;
}

/* A pool without a selector gets as many replicas as there are nodes. One with a selector gets all that it asks for. */
static bool selector_suffices(struct edit *edit, const char *selector, uint64_t replicas)
{
    unsigned count = (unsigned)__builtin_popcountll(replicas__usable(edit->next) & map_selected(edit->next, selector));
    if (selector[0] == '\0' || count >= replicas)
        return true;
    change__refuse(edit, SLUICE_CONFLICT,
                   "the pool has %u replica%s, but %u storage node%s the selector \"%.100s\"; sluice cluster shows the "
                   "nodes' labels",
                   (unsigned)replicas, replicas == 1 ? "" : "s", count, count == 1 ? " matches" : "s match", selector);
    return false;
}

static bool policy_read(struct edit *edit, struct policy *out)
{
    static const char *const known[] = {
        "kind",   "shards", "replicas", "affinity", "retention",          "lateness",
        "prefix", "state",  "deltas",   "selector", "misplaced_replicas", "missing_replicas"};
    /* Older releases refuse the last three, so this one does too while they may be in the cluster. */
    const size_t known_count = sizeof(known) / sizeof(known[0]) - (edit->next->level < MAP_LEVEL_LABELS ? 3 : 0);
    const json_t *object = json_object_get(edit->document, "policy");
    const char *name;
    json_t *value;
    *out = (struct policy){.kind = MAP_POOL_PERSISTENT, .shards = CLUSTER_ROOT_SHARDS, .replicas = CLUSTER_REPLICAS};
    if (object != NULL && !json_is_object(object)) {
        change__refuse(edit, SLUICE_INVALID, "a pool's policy is a JSON object");
        return false;
    }
    json_object_foreach((json_t *)(uintptr_t)object, name, value)
    {
        size_t i = 0;
        while (i < known_count && strcmp(known[i], name) != 0)
            i++;
        if (i == known_count) {
            change__refuse(edit, SLUICE_INVALID,
                           "a pool has no \"%s\"; known are kind, shards, replicas, affinity, retention, lateness, "
                           "deltas%s",
                           name, edit->next->level < MAP_LEVEL_LABELS ? "" : ", selector");
            return false;
        }
    }
    const json_t *shards = json_object_get(object, "shards");
    bool counted = !json_is_array(shards); /* GET answers with the list of shards; PUT of that answer is no change */
    return policy_kind(edit, object, out) && policy_affinity(edit, object, out) && policy_deltas(edit, object, out) &&
           policy_selector(edit, object, out) &&
           (!counted ||
            policy_number(edit, object, "shards", 1, CLUSTER_POOL_SHARDS_MAX, &out->shards, &out->has_shards)) &&
           policy_number(edit, object, "replicas", 1, MAP_REPLICAS_MAX, &out->replicas, &out->has_replicas) &&
           policy_number(edit, object, "lateness", 0, UINT64_MAX, &out->lateness_ns, NULL) &&
           change__retention(edit, object, &out->retention);
}

/* Nothing is kept there, so nothing can be said of how. */
static bool policy_fits(struct edit *edit, const struct policy *policy, enum map_pool_kind kind)
{
    const struct change_retention *retention = &policy->retention;
    if (kind != MAP_POOL_TRIGGER ||
        (retention->count == 0 && retention->age_ns == 0 && retention->bytes == 0 && policy->lateness_ns == 0 &&
         policy->delta_codecs == 0 && policy->delta_chain == 0 && policy->delta_lambda == NULL))
        return true;
    change__refuse(edit, SLUICE_INVALID,
                   "a trigger pool stores nothing: leave out \"retention\", \"lateness\" and \"deltas\"");
    return false;
}

static void set_retention(struct map_pool *pool, const struct change_retention *retention)
{
    pool->retention_count = retention->count;
    pool->retention_age_ns = retention->age_ns;
    pool->retention_bytes = retention->bytes;
}

static enum sluice_status set_lambda(struct map_pool *pool, const char *name)
{
    free(pool->delta_lambda);
    pool->delta_lambda = name == NULL ? NULL : strdup(name);
    return name == NULL || pool->delta_lambda != NULL ? SLUICE_OK : SLUICE_MEMORY;
}

static enum sluice_status pool_reply(struct edit *edit, const struct map_pool *pool, bool created)
{
    json_t *document =
        json_pack("{s:{s:s, s:s, s:i, s:i}, s:s, s:b}", "pool", "prefix", pool->prefix, "kind",
                  map_pool_kind_name(pool->kind), "shards", (int)pool->shard_count, "replicas", (int)pool->replicas,
                  "state", pool->state == MAP_POOL_LIVE ? "live" : "creating", "created", created);
    edit->change->reply = document == NULL ? NULL : json_dumps(document, JSON_COMPACT);
    json_decref(document);
    return edit->change->reply == NULL ? SLUICE_MEMORY : SLUICE_OK;
}

/* The store depends on how its own pools are kept, so a policy may only repeat that, or leave it out. */
static bool keeps_internal_policy(const struct map_pool *pool, const struct policy *policy)
{
    const struct change_retention *retention = &policy->retention;
    return (retention->count == 0 || retention->count == pool->retention_count) &&
           (retention->age_ns == 0 || retention->age_ns == pool->retention_age_ns) &&
           (retention->bytes == 0 || retention->bytes == pool->retention_bytes) && policy->lateness_ns == 0 &&
           policy->delta_codecs == 0 && policy->delta_chain == 0 && policy->delta_lambda == NULL;
}

static enum sluice_status set_policy(struct edit *edit, struct map_pool *pool, const struct policy *policy)
{
    change__history_pool_policy(edit, pool);
    pool->lateness_ns = policy->lateness_ns;
    pool->delta_codecs = policy->delta_codecs;
    pool->delta_chain = (uint32_t)policy->delta_chain;
    set_retention(pool, &policy->retention);
    return set_lambda(pool, policy->delta_lambda);
}

/* What a pool is cannot be changed; how it is kept may. */
static enum sluice_status pool_again(struct edit *edit, struct map_pool *pool, const struct policy *policy)
{
    const char *field = NULL;
    if (policy->has_kind && policy->kind != pool->kind)
        field = "kind";
    else if (policy->has_shards && policy->shards != pool->shard_count)
        field = "shards";
    else if (policy->has_affinity && (pool->affinity == NULL || strcmp(pool->affinity, policy->affinity) != 0))
        field = "affinity";
    else if (policy->has_replicas && policy->replicas != pool->replicas)
        field = "replicas";
    if (field != NULL) {
        change__refuse(edit, SLUICE_CONFLICT, "the pool's \"%s\" cannot be changed once it exists; make another pool",
                       field);
        return SLUICE_OK;
    }
    bool moves = policy->has_selector && strcmp(policy->selector, pool->selector) != 0;
    if (moves && !selector_suffices(edit, policy->selector, pool->replicas))
        return SLUICE_OK;
    bool internal = run_is_internal_pool(pool->prefix);
    if (internal && !keeps_internal_policy(pool, policy)) {
        change__refuse(edit, SLUICE_FORBIDDEN, "of a pool below _sluice/, only the selector can be changed");
        return SLUICE_OK;
    }
    enum sluice_status status = internal ? SLUICE_OK : set_policy(edit, pool, policy);
    if (status == SLUICE_OK && moves) {
        memcpy(pool->selector, policy->selector, sizeof(pool->selector));
        status = replicas__replan(edit);
    }
    return status != SLUICE_OK ? status : pool_reply(edit, pool, false);
}

/* The pools that may lie below _sluice/. Each keeps in one shard what must change together. */
static bool is_internal_pool(const struct map *map, const char *prefix, const struct policy *policy)
{
    if (map->level < RUN_LEVEL || policy->kind != MAP_POOL_PERSISTENT)
        return false;
    if (strcmp(prefix, WHEELS_POOL) == 0)
        return policy->shards == 1;
    if (large_pool_replicas(prefix) != 0)
        return policy->replicas == large_pool_replicas(prefix) && policy->affinity != NULL &&
               strcmp(policy->affinity, LARGE_POOL_AFFINITY) == 0;
    return strcmp(prefix, RUN_STATE_POOL) == 0 && policy->affinity != NULL &&
           strcmp(policy->affinity, RUN_STATE_AFFINITY) == 0;
}

static enum sluice_status apply_pool_begin(struct edit *edit)
{
    const char *prefix = text_of(edit, "prefix");
    struct policy policy;
    const char *why = prefix == NULL      ? "a pool needs a prefix"
                      : prefix[0] == '\0' ? NULL
                                          : text_key_error(prefix, strlen(prefix));
    if (why != NULL) {
        change__refuse(edit, SLUICE_INVALID, "%s", why);
        return SLUICE_OK;
    }
    if (!policy_read(edit, &policy))
        return SLUICE_OK;
    struct map *map = edit->next;
    struct map_pool *pool = (struct map_pool *)(uintptr_t)map_pool_find(map, prefix, strlen(prefix));
    if (!policy_fits(edit, &policy, pool != NULL ? pool->kind : policy.kind))
        return SLUICE_OK;
    if (pool != NULL)
        return pool_again(edit, pool, &policy);
    if (strncmp(prefix, "_sluice", 7) == 0 && !is_internal_pool(map, prefix, &policy) &&
        (prefix[7] == '/' || prefix[7] == '\0')) {
        change__refuse(edit, SLUICE_FORBIDDEN, "keys below _sluice/ are the store's own");
        return SLUICE_OK;
    }
    if (map->shard_count + policy.shards > CLUSTER_SHARDS_MAX) {
        change__refuse(edit, SLUICE_CONFLICT, "a cluster has at most %d shards; %zu are in use", CLUSTER_SHARDS_MAX,
                       map->shard_count);
        return SLUICE_OK;
    }
    if (!selector_suffices(edit, policy.selector, policy.replicas))
        return SLUICE_OK;
    struct map_pool *pools = grown(map->pools, map->pool_count, sizeof(*pools));
    if (pools == NULL)
        return SLUICE_MEMORY;
    map->pools = pools;
    size_t at = map->pool_count;
    while (at > 0 && strcmp(pools[at - 1].prefix, prefix) > 0) {
        pools[at] = pools[at - 1];
        at--;
    }
    map->pool_count++;
    for (size_t i = 0; i < map->shard_count; i++)
        map->shards[i].pool += map->shards[i].pool >= at;
    pool = &pools[at];
    *pool = (struct map_pool){
        .prefix = strdup(prefix),
        .kind = policy.kind,
        .state = MAP_POOL_CREATING,
        .replicas = (uint32_t)policy.replicas,
        .affinity = policy.affinity == NULL ? NULL : strdup(policy.affinity),
        .lateness_ns = policy.lateness_ns,
        .delta_codecs = policy.delta_codecs,
        .delta_chain = (uint32_t)policy.delta_chain,
    };
    memcpy(pool->selector, policy.selector, sizeof(pool->selector));
    set_retention(pool, &policy.retention);
    if (pool->prefix == NULL || set_lambda(pool, policy.delta_lambda) != SLUICE_OK)
        return SLUICE_MEMORY;
    enum sluice_status status = add_shards(map, pool, at, (size_t)policy.shards);
    return status != SLUICE_OK ? status : pool_reply(edit, pool, true);
}

static struct map_pool *pool_named(struct edit *edit)
{
    const char *prefix = text_of(edit, "prefix");
    struct map_pool *pool =
        prefix == NULL ? NULL : (struct map_pool *)(uintptr_t)map_pool_find(edit->next, prefix, strlen(prefix));
    if (pool == NULL)
        change__refuse(edit, SLUICE_NOT_FOUND, "there is no pool %s", prefix == NULL ? "without a prefix" : prefix);
    return pool;
}

static enum sluice_status apply_pool_live(struct edit *edit)
{
    struct map_pool *pool = pool_named(edit);
    if (pool == NULL)
        return SLUICE_OK;
    change__history_pool_live(edit, pool);
    pool->state = MAP_POOL_LIVE;
    return pool_reply(edit, pool, false);
}

static void remove_pool(struct map *map, struct map_pool *pool)
{
    size_t at = (size_t)(pool - map->pools), kept = 0;
    for (size_t i = 0; i < map->shard_count; i++) {
        if (map->shards[i].pool == at)
            continue;
        map->shards[kept] = map->shards[i];
        map->shards[kept].pool -= map->shards[kept].pool > at;
        kept++;
    }
    map->shard_count = kept;
    free(pool->prefix);
    free(pool->affinity);
    free(pool->delta_lambda);
    free(pool->shards);
    memmove(pool, pool + 1, (map->pool_count - at - 1) * sizeof(*pool));
    map->pool_count--;
}

static enum sluice_status apply_pool_remove(struct edit *edit, bool abort_only)
{
    struct map_pool *pool = pool_named(edit);
    if (pool == NULL)
        return SLUICE_OK;
    if (pool->prefix[0] == '\0') {
        change__refuse(edit, SLUICE_CONFLICT, "the root pool cannot be removed");
        return SLUICE_OK;
    }
    if (!abort_only && run_is_internal_pool(pool->prefix)) {
        change__refuse(edit, SLUICE_CONFLICT, "the pools below _sluice/ cannot be removed");
        return SLUICE_OK;
    }
    if (abort_only && pool->state == MAP_POOL_LIVE) {
        change__refuse(edit, SLUICE_CONFLICT, "the pool is live by now");
        return SLUICE_OK;
    }
    enum sluice_status status = change__history_pool_removed(edit, pool);
    remove_pool(edit->next, pool);
    return status;
}

/* ---- Lambdas ---- */

char *change__lambda_text(const struct map_lambda *lambda)
{
    json_t *before =
        json_pack("{s:I, s:s, s:s, s:s, s:b, s:s*, s:s*}", "version", (json_int_t)lambda->version, "config",
                  lambda->config, "placement", lambda->placement, "isolation", lambda->isolation, "enabled",
                  lambda->watch_count > 0, "signature", lambda->signature, "order", lambda->order);
    bool good = before != NULL && lambda_options_write(&lambda->options, false, before);
    char *text = good ? json_dumps(before, JSON_COMPACT) : NULL;
    json_decref(before);
    return text;
}

static enum sluice_status lambda_watches(struct map_lambda *lambda, const json_t *list)
{
    size_t count = json_array_size(list);
    lambda->watches = calloc(count + 1, sizeof(*lambda->watches));
    if (lambda->watches == NULL)
        return SLUICE_MEMORY;
    for (size_t i = 0; i < count; i++) {
        const json_t *item = json_array_get(list, i);
        const char *pattern = json_string_value(json_object_get(item, "pattern"));
        struct map_watch *watch = &lambda->watches[lambda->watch_count];
        if (pattern == NULL)
            continue;
        watch->kind = (int)json_integer_value(json_object_get(item, "kind"));
        if ((watch->pattern = strdup(pattern)) == NULL)
            return SLUICE_MEMORY;
        lambda->watch_count++;
    }
    return SLUICE_OK;
}

/* Cursors of lambdas that run on every replica are those replicas' own. */
static bool runs_everywhere(const struct map_lambda *lambda)
{
    return strcmp(lambda->placement, "all") == 0;
}

/* By the map's level: a release that knows no other placement than the leader refuses them all. */
static void judge_place(struct edit *edit, const struct map_lambda *lambda)
{
    const char *placement = lambda->placement, *isolation = lambda->isolation;
    if (strcmp(placement, "leader") != 0 && strcmp(placement, "spread") != 0 && !runs_everywhere(lambda))
        change__refuse(edit, SLUICE_UNPROCESSABLE,
                       "placement \"%s\" is not offered by this release; \"leader\", \"all\" and \"spread\" are",
                       placement);
    else if (strcmp(placement, "leader") != 0 && edit->next->level < MAP_LEVEL_PLACEMENT)
        change__refuse(edit, SLUICE_UNPROCESSABLE,
                       "placement \"%s\" is offered once all nodes run a release that knows it; \"leader\" is now",
                       placement);
    else if (strcmp(isolation, "inprocess") != 0 && strcmp(isolation, "process") != 0)
        change__refuse(edit, SLUICE_UNPROCESSABLE,
                       "isolation \"%s\" is not offered by this release; \"inprocess\" and \"process\" are", isolation);
}

/* Older releases pass it over, so this one does too while they may be there. */
static enum sluice_status take_order(struct edit *edit, struct map_lambda *lambda)
{
    const char *order = text_of(edit, "order");
    char words[256];
    if (order == NULL || strcmp(order, "key") == 0 || edit->next->level < MAP_LEVEL_ORDER)
        return SLUICE_OK;
    if (map_order_admit(edit->next, order, words, sizeof(words)) != SLUICE_OK)
        change__refuse(edit, SLUICE_UNPROCESSABLE, "%s", words);
    lambda->order = strdup(order);
    return lambda->order == NULL ? SLUICE_MEMORY : SLUICE_OK;
}

/* Older releases ignore these members, so this one does too while they may be in the cluster. */
static void take_options(struct edit *edit, struct map_lambda *lambda)
{
    char error[LAMBDA_OPTION_ERROR_BYTES];
    if (edit->next->level < MAP_LEVEL_OPTIONS)
        return;
    const struct map_lambda *former = map_lambda_find(edit->next, lambda->name);
    /* An older client that changes the configuration does not know the options, and must not reset them. */
    if (former != NULL && json_object_get(edit->document, "after") != NULL)
        lambda->options = former->options;
    if (!lambda_options_read(&lambda->options, edit->document, error, sizeof(error)))
        change__refuse(edit, SLUICE_INVALID, "%s", error);
    (void)change__number(json_object_get(edit->document, "from"), &lambda->from_ns);
    if (lambda->from_ns > edit->change->time)
        change__refuse(edit, SLUICE_UNPROCESSABLE, "\"from\" is in the future; a backfill starts in the past");
    /* The stages of a graph arrive in one change, so the time alone would not distinguish them. */
    if (!change__number(json_object_get(edit->document, "identity"), &lambda->identity))
        lambda->identity = former != NULL
                               ? former->identity
                               : edit->change->time ^ (uint64_t)crc32c(lambda->name, strlen(lambda->name)) << 32;
}

enum sluice_status change__lambda_fill(struct edit *edit, struct map_lambda *lambda)
{
    uint64_t version = 0, size = 0;
    const char *name = text_of(edit, "name"), *sha256 = text_of(edit, "sha256");
    const json_t *config = json_object_get(edit->document, "config");
    const char *placement = text_of(edit, "placement"), *isolation = text_of(edit, "isolation");
    const char *image = text_of(edit, "image"), *signature = text_of(edit, "signature");
    (void)change__number(json_object_get(edit->document, "size"), &size);
    if (!change__number(json_object_get(edit->document, "version"), &version) || sha256 == NULL ||
        strlen(sha256) != 64) {
        change__refuse(edit, SLUICE_INVALID, "lambda_put needs a version and the SHA-256 of the file");
        return SLUICE_OK;
    }
    *lambda = (struct map_lambda){
        .name = strdup(name),
        .version = version,
        .config = json_is_string(config)   ? strdup(json_string_value(config))
                  : json_is_object(config) ? json_dumps(config, JSON_COMPACT)
                                           : strdup("{}"),
        .placement = strdup(placement == NULL ? "leader" : placement),
        .isolation = strdup(isolation == NULL ? "inprocess" : isolation),
        .enabled = !json_is_false(json_object_get(edit->document, "enabled")),
        .registered_ns = edit->change->time,
        .size = size,
        .image = image == NULL ? NULL : strdup(image),
        .signature = signature == NULL ? NULL : strdup(signature),
    };
    memcpy(lambda->sha256, sha256, 65);
    if (lambda->name == NULL || lambda->config == NULL || lambda->placement == NULL || lambda->isolation == NULL ||
        (image != NULL && lambda->image == NULL) || (signature != NULL && lambda->signature == NULL))
        return SLUICE_MEMORY;
    judge_place(edit, lambda);
    take_options(edit, lambda);
    enum sluice_status status = take_order(edit, lambda);
    if (status == SLUICE_OK)
        status = lambda_watches(lambda, json_object_get(edit->document, "watches"));
    return status == SLUICE_OK && edit->change->outcome == SLUICE_OK ? change__lambda_signed(edit, lambda) : status;
}

enum sluice_status change__lambda_put(struct edit *edit)
{
    struct map *map = edit->next;
    const char *name = text_of(edit, "name");
    struct map_lambda fresh = {0};
    uint64_t after = 0; /* the version that was given another configuration */
    char words[256];
    if (map_lambda_name_error(name) != NULL) {
        change__refuse(edit, SLUICE_INVALID, "%s", map_lambda_name_error(name));
        return SLUICE_OK;
    }
    enum sluice_status status = change__lambda_fill(edit, &fresh);
    struct map_lambda *lambda = map_lambda_find(map, name);
    if (status == SLUICE_OK && edit->change->outcome == SLUICE_OK && lambda == NULL) {
        if (map->lambda_count >= LAMBDAS_MAX)
            change__refuse(edit, SLUICE_CONFLICT, "a cluster has at most %u lambdas; remove one", LAMBDAS_MAX);
        struct map_lambda *lambdas = grown(map->lambdas, map->lambda_count, sizeof(*lambdas));
        if (lambdas == NULL)
            status = SLUICE_MEMORY;
        else {
            map->lambdas = lambdas;
            lambda = &lambdas[map->lambda_count];
        }
        if (status == SLUICE_OK && edit->change->outcome == SLUICE_OK) {
            *lambda = fresh;
            map->lambda_count++;
            return SLUICE_OK;
        }
    } else if (status == SLUICE_OK && edit->change->outcome == SLUICE_OK) {
        if ((fresh.image == NULL) != (lambda->image == NULL)) {
            change__refuse(edit, SLUICE_CONFLICT,
                           lambda->image == NULL ? "%s is a lambda of its own already; call the vertex otherwise"
                                                 : "%s is a stage of a graph; change it there",
                           name);
        } else if (map_upload_admit(map, name, false, words, sizeof(words)) != SLUICE_OK) {
            change__refuse(edit, SLUICE_CONFLICT, "%s", words);
        } else if (change__number(json_object_get(edit->document, "after"), &after) && lambda->version != after) {
            change__refuse(edit, SLUICE_CONFLICT, "%s was uploaded anew meanwhile; do it again", name);
        } else if (fresh.version <= lambda->version) {
            change__refuse(edit, SLUICE_CONFLICT, "version %llu of %s was uploaded meanwhile",
                           (unsigned long long)lambda->version, name);
        } else if (lambda->image == NULL && (fresh.before = change__lambda_text(lambda)) == NULL) {
            status = SLUICE_MEMORY;
        } else {
            if (runs_everywhere(lambda) == runs_everywhere(&fresh) && fresh.from_ns == 0) {
                fresh.registered_ns = lambda->registered_ns; /* its cursors go on */
                fresh.from_ns = lambda->from_ns;
            }
            map_lambda_clear(lambda);
            *lambda = fresh;
            return SLUICE_OK;
        }
    }
    map_lambda_clear(&fresh);
    return status;
}

static struct map_lambda *lambda_named(struct edit *edit)
{
    const char *name = text_of(edit, "name");
    struct map_lambda *lambda = name == NULL ? NULL : map_lambda_find(edit->next, name);
    if (lambda == NULL)
        change__refuse(edit, SLUICE_NOT_FOUND, "there is no lambda %s", name == NULL ? "without a name" : name);
    return lambda;
}

void change__lambda_remove(struct map *map, struct map_lambda *lambda)
{
    size_t at = (size_t)(lambda - map->lambdas);
    map_lambda_clear(lambda);
    memmove(lambda, lambda + 1, (map->lambda_count - at - 1) * sizeof(*lambda));
    map->lambda_count--;
}

/* A stage that was made of the lambda; NULL: none. */
static struct map_lambda *stage_made_of(const struct map *map, const char *name)
{
    for (size_t i = 0; i < map->lambda_count; i++)
        if (map->lambdas[i].image != NULL && strcmp(map->lambdas[i].image, name) == 0)
            return &map->lambdas[i];
    return NULL;
}

/* By force it goes with the stages that run it. Their graphs stay as they were put, so that they can be applied again
 * once there is such a lambda. */
static enum sluice_status apply_lambda_delete(struct edit *edit)
{
    struct map_lambda *lambda = lambda_named(edit);
    if (lambda == NULL)
        return SLUICE_OK;
    struct map *map = edit->next;
    const char *name = text_of(edit, "name");
    struct map_lambda *user = stage_made_of(map, name);
    bool force = json_is_true(json_object_get(edit->document, "force"));
    if (lambda->image != NULL)
        change__refuse(edit, SLUICE_CONFLICT, "%s is a stage of a graph; take it out there", name);
    else if (user != NULL && !force)
        change__refuse(edit, SLUICE_CONFLICT,
                       "a graph runs %s, as %s; take it out there first, or force it, which stops it there", name,
                       user->name);
    else if (user != NULL && map->level < MAP_LEVEL_FORCE)
        change__refuse(edit, SLUICE_CONFLICT,
                       "a graph runs %s, as %s; this can be forced once all nodes run a release that knows how", name,
                       user->name);
    if (edit->change->outcome != SLUICE_OK)
        return SLUICE_OK;
    for (; user != NULL; user = stage_made_of(map, name))
        change__lambda_remove(map, user);
    change__lambda_remove(map, map_lambda_find(map, name));
    return SLUICE_OK;
}

/* Whatever is in service by now may be another version, which has done nothing. */
static enum sluice_status lambda_crashed(struct edit *edit, struct map_lambda *lambda)
{
    uint64_t version = 0;
    (void)change__number(json_object_get(edit->document, "version"), &version);
    bool canary = lambda->canary != NULL && lambda->canary->version == version;
    if (!canary && lambda->version != version)
        return SLUICE_OK;
    char *words = strdup(text_of(edit, "crashed"));
    if (words == NULL)
        return SLUICE_MEMORY;
    free(lambda->crashed);
    lambda->crashed = words;
    if (canary)
        change__canary_drop(lambda);
    else
        lambda->enabled = false;
    return SLUICE_OK;
}

static enum sluice_status apply_lambda_enable(struct edit *edit)
{
    struct map_lambda *lambda = lambda_named(edit);
    bool enabled = json_is_true(json_object_get(edit->document, "enabled"));
    if (lambda != NULL && enabled && lambda->watch_count == 0)
        change__refuse(
            edit, SLUICE_CONFLICT,
            "%s is kept for graphs, and was never initialised; give it a configuration, which puts it to work",
            lambda->name);
    else if (lambda != NULL && !enabled && edit->next->level >= MAP_LEVEL_CRASHED && text_of(edit, "crashed") != NULL)
        return lambda_crashed(edit, lambda);
    else if (lambda != NULL)
        lambda->enabled = enabled;
    if (lambda != NULL && enabled) {
        free(lambda->crashed);
        lambda->crashed = NULL;
    }
    return SLUICE_OK;
}

/* ---- The whole ---- */

static enum sluice_status dispatch(struct edit *edit)
{
    const char *name = text_of(edit, "change");
    if (name == NULL) {
        change__refuse(edit, SLUICE_INVALID, "a change of the map is a JSON object with a \"change\"");
        return SLUICE_OK;
    }
    if (strcmp(name, "bootstrap") == 0)
        return apply_bootstrap(edit);
    if (edit->next == NULL) {
        change__refuse(edit, SLUICE_UNAVAILABLE, "the cluster has not been bootstrapped yet; try again");
        return SLUICE_OK;
    }
    if (strcmp(name, "node_register") == 0)
        return membership__register(edit);
    if (strcmp(name, "node_add") == 0)
        return membership__add(edit);
    if (strcmp(name, "node_remove") == 0)
        return membership__remove(edit);
    if (strcmp(name, "node_replace") == 0)
        return membership__replace(edit);
    if (strcmp(name, "cluster_recover") == 0)
        return change__recover(edit);
    if (strcmp(name, "shards_settled") == 0)
        return membership__settled(edit);
    if (strcmp(name, "shard_admit") == 0)
        return membership__admit(edit);
    if (strcmp(name, "pool_begin") == 0)
        return apply_pool_begin(edit);
    if (strcmp(name, "pool_live") == 0)
        return apply_pool_live(edit);
    if (strcmp(name, "pool_abort") == 0 || strcmp(name, "pool_delete") == 0)
        return apply_pool_remove(edit, name[5] == 'a');
    if (strcmp(name, "lambda_put") == 0)
        return change__lambda_put(edit);
    if (strcmp(name, "lambda_delete") == 0)
        return apply_lambda_delete(edit);
    if (strcmp(name, "lambda_enable") == 0)
        return apply_lambda_enable(edit);
    if (strncmp(name, "lambda_canary_", 14) == 0)
        return change__canary(edit, name + 14);
    if (strcmp(name, "graph_put") == 0)
        return change__graph_put(edit);
    if (strcmp(name, "graph_delete") == 0)
        return change__graph_delete(edit);
    if (strncmp(name, "lambda_key_", 11) == 0)
        return change__lambda_key(edit, name + 11);
    if (strncmp(name, "hold_", 5) == 0)
        return change__hold(edit, name + 5);
    if (strncmp(name, "history_", 8) == 0)
        return change__history(edit, name);
    change__refuse(edit, SLUICE_INVALID, "\"%.64s\" is no change that this release knows", name);
    return SLUICE_OK;
}

static enum sluice_status copy_map(struct edit *edit)
{
    char error[256];
    if (edit->change->map == NULL)
        return SLUICE_OK;
    char *text = map_format(edit->change->map);
    enum sluice_status status = text == NULL ? SLUICE_MEMORY : map_parse(text, strlen(text), &edit->next, error);
    free(text);
    return status;
}

/* The new map is what its text says, so that every node and every restart reads the same. */
static enum sluice_status finish(struct edit *edit)
{
    struct change *change = edit->change;
    char error[256];
    if (change->outcome != SLUICE_OK || edit->next == NULL)
        return SLUICE_OK;
    edit->next->epoch++;
    change__history_found(edit);
    change->text = map_format(edit->next);
    if (change->text == NULL)
        return SLUICE_MEMORY;
    enum sluice_status status = SLUICE_OK;
    if (strlen(change->text) > MAP_TEXT_BYTES_MAX)
        change__refuse(edit, SLUICE_CONFLICT, "the cluster map would grow beyond %u MiB", MAP_TEXT_BYTES_MAX >> 20);
    else
        status = map_parse(change->text, strlen(change->text), &change->result, error);
    if (status == SLUICE_MEMORY)
        return status;
    if (status != SLUICE_OK)
        change__refuse(edit, SLUICE_INVALID, "the change is not valid: %s", error);
    if (change->outcome != SLUICE_OK) {
        free(change->text);
        change->text = NULL;
    }
    return SLUICE_OK;
}

enum sluice_status change_apply(struct change *self, const char *json, size_t size)
{
    json_error_t where;
    struct edit edit = {.change = self, .document = json_loadb(json, size, 0, &where)};
    self->outcome = SLUICE_OK;
    if (edit.document == NULL) {
        change__refuse(&edit, SLUICE_INVALID, "a change of the map is JSON: %s at line %d", where.text, where.line);
        return SLUICE_OK;
    }
    enum sluice_status status = copy_map(&edit);
    if (status == SLUICE_OK)
        status = dispatch(&edit);
    if (status == SLUICE_OK)
        status = finish(&edit);
    if (edit.next != NULL)
        map_destroy(edit.next);
    json_decref(edit.document);
    if (self->outcome != SLUICE_OK) {
        free(self->reply);
        self->reply = NULL;
    }
    return status;
}

char *cluster_bootstrap(const uint8_t cluster[16], const uint16_t *nodes, size_t node_count)
{
    struct map map = {.next_shard = 1};
    struct map_pool root = {
        .prefix = (char[]){""}, .kind = MAP_POOL_PERSISTENT, .state = MAP_POOL_LIVE, .replicas = CLUSTER_REPLICAS};
    char *text = NULL, *change = NULL;
    memcpy(map.cluster, cluster, sizeof(map.cluster));
    map.nodes = calloc(node_count, sizeof(*map.nodes));
    if (map.nodes == NULL)
        return NULL;
    map.node_count = node_count;
    for (size_t i = 0; i < node_count; i++)
        map.nodes[i] = (struct map_node){.id = nodes[i], .level_min = 1, .level_max = 1};
    map.pools = &root;
    map.pool_count = 1;
    if (add_shards(&map, &root, 0, CLUSTER_ROOT_SHARDS) == SLUICE_OK)
        text = map_format(&map);
    if (text != NULL && asprintf(&change, "{\"change\":\"bootstrap\",\"map\":%s}", text) < 0)
        change = NULL;
    free(text);
    free(map.shards);
    free(root.shards);
    free(map.nodes);
    return change;
}
