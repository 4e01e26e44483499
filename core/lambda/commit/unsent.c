/* Bounds the memory of results that are not in the store yet. A feed that holds too much of them
 * starts no further runs. Its queue alone is no bound, because a small event can have large effects.
 *
 * Also bounds the work of sending them again. A full quota or disk stays full for long, so of the events that it
 * blocks, only the feed's oldest keeps trying often. The others are woken when an event gets through. */
#include <sys/param.h>
#include <utlist.h>

#include "core/lambda/commit/commit__.h"

#define UNSENT_BYTES_MAX (32u << 20)
/* Stands for the outbox of an earlier run, which an event that waits for its state sends at each attempt. */
#define FOREIGN_BYTES (8u << 20)

/* The rate at which a feed's blocked events are sent again, and the longest pauses. */
#define RESEND_EVENTS_PER_S 10u
#define RESEND_BYTES_PER_S  (4u << 20)
#define OLDEST_PAUSE_MAX_NS (3 * NS_PER_S)
#define OTHERS_PAUSE_MAX_NS (30 * NS_PER_S)
#define WOKEN               2u /* by each event that gets through, so that their number grows while there is room */

/* Large values are outside the arena. The run has either created them, or hands on what it has read. */
static uint64_t bytes_of(const struct lambda__outbox *outbox)
{
    uint64_t large = 0;
    for (const struct lambda__effect *effect = outbox->first; effect != NULL; effect = effect->next)
        large += effect->shared != NULL ? effect->value_size : 0;
    return outbox->arena.bytes + (large > outbox->created_bytes ? large : outbox->created_bytes);
}

static void count_bytes(struct lambda__event *event, uint64_t bytes)
{
    struct lambda_feed *feed = event->item.feed;
    feed->unsent_bytes += bytes - event->stall.bytes;
    event->stall.bytes = bytes;
    if (feed->withholds && feed->unsent_bytes < UNSENT_BYTES_MAX) {
        feed->withholds = false;
        lambda__lines_touch(feed);
    }
}

void lambda__unsent_count(struct lambda__event *event)
{
    count_bytes(event, bytes_of(&event->outbox));
}

bool lambda__unsent_withholds(const struct lambda__event *event)
{
    struct lambda_feed *feed = event->item.feed;
    /* The oldest event always runs: the shard may refuse the commits of the others until it is finished. */
    if (feed->unsent_bytes < UNSENT_BYTES_MAX || event == feed->oldest)
        return false;
    feed->withholds = true;
    return true;
}

/* Behind a stalled event the cursor stands still, so a shard that has no room for the feed's results gets none. */
static bool blocks(const struct lambda__event *event, enum sluice_status status)
{
    const struct lambda_feed *feed = event->item.feed;
    return status == SLUICE_QUOTA_EXCEEDED || status == SLUICE_STORAGE_FULL ||
           (status == SLUICE_BUSY && event != feed->oldest && feed->oldest->stall.since_ns != 0);
}

static void set_blocked(struct lambda__event *event, bool blocked)
{
    struct lambda_feed *feed = event->item.feed;
    if (blocked == (event->stall.prev != NULL))
        return;
    if (blocked) {
        DL_APPEND2(feed->blocked_events, event, stall.prev, stall.next);
    } else {
        DL_DELETE2(feed->blocked_events, event, stall.prev, stall.next);
        event->stall.prev = NULL;
    }
    feed->blocked = blocked ? feed->blocked + 1 : feed->blocked - 1;
}

uint64_t lambda__unsent_stall(struct lambda__event *event, enum sluice_status status)
{
    struct lambda_feed *feed = event->item.feed;
    struct lambda__stall *stall = &event->stall;
    const uint64_t now = feed->delivery->now_ns;
    const bool blocked = blocks(event, status), oldest = event == feed->oldest;
    stall->since_ns = stall->since_ns != 0 ? stall->since_ns : now;
    stall->pause_ns = MIN(MAX(2 * stall->pause_ns, LAMBDA__SEND_FIRST_NS), LAMBDA__SEND_LAST_NS);
    set_blocked(event, blocked);
    if (!lambda__event_sends(event))
        count_bytes(event, blocked ? FOREIGN_BYTES : 0);
    if (status == SLUICE_BUSY) /* the shard may be waiting for the cursor */
        lambda__cursor_hurry(feed);
    if (!blocked)
        return now + stall->pause_ns;
    uint64_t pause = (oldest ? stall->bytes : feed->unsent_bytes) * (NS_PER_S / RESEND_BYTES_PER_S);
    if (!oldest)
        pause += feed->blocked * (NS_PER_S / RESEND_EVENTS_PER_S);
    return now + MIN(MAX(pause, stall->pause_ns), oldest ? OLDEST_PAUSE_MAX_NS : OTHERS_PAUSE_MAX_NS);
}

void lambda__unsent_resume(struct lambda__event *event)
{
    event->stall.since_ns = event->stall.pause_ns = 0;
    set_blocked(event, false);
    if (!lambda__event_sends(event))
        count_bytes(event, 0);
}

/* False: it is awake. */
static bool wake(struct lambda__event *event)
{
    const uint64_t now = lambda__delivery(event)->now_ns;
    if (event->state == LAMBDA__AWAY || !alarm_is_set(&event->alarm) || event->alarm.due_ns <= now)
        return false;
    lambda__event_alarm(event, now);
    return true;
}

void lambda__unsent_leave(struct lambda__event *event, bool was_oldest)
{
    struct lambda_feed *feed = event->item.feed;
    unsigned woken = event->stall.prev != NULL || was_oldest ? 0 : WOKEN;
    lambda__unsent_resume(event);
    if (was_oldest && feed->oldest != NULL) {
        lambda__line_touch(feed->oldest->line); /* it may have been withheld */
        woken += feed->oldest->stall.prev != NULL && wake(feed->oldest);
    }
    for (struct lambda__event *each = feed->blocked_events; each != NULL && woken < WOKEN; each = each->stall.next)
        woken += wake(each);
}
