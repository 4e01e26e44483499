#ifndef CLI_ALERTS_COMMAND_H
#define CLI_ALERTS_COMMAND_H

#include "cli/common/cli.h"

int cli_alert(int argc, char **argv);
/* Appends the alerts that the query of GET /v1/alerts selects, up to `limit` unless that is 0. Returns an exit code. */
int cli_alerts_fetch(const struct cli_common *common, const char *path, size_t limit, json_t *out);

#endif
