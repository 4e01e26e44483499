/* Which part of a shard's log a backfill covers, and whether all of that history is still there. */
#include <string.h>

#include "core/base/pattern.h"
#include "core/versions/scopes.h"
#include "node/lambda/lambda_env.h"

/* Can the pool hold a key that the lambda watches? A backfill neither reads other pools nor reports their gaps. */
static bool is_watched(const struct map *map, const struct map_pool *pool, const struct lambda *lambda)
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

static struct scope_cutoffs watched_cutoffs(const struct versions *versions, const struct lambda *lambda)
{
    const struct pattern *pattern;
    uint64_t scopes = 0;
    for (size_t i = 0; (pattern = lambda_pattern(lambda, i)) != NULL; i++) {
        struct slice prefix;
        prefix.data = pattern_prefix(pattern, &prefix.size);
        if (!wire_key_internal(prefix.data, prefix.size))
            scopes |= versions_scopes_under(versions, prefix);
    }
    return versions_cutoffs(versions, scopes);
}

enum sluice_status lambda_backfill__plan(struct node *node, const struct node__feed *feed,
                                         const struct map_lambda *entry, uint64_t next, struct lambda_backfill *out)
{
    const struct map *map = node__map(node);
    const struct map_shard *shard = map_shard_find(map, feed->group);
    struct versions *versions = host_group_versions(node->host, feed->group);
    *out = (struct lambda_backfill){0};
    enum sluice_status status = host_revision_after(node->host, feed->group, entry->registered_ns, &out->end);
    out->first = out->end;
    if (status != SLUICE_OK || shard == NULL || feed->triggers ||
        !is_watched(map, &map->pools[shard->pool], feed->lambda))
        return status;
    status = host_revision_after(node->host, feed->group, map_lambda_after(entry), &out->first);
    const struct scope_cutoffs cutoffs = watched_cutoffs(versions, feed->lambda);
    if (entry->from_ns <= cutoffs.whole_after && next < cutoffs.whole_from && next <= out->end)
        out->gap = "retention has dropped some of the versions since that time";
    else if (map->history.cause == MAP_HISTORY_RESTORED && entry->from_ns <= map->history.id)
        out->gap = "the store was restored from a backup after that time, and restored versions are not events";
    else if (shard->epoch > 1 && out->first <= 1)
        out->gap = "this volatile shard has lost its memory, and with it the versions until then";
    return status;
}
