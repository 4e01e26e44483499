/* Map changes that start a new history of the store or of some keys. See protocol/map/map_history.h. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/cluster/changes__.h"
#include "core/cluster/shared_pools__.h"
#include "protocol/wire.h"

static bool recorded(const struct edit *edit)
{
    return edit->next->level >= MAP_LEVEL_IDENTITY;
}

/* The entry's timestamp, but later than every one in the map: a recovered log may have a clock that is behind. */
static uint64_t next_time(const struct edit *edit)
{
    const struct map *map = edit->next;
    uint64_t last = map_history_changed(map);
    for (size_t i = 0; i < map->pool_count; i++)
        if (map->pools[i].live_ns > last)
            last = map->pools[i].live_ns;
    return edit->change->time > last ? edit->change->time : last + 1;
}

static struct map_ended ended_with(const struct map_history *history)
{
    const bool restored = history->restore.first[0] != '\0' && history->restore.current[0] == '\0';
    struct map_ended ended = {
        .ids = {history->id}, .count = 1, .restore = restored ? history->restore : history->ended.restore};
    for (; ended.count <= history->ended.count && ended.count < MAP_ENDED_MAX; ended.count++)
        ended.ids[ended.count] = history->ended.ids[ended.count - 1];
    return ended;
}

void change__history_start(struct edit *edit, enum map_history_cause cause)
{
    uint64_t id = next_time(edit);
    const bool continues = cause == MAP_HISTORY_RECOVERED && edit->next->level >= MAP_IMAGE_LEVEL;
    const struct map_ended ended = continues ? ended_with(&edit->next->history) : (struct map_ended){0};
    map_history_clear(&edit->next->history);
    edit->next->history = (struct map_history){.id = id, .cause = cause, .ended = ended};
}

static bool read_backup_id(const struct edit *edit, const char *name, char out[MAP_BACKUP_ID_BYTES])
{
    const char *text = json_string_value(json_object_get(edit->document, name));
    return text != NULL && snprintf(out, MAP_BACKUP_ID_BYTES, "%s", text) < (int)MAP_BACKUP_ID_BYTES;
}

/* The author has examined the store in the history "after". Of two restores that race, the second is refused. */
static void restored(struct edit *edit)
{
    struct map_history *history = &edit->next->history;
    struct map_restore restore = {0};
    uint64_t after = 0;
    if (!read_backup_id(edit, "first", restore.first) || !read_backup_id(edit, "current", restore.current) ||
        !read_backup_id(edit, "last", restore.last) ||
        !change__number(json_object_get(edit->document, "until_ns"), &restore.until_ns) ||
        !change__number(json_object_get(edit->document, "after"), &after)) {
        change__refuse(edit, SLUICE_INVALID, "history_restored needs first, current, last, until_ns and after");
    } else if (after != history->id && strcmp(history->restore.first, restore.first) != 0) {
        change__refuse(edit, SLUICE_CONFLICT, "another restore into this store has just started");
    } else {
        change__history_start(edit, MAP_HISTORY_RESTORED);
        history->restore = restore;
    }
}

static void note_known(struct edit *edit)
{
    struct map_restore *restore = &edit->next->history.restore;
    if (restore->first[0] == '\0')
        change__refuse(edit, SLUICE_CONFLICT, "this store was not restored from a backup");
    else if (!change__number(json_object_get(edit->document, "known_ns"), &restore->known_ns))
        change__refuse(edit, SLUICE_INVALID, "history_known needs known_ns");
}

enum sluice_status change__history(struct edit *edit, const char *name)
{
    if (recorded(edit) && strcmp(name, "history_recovered") == 0)
        change__history_start(edit, MAP_HISTORY_RECOVERED);
    else if (recorded(edit) && strcmp(name, "history_restored") == 0)
        restored(edit);
    else if (edit->next->level >= MAP_IMAGE_LEVEL && strcmp(name, "history_known") == 0)
        note_known(edit);
    else
        change__refuse(edit, SLUICE_INVALID, "this release does not support the change \"%.64s\"", name);
    return SLUICE_OK;
}

/* ---- Pools ---- */

static bool has_retention(const struct map_pool *pool)
{
    return pool->retention_count != 0 || pool->retention_age_ns != 0 || pool->retention_bytes != 0 ||
           pool->ttl_ns != 0 || pool->max_bytes != 0;
}

void change__history_pool_policy(struct edit *edit, struct map_pool *pool)
{
    pool->had_retention |= recorded(edit) && has_retention(pool);
}

/* Can the pool have held keys of which it keeps no trace? */
static bool may_have_forgotten(const struct map *map, const struct map_pool *pool)
{
    bool forgotten = pool->had_retention || has_retention(pool);
    for (size_t i = 0; !forgotten && i < pool->shard_count; i++)
        forgotten = map_shard_find(map, pool->shards[i])->epoch > 1;
    return forgotten;
}

/* The enclosing pool holds no version under the new prefix. If it once did, the new pool reuses their numbers. */
void change__history_pool_live(struct edit *edit, struct map_pool *pool)
{
    const struct map_pool *enclosing = map_pool_of(edit->next, pool->prefix, strlen(pool->prefix));
    if (!recorded(edit) || pool->state == MAP_POOL_LIVE || enclosing == NULL)
        return;
    char keys[WIRE_KEY_BYTES_MAX + 2];
    snprintf(keys, sizeof(keys), "%s/", pool->prefix);
    /* A later removal at the same enclosing prefix replaces the entry in the list, but does not affect this pool. */
    pool->removed_ns = map_history_removed_at(edit->next, keys, strlen(keys));
    pool->live_ns = next_time(edit);
    pool->history = may_have_forgotten(edit->next, enclosing) || shared__overlaps(enclosing, pool->prefix)
                        ? pool->live_ns
                        : enclosing->history;
}

static int by_prefix(const void *left, const void *right)
{
    return strcmp(((const struct map_removal *)left)->prefix, ((const struct map_removal *)right)->prefix);
}

static int newest_first(const void *left, const void *right)
{
    uint64_t a = ((const struct map_removal *)left)->time_ns, b = ((const struct map_removal *)right)->time_ns;
    return (a < b) - (a > b);
}

/* This changes the ETag of every key once, so it is done for many entries at a time. */
static void forget_older_half(struct map_history *history)
{
    qsort(history->removals, history->removal_count, sizeof(*history->removals), newest_first);
    history->forgotten_ns = history->removals[MAP_REMOVALS_MAX / 2].time_ns;
    while (history->removal_count > MAP_REMOVALS_MAX / 2)
        free(history->removals[--history->removal_count].prefix);
}

enum sluice_status change__history_pool_removed(struct edit *edit, const struct map_pool *pool)
{
    struct map_history *history = &edit->next->history;
    if (!recorded(edit) || pool->state != MAP_POOL_LIVE || pool->kind == MAP_POOL_TRIGGER)
        return SLUICE_OK; /* the other pools have never stored a version */
    uint64_t time = next_time(edit);
    for (size_t i = 0; i < history->removal_count; i++)
        if (strcmp(history->removals[i].prefix, pool->prefix) == 0) {
            history->removals[i].time_ns = time;
            return SLUICE_OK;
        }
    if (history->removal_count == MAP_REMOVALS_MAX)
        forget_older_half(history);
    struct map_removal *removals = reallocarray(history->removals, history->removal_count + 1, sizeof(*removals));
    if (removals == NULL)
        return SLUICE_MEMORY;
    history->removals = removals;
    char *prefix = strdup(pool->prefix);
    if (prefix == NULL)
        return SLUICE_MEMORY;
    removals[history->removal_count++] = (struct map_removal){.prefix = prefix, .time_ns = time};
    qsort(removals, history->removal_count, sizeof(*removals), by_prefix);
    return SLUICE_OK;
}
