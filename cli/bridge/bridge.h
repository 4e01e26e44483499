/* What the bridge's two threads share. */
#ifndef CLI_BRIDGE_BRIDGE_H
#define CLI_BRIDGE_BRIDGE_H

#include <stdatomic.h>

#include "cli/bridge/metrics.h"
#include "cli/bridge/options.h"
#include "core/base/log/repeat.h"

#define BRIDGE_LOG         "mqtt"
#define BRIDGE_MARK        "sluice-bridge" /* the user property of published messages */
#define BRIDGE_ERROR_BYTES 1024

struct bridge {
    struct bridge_options options;
    struct bridge_metrics metrics;
    atomic_bool stopping, failed;
};

/* Logs the error and stops both directions. */
void bridge_fail(struct bridge *self, const char *format, ...) __attribute__((format(printf, 2, 3)));
/* Waits before a retry, longer each time; start with *pause_ms = 0. False: the bridge is stopping. */
bool bridge_back_off(const struct bridge *self, unsigned *pause_ms);

/* The threads. Each takes the bridge, and returns once it is stopping. */
void *subscriber_run(void *bridge);
void *publisher_run(void *bridge);

#endif
