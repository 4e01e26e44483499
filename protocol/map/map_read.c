/* A cluster map out of its document. */
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "protocol/map/generation.h"
#include "protocol/map/map__.h"
#include "protocol/map/pool_options.h"
#include "protocol/text/hex.h"
#include "protocol/text/time_unit.h"
#include "protocol/wire.h"

#define ERROR_BYTES       256
#define ADDRESS_BYTES_MAX 256u
#define NODES_MAX         1024u /* they are looked for one by one */

enum sluice_status map__refuse(const struct map__reading *reading, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(reading->error, ERROR_BYTES, format, arguments);
    va_end(arguments);
    return SLUICE_INVALID;
}

enum sluice_status map__no_memory(const struct map__reading *reading)
{
    snprintf(reading->error, ERROR_BYTES, "no memory for the cluster map");
    return SLUICE_MEMORY;
}

/* ---- Pieces of a document ---- */

bool map__read_number(const json_t *value, uint64_t *out)
{
    if (json_is_integer(value)) {
        if (json_integer_value(value) < 0)
            return false;
        *out = (uint64_t)json_integer_value(value);
        return true;
    }
    const char *text = json_string_value(value);
    if (text == NULL || *text == '\0')
        return false;
    uint64_t number = 0;
    for (; *text >= '0' && *text <= '9'; text++)
        if (__builtin_mul_overflow(number, 10u, &number) ||
            __builtin_add_overflow(number, (uint64_t)(*text - '0'), &number))
            return false;
    *out = number;
    return *text == '\0';
}

enum sluice_status map__number_of(const struct map__reading *reading, const json_t *object, const char *what,
                                  const char *name, uint64_t low, uint64_t high, uint64_t *out)
{
    if (!map__read_number(json_object_get(object, name), out) || *out < low || *out > high)
        return map__refuse(reading, "cluster map: %s needs \"%s\", a number from %llu to %llu", what, name,
                           (unsigned long long)low, (unsigned long long)high);
    return SLUICE_OK;
}

/* A field that an earlier writer may have left out. */
static enum sluice_status optional_number(const struct map__reading *reading, const json_t *object, const char *what,
                                          const char *name, uint64_t *out)
{
    const json_t *value = json_object_get(object, name);
    *out = 0;
    if (value == NULL || json_is_null(value))
        return SLUICE_OK;
    return map__number_of(reading, object, what, name, 0, UINT64_MAX, out);
}

enum sluice_status map__text_of(const struct map__reading *reading, const json_t *object, const char *what,
                                const char *name, size_t size_max, char **out)
{
    const json_t *value = json_object_get(object, name);
    if (!json_is_string(value) || json_string_length(value) > size_max)
        return map__refuse(reading, "cluster map: %s needs \"%s\", a text of at most %zu bytes", what, name, size_max);
    *out = strdup(json_string_value(value));
    return *out == NULL ? map__no_memory(reading) : SLUICE_OK;
}

enum sluice_status map__array_of(const struct map__reading *reading, const json_t *object, const char *what,
                                 const char *name, size_t count_max, size_t item, void *out, const json_t **array)
{
    *array = json_object_get(object, name);
    if (!json_is_array(*array) || json_array_size(*array) > count_max)
        return map__refuse(reading, "cluster map: %s needs \"%s\", an array of at most %zu items", what, name,
                           count_max);
    void *items = calloc(json_array_size(*array) + 1, item);
    if (items == NULL)
        return map__no_memory(reading);
    memcpy(out, &items, sizeof(items));
    return SLUICE_OK;
}

/* JSON is UTF-8 already and holds no NUL. */
bool map__prefix_good(const char *prefix)
{
    size_t size = strlen(prefix);
    if (size == 0)
        return true;
    if (size > WIRE_KEY_BYTES_MAX)
        return false;
    for (const char *segment = prefix; segment != NULL;) {
        const char *slash = strchr(segment, '/');
        size_t length = slash == NULL ? strlen(segment) : (size_t)(slash - segment);
        if (length == 0 || (length <= 2 && memcmp(segment, "..", length) == 0))
            return false;
        segment = slash == NULL ? NULL : slash + 1;
    }
    const uint8_t *bytes = (const uint8_t *)prefix;
    for (size_t i = 0; i < size; i++)
        if (bytes[i] < 0x20 || bytes[i] == 0x7f || (bytes[i] == 0xc2 && bytes[i + 1] < 0xa0))
            return false;
    return true;
}

/* ---- Sections ---- */

static enum sluice_status read_unsubscribed(const struct map__reading *reading, const json_t *document)
{
    struct map_unsubscribed *out = &reading->map->unsubscribed;
    const char *name = json_string_value(json_object_get(document, "unsubscribed"));
    if (name == NULL)
        return SLUICE_OK;
    if (strlen(name) >= sizeof(out->lambda))
        return map__refuse(reading, "cluster map: \"unsubscribed\" is not the name of a lambda");
    memcpy(out->lambda, name, strlen(name) + 1);
    return map__number_of(reading, document, "it", "unsubscribed_ns", 1, UINT64_MAX, &out->time_ns);
}

static enum sluice_status read_cluster(const struct map__reading *reading, const json_t *document)
{
    const char *text = json_string_value(json_object_get(document, "cluster"));
    if (text == NULL || strlen(text) != 32 || !hex_read(text, reading->map->cluster, 16))
        return map__refuse(reading, "cluster map: \"cluster\" must be 32 hexadecimal digits");
    return SLUICE_OK;
}

/* Both came with the second level; a map from before speaks of nodes that are up and understand the first alone. */
static enum sluice_status read_node_state(const struct map__reading *reading, const json_t *item, struct map_node *node)
{
    const json_t *state = json_object_get(item, "state"), *levels = json_object_get(item, "levels");
    uint64_t low = 1, high = 1;
    node->state = MAP_NODE_UP;
    if (state != NULL) {
        int known = MAP_NODE_UP;
        while (known <= MAP_NODE_GONE &&
               (!json_is_string(state) ||
                strcmp(json_string_value(state), map_node_state_name((enum map_node_state)known)) != 0))
            known++;
        if (known > MAP_NODE_GONE)
            return map__refuse(reading, "cluster map: node %u has a state that is not known here", node->id);
        node->state = (enum map_node_state)known;
    }
    if (levels != NULL &&
        (json_array_size(levels) != 2 || !map__read_number(json_array_get(levels, 0), &low) ||
         !map__read_number(json_array_get(levels, 1), &high) || low < 1 || high < low || high > UINT16_MAX))
        return map__refuse(reading, "cluster map: node %u needs \"levels\", the lowest and the highest one", node->id);
    node->level_min = (uint16_t)low;
    node->level_max = (uint16_t)high;
    node->low_space = json_is_true(json_object_get(item, "low_space"));
    const char *absence = json_string_value(json_object_get(item, "absence"));
    for (enum map_node_absence each = MAP_NODE_DEAD; absence != NULL && each <= MAP_NODE_RETURNED; each++)
        if (strcmp(absence, map_absence_name(each)) == 0)
            node->absence = each;
    return optional_number(reading, item, "a node", "capacity_bytes", &node->capacity_bytes);
}

static enum sluice_status read_node_labels(const struct map__reading *reading, const json_t *item,
                                           struct map_node *node)
{
    char error[LABEL_ERROR_BYTES] = "expected a string";
    const json_t *role = json_object_get(item, "role"), *labels = json_object_get(item, "labels");
    node->compute = role != NULL;
    if (role != NULL && (!json_is_string(role) || strcmp(json_string_value(role), map_role_name(true)) != 0))
        return map__refuse(reading, "cluster map: node %u has a role that is not known here", node->id);
    if (labels != NULL && (!json_is_string(labels) || !labels_add(node->labels, json_string_value(labels), error)))
        return map__refuse(reading, "cluster map: the labels of node %u: %s", node->id, error);
    return SLUICE_OK;
}

static enum sluice_status read_node(const struct map__reading *reading, const json_t *item, struct map_node *node)
{
    uint64_t id = 0;
    const json_t *addresses = NULL;
    enum sluice_status status = map__number_of(reading, item, "a node", "id", 1, UINT16_MAX, &id);
    if (status == SLUICE_OK)
        status = map__number_of(reading, item, "a node", "incarnation", 0, UINT64_MAX, &node->incarnation);
    if (status == SLUICE_OK)
        status = map__array_of(reading, item, "a node", "addresses", MAP__ITEMS_MAX, sizeof(char *), &node->addresses,
                               &addresses);
    if (status != SLUICE_OK)
        return status;
    node->id = (uint16_t)id;
    status = read_node_state(reading, item, node);
    if (status == SLUICE_OK)
        status = read_node_labels(reading, item, node);
    if (status != SLUICE_OK)
        return status;
    for (size_t i = 0; i < json_array_size(addresses); i++) {
        const json_t *text = json_array_get(addresses, i);
        if (!json_is_string(text) || json_string_length(text) == 0 || json_string_length(text) > ADDRESS_BYTES_MAX)
            return map__refuse(reading, "cluster map: node %u has an address that is not a string of 1 to %u bytes",
                               node->id, ADDRESS_BYTES_MAX);
        node->addresses[i] = strdup(json_string_value(text));
        if (node->addresses[i] == NULL)
            return map__no_memory(reading);
        node->address_count++;
    }
    return SLUICE_OK;
}

static enum sluice_status read_nodes(const struct map__reading *reading, const json_t *document)
{
    struct map *map = reading->map;
    const json_t *array = NULL;
    enum sluice_status status =
        map__array_of(reading, document, "it", "nodes", NODES_MAX, sizeof(*map->nodes), &map->nodes, &array);
    for (size_t i = 0; status == SLUICE_OK && i < json_array_size(array); i++) {
        map->node_count = i + 1;
        status = read_node(reading, json_array_get(array, i), &map->nodes[i]);
        for (size_t k = 0; status == SLUICE_OK && k < i; k++)
            if (map->nodes[k].id == map->nodes[i].id)
                status = map__refuse(reading, "cluster map: node %u appears twice", map->nodes[i].id);
    }
    return status;
}

static bool read_kind(const char *text, enum map_pool_kind *out)
{
    for (int kind = MAP_POOL_PERSISTENT; kind <= MAP_POOL_TRIGGER; kind++)
        if (text != NULL && strcmp(text, map_pool_kind_name((enum map_pool_kind)kind)) == 0) {
            *out = (enum map_pool_kind)kind;
            return true;
        }
    return false;
}

static bool read_state(const char *text, enum map_pool_state *out)
{
    for (int state = MAP_POOL_LIVE; state <= MAP_POOL_DELETING; state++)
        if (text != NULL && strcmp(text, map_pool_state_name((enum map_pool_state)state)) == 0) {
            *out = (enum map_pool_state)state;
            return true;
        }
    return false;
}

static enum sluice_status read_pool_shards(const struct map__reading *reading, const json_t *item,
                                           struct map_pool *pool)
{
    const json_t *array = NULL;
    enum sluice_status status =
        map__array_of(reading, item, "a pool", "shards", MAP__ITEMS_MAX, sizeof(*pool->shards), &pool->shards, &array);
    if (status != SLUICE_OK)
        return status;
    if (json_array_size(array) == 0)
        return map__refuse(reading, "cluster map: pool \"%.64s\" has no shard", pool->prefix);
    for (size_t i = 0; i < json_array_size(array); i++) {
        uint64_t id = 0;
        if (!map__read_number(json_array_get(array, i), &id) || id == 0 || id > UINT32_MAX)
            return map__refuse(reading, "cluster map: pool \"%.64s\" names a shard that is not a number", pool->prefix);
        pool->shards[pool->shard_count++] = (uint32_t)id;
    }
    return SLUICE_OK;
}

bool map_pool_takes(const struct map_pool *pool, unsigned codec)
{
    if (codec == WIRE_CODEC_LAMBDA)
        return pool->delta_lambda != NULL;
    return pool->delta_codecs == 0 || (pool->delta_codecs & 1u << codec) != 0;
}

static enum sluice_status read_deltas(const struct map__reading *reading, const json_t *deltas, struct map_pool *pool)
{
    uint64_t chain = 0;
    const json_t *codecs = json_object_get(deltas, "codecs"), *name;
    size_t i;
    pool->delta_codecs = codecs != NULL;
    /* A codec of a later release is one that this one offers nobody. */
    json_array_foreach(codecs, i, name) if (json_is_string(name)) pool->delta_codecs |=
        1u << wire_codec_named(json_string_value(name));
    enum sluice_status status = optional_number(reading, deltas, "deltas", "chain", &chain);
    pool->delta_chain = (uint32_t)(chain < WIRE_CHAIN_MAX ? chain : WIRE_CHAIN_MAX);
    if (status == SLUICE_OK && json_object_get(deltas, "lambda") != NULL)
        status = map__text_of(reading, deltas, "deltas", "lambda", MAP__NAME_BYTES_MAX, &pool->delta_lambda);
    return status;
}

static enum sluice_status read_option(const struct map__reading *reading, const json_t *item,
                                      const struct pool_option *option, struct map_pool *pool)
{
    const json_t *holder = option->group != NULL ? json_object_get(item, option->group) : item;
    enum sluice_status status = SLUICE_OK;
    uint64_t value = 0;
    uint32_t unit_ns = 0;
    if (option->kind != POOL_TIME_UNIT)
        status =
            optional_number(reading, holder, option->group != NULL ? option->group : "a pool", option->name, &value);
    else if (time_unit_read(json_object_get(holder, option->name), &unit_ns))
        value = unit_ns;
    else
        status = map__refuse(reading, "cluster map: a pool's %s must be " TIME_UNIT_NAMES, option->name);
    pool_option_set(option, pool, value);
    return status;
}

static enum sluice_status read_policy(const struct map__reading *reading, const json_t *item, struct map_pool *pool)
{
    uint64_t replicas = 0;
    const json_t *affinity = json_object_get(item, "affinity");
    if (!read_kind(json_string_value(json_object_get(item, "kind")), &pool->kind) ||
        !read_state(json_string_value(json_object_get(item, "state")), &pool->state))
        return map__refuse(reading, "cluster map: pool \"%.64s\" has a kind or a state that is not known here",
                           pool->prefix);
    enum sluice_status status = map__number_of(reading, item, "a pool", "replicas", 1, MAP_REPLICAS_MAX, &replicas);
    pool->replicas = (uint32_t)replicas;
    pool->former_replicas = (uint8_t)json_integer_value(json_object_get(item, "former_replicas"));
    if (status == SLUICE_OK && affinity != NULL && !json_is_null(affinity))
        status = map__text_of(reading, item, "a pool", "affinity", WIRE_KEY_BYTES_MAX, &pool->affinity);
    for (const struct pool_option *option = pool_options; status == SLUICE_OK && option->name != NULL; option++)
        if (pool_option_is_number(option))
            status = read_option(reading, item, option, pool);
    if (status == SLUICE_OK)
        status = map__read_sources(reading, item, &pool->sources);
    if (status == SLUICE_OK)
        status = read_deltas(reading, json_object_get(item, "deltas"), pool);
    char error[LABEL_ERROR_BYTES];
    const json_t *selector = json_object_get(item, "selector");
    if (status == SLUICE_OK && selector != NULL && !selector_read(selector, pool->selector, error))
        status = map__refuse(reading, "cluster map: a pool's selector: %s", error);
    return status;
}

static int compare_pools(const void *left, const void *right)
{
    return strcmp(((const struct map_pool *)left)->prefix, ((const struct map_pool *)right)->prefix);
}

static enum sluice_status read_pools(const struct map__reading *reading, const json_t *document)
{
    struct map *map = reading->map;
    const json_t *array = NULL;
    enum sluice_status status =
        map__array_of(reading, document, "it", "pools", MAP__ITEMS_MAX, sizeof(*map->pools), &map->pools, &array);
    for (size_t i = 0; status == SLUICE_OK && i < json_array_size(array); i++) {
        struct map_pool *pool = &map->pools[i];
        const json_t *item = json_array_get(array, i);
        map->pool_count = i + 1;
        status = map__text_of(reading, item, "a pool", "prefix", WIRE_KEY_BYTES_MAX, &pool->prefix);
        if (status == SLUICE_OK && !map__prefix_good(pool->prefix))
            status = map__refuse(reading, "cluster map: \"%.64s\" is not a prefix for a pool", pool->prefix);
        if (status == SLUICE_OK)
            status = read_policy(reading, item, pool);
        if (status == SLUICE_OK)
            status = read_pool_shards(reading, item, pool);
        if (status == SLUICE_OK)
            status = map__read_pool_history(reading, item, pool);
        if (status == SLUICE_OK)
            status = map__read_shared_pools(reading, item, pool);
    }
    if (status != SLUICE_OK)
        return status;
    qsort(map->pools, map->pool_count, sizeof(*map->pools), compare_pools);
    for (size_t i = 1; i < map->pool_count; i++)
        if (compare_pools(&map->pools[i - 1], &map->pools[i]) == 0)
            return map__refuse(reading, "cluster map: pool \"%.64s\" appears twice", map->pools[i].prefix);
    return SLUICE_OK;
}

static enum sluice_status read_replica(const struct map__reading *reading, const json_t *entry,
                                       const struct map_shard *shard, struct map_replica *replica)
{
    uint64_t node = 0;
    enum sluice_status status = map__number_of(reading, entry, "a replica", "node", 1, UINT16_MAX, &node);
    if (status == SLUICE_OK)
        status = map__number_of(reading, entry, "a replica", "incarnation", 0, UINT64_MAX, &replica->incarnation);
    if (status != SLUICE_OK)
        return status;
    if (map_node_find(reading->map, (uint16_t)node) == NULL)
        return map__refuse(reading, "cluster map: shard %u has a replica on node %u, which is not there", shard->id,
                           (unsigned)node);
    if (map_replica_find(shard, (uint16_t)node) != NULL)
        return map__refuse(reading, "cluster map: shard %u has two replicas on node %u", shard->id, (unsigned)node);
    replica->node = (uint16_t)node;
    status = optional_number(reading, entry, "a replica", "reserved_bytes", &replica->reserved_bytes);
    return status != SLUICE_OK ? status : optional_number(reading, entry, "a replica", "since", &replica->since);
}

static enum sluice_status read_founders(const struct map__reading *reading, const json_t *item, struct map_shard *shard)
{
    size_t i;
    const json_t *array = json_object_get(item, "founders"), *value;
    if (array == NULL) { /* nothing has changed since */
        for (i = 0; i < shard->replica_count; i++)
            if (shard->replicas[i].node < 64)
                shard->founders |= UINT64_C(1) << shard->replicas[i].node;
        return SLUICE_OK;
    }
    json_array_foreach(array, i, value)
    {
        uint64_t node = 0;
        if (!map__read_number(value, &node) || node == 0 || node > 63)
            return map__refuse(reading, "cluster map: shard %u names an invalid initial member", shard->id);
        shard->founders |= UINT64_C(1) << node;
    }
    return SLUICE_OK;
}

static enum sluice_status read_replicas(const struct map__reading *reading, const json_t *item, struct map_shard *shard)
{
    const json_t *array = json_object_get(item, "replicas"), *leaving = json_object_get(item, "leaving");
    size_t count = json_array_size(array);
    enum sluice_status status = SLUICE_OK;
    if (!json_is_array(array) || count == 0 || count > MAP_REPLICAS_MAX)
        return map__refuse(reading, "cluster map: shard %u needs 1 to %u replicas", shard->id, MAP_REPLICAS_MAX);
    if (json_array_size(leaving) > MAP_REPLICAS_MAX)
        return map__refuse(reading, "cluster map: shard %u has more than %u replicas that leave", shard->id,
                           MAP_REPLICAS_MAX);
    for (size_t i = 0; status == SLUICE_OK && i < count; i++) {
        status = read_replica(reading, json_array_get(array, i), shard, &shard->replicas[i]);
        shard->replica_count += status == SLUICE_OK;
    }
    for (size_t i = 0; status == SLUICE_OK && i < json_array_size(leaving); i++) {
        status = read_replica(reading, json_array_get(leaving, i), shard, &shard->leaving[i]);
        shard->leaving_count += status == SLUICE_OK;
    }
    if (status == SLUICE_OK)
        status = optional_number(reading, item, "a shard", "moving", &shard->moving);
    if (status == SLUICE_OK)
        status = optional_number(reading, item, "a shard", "bytes", &shard->bytes);
    shard->busy = json_is_true(json_object_get(item, "busy"));
    shard->shrinking = json_is_true(json_object_get(item, "shrinking"));
    return status == SLUICE_OK ? read_founders(reading, item, shard) : status;
}

/* A map from before the second level does not speak of its own group: it was on all nodes. */
static enum sluice_status read_group(const struct map__reading *reading, const json_t *document)
{
    struct map *map = reading->map;
    const json_t *item = json_object_get(document, "map_group");
    map->group = (struct map_shard){.id = MAP_GROUP, .epoch = 1, .pool = SIZE_MAX};
    if (item != NULL)
        return read_replicas(reading, item, &map->group);
    for (size_t i = 0; i < map->node_count && i < MAP_REPLICAS_MAX; i++) {
        map->group.replicas[map->group.replica_count++] = (struct map_replica){.node = map->nodes[i].id};
        if (map->nodes[i].id < 64)
            map->group.founders |= UINT64_C(1) << map->nodes[i].id;
    }
    return SLUICE_OK;
}

static enum sluice_status read_shards(const struct map__reading *reading, const json_t *document)
{
    struct map *map = reading->map;
    const json_t *array = NULL;
    enum sluice_status status =
        map__array_of(reading, document, "it", "shards", MAP__ITEMS_MAX, sizeof(*map->shards), &map->shards, &array);
    for (size_t i = 0; status == SLUICE_OK && i < json_array_size(array); i++) {
        struct map_shard *shard = &map->shards[i];
        const json_t *item = json_array_get(array, i);
        uint64_t id = 0;
        status = map__number_of(reading, item, "a shard", "id", 1, (uint64_t)map->next_shard - 1, &id);
        if (status == SLUICE_OK)
            status = map__number_of(reading, item, "a shard", "epoch", 1, UINT64_MAX, &shard->epoch);
        shard->id = (uint32_t)id;
        shard->pool = SIZE_MAX;
        if (status == SLUICE_OK)
            status = read_replicas(reading, item, shard);
        map->shard_count = i + 1;
    }
    if (status != SLUICE_OK)
        return status;
    qsort(map->shards, map->shard_count, sizeof(*map->shards), map__compare_shards);
    for (size_t i = 1; i < map->shard_count; i++)
        if (map->shards[i - 1].id == map->shards[i].id)
            return map__refuse(reading, "cluster map: shard %u appears twice", map->shards[i].id);
    return SLUICE_OK;
}

/* Every shard belongs to exactly one pool, and every shard that a pool names is there. */
static enum sluice_status join_shards(const struct map__reading *reading)
{
    struct map *map = reading->map;
    for (size_t p = 0; p < map->pool_count; p++)
        for (size_t i = 0; i < map->pools[p].shard_count; i++) {
            uint32_t id = map->pools[p].shards[i];
            struct map_shard *shard = (struct map_shard *)(uintptr_t)map_shard_find(map, id);
            if (shard == NULL)
                return map__refuse(reading, "cluster map: pool \"%.64s\" names shard %u, which is not there",
                                   map->pools[p].prefix, id);
            if (shard->pool != SIZE_MAX)
                return map__refuse(reading, "cluster map: shard %u is named twice by pools", id);
            shard->pool = p;
        }
    for (size_t i = 0; i < map->shard_count; i++)
        if (map->shards[i].pool == SIZE_MAX)
            return map__refuse(reading, "cluster map: shard %u belongs to no pool", map->shards[i].id);
    return SLUICE_OK;
}

static int compare_holds(const void *left, const void *right)
{
    const struct map_hold *a = left, *b = right;
    if (a->time != b->time)
        return a->time < b->time ? -1 : 1;
    return strcmp(a->name, b->name);
}

/* Who has no holds does not speak of them. */
static enum sluice_status read_holds(const struct map__reading *reading, const json_t *document)
{
    struct map *map = reading->map;
    const json_t *array = NULL;
    if (json_object_get(document, "holds") == NULL)
        return SLUICE_OK;
    enum sluice_status status =
        map__array_of(reading, document, "it", "holds", MAP_HOLDS_MAX, sizeof(*map->holds), &map->holds, &array);
    for (size_t i = 0; status == SLUICE_OK && i < json_array_size(array); i++) {
        const json_t *item = json_array_get(array, i);
        struct map_hold *hold = &map->holds[i];
        status = map__text_of(reading, item, "a hold", "name", MAP__NAME_BYTES_MAX, &hold->name);
        if (status == SLUICE_OK && map_hold_find(map, hold->name) != NULL)
            status = map__refuse(reading, "cluster map: hold %.64s appears twice", hold->name);
        map->hold_count = i + 1;
        if (status == SLUICE_OK)
            status = map__number_of(reading, item, "a hold", "time", 1, UINT64_MAX, &hold->time);
        if (status == SLUICE_OK)
            status = map__number_of(reading, item, "a hold", "since", 0, UINT64_MAX, &hold->since);
        hold->live = json_is_true(json_object_get(item, "live"));
    }
    if (status == SLUICE_OK && map->hold_count > 1)
        qsort(map->holds, map->hold_count, sizeof(*map->holds), compare_holds);
    return status;
}

static enum sluice_status read_recovery(const struct map__reading *reading, const json_t *item)
{
    struct map_recovery *recovery = &reading->map->recovery;
    uint64_t shard = 0;
    if (item == NULL)
        return SLUICE_OK;
    enum sluice_status status =
        map__number_of(reading, item, "the recovery", "generation", 1, GENERATION_MAX, &recovery->generation);
    if (status == SLUICE_OK)
        status = map__number_of(reading, item, "the recovery", "survivors", 2, UINT64_MAX, &recovery->survivors);
    if (status == SLUICE_OK)
        status = map__number_of(reading, item, "the recovery", "shard", 1, UINT32_MAX, &shard);
    recovery->shard = (uint32_t)shard;
    return status;
}

static enum sluice_status read_document(const struct map__reading *reading, const json_t *document)
{
    uint64_t format = 0, next_shard = 0;
    if (!json_is_object(document) || !map__read_number(json_object_get(document, "format"), &format) || format == 0)
        return map__refuse(reading, "a cluster map must be a JSON object with a \"format\"");
    if (format != MAP_FORMAT) {
        snprintf(reading->error, ERROR_BYTES,
                 "the cluster map has format %llu, this program reads format %d; use a newer release",
                 (unsigned long long)format, MAP_FORMAT);
        return SLUICE_VERSION;
    }
    enum sluice_status status = map__number_of(reading, document, "it", "epoch", 0, UINT64_MAX, &reading->map->epoch);
    if (status == SLUICE_OK)
        status = map__number_of(reading, document, "it", "next_shard", 1, UINT32_MAX, &next_shard);
    reading->map->next_shard = (uint32_t)next_shard;
    uint64_t level = 0;
    if (status == SLUICE_OK)
        status = optional_number(reading, document, "it", "level", &level);
    reading->map->level = level == 0 ? 1 : level > UINT32_MAX ? UINT32_MAX : (uint32_t)level;
    reading->map->heals_by_default = json_is_true(json_object_get(document, "heals_by_default"));
    reading->map->balancing = json_is_true(json_object_get(document, "balancing"));
    if (status == SLUICE_OK)
        status = optional_number(reading, document, "it", "loosened_known_ns", &reading->map->loosened_known_ns);
    if (status == SLUICE_OK)
        status = read_unsubscribed(reading, document);
    if (status == SLUICE_OK)
        status = read_cluster(reading, document);
    if (status == SLUICE_OK)
        status = read_nodes(reading, document);
    if (status == SLUICE_OK)
        status = read_group(reading, document);
    if (status == SLUICE_OK)
        status = read_pools(reading, document);
    if (status == SLUICE_OK)
        status = read_shards(reading, document);
    if (status == SLUICE_OK)
        status = join_shards(reading);
    if (status == SLUICE_OK)
        status = map__read_lambdas(reading, document);
    if (status == SLUICE_OK)
        status = read_holds(reading, document);
    if (status == SLUICE_OK)
        status = map__read_graphs(reading, document);
    if (status == SLUICE_OK)
        status = map__read_keys(reading, document);
    if (status == SLUICE_OK)
        status = map__read_quotas(reading, document);
    if (status == SLUICE_OK)
        status = map__read_mirrors(reading, document);
    if (status == SLUICE_OK)
        status = map__read_history(reading, document);
    if (status == SLUICE_OK)
        status = map__read_image(reading, document);
    if (status == SLUICE_OK)
        status = read_recovery(reading, json_object_get(document, "recovery"));
    return status;
}

enum sluice_status map_parse(const char *json, size_t size, struct map **out, char *error)
{
    json_error_t where;
    struct map__reading reading = {.error = error};
    json_t *document = json_loadb(json, size, JSON_REJECT_DUPLICATES, &where);
    if (document == NULL && json_error_code(&where) == json_error_out_of_memory)
        return map__no_memory(&reading);
    if (document == NULL)
        return map__refuse(&reading, "a cluster map must be JSON: %s at line %d, column %d", where.text, where.line,
                           where.column);
    enum sluice_status status = SLUICE_OK;
    reading.map = calloc(1, sizeof(*reading.map));
    if (reading.map == NULL)
        status = map__no_memory(&reading);
    else
        status = read_document(&reading, document);
    json_decref(document);
    if (status != SLUICE_OK) {
        map_destroy(reading.map);
        return status;
    }
    *out = reading.map;
    return SLUICE_OK;
}
