/* A step: take in the intake, then the fact, and then look at the lines that either has touched. */
#include <jansson.h>
#include <stdlib.h>

#include "core/lambda/commit/commit__.h"
#include "core/lambda/delivery/join__.h"
#include "core/lambda/delivery/remote__.h"
#include "core/lambda/dispatch/route__.h"
#include "core/lambda/intake/intake__.h"
#include "core/lambda/slots/slots__.h"

static void take_news(struct lambda_feed *feed)
{
    atomic_store(&feed->has_news, false);
    if (atomic_load(&feed->deferred.wants_refill))
        lambda__feed_room(feed);
    /* After a refusal for want of memory, the next offer should not follow at once. */
    lambda__cursor_due(feed, feed->delivery->now_ns + (atomic_load(&feed->refused) ? LAMBDA__TICK_NS : 0));
}

static void take_item(struct lambda__item *item)
{
    switch (item->kind) {
    case LAMBDA__ITEM_START:
        lambda__feed_enter(item->feed);
        break;
    case LAMBDA__ITEM_EVENT:
        lambda__feed_take((struct lambda__event *)item);
        break;
    case LAMBDA__ITEM_NEWS:
        take_news(item->feed);
        break;
    case LAMBDA__ITEM_STOP:
        lambda__feed_stop(item->feed);
        break;
    case LAMBDA__ITEM_RESPONSE:
        lambda__responded((struct lambda__request *)item);
        break;
    }
}

static void take_intake(struct delivery *self)
{
    struct lambda__item *newest = atomic_exchange(&self->intake, NULL), *oldest = NULL, *next;
    for (; newest != NULL; newest = next) {
        next = newest->next;
        newest->next = oldest;
        oldest = newest;
    }
    for (; oldest != NULL; oldest = next) {
        next = oldest->next;
        take_item(oldest);
    }
}

static void settle(struct delivery *self)
{
    do {
        if (self->touched != NULL)
            lambda__lines_settle(self);
        if (self->free_names != NULL)
            lambda__names_hand_on(self);
    } while (self->touched != NULL);
}

static void wake_event(struct lambda__event *event)
{
    if (event->state == LAMBDA__STALLED) {
        lambda__event_become(event, LAMBDA__SENDING);
        lambda__line_touch(event->line);
    } else if (event->state == LAMBDA__AWAY) {
        lambda__away_overdue(event);
    } else {
        lambda__event_reconsider(event);
    }
}

static void pass_time(struct delivery *self)
{
    struct alarm *alarm;
    self->due_ns = UINT64_MAX;
    while ((alarm = alarms_take(&self->event_alarms, self->now_ns)) != NULL)
        wake_event((struct lambda__event *)(void *)((char *)alarm - offsetof(struct lambda__event, alarm)));
    lambda__runs_watch(self);
    lambda__guests_return(self);
    settle(self);
    lambda__routes_review(self);
    while ((alarm = alarms_take(&self->feed_alarms, self->now_ns)) != NULL)
        lambda__cursor_look((struct lambda_feed *)(void *)((char *)alarm - offsetof(struct lambda_feed, alarm)));
    for (const struct lambda *lambda = self->turns; lambda != NULL; lambda = lambda->turn_next)
        if (lambda->isolated && !lambda->absent)
            lambda__due(self, self->now_ns + LAMBDA__SLOTS_TICK_NS);
    if (self->due_ns <= self->now_ns)
        self->due_ns = self->now_ns + 1;
    lambda__due(self, alarms_next_ns(&self->event_alarms));
    lambda__due(self, alarms_next_ns(&self->feed_alarms));
}

static void take_fact(struct delivery *self, const struct delivery_input *input)
{
    switch (input->fact) {
    case DELIVERY_INTAKE:
        break;
    case DELIVERY_TIME:
        pass_time(self);
        break;
    case DELIVERY_WORKER:
        lambda__run_begin(self, input->run);
        break;
    case DELIVERY_RAN:
        lambda__run_end(self, input->run);
        break;
    case DELIVERY_RETURNED:
        lambda__away_returned(self, input->returned);
        break;
    case DELIVERY_GUEST:
        lambda__guest_enter(input->guest);
        break;
    case DELIVERY_VERSIONS:
        lambda__feeds_follow(input->slot);
        break;
    case DELIVERY_INPUTS:
        lambda__joins_follow(input->slot);
        break;
    case DELIVERY_PEERS:
        lambda__away_recall(self, input->nodes);
        break;
    case DELIVERY_CLOSING:
        self->closing = true;
        lambda__guests_return(self);
        break;
    }
}

void delivery_step(struct delivery *self, const struct delivery_input *input, struct delivery_actions *actions)
{
    const uint64_t elapsed_ns = input->now_ns > self->now_ns ? input->now_ns - self->now_ns : 0;
    self->now_ns += elapsed_ns;
    self->wall_ns = input->wall_ns != 0 ? input->wall_ns : self->wall_ns + elapsed_ns;
    self->actions = actions;
    if (input->wall_ns != 0 && atomic_load(&self->intake) != NULL) {
        take_intake(self);
        settle(self);
    }
    take_fact(self, input);
    settle(self);
}

void delivery_respond(struct run_request *request)
{
    struct lambda__item *item = &lambda__request_of(request)->item;
    lambda__intake_push(item->feed->delivery, item);
}

void delivery_deinit(struct delivery *self)
{
    free(self->branches);
    lambda__names_free(self);
    lambda__spares_free(self);
}
