/* Versions of one key that share an event time. */
#ifndef VERSIONS_READINGS_TIES_H
#define VERSIONS_READINGS_TIES_H

#include "core/versions/versions.h"

/* Counts the retained versions that a history by event time shows at `time`, up to `limit`. Reads only the index. */
enum sluice_status versions_count_ties(struct versions *self, struct slice key, uint64_t time, uint32_t limit,
                                       uint32_t *out) SLUICE_MUST_CHECK;

/* --- Between ties.c and object_time.c --- */

void ties__forget(struct versions *self);
/* True only if the key retains an on-time version after that event time; false if the cache does not know. */
bool ties__has_later(struct versions *self, struct slice key, uint64_t latest, uint64_t time);
/* versions_count_ties without the cache. */
enum sluice_status ties__walk(struct versions *self, struct slice key, uint64_t time, uint32_t limit, uint32_t *out);
/* The key's first `limit` event times from `from` on. With `on_time`, no late version counts. */
enum sluice_status ties__times_from(struct versions *self, struct slice key, uint64_t from, bool on_time,
                                    uint32_t limit, uint64_t *times, uint32_t *count);

#endif
