/* The host's clocks and timer, and what heartbeats carry for the steady clock (core/clock). */
#include <string.h>

#include "core/shard/host__.h"

#define TIMELINE_EVERY_NS (10 * NS_PER_S)

_Static_assert(STEADY_NODES_MAX == PAIRS_NODES_MAX, "the steady clock has a reading for every node");

uint64_t host__now(const struct host *self)
{
    return self->env.monotonic_ns(self->env.arg);
}

uint64_t host__turn_wall(struct host *self)
{
    bool current = self->turn_wall != 0 && self->clock.last <= self->turn_wall + STEADY_TOLERANCE_NS;
    return current ? self->turn_wall : clock__read(self);
}

uint64_t host_time(struct host *self)
{
    return hlc_now(&self->clock, clock__read(self));
}

void host__due(struct host *self, uint64_t at_ns)
{
    if (at_ns < self->groups_due_ns)
        self->groups_due_ns = at_ns;
    if (at_ns < self->next_tick_ns)
        self->next_tick_ns = at_ns;
}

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

/* A restored store has the original's past. What its own nodes saw pass before the end of the restore is downtime. */
void clock__timeline(const struct host *self, struct timeline *out)
{
    const struct map_image *restore = &self->image.restore;
    out->count = 0;
    for (uint32_t i = 0; i < restore->span_count; i++)
        timeline_add(out, restore->spans[i].from, restore->spans[i].to);
    if (restore->at_ns != 0)
        timeline_add(out, restore->at_ns, restore->at_ns);
    if (restore->at_ns == 0 || restore->resumed_ns != 0)
        timeline_add_from(out, &self->clocks.steady.timeline, restore->resumed_ns);
}

uint64_t clock__before(struct host *self, uint64_t age_ns)
{
    const uint64_t now = clock__read(self);
    if (self->image.restore.at_ns == 0)
        return timeline_before(&self->clocks.steady.timeline, now, age_ns);
    struct timeline timeline;
    clock__timeline(self, &timeline);
    return timeline_before(&timeline, now, age_ns);
}

void clock__history_timeline(const struct host *self, struct timeline *out)
{
    const struct timeline_span copied = self->image.copied;
    clock__timeline(self, out);
    if (copied.from == 0)
        return;
    const struct timeline own = *out;
    out->count = 0;
    timeline_add(out, copied.from, copied.from);
    timeline_add_from(out, &own, copied.to);
}

uint64_t clock__history_before(struct host *self, uint64_t age_ns)
{
    if (self->image.copied.from == 0)
        return clock__before(self, age_ns);
    const uint64_t now = clock__read(self);
    struct timeline timeline;
    clock__history_timeline(self, &timeline);
    return timeline_before(&timeline, now, age_ns);
}

bool clock__skewed(const struct host *self)
{
    return self->clocks.steady.state == STEADY_SKEWED;
}

bool clock__may_reach(struct host *self, uint64_t time)
{
    if (time <= self->clock.last || time <= host__turn_wall(self) + HLC_AHEAD_MAX_NS)
        return true;
    /* The process may have been halted since the round began. */
    return time <= clock__read(self) + HLC_AHEAD_MAX_NS;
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
    if (message->type == PAIRS_BEAT_ACK && message->sent_ns != 0 && clock->wall <= INT64_MAX)
        steady_hear(steady, from, clock->wall, message->sent_ns, host__now(self));
    pair->skewed = clock->state == STEADY_SKEWED;
    self->clocks.peers[from].incarnation = message->incarnation;
    self->clocks.peers[from].state = (enum steady_state)clock->state;
    for (uint32_t i = 0; i < clock->span_count; i++)
        timeline_add(&steady->timeline, clock->spans[i].from, clock->spans[i].to);
    if (clock->state != STEADY_UNCONFIRMED)
        steady_adopt(steady, clock->time);
    (void)clock__read(self);
}
