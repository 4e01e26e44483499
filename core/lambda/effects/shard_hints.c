/* Which shard a key probably has. The engine sends consecutive writes to one shard together. A wrong hint costs another
 * attempt, because a shard refuses a write whose predecessor it does not have. */
#include <stdlib.h>
#include <string.h>

#include "core/lambda/effects/effects__.h"

void lambda__pools_free(struct map *pools)
{
    for (size_t i = 0; pools != NULL && i < pools->pool_count; i++) {
        free(pools->pools[i].prefix);
        free(pools->pools[i].shards);
        pattern_destroy(pools->pools[i].affinity_compiled);
    }
    if (pools != NULL)
        free(pools->pools);
    free(pools);
}

static bool pool_copy(struct map_pool *out, const struct map_pool *pool)
{
    struct pattern *affinity = NULL;
    char error[256];
    const bool readable =
        pool->affinity == NULL || pattern_compile(SLUICE_REGEX, pool->affinity, strlen(pool->affinity), &affinity,
                                                  error, sizeof(error)) == SLUICE_OK;
    *out = (struct map_pool){.prefix = strdup(pool->prefix),
                             .kind = pool->kind,
                             .state = pool->state,
                             .shards = calloc(pool->shard_count + 1, sizeof(*pool->shards)),
                             .shard_count = readable ? pool->shard_count : 0,
                             .affinity_compiled = affinity};
    if (out->shards != NULL && out->shard_count > 0)
        memcpy(out->shards, pool->shards, pool->shard_count * sizeof(*pool->shards));
    return out->prefix != NULL && out->shards != NULL;
}

struct map *lambda__pools_copy(const struct map *map)
{
    struct map *self = calloc(1, sizeof(*self));
    bool good = self != NULL && (self->pools = calloc(map->pool_count + 1, sizeof(*self->pools))) != NULL;
    for (size_t i = 0; good && i < map->pool_count; i++)
        good = pool_copy(&self->pools[self->pool_count++], &map->pools[i]);
    if (good)
        return self;
    lambda__pools_free(self);
    return NULL;
}

static uint32_t shard_of(const struct map *pools, const char *key, size_t size)
{
    const struct map_pool *pool = pools == NULL ? NULL : map_pool_of(pools, key, size);
    const char *token = key;
    size_t token_size = size;
    if (pool == NULL || pool->shard_count <= 1)
        return pool == NULL ? 0 : pool->shards[0];
    if (pool->affinity_compiled != NULL && !pattern_capture(pool->affinity_compiled, key, size, &token, &token_size))
        return map_shard_of(pool, key, size);
    return map_shard_of(pool, token, token_size);
}

void lambda__outbox_locate(const struct lambda_host *host, struct lambda__outbox *outbox)
{
    for (struct lambda__effect *effect = outbox->first; effect != NULL; effect = effect->next)
        effect->shard = shard_of(host->pools, effect->key, effect->key_size);
    if (outbox->states != NULL) /* all of a lambda's state is in one shard */
        outbox->states->shard = shard_of(host->pools, outbox->states->stored, strlen(outbox->states->stored));
}
