/* A feed's life in the engine: it starts, takes events, follows its lambda's versions, and stops. */
#include <sys/param.h>
#include <utlist.h>

#include "core/lambda/delivery/delivery__.h"
#include "core/lambda/delivery/join__.h"

/* A new feed must not overtake what the one before it is still running or sending. */
static bool is_preceded(const struct lambda_feed *feed)
{
    const struct lambda_feed *other = feed->slot->feeds;
    while (other != NULL && other->state == LAMBDA__STOPPING &&
           (other->shard != feed->shard || (other->background == 0) != (feed->background == 0)))
        other = other->next;
    return other != NULL && other->state == LAMBDA__STOPPING;
}

/* A slot's list begins with the feeds that are STOPPING, and continues with those that are GATED. */
static void become(struct lambda_feed *feed, enum lambda__feed_state state)
{
    struct lambda_feed **list = &feed->slot->feeds, *before = NULL;
    if (feed->prev != NULL)
        DL_DELETE(*list, feed);
    feed->state = state;
    if (state == LAMBDA__FEEDING || state == LAMBDA__STOPPED) {
        DL_APPEND(*list, feed);
        return;
    }
    for (struct lambda_feed *each = *list; state == LAMBDA__GATED && each != NULL && each->state == LAMBDA__STOPPING;
         each = each->next)
        before = each;
    DL_APPEND_ELEM(*list, before, feed);
}

/* A feed that restarts on this node begins at the stored cursor, which its predecessor's last report has yet to move.
 */
static uint64_t reached_before(const struct lambda_feed *feed)
{
    uint64_t reached = 0;
    for (struct lambda_feed *other = feed->slot->feeds; other != NULL; other = other->next)
        if (lambda__feed_stopping(other) && other->client == feed->client &&
            other->registered_ns == feed->registered_ns)
            reached = MAX(reached, lambda__feed_cursor(other));
    return reached;
}

void lambda__feed_enter(struct lambda_feed *feed)
{
    struct delivery *delivery = feed->delivery;
    delivery->feed_count++;
    feed->serial = ++delivery->serials;
    feed->passed_seen = feed->durable;
    feed->reached = reached_before(feed);
    feed->marks[0] = (struct lambda__mark){.revision = feed->durable, .at_ns = delivery->now_ns};
    feed->mark_count = 1;
    become(feed, is_preceded(feed) ? LAMBDA__GATED : LAMBDA__FEEDING);
    lambda__order_follow(feed); /* another version may have come since it was started */
    if (atomic_load(&delivery->map_stamp) == 0)
        lambda__cursor_due(feed, delivery->now_ns + delivery->options.watermark_ns);
}

void lambda__feed_take(struct lambda__event *event)
{
    struct lambda_feed *feed = event->item.feed;
    ASSERT(event->revision >= feed->taken);
    feed->entered++;
    if (event->reread)
        atomic_fetch_sub(&feed->deferred.returning, 1);
    if (!lambda__deferred_before(&feed->deferred, lambda__event_number(event)))
        feed->taken = event->revision;
    const bool is_finished = feed->reached != 0 && event->revision <= feed->reached;
    if (feed->guest == NULL && !is_finished) {
        feed->slot->statistics.events++;
        event->lambda->trial.events++;
    }
    event->entered_ns = feed->delivery->now_ns;
    event->older = feed->newest;
    while (event->reread && event->older != NULL && lambda__event_number(event->older) > lambda__event_number(event)) {
        event->newer = event->older;
        event->older = event->older->older;
    }
    *(event->older != NULL ? &event->older->newer : &feed->oldest) = event;
    *(event->newer != NULL ? &event->newer->older : &feed->newest) = event;
    lambda__event_become(event, LAMBDA__QUEUED);
    lambda__line_enter(event);
    if (is_finished) {
        lambda__event_remove(event);
        return;
    }
    if (event->lambda->latest)
        lambda__latest_enter(event);
    if (event->lambda->options.batch > 1)
        lambda__batch_enter(event);
}

void lambda__feed_room(struct lambda_feed *feed)
{
    const bool refills = atomic_load(&feed->deferred.wants_refill);
    if (!refills && !atomic_load(&feed->refused))
        return;
    /* The reactor is not asked for each single event. Where events are deferred, one slow key can hold half. */
    const unsigned events = atomic_load(&feed->queued_events), quarters = atomic_load(&feed->deferred.enabled) ? 3 : 2;
    if (!refills && (events > lambda__queue_events_max(feed) * quarters / 4 ||
                     (events > 0 && atomic_load(&feed->queued_bytes) > lambda__queue_bytes_max(feed) * quarters / 4)))
        return;
    if (lambda__feed_stopping(feed))
        return;
    struct delivery_note *note = lambda__note(feed->slot, DELIVERY_NOTE_ROOM, 0);
    if (note == NULL) {
        lambda__cursor_due(feed, feed->delivery->now_ns + LAMBDA__TICK_NS);
        return;
    }
    note->tag = feed->tag;
    atomic_store(&feed->deferred.wants_refill, false);
    atomic_store(&feed->refused, false);
}

/* After a change of the map, a join's other events wait for their inputs again, and could not fill its batch. */
static bool may_stay_ready(const struct lambda__event *event)
{
    const struct lambda *lambda = event->lambda;
    return lambda_active(lambda) && event->route.node == 0 && (lambda->options.batch <= 1 || !lambda__joins(lambda));
}

void lambda__feeds_follow(struct lambda__slot *slot)
{
    for (struct lambda_feed *feed = slot->feeds; feed != NULL; feed = feed->next) {
        lambda__order_follow(feed);
        for (struct lambda__event *event = feed->oldest; event != NULL; event = event->newer) {
            if ((event->state == LAMBDA__READY && !may_stay_ready(event)) ||
                (event->state == LAMBDA__WAITING && event->wait <= LAMBDA__FOR_BATCH))
                lambda__event_recall(event);
            lambda__line_touch(event->line);
        }
    }
    lambda__backfill_release(slot, 0);
}

void lambda__feed_drained(struct lambda_feed *feed)
{
    become(feed, LAMBDA__STOPPED);
    for (struct lambda_feed *other = feed->slot->feeds, *next;
         other != NULL && (other->state == LAMBDA__STOPPING || other->state == LAMBDA__GATED); other = next) {
        next = other->next;
        if (other->state == LAMBDA__GATED && other->shard == feed->shard && !is_preceded(other)) {
            become(other, LAMBDA__FEEDING);
            lambda__lines_touch(other);
        }
    }
    feed->hurry = LAMBDA__HURRY;
    lambda__cursor_due(feed, feed->delivery->now_ns);
}

/* Its lines drop their events as their workers and requests return. */
void lambda__feed_stop(struct lambda_feed *feed)
{
    become(feed, LAMBDA__STOPPING);
    lambda__lines_touch(feed);
    if (feed->background != 0)
        lambda__backfill_release(feed->slot, feed->shard);
    if (feed->oldest == NULL)
        lambda__feed_drained(feed);
}
