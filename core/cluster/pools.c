/* The changes that create, alter and remove a pool. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/pattern.h"
#include "core/base/text.h"
#include "core/cluster/changes__.h"
#include "core/cluster/cluster.h"
#include "core/cluster/healing/healing__.h"
#include "core/cluster/quotas__.h"
#include "core/cluster/shared_pools__.h"
#include "protocol/lambda/run.h"
#include "protocol/large.h"
#include "protocol/map/pool_options.h"
#include "protocol/map/pool_patch.h"
#include "protocol/map/timing.h"
#include "protocol/text/time_unit.h"

enum sluice_status change__add_shards(struct map *map, struct map_pool *pool, size_t pool_index, size_t count)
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

struct policy {
    enum map_pool_kind kind;
    uint64_t shards, replicas;
    struct map_pool numbers;      /* only the options that are numbers */
    bool given[POOL_OPTIONS_MAX]; /* of those outside a group */
    const json_t *sources;        /* as given, and valid; NULL: none */
    const char *affinity;
    uint64_t delta_chain;
    uint32_t delta_codecs; /* as in struct map_pool */
    const char *delta_lambda;
    char selector[SELECTOR_BYTES];
    bool has_kind, has_shards, has_affinity, has_replicas, has_selector;
    bool shared, has_shared, has_deltas;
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
                       out->affinity == NULL ? "expected a string" : error);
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
                       "\"deltas\" must be an object such as {\"codecs\": [\"merge\", \"append\"], \"chain\": 64}");
        return false;
    }
    out->has_deltas = deltas != NULL;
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
        const char *why = out->delta_lambda == NULL ? "expected a string" : map_lambda_name_error(out->delta_lambda);
        if (why != NULL) {
            change__refuse(edit, SLUICE_INVALID, "\"lambda\" of \"deltas\" must be the name of a lambda: %s", why);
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

static bool policy_option(struct edit *edit, const json_t *object, const struct pool_option *option, struct policy *out)
{
    const json_t *value = json_object_get(object, option->name);
    uint64_t number = 0;
    uint32_t unit_ns = 0;
    out->given[option - pool_options] = value != NULL && !json_is_null(value);
    if (option->kind != POOL_TIME_UNIT) {
        if (!policy_number(edit, object, option->name, 0, option->max != 0 ? option->max : UINT64_MAX, &number, NULL))
            return false;
    } else if (time_unit_read(value, &unit_ns)) {
        number = unit_ns;
    } else {
        change__refuse(edit, SLUICE_INVALID, "\"%s\" must be " TIME_UNIT_NAMES ", or empty for none", option->name);
        return false;
    }
    pool_option_set(option, &out->numbers, number);
    return true;
}

static bool policy_numbers(struct edit *edit, const json_t *object, struct policy *out)
{
    struct map_pool *numbers = &out->numbers;
    struct map_limits retention;
    for (const struct pool_option *option = pool_options; option->name != NULL; option++)
        if (option->group == NULL && pool_option_is_number(option) && !policy_option(edit, object, option, out))
            return false;
    if (!change__retention(edit, object, &retention))
        return false;
    numbers->retention_count = retention.count;
    numbers->retention_age_ns = retention.age_ns;
    numbers->retention_bytes = retention.bytes;
    numbers->ttl_ns = retention.ttl_ns;
    numbers->max_bytes = retention.max_bytes;
    return change__backlog(edit, object, &numbers->backlog);
}

static bool policy_shared(struct edit *edit, const json_t *object, struct policy *out)
{
    const json_t *value = json_object_get(object, SHARED_MEMBER);
    out->has_shared = value != NULL;
    out->shared = json_is_true(value);
    if (value == NULL || json_is_boolean(value))
        return true;
    change__refuse(edit, SLUICE_INVALID, "\"" SHARED_MEMBER "\" must be true or false");
    return false;
}

static bool policy_sources(struct edit *edit, const json_t *object, struct policy *out)
{
    char error[TIMING_ERROR_BYTES];
    json_auto_t *sources = NULL;
    out->sources = json_object_get(object, "sources");
    if (json_is_null(out->sources) || (json_is_array(out->sources) && json_array_size(out->sources) == 0))
        out->sources = NULL;
    if (map_sources_read(out->sources, &sources, error) != SLUICE_INVALID)
        return true;
    change__refuse(edit, SLUICE_INVALID, "%s", error);
    return false;
}

static enum sluice_status set_sources(json_t **sources, const struct policy *policy)
{
    char error[TIMING_ERROR_BYTES];
    json_decref(*sources);
    return map_sources_read(policy->sources, sources, error);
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

/* Nodes of an earlier release refuse a later option, so every replica does until the level has risen. */
static bool is_known(struct edit *edit, const char *name)
{
    const struct pool_option *option = pool_option_find(name);
    /* GET returns these too, and its response can be put again. */
    if (strcmp(name, "prefix") == 0 || strcmp(name, "state") == 0 ||
        (edit->next->level >= MAP_LEVEL_LABELS &&
         (strcmp(name, "misplaced_replicas") == 0 || strcmp(name, "missing_replicas") == 0)))
        return true;
    if (option != NULL && edit->next->level >= option->level)
        return true;
    if (option != NULL) {
        change__refuse(edit, SLUICE_INVALID, "\"%s\" needs cluster level %u; finish upgrading the nodes", name,
                       option->level);
        return false;
    }
    const struct pool_members known = pool_members(POOL_SETTING, 0);
    char names[sizeof(edit->change->words)] = "";
    for (size_t i = 0, size = 0; i < known.count && size < sizeof(names); i++)
        size += (size_t)snprintf(names + size, sizeof(names) - size, "%s%s", i > 0 ? ", " : "", known.names[i]);
    change__refuse(edit, SLUICE_INVALID, "a pool has no \"%s\"; known are %s", name, names);
    return false;
}

static bool policy_read(struct edit *edit, const json_t *object, struct policy *out)
{
    const char *name;
    json_t *value;
    *out = (struct policy){.kind = MAP_POOL_PERSISTENT, .shards = CLUSTER_ROOT_SHARDS, .replicas = CLUSTER_REPLICAS};
    if (object != NULL && !json_is_object(object)) {
        change__refuse(edit, SLUICE_INVALID, "a pool's policy must be a JSON object");
        return false;
    }
    json_object_foreach((json_t *)(uintptr_t)object, name, value)
    {
        if (!is_known(edit, name))
            return false;
    }
    const json_t *shards = json_object_get(object, "shards");
    bool counted = !json_is_array(shards); /* GET answers with the list of shards; PUT of that answer is no change */
    return policy_kind(edit, object, out) && policy_affinity(edit, object, out) && policy_deltas(edit, object, out) &&
           policy_selector(edit, object, out) &&
           (!counted ||
            policy_number(edit, object, "shards", 1, CLUSTER_POOL_SHARDS_MAX, &out->shards, &out->has_shards)) &&
           policy_number(edit, object, "replicas", 1, MAP_REPLICAS_MAX, &out->replicas, &out->has_replicas) &&
           policy_numbers(edit, object, out) && policy_sources(edit, object, out) && policy_shared(edit, object, out);
}

/* A member with any of these traits in which a number is not 0, or NULL. */
static const char *member_in_use(const struct map_pool *numbers, unsigned traits)
{
    for (const struct pool_option *option = pool_options; option->name != NULL; option++)
        if (pool_option_is_number(option) && (option->traits & traits) != 0 && pool_option_get(option, numbers) != 0)
            return pool_option_member(option);
    return NULL;
}

static bool restricts_deltas(const struct policy *policy)
{
    return policy->delta_codecs != 0 || policy->delta_chain != 0 || policy->delta_lambda != NULL;
}

static bool bounds_sources(struct edit *edit, const struct policy *policy, uint64_t lateness_ns)
{
    if (policy->sources == NULL || lateness_ns != 0)
        return true;
    change__refuse(edit, SLUICE_INVALID,
                   "a pool with \"sources\" needs a \"lateness\", which limits the wait for a dead source");
    return false;
}

/* Nothing is kept there, so nothing can be said of how. */
static bool policy_fits(struct edit *edit, const struct policy *policy, enum map_pool_kind kind)
{
    const char *member = restricts_deltas(policy) ? "deltas" : member_in_use(&policy->numbers, POOL_RESET);
    if (kind != MAP_POOL_TRIGGER || member == NULL)
        return true;
    change__refuse(edit, SLUICE_INVALID, "a trigger pool stores nothing: leave out \"%s\"", member);
    return false;
}

static void set_numbers(struct map_pool *pool, const struct policy *policy)
{
    for (const struct pool_option *option = pool_options; option->name != NULL; option++)
        if (pool_option_is_number(option) &&
            ((option->traits & POOL_STICKY) == 0 || policy->given[option - pool_options]))
            pool_option_set(option, pool, pool_option_get(option, &policy->numbers));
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
    struct map_pool other = policy->numbers;
    if (other.retention_count == pool->retention_count)
        other.retention_count = 0;
    if (other.retention_age_ns == pool->retention_age_ns)
        other.retention_age_ns = 0;
    if (other.retention_bytes == pool->retention_bytes)
        other.retention_bytes = 0;
    return member_in_use(&other, POOL_SETTING) == NULL && !restricts_deltas(policy);
}

static enum sluice_status set_policy(struct edit *edit, struct map_pool *pool, const struct policy *policy)
{
    change__history_pool_policy(edit, pool);
    set_numbers(pool, policy);
    pool->delta_codecs = policy->delta_codecs;
    pool->delta_chain = (uint32_t)policy->delta_chain;
    return set_sources(&pool->sources, policy) == SLUICE_OK ? set_lambda(pool, policy->delta_lambda) : SLUICE_MEMORY;
}

/* A client that creates an internal pool cannot know that the pool has followed another one's count meanwhile. */
static bool repeats_creation(const struct edit *edit, const struct map_pool *pool, const struct policy *policy)
{
    return edit->next->level >= MAP_LEVEL_HEALING && run_is_internal_pool(pool->prefix) &&
           (pool->state == MAP_POOL_CREATING || policy->replicas == large_pool_replicas(pool->prefix));
}

/* A member that is fixed at a pool's creation, and that the policy gives differently; NULL: there is none. */
static const char *other_layout(const struct map_pool *pool, const struct policy *policy)
{
    if (policy->has_kind && policy->kind != pool->kind)
        return "kind";
    if (policy->has_shards && policy->shards != pool->shard_count)
        return "shards";
    if (policy->has_affinity && (pool->affinity == NULL || strcmp(pool->affinity, policy->affinity) != 0))
        return "affinity";
    return NULL;
}

/* The same for all that a shared pool has from its host. */
static const char *other_than_host(const struct map_pool *host, const struct policy *policy)
{
    const char *lambda = host->delta_lambda != NULL ? host->delta_lambda : "";
    if (other_layout(host, policy) != NULL)
        return other_layout(host, policy);
    if (policy->has_replicas && policy->replicas != host->replicas)
        return "replicas";
    if (policy->has_selector && strcmp(policy->selector, host->selector) != 0)
        return "selector";
    const struct map_backlog *backlog = &policy->numbers.backlog;
    if ((backlog->age_ns != 0 || backlog->bytes != 0) && memcmp(backlog, &host->backlog, sizeof(*backlog)) != 0)
        return "backlog";
    for (const struct pool_option *option = pool_options; option->name != NULL; option++)
        if (policy->given[option - pool_options] && (option->traits & POOL_OWN) == 0 &&
            pool_option_get(option, &policy->numbers) != pool_option_get(option, host))
            return option->name;
    if (policy->has_deltas && (policy->delta_codecs != host->delta_codecs || policy->delta_chain != host->delta_chain ||
                               strcmp(policy->delta_lambda != NULL ? policy->delta_lambda : "", lambda) != 0))
        return "deltas";
    return policy->has_shared && !policy->shared ? "shards" : NULL;
}

/* A pool around a shared one is shared too, or the inner one would move to other shards. */
static bool must_share(const struct map *map, const char *prefix, const struct policy *policy)
{
    const struct map_pool *host = map_pool_of(map, prefix, strlen(prefix));
    return host != NULL &&
           (policy->shared || map_shared_find(map, prefix) != NULL || shared__inside(host, prefix) != NULL);
}

/* A shared pool has the timing of the pool around it, unless its policy says something else. */
static enum sluice_status share(struct edit *edit, const char *prefix, const struct policy *policy)
{
    struct map_pool *host = (struct map_pool *)(uintptr_t)map_pool_of(edit->next, prefix, strlen(prefix));
    const struct map_timing around = map_key_timing(host, prefix, strlen(prefix));
    const struct map_shared_pool *former = map_shared_entry(host, prefix);
    const char *differs = other_than_host(host, policy);
    struct map_shared_pool wanted = {.limits = map_pool_limits(&policy->numbers),
                                     .lateness_ns = policy->numbers.lateness_ns != 0 ? policy->numbers.lateness_ns
                                                                                     : around.lateness_ns};
    if (differs == NULL && policy->given[pool_option_find("lateness") - pool_options] &&
        policy->numbers.lateness_ns != around.lateness_ns &&
        (edit->next->level < TIMING_LEVEL ||
         (policy->numbers.lateness_ns == 0 && (former == NULL || former->lateness_ns == 0))))
        differs = "lateness";
    if (!bounds_sources(edit, policy, wanted.lateness_ns))
        return SLUICE_OK;
    enum sluice_status status = set_sources(&wanted.sources, policy);
    if (wanted.lateness_ns == around.lateness_ns &&
        (wanted.sources == NULL || json_equal(wanted.sources, around.sources)))
        wanted.lateness_ns = 0;
    if (status == SLUICE_OK)
        status = shared__put(edit, host, prefix, &wanted, differs);
    json_decref(wanted.sources);
    return status;
}

/* What a pool is cannot be changed; how it is kept may. */
static enum sluice_status pool_again(struct edit *edit, struct map_pool *pool, const struct policy *policy, bool patch)
{
    /* Another client may still be finding out that the prefix has versions. This one then does the same. */
    const char *field = policy->shared && pool->state == MAP_POOL_LIVE ? SHARED_MEMBER : other_layout(pool, policy);
    if (field != NULL) {
        change__refuse(edit, SLUICE_CONFLICT, "the pool's \"%s\" cannot be changed once it exists; make another pool",
                       field);
        return SLUICE_OK;
    }
    if (!bounds_sources(edit, policy, policy->numbers.lateness_ns))
        return SLUICE_OK;
    const bool resizes =
        policy->has_replicas && policy->replicas != pool->replicas && (patch || !repeats_creation(edit, pool, policy));
    if (resizes && !patch) {
        change__refuse(edit, SLUICE_CONFLICT,
                       "the pool's \"replicas\" cannot be changed by a put; use sluice pool set --replicas, or PATCH");
        return SLUICE_OK;
    }
    bool moves = policy->has_selector && strcmp(policy->selector, pool->selector) != 0;
    if (moves && !selector_suffices(edit, policy->selector, resizes ? policy->replicas : pool->replicas))
        return SLUICE_OK;
    bool internal = run_is_internal_pool(pool->prefix);
    if (internal && (resizes || !keeps_internal_policy(pool, policy))) {
        change__refuse(edit, SLUICE_FORBIDDEN, "of a pool below _sluice/, only the selector can be changed");
        return SLUICE_OK;
    }
    enum sluice_status status = internal ? SLUICE_OK : set_policy(edit, pool, policy);
    if (moves)
        memcpy(pool->selector, policy->selector, sizeof(pool->selector));
    if (resizes)
        healing__resize(edit, pool, (uint32_t)policy->replicas);
    if (status == SLUICE_OK && moves && edit->change->outcome == SLUICE_OK)
        status = replicas__replan(edit);
    return status != SLUICE_OK ? status : pool_reply(edit, pool, false);
}

/* The pools that may lie below _sluice/. Each keeps in one shard what must change together. */
static bool is_internal_pool(const struct map *map, const char *prefix, const struct policy *policy)
{
    if (strcmp(prefix, RESERVATION_POOL) == 0)
        return map->level >= RESERVATION_LEVEL && policy->kind == MAP_POOL_VOLATILE &&
               policy->numbers.retention_count == 1;
    if (bench_is_pool(prefix))
        return map->level >= BENCH_LEVEL && policy->kind != MAP_POOL_TRIGGER;
    if (map->level < RUN_LEVEL || policy->kind != MAP_POOL_PERSISTENT)
        return false;
    if (strcmp(prefix, WHEELS_POOL) == 0 || strcmp(prefix, MIRROR_POOL) == 0)
        return policy->shards == 1;
    if (strcmp(prefix, ALERT_POOL) == 0)
        return map->level >= ALERT_LEVEL && policy->shards == 1;
    if (large_pool_replicas(prefix) != 0)
        return policy->replicas == large_pool_replicas(prefix) && policy->affinity != NULL &&
               strcmp(policy->affinity, LARGE_POOL_AFFINITY) == 0;
    return strcmp(prefix, RUN_STATE_POOL) == 0 && policy->affinity != NULL &&
           strcmp(policy->affinity, RUN_STATE_AFFINITY) == 0;
}

enum sluice_status change__pool_begin(struct edit *edit)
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
    if (!policy_read(edit, json_object_get(edit->document, "policy"), &policy))
        return SLUICE_OK;
    struct map *map = edit->next;
    struct map_pool *pool = (struct map_pool *)(uintptr_t)map_pool_find(map, prefix, strlen(prefix));
    if (!policy_fits(edit, &policy, pool != NULL ? pool->kind : policy.kind))
        return SLUICE_OK;
    if (pool != NULL)
        return pool_again(edit, pool, &policy, false);
    if (must_share(map, prefix, &policy))
        return share(edit, prefix, &policy);
    if (strncmp(prefix, "_sluice", 7) == 0 && !is_internal_pool(map, prefix, &policy) &&
        (prefix[7] == '/' || prefix[7] == '\0')) {
        change__refuse(edit, SLUICE_FORBIDDEN, "keys below _sluice/ are reserved for the store");
        return SLUICE_OK;
    }
    if (map->shard_count + policy.shards > CLUSTER_SHARDS_MAX) {
        change__refuse(edit, SLUICE_CONFLICT, "a cluster has at most %d shards; %zu are in use", CLUSTER_SHARDS_MAX,
                       map->shard_count);
        return SLUICE_OK;
    }
    if (!bounds_sources(edit, &policy, policy.numbers.lateness_ns) ||
        !change__quota_admits_pool(edit, prefix, policy.shards) ||
        !selector_suffices(edit, policy.selector, policy.replicas))
        return SLUICE_OK;
    struct map_pool *pools = reallocarray(map->pools, map->pool_count + 1, sizeof(*pools));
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
        .delta_codecs = policy.delta_codecs,
        .delta_chain = (uint32_t)policy.delta_chain,
    };
    memcpy(pool->selector, policy.selector, sizeof(pool->selector));
    set_numbers(pool, &policy);
    if (pool->prefix == NULL || set_lambda(pool, policy.delta_lambda) != SLUICE_OK ||
        set_sources(&pool->sources, &policy) != SLUICE_OK)
        return SLUICE_MEMORY;
    enum sluice_status status = change__add_shards(map, pool, at, (size_t)policy.shards);
    if (status == SLUICE_OK && healing__raise_chunks(map, pool))
        status = replicas__replan(edit);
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

static struct map_shared_pool *shared_named(const struct edit *edit)
{
    const char *prefix = text_of(edit, "prefix");
    return prefix == NULL ? NULL : map_shared_find(edit->next, prefix);
}

/* The members that pool_again resets unless they are given. */
static json_t *replaceable_policy(const struct map_pool *pool)
{
    json_auto_t *policy = json_object();
    return pool_options_write(pool, POOL_RESET, policy) ? json_incref(policy) : NULL;
}

static json_t *shared_policy(const struct map_shared_pool *shared)
{
    json_t *policy = map_shared_json(shared);
    json_object_del(policy, "prefix");
    json_object_del(policy, "removed");
    return policy;
}

/* Spells each null as the default that policy_read takes. A null with an unknown name stays, and is refused there. */
static bool reset_nulls(json_t *policy)
{
    static const char *const of_deltas[] = {"codecs", "lambda"};
    for (size_t i = 0; i < sizeof(of_deltas) / sizeof(of_deltas[0]); i++)
        if (json_is_null(json_object_get(json_object_get(policy, "deltas"), of_deltas[i])))
            json_object_del(json_object_get(policy, "deltas"), of_deltas[i]);
    for (const struct pool_option *option = pool_options; option->name != NULL; option++) {
        json_t *holder = option->group != NULL ? json_object_get(policy, option->group) : policy;
        const bool is_text = option->kind == POOL_SELECTOR || option->kind == POOL_TIME_UNIT;
        if (!json_is_null(json_object_get(holder, option->name)))
            continue;
        if (option->group != NULL || option->kind == POOL_DELTAS)
            json_object_del(holder, option->name);
        else if ((is_text || (option->traits & POOL_STICKY) != 0) &&
                 json_object_set_new(holder, option->name, json_string(is_text ? "" : "0")) != 0)
            return false;
    }
    return !json_is_null(json_object_get(policy, "replicas")) ||
           json_object_set_new(policy, "replicas", json_integer(CLUSTER_REPLICAS)) == 0;
}

enum sluice_status change__pool_patch(struct edit *edit)
{
    json_t *patch = json_object_get(edit->document, "policy");
    struct policy policy;
    if (edit->next->level < POOL_PATCH_LEVEL || !json_is_object(patch)) {
        change__refuse(edit, SLUICE_INVALID, "a patch of a pool is a JSON object, and needs cluster level %u",
                       POOL_PATCH_LEVEL);
        return SLUICE_OK;
    }
    const struct map_shared_pool *shared = shared_named(edit);
    struct map_pool *pool = shared != NULL ? NULL : pool_named(edit);
    if (pool == NULL && shared == NULL)
        return SLUICE_OK;
    json_t *merged = pool != NULL ? replaceable_policy(pool) : shared_policy(shared);
    enum sluice_status status =
        json_object_update_recursive(merged, patch) == 0 && reset_nulls(merged) ? SLUICE_OK : SLUICE_MEMORY;
    if (status == SLUICE_OK && policy_read(edit, merged, &policy) &&
        (pool == NULL || policy_fits(edit, &policy, pool->kind)))
        status = pool == NULL ? share(edit, shared->prefix, &policy) : pool_again(edit, pool, &policy, true);
    json_decref(merged);
    return status;
}

enum sluice_status change__pool_live(struct edit *edit)
{
    struct map_pool *pool = pool_named(edit);
    if (pool == NULL)
        return SLUICE_OK;
    /* The purged keys lose their tombstones and restart at version 1, as if a pool had been removed here. */
    if (pool->state != MAP_POOL_LIVE && json_is_true(json_object_get(edit->document, "over_purged"))) {
        const struct map_pool former = {.prefix = pool->prefix, .state = MAP_POOL_LIVE, .kind = MAP_POOL_PERSISTENT};
        enum sluice_status status = change__history_pool_removed(edit, &former);
        if (status != SLUICE_OK)
            return status;
    }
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
    map_pool_clear(pool);
    memmove(pool, pool + 1, (map->pool_count - at - 1) * sizeof(*pool));
    map->pool_count--;
}

enum sluice_status change__pool_remove(struct edit *edit, bool abort_only)
{
    struct map_pool *pool = pool_named(edit);
    if (pool == NULL)
        return SLUICE_OK;
    if (pool->prefix[0] == '\0') {
        change__refuse(edit, SLUICE_CONFLICT, "the root pool cannot be removed");
        return SLUICE_OK;
    }
    if (!abort_only && run_is_internal_pool(pool->prefix) && !bench_is_pool(pool->prefix)) {
        change__refuse(edit, SLUICE_CONFLICT, "the pools below _sluice/ cannot be removed");
        return SLUICE_OK;
    }
    if (abort_only && pool->state == MAP_POOL_LIVE) {
        change__refuse(edit, SLUICE_CONFLICT, "the pool has become live meanwhile");
        return SLUICE_OK;
    }
    if (shared__inside(pool, "") != NULL) {
        change__refuse(edit, SLUICE_CONFLICT, "the pool %.200s has its keys in this pool's shards; remove it first",
                       shared__inside(pool, "")->prefix);
        return SLUICE_OK;
    }
    enum sluice_status status = bench_is_pool(pool->prefix) ? SLUICE_OK : change__history_pool_removed(edit, pool);
    remove_pool(edit->next, pool);
    if (edit->next->level >= MAP_LEVEL_HEALING)
        membership__finish_drains(edit->next);
    return status;
}
