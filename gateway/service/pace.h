/* Clients that repeat a request as soon as a quota has refused it would take as much of the gateway as they can get. So
 * beyond a few a second, such refusals are sent late. Other responses never are, because a proxy can carry several
 * teams' requests on one connection. The loop's thread alone. */
#ifndef GATEWAY_SERVICE_PACE_H
#define GATEWAY_SERVICE_PACE_H

#include <stdbool.h>

#include "api/sluice_status.h"

struct service;
struct service_call;

/* Just before a call ends with `status`. True: its response must wait until `resume` is called. */
bool pace_delays(struct service_call *call, enum sluice_status status, void (*resume)(struct service_call *call));
/* Resumes all calls that wait. */
void pace_stop(struct service *service);

#endif
