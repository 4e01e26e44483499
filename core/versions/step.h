/* A step is a series of one shard's reads that does not wait for the disk. Any read in it returns AGAIN if its bytes
 * are in no cache, and a thread then fetches them. The caller repeats the step later, from that read on or from its
 * start. What the step has had fetched stays in memory until it completes, so it advances however small the caches are.
 *
 * Steps do not nest. Reactor. */
#ifndef VERSIONS_STEP_H
#define VERSIONS_STEP_H

#include "core/versions/versions.h"

/* Has a read been deferred since the step began? For callers that take other errors as a conservative result. */
bool versions_deferred(const struct versions *self);

/* False: the last attempt's fetches are still under way, and no step has begun. store_fd rings when one is done. */
static inline bool versions_step_begin(struct versions *self, const struct versions_fetch *fetch)
{
    if (fetch != NULL && !versions_fetch_done(fetch))
        return false;
    versions_read_as(self, &versions_patient);
    return true;
}

/* False: the step must be repeated, and `*fetch` holds what it waits for. */
static inline bool versions_step_end(struct versions *self, struct versions_fetch **fetch)
{
    const bool complete = !versions_deferred(self);
    versions_read_as(self, NULL);
    if (!complete || *fetch != NULL)
        versions_await(self, fetch, complete);
    return complete;
}

/* In a step: brings the key's latest version into memory, without its value. Reads before this call do not affect it,
 * so one step can have many keys fetched at once. False: it is being fetched. */
bool versions_load_key(struct versions *self, struct slice key);

/* How many of this thread's reads have met a corrupt table. */
uint64_t versions_corrupt_reads(void);

#endif
