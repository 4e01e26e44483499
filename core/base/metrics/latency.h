/* A histogram of durations with the few fixed buckets that a metric needs. One thread adds, and any thread may copy. */
#ifndef BASE_LATENCY_H
#define BASE_LATENCY_H

#include <stdint.h>

#define LATENCY_BOUNDS 19u

/* Upper bounds, inclusive, from 10 us to 10 s. */
extern const uint64_t latency_bounds_ns[LATENCY_BOUNDS];

/* Zero-initialise it. */
struct latency {
    uint64_t buckets[LATENCY_BOUNDS + 1]; /* not cumulative; the last one has no bound */
    uint64_t sum_ns;
};

void latency_add(struct latency *self, uint64_t duration_ns);
/* The sum may differ from the buckets by the durations that are added meanwhile. */
struct latency latency_copy(const struct latency *self);

#endif
