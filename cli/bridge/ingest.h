/* One message as a version. */
#ifndef CLI_BRIDGE_INGEST_H
#define CLI_BRIDGE_INGEST_H

#include <mosquitto.h>

#include "cli/bridge/bridge.h"

/* Returns true once the message may be acknowledged: it is committed, is a committed dead letter, or is known
 * already. False: the bridge is stopping. `resumed`: the session had a filter for this topic before this connection. */
bool ingest_message(struct bridge *bridge, const struct mosquitto_message *message,
                    const mosquitto_property *properties, bool resumed);

#endif
