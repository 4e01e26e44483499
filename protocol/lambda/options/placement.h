/* The placement of an upload that names none. */
#ifndef PROTOCOL_LAMBDA_PLACEMENT_H
#define PROTOCOL_LAMBDA_PLACEMENT_H

#include <string.h>

#include "protocol/map/map.h"

/* A new version must not take away what a lambda from before "auto" may rely on: that a key's runs share one node. */
static inline const char *lambda_default_placement(const struct map *map, const char *name)
{
    const struct map_lambda *former = map_lambda_find(map, name);
    return former == NULL || strcmp(former->placement, "auto") == 0 ? "auto" : "leader";
}

#endif
