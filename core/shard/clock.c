/* The host's use of the steady clock (core/clock): what heartbeats carry for it, what a node with a wrong clock gives
 * up, and what the log says about it. */
#include <string.h>

#include "core/shard/host__.h"

#define LOOK_EVERY_NS     (100 * NS_PER_MS)
#define TRANSFER_EVERY_NS NS_PER_S
#define TIMELINE_EVERY_NS (10 * NS_PER_S)
#define LEAD_LOGGED_NS    (2 * STEADY_TOLERANCE_NS)

_Static_assert(STEADY_NODES_MAX == PAIRS_NODES_MAX, "the steady clock has a reading for every node");

static uint64_t read_at(struct host *self, uint64_t now)
{
    uint64_t time = steady_read(&self->clocks.steady, now, self->env.realtime_ns(self->env.arg), self->clock.last);
    hlc_merge(&self->clock, time);
    self->pairs.abstains = self->clocks.steady.state != STEADY_OK;
    return time;
}

uint64_t clock__read(struct host *self)
{
    uint64_t time = read_at(self, host__now(self));
    if (self->turn_wall != 0)
        self->turn_wall = time;
    return time;
}

void clock__begin(struct host *self)
{
    self->turn_wall = read_at(self, self->turn_ns);
}

uint64_t clock__before(struct host *self, uint64_t age_ns)
{
    return timeline_before(&self->clocks.steady.timeline, clock__read(self), age_ns);
}

bool clock__skewed(const struct host *self)
{
    return self->clocks.steady.state == STEADY_SKEWED;
}

bool clock__in_doubt(const struct host *self)
{
    /* While the cluster time differs from the wall clock, nothing but heartbeats keeps the nodes' times together. */
    return !self->clocks.steady.settled;
}

bool clock__may_reach(struct host *self, uint64_t time)
{
    if (time <= self->clock.last || time <= host__turn_wall(self) + HLC_AHEAD_MAX_NS)
        return true;
    /* The process may have been halted since the round began. */
    if (time <= clock__read(self) + HLC_AHEAD_MAX_NS)
        return true;
    /* A node that has just started knows only its stored time; the client and its own wall clock are two witnesses. */
    return self->clocks.steady.state == STEADY_UNCONFIRMED &&
           time <= self->env.realtime_ns(self->env.arg) + HLC_AHEAD_MAX_NS;
}

void host_clock_members(struct host *self, uint64_t nodes)
{
    self->clocks.members_known = true;
    self->pairs.bystanders = ~nodes;
    steady_set_peers(&self->clocks.steady, nodes & ~paxos_mask(self->options.pairs.node));
}

void clock__peer_added(struct host *self, uint16_t node)
{
    if (!self->clocks.members_known)
        steady_set_peers(&self->clocks.steady, self->clocks.steady.peers | paxos_mask(node));
}

const struct steady *host_steady(const struct host *self)
{
    return &self->clocks.steady;
}

void host_restore_timeline(struct host *self, const struct timeline_span *spans, uint32_t count)
{
    steady_restore(&self->clocks.steady, spans, count);
}

/* ---- Heartbeats ---- */

size_t clock__write(struct host *self, uint16_t node, struct peer_clock *out)
{
    const struct steady *steady = &self->clocks.steady;
    struct host__clock_peer *peer = &self->clocks.peers[node];
    if (host_peer_version(self, node) < PEER_VERSION_CLOCK)
        return 0;
    out->wall = self->env.realtime_ns(self->env.arg);
    out->time = steady->time;
    out->state = steady->state;
    out->span_count = 0;
    /* A peer takes its time from this message only together with the timeline that says how to measure ages in it. */
    bool starting = peer->incarnation != self->pairs.peers[node].incarnation || peer->state == STEADY_UNCONFIRMED;
    if (starting || steady->read_ns >= peer->timeline_due_ns) {
        peer->timeline_due_ns = steady->read_ns + TIMELINE_EVERY_NS;
        out->span_count = steady->timeline.count;
        memcpy(out->spans, steady->timeline.spans, out->span_count * sizeof(out->spans[0]));
    }
    return peer_clock_size(out->span_count);
}

void clock__hear(struct host *self, uint16_t from, const struct pairs_message *message, const struct peer_clock *clock)
{
    struct steady *steady = &self->clocks.steady;
    struct pairs_peer *pair = &self->pairs.peers[from];
    if (message->incarnation != pair->incarnation || message->peer_incarnation != self->options.pairs.incarnation)
        return;
    /* An older release reports only its hybrid logical clock, which is close to its wall clock. */
    uint64_t wall = clock != NULL ? clock->wall : message->time;
    if (message->type == PAIRS_BEAT_ACK && message->sent_ns != 0 && wall <= INT64_MAX)
        steady_hear(steady, from, wall, message->sent_ns, host__now(self));
    pair->skewed = clock != NULL && clock->state == STEADY_SKEWED;
    if (clock != NULL) {
        self->clocks.peers[from].incarnation = message->incarnation;
        self->clocks.peers[from].state = (enum steady_state)clock->state;
        for (uint32_t i = 0; i < clock->span_count; i++)
            timeline_add(&steady->timeline, clock->spans[i].from, clock->spans[i].to);
        if (clock->state != STEADY_UNCONFIRMED)
            steady_adopt(steady, clock->time);
    }
    (void)clock__read(self);
}

/* ---- What follows from the verdict ---- */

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
