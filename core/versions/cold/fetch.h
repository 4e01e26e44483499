/* The threads that read for the reactor: long values, and whatever else a step (step.h) finds in no cache. Private to
 * core/versions. */
#ifndef VERSIONS_FETCH_H
#define VERSIONS_FETCH_H

#include "core/versions/cold/cold.h"
#include "core/versions/cold/nowait.h"

/* One a store. Threads start when they are needed. */
struct fetcher;
/* `done(arg)` is called by the thread after each. NULL: no memory. */
struct fetcher *fetcher_create(void (*done)(void *arg), void *arg);
/* Nothing may be held of it any more. NULL is fine. */
void fetcher_destroy(struct fetcher *self);

/* A shard's: those that are under way, or were read and are still held. Reactor. */
struct fetches {
    struct fetcher *fetcher;
    struct fetch *first;
    /* Of the step, until fetches__take. */
    const struct cold *cold;
    struct versions_fetch *awaited; /* all fetches that it has begun or used */
    bool deferred;                  /* one of them was not done */
    bool missed;                    /* see nowait_missed */
    bool waits;                     /* it is opening a table itself, so RocksDB's reads must not fail */
};

/* Begins a step on this thread, or (NULL) ends it. */
void fetches__step(struct fetches *self, const struct cold *cold);
/* What the step waits for. If it is still open, it starts afresh. */
struct versions_fetch *fetches__take(struct fetches *self);

/* The version with its value, as cold__version gives it. AGAIN: that is being read; see `awaited`. */
enum sluice_status fetches__version(struct fetches *self, const struct cold *cold, uint32_t group, struct slice key,
                                    uint64_t number, const struct cold_record *record, const char *type,
                                    struct version *out) SLUICE_MUST_CHECK;
/* The same for an entry. */
enum sluice_status fetches__entry(struct fetches *self, const struct cold *cold, uint32_t group, uint64_t revision,
                                  struct entry *out) SLUICE_MUST_CHECK;
/* What was read is not to be found again: the shard's history is another one now. */
void fetches__forget(struct fetches *self);

#endif
