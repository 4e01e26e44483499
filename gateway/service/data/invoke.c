#include "gateway/service/data/invoke.h"

#include <string.h>

#include "api/sluice_invoke.h"
#include "gateway/service/auth/grants.h"
#include "gateway/service/data/data.h"
#include "gateway/service/quota_rates.h"
#include "gateway/service/rules.h"

static bool allow(struct service_call *call, const struct sluice_write *write, const char *result)
{
    if (!service_allow_operation(call, write->operations, call->service->options->value_bytes_max))
        return false;
    const size_t size = result == NULL ? 0 : strlen(result);
    if (size == 0)
        return service_refuse(call, SLUICE_INVALID, "result is missing: the prefix of the result, such as scores/");
    const char *why = rules_write(write);
    why = why != NULL ? why : rules_prefix(size);
    if (why != NULL)
        return service_refuse(call, SLUICE_INVALID, "%s", why);
    const enum sluice_status status = auth_prefix(call->subject, AUTH_READ, result, size, &why);
    audit_target(call, result, size, status != SLUICE_OK);
    if (status != SLUICE_OK)
        return service_refuse(call, status, "the prefix of the result: %s", why);
    return quotas__charge(call, PARAMETER_PREFIX, result, size);
}

/* The credential may have been revoked while the pipeline ran. */
static void answered(void *arg, const struct sluice_answer *answer)
{
    struct service_call *call = arg;
    if (service_recheck(call))
        call->done(call->arg, answer);
    else
        service_fail(call, call->done, call->arg);
}

void service_invoke(struct service_call *call, struct sluice_write *write, const char *result,
                    bool (*has_gone)(void *arg), sluice_done done, void *arg)
{
    struct sluice_client *client = call->service->client;
    write->call = call->store;
    if (!allow(call, write, result) || !grants_restrict_to_owned(call)) {
        service_fail(call, done, arg);
        return;
    }
    write->subject = auth_subject_name(call->subject);
    call->done = done;
    call->arg = arg;
    sluice_invoke_for(client, write, result, strlen(result), has_gone, arg, answered, call);
    grants_leave(client);
}
