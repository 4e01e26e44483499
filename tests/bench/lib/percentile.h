/* The percentiles that the benchmarks report. */
#ifndef TESTS_BENCH_LIB_PERCENTILE_H
#define TESTS_BENCH_LIB_PERCENTILE_H

#include <stdlib.h>

static inline int percentile_compare(const void *a, const void *b)
{
    double left = *(const double *)a, right = *(const double *)b;
    return (left > right) - (left < right);
}

/* Leaves the samples sorted, and interpolates between the two nearest. `share` is 0 to 1. No samples give 0. */
static inline double percentile(double *samples, size_t count, double share)
{
    if (count == 0)
        return 0;
    /* Callers ask for several percentiles of millions of samples, which are sorted only once. */
    size_t sorted = 1;
    while (sorted < count && samples[sorted - 1] <= samples[sorted])
        sorted++;
    if (sorted < count)
        qsort(samples, count, sizeof(*samples), percentile_compare);
    double rank = (double)(count - 1) * share;
    size_t below = (size_t)rank, above = below + 1 < count ? below + 1 : below;
    return samples[below] + (samples[above] - samples[below]) * (rank - (double)below);
}

static inline double median(double *samples, size_t count)
{
    return percentile(samples, count, 0.5);
}

#endif
