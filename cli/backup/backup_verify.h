/* backup --verify: checks backups without a store. */
#ifndef CLI_BACKUP_VERIFY_H
#define CLI_BACKUP_VERIFY_H

#include "cli/common/cli.h"

/* Checks each file, and then each chain as a restore would. `paths` are files and folders, or "-". Returns the exit
 * code. */
int backup_verify(const struct cli_common *common, char *const *paths, size_t path_count, bool lambdas);

#endif
