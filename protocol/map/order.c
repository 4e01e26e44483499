/* In which order a lambda is given its events. */
#include <stdio.h>
#include <string.h>

#include "protocol/map/map.h"
#include "protocol/text/fnv.h"

const char *map_lambda_order(const struct map_lambda *self)
{
    return self->order == NULL ? "key" : self->order;
}

void map_cursor_name(const char *lambda, uint64_t from_ns, uint64_t registered_ns,
                     char out[MAP_LAMBDA_NAME_BYTES_MAX + 1])
{
    const unsigned long long hash = fnv1a(FNV_BASIS, lambda, strlen(lambda));
    if (from_ns == 0)
        snprintf(out, MAP_LAMBDA_NAME_BYTES_MAX + 1, "%s", lambda);
    else
        snprintf(out, MAP_LAMBDA_NAME_BYTES_MAX + 1, "@%016llx%016llx", hash, (unsigned long long)registered_ns);
}

enum sluice_status map_option_admit(const struct map *self, const char *name, char *words, size_t size)
{
    if (name == NULL || self->level >= lambda_option_level(name))
        return SLUICE_OK;
    snprintf(words, size, "%s needs cluster level %u, but the cluster works at level %u; upgrade all nodes first", name,
             lambda_option_level(name), self->level);
    return SLUICE_UNPROCESSABLE;
}

enum sluice_status map_order_admit(const struct map *self, const char *order, char *words, size_t size)
{
    if (strcmp(order, "key") == 0)
        return SLUICE_OK;
    if (strcmp(order, "latest") == 0)
        return map_option_admit(self, "the order \"latest\"", words, size);
    if (strcmp(order, "shard") != 0 && strcmp(order, "free") != 0)
        snprintf(words, size,
                 "there is no order \"%.32s\" of events; the orders are \"latest\", \"key\", \"shard\" and \"free\"",
                 order);
    else if (self->level < MAP_LEVEL_ORDER)
        snprintf(words, size, "the order \"%s\" needs a higher cluster level; upgrade all nodes, or use \"key\"",
                 order);
    else
        return SLUICE_OK;
    return SLUICE_UNPROCESSABLE;
}
