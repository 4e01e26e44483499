#include "gateway/service/admin/scrub.h"

#include "api/sluice_scrub.h"
#include "gateway/service/admin/handlers__.h"

void scrubs__start(struct service_call *call)
{
    sluice_scrub(HANDLER_CLIENT(call), true, HANDLER_DONE(call));
}

void scrubs__get(struct service_call *call)
{
    sluice_scrub(HANDLER_CLIENT(call), false, HANDLER_DONE(call));
}
