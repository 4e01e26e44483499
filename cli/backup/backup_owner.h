/* A folder of backups belongs to one store. A store that was restored from the folder succeeds that store. */
#ifndef CLI_BACKUP_OWNER_H
#define CLI_BACKUP_OWNER_H

#include "cli/backup/backup_file.h"

/* For each link: is it of the store that has made the backup `begin`, or of one that this store succeeds? Heap. */
bool *backup_owner_find(const struct backup_link *links, size_t count, const json_t *begin);
/* May the backup `begin` go into the folder? False after a complaint. */
bool backup_owner_check(const struct cli_common *common, const char *folder, const json_t *begin);
/* Names the latest backup of another store than that of `chosen`, if there is one. */
void backup_owner_name_other(const struct cli_common *common, const struct backup_link *links, size_t count,
                             const struct backup_link *chosen);

#endif
