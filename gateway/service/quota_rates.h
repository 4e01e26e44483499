/* Counts calls toward the request rates of quotas, across all threads of the gateway. */
#ifndef GATEWAY_SERVICE_QUOTA_RATES_H
#define GATEWAY_SERVICE_QUOTA_RATES_H

#include "api/sluice_quota.h"
#include "gateway/service/call.h"

/* Counts the call toward the rate of each quota above a key or prefix that it may use, once for each quota. False: the
 * call is refused. */
bool quotas__charge(struct service_call *call, enum parameter_type type, const char *name, size_t size);
/* See rates_take_spare. */
uint64_t quotas__take_spare(const struct sluice_quota_rate *quota, uint64_t wanted, uint64_t now_ns);
/* How many calls its rate has refused. */
uint64_t quotas__refused(const struct sluice_quota_rate *quota);

#endif
