/* sluice up --site: `sluice run` as a child process. Without a site file, these functions do nothing and succeed. */
#ifndef CLI_UP_SITE_H
#define CLI_UP_SITE_H

#include <sys/types.h>

#include "cli/common/cli.h"
#include "core/base/options/option.h"

#define UP_SITE_POLL_MS     1000
#define UP_SITE_OPTIONS_MAX 256

struct up_site {
    const char *path;
    char *options[UP_SITE_OPTIONS_MAX]; /* --var and --vars */
    size_t option_count;

    /* Private. */
    const struct cli_common *common;
    char **arguments, **environment;
    int log_fd;
    pid_t pid;
    unsigned starts;
    uint64_t start_at_ns;
};

bool up_site_add_option(struct up_site *self, const char *option, const char *value, char error[OPTION_ERROR_BYTES]);
/* Checks the file without a store. False after a complaint. */
bool up_site_check(const struct up_site *self);
/* Prepares to run it against the URL of `common`. Call it before threads start. False after a complaint. */
bool up_site_init(struct up_site *self, const struct cli_common *common);
/* Starts the site, and restarts it if it has died. Call it every UP_SITE_POLL_MS once the store is ready. False: the
 * file could not be applied at the first start. */
bool up_site_tend(struct up_site *self);
void up_site_reload(const struct up_site *self);
/* Waits until its processes have stored what they have buffered, and have exited. */
void up_site_stop(struct up_site *self);

#endif
