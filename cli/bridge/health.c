/* A bridge works while it has its broker and the store takes its writes, whether or not there are messages. */
#include "cli/bridge/health.h"

#include <string.h>

#include "cli/common/service/heartbeat.h"

static struct heartbeat_thread thread;
static struct heartbeat heartbeat = {.kind = "bridge"};

static void report(struct heartbeat_thread *self)
{
    const struct bridge *bridge = self->arg;
    const _Atomic uint64_t *values = bridge->metrics.values;
    char error[BRIDGE_ERROR_BYTES] = "";
    if (values[BRIDGE_BROKER_WAITING] > 0)
        (void)snprintf(error, sizeof(error), "cannot connect to the broker at %s", bridge->options.broker);
    else if (values[BRIDGE_STORE_WAITING] > 0)
        (void)snprintf(error, sizeof(error), "the store does not accept its requests");
    else if (bridge->options.filters.count > 0 && values[BRIDGE_SUBSCRIBED] == 0)
        (void)snprintf(error, sizeof(error), "it has not subscribed at %s", bridge->options.broker);
    if (!bridge->stopping)
        heartbeat_report(self, &heartbeat, error[0] != '\0' ? error : NULL);
}

void bridge_health_start(struct bridge *bridge)
{
    heartbeat.name = bridge->options.state; /* the gateway drops its slash */
    thread = (struct heartbeat_thread){.common = &bridge->options.common, .report = report, .arg = bridge};
    const int error = heartbeat_start(&thread);
    if (error != 0)
        bridge_fail(bridge, "cannot start a thread: %s", strerror(error));
}

void bridge_health_stop(void)
{
    heartbeat_stop(&thread);
}
