/* A folder of backups belongs to one store. A store that was restored from the folder succeeds that store, up
 * to the latest backup that the restore knew. The restored store's own clock has no part in this. */
#ifndef CLI_BACKUP_OWNER_H
#define CLI_BACKUP_OWNER_H

#include "cli/backup/backup_file.h"

/* For each link: is it of the store that has made the backup `begin`, or of one that this store succeeds?
 * `known` is its backup_known. Heap. */
bool *backup_owner_find(const struct backup_link *links, size_t count, const json_t *begin, uint64_t known);
/* Does only this full backup show that `kept` is of a store which another one in the folder succeeds? */
bool backup_owner_connects(const struct backup_link *links, size_t count, const struct backup_link *start,
                           const struct backup_link *kept);
/* The time of the latest backup in the link's folder. */
uint64_t backup_owner_latest_beside(const struct backup_link *link);
/* May the backup `begin` go into the folder? False after a complaint. */
bool backup_owner_check(const struct cli_common *common, const char *folder, const json_t *begin);
/* Names the latest backup of another store than that of `chosen`, if there is one. */
void backup_owner_name_other(const struct cli_common *common, const struct backup_link *links, size_t count,
                             const struct backup_link *chosen);

#endif
