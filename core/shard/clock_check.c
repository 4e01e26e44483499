/* Logs changes of the clock's state, and hands leadership over while this node's clock is wrong. */
#include "core/shard/host__.h"

#define LOOK_EVERY_NS     (100 * NS_PER_MS)
#define TRANSFER_EVERY_NS NS_PER_S
#define LEAD_LOGGED_NS    (2 * STEADY_TOLERANCE_NS)

static double seconds(int64_t span_ns)
{
    return (span_ns < 0 ? -(double)span_ns : (double)span_ns) / (double)NS_PER_S;
}

static void log_changes(struct host *self)
{
    struct host__clocks *clocks = &self->clocks;
    const struct steady *steady = &clocks->steady;
    int64_t skew = steady_skew_ns(steady), lead = steady_lead_ns(steady);
    if (steady->state == STEADY_UNCONFIRMED)
        return;
    if (clock__skewed(self) && !clocks->logged_skew)
        LOG_WARN("clock",
                 "this node's clock is %.1f s %s the cluster's; until it agrees again, the node gives up leadership "
                 "and takes its time from the other nodes. Check its time service",
                 seconds(skew), skew > 0 ? "ahead of" : "behind");
    else if (!clock__skewed(self) && clocks->logged_skew)
        LOG_INFO("clock", "this node's clock agrees with the cluster's again");
    clocks->logged_skew = clock__skewed(self);
    bool apart = seconds(lead) > seconds(clocks->logged_lead ? STEADY_TOLERANCE_NS : LEAD_LOGGED_NS);
    if (apart && !clocks->logged_lead && lead > 0)
        LOG_WARN(
            "clock",
            "the wall clock is %.1f s behind the store's timestamps, which never go back; they advance more slowly "
            "until it has caught up",
            seconds(lead));
    else if (apart && !clocks->logged_lead)
        LOG_WARN("clock",
                 "the wall clock has stepped forward by %.1f s; timestamps follow once a majority of the nodes has "
                 "shown that time for %llu s, and the step does not count as age for retention",
                 seconds(lead), (unsigned long long)(STEADY_SETTLE_NS / NS_PER_S));
    else if (!apart && clocks->logged_lead)
        LOG_INFO("clock", "the store's timestamps agree with the wall clock again");
    clocks->logged_lead = apart;
}

void clock__tick(struct host *self)
{
    struct host__clocks *clocks = &self->clocks;
    uint64_t now = host__turn(self);
    if (now < clocks->look_ns)
        return;
    clocks->look_ns = now + LOOK_EVERY_NS;
    clocks->steady.leads = (!clocks->steady.majority_heard || clock__skewed(self)) && host_leads(self) > 0;
    (void)clock__read(self);
    log_changes(self);
    if (timeline_gap_end(&clocks->steady.timeline) != clocks->gap_end) {
        /* The time may have stepped. Peers refuse the clients that have seen the new time until they know it too. */
        clocks->gap_end = timeline_gap_end(&clocks->steady.timeline);
        for (uint16_t node = 1; node < PAIRS_NODES_MAX; node++)
            self->pairs.peers[node].next_beat_ns = clocks->peers[node].timeline_due_ns = 0;
        self->next_tick_ns = 0;
    }
    if (clock__skewed(self) && clocks->steady.leads && now >= clocks->transfer_ns) {
        clocks->transfer_ns = now + TRANSFER_EVERY_NS;
        host_transfer_all(self);
    }
}
