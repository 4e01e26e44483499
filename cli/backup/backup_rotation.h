/* backup --keep: when a folder gets a new chain, and which chains it loses. */
#ifndef CLI_BACKUP_ROTATION_H
#define CLI_BACKUP_ROTATION_H

#include "cli/common/cli.h"

#define BACKUP_CHAINS_MAX 10000
#define BACKUP_PARTIAL    ".partial-" /* begins the name of a file that is being written */

struct backup_rotation {
    uint64_t chains;    /* to keep; 0: there is no rotation */
    uint64_t period_ns; /* between full backups; 0: the default */
};

/* Is the folder without backups, or its latest chain too old or without its start? Reports nothing. */
bool backup_rotation_needs_full(const struct backup_rotation *self, const char *folder);
/* Deletes the older chains of the store whose backup has the BEGIN document `made`. False after a complaint. */
bool backup_rotation_prune(const struct backup_rotation *self, const struct cli_common *common, const char *folder,
                           const json_t *made);

/* Deletes the partial files that killed backups have left. */
void backup_rotation_sweep(const char *folder);
/* Keeps that from happening to a partial file until it is closed. */
void backup_rotation_protect(FILE *partial);

#endif
