/* A large cluster that loses a zone: `sim --zones NODES`. */
#ifndef TESTS_SIM_ZONES_H
#define TESTS_SIM_ZONES_H

#include <stdint.h>

#define SIM_ZONES_NODES_MIN 6
#define SIM_ZONES_NODES_MAX 62 /* one more joins as a replacement */

/* Takes the place of sim_run_seed, for a cluster of sim.zoned_nodes. */
void sim_zones_run(uint64_t seed);

#endif
