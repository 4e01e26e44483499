/* Joins by event time (the option wait_for); docs/design/watermarks.md has the reasons. */
#ifndef LAMBDA_JOIN_INTERNAL_H
#define LAMBDA_JOIN_INTERNAL_H

#include <sys/param.h>

#include "core/lambda/delivery/feed__.h"

struct lambda__join {
    uint64_t event_time; /* that the run has waited for */
    uint64_t cut;        /* of its reads by event time */
    uint64_t reach;      /* no such read has shown a version with a later timestamp */
};
/* Any thread. */
struct lambda__join lambda__join_of(const struct lambda *lambda, uint64_t time, uint64_t object_time,
                                    struct wire_run_join bounds);
/* Must a live event with these times still wait? */
bool lambda__join_early(const struct lambda *lambda, uint64_t time, uint64_t object_time, uint64_t now);

static inline bool lambda__joins(const struct lambda *lambda)
{
    return lambda->options.wait_for[0] != '\0';
}

/* When the backfill that the event belongs to began; 0: it belongs to none. */
static inline uint64_t lambda__backfill_start(const struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    return feed->background != 0              ? MAX(feed->background, feed->backfill_to)
           : event->time <= feed->backfill_to ? feed->backfill_to
                                              : 0;
}

/* These belong to the engine. */
/* How long after its commit the clock lets the event run. */
uint64_t lambda__join_delay(const struct lambda__event *event);
/* Is it still too early for the event to run, by its own join or that of another branch? */
bool lambda__join_pending(const struct lambda__event *event);
/* Under the order "latest", a failed event is superseded only when a newer one has its inputs. This asks for those. */
void lambda__join_demand_successor(const struct lambda__event *event);
/* Does it wait for the lambda's inputs, whatever the clock says? */
bool lambda__join_awaits_inputs(const struct lambda__event *event);
/* True: the event, which may begin, is WAITING now, also for its batch to fill. */
bool lambda__join_holds(struct lambda__event *event);
/* DELIVERY_INPUTS */
void lambda__joins_follow(struct lambda__slot *slot);
/* For a run that begins. */
struct wire_run_join lambda__join_bounds(const struct lambda__event *event);
/* A timestamp that the writes of the run must follow, as they follow the versions that it joined. */
uint64_t lambda__join_after(const struct lambda__event *event);

/* Lets a read also see all versions up to this timestamp. */
static inline void lambda__join_extend(struct lambda_call *call, uint64_t time)
{
    call->at = call->at > time ? call->at : time;
    call->cut_time = call->cut_time > time ? call->cut_time : time;
}

#endif
