/* Checks the inputs when they are due. It runs on the thread of one service. */
#ifndef GATEWAY_SERVICE_INPUTS_MONITOR_H
#define GATEWAY_SERVICE_INPUTS_MONITOR_H

#include "gateway/service/service.h"

struct input_monitor;
/* NULL: no memory. */
struct input_monitor *input_monitor_create(struct service *service);
/* Call it once a second. It costs nothing in a cluster without inputs or reservations. */
void input_monitor_tick(struct input_monitor *self);
/* After service_close. Ignores NULL. */
void input_monitor_destroy(struct input_monitor *self);

#endif
