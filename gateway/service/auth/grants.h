/* Passes a token's grants to libsluice, which decides by the cluster map which lambdas, graphs and pools are its. */
#ifndef GATEWAY_SERVICE_GRANTS_H
#define GATEWAY_SERVICE_GRANTS_H

#include "gateway/service/call.h"

/* For an operation with SCOPE_ANYWHERE, restricts the calls of libsluice until grants_leave, as sluice_act_for
 * describes. If the operation needs the role admin, only an admin of all keys is unrestricted; otherwise any role for
 * all keys is enough. False: the call is refused. */
bool grants_enter(struct service_call *call) SLUICE_MUST_CHECK;
/* The same whatever the scope, for a handler whose answer names more than its target. */
bool grants_restrict(struct service_call *call) SLUICE_MUST_CHECK;
/* The same with the lambdas that the caller may manage, whatever role the operation needs. */
bool grants_restrict_to_owned(struct service_call *call) SLUICE_MUST_CHECK;
void grants_leave(struct sluice_client *client);

#endif
