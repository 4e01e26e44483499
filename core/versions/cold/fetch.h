/* Long values, and entries that hold some, which a thread of the store reads, so that the reactor, which has other keys
 * to answer for, does not wait for the disk. Private to core/versions. */
#ifndef VERSIONS_FETCH_H
#define VERSIONS_FETCH_H

#include "core/versions/cold/cold.h"

/* One a store. The thread begins with the first value that is asked for. */
struct fetcher;
/* `done(arg)` is called by the thread after each. NULL: no memory. */
struct fetcher *fetcher_create(void (*done)(void *arg), void *arg);
/* Nothing may be held of it any more. NULL is fine. */
void fetcher_destroy(struct fetcher *self);

/* A shard's: those that are under way, or were read and are still held. Reactor. */
struct fetches {
    struct fetcher *fetcher;
    struct fetch *first;
    struct versions_fetch *awaited; /* what the last AGAIN was about, until versions_awaited takes it */
    bool gathers;                   /* a value is built of several: all that it asks for is awaited together */
};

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
