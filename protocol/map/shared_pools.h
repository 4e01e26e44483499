/* A shared pool is a prefix with its own retention or lateness whose keys stay in the shards of the enclosing pool, its
 * host. The map lists it inside the host, so routing does not see it, and neither do clients of earlier releases. */
#ifndef PROTOCOL_SHARED_POOLS_H
#define PROTOCOL_SHARED_POOLS_H

#include "protocol/map/map.h"

#define SHARED_POOLS_LEVEL      6U
#define SHARED_POOLS_MAX        60U /* in one host, including the removed ones */
#define SHARED_PREFIX_BYTES_MAX 1022U
/* In a policy and in a pool's document: true for a shared pool. */
#define SHARED_MEMBER "shared"
/* In a change of a pool: its author knows of shared pools. */
#define SHARED_KNOWN "knows_shared"

struct map_limits {
    uint64_t count, age_ns, bytes, ttl_ns, max_bytes; /* 0: no limit */
};

struct map_shared_pool {
    char *prefix;
    struct map_limits limits;
    bool removed;           /* the shards still have to know what its limits removed */
    uint64_t lateness_ns;   /* 0: it has the timing of the pool around it; see timing.h */
    struct json_t *sources; /* NULL: none of its own */
};

struct map_limits map_pool_limits(const struct map_pool *pool);
/* The age of history, which defaults to the TTL. */
static inline uint64_t map_limits_age(const struct map_limits *self)
{
    return self->age_ns != 0 ? self->age_ns : self->ttl_ns;
}
/* Is one of its limits lower than the other's, or one that the other lacks? */
bool map_limits_stricter(const struct map_limits *self, const struct map_limits *other);
/* The "retention" of a policy, without the limits that are 0. NULL: no memory. */
struct json_t *map_limits_json(const struct map_limits *self);

/* The host's entry for this prefix, even a removed one. */
struct map_shared_pool *map_shared_entry(const struct map_pool *host, const char *prefix);
/* These two ignore removed pools: the one with this prefix, and the innermost one that encloses it. */
struct map_shared_pool *map_shared_find(const struct map *self, const char *prefix);
const struct map_shared_pool *map_shared_around(const struct map_pool *host, const char *prefix);
/* The limits that apply to a key of the host. */
struct map_limits map_key_limits(const struct map_pool *host, const char *key, size_t size);
/* As in the map's document: {"prefix", "retention", "removed"}, and its own "lateness" and "sources".
 * NULL: no memory. */
struct json_t *map_shared_json(const struct map_shared_pool *self);

#endif
