#include "core/lambda/dispatch/route__.h"

#include "core/lambda/delivery/delivery__.h"
#include "core/lambda/delivery/remote__.h"
#include "core/lambda/run/run__.h"

#define REVIEW_NS    (20 * NS_PER_MS)
#define REVIEW_KEPT  8U   /* a review leaves a queue once so many of its events have stayed */
#define INSERT_STEPS 128U /* further back, the order of waiting events matters less than the time to find it */
#define REFUSALS_MAX 3U   /* of one event, before it takes its place in a queue */

static uint64_t bit(uint16_t node)
{
    return UINT64_C(1) << node;
}

struct balance *lambda__balance(const struct lambda__event *event, uint64_t now)
{
    const struct lambda *lambda = event->lambda;
    const struct lambda_host *host = lambda->host;
    struct balance *self = &lambda__routes_of(event)->balance;
    const unsigned overtaken = lambda__in_background(event) ? 0 : lambda->calling_background + lambda->ready_background;
    const uint32_t processes = lambda->isolated ? lambda->options.limits.processes : 0;
    self->node = host->options.node;
    self->prefers_local = lambda->placement == LAMBDA_AUTO;
    self->has_reports = atomic_load(&host->level) >= RUN_LOAD_LEVEL;
    self->default_slots = processes != 0 ? processes : host->options.workers;
    balance_observe(self, lambda__slots(lambda), lambda->calling + lambda->ready - overtaken, now);
    return self;
}

/* --- The event as the balance sees it --- */

static uint64_t destinations(const struct lambda__event *event)
{
    const struct lambda *lambda = event->lambda;
    if (event->sending || event->item.feed->guest != NULL || !lambda_active(lambda))
        return 0; /* other nodes unload a version that was replaced */
    if (!lambda->absent && (event->stays || event->lost))
        return 0;
    /* The request to a replica names one stored event, and has no room for its history. */
    const bool plain =
        event->attempts == 0 && event->conflicts == 0 && !lambda__event_internal(event) && lambda->options.batch <= 1;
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

static struct balance_event describe(const struct lambda__event *event, uint64_t now)
{
    const struct lambda *lambda = event->lambda;
    const bool here = !lambda->absent && lambda->overdue < LAMBDA__OVERDUE_MAX;
    return (struct balance_event){.nodes = destinations(event) | (here ? bit(lambda->host->options.node) : 0),
                                  .size = event->value_size,
                                  .waited_ns =
                                      event->routed_ns != 0 && now > event->routed_ns ? now - event->routed_ns : 0,
                                  .hash = hash_of(event),
                                  .id = id_of(event),
                                  .sticky = lambda->order != LAMBDA__FREE,
                                  .first = event->routed_ns == 0,
                                  .insists = event->refusals >= REFUSALS_MAX,
                                  .queued = BALANCE_NOWHERE};
}

/* --- Queues --- */

/* The event behind which it belongs, so that it precedes those that have waited less. NULL: at the front. */
static struct lambda__event *place_by_age(struct lambda__event *first, struct lambda__event *last,
                                          const struct lambda__event *event)
{
    if (last == NULL || last->routed_ns <= event->routed_ns || lambda__in_background(event))
        return last;
    struct lambda__event *before = NULL, *next = first;
    for (unsigned steps = 0; before != last && steps < INSERT_STEPS; steps++, before = next, next = next->list_next)
        if (!next->sending && next->routed_ns > event->routed_ns)
            return before;
    return last;
}

static void enqueue(struct lambda__routes *self, struct lambda__event *event, uint16_t node)
{
    struct lambda__route *queue = &self->queues[node];
    struct lambda__event *before = place_by_age(queue->first, queue->last, event);
    struct lambda__event **link = before != NULL ? &before->list_next : &queue->first;
    event->list_next = *link;
    *link = event;
    if (queue->last == before)
        queue->last = event;
    if (self->queued == 0) {
        self->next = event->lambda->host->routes;
        event->lambda->host->routes = self;
    }
    self->queued |= bit(node);
    self->balance.peers[node].held++;
    event->bound = node;
}

/* Removes the event behind `before`, or the first one. */
static struct lambda__event *dequeue(struct lambda__routes *self, uint16_t node, struct lambda__event *before)
{
    struct lambda__route *queue = &self->queues[node];
    struct lambda__event **link = before != NULL ? &before->list_next : &queue->first, *event = *link;
    ASSERT(event != NULL && event->state == LAMBDA__READY && event->bound == node);
    *link = event->list_next;
    if (queue->last == event)
        queue->last = before;
    if (--self->balance.peers[node].held == 0)
        self->queued &= ~bit(node);
    if (self->queued == 0) {
        struct lambda__routes **entry = &event->lambda->host->routes;
        while (*entry != self)
            entry = &(*entry)->next;
        *entry = self->next;
    }
    return event;
}

static bool has_room(const struct lambda__routes *self, uint16_t node)
{
    const struct lambda *lambda = self->queues[node].first->lambda;
    return balance_has_room(&self->balance, node, lambda->order != LAMBDA__FREE) && lambda__may_send(lambda);
}

bool lambda__route(struct lambda__event *event)
{
    struct lambda *lambda = event->lambda;
    struct lambda_host *host = lambda->host;
    event->bound = 0;
    if (balance_stays_local(&lambda__routes_of(event)->balance) && !lambda->absent && event->item.feed->guest == NULL)
        return false;
    const uint64_t now = clock_monotonic_ns();
    const struct balance_event described = describe(event, now);
    struct balance *balance = lambda__balance(event, now);
    const uint16_t node = destinations(event) == 0 ? BALANCE_NOWHERE : balance_choose(balance, &described, now);
    const bool leaves = node != BALANCE_NOWHERE && node != balance->node;
    event->routed_ns = event->routed_ns != 0 ? event->routed_ns : now;
    event->listed_ns = event->routed_ns; /* lanes are balanced by the whole wait */
    if (leaves)
        enqueue(lambda__routes_of(event), event, node);
    const bool may_wait = leaves ? balance->peers[node].sent + balance->peers[node].held > 1
                                 : balance->load.runs > 0 || (described.nodes & bit(balance->node)) == 0;
    if (may_wait && host->keeper_until_ns > now + REVIEW_NS)
        lambda__keeper_wake(host);
    if (leaves)
        return true;
    struct lambda__event *before = place_by_age(lambda->ready_first, lambda->ready_live_last, event);
    if (before == lambda->ready_live_last)
        return false;
    lambda__ready_insert(before, event);
    return true;
}

/* Returns the node, or 0. */
static uint16_t find_due(const struct lambda_host *host, struct lambda__routes **out)
{
    for (*out = host->routes; *out != NULL; *out = (*out)->next)
        for (uint64_t rest = (*out)->queued; rest != 0; rest &= rest - 1)
            if (has_room(*out, (uint16_t)__builtin_ctzll(rest)))
                return (uint16_t)__builtin_ctzll(rest);
    return 0;
}

bool lambda__routes_due(const struct lambda_host *host)
{
    struct lambda__routes *routes;
    return find_due(host, &routes) != 0;
}

struct lambda__event *lambda__routes_take(struct lambda_host *host)
{
    struct lambda__routes *routes;
    const uint16_t node = find_due(host, &routes);
    if (node == 0)
        return NULL;
    struct lambda__event *event = dequeue(routes, node, NULL);
    event->lambda->choice.lane = LANE_NONE; /* one whose value is lost runs here after all, without a sandbox */
    return event;
}

void lambda__routes_redo(struct lambda__routes *self, uint64_t nodes)
{
    struct lambda__event *events = NULL, **end = &events;
    while ((self->queued & nodes) != 0) {
        *end = dequeue(self, (uint16_t)__builtin_ctzll(self->queued & nodes), NULL);
        end = &(*end)->list_next;
    }
    *end = NULL;
    while (events != NULL) {
        struct lambda__event *event = events;
        events = event->list_next;
        lambda__event_ready(event);
        lambda__worker_wake(event->item.feed->host);
    }
}

static void forget(struct lambda__routes *self, uint16_t node, const struct lambda_feed *feed)
{
    for (struct lambda__event *event = self->queues[node].first, *before = NULL; event != NULL;
         event = event->list_next) {
        if (event->item.feed == feed)
            (void)dequeue(self, node, before);
        else
            before = event;
    }
}

void lambda__routes_forget(const struct lambda_feed *feed)
{
    for (struct lambda__routes *self = feed->host->routes; self != NULL; self = self->next)
        for (uint64_t rest = self->queued; rest != 0; rest &= rest - 1)
            forget(self, (uint16_t)__builtin_ctzll(rest), feed);
}

/* --- Runs --- */

void lambda__route_picked(struct lambda__event *event, const struct lambda__event *picked)
{
    struct balance *balance = &lambda__routes_of(event)->balance;
    if (event->sending || event->lost || event->item.feed->guest != NULL)
        return;
    event->routed_ns = picked->routed_ns;
    event->refusals = picked->refusals;
    event->node = picked->bound;
    event->moved = balance_home(balance, id_of(event)) != (event->node != 0 ? event->node : balance->node);
    balance->peers[event->node].sent += event->node != 0;
}

struct wire_run_terms lambda__route_terms(const struct lambda__event *event)
{
    const uint64_t now = clock_monotonic_ns();
    const struct balance_event described = describe(event, now);
    struct wire_run_terms terms = balance_terms(lambda__balance(event, now), &described, event->node, now);
    terms.flags |= event->moved ? RUN_TERMS_ARRIVES : 0;
    return terms;
}

void lambda__route_ran_here(struct lambda__event *event, uint64_t took_ns, uint64_t now)
{
    const uint64_t rounded_us = (took_ns + NS_PER_US - 1) / NS_PER_US;
    const uint32_t took_us = rounded_us < UINT32_MAX ? (uint32_t)rounded_us : UINT32_MAX;
    struct lambda__guest *guest = event->item.feed->guest;
    struct balance *balance = &lambda__routes_of(event)->balance;
    if (guest != NULL || !balance_stays_local(balance))
        (void)lambda__balance(event, now);
    balance_ran(balance, took_us, now);
    if (guest != NULL)
        lambda__guest_ran(event, took_us);
    else
        balance_settle(balance, id_of(event), balance->node, took_us, 0, now);
    event->routed_ns = event->refusals = 0;
}

void lambda__route_ran_there(struct lambda__event *event, const struct wire_run_report *report)
{
    balance_settle(&lambda__routes_of(event)->balance, id_of(event), event->node, report->took_us, report->ahead,
                   clock_monotonic_ns());
    event->routed_ns = event->refusals = 0;
}

void lambda__route_heard(const struct lambda__event *event, const struct wire_run_report *report, bool refused)
{
    struct lambda *lambda = event->lambda;
    const uint16_t node = event->node;
    struct balance *balance = &lambda__routes_of(event)->balance;
    lambda->remote_slots -= balance->peers[node].load.slots;
    balance_heard(balance, node, report, refused, clock_monotonic_ns());
    lambda->remote_slots += balance->peers[node].load.slots;
}

/* --- Reviews --- */

static bool should_move(struct lambda__event *event, uint16_t node, uint64_t now)
{
    event->routed_ns = event->routed_ns != 0 ? event->routed_ns : now; /* it came while runs were short */
    struct balance_event described = describe(event, now);
    described.queued = node;
    described.insists = false;
    const uint16_t better = balance_choose(lambda__balance(event, now), &described, now);
    return better != node && better != BALANCE_NOWHERE;
}

/* This node's own queue is the lambda's ready list. */
static void review_queue(struct lambda *lambda, struct lambda__routes *self, uint16_t node, uint64_t now)
{
    const bool local = node == lambda->host->options.node;
    struct lambda__event *const *first = local ? &lambda->ready_first : &self->queues[node].first;
    struct lambda__event *before = NULL;
    unsigned left = local ? lambda->ready : self->balance.peers[node].held;
    for (unsigned kept = 0; left > 0 && kept < REVIEW_KEPT; left--) {
        struct lambda__event *event = before != NULL ? before->list_next : *first;
        if (event == NULL)
            return;
        const bool ours = lambda__routes_of(event) == self && event->item.feed->guest == NULL;
        if (!ours || destinations(event) == 0 || !should_move(event, node, now)) {
            kept += ours;
            before = event;
            continue;
        }
        if (local)
            lambda__ready_remove(event);
        else
            (void)dequeue(self, node, before);
        event->refusals = 0;
        lambda__event_ready(event);
    }
}

static void review_routes(struct lambda *lambda, struct lambda__routes *self, uint64_t now, uint64_t *until)
{
    if (self->queued == 0 && (lambda->ready == 0 || (balance_stays_local(&self->balance) && !lambda->absent)))
        return;
    if (now >= self->review_ns) {
        self->review_ns = now + REVIEW_NS;
        for (uint64_t rest = self->queued | bit(lambda->host->options.node); rest != 0; rest &= rest - 1)
            review_queue(lambda, self, (uint16_t)__builtin_ctzll(rest), now);
    }
    *until = self->review_ns < *until ? self->review_ns : *until;
}

static void review(struct lambda *lambda, uint64_t now, uint64_t *until)
{
    if (lambda == NULL || !lambda__routed(lambda) || lambda__away_stranded(lambda) > 0)
        return;
    for (size_t i = 0; i < lambda__routes_count(lambda); i++)
        review_routes(lambda, &lambda->routes[i], now, until);
}

void lambda__routes_review(struct lambda_host *host, uint64_t now, uint64_t *until)
{
    lambda__guests_return(host, now, until);
    for (struct lambda__slot *slot = host->slots; slot != NULL; slot = slot->next) {
        review(slot->current, now, until);
        review(slot->canary, now, until);
    }
}
