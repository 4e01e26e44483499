/* When the backup of a site file is due. Times are nanoseconds since 1970. */
#ifndef CLI_SITE_SCHEDULE_H
#define CLI_SITE_SCHEDULE_H

#include "cli/site/service.h"

/* The backup's first time of day after `after_ns`. */
uint64_t backup_next_due(const json_t *backup, uint64_t after_ns);
/* Has its time of day come since the latest file in its folder was written? The folder is the only record, so a backup
 * that was missed is made up for, and a restart makes no second one. It can block, as on a network file system. */
bool backup_is_due(const json_t *backup, uint64_t now_ns);

#endif
