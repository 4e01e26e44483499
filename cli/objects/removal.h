/* rm --prefix, and purge. */
#ifndef CLI_REMOVAL_H
#define CLI_REMOVAL_H

#include "cli/common/cli.h"

/* Deletes all objects under the prefix, and prints their keys. Returns an exit code. */
int cli_rm_prefix(const struct cli_common *common, const char *prefix, bool dry_run);
int cli_purge(int argc, char **argv);

#endif
