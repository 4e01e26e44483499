/* The member "site" in the content of a BEGIN document. The CLI collects it, so clusters of earlier releases have it
 * too. A member is missing if the backup's token could not read it.
 *
 * - holds, quotas: as the API lists them
 * - mirrors: "name"; on request, all of its status
 * - tokens: their number; on request, the "id" of each and its "record", which has the hash
 * - waiting: "name" and "queued" of each lambda that had unfinished events or was disabled */
#ifndef CLI_BACKUP_SITE_H
#define CLI_BACKUP_SITE_H

#include "cli/backup/backup_file.h"

struct backup_site_wanted {
    bool tokens, mirrors, lambdas;
};

/* Returns an exit code, which is a failure only if a part with secrets was wanted and cannot be read. Sets
 * `*incomplete` if listing holds or quotas fails, unless the token or an earlier release is the cause. */
int backup_site_read(const struct cli_common *common, struct backup_site_wanted wanted, json_t **out, bool *incomplete);
/* One of the arrays above, borrowed; NULL: the backup does not say. */
json_t *backup_site_list(const json_t *begin, const char *name);
/* The item whose `member` is that of `like`, borrowed; NULL: none. */
json_t *backup_site_find(const json_t *list, const char *member, const json_t *like);

#endif
