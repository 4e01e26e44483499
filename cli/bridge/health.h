#ifndef CLI_BRIDGE_HEALTH_H
#define CLI_BRIDGE_HEALTH_H

#include "cli/bridge/bridge.h"

/* Sends the bridge's heartbeats, under the name of its state's prefix, until bridge_health_stop. */
void bridge_health_start(struct bridge *bridge);
void bridge_health_stop(void);

#endif
