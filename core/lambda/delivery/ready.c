/* Which ready event a free worker gets. Lambdas take turns, and live events overtake those of a backfill. */
#include <utlist.h>

#include "core/lambda/commit/commit__.h"
#include "core/lambda/delivery/calls__.h"
#include "core/lambda/delivery/join__.h"
#include "core/lambda/delivery/remote__.h"
#include "core/lambda/dispatch/route__.h"
#include "core/lambda/slots/slots__.h"

static void ready_link(struct lambda__event *before, struct lambda__event *event, bool overtaken)
{
    struct lambda *lambda = event->lambda;
    if (lambda->ready_first == NULL)
        DL_APPEND2(lambda->slot->delivery->turns, lambda, turn_prev, turn_next);
    DL_APPEND_ELEM(lambda->ready_first, before, event);
    if (lambda->ready_live_last == before && !overtaken)
        lambda->ready_live_last = event;
    event->route.overtaken = overtaken;
    lambda->ready_background += overtaken;
    lambda->ready++;
}

void lambda__ready_insert(struct lambda__event *before, struct lambda__event *event)
{
    ready_link(before, event, false);
}

void lambda__ready_add(struct lambda__event *event)
{
    struct lambda *lambda = event->lambda;
    lambda__event_become(event, LAMBDA__READY);
    event->listed_ns = lambda__delivery(event)->now_ns;
    if (lambda__event_needs_no_code(event))
        ready_link(NULL, event, false);
    else if (lambda__routed(lambda) && lambda__route(event))
        return;
    else if (lambda__in_background(event))
        ready_link(lambda->ready_first == NULL ? NULL : lambda->ready_first->prev, event, true);
    else if (lambda__delivery(event)->branch_count > 0)
        ready_link(lambda__branches_place(event), event, false);
    else
        ready_link(lambda->ready_live_last, event, false);
}

void lambda__ready_remove(struct lambda__event *event)
{
    struct lambda *lambda = event->lambda;
    if (event->route.node != 0) {
        lambda__route_remove(event);
        return;
    }
    if (lambda->ready_live_last == event)
        lambda->ready_live_last = event == lambda->ready_first ? NULL : event->prev;
    DL_DELETE(lambda->ready_first, event);
    lambda->ready_background -= event->route.overtaken;
    if (--lambda->ready == 0)
        DL_DELETE2(lambda->slot->delivery->turns, lambda, turn_prev, turn_next);
}

bool delivery_has_work(const struct delivery *self)
{
    for (struct lambda *lambda = self->turns; lambda != NULL; lambda = lambda->turn_next)
        if (lambda__slots_next(lambda) != NULL)
            return true;
    return self->routes != NULL && lambda__routes_next(self) != NULL;
}

/* An event for another node, or else a ready event of the first lambda that may run. */
static struct lambda__event *next_in_turn(struct delivery *self)
{
    struct lambda__event *event = self->routes != NULL ? lambda__routes_next(self) : NULL;
    for (struct lambda *lambda = self->turns; lambda != NULL && event == NULL; lambda = lambda->turn_next) {
        event = lambda__slots_next(lambda);
        if (event == NULL && lambda->isolated && !lambda->absent) /* in time, its key may move or a slot be added */
            lambda__due(self, self->now_ns + LAMBDA__SLOTS_TICK_NS);
        if (event != NULL && lambda->turn_next != NULL) {
            DL_DELETE2(self->turns, lambda, turn_prev, turn_next);
            DL_APPEND2(self->turns, lambda, turn_prev, turn_next);
        }
    }
    return event;
}

/* False: it has been dropped, or waits. */
static bool is_wanted(struct lambda__event *event)
{
    if (event->park_reason != NULL)
        return true;
    if (event->lambda->options.late_calls == LAMBDA_LATE_CALLS_DROP && lambda__call_drop(event))
        return false;
    return lambda__delivery(event)->branch_count == 0 || !lambda__branches_hold(event);
}

/* The event to work on, which is QUEUED. It has taken over the route of the one that was ready. */
static struct lambda__event *pick(struct delivery *self)
{
    for (struct lambda__event *event; (event = next_in_turn(self)) != NULL;) {
        const struct lambda__route_state route = event->route;
        lambda__event_recall(event);
        if (lambda__unsent_withholds(event))
            continue;
        if (event->park_reason == NULL && (event->lambda->latest || event->superseded))
            event = lambda__latest_pick(event);
        if (event == NULL || !is_wanted(event)) {
            lambda__lines_settle(self);
            continue;
        }
        if (lambda__routed(event->lambda))
            lambda__route_picked(event, &route);
        return event;
    }
    return NULL;
}

static void call_begin(struct delivery *self, struct lambda__run *run)
{
    struct lambda__event *event = run->event;
    struct lambda *lambda = event->lambda;
    struct lambda__slot *slot = run->feed->slot;
    if (!lambda->isolated)
        lambda__due(self, self->now_ns + lambda__deadline_ns(lambda) + 1);
    if (self->now_ns >= slot->recent.periods[0].start_ns + LAMBDA__PERIOD_NS)
        lambda__recent_advance(slot, self->now_ns);
    DL_APPEND(self->runs, run);
    event->attempts++;
    lambda->trial.runs++;
    slot->statistics.runs++;
    /* Stale state may be why an earlier run failed. A guest's node does not learn of its commits. */
    run->reloads_state = event->attempts > 1 || event->conflicts > 0 || run->feed->guest != NULL;
    run->background = lambda__in_background(event);
    lambda->calling++;
    lambda->calling_background += run->background;
    if (!lambda->isolated)
        lambda__arrived_mark(run, LAMBDA__OWN_PROCESS);
    else if (!lambda__event_needs_no_code(event))
        lambda__lane_take(run);
}

void lambda__run_begin(struct delivery *self, struct lambda__run *run)
{
    struct lambda__event *event = pick(self);
    run->event = event;
    if (event == NULL)
        return;
    struct lambda_feed *feed = run->feed = event->item.feed;
    run->job = event->park_reason != NULL ? LAMBDA__JOB_PARK
               : event->route.node != 0   ? LAMBDA__JOB_ASK
                                          : LAMBDA__JOB_CALL;
    run->listed_ns = run->started_ns = self->now_ns;
    run->lane = LANE_NONE;
    run->timing = LAMBDA__IN_TIME;
    run->arrived = run->called = run->crashed = run->lacks_record = run->opens_lane = false;
    run->batch = NULL;
    lambda__event_become(event, LAMBDA__RUNNING);
    event->lambda->running++;
    self->working++;
    if (run->job == LAMBDA__JOB_PARK)
        return;
    if (lambda__chain_length(event) > 0)
        lambda__chain_sample(event);
    if (event->lambda->options.batch > 1)
        run->batch = feed->guest != NULL ? lambda__batch_ref(feed->guest->batch) : lambda__batch_form(event);
    run->join = lambda__joins(event->lambda) || lambda__event_resumed(event) ? lambda__join_bounds(event)
                                                                             : (struct wire_run_join){0};
    if (run->job == LAMBDA__JOB_CALL)
        call_begin(self, run);
}
