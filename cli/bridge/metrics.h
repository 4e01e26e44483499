/* The bridge's metrics. Any thread. */
#ifndef CLI_BRIDGE_METRICS_H
#define CLI_BRIDGE_METRICS_H

#include "cli/common/service/metrics_server.h"

enum bridge_metric {
    BRIDGE_SUBSCRIBED,
    BRIDGE_STORE_WAITING,
    BRIDGE_BROKER_WAITING,
    BRIDGE_STORED,
    BRIDGE_STORED_BYTES,
    BRIDGE_WITHOUT_TIME,
    BRIDGE_LATE,
    BRIDGE_REPEATS,
    BRIDGE_RETAINED_SKIPPED,
    BRIDGE_PUBLISHED,
    BRIDGE_THROTTLED,
    BRIDGE_DEAD_LETTERS,
    BRIDGE_DISCONNECTS,
    BRIDGE_SESSIONS_LOST,
    BRIDGE_METRICS,
};

struct bridge_metrics {
    _Atomic uint64_t values[BRIDGE_METRICS];
    const char *bridge_name;
    struct metrics_server server;
};

/* Serves /metrics at HOST:PORT. Returns NULL, or a static error. */
const char *bridge_metrics_serve(struct bridge_metrics *self, const char *bridge_name, const char *address);

#endif
