#include "core/lambda/dispatch/route__.h"

#include <utlist.h>

#include "core/lambda/delivery/delivery__.h"
#include "core/lambda/delivery/remote__.h"
#include "core/lambda/slots/slots__.h"

#define REVIEW_NS    (20 * NS_PER_MS)
#define REVIEW_KEPT  8U   /* a review leaves a queue once so many of its events have stayed */
#define INSERT_STEPS 128U /* further back, the order of waiting events matters less than the time to find it */
#define REFUSALS_MAX 3U   /* of one event, before it takes its place in a queue */

static uint64_t bit(uint16_t node)
{
    return UINT64_C(1) << node;
}

static uint64_t now_of(const struct lambda__event *event)
{
    return lambda__delivery(event)->now_ns;
}

struct balance *lambda__balance(const struct lambda__event *event)
{
    const struct lambda *lambda = event->lambda;
    const struct delivery *delivery = lambda__delivery(event);
    struct balance *self = &lambda__routes_of(event)->balance;
    const unsigned overtaken = lambda__in_background(event) ? 0 : lambda->calling_background + lambda->ready_background;
    const uint32_t processes = lambda->isolated ? lambda->options.limits.processes : 0;
    self->node = delivery->options.node;
    self->prefers_local = lambda->placement == LAMBDA_AUTO;
    self->default_slots = processes != 0 ? processes : delivery->options.workers;
    balance_observe(self, lambda__slots(lambda), lambda->calling + lambda->ready - overtaken, delivery->now_ns);
    return self;
}

/* --- The event as the balance sees it --- */

/* The keys of a shard still share a node: the first that has not just refused. */
static uint64_t leaders_deputy(const struct lambda__event *event)
{
    const struct balance *balance = &lambda__routes_of(event)->balance;
    const uint64_t peers = event->lambda->absent ? lambda__route_peers(event) : 0;
    for (uint64_t rest = peers; rest != 0; rest &= rest - 1)
        if (balance->peers[__builtin_ctzll(rest)].shunned_ns <= now_of(event))
            return rest & -rest;
    return peers & -peers;
}

static uint64_t destinations(const struct lambda__event *event)
{
    const struct lambda *lambda = event->lambda;
    if (lambda__event_needs_no_code(event) || event->guest != NULL || !lambda_active(lambda))
        return 0; /* other nodes unload a version that was replaced */
    if (!lambda->absent && (event->route.stays || event->line->stateful > 0)) /* only this node knows pending state */
        return 0;
    if (!lambda->absent && run_origin_marks(&event->origin) != 0 &&
        lambda__outputs_hold_cursors(&lambda->slot->outputs))
        return 0; /* nor would another look for its earlier results at all keys and times */
    if (lambda__keeps_to_leader(lambda))
        return leaders_deputy(event);
    /* The request to a replica names one stored event, and has no room for its history. */
    const bool plain =
        event->attempts + event->conflicts == 0 && !lambda__event_internal(event) && lambda->options.batch <= 1;
    return plain || lambda__sends_events(lambda) ? lambda__route_peers(event) : 0;
}

/* Of the key, or of the shard if its events run one at a time. */
static uint32_t hash_of(const struct lambda__event *event)
{
    return event->lambda->order == LAMBDA__BY_SHARD ? event->item.feed->shard : event->hash;
}

/* It differs between feeds, because other leaders may have moved the key meanwhile. */
static uint32_t id_of(const struct lambda__event *event)
{
    return hash_of(event) ^ (uint32_t)lambda__mix(event->item.feed->serial);
}

static struct balance_event describe(const struct lambda__event *event)
{
    const struct lambda *lambda = event->lambda;
    const uint64_t now = now_of(event), since = event->route.since_ns;
    const bool here = !lambda->absent && lambda->overdue < LAMBDA__OVERDUE_MAX;
    return (struct balance_event){.nodes =
                                      destinations(event) | (here ? bit(lambda__delivery(event)->options.node) : 0),
                                  .size = event->value_size,
                                  .waited_ns = since != 0 && now > since ? now - since : 0,
                                  .hash = hash_of(event),
                                  .id = id_of(event),
                                  .sticky = lambda->order != LAMBDA__FREE,
                                  .first = since == 0,
                                  .insists = event->route.refusals >= REFUSALS_MAX,
                                  .queued = BALANCE_NOWHERE};
}

/* --- Queues --- */

/* The event behind which it belongs, so that it precedes those that have waited less. NULL: at the front. */
static struct lambda__event *place_by_age(struct lambda__event *first, struct lambda__event *last,
                                          const struct lambda__event *event)
{
    if (last == NULL || last->route.since_ns <= event->route.since_ns || lambda__in_background(event))
        return last;
    struct lambda__event *before = NULL, *next = first;
    for (unsigned steps = 0; before != last && steps < INSERT_STEPS; steps++, before = next, next = next->next)
        if (!lambda__event_needs_no_code(next) && next->route.since_ns > event->route.since_ns)
            return before;
    return last;
}

static void enqueue(struct lambda__routes *self, struct lambda__event *event, uint16_t node)
{
    struct lambda__event **queue = &self->queues[node];
    struct lambda__event *before = place_by_age(*queue, *queue == NULL ? NULL : (*queue)->prev, event);
    DL_APPEND_ELEM(*queue, before, event);
    if (self->queued == 0)
        DL_APPEND(lambda__delivery(event)->routes, self);
    self->queued |= bit(node);
    self->balance.peers[node].held++;
    event->route.node = node;
}

void lambda__route_remove(struct lambda__event *event)
{
    struct lambda__routes *self = lambda__routes_of(event);
    const uint16_t node = event->route.node;
    DL_DELETE(self->queues[node], event);
    if (--self->balance.peers[node].held == 0)
        self->queued &= ~bit(node);
    if (self->queued == 0)
        DL_DELETE(lambda__delivery(event)->routes, self);
    event->route.node = 0;
}

bool lambda__route(struct lambda__event *event)
{
    struct lambda *lambda = event->lambda;
    if (balance_stays_local(&lambda__routes_of(event)->balance) && !lambda->absent && event->guest == NULL)
        return false;
    const uint64_t now = now_of(event);
    const struct balance_event described = describe(event);
    struct balance *balance = lambda__balance(event);
    const uint16_t node = destinations(event) == 0 ? BALANCE_NOWHERE : balance_choose(balance, &described, now);
    const bool leaves = node != BALANCE_NOWHERE && node != balance->node;
    if (event->route.since_ns == 0)
        event->route.since_ns = now;
    event->listed_ns = event->route.since_ns; /* lanes are balanced by the whole wait */
    if (leaves)
        enqueue(lambda__routes_of(event), event, node);
    if (leaves ? balance->peers[node].sent + balance->peers[node].held > 1
               : balance->load.runs > 0 || (described.nodes & bit(balance->node)) == 0)
        lambda__due(lambda__delivery(event), now + REVIEW_NS);
    if (leaves)
        return true;
    struct lambda__event *before = place_by_age(lambda->ready_first, lambda->ready_live_last, event);
    if (before == lambda->ready_live_last)
        return false;
    lambda__ready_insert(before, event);
    return true;
}

struct lambda__event *lambda__routes_next(const struct delivery *delivery)
{
    for (const struct lambda__routes *self = delivery->routes; self != NULL; self = self->next) {
        for (uint64_t rest = self->queued; rest != 0; rest &= rest - 1) {
            const uint16_t node = (uint16_t)__builtin_ctzll(rest);
            if (balance_has_room(&self->balance, node, self->queues[node]->lambda->order != LAMBDA__FREE))
                return self->queues[node];
        }
    }
    return NULL;
}

void lambda__routes_redo(struct lambda__routes *self, uint64_t nodes)
{
    while ((self->queued & nodes) != 0)
        lambda__event_reconsider(self->queues[__builtin_ctzll(self->queued & nodes)]);
}

/* --- Runs --- */

void lambda__route_picked(struct lambda__event *event, const struct lambda__route_state *route)
{
    struct balance *balance = &lambda__routes_of(event)->balance;
    if (lambda__event_needs_no_code(event) || event->guest != NULL)
        return;
    event->route.since_ns = route->since_ns;
    event->route.refusals = route->refusals;
    event->route.node = route->node;
    event->route.moved = balance_home(balance, id_of(event)) != (route->node != 0 ? route->node : balance->node);
    balance->peers[route->node].sent += route->node != 0;
}

struct wire_run_terms lambda__route_terms(const struct lambda__event *event)
{
    const struct balance_event described = describe(event);
    struct wire_run_terms terms = balance_terms(lambda__balance(event), &described, event->route.node, now_of(event));
    terms.flags |= (event->route.moved ? RUN_TERMS_ARRIVES : 0) | lambda__backfill_terms(event);
    terms.flags |= event->overtaken ? RUN_TERMS_OVERTAKEN : 0;
    return terms;
}

void lambda__route_ran_here(struct lambda__event *event, uint64_t took_ns)
{
    const uint64_t rounded_us = (took_ns + NS_PER_US - 1) / NS_PER_US;
    const uint32_t took_us = rounded_us < UINT32_MAX ? (uint32_t)rounded_us : UINT32_MAX;
    struct balance *balance = &lambda__routes_of(event)->balance;
    if (event->guest != NULL || !balance_stays_local(balance))
        (void)lambda__balance(event);
    balance_ran(balance, took_us, now_of(event));
    if (event->guest != NULL)
        lambda__guest_ran(event, took_us);
    else
        balance_settle(balance, id_of(event), balance->node, took_us, 0, now_of(event));
    event->route.since_ns = event->route.refusals = 0;
}

void lambda__route_ran_there(struct lambda__event *event, const struct wire_run_report *report)
{
    balance_settle(&lambda__routes_of(event)->balance, id_of(event), event->route.node, report->took_us, report->ahead,
                   now_of(event));
    event->route.since_ns = event->route.refusals = 0;
}

void lambda__route_heard(const struct lambda__event *event, const struct wire_run_report *report, bool refused)
{
    balance_heard(&lambda__routes_of(event)->balance, event->route.node, report, refused, now_of(event));
}

/* --- Reviews --- */

static bool should_move(struct lambda__event *event, uint16_t node)
{
    if (event->route.since_ns == 0) /* it came while runs were short */
        event->route.since_ns = now_of(event);
    struct balance_event described = describe(event);
    described.queued = node;
    described.insists = false;
    const uint16_t better = balance_choose(lambda__balance(event), &described, now_of(event));
    return better != node && better != BALANCE_NOWHERE;
}

/* This node's own queue is the lambda's ready list. */
static void review_queue(struct lambda *lambda, struct lambda__routes *self, uint16_t node)
{
    struct delivery *delivery = lambda->slot->delivery;
    const bool local = node == delivery->options.node;
    struct lambda__event *const *first = local ? &lambda->ready_first : &self->queues[node];
    struct lambda__event *before = NULL;
    unsigned left = local ? lambda->ready : self->balance.peers[node].held;
    for (unsigned kept = 0; left > 0 && kept < REVIEW_KEPT; left--) {
        struct lambda__event *event = before != NULL ? before->next : *first;
        if (event == NULL)
            return;
        const bool ours = lambda__routes_of(event) == self && event->guest == NULL;
        if (!ours || destinations(event) == 0 || !should_move(event, node)) {
            kept += ours;
            before = event;
            continue;
        }
        event->route.refusals = 0;
        lambda__event_recall(event);
        lambda__ready_add(event); /* at once, so that the next choice knows of this one */
    }
}

static void review_routes(struct lambda *lambda, struct lambda__routes *self)
{
    struct delivery *delivery = lambda->slot->delivery;
    if (self->queued == 0 && (lambda->ready == 0 || (balance_stays_local(&self->balance) && !lambda->absent)))
        return;
    if (delivery->now_ns >= self->review_ns) {
        self->review_ns = delivery->now_ns + REVIEW_NS;
        for (uint64_t rest = self->queued | bit(delivery->options.node); rest != 0; rest &= rest - 1)
            review_queue(lambda, self, (uint16_t)__builtin_ctzll(rest));
    }
    lambda__due(delivery, self->review_ns);
}

static void review(struct lambda *lambda)
{
    if (lambda == NULL || !lambda__routed(lambda) || lambda__away_stranded(lambda) > 0)
        return;
    for (size_t i = 0; i < lambda__routes_count(lambda); i++)
        review_routes(lambda, &lambda->routes[i]);
}

void lambda__routes_review(struct delivery *delivery)
{
    for (struct lambda__slot *slot = delivery->slots; slot != NULL; slot = slot->next) {
        review(slot->current);
        review(slot->canary);
    }
}
