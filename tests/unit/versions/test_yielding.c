/* The store's threads do an interval of work between two yields. */
#include <sched.h>
#include <stdio.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/system/yield.h"
#include "core/versions/cold/store__.h"
#include "twin.h"

#define KEYS 10000u

TestSuite(yielding, .timeout = 120);

static _Atomic uint64_t yields, early_yields;

int real_yield(void) __asm__("__real_sched_yield");
int counted_yield(void) __asm__("__wrap_sched_yield");

int counted_yield(void)
{
    static _Thread_local uint64_t resumed_ns;
    yields++;
    early_yields += clock_monotonic_ns() - resumed_ns < YIELD_INTERVAL_NS;
    const int result = real_yield();
    resumed_ns = clock_monotonic_ns();
    return result;
}

Test(yielding, loading_the_index_does_not_cost_a_time_slice_per_key)
{
    struct twin twin;
    char key[32];
    twin_open(&twin, TWIN_REOPENED);
    for (uint32_t i = 0; i < KEYS; i++) {
        (void)snprintf(key, sizeof(key), "cow/%u", i);
        (void)twin_put(&twin, key, 1, "38.5");
    }
    twin_drain(&twin);
    twin.cache_bytes = 0; /* the default, which has room for all keys */
    yields = 0;
    twin_settle(&twin);
    while (!twin.store->loaded)
        (void)usleep(1000);
    cr_assert_gt(yields, 1);
    cr_assert_eq(early_yields, 0, "%llu yields came early", (unsigned long long)early_yields);
    twin_close(&twin);
}
