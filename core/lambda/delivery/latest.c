/* The order "latest": an event that has not begun is superseded by a newer one of its key.
 *
 * Nothing records a skip. A new leader skips again whatever has a newer version in its shard, so it never runs an event
 * after a later one of the same key. An earlier leader may have committed a run of the event, though. Such an event
 * therefore stays in its line, without its value, and is sent like a run without effects: that finds the commit and
 * finishes its outbox. */
#include <string.h>

#include "core/lambda/calls__.h"
#include "core/lambda/delivery/delivery__.h"
#include "core/lambda/delivery/join__.h"
#include "core/lambda/run/run__.h"

static void supersede(struct lambda__event *event)
{
    if (event->superseded)
        return;
    event->superseded = true;
    if (!lambda__event_inherited(event))
        lambda__call_finished(event);
    event->item.feed->slot->statistics.superseded++;
    atomic_fetch_sub(&event->item.feed->queued_bytes, event->value_size);
    if (event->share != NULL) /* it was queued under the order "key" */
        lambda__share_refund(event);
    event->share = NULL;
    buf_unref(event->owner);
    event->owner = NULL;
    event->value = NULL;
    event->value_size = 0;
}

static void drop(struct lambda__event *event)
{
    lambda__call_finished(event);
    lambda__event_remove(event);
    lambda__garbage_add(event->item.feed->host, event);
}

static struct lambda__event *previous_of_key(const struct lambda__event *event)
{
    struct lambda__event *other = event->older;
    while (other != NULL &&
           (lambda__event_internal(other) || other->hash != event->hash || other->key_size != event->key_size ||
            memcmp(other->text, event->text, event->key_size) != 0))
        other = other->older;
    return other;
}

static void supersede_previous(struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    struct lambda__event *previous = lambda__event_internal(event) ? NULL : previous_of_key(event);
    if (previous == NULL || !lambda__skips(previous, event->lambda) || previous->state == LAMBDA__HELD ||
        previous->sending || previous->node != 0 || lambda__event_number(previous) <= feed->pinned)
        return;
    supersede(previous);
    event->entered_ns = previous->entered_ns; /* or a key that changes often would wait for its batch for ever */
    if (previous->state == LAMBDA__QUEUED && !lambda__event_inherited(previous))
        drop(previous);
}

/* An event that waits for a join supersedes no other yet, or a busy key would never run. */
void lambda__latest_enter(struct lambda__event *event)
{
    event->item.feed->slot->statistics.superseded += event->superseded;
    event->postponed = lambda__join_pending(event);
    if (!event->postponed)
        supersede_previous(event);
}

/* Batches have no lines of keys in which to look for a newer event. */
static void supersede_postponed(const struct lambda__event *first)
{
    for (struct lambda__event *each = first->newer; each != NULL && !lambda__join_pending(each); each = each->newer) {
        if (each->postponed)
            supersede_previous(each);
        each->postponed = false;
    }
}

/* The newer event takes the older one's turn. At the end of the ready list it could be superseded again and again. */
struct lambda__event *lambda__latest_pick(struct lambda__event *event)
{
    if (lambda__joins(event->lambda) && event->lambda->options.batch > 1)
        supersede_postponed(event);
    for (struct lambda__event *next = event->behind; next != NULL && lambda__skips(event, event->lambda);
         next = event->behind) {
        if (lambda__event_internal(event) || lambda__event_internal(next) || lambda__join_pending(next))
            break;
        supersede(event);
        if (lambda__event_inherited(event) || next->lambda != event->lambda || next->state != LAMBDA__QUEUED ||
            next->sending)
            break;
        next->state = LAMBDA__HELD;
        drop(event);
        event = next;
    }
    event->sending = event->superseded;
    return event;
}

bool lambda_feed_skips(const struct lambda_feed *feed, const struct run_origin *origin)
{
    return event_rule_skips(lambda__rule(feed, feed->serving), origin->time);
}
