#include "protocol/map/mirror.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "protocol/map/map__.h"
#include "protocol/wire.h"

bool mirror_end_read(json_t *document, struct map_mirror *out)
{
    const char *name, *prefix, *peer_prefix;
    int target;
    json_int_t id, hold_ns, hold_bytes;
    if (json_unpack(document, "{s:s, s:s, s:s, s:b, s:I, s:I, s:I}", "name", &name, "prefix", &prefix, "peer_prefix",
                    &peer_prefix, "target", &target, "id", &id, "hold_ns", &hold_ns, "hold_bytes", &hold_bytes) != 0)
        return false;
    size_t name_size = strlen(name), size = strlen(prefix);
    if (name_size == 0 || name_size >= sizeof(out->name) || size < 2 || size >= sizeof(out->prefix) ||
        prefix[size - 1] != '/' || wire_key_internal(prefix, size) || id < 0 || hold_ns < 0 || hold_bytes < 0)
        return false;
    *out = (struct map_mirror){.target = target != 0,
                               .id = (uint64_t)id,
                               .hold_ns = (uint64_t)hold_ns,
                               .hold_bytes = (uint64_t)hold_bytes,
                               .document = document};
    memcpy(out->name, name, name_size + 1);
    memcpy(out->prefix, prefix, size + 1);
    return true;
}

struct map_mirror *mirror_find(const struct map *map, const char *name)
{
    for (size_t i = 0; i < map->mirror_count; i++)
        if (strcmp(map->mirrors[i].name, name) == 0)
            return &map->mirrors[i];
    return NULL;
}

bool mirror_is_paused(const struct map_mirror *self)
{
    return json_object_get(self->document, "remote") == NULL &&
           json_is_object(json_object_get(self->document, "paused"));
}

json_t *mirror_remote(const struct map_mirror *self)
{
    return json_object_get(self->document, mirror_is_paused(self) ? "paused" : "remote");
}

bool mirror_overlap(const char *a, const char *b)
{
    return memcmp(a, b, MIN(strlen(a), strlen(b))) == 0;
}

const struct map_mirror *mirror_overlapping(const struct map *map, bool target, const char *prefix)
{
    for (size_t i = 0; i < map->mirror_count; i++)
        if (map->mirrors[i].target == target && mirror_overlap(map->mirrors[i].prefix, prefix))
            return &map->mirrors[i];
    return NULL;
}

bool mirror_has_key(const struct map_mirror *self, const char *key, size_t size)
{
    size_t prefix_size = strlen(self->prefix);
    return size >= prefix_size && memcmp(key, self->prefix, prefix_size) == 0;
}

bool mirror_has_pool(const struct map *map, const struct map_mirror *self, const struct map_pool *pool)
{
    char key[sizeof(self->prefix) + 1];
    size_t size = (size_t)snprintf(key, sizeof(key), "%sk", self->prefix);
    return pool->kind != MAP_POOL_TRIGGER &&
           (mirror_has_key(self, pool->prefix, strlen(pool->prefix)) || map_pool_of(map, key, size) == pool);
}

size_t mirror_cursor_name(uint64_t id, char out[MIRROR_CURSOR_BYTES])
{
    return (size_t)snprintf(out, MIRROR_CURSOR_BYTES, "mirror:%llx", (unsigned long long)id);
}

enum sluice_status map__read_mirrors(const struct map__reading *reading, const json_t *document)
{
    struct map *map = reading->map;
    const json_t *array = NULL;
    if (json_object_get(document, "mirrors") == NULL)
        return SLUICE_OK;
    enum sluice_status status = map__array_of(reading, document, "it", "mirrors", MIRROR_ENDS_MAX,
                                              sizeof(*map->mirrors), (void *)&map->mirrors, &array);
    for (size_t i = 0; status == SLUICE_OK && i < json_array_size(array); i++) {
        if (!mirror_end_read(json_array_get(array, i), &map->mirrors[i]))
            return map__refuse(reading, "cluster map: a mirror is malformed");
        json_incref(map->mirrors[map->mirror_count++].document);
    }
    return status;
}

bool map__write_mirrors(const struct map *self, json_t *document)
{
    if (self->mirror_count == 0)
        return true;
    json_t *array = json_array();
    bool good = json_object_set_new(document, "mirrors", array) == 0;
    for (size_t i = 0; good && i < self->mirror_count; i++)
        good = json_array_append(array, self->mirrors[i].document) == 0;
    return good;
}
