/* Compares an empty store with the image that is to replace it. */
#include <string.h>

#include "core/cluster/cluster.h"
#include "core/cluster/restore__.h"
#include "protocol/lambda/run.h"
#include "protocol/map/mirror.h"
#include "protocol/map/pool_options.h"
#include "protocol/map/quota.h"

bool restore__has_nodes(struct edit *edit, const struct map *image)
{
    for (const struct map_pool *pool = image->pools; pool < image->pools + image->pool_count; pool++) {
        const int count = __builtin_popcountll(replicas__usable(edit->next) & map_selected(edit->next, pool->selector));
        if (pool->selector[0] == '\0' || count >= (int)pool->replicas)
            continue;
        change__refuse(edit, SLUICE_CONFLICT,
                       "the pool \"%.60s\" has %u replica%s, but %d storage node%s the selector \"%.60s\"; label the "
                       "nodes, or add --no-selectors",
                       pool->prefix, pool->replicas, pool->replicas == 1 ? "" : "s", count,
                       count == 1 ? " matches" : "s match", pool->selector);
        return false;
    }
    return true;
}

/* Some options are written as "0" when they are not set. */
static bool has_members(json_t *wanted, const json_t *found)
{
    const char *name;
    json_t *value;
    json_object_foreach(wanted, name, value)
    {
        const json_t *other = json_object_get(found, name);
        const bool is_unset = json_is_string(value) && strcmp(json_string_value(value), "0") == 0;
        if (json_is_object(value) ? !has_members(value, other) : !is_unset && !json_equal(value, other))
            return false;
    }
    return true;
}

/* An option that the store's pool has not set gets the image's value. */
static bool has_options(const struct map_pool *image, const struct map_pool *own)
{
    json_auto_t *wanted = json_object();
    json_auto_t *found = json_object();
    if (!pool_options_write(own, POOL_SETTING, wanted) || !pool_options_write(image, POOL_SETTING, found) ||
        !has_members(wanted, found))
        return false;
    for (size_t i = 0; i < own->shared_count; i++)
        if (!own->shared[i].removed && map_shared_entry(image, own->shared[i].prefix) == NULL)
            return false;
    return true;
}

/* Every store has a root pool, so only a layout other than the default is a user's choice. */
static bool has_pool(const struct map *image, const struct map_pool *own)
{
    const struct map_pool *pool = map_pool_find(image, own->prefix, strlen(own->prefix));
    const bool root = own->prefix[0] == '\0';
    return pool != NULL && pool->kind == own->kind &&
           (pool->shard_count == own->shard_count || (root && own->shard_count == CLUSTER_ROOT_SHARDS)) &&
           (pool->replicas == own->replicas || (root && own->replicas == CLUSTER_REPLICAS)) &&
           strcmp(pool->affinity != NULL ? pool->affinity : "", own->affinity != NULL ? own->affinity : "") == 0 &&
           has_options(pool, own);
}

static bool has_quota(const struct map *image, const struct map_quota *own)
{
    const struct map_quota *quota = quota_find(image, own->prefix, own->prefix_size);
    return quota != NULL && memcmp(quota->limits, own->limits, sizeof(own->limits)) == 0;
}

static bool differs(struct edit *edit, const char *kind, const char *name)
{
    change__refuse(edit, SLUICE_UNPROCESSABLE,
                   "this store has the %s \"%.100s\", which the backup lacks or has otherwise", kind, name);
    return false;
}

static bool has_definitions(struct edit *edit, const struct map *image)
{
    const struct map *own = edit->next;
    for (size_t i = 0; i < own->lambda_count; i++)
        if (map_lambda_find(image, own->lambdas[i].name) == NULL)
            return differs(edit, "lambda", own->lambdas[i].name);
    for (size_t i = 0; i < own->key_count; i++) {
        const struct map_key *key = map_key_find(image, own->keys[i].name);
        if (key == NULL || memcmp(key->bytes, own->keys[i].bytes, sizeof(key->bytes)) != 0)
            return differs(edit, "signing key", own->keys[i].name);
    }
    for (size_t i = 0; i < own->quota_count; i++)
        if (!has_quota(image, &own->quotas[i]))
            return differs(edit, "quota", own->quotas[i].prefix);
    for (size_t i = 0; i < own->hold_count; i++)
        if (map_hold_find(image, own->holds[i].name) == NULL)
            return differs(edit, "hold", own->holds[i].name);
    return own->mirror_count == 0 || differs(edit, "mirror", own->mirrors[0].name);
}

bool restore__drops_nothing(struct edit *edit, const struct map *image)
{
    const struct map *own = edit->next;
    for (size_t i = 0; i < own->pool_count; i++)
        if (!run_is_internal_pool(own->pools[i].prefix) && !has_pool(image, &own->pools[i]))
            return differs(edit, "pool", own->pools[i].prefix);
    /* A node's WAL ignores the records of an earlier epoch than it has seen. */
    for (size_t i = 0; i < own->shard_count; i++) {
        const struct map_shard *shard = map_shard_find(image, own->shards[i].id);
        if (shard != NULL && shard->epoch < own->shards[i].epoch)
            return differs(edit, "restarted volatile pool", own->pools[own->shards[i].pool].prefix);
    }
    return has_definitions(edit, image);
}
