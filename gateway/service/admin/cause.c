/* From a version to the event that caused it. */
#include <string.h>

#include "api/sluice_cause.h"
#include "gateway/service/admin/handlers__.h"
#include "gateway/service/auth/grants.h"

void cause__find(struct service_call *call)
{
    const char *key = service_text(call, "key");
    if (grants_restrict(call))
        sluice_cause(HANDLER_CLIENT(call), key, strlen(key), service_number(call, "version"), HANDLER_DONE(call));
    else
        service_fail(call, HANDLER_DONE(call));
}
