/* Runs on other nodes, seen from the leader. Its feed orders events, sends their effects and moves the cursor as ever;
 * only the callbacks run elsewhere. An event is AWAY until the response comes, or is overdue. dispatch/route.c has
 * chosen the node. */
#include <sys/param.h>

#include "core/lambda/commit/commit__.h"
#include "core/lambda/delivery/remote__.h"
#include "core/lambda/dispatch/route__.h"

#define SHUN_BUSY_NS    (100 * NS_PER_MS) /* who has enough to do is asked again after so long … */
#define SHUN_REFUSED_NS (1 * NS_PER_S)    /* … who is gone, or can't run it … */
#define SHUN_SILENT_NS  (10 * NS_PER_S)   /* … who has not answered */
#define SHUN_NEEDED_NS  (250 * NS_PER_MS) /* whatever the reason, if this node cannot run it: there may be no other */

static bool is_candidate(const struct lambda__event *event)
{
    return (lambda__route_peers(event) >> event->route.node & 1) != 0;
}

/* What is at nodes that cannot be asked any more runs elsewhere: their responses may never come. */
void lambda__away_recall(struct delivery *self, uint64_t nodes)
{
    for (struct lambda__routes *routes = self->routes, *next; routes != NULL; routes = next) {
        next = routes->next;
        lambda__routes_redo(routes, nodes);
    }
    for (struct lambda__event *event = self->away, *next; event != NULL; event = next) {
        next = event->next;
        if (!is_candidate(event))
            lambda__event_reconsider(event);
    }
    lambda__due(self, self->now_ns); /* for a review of the events that have had no node */
}

unsigned lambda__away_stranded(const struct lambda *lambda)
{
    return lambda != NULL && lambda->absent && lambda->selects && lambda->selected == 0 ? lambda->ready : 0;
}

void lambda__away_over(struct lambda__event *event)
{
    struct balance_peer *peer = &lambda__routes_of(event)->balance.peers[event->route.node];
    ASSERT(event->route.node != 0 && peer->sent > 0);
    peer->sent--;
    event->route.node = 0;
    event->route.ticket = 0;
}

/* Until the run is overdue. The node may first have to start a process and load a model, and its silence is
 * noticed by other means. */
static uint64_t patience_ns(const struct lambda *lambda)
{
    /* The limits in effect have the defaults, but also this node's caps, which need not be the callee's. */
    const struct delivery_options *options = &lambda->slot->delivery->options;
    const struct lambda_limits *wanted = &lambda->options.limits;
    const uint64_t deadline_ns = NS_PER_MS * MAX(wanted->deadline_ms, lambda->limits.deadline_ms);
    const uint64_t load_ns = NS_PER_MS * MAX(wanted->load_timeout_ms, lambda->limits.load_timeout_ms);
    const uint64_t own_ns = wanted->deadline_ms != 0 || deadline_ns > options->deadline_ns ? 3 * deadline_ns : 0;
    return MAX(own_ns, options->away_ns) + (lambda__sends_events(lambda) ? LAMBDA__ERRAND_WAIT_NS + 2 * load_ns : 0);
}

void lambda__away_go(struct lambda__run *run)
{
    struct lambda__event *event = run->event;
    struct delivery *delivery = run->feed->delivery;
    if (run->outcome != OUTCOME_DONE || lambda__feed_stopping(run->feed) || !is_candidate(event)) {
        lambda__away_over(event);
        event->route.stays = true;
        lambda__event_wait(event, LAMBDA__FOR_RETRY, delivery->now_ns + (event->lambda->absent ? LAMBDA__TICK_NS : 0));
        return;
    }
    event->route.ticket = ++delivery->tickets;
    run->asked.ticket = event->route.ticket;
    run->asked.timeout_ns = patience_ns(event->lambda);
    run->asked.terms = lambda__route_terms(event);
    lambda__event_become(event, LAMBDA__AWAY);
    lambda__event_alarm(event, delivery->now_ns + run->asked.timeout_ns);
}

struct lambda__event *delivery_away(const struct delivery *self, uint64_t ticket)
{
    struct lambda__event *event = self->away;
    while (event != NULL && event->route.ticket != ticket)
        event = event->next;
    return event;
}

/* The node has not run the event, which is no try. If this one cannot, the event may have to wait, and the status says
 * why. */
static void declined(struct lambda__event *event, uint16_t node, uint64_t shun_ns, const char *why)
{
    struct delivery *delivery = lambda__delivery(event);
    const bool needed = event->lambda->selects || event->lambda->absent;
    lambda__routes_of(event)->balance.peers[node].shunned_ns = delivery->now_ns + (needed ? SHUN_NEEDED_NS : shun_ns);
    lambda__routes_redo(lambda__routes_of(event), UINT64_C(1) << node);
    event->route.stays = !needed;
    lambda__event_reconsider(event);
    if (!needed)
        return;
    if (event->stall.since_ns == 0)
        event->stall.since_ns = delivery->now_ns;
    lambda__stall_say(event->item.feed, "node %u does not run it: %.1000s", node, why);
}

void lambda__away_overdue(struct lambda__event *event)
{
    const struct lambda *lambda = event->lambda;
    lambda__say(lambda->slot, "node %u has not answered for %s: it runs %s", event->route.node,
                lambda__event_label(event).text, lambda->selects || lambda->absent ? "again" : "on this one");
    declined(event, event->route.node, SHUN_SILENT_NS, "it has not answered");
}

void lambda__away_returned(struct delivery *self, const struct delivery_return *returned)
{
    struct lambda__event *event = delivery_away(self, returned->ticket);
    if (event == NULL)
        return;
    const enum sluice_status status = returned->status;
    const struct wire_run_report *report = &returned->report;
    const bool selects = event->lambda->selects, any_run = lambda__sends_events(event->lambda);
    const bool busy = status == SLUICE_BUSY && report->magic != 0, refused = busy && report->returned == 0;
    const bool ran = status == SLUICE_OK || status == SLUICE_UNPROCESSABLE || (status == SLUICE_CONFLICT && any_run);
    const bool failed = (status == SLUICE_GONE && any_run) || (status == SLUICE_TOO_LARGE && selects);
    if (report->magic != 0)
        lambda__route_heard(event, report, refused);
    if (!ran && !failed && !busy) {
        declined(event, event->route.node, status == SLUICE_BUSY ? SHUN_BUSY_NS : SHUN_REFUSED_NS,
                 status == SLUICE_NOT_FOUND ? "it has not loaded this version" : returned->words);
        return;
    }
    if (ran)
        lambda__route_ran_there(event, report);
    lambda__away_over(event);
    lambda__unsent_resume(event);
    lambda__line_touch(event->line);
    event->attempts += !busy;
    if (status == SLUICE_OK) {
        lambda__succeeded(event, returned->outbox);
    } else if (busy) { /* neither a failure nor a stall */
        event->route.refusals = refused ? (uint8_t)(event->route.refusals + 1) : 0;
        lambda__event_recall(event);
    } else if (status == SLUICE_CONFLICT) {
        lambda__conflicted(event);
    } else {
        if (status == SLUICE_GONE && event->batch_end == 0) { /* another try would cost another thread */
            event->attempts = self->options.tries;
            event->retry_end_ns = 0;
        }
        event->route.stays = event->attempts > 1; /* the node may be at fault */
        lambda__failed(event, returned->words);
    }
}
