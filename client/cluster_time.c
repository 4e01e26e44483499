/* The newest time that the nodes have reported, and the estimate of their present one. */
#include "client/client__.h"

/* Cluster time runs slowly while it is ahead of the nodes' clocks, and the estimate must not run away from it. */
#define ESTIMATE_LEAD_MAX_NS (5 * NS_PER_S)

uint64_t client__cluster_time(const struct sluice_client *self)
{
    /* A client's wall clock may be wrong by more than the nodes bear; what they said last, and the time since, is not.
     */
    if (self->now_time_at == 0)
        return clock_realtime_ns();
    return self->now_time + (clock_monotonic_ns() - self->now_time_at);
}

void client__saw_time(struct sluice_client *self, uint64_t time)
{
    if (time <= self->seen_time)
        return;
    self->seen_time = time;
    group__publish_times(self);
    uint64_t estimate = self->now_time_at == 0 ? 0 : client__cluster_time(self);
    if (time > estimate || estimate - time > ESTIMATE_LEAD_MAX_NS) {
        self->now_time = time;
        self->now_time_at = clock_monotonic_ns();
    }
}

uint64_t sluice_now_ns(const struct sluice_client *client)
{
    return client__cluster_time(client);
}

uint64_t sluice_time_ns(const struct sluice_client *client)
{
    return client->seen_time;
}
