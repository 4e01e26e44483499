/* The upgrade barrier. A cluster whose map is below BARRIER_LEVEL serves only membership changes, status and recovery,
 * and its nodes ignore peers that do not support that level. All other code can therefore assume that level.
 *
 * The restore of an image closes a store behind the same barrier. */
#ifndef SLUICE_MAP_BARRIER_H
#define SLUICE_MAP_BARRIER_H

#include "protocol/map/map.h"

#define BARRIER_LEVEL      7U
#define BARRIER_RELEASE    "0.7.0" /* the first release that supports BARRIER_LEVEL */
#define BARRIER_TEXT_BYTES 512U

/* Whether an upgrade holds the barrier. A missing map says nothing, so the result is then false. */
static inline bool barrier_awaits_upgrade(const struct map *map)
{
    return map != NULL && map->level < BARRIER_LEVEL;
}

/* Whether the cluster is behind the barrier, for either reason. */
static inline bool barrier_holds(const struct map *map)
{
    return barrier_awaits_upgrade(map) || (map != NULL && map_image_closes(&map->image));
}

/* Whether a client may make the map change with this name behind the barrier. `change` may be NULL. */
bool barrier_allows_change(const char *change);

/* The error message for a map that is behind the barrier. It names the members that keep it there. */
void barrier_explain(const struct map *map, char out[BARRIER_TEXT_BYTES]);
/* The same from the document of sluice_cluster. False: that cluster is not behind the barrier. */
bool barrier_explain_status(const struct json_t *status, char out[BARRIER_TEXT_BYTES]);

#endif
