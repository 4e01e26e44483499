/* An estimate of how late a node and its peers run, from which pairs.c derives the peer timeout.
 *
 * The estimate is the third longest stall of the last 30 to 60 seconds, so one or two pauses change nothing. One stall
 * delays many messages; delays that overlap in time count as one. Pure: the caller passes the time. */
#ifndef CONSENSUS_DELAYS_H
#define CONSENSUS_DELAYS_H

#include <stdint.h>

#define DELAYS_RANK      3
#define DELAYS_PERIOD_NS UINT64_C(30000000000)

/* All zero is a valid, empty state. */
struct delays {
    uint64_t period;                  /* number of the current period, counted from time 0 */
    uint64_t longest[2][DELAYS_RANK]; /* finished stalls of the current and the previous period, longest first */
    uint64_t stall_ns;                /* the latest stall, which further delays may still extend */
    uint64_t stall_seen_ns;           /* when its first delay was noted */
    uint64_t estimate_ns;
};

/* Notes a delay that began at `from_ns` and has ended now. `delay_ns` excludes the part that was intended. */
void delays_note(struct delays *self, uint64_t from_ns, uint64_t delay_ns, uint64_t now_ns);
/* Forgets old stalls, and returns the estimate; 0 if there were fewer than DELAYS_RANK stalls. */
uint64_t delays_estimate(struct delays *self, uint64_t now_ns);

#endif
