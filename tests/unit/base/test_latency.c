#include <criterion/criterion.h>

#include "core/base/metrics/latency.h"

Test(latency, a_bucket_includes_its_upper_bound)
{
    struct latency latency = {0};
    uint64_t sum = 0;
    for (size_t i = 0; i < LATENCY_BOUNDS; i++) {
        latency_add(&latency, latency_bounds_ns[i]);
        latency_add(&latency, latency_bounds_ns[i] + 1);
        sum += 2 * latency_bounds_ns[i] + 1;
    }
    const struct latency copy = latency_copy(&latency);
    for (size_t i = 0; i <= LATENCY_BOUNDS; i++)
        cr_assert_eq(copy.buckets[i], i == 0 || i == LATENCY_BOUNDS ? 1 : 2);
    cr_assert_eq(copy.sum_ns, sum);
}
