/* Reads and applies the site file. Each step is a child process, so that the supervisor never waits for one. */
#ifndef CLI_SITE_LOADER_H
#define CLI_SITE_LOADER_H

#include <sys/types.h>

#include "cli/site/options.h"

/* Set `options`, and zero the rest. */
struct loader {
    const struct run_options *options;
    bool gave_up; /* the site could not start */

    /* Private. */
    enum loader_step { LOADER_IDLE, LOADER_READ, LOADER_PROBE, LOADER_APPLY } step;
    pid_t pid;
    int result_fd, output_fd;
    json_t *outline;     /* of the file that is being applied */
    json_t *ready;       /* the services that loader_take returns next */
    uint64_t load_at_ns; /* 0: no load is planned */
    uint64_t pause_ns;
    uint64_t start_at_ns; /* when the services start although the first apply has not succeeded; 0: they wait for it */
    bool started, applied, waiting;
};

/* The file's services and pools, as apply_outline gives them. */
json_t *loader_outline(const struct run_options *options);

/* Plans a load, which begins when the current one has ended. */
void loader_request(struct loader *self);
/* Call it at least once a second, and after SIGCHLD. */
void loader_tend(struct loader *self, uint64_t now_ns);
/* The list of services that should run from now on; NULL: there is no new one. */
json_t *loader_take(struct loader *self);
/* Ends the current step, and frees the loader's members. */
void loader_deinit(struct loader *self);

#endif
