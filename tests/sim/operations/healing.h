/* Dead nodes that are replaced, and replica counts that change. */
#ifndef TESTS_SIM_HEALING_H
#define TESTS_SIM_HEALING_H

#include "tests/sim/sim.h"

/* `sim --healing`: takes the place of sim_run_seed. */
void sim_healing_run(uint64_t seed);

/* Do the operators of this random run also change the replica count, and do nodes count as dead? */
bool sim_heals(void);
/* Writes such a change of the map. */
#define SIM_CHANGE_BYTES 2048
void sim_healing_change(char out[SIM_CHANGE_BYTES]);

/* What a node gives its participant. */
uint64_t sim_replace_after_ns(void);
bool sim_stored_bytes(void *node, uint32_t group, uint64_t *bytes);
void sim_report_space(struct sim_node *node);

#endif
