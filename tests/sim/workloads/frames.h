/* Values that are handed on by reference, and the disk's part in staged writes. */
#ifndef TESTS_SIM_FRAMES_H
#define TESTS_SIM_FRAMES_H

#include "tests/sim/sim.h"

void sim_frames_start(void);
/* For every entry that a node applies. */
void sim_frames_check(const struct sim_node *node, const struct entry *entry);
/* Destroys the node's host, which must release all its tickets. */
void sim_frames_destroy_host(struct sim_node *node);

/* For host_env. */
void *sim_write_ahead(void *arg, struct buf *body);
bool sim_written_ahead(void *arg, void *ticket);
void sim_release_ahead(void *arg, void *ticket);

#endif
