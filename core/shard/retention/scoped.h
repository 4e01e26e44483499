/* The limits of a shard whose pool shares it with others (protocol/map/shared_pools.h). Each of those pools is a scope
 * of the shard. The scope of a removed one has the limits of the enclosing pool, and counts toward its size. */
#ifndef SHARD_SCOPED_H
#define SHARD_SCOPED_H

#include "core/shard/host__.h"
#include "core/shard/machine/machine_scopes.h"
#include "core/shard/retention/expiry.h"
#include "protocol/map/map.h"

/* Zeroed at first. */
struct scoped {
    struct scoped_item *items; /* by scope */
    uint32_t count;            /* 0: the shard has only scope 0 */
    bool incomplete;           /* a pool lacks its scope, so the enclosing pool's limits would reach its keys */
    struct map_pool pool;      /* only its limits, its shard count and its shared pools */
    bool outdated;             /* the items are from before that */
    uint64_t ballot;           /* under which the sizes were counted */
    uint64_t count_ns;         /* monotonic: the next step of counting */
    struct versions_fetch *fetch;
};

/* What decides a scope's next cutoffs. */
struct scope_limits {
    uint64_t count, age_ns; /* 0: no limit */
    uint64_t size_time;     /* history before this time exceeds the limits in bytes */
    struct machine_pending pending;
};

/* False: no memory, and nothing has changed. */
bool scoped__set(struct scoped *self, const struct map_pool *pool);
/* Follows the map and the shard's scopes. True: limits have changed. */
bool scoped__follow(struct scoped *self, struct replica *replica);
void scoped__deinit(struct scoped *self);

/* The leader proposes the scopes that are missing, or a scope's next rules. */
void scoped__propose_missing(const struct scoped *self, struct replica *replica);
void scoped__propose(struct replica *replica, uint32_t scope, const struct wire_retain_rule *rules, uint32_t count);
struct scope_limits scoped__limits(const struct scoped *self, const struct replica *replica, uint32_t scope);
/* The scope whose limits apply to the key. */
uint32_t scoped__owner(const struct scoped *self, const struct replica *replica, struct slice key);
/* An owner's limits in bytes, and how much of them is used. */
struct scope_size {
    uint64_t bytes, max_bytes; /* 0: no limit */
    uint64_t live, history;
    uint64_t since; /* the commit timestamp of the oldest history */
    bool counting;  /* only the limits are known yet */
};
struct scope_size scoped__size(const struct scoped *self, const struct replica *replica, uint32_t owner);
/* No scope has history that was superseded before this time. */
uint64_t scoped__dropped_before(const struct replica *replica);

/* As the functions of expiry.h, for each pool. */
void scoped__applied(struct scoped *self, struct replica *replica, const struct entry *entry);
void scoped__turn(struct scoped *self, struct replica *replica, bool current, uint64_t now);
void scoped__sample(const struct scoped *self, const struct replica *replica, struct activities *out);

#endif
