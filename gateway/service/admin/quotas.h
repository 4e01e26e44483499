/* Quotas in the gateway: the operations on them, their request rates, and their metrics. The loop's thread alone. */
#ifndef GATEWAY_SERVICE_QUOTAS_H
#define GATEWAY_SERVICE_QUOTAS_H

#include "api/sluice_quota.h"
#include "gateway/service/call.h"

void quotas__get(struct service_call *call);
void quotas__list(struct service_call *call);
void quotas__put(struct service_call *call);
void quotas__delete(struct service_call *call);

/* Counts the call toward the rate of each quota above a key or prefix that it may use, once for each quota. False: the
 * call is refused. */
bool quotas__charge(struct service_call *call, enum parameter_type type, const char *name, size_t size);
/* See rates_take_spare. */
uint64_t quotas__take_spare(const struct sluice_quota_rate *quota, uint64_t wanted, uint64_t now_ns);
/* The metrics of those quotas in libsluice's list that the caller may see. */
void quotas__emit_metrics(const struct service_call *call, const char *list_json, struct emit *out);

#endif
