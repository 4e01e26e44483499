#ifndef CLI_ADMIN_POOL_DETAILS_H
#define CLI_ADMIN_POOL_DETAILS_H

#include "cli/common/cli.h"

/* Prints a pool's retention and its actual copies. They go to standard error, because scripts parse the table. */
void pool_details_show(const struct cli_common *common, const json_t *pool);

#endif
