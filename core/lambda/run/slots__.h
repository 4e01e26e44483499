/* How many runs of a lambda this node executes at once. All functions need host->lock. */
#ifndef LAMBDA_SLOTS_INTERNAL_H
#define LAMBDA_SLOTS_INTERNAL_H

#include "core/lambda/lambda__.h"

/* The lambda's `processes`, or else the node's workers. 0 if this node does not load it. */
static inline unsigned lambda__slots(const struct lambda *lambda)
{
    const unsigned workers = lambda->host->options.workers, processes = lambda->limits.processes;
    if (lambda->absent)
        return 0;
    return lambda->isolated && (lambda->options.limits.processes != 0 || processes < workers) ? processes : workers;
}

#endif
