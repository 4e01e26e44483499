/* Between an event becoming ready and a worker taking it: the choice of its node, and the queues for other nodes. Part
 * of the engine, and only for a lambda that is lambda__routed. */
#ifndef LAMBDA_ROUTE_INTERNAL_H
#define LAMBDA_ROUTE_INTERNAL_H

#include "core/lambda/delivery/feed__.h"
#include "core/lambda/dispatch/balance.h"

struct lambda__routes {
    struct lambda__routes *prev, *next; /* in delivery.routes, while `queued` is not 0 */
    uint64_t queued;                    /* a mask of the queues that have events */
    uint64_t review_ns;
    struct lambda__event *queues[BALANCE_NODES]; /* READY; the one that has waited longest is first */
    struct balance balance;
};

static inline bool lambda__routed(const struct lambda *lambda)
{
    return lambda->routes != NULL && lambda->slot->has_peers;
}

/* A background backfill has the second of its lambda's routes, so that live events neither wait for room behind it nor
 * move because of its load. */
static inline size_t lambda__routes_count(const struct lambda *lambda)
{
    return lambda->background.started_ns != 0 ? 2 : 1;
}
static inline struct lambda__routes *lambda__routes_of(const struct lambda__event *event)
{
    return &event->lambda->routes[lambda__routes_count(event->lambda) > 1 && lambda__in_background(event)];
}

/* The other nodes that can be asked to run events of its lambda and shard. */
static inline uint64_t lambda__route_peers(const struct lambda__event *event)
{
    return event->lambda->selects ? event->lambda->selected : event->item.feed->peers;
}

/* That of its routes, brought up to date with this node's load. */
struct balance *lambda__balance(const struct lambda__event *event);

/* The event has just become READY. False: the caller appends it to its lambda's ready list. */
bool lambda__route(struct lambda__event *event);
/* Takes it out of the queue for event->route.node. */
void lambda__route_remove(struct lambda__event *event);
/* An event for a node that has room, or NULL. */
struct lambda__event *lambda__routes_next(const struct delivery *delivery);
/* A worker takes `event`, in place of a ready one with this route. */
void lambda__route_picked(struct lambda__event *event, const struct lambda__route_state *route);
struct wire_run_terms lambda__route_terms(const struct lambda__event *event);
/* Its handler has returned on this node, or on another one. `took_ns` is 0 if it has failed. */
void lambda__route_ran_here(struct lambda__event *event, uint64_t took_ns);
void lambda__route_ran_there(struct lambda__event *event, const struct wire_run_report *report);
void lambda__route_heard(const struct lambda__event *event, const struct wire_run_report *report, bool refused);

/* Routes the lambda's events for these nodes again. */
void lambda__routes_redo(struct lambda__routes *self, uint64_t nodes);
/* Moves waiting events to nodes that have become better. */
void lambda__routes_review(struct delivery *delivery);

#endif
