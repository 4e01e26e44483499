/* What the parts of the engine call in each other, all within a step. */
#ifndef LAMBDA_DELIVERY_INTERNAL_H
#define LAMBDA_DELIVERY_INTERNAL_H

#include "core/lambda/delivery/job__.h"

static inline struct delivery *lambda__delivery(const struct lambda__event *event)
{
    return event->item.feed->delivery;
}

/* The next DELIVERY_TIME must come by then. */
static inline void lambda__due(struct delivery *self, uint64_t at_ns)
{
    if (at_ns < self->due_ns)
        self->due_ns = at_ns;
}

/* May an earlier generation of the feed have committed a run of it? */
static inline bool lambda__event_inherited(const struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    return event->time <= feed->inherited && feed->generation != 0 && event->gates == LAMBDA__FRESH &&
           (feed->fresh == 0 || lambda__event_number(event) < feed->fresh);
}

/* Does its next worker leave the lambda's code alone? It then needs no slot, and stays on this node. */
static inline bool lambda__event_needs_no_code(const struct lambda__event *event)
{
    return event->park_reason != NULL || event->lost || event->resends || event->withdraws;
}

/* notes.c */
/* NULL: no memory, and nothing is told. */
struct delivery_note *lambda__note(struct lambda__slot *slot, int kind, size_t text_size);
void lambda__say(struct lambda__slot *slot, const char *format, ...) __attribute__((format(printf, 2, 3)));
void lambda__warn(struct lambda__slot *slot, const char *format, ...) __attribute__((format(printf, 2, 3)));
void lambda__stall_say(struct lambda_feed *feed, const char *format, ...) __attribute__((format(printf, 2, 3)));

/* event.c */
/* Asserts that the transition exists. */
void lambda__event_become(struct lambda__event *event, enum lambda__event_state state);
/* `due_ns` is 0 for a wait without an alarm. */
void lambda__event_wait(struct lambda__event *event, enum lambda__wait reason, uint64_t due_ns);
void lambda__event_alarm(struct lambda__event *event, uint64_t due_ns);
/* Makes it QUEUED, and takes it out of the lists of its state. It must not be running or have requests in flight. */
void lambda__event_recall(struct lambda__event *event);
/* The same, and it begins again as soon as it may. */
void lambda__event_reconsider(struct lambda__event *event);
/* It has been handled, parked or skipped. */
void lambda__event_finish(struct lambda__event *event);
/* It is given up undone: the cursor stays before it. */
void lambda__event_discard(struct lambda__event *event);
/* It leaves its feed, and is freed after the step. */
void lambda__event_remove(struct lambda__event *event);

/* lines.c */
void lambda__line_enter(struct lambda__event *event);
void lambda__line_leave(struct lambda__event *event);
/* The line that an event of this key would enter; NULL: a new one. */
struct lambda__line *lambda__line_find(struct lambda_feed *feed, const struct lambda__event *event);
/* `fresh` is a copy of `event`, and takes its place. */
void lambda__line_replace(struct lambda__event *event, struct lambda__event *fresh);
/* Before the step ends, the line sends what it can and lets its runner begin. */
void lambda__line_touch(struct lambda__line *line);
/* The same for all lines of the feed. */
void lambda__lines_touch(struct lambda_feed *feed);
/* The line is touched when one of its lambda's requests returns. */
void lambda__line_starve(struct lambda__line *line);
/* Takes it out of its list. */
void lambda__line_unlist(struct lambda__line *line);
/* Gives the feed the order of the version in service, as soon as none of its events has begun. */
void lambda__order_follow(struct lambda_feed *feed);
/* Looks at the lines that were touched. */
void lambda__lines_settle(struct delivery *self);
/* The event is back from a worker or a request. True: its line is `spoiled`, so it is QUEUED again. */
bool lambda__line_rejects(struct lambda__event *event);

/* gates.c */
/* For a QUEUED runner: moves it on to whatever is next for it, unless something keeps it there. */
void lambda__gates_pass(struct lambda__event *event);
/* Is it for the version that it was given to, whatever comes of it there? That one is in service, or the next one does
 * not watch the key. Another node's event is for the version that was asked for. */
bool lambda__event_stays(const struct lambda__event *event);

/* ready.c */
void lambda__ready_add(struct lambda__event *event);
/* Puts a live event into its lambda's list, behind another live one or (NULL) at the front. */
void lambda__ready_insert(struct lambda__event *before, struct lambda__event *event);
void lambda__ready_remove(struct lambda__event *event);
/* DELIVERY_WORKER */
void lambda__run_begin(struct delivery *self, struct lambda__run *run);

/* outcome.c */
/* DELIVERY_RAN */
void lambda__run_end(struct delivery *self, struct lambda__run *run);
/* Gives up the runs that do not return. */
void lambda__runs_watch(struct delivery *self);
/* These four take an event that is RUNNING or AWAY. */
/* Takes the contents of `outbox`. */
void lambda__succeeded(struct lambda__event *event, struct lambda__outbox *outbox);
void lambda__failed(struct lambda__event *event, const char *error);
/* The run is repeated, which is no failure. This one also takes an event that is QUEUED again. */
void lambda__conflicted(struct lambda__event *event);
/* Makes its next worker park it. */
void lambda__condemn(struct lambda__event *event, const char *reason, enum parked_retry retry);

/* latest.c */
/* The event has just become its feed's newest: it supersedes the waiting event of its key. */
void lambda__latest_enter(struct lambda__event *event);
bool lambda__latest_may_skip(const struct lambda__event *event);
/* Finishes a picked event, because a later one of its key will run. */
void lambda__latest_skip(struct lambda__event *event);
/* `event` was picked. Returns the event to run in its place, which may be itself; NULL: none. */
struct lambda__event *lambda__latest_pick(struct lambda__event *event);

/* branches.c */
/* The event has just entered its line. */
void lambda__branches_enter(struct lambda__event *event);
/* The other branches look again at their events of its key. */
void lambda__branches_wake(const struct lambda__event *event);
/* The ready event that it is to follow, or NULL. A key keeps its turn while it waits for other branches. */
struct lambda__event *lambda__branches_place(const struct lambda__event *event);
/* If it is too early for another branch's join: when to look again, unless that branch wakes it. Otherwise 0. */
uint64_t lambda__branches_early_until_ns(const struct lambda__event *event);
/* Must it run because another branch has taken it? */
bool lambda__branches_need(const struct lambda__event *event);
/* The event was picked. True: it is WAITING or finished now. Otherwise it runs, as it will in the other branches. */
bool lambda__branches_hold(struct lambda__event *event);
/* Is it an event of a branch, so that only a claim lets it run? */
bool lambda__branches_decide(const struct lambda__event *event);

/* batch.c */
/* The event has just become its feed's newest, and may fill the batch for which the oldest one waits. */
void lambda__batch_enter(struct lambda__event *event);
/* Until when the event, which may begin, waits for its batch to fill; 0: it does not. */
uint64_t lambda__batch_due(const struct lambda__event *event);
/* The event is about to begin a run, and takes other waiting events along. NULL: it runs alone. */
struct lambda__batch *lambda__batch_form(struct lambda__event *event);
/* The run has failed. True: it was a batch, whose events now run one by one so that only the faulty one is parked. */
bool lambda__batch_split(struct lambda__event *event);
/* The run has left no result, so the parts of other feeds begin again; if it has `failed`, one event at a time. */
void lambda__batch_release(struct lambda__event *event, bool failed);
/* The run has a result. True: the events of its batch have each got their share, or run again. False: it is the
 * event's own. */
bool lambda__batch_finish(struct lambda__event *event, struct lambda__outbox *outbox);

/* chain.c */
#define LAMBDA__CHAIN_LONG 100u /* hops from which an event is reported and throttled, unless max_hops is set */
static inline uint32_t lambda__chain_length(const struct lambda__event *event)
{
    return event->origin.hops - run_origin_cycle_hops(&event->origin);
}
/* Counts a run of the feed's lambda in an origin. */
static inline void lambda__origin_step(const struct lambda_feed *feed, struct run_origin *origin)
{
    if (origin->hops < INT32_MAX && run_origin_cycle_hops(origin) < ~RUN_ORIGIN_MARKS) {
        origin->hops++;
        origin->cycle_hops += atomic_load(&feed->slot->cycles);
    }
}
/* Is the event to be throttled, or with max_hops parked? */
static inline bool lambda__chain_long(const struct lambda__event *event)
{
    uint32_t limit = event->lambda->options.max_hops;
    return lambda__chain_length(event) >= (limit != 0 ? limit : LAMBDA__CHAIN_LONG);
}
/* For an event of a long chain that may begin: until when it is throttled; 0: it is not, though it may be parked. */
uint64_t lambda__chain_due(struct lambda__event *event);
/* For an event that is about to run: reports a loop that branches, whose chains never get long. */
void lambda__chain_sample(const struct lambda__event *event);

/* backfill.c */
/* Must this result of a live event wait for a split backfill, because its effect depends on their order? */
bool lambda__backfill_holds(struct lambda__event *event);
/* The lambda's backfill may have ended in this shard, or with 0 in any: its HELD events are considered again. */
void lambda__backfill_release(struct lambda__slot *slot, uint32_t shard);
/* Between steps: adds the progress of the feed's backfill, if it has one, to the feed's entry in the status. */
void lambda__backfill_show(struct lambda_feed *feed, struct json_t *entry);

/* feed.c */
void lambda__feed_enter(struct lambda_feed *feed);
void lambda__feed_take(struct lambda__event *event);
void lambda__feed_stop(struct lambda_feed *feed);
/* The last event has left a feed that is STOPPING. */
void lambda__feed_drained(struct lambda_feed *feed);
/* Tells the reactor if it has been waiting for room in the feed's queue. */
void lambda__feed_room(struct lambda_feed *feed);
/* DELIVERY_VERSIONS */
void lambda__feeds_follow(struct lambda__slot *slot);

/* cursor.c */
struct lambda__request;
/* The feed's cursor is looked at by then. */
void lambda__cursor_due(struct lambda_feed *feed, uint64_t at_ns);
/* A shard is waiting for the cursor. */
void lambda__cursor_hurry(struct lambda_feed *feed);
void lambda__cursor_look(struct lambda_feed *feed);
void lambda__cursor_responded(struct lambda__request *request);

/* checkpoint.c */
/* The event has left its feed. */
void lambda__checkpoint_note(const struct lambda__event *event);
/* Adds the progress beyond the cursor to a report. The caller frees its lists. */
void lambda__checkpoint_take(struct lambda_feed *feed, struct run_progress *report);

/* arrival.c */
/* The event is done with. */
void lambda__arrived(const struct lambda__event *event);
void lambda__effect_arrived(const struct lambda__event *event, const struct lambda__effect *effect);

#endif
