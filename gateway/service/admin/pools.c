/* Pools. libsluice checks the members of a policy. */
#include <string.h>

#include "gateway/service/admin/handlers__.h"

void pool__get(struct service_call *call)
{
    sluice_pool_get(HANDLER_CLIENT(call), service_text(call, "prefix"), HANDLER_DONE(call));
}

static void send_policy(struct service_call *call, typeof(sluice_pool_put) *send)
{
    const char *policy = service_text(call, "policy");
    json_t *checked = service_object(call, "the policy", policy, strlen(policy));
    if (checked == NULL) {
        service_fail(call, HANDLER_DONE(call));
        return;
    }
    json_decref(checked);
    send(HANDLER_CLIENT(call), service_text(call, "prefix"), policy, HANDLER_DONE(call));
}

void pool__put(struct service_call *call)
{
    send_policy(call, sluice_pool_put);
}

void pool__patch(struct service_call *call)
{
    send_policy(call, sluice_pool_patch);
}

void pool__delete(struct service_call *call)
{
    sluice_pool_delete(HANDLER_CLIENT(call), service_text(call, "prefix"), service_flag(call, "force"),
                       HANDLER_DONE(call));
}
