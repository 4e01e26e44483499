/* Which conventions a stored lambda has. The map records them from level 7 on; below it, they follow from the level. */
#ifndef PROTOCOL_LAMBDA_CONVENTIONS_H
#define PROTOCOL_LAMBDA_CONVENTIONS_H

#include "protocol/map/map.h"

#define LAMBDA_CONVENTIONS_LEVEL 7U

/* Level 1 is that of a new cluster, until all of its initial members have started. */
static inline bool lambda_conventions_implied(uint32_t level)
{
    return level > 1 && level <= 5;
}

static inline enum lambda_conventions lambda_conventions_of(const struct map *map, const struct map_lambda *lambda)
{
    return lambda_conventions_implied(map->level) ? LAMBDA_CONVENTIONS_LEVEL_5 : lambda->options.conventions;
}

/* As in struct sluice_host. */
static inline uint32_t lambda_conventions_level(enum lambda_conventions conventions)
{
    return conventions == LAMBDA_CONVENTIONS_LEVEL_5 ? 5 : 6;
}

#endif
