/* Writes with ack=delivered in a persistent pool. */
#ifndef TESTS_SIM_DELIVERED_H
#define TESTS_SIM_DELIVERED_H

#include "tests/sim/sim.h"

/* After the faults are drawn. */
void sim_delivered_draw(void);
bool sim_delivered_asks(const struct sim_operation *write);
/* Notes which entries the node holds: after each round, and just before it crashes. */
void sim_delivered_look(const struct sim_node *node, bool crashes);
/* Sees each message that a node sends to a client. */
void sim_delivered_sent(const struct sim_node *node, const struct slice *parts, unsigned count);
/* Checks every early response against the log, and takes the writes that were legally lost out of the history. */
void sim_delivered_settle(void);
void sim_delivered_free(void);

#endif
