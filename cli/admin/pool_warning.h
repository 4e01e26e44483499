/* What `sluice pool put` and `set` say about the existing data that their limits delete. */
#ifndef CLI_ADMIN_POOL_WARNING_H
#define CLI_ADMIN_POOL_WARNING_H

#include "cli/common/cli.h"

/* Set the first three members and zero the rest. */
struct pool_warning {
    const struct cli_common *common;
    const char *prefix; /* without a slash at either end */
    const json_t *pool; /* before the change; NULL: the prefix has none of its own */

    json_t *pools, *page; /* all pools, and the first keys below the prefix; NULL: unknown */
    bool has_data;        /* or it may have */
    bool shown;
};

/* Looks at the prefix before `policy` is sent, if that can lower a limit. A failure is not reported, because a store
 * in trouble may need the new limit to free space. */
void pool_warning_survey(struct pool_warning *self, const json_t *policy);
/* Says what the limits of `after` delete, once. False: nothing. */
bool pool_warning_show(struct pool_warning *self, const json_t *after);
void pool_warning_deinit(struct pool_warning *self);

#endif
