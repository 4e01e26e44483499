/* A second, slower lambda, which shares a fan-in with the simulator's in half of the seeds with the order "latest". */
#ifndef TESTS_SIM_BRANCHES_H
#define TESTS_SIM_BRANCHES_H

#include "tests/sim/lambda/lambdas.h"

/* After the node's engine is set up, and after it has wound up. */
void sim_branch_start(struct sim_node *node);
void sim_branch_stop(struct sim_node *node);
/* Its feeds start and stop with those of the first lambda, and get the events that those have taken. */
void sim_branch_feed_start(const struct sim_feed *feed);
void sim_branch_feed_stop(const struct sim_feed *feed);
void sim_branch_offer(const struct sim_feed *feed, const struct version *version, const struct run_origin *origin,
                      bool superseded);
/* A worker has got a job of either lambda. Fails if they take different events. True: it is the second lambda's. */
bool sim_branch_begin(struct sim_worker *worker);
/* False: the job is not the second lambda's. */
bool sim_branch_end(struct sim_worker *worker, struct lambda__outbox *outbox);

#endif
