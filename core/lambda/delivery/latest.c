/* The order "latest": an event that has not begun is superseded by a newer one of its key.
 *
 * Nothing records a skip. A new leader skips again whatever has a newer version in its shard, so it never runs an event
 * after a later one of the same key. An earlier leader may have committed a run of the event, though. Such an event
 * therefore stays in its line, without its value, until the feed has looked for that commit. */
#include <string.h>

#include "core/lambda/delivery/calls__.h"
#include "core/lambda/delivery/delivery__.h"
#include "core/lambda/delivery/join__.h"

/* May a newer event supersede it? The origin decides, because later stages get a backfill's results as new writes. */
static bool skips(const struct lambda__event *event, const struct lambda *lambda)
{
    return event->park_reason == NULL && !lambda__branches_need(event) &&
           event_rule_skips(lambda__rule(event->item.feed, lambda), event->origin.time);
}

static bool may_skip(const struct lambda__event *event, const struct lambda *lambda)
{
    return skips(event, lambda) && lambda__event_number(event) > event->item.feed->pinned;
}

bool lambda__latest_may_skip(const struct lambda__event *event)
{
    return may_skip(event, event->lambda);
}

static void supersede(struct lambda__event *event)
{
    struct lambda_feed *feed = event->item.feed;
    if (event->superseded)
        return;
    event->superseded = true;
    if (!lambda__event_inherited(event))
        lambda__call_finished(event);
    feed->slot->statistics.superseded++;
    atomic_fetch_sub(&feed->queued_bytes, event->value_size);
    if (event->share != NULL) /* it was queued under the order "key" */
        lambda__share_refund(event);
    event->share = NULL;
    buf_unref(event->owner);
    event->owner = NULL;
    event->value = NULL;
    event->value_size = 0;
}

/* With batches, the line has the events of all keys. */
static struct lambda__event *previous_of_key(const struct lambda__event *event)
{
    struct lambda__event *other = event->ahead;
    while (other != NULL &&
           (lambda__event_internal(other) || other->hash != event->hash || other->key_size != event->key_size ||
            memcmp(other->text, event->text, event->key_size) != 0))
        other = other->ahead;
    return other;
}

static void supersede_previous(struct lambda__event *event)
{
    struct lambda__event *previous = lambda__event_internal(event) ? NULL : previous_of_key(event);
    if (previous == NULL || !may_skip(previous, event->lambda) ||
        (previous->state != LAMBDA__QUEUED && previous->state != LAMBDA__WAITING && previous->state != LAMBDA__READY))
        return;
    supersede(previous);
    event->entered_ns = previous->entered_ns; /* or a key that changes often would wait for its batch for ever */
    event->offers_due_ns = previous->offers_due_ns;
    if (previous->state == LAMBDA__QUEUED && !lambda__event_inherited(previous))
        lambda__event_finish(previous);
}

/* An event that waits for a join supersedes no other yet, or a busy key would never run. */
void lambda__latest_enter(struct lambda__event *event)
{
    event->item.feed->slot->statistics.superseded += event->superseded;
    if (!lambda__join_pending(event))
        supersede_previous(event);
    if (lambda__delivery(event)->branch_count > 0)
        lambda__branches_enter(event);
}

void lambda__latest_skip(struct lambda__event *event)
{
    supersede(event);
    lambda__event_finish(event);
}

/* In a line of all keys, the next event need not be the newer one of the same key. */
static void supersede_after_joins(const struct lambda__event *first)
{
    struct lambda_feed *feed = first->item.feed;
    for (struct lambda__event *each = first->behind; each != NULL && !lambda__join_pending(each); each = each->behind) {
        if (lambda__event_number(each) < feed->supersedes_from)
            continue;
        feed->supersedes_from = lambda__event_number(each) + 1;
        struct lambda__event *previous = lambda__event_internal(each) ? NULL : previous_of_key(each);
        if (previous != first)
            supersede_previous(each);
        else if (may_skip(first, each->lambda))
            supersede(previous);
    }
}

/* The newer event takes the older one's turn. At the end of the ready list it could be superseded again and again. */
struct lambda__event *lambda__latest_pick(struct lambda__event *event)
{
    const bool by_key = event->item.feed->order == LAMBDA__BY_KEY;
    if (lambda__joins(event->lambda))
        lambda__join_demand_successor(event);
    if (!by_key && (lambda__joins(event->lambda) || lambda__branches_decide(event)))
        supersede_after_joins(event);
    for (struct lambda__event *next = event->behind; by_key && next != NULL && skips(event, event->lambda);
         next = event->behind) {
        if (lambda__event_internal(event) || lambda__event_internal(next) || lambda__join_pending(next))
            break;
        supersede(event);
        if (next->lambda != event->lambda || lambda__event_inherited(next) || lambda__event_needs_no_code(next) ||
            lambda__chain_long(next) || event->lost ||
            (event->line->results > 0 && next->attempts + next->conflicts > 0))
            break; /* it must pass the gates */
        lambda__event_finish(event);
        event = next;
    }
    if (!event->superseded)
        return event;
    lambda__event_finish(event);
    return NULL;
}
