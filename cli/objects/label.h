#ifndef CLI_OBJECTS_LABEL_H
#define CLI_OBJECTS_LABEL_H

#include "cli/common/cli.h"

int cli_label(int argc, char **argv);
/* Sends `changes`, the body of POST /v1/label/KEY, and shows the response. `version` may be NULL. Returns an exit code.
 */
int cli_label_send(const struct cli_common *common, const char *key, const char *version, const json_t *changes,
                   const char *done);

#endif
