/* Reads a backup's inventory. protocol/backup/inventory.h describes it. */
#ifndef CLI_BACKUP_SITE_H
#define CLI_BACKUP_SITE_H

#include "cli/backup/backup_file.h"
#include "protocol/backup/inventory.h"

/* One of its members, borrowed; NULL: the backup does not say. */
json_t *backup_site_list(const json_t *begin, const char *name);
/* The item whose `member` is that of `like`, borrowed; NULL: none. */
json_t *backup_site_find(const json_t *list, const char *member, const json_t *like);

#endif
