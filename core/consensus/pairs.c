#include "core/consensus/pairs.h"

#include <string.h>

#include "core/base/panic.h"

/* The peer timeout is this multiple of the estimated delay: stalls on a starved host have a long tail. */
#define TIMEOUT_DELAYS 8U
/* A delay beyond this and beyond twice the peer timeout is an outage, which should not slow down the next failover. */
#define OUTAGE_NS UINT64_C(500000000)

static uint64_t lease_max(const struct pairs *self)
{
    return self->options.idle_lease_ns > self->options.lease_ns ? self->options.idle_lease_ns : self->options.lease_ns;
}

static bool busy(const struct pairs *self, uint64_t now_ns)
{
    return self->work_ns != 0 && now_ns - self->work_ns < self->options.idle_after_ns;
}

static uint64_t higher(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static void adapt_timeout(struct pairs *self, uint64_t now_ns)
{
    uint64_t wanted = TIMEOUT_DELAYS * delays_estimate(&self->delays, now_ns);
    if (wanted > self->options.timeout_max_ns)
        wanted = self->options.timeout_max_ns;
    self->timeout_ns = higher(wanted, higher(self->options.timeout_ns, self->options.lease_ns));
}

/* Something that began at `from_ns` and may take `intended_ns` has ended now. */
static void note_delay(struct pairs *self, uint64_t from_ns, uint64_t intended_ns, uint64_t now_ns)
{
    if (now_ns < from_ns + intended_ns + self->options.beat_ns)
        return;
    uint64_t delay = now_ns - from_ns - intended_ns;
    if (delay > higher(OUTAGE_NS, 2 * self->timeout_ns))
        self->outage_ended_ns = now_ns;
    if (from_ns < self->outage_ended_ns)
        return;
    delays_note(&self->delays, from_ns, delay, now_ns);
    adapt_timeout(self, now_ns);
}

/* A lease between the two usual lengths would not help: an idle voter delays its acknowledgement of any long one. */
static uint64_t lease_wanted(const struct pairs *self, bool is_busy)
{
    return is_busy && self->timeout_ns < self->options.idle_lease_ns ? self->options.lease_ns
                                                                     : self->options.idle_lease_ns;
}

static struct pairs_effect *effect_add(struct pairs_effects *effects)
{
    ASSERT(effects->count < PAIRS_EFFECTS_MAX);
    struct pairs_effect *effect = &effects->items[effects->count++];
    memset(effect, 0, sizeof(*effect));
    return effect;
}

void pairs_init(struct pairs *self, const struct pairs_options *options, uint64_t now_ns, uint64_t ceilings_max)
{
    ASSERT(options->node > 0 && options->node < PAIRS_NODES_MAX && options->incarnation > 0);
    memset(self, 0, sizeof(*self));
    self->options = *options;
    self->started_ns = now_ns;
    self->ceiling_highest = ceilings_max;
    self->ceiling_wanted = 0;
    adapt_timeout(self, now_ns);
}

void pairs_set_member(struct pairs *self, uint16_t node, bool member)
{
    ASSERT(node > 0 && node < PAIRS_NODES_MAX && node != self->options.node);
    if (self->peers[node].known == member)
        return;
    memset(&self->peers[node], 0, sizeof(self->peers[node]));
    self->peers[node].known = member;
    self->unsynced[node].count = 0;
}

static void acknowledge(struct pairs *self, uint16_t node, uint64_t sent_ns, uint64_t lease_ns, uint64_t time,
                        struct pairs_effects *effects)
{
    const struct pairs_peer *peer = &self->peers[node];
    struct pairs_effect *effect = effect_add(effects);
    effect->type = PAIRS_EFFECT_SEND;
    effect->node = node;
    effect->message = (struct pairs_message){
        .type = PAIRS_BEAT_ACK,
        .incarnation = self->options.incarnation,
        .peer_incarnation = peer->incarnation,
        .sent_ns = sent_ns,
        .lease_ns = lease_ns,
        .ceiling = peer->ceiling_durable,
        .defections = peer->defections,
        .time = time,
    };
}

static void beat(struct pairs *self, uint16_t node, uint64_t now_ns, uint64_t time, struct pairs_effects *effects)
{
    struct pairs_peer *peer = &self->peers[node];
    bool is_busy = busy(self, now_ns);
    if (peer->owed_sent_ns != 0) {
        acknowledge(self, node, peer->owed_sent_ns, peer->owed_lease_ns, time, effects);
        peer->owed_sent_ns = 0;
        peer->ceiling_news = false;
    }
    struct pairs_effect *effect = effect_add(effects);
    effect->type = PAIRS_EFFECT_SEND;
    effect->node = node;
    effect->message = (struct pairs_message){
        .type = PAIRS_BEAT,
        .incarnation = self->options.incarnation,
        .peer_incarnation = peer->incarnation,
        .sent_ns = now_ns,
        .lease_ns = lease_wanted(self, is_busy),
        .ceiling = self->ceiling_wanted,
        .time = time,
    };
    if (!is_busy)
        peer->idle_sent_ns = now_ns;
    peer->next_beat_ns = now_ns + (is_busy ? self->options.beat_ns : self->options.idle_beat_ns);
}

uint64_t pairs_due_ns(const struct pairs *self)
{
    uint64_t due = UINT64_MAX;
    for (uint16_t node = 1; node < PAIRS_NODES_MAX; node++)
        if (self->peers[node].known && self->peers[node].next_beat_ns < due)
            due = self->peers[node].next_beat_ns;
    return due;
}

/* An outage says nothing about a disk. */
static void time_sync(struct pairs *self, uint16_t node, uint64_t durable, uint64_t now_ns)
{
    struct ceilings_timer *timer = &self->sync_times[node];
    if (self->peers[node].silent || self->peers[node].suspected)
        *timer = (struct ceilings_timer){0};
    else
        ceilings_time(timer, self->ceiling_wanted, durable, now_ns);
    self->sync_longest_ns = higher(self->sync_longest_ns, timer->took_ns);
}

void pairs_tick(struct pairs *self, uint64_t now_ns, uint64_t time, struct pairs_effects *effects, uint64_t *next_ns)
{
    adapt_timeout(self, now_ns);
    if (self->ceiling_wanted > self->ceiling_own_pending) {
        struct pairs_effect *effect = effect_add(effects);
        effect->type = PAIRS_EFFECT_PERSIST_CEILING;
        effect->node = self->options.node;
        effect->ceiling = self->ceiling_wanted;
        effect->sequence = ++self->sequence;
        self->ceiling_own_pending = self->ceiling_wanted;
        ceilings_add(&self->unsynced[self->options.node], effect->ceiling, effect->sequence);
        if (self->ceiling_wanted > self->ceiling_highest)
            self->ceiling_highest = self->ceiling_wanted;
    }
    self->sync_longest_ns = 0;
    time_sync(self, self->options.node, self->ceiling_own_durable, now_ns);
    for (uint16_t node = 1; node < PAIRS_NODES_MAX; node++) {
        struct pairs_peer *peer = &self->peers[node];
        if (!peer->known)
            continue;
        peer->silent = now_ns > peer->heard_ns + higher(lease_max(self), self->timeout_ns);
        time_sync(self, node, peer->their_ceiling, now_ns);
        if (peer->next_beat_ns != 0)
            note_delay(self, peer->next_beat_ns, 0, now_ns);
        if (now_ns >= peer->next_beat_ns)
            beat(self, node, now_ns, time, effects);
        if (peer->ceiling_news) {
            /* Says at once that a ceiling is durable, without a lease: its beat was answered before. */
            peer->ceiling_news = false;
            acknowledge(self, node, 0, 0, time, effects);
        }
    }
    *next_ns = pairs_due_ns(self);
}

/* A peer's process began anew: what its former one was promised or promised has ended with it. */
static void meet(struct pairs_peer *peer, uint64_t incarnation)
{
    peer->incarnation = incarnation;
    peer->dead = false;
    peer->granted_until_ns = 0;
    peer->owed_sent_ns = 0;
    peer->lease_until_ns = 0;
    peer->granted_ns = peer->leased_ns = 0;
    peer->their_defections = 0;
    peer->their_ceiling = 0;
    peer->next_beat_ns = 0;
}

/* Idle nodes wake each other as seldom as they can: who hears a beat when its own are soon due sends them now, with the
 * acknowledgement, and the next ones a little later than the other's, which so sets the pace for all. */
static void join_in(struct pairs *self, uint64_t now_ns, uint64_t time, struct pairs_effects *effects)
{
    uint64_t soon = now_ns + self->options.idle_beat_ns / 2;
    for (uint16_t node = 1; node < PAIRS_NODES_MAX; node++) {
        struct pairs_peer *peer = &self->peers[node];
        if (!peer->known || peer->next_beat_ns > soon)
            continue;
        beat(self, node, now_ns, time, effects);
        peer->next_beat_ns += self->options.idle_beat_ns / 4;
    }
}

static void receive_beat(struct pairs *self, uint16_t from, const struct pairs_message *message, uint64_t now_ns,
                         uint64_t time, struct pairs_effects *effects)
{
    struct pairs_peer *peer = &self->peers[from];
    uint64_t lease = message->lease_ns > lease_max(self) ? lease_max(self) : message->lease_ns;
    if (peer->dead)
        lease = 0;
    /* The renewal of a lease that still runs for long, asked for by an idle node. */
    bool can_wait = now_ns < peer->granted_until_ns && lease > self->options.lease_ns && !busy(self, now_ns);
    if (now_ns + lease > peer->granted_until_ns)
        peer->granted_until_ns = now_ns + lease;
    if (lease > 0)
        peer->granted_ns = now_ns;
    if (message->ceiling > peer->ceiling_pending) {
        struct pairs_effect *effect = effect_add(effects);
        effect->type = PAIRS_EFFECT_PERSIST_CEILING;
        effect->node = from;
        effect->ceiling = message->ceiling;
        effect->sequence = ++self->sequence;
        peer->ceiling_pending = message->ceiling;
        ceilings_add(&self->unsynced[from], effect->ceiling, effect->sequence);
        if (message->ceiling > self->ceiling_highest)
            self->ceiling_highest = message->ceiling;
    }
    if (can_wait && peer->ceiling_durable == peer->ceiling_pending) {
        peer->owed_sent_ns = message->sent_ns;
        peer->owed_lease_ns = lease;
        join_in(self, now_ns, time, effects);
    } else {
        acknowledge(self, from, message->sent_ns, lease, time, effects);
    }
}

static void receive_ack(struct pairs *self, uint16_t from, const struct pairs_message *message)
{
    struct pairs_peer *peer = &self->peers[from];
    if (message->peer_incarnation != self->options.incarnation)
        return;
    /* Counted from sending, and shortened by how much faster the voter's clock may run than ours. */
    uint64_t lease = message->lease_ns - message->lease_ns / 1000000 * self->options.drift_ppm;
    if (message->lease_ns > 0 && message->sent_ns + lease > peer->lease_until_ns)
        peer->lease_until_ns = message->sent_ns + lease;
    if (message->defections > peer->their_defections)
        peer->their_defections = message->defections;
    if (message->ceiling > peer->their_ceiling)
        peer->their_ceiling = message->ceiling;
}

/* A beat that waited behind others says little of the distance, so a longer time is believed by and by. */
static void note_round_trip(struct pairs_peer *peer, uint64_t took_ns)
{
    if (peer->round_trip_ns == 0 || took_ns < peer->round_trip_ns)
        peer->round_trip_ns = took_ns;
    else
        peer->round_trip_ns += (took_ns - peer->round_trip_ns) / 16;
}

/* An idle voter may hold the acknowledgement of a long lease back, until this node's next heartbeat replaces it or its
 * own is due (see join_in). */
static void note_lease(struct pairs *self, struct pairs_peer *peer, const struct pairs_message *message,
                       uint64_t now_ns)
{
    if (message->lease_ns == 0 || message->sent_ns <= peer->leased_ns)
        return;
    uint64_t held = message->sent_ns <= peer->idle_sent_ns ? self->options.idle_beat_ns / 4 * 5 : self->options.beat_ns;
    /* The first heartbeat to a process may have waited for its start. */
    if (peer->leased_ns != 0 && (self->bystanders >> (peer - self->peers) & 1) == 0)
        note_delay(self, message->sent_ns, message->lease_ns > self->options.lease_ns ? held : 0, now_ns);
    peer->leased_ns = message->sent_ns;
}

enum sluice_status pairs_receive(struct pairs *self, uint16_t from, const struct pairs_message *message,
                                 uint64_t now_ns, uint64_t time, struct pairs_effects *effects)
{
    if (from == 0 || from >= PAIRS_NODES_MAX || !self->peers[from].known || message->incarnation == 0)
        return SLUICE_INVALID;
    if (message->type != PAIRS_BEAT && message->type != PAIRS_BEAT_ACK)
        return SLUICE_INVALID;
    if (message->type == PAIRS_BEAT_ACK && message->sent_ns > now_ns)
        return SLUICE_INVALID;
    struct pairs_peer *peer = &self->peers[from];
    if (message->incarnation < peer->incarnation)
        return SLUICE_OK; /* of a process that is no more */
    if (message->incarnation > peer->incarnation)
        meet(peer, message->incarnation);
    peer->suspected = false;
    peer->silent = false;
    peer->heard_ns = now_ns;
    if (message->type == PAIRS_BEAT)
        receive_beat(self, from, message, now_ns, time, effects);
    else
        receive_ack(self, from, message);
    time_sync(self, from, peer->their_ceiling, now_ns);
    if (message->type == PAIRS_BEAT_ACK && message->sent_ns != 0 &&
        message->peer_incarnation == self->options.incarnation) {
        note_round_trip(peer, now_ns - message->sent_ns);
        note_lease(self, peer, message, now_ns);
    }
    return SLUICE_OK;
}

void pairs_persisted(struct pairs *self, uint64_t sequence)
{
    self->ceiling_own_durable =
        higher(self->ceiling_own_durable, ceilings_synced(&self->unsynced[self->options.node], sequence));
    for (uint16_t node = 1; node < PAIRS_NODES_MAX; node++) {
        struct pairs_peer *peer = &self->peers[node];
        const uint64_t synced = peer->known ? ceilings_synced(&self->unsynced[node], sequence) : 0;
        if (synced > peer->ceiling_durable) {
            ASSERT(synced <= peer->ceiling_pending);
            peer->ceiling_durable = synced;
            peer->ceiling_news = true;
        }
    }
}

void pairs_peer_down(struct pairs *self, uint16_t node, uint64_t incarnation, bool proof)
{
    if (node == 0 || node >= PAIRS_NODES_MAX || !self->peers[node].known)
        return;
    struct pairs_peer *peer = &self->peers[node];
    if (incarnation < peer->incarnation)
        return; /* another process has followed it, which holds grants of its own */
    if (incarnation > peer->incarnation)
        meet(peer, incarnation);
    peer->suspected = true;
    if (proof) {
        peer->dead = true;
        peer->granted_until_ns = 0;
        peer->owed_sent_ns = 0;
    }
}

void pairs_work(struct pairs *self, uint64_t now_ns)
{
    bool was_busy = busy(self, now_ns);
    self->work_ns = now_ns;
    if (was_busy)
        return;
    for (uint16_t node = 1; node < PAIRS_NODES_MAX; node++)
        self->peers[node].next_beat_ns = 0;
}

void pairs_want_ceiling(struct pairs *self, uint64_t time, uint64_t wall)
{
    uint64_t span = self->options.ceiling_ahead_ns, most = wall + span;
    /* Half of the span is slack: as long as that is left nothing needs to be written. */
    if (time <= self->ceiling_wanted && wall + span / 2 <= self->ceiling_wanted)
        return;
    /* What can't be reached yet is approached in steps, each of which is written. */
    if (most <= self->ceiling_wanted || (most < time && most - self->ceiling_wanted < span / 8))
        return;
    self->ceiling_wanted = most;
    for (uint16_t node = 1; node < PAIRS_NODES_MAX; node++)
        self->peers[node].next_beat_ns = 0;
}

bool pairs_grant_runs(const struct pairs *self, uint16_t holder, uint64_t now_ns)
{
    if (holder == 0 || holder >= PAIRS_NODES_MAX || holder == self->options.node)
        return false;
    const struct pairs_peer *peer = &self->peers[holder];
    if (peer->dead)
        return false;
    return now_ns < peer->granted_until_ns;
}

bool pairs_fresh(const struct pairs *self, uint64_t now_ns)
{
    return now_ns < self->started_ns + lease_max(self);
}

/* With the shortest timeout, the lease alone decides. */
static bool within_timeout(const struct pairs *self, uint64_t since_ns, uint64_t now_ns)
{
    return self->timeout_ns > self->options.lease_ns && since_ns != 0 && now_ns < since_ns + self->timeout_ns;
}

bool pairs_answers(const struct pairs *self, uint16_t node, uint64_t now_ns)
{
    const struct pairs_peer *peer = &self->peers[node];
    return now_ns < peer->lease_until_ns || within_timeout(self, peer->leased_ns, now_ns);
}

bool pairs_alive(const struct pairs *self, uint16_t node, uint64_t incarnation, uint64_t now_ns)
{
    if (node == self->options.node)
        return incarnation == 0 || incarnation == self->options.incarnation;
    if (node == 0 || node >= PAIRS_NODES_MAX)
        return false;
    const struct pairs_peer *peer = &self->peers[node];
    return peer->known && !peer->dead && !peer->suspected &&
           (now_ns < peer->granted_until_ns || within_timeout(self, peer->granted_ns, now_ns)) &&
           (incarnation == 0 || incarnation == peer->incarnation);
}

void pairs_defect(struct pairs *self, uint16_t holder)
{
    if (holder > 0 && holder < PAIRS_NODES_MAX && holder != self->options.node)
        self->peers[holder].defections++;
}
