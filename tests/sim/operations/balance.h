/* Shards and disks of unequal sizes, which make the cluster move replicas. */
#ifndef TESTS_SIM_BALANCE_H
#define TESTS_SIM_BALANCE_H

#include "tests/sim/sim.h"

/* `sim --balance`: takes the place of sim_run_seed. */
void sim_balance_run(uint64_t seed);
bool sim_is_balance_run(void);

/* In that run and in some random ones, the functions below give the sizes. */
bool sim_balances(void);
uint64_t sim_balance_shard_bytes(uint32_t group);
void sim_balance_report_space(struct sim_node *node);

#endif
