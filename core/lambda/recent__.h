/* What a lambda has done on this node in the last half minute, and what its events wait for now.
 * protocol/lambda/graph/health.c draws the conclusions. All functions need host->lock. */
#ifndef LAMBDA_RECENT_INTERNAL_H
#define LAMBDA_RECENT_INTERNAL_H

#include "core/base/clock.h"

#define LAMBDA__PERIOD_NS (5 * NS_PER_S)
#define LAMBDA__PERIODS   7U /* the last one is in progress */

struct json_t;
struct lambda__slot;

struct lambda__totals {
    uint64_t runs, failures, parked, skipped, finished;
    uint64_t busy_ns;
    uint64_t results, age_ns; /* finished live events, and the sum of their ages */
};

struct lambda__recent {
    uint64_t version;                            /* of the lambda; a new one starts a new window */
    uint64_t finished, busy_ns, results, age_ns; /* the totals that the slot's statistics lack */
    struct lambda__period {
        uint64_t start_ns; /* monotonic; 0: unused */
        uint64_t age_ns_max;
        struct lambda__totals before;
    } periods[LAMBDA__PERIODS]; /* newest first */
};

/* With the runs in progress up to `now`. */
struct lambda__totals lambda__recent_totals(const struct lambda__slot *slot, uint64_t now);
/* Starts the periods that are due. Changes of the totals count for the period of the last call. */
void lambda__recent_advance(struct lambda__slot *slot, uint64_t now);
struct json_t *lambda__recent_json(struct lambda__slot *slot);

#endif
