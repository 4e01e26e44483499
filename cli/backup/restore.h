/* The parts of `sluice restore` that are not versions. The functions return exit codes. */
#ifndef CLI_RESTORE_H
#define CLI_RESTORE_H

#include "cli/backup/backup_chain.h"
#include "cli/backup/backup_lambdas.h"

/* A copy of a BEGIN document, with or without the selectors of its pools, lambdas and graphs. */
json_t *restore_begin_dup(const json_t *begin, bool selectors);

/* Creates the missing pools that will store the versions of a backup, without retention so that nothing expires during
 * the restore. `begin` is that of link `index`, or of a backup in a stream. */
int restore_pools_create(const struct backup_chain *chain, size_t index, const json_t *begin);
/* Empties a pool other than the root, because a backup replaces all its versions. Without `force`, it fails if the
 * pool has objects. */
int restore_pools_clear(const struct cli_common *common, const char *prefix, bool force);
/* After the last version: creates trigger pools and applies policies. `begins` is an array of the restored backups'
 * BEGIN documents, oldest first. */
int restore_pools_finish(const struct backup_chain *chain, const json_t *begins);

/* Writes the state of the backup's lambdas. With `keeps`, names that the store already has stay as they are; without
 * it, the store's state is replaced. */
int restore_state(const struct cli_common *common, const struct backup_lambdas *backup, bool keeps);
/* Installs signing keys, lambdas, graphs and parked events. It leaves alone what already matches the backup, and
 * continues after a failure. */
int restore_lambdas(const struct cli_common *common, const struct backup_lambdas *backup);

#endif
