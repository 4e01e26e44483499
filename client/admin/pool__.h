/* What a preview shares with the calls on pools. */
#ifndef CLIENT_POOL_INTERNAL_H
#define CLIENT_POOL_INTERNAL_H

#include <jansson.h>

#include "protocol/map/map.h"

/* A pool or a shared pool as users see it. NULL: there is none, or no memory. */
json_t *pool__document(const struct map *map, const char *prefix);
/* Rewrites a user's policy as a change of the map takes it. */
void pool__normalize(json_t *policy);

#endif
