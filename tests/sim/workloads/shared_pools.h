/* Shared pools in the shard of expiry.c: see shared_pools.c. */
#ifndef SIM_SHARED_POOLS_H
#define SIM_SHARED_POOLS_H

#include "tests/sim/sim.h"

#define SIM_YARD   "yard"
#define SIM_FRAMES SIM_YARD "/frames"

/* Decides by the seed whether the run has them, and changes the pool SIM_YARD for it. NULL: there is no such pool. */
void sim_shared_begin(struct map_pool *pool);
/* Do the limits apply to SIM_FRAMES by now? */
bool sim_shared_limited(void);
void sim_shared_request(struct sluice_client *client);
/* The size of the objects in SIM_FRAMES, if the replica has counted them. */
bool sim_shared_live_bytes(const struct replica *replica, uint64_t *out);
void sim_shared_check(const struct replica *replica);

#endif
