#include "protocol/map/pool_options.h"

#include <inttypes.h>
#include <string.h>

#include "protocol/map/timing.h"
#include "protocol/text/time_unit.h"

const struct pool_option *pool_option_find(const char *member)
{
    for (const struct pool_option *option = pool_options; option->name != nullptr; option++)
        if (strcmp(pool_option_member(option), member) == 0)
            return option;
    return nullptr;
}

uint64_t pool_option_get(const struct pool_option *self, const struct map_pool *pool)
{
    const void *at = (const char *)pool + self->offset;
    return self->kind == POOL_TIME_UNIT ? *(const uint32_t *)at : *(const uint64_t *)at;
}

void pool_option_set(const struct pool_option *self, struct map_pool *pool, uint64_t value)
{
    void *at = (char *)pool + self->offset;
    if (self->kind == POOL_TIME_UNIT)
        *(uint32_t *)at = (uint32_t)value;
    else
        *(uint64_t *)at = value;
}

struct pool_members pool_members(unsigned with, unsigned without)
{
    struct pool_members members = {};
    for (const struct pool_option *option = pool_options; option->name != nullptr; option++)
        if ((option->traits & with) != 0 && (option->traits & without) == 0 &&
            pool_option_find(pool_option_member(option)) == option)
            members.names[members.count++] = pool_option_member(option);
    return members;
}

static bool write_number(const struct pool_option *option, uint64_t value, json_t *document)
{
    if (value == 0 && (option->traits & POOL_ALWAYS) == 0)
        return true;
    if (option->group != nullptr && json_object_get(document, option->group) == nullptr &&
        json_object_set_new(document, option->group, json_object()) != 0)
        return false;
    json_t *text =
        option->kind == POOL_TIME_UNIT ? json_string(time_unit_name(value)) : json_sprintf("%" PRIu64, value);
    return json_object_set_new(option->group != nullptr ? json_object_get(document, option->group) : document,
                               option->name, text) == 0;
}

static bool write_option(const struct pool_option *option, const struct map_pool *pool, json_t *document)
{
    switch (option->kind) {
    case POOL_SELECTOR:
        return pool->selector[0] == '\0' ||
               json_object_set_new(document, option->name, json_string(pool->selector)) == 0;
    case POOL_SOURCES:
        return map_sources_write(pool->sources, document);
    case POOL_DELTAS:
        return (pool->delta_codecs == 0 && pool->delta_chain == 0 && pool->delta_lambda == nullptr) ||
               json_object_set_new(document, option->name, map_deltas_json(pool)) == 0;
    default:
        return !pool_option_is_number(option) || write_number(option, pool_option_get(option, pool), document);
    }
}

bool pool_options_write(const struct map_pool *pool, unsigned traits, json_t *document)
{
    for (const struct pool_option *option = pool_options; option->name != nullptr; option++)
        if ((option->traits & traits) != 0 && !write_option(option, pool, document))
            return false;
    return true;
}
