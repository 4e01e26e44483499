/* The processes of a site's services: one for each camera and bridge, and one for each backup while it is made. */
#ifndef CLI_SITE_WORKERS_H
#define CLI_SITE_WORKERS_H

#include "cli/site/options.h"
#include "cli/site/reports.h"

/* Set `options`, and zero the rest. */
struct workers {
    const struct run_options *options;
    struct worker *first; /* NULL: no service is wanted, and no process is left */
    size_t cameras;
    struct reports reports;
    bool stopping;
};

/* From now on, this list of services runs. The processes of unchanged ones are left alone. */
void workers_set(struct workers *self, const json_t *services);
/* Asks all processes to exit. */
void workers_stop(struct workers *self);
/* Starts, restarts and reaps the processes. Call it at least once a second, and after SIGCHLD. */
void workers_tend(struct workers *self, uint64_t now_ns);

#endif
