/* How much state goes with a lambda or with the stages of a graph. Each function returns a new sentence for
 * cli_confirm_loss, or NULL if no state goes. */
#ifndef CLI_LAMBDA_STATE_LOSS_H
#define CLI_LAMBDA_STATE_LOSS_H

#include "cli/common/cli.h"

json_t *state_loss_of_lambda(const struct cli_common *common, const char *name);
/* `next` is the document that replaces the graph; NULL: the graph is removed. */
json_t *state_loss_of_graph(const struct cli_common *common, const char *name, const json_t *next);

#endif
