/* A cluster on slow disks: `sim --slow-disks`. */
#ifndef TESTS_SIM_SLOW_DISKS_H
#define TESTS_SIM_SLOW_DISKS_H

#include <stdint.h>

/* Takes the place of sim_run_seed. */
void sim_slow_disks_run(uint64_t seed);

#endif
