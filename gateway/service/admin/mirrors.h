/* Hands calls to the threads of gateway/mirror. Each is answered on its own loop. */
#ifndef GATEWAY_SERVICE_MIRRORS_H
#define GATEWAY_SERVICE_MIRRORS_H

#include "gateway/service/call.h"

/* A request of another cluster's gateway, with a body that lasts until `done`. The data of the answer's one object is
 * the response. */
void service_mirror_call(struct service_call *call, bool target, struct slice body, sluice_done done, void *arg);

/* Authorized reads by source time. */
bool mirrors__clock(const struct service_call *call);
void mirrors__get(struct service_call *call, const struct sluice_get *get, sluice_done done, void *arg);
void mirrors__list(struct service_call *call, const struct sluice_list *list, sluice_done done, void *arg);
void mirrors__snapshot(struct service_call *call, const struct sluice_snapshot *snapshot, sluice_done done, void *arg);

#endif
