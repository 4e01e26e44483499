/* When and how an event reaches its handler: skipping to the latest, micro-batches, long chains and backfills. See
 * docs/design/lambdas.md. Under host->lock unless a comment says otherwise. */
#ifndef LAMBDA_DELIVERY_INTERNAL_H
#define LAMBDA_DELIVERY_INTERNAL_H

#include "core/lambda/effects/effects__.h"

/* latest.c */
/* The event has just become its feed's newest: it supersedes the waiting event of its key. */
void lambda__latest_enter(struct lambda__event *event);
/* `event` was picked and is not `sending`. Returns the event to work on in its place, which may be itself. */
struct lambda__event *lambda__latest_pick(struct lambda__event *event);

/* batch.c */
#define LAMBDA__BATCH_BYTES_MAX (64u << 20) /* of the values of a batch of several events */
/* A copy of a batch's events that outlives them, because a feed can stop during a run. */
struct lambda__batch {
    atomic_uint refs;
    uint32_t count;
    const struct sluice_event *events[LAMBDA_BATCH_MAX];
    struct lambda__member {
        struct sluice_event view;
        struct buf *owner;
        uint32_t content_type_size; /* with its trace context */
    } members[];
};
/* The event has just become its feed's newest, and may fill the batch for which the oldest one waits. */
void lambda__batch_enter(struct lambda__event *event);
/* Until when the event, which may begin, waits for its batch to fill; 0: it does not. */
uint64_t lambda__batch_due(const struct lambda__event *event);
/* The event is about to begin a run, and takes the events behind it along. NULL: it runs alone. */
struct lambda__batch *lambda__batch_form(struct lambda__event *event);
/* Without the lock: a batch of these events, which it copies. NULL: no memory. */
struct lambda__batch *lambda__batch_of(struct lambda__event *const *events, uint32_t count);
/* Without the lock: `view` becomes the batch's last event, and the context reads as of that. */
void lambda__batch_open(struct lambda__batch *self, struct sluice_event *view, struct sluice_context *context);
/* Any thread; both accept NULL. */
struct lambda__batch *lambda__batch_ref(struct lambda__batch *self);
void lambda__batch_unref(struct lambda__batch *self);
/* The run has failed. True: it was a batch, whose events now run one by one so that only the faulty one is parked. */
bool lambda__batch_split(struct lambda__event *event);
/* The event is finished but still in its feed. Finishes the others that its commit covers. */
void lambda__batch_done(struct lambda__event *event);

/* chain.c */
#define LAMBDA__CHAIN_LONG 100u /* hops from which an event is reported and throttled, unless max_hops is set */
static inline uint32_t lambda__chain_length(const struct lambda__event *event)
{
    return event->origin.hops - run_origin_cycle_hops(&event->origin);
}
/* Is the event to be throttled, or with max_hops parked? */
static inline bool lambda__chain_long(const struct lambda__event *event)
{
    uint32_t limit = event->lambda->options.max_hops;
    return lambda__chain_length(event) >= (limit != 0 ? limit : LAMBDA__CHAIN_LONG);
}
/* For an event of a long chain that may begin: until when it is throttled; 0: it is not. */
uint64_t lambda__chain_due(struct lambda__event *event);
/* For an event of a long chain that was picked and is not `sending`: parks it if the lambda has max_hops. */
void lambda__chain_pick(struct lambda__event *event);
/* For an event that is about to run: reports a loop that branches, whose chains never get long. */
void lambda__chain_sample(const struct lambda__event *event);

/* unsent.c */
/* A worker is done with the event for now. `unsent`: it has to be taken up again, because a write got `status`. */
void lambda__unsent_note(struct lambda__event *event, bool unsent, enum sluice_status status);
/* How long an event that was noted as unsent waits for its next attempt. */
uint64_t lambda__unsent_pause(const struct lambda__event *event);
/* The event has just left its feed. If it was blocked, or the oldest, blocked events try again early. */
void lambda__unsent_leave(struct lambda__event *event);
/* The event's turn has come. True: it is QUEUED again, because its feed holds too many unsent effects. */
bool lambda__unsent_withhold(struct lambda__event *event);
/* Makes the withheld events ready that may run now. */
void lambda__unsent_release(struct lambda_feed *feed);

/* backfill.c */
/* Must this result of a live event wait for a split backfill, because its effect depends on their order? */
bool lambda__backfill_holds(struct lambda__event *event);
/* Needs no lock. False: there is no need to ask that. */
bool lambda__backfill_concerns(const struct lambda__event *event);
/* Adds the progress of the feed's backfill, if it has one, to the feed's entry in the status. */
void lambda__backfill_show(const struct lambda_feed *feed, struct json_t *entry);

#endif
