/* In about a quarter of the runs, all nodes scrub throughout. */
#ifndef TESTS_SIM_SCRUB_H
#define TESTS_SIM_SCRUB_H

struct sim_node;

void sim_scrub_start(struct sim_node *node);
void sim_scrub_crash(const struct sim_node *node);
/* After each round: no pass may raise a false alarm. */
void sim_scrub_check(const struct sim_node *node);
/* After all other checks, because it makes a replica diverge. */
void sim_scrub_check_end(void);
void sim_scrub_free(void);

#endif
