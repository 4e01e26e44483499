/* The Python environment of a lambda is named in its bundle, where the store's inheritance of options does not reach.
 */
#ifndef CLI_LAMBDA_ENVIRONMENT_H
#define CLI_LAMBDA_ENVIRONMENT_H

#include "cli/common/cli.h"

/* That of the version in service, as a new string. NULL: it has none, or the token may not read its file. */
json_t *cli_lambda_environment(const struct cli_common *common, const char *name);

#endif
