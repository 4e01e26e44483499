/* Runs on other nodes, for the placements `auto` and `spread`, selectors, and nodes without the code. See
 * docs/design/lambdas.md. */
#ifndef LAMBDA_REMOTE_INTERNAL_H
#define LAMBDA_REMOTE_INTERNAL_H

#include "core/lambda/delivery/job__.h"

#define LAMBDA__ERRAND_WAIT_NS (60 * NS_PER_S) /* so long an event waits for its turn on a selected node */

/* Do its requests carry their events, so that any run can be another node's? */
static inline bool lambda__sends_events(const struct lambda *lambda)
{
    return lambda->selects || lambda->placement == LAMBDA_AUTO || lambda->absent;
}

/* away.c */
/* DELIVERY_RAN for LAMBDA__JOB_ASK. */
void lambda__away_go(struct lambda__run *run);
/* It is no longer bound for event->route.node: it came back, is overdue, or is dropped. */
void lambda__away_over(struct lambda__event *event);
void lambda__away_overdue(struct lambda__event *event);
/* DELIVERY_RETURNED and DELIVERY_PEERS. */
void lambda__away_returned(struct delivery *self, const struct delivery_return *returned);
void lambda__away_recall(struct delivery *self, uint64_t nodes);
/* Between steps too: how many events wait because no node that the lambda selects can be reached. `lambda` may be NULL.
 */
unsigned lambda__away_stranded(const struct lambda *lambda);

/* A run for another node: an event of a shard that is led elsewhere, as a feed of its own. */
struct lambda__guest {
    struct lambda__guest *prev, *next; /* delivery.guests */
    lambda_guest_done done;
    void *arg;
    struct lambda__event *event;
    struct lambda__batch *batch; /* that begins with its event, or NULL */
    struct wire_run_terms terms; /* `caller` is 0 if its request has none, or once it is no longer part of the load */
    uint64_t until_ns, late_ns;  /* it has to begin by then if all slots are taken, and in any case */
    struct wire_run_report report;
    enum sluice_status status; /* of its response, which `error`, `report` or the event's outbox completes */
    bool carried;              /* its request had the events themselves */
    bool answered;             /* before its run had returned */
    char error[LAMBDA__ERROR_BYTES];
    struct lambda_feed feed;
};

/* guest.c */
/* DELIVERY_GUEST */
void lambda__guest_enter(struct lambda__guest *self);
/* The handler has returned. */
void lambda__guest_ran(struct lambda__event *event, uint32_t took_us);
/* DELIVERY_RAN for a guest. */
void lambda__guest_end(struct lambda__run *run);
/* Its run does not return. */
void lambda__guest_abandon(struct lambda__guest *self, const char *error);
/* Those that have waited too long go back to their leaders, which may know a better node or a newer event by now. At
 * DELIVERY_CLOSING, all do that have not begun. */
void lambda__guests_return(struct delivery *self);

#endif
