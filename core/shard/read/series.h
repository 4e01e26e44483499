/* Scans a key's values for aggregates and columns, one short slice for each request: see protocol/series/series.h. */
#ifndef SHARD_READ_SERIES_H
#define SHARD_READ_SERIES_H

#include "core/shard/replication/repair.h"
#include "protocol/query/query.h"

struct series_slice {
    struct bytes body; /* of the reply; the caller frees it */
    bool more;
    uint64_t corrupt;            /* with CORRUPT: the revision to repair; 0: the index is corrupt */
    char error[LOST_TEXT_BYTES]; /* not empty: the failure is final, and this is its message */
};

/* In a step. `out` is zeroed. AGAIN comes with a body if the slice has advanced. */
enum sluice_status series__scan(struct replica *replica, const struct query *query,
                                struct series_slice *out) SLUICE_MUST_CHECK;

#endif
