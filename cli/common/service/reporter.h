/* Reports a bridge's progress while some pool lists it among its sources. One thread. A call blocks for about a second
 * at most, and after a failure the next ones do not block for a while. */
#ifndef CLI_COMMON_REPORTER_H
#define CLI_COMMON_REPORTER_H

#include "cli/common/cli.h"

struct reporter {
    const struct cli_common *common;
    const char *name;      /* the source's */
    const char *component; /* of the log */
    /* Private; start with zeros. */
    bool listed, announced;
    uint64_t due_ns; /* monotonic; no request is sent before */
    uint64_t reported_ns;
};

/* Does a pool list the source? Until one does, this asks the store every few seconds. */
bool reporter_is_wanted(struct reporter *self);
/* The store has committed everything that the source will ever send with an event time up to this. */
void reporter_advance(struct reporter *self, uint64_t until_ns);

#endif
