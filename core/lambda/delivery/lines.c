/* Which of a feed's events may be worked on: the order that the lambda asks for.
 *
 * By key, the events of a key stand in a line and the first one is at work. By shard, the feed's oldest event is.
 * Without an order all of them are. A line is kept in the first case alone: the others follow from the feed's own list.
 */
#include <string.h>

#include "core/lambda/delivery/delivery__.h"
#include "core/lambda/run/run__.h"

enum lambda__order lambda__ordered(const struct map_lambda *map)
{
    const char *order = map->options.batch > 1 ? "shard" : map_lambda_order(map); /* see batch.c */
    return strcmp(order, "shard") == 0 ? LAMBDA__BY_SHARD : strcmp(order, "free") == 0 ? LAMBDA__FREE : LAMBDA__BY_KEY;
}

/* --- By key ---------------------------------------------------------------------------------------------------------
 */

static struct lambda__event **bucket_of(struct lambda_feed *feed, const struct lambda__event *event)
{
    return &feed->buckets[event->hash & (LAMBDA__BUCKETS - 1)];
}

/* Where the head of the event's line is linked in, or the end of the bucket. */
static struct lambda__event **head_of(struct lambda_feed *feed, const struct lambda__event *event)
{
    struct lambda__event **link = bucket_of(feed, event);
    while (*link != NULL && ((*link)->hash != event->hash || (*link)->key_size != event->key_size ||
                             memcmp((*link)->text, event->text, event->key_size) != 0))
        link = &(*link)->bucket_next;
    return link;
}

static inline void line_enter(struct lambda__event *event)
{
    struct lambda__event **head = head_of(event->item.feed, event);
    if (*head != NULL) {
        (*head)->line_end->behind = event;
        (*head)->line_end = event;
    } else {
        *head = event;
        event->line_end = event;
    }
}

/* Returns who is first now. */
static struct lambda__event *line_leave(struct lambda__event *event)
{
    struct lambda__event **link = bucket_of(event->item.feed, event), *next = event->behind;
    while (*link != event)
        link = &(*link)->bucket_next;
    if (next == NULL) {
        *link = event->bucket_next;
        return NULL;
    }
    next->bucket_next = event->bucket_next;
    next->line_end = event->line_end;
    *link = next;
    return next;
}

/* For an event that is neither the first nor the last of its line. */
static void line_skip(const struct lambda__event *event)
{
    struct lambda__event *before = *head_of(event->item.feed, event);
    while (before->behind != event)
        before = before->behind;
    before->behind = event->behind;
}

static void line_replace(struct lambda__event *event, struct lambda__event *fresh)
{
    struct lambda__event **link = bucket_of(event->item.feed, event);
    while (*link != event)
        link = &(*link)->bucket_next;
    *link = fresh;
    fresh->bucket_next = event->bucket_next;
    fresh->behind = event->behind;
    fresh->line_end = event->line_end == event ? fresh : event->line_end;
}

void lambda__line_alone(struct lambda__event *event)
{
    struct lambda__event **bucket = bucket_of(event->item.feed, event);
    event->behind = NULL;
    event->line_end = event;
    event->bucket_next = *bucket;
    *bucket = event;
}

/* --- In any order ---------------------------------------------------------------------------------------------------
 */

void lambda__event_enter(struct lambda__event *event)
{
    struct lambda_feed *feed = event->item.feed;
    event->older = feed->newest;
    while (event->reread && event->older != NULL && lambda__event_number(event->older) > lambda__event_number(event)) {
        event->newer = event->older;
        event->older = event->older->older;
    }
    *(event->older != NULL ? &event->older->newer : &feed->oldest) = event;
    *(event->newer != NULL ? &event->newer->older : &feed->newest) = event;
    if (feed->order == LAMBDA__BY_KEY)
        line_enter(event);
    lambda__event_ready(event);
}

void lambda__event_remove(struct lambda__event *event)
{
    struct lambda_feed *feed = event->item.feed;
    struct lambda__event *next = NULL;
    if (event->older != NULL)
        event->older->newer = event->newer;
    else
        feed->oldest = event->newer;
    if (event->newer != NULL)
        event->newer->older = event->older;
    else
        feed->newest = event->older;
    if (feed->order == LAMBDA__BY_KEY && event->line_end == NULL)
        line_skip(event);
    else if (feed->order == LAMBDA__BY_KEY)
        next = line_leave(event);
    else if (feed->order == LAMBDA__BY_SHARD)
        next = feed->oldest;
    /* Else it was tried while the order was another one, and waits for its next try. */
    if (next != NULL && next->state == LAMBDA__QUEUED)
        lambda__event_ready(next);
    event->behind = event->bucket_next = event->line_end = NULL;
    atomic_fetch_sub(&feed->queued_events, 1);
    atomic_fetch_sub(&feed->queued_bytes, event->value_size);
    if (event->share != NULL)
        lambda__share_refund(event);
    else if (atomic_load(&feed->deferred.first) != 0) /* a backlog may be waiting for its room */
        atomic_store(&feed->deferred.wants_refill, true);
    if (atomic_load(&feed->deferred.enabled))
        lambda__checkpoint_note(event);
    if (event->unsent_bytes != 0 || atomic_load(&feed->blocked) > 0)
        lambda__unsent_leave(event);
}

void lambda__event_replace(struct lambda__event *event, struct lambda__event *fresh)
{
    struct lambda_feed *feed = event->item.feed;
    fresh->older = event->older;
    fresh->newer = event->newer;
    *(event->older != NULL ? &event->older->newer : &feed->oldest) = fresh;
    *(event->newer != NULL ? &event->newer->older : &feed->newest) = fresh;
    if (feed->order == LAMBDA__BY_KEY)
        line_replace(event, fresh);
    event->older = event->newer = event->behind = event->bucket_next = event->line_end = NULL;
    lambda__event_ready(fresh);
}

/* --- From one order to another --------------------------------------------------------------------------------------
 */

/* Here, or on another node. */
static bool at_work(const struct lambda_feed *feed)
{
    if (feed->held > 0)
        return true;
    const struct lambda__event *event = feed->oldest;
    while (event != NULL && event->node == 0)
        event = event->newer;
    return event != NULL;
}

void lambda__order_settle(struct lambda_feed *feed)
{
    if (feed->next_order != LAMBDA__FREE && at_work(feed))
        return;
    feed->order = feed->next_order;
    memset(feed->buckets, 0, sizeof(feed->buckets));
    for (struct lambda__event *event = feed->oldest; event != NULL; event = event->newer) {
        event->behind = event->bucket_next = event->line_end = NULL;
        if (feed->order == LAMBDA__BY_KEY)
            line_enter(event);
    }
    for (struct lambda__event *event = feed->oldest; event != NULL; event = event->newer) {
        if (event->state != LAMBDA__QUEUED)
            continue;
        lambda__event_ready(event);
        lambda__worker_wake(feed->host);
    }
}

void lambda__order_follow(struct lambda_feed *feed)
{
    const struct lambda *current = feed->slot->current;
    /* What a lambda has left that was removed keeps its order, though another one has its name. */
    if (current == NULL || !lambda_active(current) || feed->stop_seen ||
        feed->registered_ns != current->registered_ns || feed->next_order == current->order)
        return;
    if (feed->oldest != NULL && feed->oldest->batch_end != 0)
        return; /* the other events of the batch must not begin by themselves */
    lambda__turn_forget(feed);
    for (struct lambda__event *event = feed->oldest; event != NULL; event = event->newer)
        if (event->state == LAMBDA__READY)
            event->state = LAMBDA__QUEUED;
    feed->order = LAMBDA__BETWEEN;
    feed->next_order = current->order;
    lambda__order_settle(feed);
}

void lambda__orders_follow(const struct lambda__slot *slot)
{
    for (struct lambda_feed *feed = slot->host->feeds; feed != NULL; feed = feed->next)
        if (feed->slot == slot)
            lambda__order_follow(feed);
}
