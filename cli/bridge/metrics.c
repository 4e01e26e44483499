#include "cli/bridge/metrics.h"

#include "cli/common/cli.h"
#include "core/base/metrics/prometheus.h"

static const struct {
    const char *name, *help;
} families[BRIDGE_METRICS] = {
    [BRIDGE_SUBSCRIBED] = {"subscribed", "1 while the bridge is connected and subscribed."},
    [BRIDGE_STORE_WAITING] = {"store_waiting",
                              "Requests that the bridge is retrying because the store is unavailable."},
    [BRIDGE_BROKER_WAITING] = {"broker_waiting", "Connections that the bridge is trying to establish."},
    [BRIDGE_STORED] = {"stored_total", "Messages stored."},
    [BRIDGE_STORED_BYTES] = {"stored_bytes_total", "Payload bytes of the messages stored."},
    [BRIDGE_WITHOUT_TIME] = {"without_time_total", "Messages stored whose event time was missing or invalid."},
    [BRIDGE_LATE] = {"late_total", "Messages stored that came after their event time was final."},
    [BRIDGE_REPEATS] = {"repeats_total", "Messages skipped because they repeat a stored reading."},
    [BRIDGE_RETAINED_SKIPPED] = {"retained_skipped_total", "Retained messages that were not known to be new."},
    [BRIDGE_PUBLISHED] = {"published_total", "Changes that the broker has accepted."},
    [BRIDGE_THROTTLED] = {"throttled_total", "Attempts to publish that met the broker's rate limit or quota."},
    [BRIDGE_DEAD_LETTERS] = {"dead_letters_total", "Dead letters, including those that are only in the log."},
    [BRIDGE_DISCONNECTS] = {"disconnects_total", "Connections to the broker that were lost."},
    [BRIDGE_SESSIONS_LOST] = {"sessions_lost_total", "Times that the broker had lost the session and its queue."},
};

static void write_page(const void *arg, struct bytes *out)
{
    const struct bridge_metrics *self = arg;
    bool failed = false;
    struct prometheus page = {
        .out = out, .failed = &failed, .common = PROMETHEUS_LABELS({"bridge", .text = self->bridge_name})};
    for (size_t i = 0; i < BRIDGE_METRICS; i++) {
        char name[64];
        (void)snprintf(name, sizeof(name), "sluice_bridge_%s", families[i].name);
        prometheus_single(&page, name, self->values[i], families[i].help);
    }
    cli_must_status(failed ? SLUICE_MEMORY : SLUICE_OK);
}

const char *bridge_metrics_serve(struct bridge_metrics *self, const char *bridge_name, const char *address)
{
    self->bridge_name = bridge_name;
    self->server = (struct metrics_server){.write_page = write_page, .arg = self};
    return metrics_server_start(&self->server, address);
}
