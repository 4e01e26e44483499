/* Keys: who may sign lambdas. */
#include "gateway/service/admin/handlers__.h"

void key__get(struct service_call *call)
{
    sluice_lambda_key_get(HANDLER_CLIENT(call), service_text(call, "name"), HANDLER_DONE(call));
}

void key__put(struct service_call *call)
{
    sluice_lambda_key_put(HANDLER_CLIENT(call), service_text(call, "name"), service_text(call, "public_key"),
                          HANDLER_DONE(call));
}

void key__delete(struct service_call *call)
{
    sluice_lambda_key_delete(HANDLER_CLIENT(call), service_text(call, "name"), HANDLER_DONE(call));
}
