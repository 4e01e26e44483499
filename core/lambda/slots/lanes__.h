/* Assigns a lambda's keys to its sandboxes. A lane is the place of one sandbox, and outlives a crash of its process.
 * These functions read no clock and take no lock. A zeroed struct has no open lane. */
#ifndef LAMBDA_LANES_INTERNAL_H
#define LAMBDA_LANES_INTERNAL_H

#include "core/lambda/slots/keys__.h"

#define LANES_MAX      64
#define LANE_NONE      (-1)
#define LANE_BIT(lane) (UINT64_C(1) << (lane))

struct lane {
    uint64_t began_ns;   /* its latest run */
    uint64_t changed_ns; /* when a key last came or left */
    uint64_t busy_ns;    /* in this period, without a run in progress */
    uint64_t live_ns;    /* the same, without background runs */
    double load;         /* the share of the last period in which it was busy with live events */
    bool background;     /* its latest run */

    const struct key_record *key, *previous; /* of its latest two runs; only for comparison */
};

/* What balancing remembers between periods. */
struct lanes_history {
    uint64_t uneven;              /* a mask of the lanes that were clearly busier than another in the last period */
    uint64_t unfair_ns;           /* since when overloaded lanes have had unequal numbers of keys; 0: they do not */
    uint64_t rotated_ns, turn_ns; /* the start and the length of the current turn */
    uint64_t postponed_ns;        /* when a turn was last put off for a period */
};

struct lanes {
    unsigned limit;           /* no lane opens beyond this count; the caller sets it */
    uint64_t open, busy;      /* masks */
    uint64_t period_start_ns; /* 0: nothing has run yet */
    uint64_t run_ns, wait_ns; /* moving averages */
    struct lanes_history live, background;
    struct lane each[LANES_MAX];
};

/* The lane in which an event of `key` can begin now, or LANE_NONE. `key` is NULL if any lane will do. */
int lanes_choose(const struct lanes *self, const struct key_record *key, uint64_t waited_ns, uint64_t now);
/* For the oldest event, if lanes_choose has found no work for the free lanes: the one that takes its key over. */
int lanes_steal(const struct lanes *self, const struct key_record *key, uint64_t waited_ns, uint64_t now);
/* The chosen lane becomes the key's. */
void lanes_begin(struct lanes *self, int lane, struct key_record *key, uint64_t waited_ns, uint64_t now);
/* `run_ns` excludes the start of a process. */
void lanes_end(struct lanes *self, int lane, struct key_record *key, uint64_t run_ns, uint64_t now);
/* If a period is over, moves keys away from the lanes that were too busy in it. */
void lanes_balance(struct lanes *self, struct key_table *keys, uint64_t now);

#endif
