/* The index walks that a replica keeps between the pages of ranges. A client holds no handle: a page finds a walk by
 * its query, and reads the log or starts another walk if there is none.
 *
 * Invariant: a replica keeps a bounded number of walks, and a page reuses one only within the times that it has
 * covered. */
#ifndef SHARD_RANGE_WALKS_H
#define SHARD_RANGE_WALKS_H

#include "core/shard/host__.h"
#include "core/versions/walk/walk.h"
#include "protocol/query/query.h"

#define RANGE_WALK_STEPS_MAX 2048u /* of one page */

struct range_walk {
    struct range_walk *next;
    struct index_walk *index;
    uint64_t first;    /* the range has nothing before this revision */
    uint64_t reached;  /* the commit timestamp up to which pages have looked */
    uint64_t end_time; /* of the last entry that the walk covers */
    uint64_t used_ns;
    bool internal;
    struct query query; /* of its first page */
    char texts[];       /* of the query */
};

/* May the range have versions of this key? `internal`: it may have the store's own. */
bool range_walks__wants_key(const struct query *query, bool internal, struct slice key);
/* A backup's range also has what holds keep behind backdated versions. */
bool range_walks__backs_up(const struct query *query);
/* A walk that is at or near the start of this page, or NULL. */
struct range_walk *range_walks__find(struct replica *replica, const struct query *query, bool internal);
/* In a step, for a page that starts at `revision`. NULL: read the log. */
struct range_walk *range_walks__start(struct replica *replica, const struct query *query, bool internal,
                                      uint64_t revision);
/* Drops the walks that are idle at this time; UINT64_MAX: all. */
void range_walks__expire(struct replica *replica, uint64_t now);

#endif
