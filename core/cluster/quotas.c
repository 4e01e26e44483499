/* The changes that set and remove a quota, and its limit on shards. */
#include "core/cluster/quotas__.h"

#include <stdlib.h>
#include <string.h>

#include "core/base/text.h"
#include "protocol/map/quota.h"

#define OWNED_MAX 32u /* quotas below the prefix of an admin, at which it can create no more */
#define RESERVED  64u /* of QUOTAS_MAX, for admins of all keys */

/* The admin of one prefix must not use up the quotas of the whole cluster. */
static bool has_share(struct edit *edit, const char *owner)
{
    const struct map *map = edit->next;
    size_t owned = 0;
    for (size_t i = 0; i < map->quota_count; i++)
        owned += strncmp(map->quotas[i].prefix, owner, strlen(owner)) == 0;
    if (owned >= OWNED_MAX)
        change__refuse(edit, SLUICE_CONFLICT,
                       "the admin of a prefix can create at most %u quotas below it; remove one, or ask an admin of "
                       "all keys",
                       OWNED_MAX);
    else if (map->quota_count >= QUOTAS_MAX - RESERVED)
        change__refuse(edit, SLUICE_CONFLICT, "the cluster's last %u quotas are reserved for admins of all keys",
                       RESERVED);
    else
        return true;
    return false;
}

static enum sluice_status put_quota(struct edit *edit, const char *prefix)
{
    struct map *map = edit->next;
    struct map_quota wanted = {.prefix_size = strlen(prefix), .id = map->epoch + 1};
    char error[160];
    memcpy(wanted.prefix, prefix, wanted.prefix_size);
    if (!quota_limits_read(json_object_get(edit->document, "limits"), wanted.limits, error, sizeof(error))) {
        change__refuse(edit, SLUICE_INVALID, "%s", error);
        return SLUICE_OK;
    }
    struct map_quota *quota = quota_find(map, prefix, wanted.prefix_size);
    if (quota != NULL) {
        memcpy(quota->limits, wanted.limits, sizeof(quota->limits));
        return SLUICE_OK;
    }
    const char *owner = text_of(edit, "owner");
    if (owner != NULL && !has_share(edit, owner))
        return SLUICE_OK;
    if (map->quota_count >= QUOTAS_MAX) {
        change__refuse(edit, SLUICE_CONFLICT, "a cluster has at most %u quotas; remove one", QUOTAS_MAX);
        return SLUICE_OK;
    }
    struct map_quota *quotas = reallocarray(map->quotas, map->quota_count + 1, sizeof(*quotas));
    if (quotas == NULL)
        return SLUICE_MEMORY;
    map->quotas = quotas;
    quotas[map->quota_count++] = wanted;
    return SLUICE_OK;
}

static void delete_quota(struct edit *edit, const char *prefix)
{
    struct map *map = edit->next;
    struct map_quota *quota = quota_find(map, prefix, strlen(prefix));
    if (quota == NULL) {
        change__refuse(edit, SLUICE_NOT_FOUND, "%s has no quota", prefix);
        return;
    }
    *quota = map->quotas[--map->quota_count];
}

enum sluice_status change__quota(struct edit *edit, bool put)
{
    const char *given = text_of(edit, "prefix"), *prefix = given != NULL ? given : "";
    const char *why = quota_prefix_error(prefix, strlen(prefix));
    if (why == NULL)
        why = text_key_error(prefix, strlen(prefix));
    if (why != NULL)
        change__refuse(edit, SLUICE_INVALID, "%s", why);
    else if (put)
        return put_quota(edit, prefix);
    else
        delete_quota(edit, prefix);
    return SLUICE_OK;
}

bool change__quota_admits_pool(struct edit *edit, const char *prefix, uint64_t shards)
{
    const struct map *map = edit->next;
    for (size_t i = 0; i < map->quota_count; i++) {
        const struct map_quota *quota = &map->quotas[i];
        if (!quota_encloses(quota, prefix, strlen(prefix)))
            continue;
        uint64_t used = quota_shards_used(map, quota);
        if (used + shards <= quota->limits[QUOTA_SHARDS])
            continue;
        change__refuse(edit, SLUICE_CONFLICT,
                       "the quota of %s allows %llu shards; %llu are in use and this pool needs %llu more; ask for "
                       "fewer shards, remove a pool, or have the quota raised",
                       quota->prefix, (unsigned long long)quota->limits[QUOTA_SHARDS], (unsigned long long)used,
                       (unsigned long long)shards);
        return false;
    }
    return true;
}
