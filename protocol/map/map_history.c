/* History identities in the cluster map: lookups, and their part of the document. */
#include <stdlib.h>
#include <string.h>

#include "protocol/map/map__.h"
#include "protocol/wire.h"

static uint64_t later(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static const struct map_removal *find_removal(const struct map_history *self, const char *prefix, size_t size)
{
    size_t low = 0, high = self->removal_count;
    while (low < high) {
        size_t middle = low + (high - low) / 2;
        const char *name = self->removals[middle].prefix;
        int order = strncmp(name, prefix, size);
        if (order == 0 && strlen(name) == size)
            return &self->removals[middle];
        if (order < 0)
            low = middle + 1;
        else
            high = middle;
    }
    return NULL;
}

/* The latest removal of a pool that held every key starting with `text`. A nested pool that already existed kept its
 * keys. */
static const struct map_removal *enclosing_removal(const struct map *self, const char *text, size_t size)
{
    const struct map_removal *latest = NULL;
    uint64_t nested_since = UINT64_MAX;
    if (self->history.removal_count == 0)
        return NULL;
    for (size_t end = size; end-- > 1;) {
        if (text[end] != '/')
            continue;
        const struct map_removal *removal = find_removal(&self->history, text, end);
        if (removal != NULL && removal->time_ns < nested_since &&
            (latest == NULL || removal->time_ns > latest->time_ns))
            latest = removal;
        const struct map_pool *pool = map_pool_find(self, text, end);
        if (pool != NULL && pool->state == MAP_POOL_LIVE && pool->live_ns < nested_since)
            nested_since = pool->live_ns;
    }
    return latest;
}

uint64_t map_history_removed_at(const struct map *self, const char *prefix, size_t size)
{
    const struct map_pool *pool = map_pool_of(self, prefix, size);
    const struct map_removal *removal = enclosing_removal(self, prefix, size);
    return later(pool == NULL ? 0 : pool->removed_ns, removal == NULL ? 0 : removal->time_ns);
}

uint64_t map_history_of_key(const struct map *self, const char *key, size_t size)
{
    const struct map_history *history = &self->history;
    const struct map_pool *pool = map_pool_of(self, key, size);
    uint64_t id = later(history->cause == MAP_HISTORY_FOUNDED ? 0 : history->id, history->forgotten_ns);
    return later(later(id, pool == NULL ? 0 : pool->history), map_history_removed_at(self, key, size));
}

uint64_t map_history_changed(const struct map *self)
{
    uint64_t time = later(self->history.id, self->history.forgotten_ns);
    for (size_t i = 0; i < self->history.removal_count; i++)
        time = later(time, self->history.removals[i].time_ns);
    return time;
}

bool map_history_owns(const struct map *self, uint64_t id, uint64_t time_ns)
{
    return id != 0 ? id == self->history.id : time_ns >= self->history.id;
}

bool map_history_removed(const struct map *self, uint64_t after_ns, const char *prefix, size_t size, const char **pool)
{
    const struct map_removal *removal = enclosing_removal(self, prefix, size);
    *pool = removal != NULL && removal->time_ns > after_ns ? removal->prefix : NULL;
    for (size_t i = 0; *pool == NULL && i < self->history.removal_count; i++) {
        removal = &self->history.removals[i];
        if (removal->time_ns > after_ns && (size == 0 || strncmp(removal->prefix, prefix, size) == 0))
            *pool = removal->prefix;
    }
    return *pool != NULL || later(self->history.forgotten_ns, map_history_removed_at(self, prefix, size)) > after_ns;
}

const char *map_history_cause_name(enum map_history_cause cause)
{
    static const char *const names[] = {"original", "founded", "restored", "recovered"};
    return names[cause];
}

const char *map_history_cause_text(enum map_history_cause cause)
{
    static const char *const texts[] = {"this is a different store", "this is a different or newly founded store",
                                        "the store was restored from a backup",
                                        "the store was recovered from a minority of its nodes"};
    return texts[cause];
}

void map_history_clear(struct map_history *self)
{
    for (size_t i = 0; i < self->removal_count; i++)
        free(self->removals[i].prefix);
    free(self->removals);
    *self = (struct map_history){0};
}

/* ---- The document ---- */

static bool set_time(json_t *object, const char *name, uint64_t time)
{
    return time == 0 || json_object_set_new(object, name, json_sprintf("%llu", (unsigned long long)time)) == 0;
}

static bool write_pool(const struct map_pool *pool, json_t *item)
{
    return set_time(item, "live_ns", pool->live_ns) && set_time(item, "history", pool->history) &&
           set_time(item, "removed_ns", pool->removed_ns) && set_time(item, "loosened_ns", pool->loosened_ns) &&
           (!pool->had_retention || json_object_set_new(item, "had_retention", json_true()) == 0);
}

static bool write_restore(const struct map_restore *restore, json_t *history)
{
    if (restore->first[0] == '\0')
        return true;
    json_t *item =
        json_pack("{s:s, s:s, s:s}", "first", restore->first, "current", restore->current, "last", restore->last);
    return json_object_set_new(history, "restore", item) == 0 && set_time(item, "until_ns", restore->until_ns) &&
           set_time(item, "known_ns", restore->known_ns);
}

bool map_history_write_ended(const struct map_history *self, json_t *document)
{
    if (self->ended.count == 0)
        return true;
    json_t *item = json_pack("{s:[]}", "ids");
    bool good = json_object_set_new(document, "ended", item) == 0 && write_restore(&self->ended.restore, item);
    for (size_t i = 0; good && i < self->ended.count; i++)
        good = json_array_append_new(json_object_get(item, "ids"),
                                     json_sprintf("%llu", (unsigned long long)self->ended.ids[i])) == 0;
    return good;
}

bool map__write_history(const struct map *self, json_t *document)
{
    const struct map_history *history = &self->history;
    bool good = true;
    for (size_t i = 0; good && i < self->pool_count; i++)
        good = write_pool(&self->pools[i], json_array_get(json_object_get(document, "pools"), i));
    if (!good || map_history_changed(self) == 0)
        return good;
    json_t *item = json_pack("{s:s, s:[]}", "cause", map_history_cause_name(history->cause), "removals");
    good = json_object_set_new(document, "history", item) == 0 && set_time(item, "id", history->id) &&
           set_time(item, "forgotten_ns", history->forgotten_ns) && write_restore(&history->restore, item) &&
           map_history_write_ended(history, item);
    for (size_t i = 0; good && i < history->removal_count; i++) {
        json_t *removal = json_pack("{s:s}", "prefix", history->removals[i].prefix);
        good = json_array_append_new(json_object_get(item, "removals"), removal) == 0 &&
               set_time(removal, "time_ns", history->removals[i].time_ns);
    }
    return good;
}

static enum sluice_status read_time(const struct map__reading *reading, const json_t *object, const char *name,
                                    uint64_t *out)
{
    if (json_object_get(object, name) == NULL)
        return SLUICE_OK;
    return map__number_of(reading, object, "a history", name, 1, UINT64_MAX, out);
}

enum sluice_status map__read_pool_history(const struct map__reading *reading, const json_t *item, struct map_pool *pool)
{
    pool->had_retention = json_is_true(json_object_get(item, "had_retention"));
    enum sluice_status status = read_time(reading, item, "live_ns", &pool->live_ns);
    if (status == SLUICE_OK)
        status = read_time(reading, item, "removed_ns", &pool->removed_ns);
    if (status == SLUICE_OK)
        status = read_time(reading, item, "loosened_ns", &pool->loosened_ns);
    return status == SLUICE_OK ? read_time(reading, item, "history", &pool->history) : status;
}

static enum sluice_status read_removals(const struct map__reading *reading, const json_t *item)
{
    struct map_history *history = &reading->map->history;
    const json_t *array = NULL;
    enum sluice_status status = map__array_of(reading, item, "the history", "removals", MAP_REMOVALS_MAX,
                                              sizeof(*history->removals), &history->removals, &array);
    for (size_t i = 0; status == SLUICE_OK && i < json_array_size(array); i++) {
        const json_t *entry = json_array_get(array, i);
        struct map_removal *removal = &history->removals[history->removal_count++];
        status = map__text_of(reading, entry, "a removed pool", "prefix", WIRE_KEY_BYTES_MAX, &removal->prefix);
        if (status == SLUICE_OK)
            status = map__number_of(reading, entry, "a removed pool", "time_ns", 1, UINT64_MAX, &removal->time_ns);
        if (status == SLUICE_OK && i > 0 && strcmp(removal[-1].prefix, removal->prefix) >= 0)
            status = map__refuse(reading, "cluster map: removed pools are not sorted by prefix");
    }
    return status;
}

static bool read_backup_id(const json_t *item, const char *name, char out[MAP_BACKUP_ID_BYTES])
{
    const json_t *value = json_object_get(item, name);
    if (!json_is_string(value) || json_string_length(value) >= MAP_BACKUP_ID_BYTES)
        return false;
    memcpy(out, json_string_value(value), json_string_length(value) + 1);
    return true;
}

static enum sluice_status read_restore(const struct map__reading *reading, const json_t *item,
                                       struct map_restore *restore)
{
    if (item == NULL)
        return SLUICE_OK;
    if (!read_backup_id(item, "first", restore->first) || restore->first[0] == '\0' ||
        !read_backup_id(item, "current", restore->current) || !read_backup_id(item, "last", restore->last))
        return map__refuse(reading, "cluster map: a restore needs the backups \"first\", \"current\" and \"last\"");
    const enum sluice_status status = read_time(reading, item, "until_ns", &restore->until_ns);
    return status == SLUICE_OK ? read_time(reading, item, "known_ns", &restore->known_ns) : status;
}

static enum sluice_status read_ended(const struct map__reading *reading, const json_t *item)
{
    struct map_ended *ended = &reading->map->history.ended;
    const json_t *ids = json_object_get(item, "ids");
    for (; ended->count < json_array_size(ids); ended->count++)
        if (ended->count == MAP_ENDED_MAX ||
            !map__read_number(json_array_get(ids, ended->count), &ended->ids[ended->count]))
            return map__refuse(reading, "cluster map: the ended histories are not a list of IDs");
    return read_restore(reading, json_object_get(item, "restore"), &ended->restore);
}

enum sluice_status map__read_history(const struct map__reading *reading, const json_t *document)
{
    struct map_history *history = &reading->map->history;
    const json_t *item = json_object_get(document, "history");
    if (item == NULL)
        return SLUICE_OK;
    const char *name = json_string_value(json_object_get(item, "cause"));
    while (name == NULL || strcmp(name, map_history_cause_name(history->cause)) != 0) {
        if (history->cause == MAP_HISTORY_RECOVERED)
            return map__refuse(reading, "cluster map: the history has an unknown \"cause\"");
        history->cause++;
    }
    enum sluice_status status = read_time(reading, item, "id", &history->id);
    if (status == SLUICE_OK)
        status = read_time(reading, item, "forgotten_ns", &history->forgotten_ns);
    if (status == SLUICE_OK && (history->id == 0) != (history->cause == MAP_HISTORY_ORIGINAL))
        status = map__refuse(reading, "cluster map: the history's \"id\" does not match its \"cause\"");
    if (status == SLUICE_OK)
        status = read_restore(reading, json_object_get(item, "restore"), &history->restore);
    if (status == SLUICE_OK)
        status = read_ended(reading, json_object_get(item, "ended"));
    return status == SLUICE_OK ? read_removals(reading, item) : status;
}
