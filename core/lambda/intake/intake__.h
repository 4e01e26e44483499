/* The reactor's side of a feed: it admits events and hands them to the engine without taking a lock. */
#ifndef LAMBDA_INTAKE_INTERNAL_H
#define LAMBDA_INTAKE_INTERNAL_H

#include "core/lambda/delivery/feed__.h"

/* Any thread. A step must follow. */
static inline void lambda__intake_push(struct delivery *delivery, struct lambda__item *item)
{
    item->next = atomic_load_explicit(&delivery->intake, memory_order_relaxed);
    while (!atomic_compare_exchange_weak(&delivery->intake, &item->next, item))
        continue;
}

/* offer.c */
/* As lambda_feed_start, or for a `backfill` of the lambda. NULL: no memory. */
struct lambda_feed *lambda__feed_start(struct lambda *lambda, const struct map_background *backfill, bool triggers,
                                       uint32_t shard, uint64_t epoch, uint64_t from_revision, uint64_t tag);
/* After `serving` has changed. */
void lambda__feed_resize(struct lambda_feed *feed);
void lambda__feed_end(struct lambda_feed *feed);
/* The engine is to look at the feed's cursor and at its room. */
void lambda__feed_news(struct lambda_feed *feed);
/* The version of the lambda that has the key, if it subscribes to this change; else NULL. */
struct lambda *lambda__feed_receiver(const struct lambda_feed *feed, const struct version *version);

struct lambda__offer {
    const struct version *version;
    const struct run_origin *origin;
    bool superseded;
    struct lambda *fired; /* if not NULL, the version stands for a timer of this one */
};
enum lambda__offered {
    LAMBDA__NO_ROOM, /* as when lambda_feed_offer returns false */
    LAMBDA__PASSED,  /* it is no event, or is deferred */
    LAMBDA__ENTERED,
};
enum lambda__offered lambda__feed_offer(struct lambda_feed *feed, const struct lambda__offer *offer);
/* For want of memory. */
enum lambda__offered lambda__feed_refuse(struct lambda_feed *feed);

/* replays.c */
/* Does this version below _sluice/ ask that an event be handled again? */
bool lambda__asks_replay(const struct lambda *lambda, const struct version *version);
/* Like lambda__event_create, for such a version. */
struct lambda__event *lambda__replay_create(struct lambda_feed *feed, struct lambda *lambda,
                                            const struct version *version, const struct run_origin *origin);

/* memory.c */
/* The reactor's, or for a guest any thread's. NULL: no memory. */
struct lambda__event *lambda__event_create(struct lambda_feed *feed, struct lambda *lambda,
                                           const struct version *version, const struct run_origin *origin);
/* Any thread. Returns the event's lambda, whose reference passes to the caller. */
struct lambda *lambda__event_free(struct lambda__event *event) SLUICE_MUST_CHECK;
/* The caller releases the feed's lambdas. */
void lambda__feed_free(struct lambda_feed *feed);
void lambda__spares_free(struct delivery *delivery);

#endif
