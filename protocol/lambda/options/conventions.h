/* The mark of an outdated lambda: one that was uploaded before 0.6.0, when a Python context stored NumPy values as raw
 * bytes and took whole event times as nanoseconds. Its calls fail where that meaning differs from the present one,
 * until an upload removes the mark. Maps, backups and manifests have the mark as "conventions": "level-5". */
#ifndef PROTOCOL_LAMBDA_CONVENTIONS_H
#define PROTOCOL_LAMBDA_CONVENTIONS_H

#include "protocol/map/map.h"

#define LAMBDA_CONVENTIONS "conventions"
#define LAMBDA_CONVENTIONS_REFUSED                                                                                     \
    "conventions level-5 is no longer supported: remove the setting, store raw NumPy values with .tobytes(), and "     \
    "give event times in nanoseconds as in f\"{time}ns\""

/* The map records the mark from this level on. */
#define LAMBDA_CONVENTIONS_LEVEL 7U

/* For a map whose level rises to that. Level 1 is that of a new cluster, until all of its initial members have started.
 */
static inline enum lambda_conventions lambda_conventions_of(const struct map *map, const struct map_lambda *lambda)
{
    return map->level > 1 && map->level <= 5 ? LAMBDA_CONVENTIONS_LEVEL_5 : lambda->options.conventions;
}

/* As in struct sluice_host. */
static inline uint32_t lambda_conventions_level(enum lambda_conventions conventions)
{
    return conventions == LAMBDA_CONVENTIONS_LEVEL_5 ? 5 : 6;
}

#endif
