/* While a shard loses replicas for good, its leader reads all of its own entries before it removes a voter. That
 * repairs the corrupt ones while their other copies still exist. A leader never removes itself, so the last one to do
 * this is a replica that stays. */
#ifndef SHARD_SHRINK_H
#define SHARD_SHRINK_H

#include "core/base/metrics/activity.h"
#include "core/shard/host.h"

struct replica;

/* With every map, beside host_group_want. */
void host_group_shrinking(struct host *self, uint32_t group, bool shrinking);

/* ---- Within core/shard ---- */

struct shrink {
    bool wanted, running;
    uint16_t awaited;        /* a silent voter that may have the only good copy of `next`; 0: none */
    uint64_t ballot, moving; /* the leadership and the move that the check is for */
    uint64_t next, end;      /* revisions */
    uint64_t due_ns;
    struct versions_fetch *fetch;
    /* For scrub/survivor.c */
    uint64_t round;            /* of verifying the tables, which must end first */
    enum sluice_status result; /* of its last job, until the check takes it */
};

/* May the leader propose these voters? If not, the check is running. */
bool shrink__permits(struct replica *self, uint64_t voters);
/* These two are for a check that is running. */
void shrink__pump(struct replica *self, uint64_t now);
uint64_t shrink__next_ns(const struct replica *self);
void shrink__sample(const struct replica *self, struct activities *out);

#endif
