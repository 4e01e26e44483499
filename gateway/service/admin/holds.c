/* Holds: instants that retention keeps. */
#include "gateway/service/admin/handlers__.h"

void hold__get(struct service_call *call)
{
    sluice_hold_get(HANDLER_CLIENT(call), service_text(call, "name"), HANDLER_DONE(call));
}

void hold__put(struct service_call *call)
{
    sluice_hold_put(HANDLER_CLIENT(call), service_text(call, "name"), service_number(call, "at"), HANDLER_DONE(call));
}

void hold__delete(struct service_call *call)
{
    sluice_hold_delete(HANDLER_CLIENT(call), service_text(call, "name"), HANDLER_DONE(call));
}
