/* Quotas: limits on what is stored below a key prefix, and on the requests for it. They are part of the cluster map. */
#ifndef PROTOCOL_QUOTA_H
#define PROTOCOL_QUOTA_H

#include "protocol/map/map.h"

#define QUOTA_LEVEL            MAP_LEVEL_IDENTITY
#define QUOTAS_MAX             256u
#define QUOTA_PREFIX_BYTES_MAX 128u /* so that an error message can hold all of it */
#define QUOTA_UNLIMITED        UINT64_MAX
#define QUOTA_AMOUNT_MAX       (UINT64_C(1) << 53) /* every JSON reader keeps it exact */
#define QUOTA_RATE_MAX         1000000000u

/* A type of core RPC, to any node. The body is a quota's prefix, or empty for all quotas. The reply is JSON: the epoch
 * of the node's map, and what the node knows of the usage in each shard.
 * {"epoch", "quotas": [{"id", "refused_bytes", "refused_objects", "shards": [[shard, rank, bytes, objects]]}]}
 * Of several nodes' entries for a shard, the one with the highest rank is the best: see QUOTA_RANK_*. */
#define WIRE_QUOTA_USAGE 32
enum { QUOTA_RANK_PARTIAL, QUOTA_RANK_REPORTED, QUOTA_RANK_LEADER };

/* In a reply with STORAGE_FULL: the cause is a quota. An earlier libsluice would retry an unknown status. */
#define WIRE_FLAG_QUOTA (1u << 16)

enum quota_limit { QUOTA_BYTES, QUOTA_OBJECTS, QUOTA_SHARDS, QUOTA_RATE, QUOTA_LIMITS };
/* As in JSON: "bytes", "objects", "shards", "rate". */
extern const char *const quota_limit_names[QUOTA_LIMITS];

struct map_quota {
    char prefix[QUOTA_PREFIX_BYTES_MAX + 1];
    size_t prefix_size;
    uint64_t id; /* the epoch of the map that created it */
    uint64_t limits[QUOTA_LIMITS];
};

/* Why this cannot be a quota's prefix; NULL: it can. */
const char *quota_prefix_error(const char *prefix, size_t size);
/* Reads limits as users write them; one that is missing or null is QUOTA_UNLIMITED. False: `error` says why. */
bool quota_limits_read(const struct json_t *object, uint64_t limits[QUOTA_LIMITS], char *error, size_t error_size);
/* Adds the limits that are set to `object`. False: out of memory. */
bool quota_limits_write(const uint64_t limits[QUOTA_LIMITS], struct json_t *object);

struct map_quota *quota_find(const struct map *map, const char *prefix, size_t size);
/* Is `path` the quota's prefix, or below it? */
bool quota_encloses(const struct map_quota *self, const char *path, size_t size);
/* The shards of the pools at and below the quota's prefix. */
uint64_t quota_shards_used(const struct map *map, const struct map_quota *self);
/* Can the pool store keys that the quota counts? */
bool quota_counts_pool(const struct map *map, const struct map_quota *self, const struct map_pool *pool);

#endif
