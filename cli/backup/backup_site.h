/* Collects a backup's inventory over REST, and reads it. protocol/inventory.h describes it. */
#ifndef CLI_BACKUP_SITE_H
#define CLI_BACKUP_SITE_H

#include "cli/backup/backup_file.h"
#include "protocol/inventory.h"

/* Returns an exit code, which is a failure only if a part with secrets was wanted and cannot be read. Sets
 * `*incomplete` if listing holds or quotas fails, unless the token or an earlier release is the cause. */
int backup_site_read(const struct cli_common *common, struct inventory_wanted wanted, json_t **out, bool *incomplete);
/* One of its members, borrowed; NULL: the backup does not say. */
json_t *backup_site_list(const json_t *begin, const char *name);
/* The item whose `member` is that of `like`, borrowed; NULL: none. */
json_t *backup_site_find(const json_t *list, const char *member, const json_t *like);

#endif
