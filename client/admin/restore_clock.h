/* A restore waits until cluster time has passed the backup's time. Otherwise a read of the present would fall before
 * the restored cut, and new writes would get timestamps inside the restored history. */
#ifndef CLIENT_RESTORE_CLOCK_H
#define CLIENT_RESTORE_CLOCK_H

#include "client/client__.h"

struct restore_clock {
    /* The owner sets these two and zeroes the rest. */
    uint64_t time;               /* the latest one that is restored */
    struct sluice_object object; /* that a refusal names, if it has a key */

    struct ask ask;
    struct timer pause;
    uint32_t pauses;
    struct job *job;
    void (*go)(struct job *job);
};

/* False: the time has passed, also for every node that this client sends a request to. True: either `go` is called
 * again later, or the job fails, with CONFLICT if the time is too far ahead. The wait extends the job's deadline. */
bool restore_clock__waits(struct restore_clock *self, struct job *job, void (*go)(struct job *job));
void restore_clock__deinit(struct restore_clock *self, struct job *job);

#endif
