/* Lets background work make way for the threads that serve requests. */
#ifndef BASE_YIELD_H
#define BASE_YIELD_H

#define YIELD_INTERVAL_NS 100000u

/* Yields the CPU, at most once per interval for each thread. Beside a CPU-bound process a yield costs a whole time
 * slice, so a loop that yielded for every item would handle only a few hundred per second. */
void yield_if_due(void);

#endif
