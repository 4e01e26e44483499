#ifndef TESTS_SIM_UPGRADE_H
#define TESTS_SIM_UPGRADE_H

#include "tests/sim/sim.h"

/* Gives the run's first map its level, and what a cluster of that level is founded with. */
uint32_t sim_founded_level(void);
void sim_upgrade_found(struct map *map);
/* After each of the node's rounds. */
void sim_upgrade_round(struct sim_node *node);

#endif
