/* Seeds for randomized tests. */
#ifndef TESTS_UNIT_SEED_H
#define TESTS_UNIT_SEED_H

#include <stdint.h>
#include <stdlib.h>

/* Counts up from SLUICE_SEED, or from 1. Each test has its own process, so the same variable replays it. */
static inline uint64_t next_seed(void)
{
    static uint64_t drawn;
    const char *given = getenv("SLUICE_SEED");
    return (given != NULL ? strtoull(given, NULL, 10) : 1) + drawn++;
}

#endif
