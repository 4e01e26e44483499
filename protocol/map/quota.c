#include "protocol/map/quota.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "protocol/map/map__.h"
#include "protocol/text/size.h"
#include "protocol/wire.h"

const char *const quota_limit_names[QUOTA_LIMITS] = {"bytes", "objects", "shards", "rate"};

static bool encloses(const char *prefix, size_t prefix_size, const char *path, size_t size)
{
    return size >= prefix_size && memcmp(prefix, path, prefix_size) == 0 &&
           (size == prefix_size || path[prefix_size] == '/');
}

const char *quota_prefix_error(const char *prefix, size_t size)
{
    char text[QUOTA_PREFIX_BYTES_MAX + 1];
    if (size == 0)
        return "a quota needs a prefix; the root cannot have one";
    if (size > QUOTA_PREFIX_BYTES_MAX)
        return "a quota's prefix is limited to 128 bytes";
    if (encloses(WIRE_INTERNAL_PREFIX, sizeof(WIRE_INTERNAL_PREFIX) - 2, prefix, size))
        return "keys below _sluice/ cannot have a quota";
    memcpy(text, prefix, size);
    text[size] = '\0';
    return strlen(text) == size && map__prefix_good(text) ? NULL : "a quota's prefix must be a valid key, such as farm";
}

static bool read_limit(enum quota_limit limit, const json_t *value, uint64_t *out, char *error, size_t error_size)
{
    const uint64_t low = limit == QUOTA_RATE ? 1 : 0, high = limit == QUOTA_RATE ? QUOTA_RATE_MAX : QUOTA_AMOUNT_MAX;
    if (json_is_null(value))
        return true;
    bool read = limit == QUOTA_BYTES && json_is_string(value)
                    ? size_parse(json_string_value(value), json_string_length(value), out)
                    : map__read_number(value, out);
    if (read && *out >= low && *out <= high)
        return true;
    if (limit == QUOTA_BYTES)
        (void)snprintf(error, error_size, "\"bytes\" must be " SIZE_EXPECTED ", up to 8PiB, or null for no limit");
    else
        (void)snprintf(error, error_size, "\"%s\" must be a whole number from %llu to %llu, or null for no limit",
                       quota_limit_names[limit], (unsigned long long)low, (unsigned long long)high);
    return false;
}

bool quota_limits_read(const json_t *object, uint64_t limits[QUOTA_LIMITS], char *error, size_t error_size)
{
    size_t known = 0;
    for (enum quota_limit limit = 0; limit < QUOTA_LIMITS; limit++) {
        const json_t *value = json_object_get(object, quota_limit_names[limit]);
        limits[limit] = QUOTA_UNLIMITED;
        known += value != NULL;
        if (value != NULL && !read_limit(limit, value, &limits[limit], error, error_size))
            return false;
    }
    if (json_is_object(object) && json_object_size(object) == known)
        return true;
    (void)snprintf(error, error_size,
                   "a quota is a JSON object with any of \"bytes\", \"objects\", \"shards\" and \"rate\", and no "
                   "other field");
    return false;
}

bool quota_limits_write(const uint64_t limits[QUOTA_LIMITS], json_t *object)
{
    for (enum quota_limit limit = 0; limit < QUOTA_LIMITS; limit++)
        if (limits[limit] != QUOTA_UNLIMITED &&
            json_object_set_new(object, quota_limit_names[limit], json_integer((json_int_t)limits[limit])) != 0)
            return false;
    return object != NULL;
}

struct map_quota *quota_find(const struct map *map, const char *prefix, size_t size)
{
    for (size_t i = 0; i < map->quota_count; i++)
        if (map->quotas[i].prefix_size == size && memcmp(map->quotas[i].prefix, prefix, size) == 0)
            return &map->quotas[i];
    return NULL;
}

bool quota_encloses(const struct map_quota *self, const char *path, size_t size)
{
    return encloses(self->prefix, self->prefix_size, path, size);
}

uint64_t quota_shards_used(const struct map *map, const struct map_quota *self)
{
    uint64_t used = 0;
    for (size_t i = 0; i < map->pool_count; i++)
        if (quota_encloses(self, map->pools[i].prefix, strlen(map->pools[i].prefix)))
            used += map->pools[i].shard_count;
    return used;
}

bool quota_counts_pool(const struct map *map, const struct map_quota *self, const struct map_pool *pool)
{
    char key[QUOTA_PREFIX_BYTES_MAX + 2];
    if (pool->kind == MAP_POOL_TRIGGER)
        return false;
    if (quota_encloses(self, pool->prefix, strlen(pool->prefix)))
        return true;
    memcpy(key, self->prefix, self->prefix_size);
    key[self->prefix_size] = '/';
    key[self->prefix_size + 1] = 'k';
    return map_pool_of(map, key, self->prefix_size + 2) == pool;
}

/* ---- In the map's document ---- */

static int compare_quotas(const void *left, const void *right)
{
    return strcmp(((const struct map_quota *)left)->prefix, ((const struct map_quota *)right)->prefix);
}

static enum sluice_status read_quota(const struct map__reading *reading, const json_t *item, struct map_quota *out)
{
    char error[160];
    const json_t *prefix = json_object_get(item, "prefix");
    const char *why = quota_prefix_error(json_string_value(prefix), json_string_length(prefix));
    if (why == NULL && !quota_limits_read(json_object_get(item, "limits"), out->limits, error, sizeof(error)))
        why = error;
    if (why == NULL && quota_find(reading->map, json_string_value(prefix), json_string_length(prefix)) != NULL)
        why = "two quotas have the same prefix";
    if (why != NULL)
        return map__refuse(reading, "cluster map: %s", why);
    out->prefix_size = json_string_length(prefix);
    memcpy(out->prefix, json_string_value(prefix), out->prefix_size);
    return map__number_of(reading, item, "a quota", "id", 1, INT64_MAX, &out->id);
}

enum sluice_status map__read_quotas(const struct map__reading *reading, const json_t *document)
{
    struct map *map = reading->map;
    const json_t *array = NULL;
    if (json_object_get(document, "quotas") == NULL)
        return SLUICE_OK;
    enum sluice_status status = map__array_of(reading, document, "it", "quotas", QUOTAS_MAX, sizeof(*map->quotas),
                                              (void *)&map->quotas, &array);
    for (size_t i = 0; status == SLUICE_OK && i < json_array_size(array); i++) {
        status = read_quota(reading, json_array_get(array, i), &map->quotas[i]);
        map->quota_count = i + 1;
    }
    if (status == SLUICE_OK && map->quota_count > 1)
        qsort(map->quotas, map->quota_count, sizeof(*map->quotas), compare_quotas);
    return status;
}

bool map__write_quotas(const struct map *self, json_t *document)
{
    if (self->quota_count == 0)
        return true;
    json_t *array = json_array();
    bool good = json_object_set_new(document, "quotas", array) == 0;
    for (size_t i = 0; good && i < self->quota_count; i++) {
        const struct map_quota *quota = &self->quotas[i];
        json_t *item = json_pack("{s:s, s:I, s:{}}", "prefix", quota->prefix, "id", (json_int_t)quota->id, "limits");
        good = json_array_append_new(array, item) == 0 &&
               quota_limits_write(quota->limits, json_object_get(item, "limits"));
    }
    return good;
}
