/* A broker replays its retained messages at a subscription, and does not say how old they are. */
#ifndef CLI_BRIDGE_RETAINED_H
#define CLI_BRIDGE_RETAINED_H

#include "cli/bridge/bridge.h"

enum retained_age {
    RETAINED_NEW,
    RETAINED_OLD,
    RETAINED_UNDECIDED, /* it may repeat an earlier value, or be that earlier message */
};

/* Compares a replayed message with its key's history. `event_ns` is 0 if it has no event time. The result is void if
 * the bridge is stopping. */
enum retained_age retained_judge(struct bridge *bridge, const char *key, struct slice payload, uint64_t event_ns);

#endif
