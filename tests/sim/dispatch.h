/* The runs of `--dispatch`: the lambda has the placement "auto". */
#ifndef TESTS_SIM_DISPATCH_H
#define TESTS_SIM_DISPATCH_H

#include "tests/sim/sim.h"

extern bool sim_dispatches;

/* Names an event to its leader. */
struct sim_ticket {
    struct sim_feed *feed;
    uint64_t generation, revision;
    uint32_t operation;
};

/* The node's process starts. */
void sim_dispatch_start(const struct sim_node *node);
/* Runs the event on some node. Calls sim_lambda_ran once, unless the leader's process ends. */
void sim_dispatch(const struct sim_node *leader, uint32_t group, const struct sim_ticket *ticket);
void sim_lambda_ran(const struct sim_ticket *ticket, bool succeeded);
/* Prints what all seeds have done. False: they have not reached every outcome of a request. */
bool sim_dispatch_summary(void);

#endif
