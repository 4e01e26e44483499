/* Canaries of lambdas: their share of the keys, and what becomes of them. */
#include "gateway/service/admin/handlers__.h"

void canary__share(struct service_call *call)
{
    sluice_lambda_canary(HANDLER_CLIENT(call), service_text(call, "name"),
                         json_number_value(json_object_get(call->arguments, "share")), HANDLER_DONE(call));
}

void canary__promote(struct service_call *call)
{
    sluice_lambda_promote(HANDLER_CLIENT(call), service_text(call, "name"), HANDLER_DONE(call));
}

void canary__drop(struct service_call *call)
{
    sluice_lambda_canary_drop(HANDLER_CLIENT(call), service_text(call, "name"), HANDLER_DONE(call));
}
