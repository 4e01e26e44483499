/* A large cluster that loses a zone: `sim --zones NODES`. */
#ifndef TESTS_SIM_ZONES_H
#define TESTS_SIM_ZONES_H

#include <stdbool.h>
#include <stdint.h>

#define SIM_ZONES_NODES_MIN 6
#define SIM_ZONES_NODES_MAX 62 /* one more joins as a replacement */

/* Takes the place of sim_run_seed, for a cluster of sim.zoned_nodes. */
void sim_zones_run(uint64_t seed);

/* The steps that healing.c shares with it. */
void sim_script_begin(void);
void sim_script_end(void);
/* Runs until `done`. `request`, unless it is NULL, is called at the start and then as a retry. */
void sim_await(const char *what, bool (*done)(void), void (*request)(void));
void sim_await_writes(const char *what);
void sim_submit(uint32_t id, const char *change);
void sim_restore_nodes(void);

#endif
