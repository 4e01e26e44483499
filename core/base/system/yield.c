#include "core/base/system/yield.h"

#include <sched.h>

#include "core/base/clock.h"

void yield_if_due(void)
{
    static _Thread_local uint64_t resumed_ns;
    if (clock_monotonic_ns() - resumed_ns < YIELD_INTERVAL_NS)
        return;
    (void)sched_yield();
    resumed_ns = clock_monotonic_ns();
}
