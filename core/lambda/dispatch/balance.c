/* 1. A node's cost is the time until it would finish the event: its run time, multiplied by its runs per slot.
 * 2. A new key goes to the cheapest node.
 * 3. A known key stays, and adds up what it would have gained elsewhere. It moves when that exceeds the price of a
 * move.
 * 4. Leaders do not see each other's events, and assume that a node is idle once its report is old. So a request names
 *    its alternative, and the callee refuses if its true cost is too high. Each response has a new report. */
#include "core/lambda/dispatch/balance.h"

#include <stddef.h>

#include "core/base/clock.h"
#include "core/base/panic.h"

#define LONG_RUN_US      2000U  /* runs may leave the leader above this, and return below half of it */
#define SAMPLE_US_MAX    64000U /* so that one pause does not make short runs look long */
#define SAMPLES_MAX      64U
#define BYTES_PER_US     250U              /* assumed of the network */
#define UNMEASURED_NS    (500 * NS_PER_MS) /* a first run that takes so long is not short */
#define MOVE_US_MIN      250000U           /* the price of a move is two runs, within these bounds */
#define MOVE_US_MAX      2000000U
#define MEAN_US          500000U
#define SPEED_EXPIRES_NS (10 * NS_PER_S) /* a slow node that has had no run for so long gets another chance */
#define TRUST_NS_MIN     (20 * NS_PER_MS)
#define TRUST_NS_MAX     (1 * NS_PER_S)
#define REFUSALS_MAX     20U        /* in a row; each lengthens the pause between requests, up to 360 ms */
#define RUNS_MAX         (1U << 20) /* keeps products of reported numbers in range */

static uint64_t lower(uint64_t a, uint64_t b)
{
    return a < b ? a : b;
}

static uint64_t higher(uint64_t a, uint64_t b)
{
    return a > b ? a : b;
}

static uint32_t minus(uint32_t a, uint32_t b)
{
    return a > b ? a - b : 0;
}

static uint32_t known_or(uint32_t value, uint32_t otherwise)
{
    return value != 0 ? value : otherwise;
}

/* --- Measurements --- */

/* One slow run at most doubles the mean, but two in a row count in full. */
static uint32_t smooth(uint64_t mean_us, uint32_t sample_us, uint32_t previous_us)
{
    if (mean_us == 0)
        return sample_us;
    return (uint32_t)higher((3 * mean_us + lower(sample_us, 5 * mean_us)) / 4, lower(sample_us, previous_us));
}

static void sample_typical(struct balance *self, uint32_t took_us)
{
    self->samples += self->samples < SAMPLES_MAX;
    const uint32_t sum_us = self->typical_us * (self->samples - 1) + (uint32_t)lower(took_us, SAMPLE_US_MAX);
    self->typical_us = sum_us / self->samples;
    self->long_runs = self->long_runs ? self->typical_us >= LONG_RUN_US / 2
                                      : self->typical_us >= LONG_RUN_US && sum_us >= SAMPLE_US_MAX;
}

void balance_observe(struct balance *self, uint32_t slots, uint32_t runs, uint64_t now)
{
    self->load.slots = slots;
    self->load.runs = (uint32_t)lower((uint64_t)runs + self->backlog, RUNS_MAX);
    if (now <= self->observed_ns)
        return;
    const uint64_t us = lower((now - self->observed_ns) / NS_PER_US, MEAN_US);
    self->mean = (self->mean * (MEAN_US - us) + ((uint64_t)self->load.runs * RUN_LOAD_UNIT << 16) * us) / MEAN_US;
    self->load.mean = (uint32_t)(self->mean >> 16);
    self->observed_ns = now;
    if (runs == 0 && now > self->ran_ns + SPEED_EXPIRES_NS)
        self->run_us = self->local_samples = 0;
    if (runs == 0)
        self->idle_ns = now;
    /* A node that turns slow or hangs shows it before any run has ended. */
    const uint64_t silent_us = (now - lower(higher(self->ran_ns, self->idle_ns), now)) / NS_PER_US;
    self->load.run_us = self->run_us == 0 ? 0 : (uint32_t)higher(self->run_us, lower(silent_us, UINT32_MAX));
}

void balance_ran(struct balance *self, uint32_t took_us, uint64_t now)
{
    self->ran_ns = now;
    if (took_us == 0)
        return;
    /* The first run of each sandbox may have loaded a model. */
    const bool warming = self->local_samples <= self->load.slots;
    self->local_samples += warming;
    /* If no other run has ended meanwhile either, this one was no outlier. */
    if (self->load.slots > 1 && self->load.runs > 1 && self->load.run_us > self->run_us)
        self->last_us = self->load.run_us;
    self->run_us = warming && took_us < self->run_us ? took_us : smooth(self->run_us, took_us, self->last_us);
    self->load.run_us = self->run_us;
    self->last_us = took_us;
    sample_typical(self, took_us);
}

void balance_heard(struct balance *self, uint16_t node, const struct wire_run_report *report, bool refused,
                   uint64_t now)
{
    struct balance_peer *peer = &self->peers[node];
    peer->load = report->load;
    peer->load.slots = (uint32_t)lower(known_or(report->load.slots, 1), RUNS_MAX);
    peer->heard_ns = now;
    /* A refusal wastes a transfer, so a full cluster is asked less and less often. */
    peer->refusals = refused ? (uint32_t)lower(peer->refusals + 1, 7) : 0;
    const uint64_t vacancy_ns = higher(peer->load.run_us * NS_PER_US / peer->load.slots, TRUST_NS_MIN);
    peer->trusted_ns = now + lower(vacancy_ns << minus(peer->refusals, 1), TRUST_NS_MAX);
    if (refused) {
        self->refusals = now > self->probe_ns + TRUST_NS_MAX ? 1 : (uint32_t)lower(self->refusals + 1, REFUSALS_MAX);
        self->probe_ns = now + minus(self->refusals, 2) * TRUST_NS_MIN;
    }
    if (report->took_us != 0)
        sample_typical(self, report->took_us);
}

/* --- Keys --- */

static struct balance_key *key_find(struct balance *self, uint32_t id)
{
    struct balance_key *set = self->keys[id % BALANCE_SETS];
    for (size_t i = 0; i < BALANCE_WAYS; i++)
        if (set[i].id == id && set[i].ran_ns != 0)
            return &set[i];
    return NULL;
}

static struct balance_key *key_add(struct balance *self, uint32_t id, uint16_t node)
{
    struct balance_key *set = self->keys[id % BALANCE_SETS], *oldest = set;
    for (size_t i = 1; i < BALANCE_WAYS; i++)
        if (set[i].ran_ns < oldest->ran_ns)
            oldest = &set[i];
    *oldest = (struct balance_key){.id = id, .node = node};
    return oldest;
}

uint16_t balance_home(struct balance *self, uint32_t id)
{
    const struct balance_key *key = key_find(self, id);
    return key == NULL ? BALANCE_NOWHERE : key->node;
}

void balance_settle(struct balance *self, uint32_t id, uint16_t node, uint32_t took_us, uint32_t ahead, uint64_t now)
{
    struct balance_key *key = key_find(self, id);
    const bool arrived = key == NULL || key->node != node;
    if (key == NULL)
        key = key_add(self, id, node);
    key->ran_ns = now;
    key->ahead = (uint16_t)lower(ahead, UINT16_MAX);
    if (arrived) { /* the first run on a node says little about the later ones */
        key->floor_us = known_or(key->run_us, key->floor_us);
        key->run_us = key->regret_us = 0;
        key->node = node;
        self->refusals = node == self->node ? self->refusals : 0;
    } else if (took_us != 0) {
        key->run_us = smooth(key->run_us, took_us, key->last_us);
        key->best_us = (uint32_t)lower(known_or(key->best_us, key->run_us), key->run_us);
    }
    key->last_us = took_us;
    key->floor_us = (uint32_t)lower(key->floor_us, known_or(key->run_us, took_us));
}

/* --- Costs --- */

static bool is_free(const struct wire_run_load *load)
{
    return load->runs < load->slots;
}

/* `ahead` is a number of runs, times RUN_LOAD_UNIT. */
static uint64_t cost_us(uint64_t ahead, uint32_t slots, uint64_t run_us)
{
    const uint64_t share = (lower(ahead, (uint64_t)RUNS_MAX * RUN_LOAD_UNIT) + RUN_LOAD_UNIT) / known_or(slots, 1);
    return run_us * higher(share, RUN_LOAD_UNIT) / RUN_LOAD_UNIT;
}

/* Runs overlap now and then on any node. Unless `to` has a third of the load, a move needs a source that does not keep
 * up, and must not just reverse the imbalance. The load includes waiting events, so one more key can double it. */
static bool is_about_even(const struct wire_run_load *from, const struct wire_run_load *to)
{
    if (from->runs / 2 >= from->slots)
        return false;
    const uint64_t share = from->mean / from->slots, slots = known_or(to->slots, 1);
    return to->mean / slots > share / 3 &&
           (share < RUN_LOAD_UNIT || ((uint64_t)to->mean + RUN_LOAD_UNIT) / slots > share);
}

/* How much sooner `to` would finish the event than the alternative in `terms`; 0: not, or not clearly. */
static uint64_t gain_us(const struct wire_run_terms *terms, const struct wire_run_load *to)
{
    const struct wire_run_load *from = &terms->alternative;
    const bool moves = (terms->flags & RUN_TERMS_MOVE) != 0;
    const uint64_t from_us = known_or(from->run_us, known_or(to->run_us, SAMPLE_US_MAX));
    uint64_t to_us = to->run_us != 0 ? to->run_us : lower(known_or(terms->best_us, UINT32_MAX), from_us);
    to_us = higher(to_us, lower(terms->floor_us, from_us));
    if (2 * higher(from_us, to_us) <= (is_free(from) ? 4 : 3) * lower(from_us, to_us))
        to_us = from_us; /* noise, or the difference between their keys */
    if (moves && to->run_us == 0 && !is_free(to))
        return 0;
    if (moves && to_us >= from_us && is_about_even(from, to))
        return 0;
    /* A node that is between two runs must not attract a key. */
    const uint64_t ahead = higher((uint64_t)to->runs * RUN_LOAD_UNIT, moves ? to->mean : 0);
    const uint64_t before = cost_us((uint64_t)from->runs * RUN_LOAD_UNIT, from->slots, from_us);
    const uint64_t after = cost_us(ahead, to->slots, to_us);
    const bool clear =
        !moves || after == to_us || after + higher(before / 10, to_us / 2 / known_or(to->slots, 1)) <= before;
    return clear && after < before ? before - after : 0;
}

static bool is_better(const struct wire_run_load *load, const struct wire_run_load *other)
{
    return gain_us(&(struct wire_run_terms){.alternative = *other}, load) > 0;
}

/* The node's load without the event. `key` is not NULL if the event's key lives there. */
static struct wire_run_load load_of(const struct balance *self, const struct balance_event *event, uint16_t node,
                                    const struct balance_key *key, uint64_t now)
{
    const struct balance_peer *peer = &self->peers[node];
    struct wire_run_load load = node == self->node ? self->load : peer->load;
    if (node != self->node) {
        if (peer->sent == 0 && now >= peer->trusted_ns && (key != NULL || now >= self->probe_ns)) {
            load.runs = key != NULL ? key->ahead : 0;
            load.mean = key != NULL ? load.mean : 0;
            load.run_us = now > peer->heard_ns + SPEED_EXPIRES_NS ? 0 : load.run_us;
        }
        load.slots = known_or(load.slots, self->default_slots);
        load.runs += peer->sent + peer->held;
    }
    load.runs = minus(load.runs, node == event->queued);
    return load;
}

/* --- Choices --- */

static uint64_t usable(const struct balance *self, const struct balance_event *event, uint64_t now)
{
    uint64_t nodes = event->nodes;
    for (uint64_t rest = nodes; rest != 0; rest &= rest - 1)
        if (now < self->peers[__builtin_ctzll(rest)].shunned_ns)
            nodes &= ~(rest & -rest);
    return nodes;
}

/* Decides between equal nodes. A hash keeps leaders from all choosing the same one. */
static uint64_t rank(const struct balance *self, const struct balance_event *event, uint16_t node)
{
    if (node == event->queued)
        return UINT64_MAX;
    if (node == self->node && self->prefers_local)
        return UINT64_MAX - 1;
    uint64_t mixed = ((uint64_t)event->hash << 16 | node) * UINT64_C(0x9e3779b97f4a7c15);
    return (mixed ^ mixed >> 32) * UINT64_C(0xbf58476d1ce4e5b9) >> 1;
}

static uint16_t cheapest(const struct balance *self, const struct balance_event *event, uint64_t nodes, uint64_t now,
                         struct wire_run_load *out)
{
    uint16_t best = BALANCE_NOWHERE;
    for (; nodes != 0; nodes &= nodes - 1) {
        const uint16_t node = (uint16_t)__builtin_ctzll(nodes);
        const struct wire_run_load load = load_of(self, event, node, NULL, now);
        if (best == BALANCE_NOWHERE || is_better(&load, out) ||
            (rank(self, event, node) > rank(self, event, best) && !is_better(out, &load))) {
            best = node;
            *out = load;
        }
    }
    return best;
}

/* NULL: the event's key lives on none of these nodes. */
static struct balance_key *resident(struct balance *self, const struct balance_event *event, uint64_t nodes)
{
    struct balance_key *key = event->sticky ? key_find(self, event->id) : NULL;
    return key != NULL && (nodes >> key->node & 1) != 0 ? key : NULL;
}

static struct wire_run_terms terms_of_move(const struct balance *self, const struct balance_event *event,
                                           const struct balance_key *key, uint64_t now)
{
    struct wire_run_terms terms = {.alternative = load_of(self, event, key->node, key, now),
                                   .best_us = key->best_us,
                                   .floor_us = key->floor_us,
                                   .flags = RUN_TERMS_MOVE};
    /* With a free slot, the other keys' run times only serve to confirm that the key's last run was no outlier, or its
     * event's wait for its own sandbox. */
    const uint64_t own_us = higher(key->last_us, event->waited_ns / NS_PER_US);
    if (is_free(&terms.alternative) || terms.alternative.run_us == 0)
        terms.alternative.run_us = (uint32_t)higher(key->run_us, lower(own_us, terms.alternative.run_us));
    return terms;
}

static uint16_t stay_or_move(const struct balance *self, const struct balance_event *event, struct balance_key *key,
                             uint64_t nodes, uint64_t now)
{
    const struct wire_run_terms terms = terms_of_move(self, event, key, now);
    const uint32_t run_us = terms.alternative.run_us;
    const bool keeps_up = now > key->ran_ns + event->waited_ns + run_us * NS_PER_US / 2;
    uint16_t best = key->node;
    uint64_t most = 0;
    nodes = is_free(&terms.alternative) && keeps_up ? 0 : nodes & ~(UINT64_C(1) << key->node);
    for (; nodes != 0; nodes &= nodes - 1) {
        const uint16_t node = (uint16_t)__builtin_ctzll(nodes);
        const uint64_t heard_ns = self->peers[node].heard_ns;
        struct wire_run_load load = load_of(self, event, node, NULL, now);
        /* Only a request reveals that a peer is faster. It refuses if it is not. */
        if (node != self->node && load.runs == 0 && (heard_ns == 0 || now > heard_ns + SPEED_EXPIRES_NS))
            load.run_us = known_or(load.run_us, run_us / 3);
        const uint64_t gain = gain_us(&terms, &load);
        if (gain > most || (gain == most && gain > 0 && rank(self, event, node) > rank(self, event, best))) {
            most = gain;
            best = node;
        }
    }
    if (event->first)
        key->regret_us = most == 0 ? key->regret_us / 2 : (uint32_t)lower(key->regret_us + most, MOVE_US_MAX);
    const uint64_t price_us = lower(higher(UINT64_C(2) * known_or(key->best_us, run_us), MOVE_US_MIN), MOVE_US_MAX);
    return key->regret_us >= price_us || event->waited_ns >= price_us * NS_PER_US ? best : key->node;
}

static bool may_leave(const struct balance *self, const struct balance_event *event, const struct balance_key *key)
{
    if (self->samples == 0)
        return event->waited_ns >= UNMEASURED_NS;
    if (key != NULL && key->node != self->node)
        return self->long_runs;
    return self->long_runs && event->size / BYTES_PER_US < higher(self->load.run_us, self->typical_us);
}

uint16_t balance_choose(struct balance *self, const struct balance_event *event, uint64_t now)
{
    const uint64_t nodes = usable(self, event, now);
    struct balance_key *key = resident(self, event, nodes);
    struct wire_run_load load = {0};
    if (self->prefers_local && (nodes >> self->node & 1) != 0) {
        load = load_of(self, event, self->node, NULL, now);
        if (!may_leave(self, event, key) || (key == NULL && event->sticky && is_free(&load)))
            return self->node;
    }
    if (key == NULL)
        return cheapest(self, event, nodes, now, &load);
    return event->insists ? key->node : stay_or_move(self, event, key, nodes, now);
}

/* A queue hides the round trip. With several sandboxes it is longer, so that each finds one of its own keys there. */
bool balance_has_room(const struct balance *self, uint16_t node, bool sticky)
{
    const uint32_t slots = known_or(self->peers[node].load.slots, self->default_slots);
    return self->peers[node].sent < (sticky ? 4 * slots - 2 : 2 * slots);
}

struct wire_run_terms balance_terms(struct balance *self, const struct balance_event *event, uint16_t node,
                                    uint64_t now)
{
    const uint64_t nodes = usable(self, event, now);
    const struct balance_key *key = resident(self, event, nodes);
    struct wire_run_terms terms = {0};
    if (key == NULL && !event->insists)
        (void)cheapest(self, event, nodes & ~(UINT64_C(1) << node), now, &terms.alternative);
    else if (key != NULL && key->node != node)
        terms = terms_of_move(self, event, key, now);
    terms.waited_us = (uint32_t)lower(event->waited_ns / NS_PER_US, UINT32_MAX);
    terms.backlog = self->peers[node].held;
    terms.caller = self->node;
    return terms;
}

/* --- Guests --- */

bool balance_admits(const struct balance *self, const struct wire_run_terms *terms)
{
    const uint32_t behind = self->peers[terms->caller].backlog;
    struct wire_run_load load = self->load;
    load.runs = minus(load.runs, behind);
    load.mean = minus(load.mean, behind * RUN_LOAD_UNIT);
    if (terms->alternative.slots == 0)
        return true;
    if ((terms->flags & RUN_TERMS_MOVE) != 0)
        return gain_us(terms, &load) > 0;
    return !is_free(&terms->alternative) || !is_better(&terms->alternative, &load);
}

static void set_backlog(struct balance *self, struct balance_peer *peer, uint32_t backlog)
{
    self->backlog = self->backlog - peer->backlog + backlog;
    peer->backlog = backlog;
}

void balance_guest_enter(struct balance *self, const struct wire_run_terms *terms)
{
    self->peers[terms->caller].guests++;
    set_backlog(self, &self->peers[terms->caller], (uint32_t)lower(terms->backlog, RUNS_MAX));
}

void balance_guest_leave(struct balance *self, uint32_t caller)
{
    ASSERT(self->peers[caller].guests > 0);
    if (--self->peers[caller].guests == 0)
        set_backlog(self, &self->peers[caller], 0);
}

struct wire_run_load balance_report(const struct balance *self, uint32_t caller)
{
    const uint32_t own = self->peers[caller].guests + self->peers[caller].backlog;
    struct wire_run_load load = self->load;
    load.runs = minus(load.runs, own);
    return load;
}

uint64_t balance_patience_ns(const struct balance *self, bool skips)
{
    const uint64_t run_ns = self->run_us * NS_PER_US;
    return lower(higher((skips ? 2 : 3) * run_ns, 300 * NS_PER_MS), MOVE_US_MAX * NS_PER_US);
}

bool balance_has_stalled(const struct balance *self)
{
    return self->load.run_us / 2 > self->run_us;
}
