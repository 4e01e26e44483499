/* Bounds the memory of results that cannot be sent, as at a quota or a full disk. A feed that holds too much of them
 * starts no further runs. Its queue alone is no bound, because a small event can have large effects. */
#include "core/lambda/delivery__.h"

#define UNSENT_BYTES_MAX (32u << 20)

/* Large values are outside the arena. The run has either created them, or hands on what it has read. */
static uint64_t bytes_of(const struct lambda__outbox *outbox)
{
    uint64_t large = 0;
    for (const struct lambda__effect *effect = outbox->first; effect != NULL; effect = effect->next)
        large += effect->shared != NULL ? effect->value_size : 0;
    return outbox->arena.bytes + (large > outbox->created_bytes ? large : outbox->created_bytes);
}

void lambda__unsent_note(struct lambda__event *event, bool unsent)
{
    struct lambda_feed *feed = event->item.feed;
    feed->unsent_bytes -= event->unsent_bytes;
    event->unsent_bytes = unsent && event->sending ? bytes_of(&event->outbox) : 0;
    feed->unsent_bytes += event->unsent_bytes;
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
