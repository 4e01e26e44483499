/* What the command line of `sluice run` gives to its parts. */
#ifndef CLI_SITE_OPTIONS_H
#define CLI_SITE_OPTIONS_H

#include <limits.h>

#include "cli/common/cli.h"

#define SITE_LOG "site"

struct run_options {
    struct cli_common common;
    const char *path;
    json_t *variables; /* a list of the arguments --var=... and --vars=... */
    bool no_apply, check_only;
    char program[PATH_MAX]; /* the file of `sluice` */
};

#endif
