/* Wall clocks that are wrong by much: see clocks.c. */
#ifndef SIM_CLOCKS_H
#define SIM_CLOCKS_H

#include "tests/sim/sim.h"

/* Decides by the seed whether this run has such clocks, and adapts its other faults. Before any node starts. */
void sim_clocks_draw(void);
/* The nodes are new ones, with right clocks. Steps and their checks pause until the second call. */
void sim_clocks_replace(void);
void sim_clocks_resume(void);
/* What the node's operating system says. */
uint64_t sim_clocks_wall(const struct sim_node *node);
/* The node's timeline file: before host_start, and before host_destroy. */
void sim_clocks_restore(struct sim_node *node);
void sim_clocks_crash(struct sim_node *node);
/* After the other faults have stopped. Wrong clocks stay wrong. */
void sim_clocks_check_end(void);

#endif
