/* In some runs, a second pool is the target of one mirror and the source of another. */
#ifndef TESTS_SIM_MIRROR_H
#define TESTS_SIM_MIRROR_H

#include "tests/sim/sim.h"

/* Does this run have the pool? It takes the last shard. */
bool sim_mirror_pool(struct map_pool *out);
void sim_mirror_start(void);
/* Each entry of the chosen log, in order. */
void sim_mirror_take(struct versions *versions, const struct entry *entry);

#endif
