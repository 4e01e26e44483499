/* Batches: one run for several events. A feed of a lambda with batches runs in shard order. Its oldest event takes the
 * following ones along, which is the feed's part of the batch; they stay QUEUED during the run.
 *
 * If every write names its event and the run has used no state, the result is split, and each event commits its own as
 * if it had run alone. Any other result is joint: it commits under the number of the batch's last event, as
 * WIRE_RUN_COVERS. All earlier events of the feed are then either in the batch or finished, so a new leader needs only
 * the highest such number, whatever batches it would form itself. A joint result therefore needs a batch of one part.
 * Its writes keep their events' origins. A write that names no event has no origin, so its batch is discarded, and the
 * version's events run one by one from then on.
 *
 * A wide batch has events that need their own origins, or several parts. It forms once a result of the version has
 * named its events. If its result does not suit it, the events run again one by one, and the version forms no further
 * batch of that kind. */
#include <string.h>
#include <sys/param.h>

#include "core/lambda/commit/commit__.h"
#include "core/lambda/delivery/calls__.h"
#include "core/lambda/delivery/join__.h"
#include "core/lambda/dispatch/route__.h"
#include "core/lambda/slots/slots__.h"
#include "protocol/lambda/batches.h"
#include "protocol/stored_type.h"

static bool forms_wide(const struct lambda *lambda)
{
    return lambda->results == LAMBDA__NAMED;
}

static bool expects_split(const struct lambda *lambda)
{
    return forms_wide(lambda) && !lambda->uses_state;
}

/* With the placement "leader", a sandbox's variables may serve a whole shard, which must then stay with it. */
static bool spans_feeds(const struct lambda *lambda)
{
    return expects_split(lambda) && !lambda->absent &&
           !(lambda__keeps_to_leader(lambda) && lambda->isolated && lambda__slots(lambda) > 1);
}

/* May it be one of several events of a run of `lambda`? */
static bool may_join(const struct lambda__event *event, const struct lambda *lambda)
{
    const struct lambda_feed *feed = event->item.feed;
    const bool needs_own_origin = run_origin_is_call(&event->origin) || lambda->options.cut == LAMBDA_CUT_ORIGIN;
    return lambda->results != LAMBDA__UNNAMED && feed->order == LAMBDA__BY_SHARD &&
           feed->next_order == LAMBDA__BY_SHARD && !atomic_load(&feed->deferred.used) && event->lambda == lambda &&
           event->park_reason == NULL && !event->lost && lambda__event_number(event) > feed->alone &&
           !lambda__event_internal(event) && !lambda__event_inherited(event) && !event->overtaken &&
           !lambda__chain_long(event) && (!needs_own_origin || forms_wide(lambda)) && !lambda__join_pending(event) &&
           !lambda__event_is_input(event) && !lambda__event_revises(event) &&
           large_find(lambda__event_content_type(event), event->content_type_size) == NULL;
}

/* The event that would begin the feed's part of the batch of `first`, which is of another feed; NULL: none. */
static struct lambda__event *part_in(const struct lambda_feed *feed, const struct lambda__event *first)
{
    struct lambda__event *event = feed->oldest;
    if (event == NULL || feed == first->item.feed || feed->state != LAMBDA__FEEDING)
        return NULL;
    const bool is_due = (event->state == LAMBDA__READY && event->route.node == 0) ||
                        (event->state == LAMBDA__WAITING && event->wait <= LAMBDA__FOR_BATCH);
    if (!is_due || event->attempts > 0 || !may_join(event, first->lambda) ||
        lambda__in_background(event) != lambda__in_background(first) ||
        lambda__backfill_pins(event) != lambda__backfill_pins(first))
        return NULL;
    if (!lambda__joins(first->lambda))
        return event;
    const struct wire_run_join own = lambda__join_bounds(event), wanted = lambda__join_bounds(first);
    return own.at_least == wanted.at_least && own.final_at == wanted.final_at ? event : NULL;
}

/* --- Waiting for a full batch --- */

/* The feed's own count includes events that are still in the intake, and those cannot join a batch yet. */
static uint32_t count_from(const struct lambda__event *event, uint32_t limit)
{
    uint32_t count = 0;
    for (; event != NULL && count < limit; event = event->newer)
        count++;
    return count;
}

static bool is_full(const struct lambda__event *event, uint32_t size)
{
    uint32_t count = count_from(event, size);
    for (const struct lambda_feed *feed = spans_feeds(event->lambda) ? event->item.feed->slot->feeds : NULL;
         feed != NULL && count < size; feed = feed->next)
        count += count_from(part_in(feed, event), size - count);
    return count == size;
}

uint64_t lambda__batch_due(const struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    const struct lambda_options *options = &event->lambda->options;
    uint64_t due = event->entered_ns + options->batch_ms * NS_PER_MS;
    if (options->batch_ms == 0 || event->attempts > 0 || !may_join(event, event->lambda) ||
        is_full(event, options->batch) || atomic_load(&feed->refused))
        return 0;
    return due > feed->delivery->now_ns ? due : 0;
}

void lambda__batch_enter(struct lambda__event *event)
{
    struct lambda__event *oldest = event->item.feed->oldest;
    const struct lambda_options *options = &event->lambda->options;
    if (oldest->state != LAMBDA__WAITING)
        return;
    /* A join waits for the inputs of the event that fills its batch, so it must learn of that event. */
    if (oldest->wait == LAMBDA__FOR_JOIN
            ? options->batch_ms != 0 && count_from(oldest, options->batch + 1) == options->batch
            : oldest->wait == LAMBDA__FOR_BATCH && lambda__batch_due(oldest) == 0)
        lambda__event_reconsider(oldest);
}

/* --- Forming it --- */

struct members {
    struct lambda__event *events[LAMBDA_BATCH_MAX]; /* oldest first */
    uint32_t count;
    uint64_t bytes;
};

/* The last event from this one on that need not wait for a join. */
static const struct lambda__event *newest_due(const struct lambda__event *event)
{
    if (!lambda__joins(event->lambda))
        return event->item.feed->newest;
    while (event->newer != NULL && !lambda__join_pending(event->newer))
        event = event->newer;
    return event;
}

static void member_add(struct members *self, struct lambda__event *event)
{
    uint32_t at = self->count++;
    for (; at > 0 && self->events[at - 1]->item.feed != event->item.feed && self->events[at - 1]->time > event->time;
         at--)
        self->events[at] = self->events[at - 1];
    self->events[at] = event;
}

/* Adds the event and those behind it. Returns the number of the last one added; 0: none. */
static uint64_t part_add(struct members *self, struct lambda__event *event)
{
    const struct lambda *lambda = event->lambda;
    struct lambda_feed *feed = event->item.feed;
    struct lambda__event *last = event;
    uint64_t end = 0;
    for (struct lambda__event *each = event;
         each != NULL && self->count < lambda->options.batch && may_join(each, lambda); each = each->newer) {
        if ((each != event && each->state != LAMBDA__QUEUED) ||
            (self->count > 0 && self->bytes + each->value_size > LAMBDA__BATCH_BYTES_MAX))
            break;
        if (lambda__backfill_pins(each) != lambda__backfill_pins(event) ||
            (!expects_split(lambda) && run_origin_marks(&each->origin) != run_origin_marks(&event->origin)))
            break;
        if (lambda->latest && lambda__event_number(event) <= feed->pinned && lambda__event_number(each) > feed->pinned)
            break;
        if (!each->superseded && each->claimed_until_ns == 0 && lambda__branches_decide(each))
            break;
        last = each;
        if (each->superseded)
            continue;
        member_add(self, each);
        self->bytes += each->value_size;
        end = lambda__event_number(each); /* a joint result's effects name an event that it has handled */
    }
    /* With the order "latest" and more keys than a batch holds, every waiting key gets a turn before any gets two. In
     * a branch, claims see to that. */
    const bool pins_all = lambda__event_number(event) > feed->pinned && !lambda__branches_decide(event);
    if (end != 0 && lambda__event_number(last) > feed->pinned)
        feed->pinned = lambda__event_number(pins_all ? newest_due(last) : last);
    return end;
}

/* As when a worker picks it, an event that is superseded or whose caller has gone leaves its feed, and
 * one of a branch may have to wait. */
static bool survives_pick(struct lambda__event *event)
{
    lambda__event_reconsider(event);
    if ((event->lambda->latest || event->superseded) && lambda__latest_pick(event) == NULL)
        return false;
    return (event->lambda->options.late_calls != LAMBDA_LATE_CALLS_DROP || !lambda__call_drop(event)) &&
           !lambda__branches_hold(event);
}

static void add_other_parts(struct members *self, struct lambda__event *first)
{
    struct lambda__event *last = first;
    for (struct lambda_feed *feed = first->item.feed->slot->feeds;
         feed != NULL && self->count < first->lambda->options.batch; feed = feed->next) {
        struct lambda__event *event = part_in(feed, first);
        while (event != NULL && !survives_pick(event)) {
            if (feed->oldest != NULL && feed->oldest->state == LAMBDA__QUEUED)
                lambda__gates_pass(feed->oldest);
            event = part_in(feed, first);
        }
        if (event == NULL || (event->batch_end = part_add(self, event)) == 0)
            continue;
        if (lambda__routed(event->lambda))
            lambda__route_picked(event, &(struct lambda__route_state){0});
        lambda__event_become(event, LAMBDA__RUNNING);
        last = last->next_part = event;
    }
}

struct lambda__batch *lambda__batch_form(struct lambda__event *event)
{
    struct members members;
    members.count = 0;
    members.bytes = 0;
    if (event->attempts > 0 || event != event->item.feed->oldest)
        return NULL;
    const uint64_t end = part_add(&members, event);
    if (end != 0 && event->route.node == 0 && spans_feeds(event->lambda))
        add_other_parts(&members, event);
    struct lambda__batch *self = members.count < 2 ? NULL : lambda__batch_of(members.events, members.count);
    if (self == NULL) {
        lambda__batch_release(event, false);
        return NULL;
    }
    for (uint32_t i = 0; i < members.count; i++)
        members.events[i]->member = (uint16_t)(i + 1);
    event->batch_end = end;
    event->batch_size = (uint16_t)members.count;
    event->batch_is_wide = forms_wide(event->lambda);
    return self;
}

/* --- Its end --- */

bool lambda__batch_split(struct lambda__event *event)
{
    if (event->batch_end == 0)
        return false;
    event->item.feed->alone = event->batch_end;
    event->batch_end = 0;
    return true;
}

void lambda__batch_release(struct lambda__event *event, bool failed)
{
    for (struct lambda__event *part; (part = event->next_part) != NULL;) {
        event->next_part = part->next_part;
        part->next_part = NULL;
        if (failed)
            (void)lambda__batch_split(part);
        part->batch_end = 0;
        lambda__event_reconsider(part);
    }
}

/* The handler's variables have seen these events, which will run again. */
static void forget_up_to(const struct lambda__event *event, uint64_t end)
{
    for (; event != NULL && lambda__event_number(event) <= end; event = event->newer)
        lambda__arrived_forget(event);
}

/* The timestamp of the batch's last event. A join reads beyond that; see lambda__join_after. */
static uint64_t read_until(const struct lambda__event *first)
{
    uint64_t time = 0;
    for (const struct lambda__event *part = first; part != NULL; part = part->next_part)
        for (const struct lambda__event *each = part; each != NULL && lambda__event_number(each) <= part->batch_end;
             each = each->newer)
            time = MAX(time, each->time);
    return time;
}

/* Gives each event of a part its own result. Behind one that its line does not send yet, the rest run again. */
static void share_out(struct lambda__event *event, const struct lambda__outbox *whole, uint64_t after)
{
    const uint64_t end = event->batch_end;
    event->batch_end = 0;
    for (struct lambda__event *next; event != NULL && lambda__event_number(event) <= end; event = next) {
        next = event->newer;
        if (event->superseded) {
            lambda__event_finish(event);
            continue;
        }
        if (!lambda__outbox_share(whole, event, &event->outbox)) {
            lambda__outbox_clear(&event->outbox);
            lambda__event_reconsider(event);
            break;
        }
        if (event->state == LAMBDA__QUEUED)
            lambda__event_become(event, LAMBDA__RUNNING);
        if (event->stall.since_ns != 0)
            lambda__unsent_resume(event);
        event->outbox.after = after;
        lambda__result_take(event);
        if (event->state != LAMBDA__SENDING)
            break;
    }
    forget_up_to(event, end);
}

/* For a joint result whose writes all name their events. False: the batch cannot have one commit. */
static bool keep_origins(const struct lambda__event *event, struct lambda__outbox *outbox)
{
    if (event->next_part != NULL)
        return false;
    for (const struct lambda__event *each = event; each != NULL && lambda__event_number(each) <= event->batch_end;
         each = each->newer)
        if (!each->superseded && (run_origin_marks(&each->origin) != run_origin_marks(&event->origin) ||
                                  !lambda__outbox_attribute(outbox, each)))
            return false;
    outbox->after = read_until(event);
    return true;
}

static void learn(const struct lambda__event *event, const struct lambda__outbox *outbox)
{
    struct lambda *lambda = event->lambda;
    bool named = false, unnamed = false;
    if (lambda->results == LAMBDA__UNNAMED || lambda__event_internal(event) || lambda__event_is_input(event))
        return;
    for (const struct lambda__effect *effect = outbox->first; effect != NULL; effect = effect->next) {
        unnamed |= effect->member == BATCH_WHOLE;
        named |= effect->member != 0;
    }
    lambda->uses_state |= outbox->states != NULL;
    if (!unnamed) {
        lambda->results = named ? LAMBDA__NAMED : lambda->results;
        return;
    }
    lambda->results = LAMBDA__UNNAMED;
    lambda__say(lambda->slot, "a batch handler writes outside for_event, so its events run one by one");
}

bool lambda__batch_finish(struct lambda__event *event, struct lambda__outbox *outbox)
{
    if (event->lambda->options.batch > 1)
        learn(event, outbox);
    if (event->batch_end == 0)
        return false;
    const bool named = lambda__outbox_names_events(outbox, event->batch_size);
    if (!event->batch_is_wide && (outbox->first == NULL || (!named && event->lambda->results != LAMBDA__UNNAMED)))
        return false;
    if (named && outbox->states != NULL && keep_origins(event, outbox))
        return false;
    if (!named || outbox->states != NULL) {
        for (const struct lambda__event *part = event; part != NULL; part = part->next_part)
            forget_up_to(part, part->batch_end);
        lambda__batch_release(event, true);
        (void)lambda__batch_split(event);
        lambda__conflicted(event);
        return true;
    }
    const uint64_t after = read_until(event);
    for (struct lambda__event *part = event, *next; part != NULL; part = next) {
        next = part->next_part;
        part->next_part = NULL;
        share_out(part, outbox, after);
    }
    return true;
}
