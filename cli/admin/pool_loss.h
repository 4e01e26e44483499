/* How much existing data a change of a pool's limits deletes, for `sluice pool` and `sluice apply`. */
#ifndef CLI_ADMIN_POOL_LOSS_H
#define CLI_ADMIN_POOL_LOSS_H

#include "cli/common/cli.h"

/* Pools and policies are documents of the REST API. */
struct pool_change {
    const char *prefix;   /* without a slash at either end */
    const json_t *before; /* the pool whose limits apply to the prefix now */
    const json_t *after;  /* with all the limits that will apply */
    bool own;             /* `before` is the same pool, and not the enclosing one */
};

/* A new sentence for cli_confirm_loss. It counts what goes within an hour, so that minutes which were meant as months
 * do not pass on young data. NULL: nothing goes. */
json_t *pool_loss_find(const struct cli_common *common, const struct pool_change *change);

#endif
