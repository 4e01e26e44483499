#include "client/history__.h"

#include <stdio.h>
#include <string.h>

#include "client/client__.h"

/* Set in every derived epoch. They stay below 2^53, so JSON numbers hold them exactly. */
#define DERIVED (UINT64_C(1) << 47)
/* A new cluster may serve for a moment before it has an identity. Cursors from that moment have no stamp. */
#define FOUNDING_NS (60 * NS_PER_S)

struct history_stamp history__stamp(const struct map *map)
{
    if (map == NULL)
        return (struct history_stamp){0};
    return (struct history_stamp){.id = map->history.id, .changed = map_history_changed(map)};
}

static bool same_store(const struct map *map, struct history_stamp stamp, uint64_t time_ns)
{
    if (stamp.changed != 0)
        return stamp.id == map->history.id;
    if (map->history.cause == MAP_HISTORY_FOUNDED && time_ns + FOUNDING_NS >= map->history.id)
        return true;
    return map_history_owns(map, 0, time_ns);
}

bool history__continues(const struct map *map, struct history_stamp stamp, uint64_t time_ns, struct history_scope scope,
                        char detail[HISTORY_DETAIL_BYTES])
{
    static const char advice[] = "list again, and continue from that listing";
    if (!same_store(map, stamp, time_ns)) {
        bool unknown = map->history.cause == MAP_HISTORY_FOUNDED || map->history.cause == MAP_HISTORY_ORIGINAL;
        snprintf(detail, HISTORY_DETAIL_BYTES, "the cursor belongs to another history: %s%s; %s",
                 map_history_cause_text(map->history.cause), unknown ? ", perhaps one that waits for a restore" : "",
                 advice);
        return false;
    }
    const char *pool;
    uint64_t since = stamp.changed != 0 ? stamp.changed : time_ns;
    if (scope.text == NULL || !map_history_removed(map, since, scope.text, scope.size, &pool))
        return true;
    if (pool == NULL) {
        snprintf(detail, HISTORY_DETAIL_BYTES,
                 "more pools were removed since the cursor was made than the store records; %s", advice);
        return false;
    }
    /* A pool that merely starts with a key never held that key. */
    if (scope.exact && strlen(pool) >= scope.size)
        return true;
    int shown = (int)strnlen(pool, 128);
    while (((unsigned char)pool[shown] & 0xc0) == 0x80)
        shown--; /* not within a character */
    snprintf(detail, HISTORY_DETAIL_BYTES, "the pool \"%.*s%s\" was removed with all its objects; %s", shown, pool,
             pool[shown] != '\0' ? "..." : "", advice);
    return false;
}

/* Frozen: all gateways must give a version the same ETag. The mixer is the finalizer of SplitMix64. */
static uint64_t derive(uint64_t history, uint64_t shard_epoch)
{
    uint64_t bits = history + shard_epoch * UINT64_C(0x9e3779b97f4a7c15);
    bits = (bits ^ bits >> 30) * UINT64_C(0xbf58476d1ce4e5b9);
    bits = (bits ^ bits >> 27) * UINT64_C(0x94d049bb133111eb);
    return ((bits ^ bits >> 31) & (DERIVED - 1)) | DERIVED;
}

uint64_t history__epoch(const struct map *map, const char *key, size_t size, uint64_t shard_epoch)
{
    uint64_t history = map_history_of_key(map, key, size);
    return history == 0 ? shard_epoch : derive(history, shard_epoch > 1 ? shard_epoch : 1);
}

uint64_t history__current_epoch(const struct sluice_client *client, const char *key, size_t size)
{
    const struct route *route = route__of_key(client, key, size);
    const struct map_shard *shard = route == NULL ? NULL : map_shard_find(client->map, route->id);
    return shard == NULL ? 0 : history__epoch(client->map, key, size, shard->epoch);
}

const char *history__epoch_cause(const struct map *map, const char *key, size_t size)
{
    uint64_t history = map_history_of_key(map, key, size);
    const struct map_pool *pool = map_pool_of(map, key, size);
    if (pool != NULL && pool->kind == MAP_POOL_VOLATILE)
        return history == 0 ? "its pool's memory was lost" : "its pool was replaced, or its memory was lost";
    if (history == 0 || history == map->history.id)
        return map_history_cause_text(map->history.cause);
    return "its pool was removed or replaced";
}

void history__label(const struct map *map, struct sluice_object *object, bool replayed)
{
    if (map == NULL || object->version == 0 || object->epoch >= DERIVED)
        return;
    /* A response can arrive after the map that ends its history. It gets an epoch that no key has. */
    const struct map_shard *shard = map_shard_find(map, object->shard);
    bool ended = shard == NULL || map->pools[shard->pool].state == MAP_POOL_DELETING ||
                 (replayed && object->time_ns < map_history_of_key(map, object->key, object->key_size));
    object->epoch = ended && object->shard != 0 ? derive(object->time_ns, object->shard)
                                                : history__epoch(map, object->key, object->key_size, object->epoch);
}
