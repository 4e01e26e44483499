/* Bounds the memory of results that cannot be sent, as at a quota or a full disk. A feed that holds too much of them
 * starts no further runs. Its queue alone is no bound, because a small event can have large effects.
 *
 * Also bounds the work of sending them again. A full quota or disk stays full for long, so of the events that it
 * blocks, only the feed's oldest keeps trying often. The others are woken when an event gets through. */
#include "core/lambda/delivery/delivery__.h"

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

/* Behind a stalled event the cursor stands still, so a shard that has no room for the feed's results gets none. */
static bool blocks(const struct lambda__event *event, enum sluice_status status)
{
    const struct lambda_feed *feed = event->item.feed;
    return status == SLUICE_QUOTA_EXCEEDED ||
           (status == SLUICE_STORAGE_FULL && atomic_load(&feed->host->level) >= RUN_LEVEL) ||
           (status == SLUICE_BUSY && event != feed->oldest && feed->oldest->stalled_ns != 0);
}

void lambda__unsent_note(struct lambda__event *event, bool unsent, enum sluice_status status)
{
    struct lambda_feed *feed = event->item.feed;
    const bool was_blocked = event->blocked;
    feed->unsent_bytes -= event->unsent_bytes;
    event->blocked = unsent && !atomic_load(&feed->stopped) && blocks(event, status);
    event->unsent_bytes = unsent && event->sending ? bytes_of(&event->outbox) : event->blocked ? FOREIGN_BYTES : 0;
    if (event->blocked != was_blocked)
        feed->blocked = was_blocked ? feed->blocked - 1 : feed->blocked + 1;
    feed->unsent_bytes += event->unsent_bytes;
}

bool lambda_feed_blocked(const struct lambda_feed *feed)
{
    return atomic_load(&feed->blocked) > 0;
}

uint64_t lambda__unsent_pause(const struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    if (!event->blocked)
        return event->pause_ns;
    const bool oldest = event == feed->oldest;
    const uint64_t most = oldest ? OLDEST_PAUSE_MAX_NS : OTHERS_PAUSE_MAX_NS;
    uint64_t pause = (oldest ? event->unsent_bytes : feed->unsent_bytes) * (NS_PER_S / RESEND_BYTES_PER_S);
    if (!oldest)
        pause += feed->blocked * (NS_PER_S / RESEND_EVENTS_PER_S);
    return pause > most ? most : pause > event->pause_ns ? pause : event->pause_ns;
}

static void wake_blocked(struct lambda_feed *feed)
{
    unsigned woken = 0;
    for (struct lambda__event *event = feed->oldest; event != NULL && woken < WOKEN; event = event->newer) {
        if (!event->blocked || event->state != LAMBDA__WAITING || event->node != 0)
            continue;
        struct lambda__event **link = &feed->host->waiting;
        while (*link != event)
            link = &(*link)->list_next;
        *link = event->list_next;
        lambda__event_ready(event);
        woken++;
    }
}

void lambda__unsent_leave(struct lambda__event *event)
{
    struct lambda_feed *feed = event->item.feed;
    const bool wakes = event->blocked || event->older == NULL;
    lambda__unsent_note(event, false, SLUICE_OK);
    if (wakes && feed->blocked > 0 && !atomic_load(&feed->stopped))
        wake_blocked(feed);
}

bool lambda__unsent_withhold(struct lambda__event *event)
{
    struct lambda_feed *feed = event->item.feed;
    /* The oldest event always runs: the shard may refuse the commits of the others until it is finished. */
    if (feed->unsent_bytes < UNSENT_BYTES_MAX || event->sending || event == feed->oldest)
        return false;
    event->state = LAMBDA__QUEUED;
    feed->withholds = true;
    return true;
}

void lambda__unsent_release(struct lambda_feed *feed)
{
    if (!feed->withholds || atomic_load(&feed->stopped))
        return;
    feed->withholds = feed->unsent_bytes >= UNSENT_BYTES_MAX;
    for (struct lambda__event *event = feed->oldest; event != NULL; event = feed->withholds ? NULL : event->newer)
        if (event->state == LAMBDA__QUEUED)
            lambda__event_ready(event);
}
