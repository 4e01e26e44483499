/* Asking the user before a change that cannot be undone. */
#ifndef CLI_COMMON_CONFIRM_H
#define CLI_COMMON_CONFIRM_H

#include "cli/common/cli.h"

/* Are standard input and standard error both terminals? */
bool cli_can_confirm(void);
/* Asks on standard error. Only "y" and "yes" confirm. */
bool cli_confirm(const char *question);
/* Before a change that deletes existing data as a side effect. `loss` says how much, as in "this deletes 3 objects",
 * and NULL means nothing. Without `yes` it asks on a terminal, and otherwise refuses. False: it has been reported. */
[[nodiscard]] bool cli_confirm_loss(const struct cli_common *common, const json_t *loss, bool yes,
                                    const char *question);
/* A GET that finds out what a change would delete. It reports no failure, because a store in trouble may need the
 * change. NULL: it has failed. `status` may be NULL, and gets 0 if there was no response. */
json_t *cli_survey(const struct cli_common *common, const char *path, long *status);

#endif
