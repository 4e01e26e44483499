/* Threads as coroutines, for code that blocks. They take turns as events, in an order that the seed decides. */
#ifndef TESTS_SIM_THREADS_H
#define TESTS_SIM_THREADS_H

#include "tests/sim/lambda/lambdas.h"

struct sim_process {
    struct sim_user user;  /* its wall clock, and the owner of its links */
    struct sim_node *node; /* its threads stand still while that is paused; may be NULL */
};

/* The owner of new threads. Outside a thread, set it around the calls that may start one. */
extern struct sim_process *sim_process;

/* From now on, the program's threads, locks and sleeps are simulated. */
void sim_threads_enable();
/* As with SIGKILL: its threads never run again, and their memory is not freed. */
void sim_threads_kill(const struct sim_process *process);
/* Ends the ppoll of this user's process, or the one that has this file as its last. */
void sim_threads_ring(const struct sim_user *user);
void sim_threads_ring_file(int file);
void sim_thread_sleep(uint64_t span_ns);

#endif
