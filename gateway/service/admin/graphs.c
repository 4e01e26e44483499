/* Graphs: documents that libsluice checks, with the place of what is wrong. */
#include "gateway/service/admin/handlers__.h"

void graph__get(struct service_call *call)
{
    sluice_graph_get(HANDLER_CLIENT(call), service_text(call, "name"), HANDLER_DONE(call));
}

void graph__put(struct service_call *call)
{
    sluice_graph_put(HANDLER_CLIENT(call), service_text(call, "name"), service_text(call, "graph"), HANDLER_DONE(call));
}

void graph__delete(struct service_call *call)
{
    sluice_graph_delete(HANDLER_CLIENT(call), service_text(call, "name"), HANDLER_DONE(call));
}
