/* A pool whose objects expire and are purged: see expiry.c. */
#ifndef SIM_EXPIRY_H
#define SIM_EXPIRY_H

#include "tests/sim/sim.h"

/* Decides by the seed whether the run has that pool, which then gets the last shard. True: `pool` is filled in. */
bool sim_expiry_pool(bool allowed, struct map_pool *out);
void sim_expiry_start(void);
/* An entry of the group was chosen. */
void sim_expiry_take(struct versions *versions, const struct entry *entry);
/* After the faults and the clients have stopped: runs on until the pool is within its limits. */
void sim_expiry_check_end(void);

#endif
