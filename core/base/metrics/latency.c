#include "core/base/metrics/latency.h"

#include <stddef.h>

const uint64_t latency_bounds_ns[LATENCY_BOUNDS] = {
    10000,    25000,    50000,     100000,    250000,    500000,     1000000,    2500000,    5000000,    10000000,
    25000000, 50000000, 100000000, 250000000, 500000000, 1000000000, 2500000000, 5000000000, 10000000000};

static uint64_t load(const uint64_t *counter)
{
    return __atomic_load_n(counter, __ATOMIC_RELAXED);
}

/* With one writer, this needs no locked instruction. */
void latency_add(struct latency *self, uint64_t duration_ns)
{
    size_t bucket = 0;
    while (bucket < LATENCY_BOUNDS && duration_ns > latency_bounds_ns[bucket])
        bucket++;
    __atomic_store_n(&self->buckets[bucket], load(&self->buckets[bucket]) + 1, __ATOMIC_RELAXED);
    __atomic_store_n(&self->sum_ns, load(&self->sum_ns) + duration_ns, __ATOMIC_RELAXED);
}

struct latency latency_copy(const struct latency *self)
{
    struct latency copy = {.sum_ns = load(&self->sum_ns)};
    for (size_t i = 0; i <= LATENCY_BOUNDS; i++)
        copy.buckets[i] = load(&self->buckets[i]);
    return copy;
}
