/* The handlers of /v1/cluster/scrub. */
#ifndef GATEWAY_SERVICE_ADMIN_SCRUB_H
#define GATEWAY_SERVICE_ADMIN_SCRUB_H

struct service_call;

void scrubs__start(struct service_call *call);
void scrubs__get(struct service_call *call);

#endif
