/* The changes under --publish, from a cursor that is saved in the store. */
#ifndef CLI_BRIDGE_CHANGES_H
#define CLI_BRIDGE_CHANGES_H

#include "cli/bridge/bridge.h"

enum change_result {
    CHANGE_DELIVERED, /* to the broker or as a dead letter */
    CHANGE_IGNORED,
    CHANGE_INTERRUPTED, /* the bridge is stopping, and the cursor stays before the change */
};

struct change_handler {
    /* `event` is "put" or "delete", and `version` is the watch's JSON. */
    enum change_result (*on_change)(void *arg, const char *event, const json_t *version);
    /* About once a second while the store is available. */
    void (*on_progress)(void *arg);
    void *arg;
};

/* Returns once the bridge is stopping. */
void changes_follow(struct bridge *bridge, const struct change_handler *handler);

#endif
