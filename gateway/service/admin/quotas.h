/* Quotas in the gateway: the operations on them, and their metrics. The loop's thread alone. */
#ifndef GATEWAY_SERVICE_QUOTAS_H
#define GATEWAY_SERVICE_QUOTAS_H

#include "gateway/service/call.h"

void quotas__get(struct service_call *call);
void quotas__list(struct service_call *call);
void quotas__put(struct service_call *call);
void quotas__delete(struct service_call *call);

/* The metrics of those quotas in libsluice's list that the caller may see. */
void quotas__emit_metrics(const struct service_call *call, const char *list_json, struct emit *out);

#endif
