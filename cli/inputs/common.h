/* What `sluice input` and `sluice expect` share. */
#ifndef CLI_INPUTS_COMMON_H
#define CLI_INPUTS_COMMON_H

#include "cli/common/cli.h"

/* Checks the value of --every, and returns it in the API's form. A mistake ends the process. */
const char *inputs_parse_every(const struct argp_state *state, const char *text, char out[DURATION_TEXT_BYTES]);
/* The member every_ms as a duration; "-" if there is none. */
const char *inputs_every_text(const json_t *object, char out[DURATION_TEXT_BYTES]);
/* These call `route` followed by the name, show the response or `done`, and return an exit code. The first takes
 * the body. */
int inputs_put(const struct cli_common *common, const char *route, const char *name, json_t *body, const char *done);
int inputs_delete(const struct cli_common *common, const char *route, const char *name, const char *done);

#endif
