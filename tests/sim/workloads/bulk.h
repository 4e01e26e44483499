/* In some runs, the users import overlapping parts of one series at the same time. */
#ifndef TESTS_SIM_BULK_H
#define TESTS_SIM_BULK_H

#include "tests/sim/sim.h"

void sim_bulk_start(void);
/* For each committed entry, once. */
void sim_bulk_take(struct versions *versions, const struct entry *entry);
/* When all replicas have applied the whole log. */
void sim_bulk_check_end(void);

/* corrections.c, for the functions above. */
#define SIM_CORRECTED_KEY "outbulk2"
void sim_corrections_start(void);
void sim_corrections_check(struct versions *versions);
void sim_corrections_check_end(void);

/* delayed.c */
#define SIM_DELAYED_KEY "outbulk3"
void sim_delayed_start(void);
void sim_delayed_take(struct versions *versions, const struct version *version);
void sim_delayed_check_end(void);

#endif
