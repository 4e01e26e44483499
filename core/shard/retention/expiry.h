/* Expiry: a shard's leader deletes the objects that are older than the pool's TTL, and the oldest ones while the shard
 * holds more than its size limit. */
#ifndef SHARD_EXPIRY_H
#define SHARD_EXPIRY_H

#include "core/base/metrics/activity.h"
#include "core/shard/host__.h"

/* Only the leader's memory has this: a new leader starts again at the oldest entry. */
struct expiry {
    uint64_t scopes;            /* whose keys the limits are for; 0: the shard has only scope 0 */
    uint64_t ttl_ns, max_bytes; /* 0: no limit */
    uint64_t due_ns;            /* monotonic: the next step */
    uint64_t stepped_ns;        /* monotonic: the last one */
    uint64_t ballot;            /* under which the rest holds */
    /* Every version before this place in the log is superseded, or its delete is proposed. */
    uint64_t revision;
    uint32_t operation;
    uint64_t time;                /* of the entry at that place, if it holds an object; 0: not known */
    uint64_t spared;              /* the size limit spared that object when this revision was applied; 0: it did not */
    uint32_t proposed;            /* commands that are not applied yet */
    struct versions_fetch *fetch; /* the entry that is being read from disk */
    struct versions_fetch *count_fetch; /* the same for counting the objects */
    struct index_walk *walk;            /* of the latest versions, while only the disk has the place; else NULL */
    uint64_t walk_scopes;
    enum sluice_status stopped; /* why the last step left work; OK: it left none */
};

void expiry__set(struct expiry *self, uint64_t ttl_ns, uint64_t max_bytes);
void expiry__deinit(struct expiry *self);
void expiry__applied(struct expiry *self, struct replica *replica, const struct entry *entry);
/* Takes a bounded step if one is due. `current`: no earlier leader has known a later cluster map than the limits'. */
void expiry__turn(struct expiry *self, struct replica *replica, bool current, uint64_t now);
void expiry__sample(const struct expiry *self, const struct replica *replica, struct activities *out);

#endif
