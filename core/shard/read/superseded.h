/* How histories, ranges and series treat superseded readings. See docs/design/imports.md. */
#ifndef SHARD_SUPERSEDED_H
#define SHARD_SUPERSEDED_H

#include "core/shard/host__.h"
#include "core/versions/readings/corrections.h"
#include "protocol/query/query.h"

/* The commit timestamp after which the query ignores corrections. */
uint64_t superseded__known(const struct query *query);
/* The corrections that a history or a series of one key sees. */
enum sluice_status superseded__open(const struct replica *replica, const struct query *query,
                                    struct corrections **out) SLUICE_MUST_CHECK;

/* Is it a late version that was imported again? A walk by event time leaves those out by itself. */
static inline enum sluice_status superseded__check_late(const struct replica *replica, const struct query *query,
                                                        const struct version *version, bool *out)
{
    *out = false;
    return (version->flags & VERSION_LATE) == 0 || query->by_event_time
               ? SLUICE_OK
               : versions_imported_again(replica->versions, version, superseded__known(query), out);
}

/* For a range. `*keys` is NULL at first, and keeps the corrections of the page's keys. */
struct corrected_key;
void superseded__release(struct corrected_key *keys);
enum sluice_status superseded__check(struct corrected_key **keys, const struct replica *replica,
                                     const struct query *query, const struct version *version,
                                     bool *out) SLUICE_MUST_CHECK;

#endif
