/* Runs for other nodes. A guest takes its turn among the node's own events. What comes of it is told to whoever asked,
 * and nothing of it is sent, parked or tried again here. */
#include <stdio.h>
#include <string.h>
#include <utlist.h>

#include "core/lambda/delivery/delivery__.h"
#include "core/lambda/delivery/remote__.h"
#include "core/lambda/dispatch/route__.h"
#include "core/lambda/slots/slots__.h"

#define WAIT_DEADLINES 2u /* of a run: who asked has given it up when it would begin later */

/* False: the leader has a better node. */
static bool accept_terms(struct lambda__guest *self)
{
    struct lambda__event *event = self->event;
    const uint64_t now = self->feed.delivery->now_ns, waited_ns = self->terms.waited_us * NS_PER_US;
    struct balance *balance = lambda__balance(event);
    const struct wire_run_load load = balance_report(balance, self->terms.caller);
    self->report = (struct wire_run_report){.load = load, .ahead = load.runs, .magic = RUN_REPORT_MAGIC};
    if (!balance_admits(balance, &self->terms))
        return false;
    balance_guest_enter(balance, &self->terms);
    self->until_ns = now + balance_patience_ns(balance, event->lambda->latest && !lambda__in_background(event));
    event->route.since_ns = now > waited_ns ? now - waited_ns : 1;
    return true;
}

void lambda__guest_enter(struct lambda__guest *self)
{
    struct delivery *delivery = self->feed.delivery;
    struct lambda__event *event = self->event;
    const struct lambda *lambda = event->lambda;
    self->feed.slot->has_peers = true;
    self->status = SLUICE_BUSY;
    self->late_ns =
        delivery->now_ns + (self->carried ? LAMBDA__ERRAND_WAIT_NS : WAIT_DEADLINES * lambda__deadline_ns(lambda));
    self->until_ns = self->late_ns;
    if (delivery->closing || !accept_terms(self)) {
        event->next = delivery->actions->finished;
        delivery->actions->finished = event;
        return;
    }
    event->route.moved = (self->terms.flags & RUN_TERMS_ARRIVES) != 0;
    event->overtaken = (self->terms.flags & RUN_TERMS_OVERTAKEN) != 0;
    DL_APPEND(delivery->guests, self);
    self->feed.order = self->feed.next_order = LAMBDA__FREE;
    atomic_store(&self->feed.queued_events, 1);
    atomic_store(&self->feed.queued_bytes, event->value_size);
    lambda__feed_take(event);
    lambda__due(delivery, self->until_ns);
}

/* While the lambda's load includes the guest. */
static void report_leave(struct lambda__guest *self)
{
    struct balance *balance = &lambda__routes_of(self->event)->balance;
    if (self->terms.caller == 0)
        return;
    self->report.load = balance_report(balance, self->terms.caller);
    balance_guest_leave(balance, self->terms.caller);
    self->terms.caller = 0;
}

static void leave(struct lambda__guest *self)
{
    report_leave(self);
    DL_DELETE(self->feed.delivery->guests, self);
    lambda__event_recall(self->event);
    lambda__event_remove(self->event);
}

void lambda__guest_ran(struct lambda__event *event, uint32_t took_us)
{
    struct lambda__guest *self = event->item.feed->guest;
    self->report.took_us = took_us;
    report_leave(self);
}

void lambda__guest_end(struct lambda__run *run)
{
    struct lambda__guest *self = run->feed->guest;
    const enum lambda__outcome outcome = run->outcome;
    self->status = outcome == OUTCOME_DONE                                   ? SLUICE_OK
                   : outcome == OUTCOME_FAILED                               ? SLUICE_UNPROCESSABLE
                   : outcome == OUTCOME_NOWHERE || outcome == OUTCOME_BEHIND ? SLUICE_UNAVAILABLE
                   : outcome == OUTCOME_CONFLICT && self->carried            ? SLUICE_CONFLICT
                                                                             : SLUICE_BUSY;
    leave(self);
    if (outcome == OUTCOME_DONE) {
        (void)lambda__batch_finish(self->event, run->outbox); /* its leader splits the result */
        self->event->outbox = *run->outbox;
        run->outbox->arena = (struct lambda__arena){0};
        (void)lambda__outputs_attach(self->event, &self->event->outbox);
    } else {
        self->report.magic = 0;
        (void)snprintf(self->error, sizeof(self->error), "%s", run->error);
    }
}

/* The event stays with its run, and is freed when that returns. */
void lambda__guest_abandon(struct lambda__guest *self, const char *error)
{
    struct delivery_note *note = lambda__note(self->feed.slot, DELIVERY_NOTE_GUEST, strlen(error));
    report_leave(self);
    DL_DELETE(self->feed.delivery->guests, self);
    self->status = self->carried ? SLUICE_GONE : SLUICE_UNPROCESSABLE;
    (void)snprintf(self->error, sizeof(self->error), "%s", error);
    if (note != NULL)
        note->guest = self;
    self->answered = note != NULL;
}

/* Beside a free slot it waits for its key's sandbox, and must stay to be given another, unless the node is slow. */
static bool is_in_vain(const struct lambda__event *event)
{
    const struct lambda *lambda = event->lambda;
    return event->state == LAMBDA__READY && (lambda->calling >= lambda__slots(lambda) || !lambda->isolated ||
                                             balance_has_stalled(lambda__balance(event)));
}

void lambda__guests_return(struct delivery *self)
{
    for (struct lambda__guest *guest = self->guests, *next; guest != NULL; guest = next) {
        next = guest->next;
        if (guest->event->state == LAMBDA__RUNNING) {
            if (self->closing)
                atomic_store(&guest->feed.stopped, true);
            continue;
        }
        const uint64_t until_ns =
            self->now_ns < guest->until_ns || is_in_vain(guest->event) ? guest->until_ns : guest->late_ns;
        if (self->now_ns < until_ns && !self->closing) {
            lambda__due(self, until_ns);
            continue;
        }
        guest->report.returned = 1;
        (void)lambda__balance(guest->event);
        leave(guest);
    }
}
