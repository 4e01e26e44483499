/* Lets an index walk with bounds find all of a key's late versions, also those that do not count. Private to
 * core/versions. */
#ifndef VERSIONS_COLD_LATE_H
#define VERSIONS_COLD_LATE_H

#include "core/versions/cold/cold.h"

/* All zero at first. */
struct late_search {
    uint64_t time, number; /* of the next record; number 0: start at the upper bound */
    bool in_delayed, done;
};
/* A bounded part of the search for a key's late and delayed versions between two event times, inclusive. After an
 * error, `visit` may get some numbers again. */
enum sluice_status late_search_step(struct late_search *self, const struct cold *cold, uint32_t group, struct slice key,
                                    const struct versions_timeline *span, void (*visit)(void *arg, uint64_t number),
                                    void *arg) SLUICE_MUST_CHECK;

#endif
