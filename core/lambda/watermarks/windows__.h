/* The windows over pools with sources, as the scheduler's thread and that of the watermarks share them. */
#ifndef LAMBDA_POOL_WINDOWS_INTERNAL_H
#define LAMBDA_POOL_WINDOWS_INTERNAL_H

#include "core/lambda/lambda__.h"

/* Under host->lock. It lasts as long as the host. */
struct pool_windows {
    struct pool_windows *next;
    uint64_t first, last; /* the lowest and highest event time for which a window waits; `first` 0: none does */
    uint64_t asked_ns;    /* when one last did; monotonic */
    uint64_t event_time, final_at; /* as in struct lambda__passed */
    char prefix[];                 /* as in struct map_timing */
};
void pool_windows_pass(struct pool_windows *self, const struct lambda__passed *passed);
void pool_windows_free(struct pool_windows *list);

/* The timing of a waiting window's key. It holds until the map changes, so that waiting needs no other thread. */
struct window_timing {
    uint64_t map_stamp; /* 0: nothing is known */
    uint64_t lateness_ns;
    struct pool_windows *pool; /* NULL: it has no sources */
};

/* Any thread, without the lock. Returns a commit timestamp as of which the key's event times before `end` are final,
 * or 0 if they are not yet. */
uint64_t windows_final_at(struct lambda_host *host, const char *key, uint64_t end, struct window_timing *timing);

#endif
