/* Records when the limits of a pool, or of a shared pool in its shards, were last loosened. From that, an incremental
 * backup knows whether the present limits will remove from a restored store what the earlier ones have removed here. */
#include <string.h>

#include "core/cluster/changes__.h"

static bool has_pool(const struct map_pool *host, const char *prefix)
{
    const struct map_shared_pool *entry = map_shared_entry(host, prefix);
    return entry != NULL && !entry->removed;
}

/* The limits of the keys that a shared pool with this prefix has, or would have. */
static struct map_limits limits_under(const struct map_pool *host, const char *prefix)
{
    const struct map_shared_pool *owner =
        has_pool(host, prefix) ? map_shared_entry(host, prefix) : map_shared_around(host, prefix);
    return owner != NULL ? owner->limits : map_pool_limits(host);
}

/* A new shared pool no longer counts toward the enclosing pool's bytes, which leaves more for the other keys. */
static bool loosens_prefix(const struct map_pool *before, const struct map_pool *after, const char *prefix)
{
    const struct map_limits old = limits_under(before, prefix), new = limits_under(after, prefix);
    const bool created = has_pool(after, prefix) && !has_pool(before, prefix);
    return map_limits_stricter(&old, &new) || (created && (old.bytes != 0 || old.max_bytes != 0));
}

/* A removed shared pool keeps its entry, so `after` names every prefix that matters. */
static bool loosens(const struct map_pool *before, const struct map_pool *after)
{
    bool loosened = loosens_prefix(before, after, after->prefix);
    for (size_t i = 0; !loosened && i < after->shared_count; i++)
        loosened = loosens_prefix(before, after, after->shared[i].prefix);
    return loosened;
}

void change__stamp_loosenings(struct edit *edit)
{
    const struct map *map = edit->change->map;
    if (map == NULL || edit->next->level < MAP_LEVEL_LOOSENED)
        return;
    for (size_t i = 0; i < edit->next->pool_count; i++) {
        struct map_pool *after = &edit->next->pools[i];
        const struct map_pool *before = map_pool_find(map, after->prefix, strlen(after->prefix));
        if (before != NULL && loosens(before, after))
            after->loosened_ns = edit->change->time;
    }
}
