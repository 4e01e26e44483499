/* sluice up --check-config. The addresses between its own processes are generated, so a stand-in takes their place. */
#include <stdlib.h>

#include "cli/up/up.h"
#include "node/preflight.h"

#define STAND_IN "shm:check"

bool up_check(struct up *self)
{
    char error[OPTION_ERROR_BYTES];
    if (!up_layout_check(self) || !up_options_fit_nodes(self))
        return false;
    struct bytes data = {0};
    cli_must_status(bytes_printf(&data, "%s/node1", self->data));
    self->node.options.data_path = cli_text(&data);
    self->gateway.options.listen = self->http;
    self->gateway.options.grpc_listen = self->grpc;
    const bool good = option_set(option_find(node_option_table, "listen"), &self->node, STAND_IN, error) &&
                      option_parse_list(&self->gateway.nodes, STAND_IN, error) &&
                      node_settings_finish(&self->node, error) && gateway_settings_finish(&self->gateway, error) &&
                      node_check(&self->node.options, error, sizeof(error)) &&
                      gateway_check(&self->gateway.options, error, sizeof(error));
    if (!good)
        cli_complain(&self->common, "%s", error);
    bytes_free(&data);
    return good;
}
