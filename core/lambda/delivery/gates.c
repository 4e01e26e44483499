/* What stands between a line's next event and a worker, in this order:
 *
 * 1. Its feed and the results ahead of it must let it begin.
 * 2. If an earlier leader may have committed a run of it, the feed looks for that commit.
 * 3. A join, the throttle of a long chain, or a batch that is not full may make it wait. */
#include <stdio.h>
#include <sys/param.h>

#include "core/lambda/commit/commit__.h"
#include "core/lambda/delivery/join__.h"
#include "protocol/lambda/window_origin.h"

#define CONTESTED_NS (20 * NS_PER_MS)
#define UPGRADE_NS   NS_PER_S
#define LEAD_MAX     256U /* the unfinished results of a line; a failover repeats the runs of at most so many */

/* Calls to the outside should repeat as rarely as possible. A batch gets fuller while it waits, and its commit says
 * that all earlier events are finished. A lambda that skips prefers a newer event to a queue of results. */
static unsigned lead_of(const struct lambda *lambda)
{
    return lambda->options.limits.network != 0 || lambda->options.batch > 1 ? 1 : lambda->latest ? 2 : LEAD_MAX;
}

static bool is_window(const struct lambda__event *event)
{
    return event->timer && !event->replays && run_origin_is_window(&event->origin);
}

/* Are the results ahead those of other windows, which have changed only their own timers? */
static bool follows_other_windows(const struct lambda__event *event)
{
    const struct lambda__event *ahead = event->ahead;
    while (ahead != NULL && is_window(ahead) && ahead->outbox.state_count == 1 &&
           ahead->origin.object_time != event->origin.object_time)
        ahead = ahead->ahead;
    return ahead == NULL && is_window(event);
}

/* A run that reads its state from the store, as these do, would miss the changes of the results ahead. */
static bool needs_stored_state(const struct lambda__event *event)
{
    return (lambda__event_internal(event) && !follows_other_windows(event)) || event->attempts > 0 ||
           event->conflicts > 0 ||
           (event->line->stateful > 0 && (event->lambda->absent || event->ahead->outbox.kind == LAMBDA__RAN_ELSEWHERE));
}

/* Can the two have the same earlier results? Their runs look for those in the store. A request has no event time. */
static bool may_share_results(const struct lambda__event *event, const struct lambda__event *other)
{
    return event->hash == other->hash && (event->object_time == other->object_time || event->replays || other->replays);
}

static bool needs_stored_results(const struct lambda__event *event)
{
    const struct lambda__event *ahead = lambda__event_revises(event) ? event->ahead : NULL;
    while (ahead != NULL && !may_share_results(event, ahead))
        ahead = ahead->ahead;
    return ahead != NULL;
}

static bool may_run_ahead(const struct lambda__event *event)
{
    const struct lambda__line *line = event->line;
    const struct lambda__event *ahead = event->ahead;
    return line->results < lead_of(event->lambda) && !line->troubled && ahead->batch_end == 0 &&
           ahead->outbox.covered == 0 && ahead->lambda == event->lambda && !needs_stored_state(event) &&
           !needs_stored_results(event);
}

static bool may_begin(const struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    if (feed->state != LAMBDA__FEEDING || event->line->spoiled)
        return false;
    /* Such a feed is about to restart (lambda_feed_can_serve), unless its last batch delays the order "key". */
    if ((feed->order != LAMBDA__BY_KEY || feed->next_order != LAMBDA__BY_KEY) && atomic_load(&feed->deferred.used) &&
        (feed->slot->current == NULL || feed->slot->current->order != LAMBDA__BY_KEY))
        return false;
    return (event->line->results == 0 || may_run_ahead(event)) && !lambda__unsent_withholds(event);
}

/* --- Versions --- */

/* The version in service that has the event's key; NULL: none that may have it, and the feed is about to be stopped. */
static struct lambda *in_service(const struct lambda__event *event)
{
    const struct lambda__slot *slot = event->item.feed->slot;
    struct lambda *lambda = slot->current;
    if (slot->canary != NULL && lambda_active(slot->canary)) {
        uint32_t place = event->replays ? lambda__replayed_place(event->value, event->value_size)
                                        : map_key_place(event->text, event->key_size);
        lambda = place < slot->share ? slot->canary : lambda;
    }
    return lambda != NULL && lambda_active(lambda) && lambda_continues(lambda, event->lambda) ? lambda : NULL;
}

bool lambda__event_stays(const struct lambda__event *event)
{
    if (lambda_active(event->lambda) || event->item.feed->guest != NULL)
        return true;
    const struct lambda *heir = in_service(event);
    const struct version version = {.key = event->text,
                                    .key_size = event->key_size,
                                    .content_type = lambda__event_content_type(event),
                                    .content_type_size = event->content_type_size,
                                    .time = event->time,
                                    .object_time = event->object_time,
                                    .flags = event->deleted ? VERSION_TOMBSTONE : VERSION_OBJECT_TIME};
    return heir != NULL && !lambda__event_internal(event) &&
           !(lambda__watched(heir, event->text, event->key_size) && lambda__accepts(event->item.feed, heir, &version));
}

/* On this node, a version that was replaced finishes the events that its successor does not watch. Others unload it.
 * The events of a refused version must not hold up those of the one that serves. */
static void park_orphan(struct lambda__event *event)
{
    struct lambda__slot *slot = event->item.feed->slot;
    (void)snprintf(
        slot->last_failure, sizeof(slot->last_failure), "%s is parked: version %llu %s",
        lambda__event_label(event).text, (unsigned long long)event->lambda->version,
        lambda_refused(event->lambda)
            ? "cannot load its model, and the previous version does not watch the key; replay it after the takeover"
            : "was replaced before a selected node ran it, and the new version does not watch the key");
    lambda__say(slot, "%s", slot->last_failure);
    lambda__condemn(event, slot->last_failure, PARKED_RETRY_AUTOMATIC);
}

/* For an event whose version has gone out of service. To the next version, the event is new. */
static void hand_on(struct lambda__event *event)
{
    struct lambda *former = event->lambda, *heir = lambda__event_stays(event) ? NULL : in_service(event);
    struct delivery_actions *actions = lambda__delivery(event)->actions;
    if (heir == NULL) {
        if ((former->absent || lambda_refused(former)) && !event->lost && !event->superseded &&
            lambda__event_stays(event))
            park_orphan(event);
        return;
    }
    event->lambda = lambda_ref(heir);
    event->attempts = 0;
    heir->trial.events++;
    if (atomic_fetch_sub(&former->refs, 1) == 1) {
        former->next_job = actions->unused;
        actions->unused = former;
    }
}

/* --- Waits --- */

static bool is_under_way(const struct lambda__event *event)
{
    return event->state == LAMBDA__READY || event->state == LAMBDA__RUNNING || event->state == LAMBDA__AWAY ||
           lambda__event_sends(event);
}

/* Two runs at once would both revise the same result. A line rules that out, but a background backfill has its own
 * lines, and without an order each event has one. */
static bool is_contested(const struct lambda__event *event)
{
    const struct lambda_feed *own = event->item.feed;
    if (!lambda__event_revises(event) && own->background == 0)
        return false;
    for (const struct lambda__event *older = own->order == LAMBDA__FREE && own->background == 0 ? event->older : NULL;
         older != NULL; older = older->older)
        if (may_share_results(event, older))
            return true;
    for (struct lambda_feed *feed = own->slot->feeds; feed != NULL; feed = feed->next) {
        const struct lambda__line *line =
            feed != own && feed->shard == own->shard ? lambda__line_find(feed, event) : NULL;
        for (const struct lambda__event *each = line != NULL ? line->first : NULL; each != NULL && is_under_way(each);
             each = each->behind)
            if (may_share_results(event, each))
                return true;
    }
    return false;
}

/* Such a line may stay so for hours. */
static bool is_held_up(const struct lambda__event *event)
{
    const struct lambda__event *runner = event->line->runner;
    return event->line->troubled || (event != runner && runner->state == LAMBDA__WAITING &&
                                     runner->wait != LAMBDA__FOR_EARLIER && runner->wait != LAMBDA__FOR_BATCH);
}

bool lambda__outputs_recover(const struct lambda_feed *feed, const struct lambda__event *before)
{
    for (const struct lambda__event *each = feed->oldest;
         each != before && each->time <= feed->inherited &&
         (feed->fresh == 0 || lambda__event_number(each) < feed->fresh);
         each = each->newer)
        if (lambda__event_inherited(each) && !lambda__event_sends(each) && !is_held_up(each))
            return true;
    return before == NULL && feed->state == LAMBDA__FEEDING && feed->fresh != 0 &&
           MAX(feed->taken, feed->passed_seen) < run_event_revision(feed->fresh - 1);
}

/* A revision looks for results at all outputs, and another node knows only those of the map. */
static bool awaits_outputs(const struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    return lambda__event_revises(event) &&
           ((event->lambda->absent && lambda__outputs_hold_cursors(&feed->slot->outputs)) ||
            lambda__outputs_recover(feed, event));
}

/* Until all nodes are upgraded, a run can neither find its earlier results nor leave newer ones current. */
static bool awaits_upgrade(const struct lambda__event *event)
{
    const uint32_t level = atomic_load(&lambda__delivery(event)->level); /* 0: the host has no cluster */
    return level != 0 && level < RUN_REVISIONS_LEVEL &&
           (run_origin_is_old(&event->origin) || (event->replays && !lambda__event_resumed(event)));
}

static bool held_back(struct lambda__event *event)
{
    const struct lambda *lambda = event->lambda;
    const uint64_t pause_ns = awaits_upgrade(event)                          ? UPGRADE_NS
                              : is_contested(event) || awaits_outputs(event) ? CONTESTED_NS
                                                                             : 0;
    uint64_t due = 0;
    if (pause_ns != 0) {
        lambda__event_wait(event, pause_ns == UPGRADE_NS ? LAMBDA__FOR_RETRY : LAMBDA__FOR_EARLIER,
                           lambda__delivery(event)->now_ns + pause_ns);
        return true;
    }
    if (lambda__joins(lambda) && lambda__join_holds(event))
        return true;
    if (lambda__chain_long(event) && (due = lambda__chain_due(event)) != 0)
        lambda__event_wait(event, LAMBDA__FOR_THROTTLE, due);
    else if (lambda->options.batch > 1 && (due = lambda__batch_due(event)) != 0)
        lambda__event_wait(event, LAMBDA__FOR_BATCH, due);
    return due != 0;
}

/* A lambda with windows still runs without the value, because the event may be the one that opens a window. */
static void park_lost(struct lambda__event *event)
{
    struct lambda__slot *slot = event->item.feed->slot;
    lambda__lost_error(event, slot->last_failure);
    lambda__say(slot, "%s", slot->last_failure);
    if (event->lambda->timed == 0)
        lambda__condemn(event, slot->last_failure, PARKED_RETRY_MANUAL);
}

void lambda__gates_pass(struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    ASSERT(event->state == LAMBDA__QUEUED && event == event->line->runner);
    if (event->park_reason == NULL && !lambda_active(event->lambda))
        hand_on(event);
    if (!may_begin(event))
        return;
    event->batch_end = 0;
    if (feed->covered != 0 && lambda__event_number(event) <= feed->covered) {
        lambda__event_finish(event);
    } else if (lambda__event_inherited(event)) {
        if (feed->fresh != 0 || feed->looking == 0) /* the first learns which of the others need to */
            lambda__look_back(event);
    } else if (event->superseded) {
        lambda__event_finish(event);
    } else if (event->park_reason != NULL || !held_back(event)) {
        if (event->lost && event->park_reason == NULL)
            park_lost(event);
        lambda__ready_add(event);
    }
}
