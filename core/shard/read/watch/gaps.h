/* Finds out whether a range or a watch lacks versions. Private to core/shard. */
#ifndef SHARD_GAPS_H
#define SHARD_GAPS_H

#include "core/shard/host__.h"
#include "protocol/retained.h"

struct gap {
    uint64_t until;    /* versions up to this time may be missing; 0: none are */
    uint32_t flags;    /* WIRE_GAP_… */
    struct slice pool; /* the prefix of a shared pool; empty: the shard's pool */
};

/* What a reader has yet to read. */
struct gap_scope {
    struct slice prefix;
    const struct pattern *pattern; /* NULL: all keys with the prefix */
    uint64_t time, revision;       /* where it starts; the time counts if the revision is 0 */
    uint64_t ignored;              /* the set of retention scopes whose losses do not count */
};

void gaps__add(struct gap *self, uint64_t until, uint32_t flags);
/* Retention's `cutoff` has passed the start of the scope. Adds a gap, unless none of its keys has lost a version. */
void gaps__add_retention(struct gap *self, const struct replica *replica, const struct gap_scope *scope,
                         uint64_t cutoff);
/* Appends the gap's record, if there is a gap. */
enum sluice_status gaps__append(const struct gap *self, const struct replica *replica,
                                struct bytes *body) SLUICE_MUST_CHECK;
/* Is this version separated from its key's retained history, so that only a hold keeps it? */
bool gaps__only_held(struct versions *versions, const struct version *version);

#endif
