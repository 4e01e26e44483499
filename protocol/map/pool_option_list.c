/* The one declaration of each pool option. A new number outside a group needs a row here, a member of struct map_pool,
 * and its description in openapi.yaml, which a test compares with this table.
 *
 * Add rows at the end, without POOL_ALWAYS: all releases must write a map's options in the same order. */
#include <stddef.h>

#include "protocol/map/pool_options.h"
#include "protocol/map/shared_pools.h"
#include "protocol/map/timing.h"

#define AT(member) .offset = offsetof(struct map_pool, member)
#define LIMIT      (POOL_RESET | POOL_OWN | POOL_DELETES)

/* clang-format off */
const struct pool_option pool_options[] = {
    {NULL, "kind", POOL_TEXT, POOL_LAYOUT,
     .flag = "kind", "KIND", POOL_STORAGE,
     "persistent (default), volatile (in memory) or trigger (events that are not stored)"},
    {NULL, "shards", POOL_COUNT, POOL_LAYOUT, .max = 1024,
     .flag = "shards", "N", POOL_STORAGE, "Number of independent logs over which keys are spread (default: 8)"},
    {NULL, "replicas", POOL_COUNT, POOL_PLACEMENT, .max = MAP_REPLICAS_MAX,
     .flag = "replicas", "N", POOL_STORAGE, "Copies of each shard (default: 3)"},
    {NULL, "affinity", POOL_TEXT, POOL_LAYOUT,
     .flag = "affinity", "REGEX", POOL_STORAGE, "Place keys with the same first capture group in the same shard"},
    {"retention", "count", POOL_NUMBER, LIMIT | POOL_ALWAYS, AT(retention_count)},
    {"retention", "age", POOL_DURATION, LIMIT | POOL_ALWAYS, AT(retention_age_ns),
     .flag = "history-age", "DURATION", POOL_RETENTION,
     "Keep a version this long after it is overwritten or deleted (default: the TTL, or forever)"},
    {"retention", "bytes", POOL_SIZE, LIMIT | POOL_ALWAYS, AT(retention_bytes)},
    {"retention", "ttl", POOL_DURATION, LIMIT, AT(ttl_ns),
     .flag = "ttl", "DURATION", POOL_RETENTION,
     "Delete each object this long after its latest write, such as 90s, 12h or 30d"},
    {"retention", "max_bytes", POOL_SIZE, LIMIT, AT(max_bytes),
     .flag = "max-bytes", "SIZE", POOL_RETENTION,
     "Delete the oldest objects while the pool holds more than this, such as 500MB or 20GiB"},
    {NULL, "lateness", POOL_DURATION, POOL_RESET | POOL_OWN | POOL_ALWAYS | POOL_SECONDS, AT(lateness_ns),
     .flag = "lateness", "DURATION", POOL_EVENT_TIME,
     "How long joins and windows wait for a reading, such as 2s; a number alone is seconds"},
    {NULL, "deltas", POOL_DELTAS, .traits = POOL_RESET},
    {NULL, "selector", POOL_SELECTOR, POOL_PLACEMENT, MAP_LEVEL_LABELS,
     .flag = "selector", "SELECTOR", POOL_STORAGE,
     "Keep the replicas on the nodes with these labels, such as disk=ssd; '' removes the selector. Changing it "
     "does not move the chunks of values over 64 MiB"},
    /* If a put dropped it by accident, later writes would be misread. */
    {NULL, "event_time_unit", POOL_TIME_UNIT, POOL_STICKY, MAP_LEVEL_IDENTITY, AT(event_time_unit_ns),
     .flag = "event-time-unit", "s|ms|us|ns", POOL_EVENT_TIME,
     "Unit of event times that are whole numbers without one. '' removes it"},
    {"backlog", "age", POOL_DURATION, POOL_RESET, MAP_LEVEL_BACKLOG, AT(backlog.age_ns),
     .flag = "backlog-age", "DURATION", POOL_RETENTION,
     "How long retention waits for the waiting and parked events of lambdas (default: 1h)"},
    {"backlog", "bytes", POOL_SIZE, POOL_RESET, AT(backlog.bytes),
     .flag = "backlog-bytes", "SIZE", POOL_RETENTION,
     "How much history it keeps for them (default: 1GiB for each shard)"},
    {NULL, "sources", POOL_SOURCES, POOL_RESET | POOL_OWN, TIMING_LEVEL,
     .flag = "sources", "NAME,...", POOL_EVENT_TIME,
     "All writers of the pool, such as bridges/barn or a camera's key. An event time is final once they have reported "
     "it, and the lateness only limits the wait. '' removes them"},
    {NULL, "shared", POOL_BOOLEAN, .level = SHARED_POOLS_LEVEL},
    {},
};
/* clang-format on */
static_assert(sizeof(pool_options) / sizeof(pool_options[0]) <= POOL_OPTIONS_MAX);
