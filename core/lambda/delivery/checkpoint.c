/* Progress beyond a cursor that a slow key holds back. Reporting it frees the other keys' outboxes, and spares a new
 * leader from running their events again. Exactly-once effects do not depend on it. */
#include <stdlib.h>

#include "core/base/crc.h"
#include "core/lambda/delivery/feed__.h"

#define LAG_NS             NS_PER_S /* an event lags if one that is so much newer has finished */
#define FINISHED_BYTES_MAX (256U << 10)

bool lambda__checkpoint_covers(const struct lambda_feed *feed, const struct version *version)
{
    return run_checkpoint_covers(feed->checkpoint.inherited, version->revision,
                                 crc32c(version->key, version->key_size));
}

void lambda__checkpoint_note(const struct lambda__event *event)
{
    struct lambda_feed *feed = event->item.feed;
    struct lambda__checkpoint *self = &feed->checkpoint;
    const uint64_t number = lambda__event_number(event);
    const bool ahead = (feed->oldest != NULL && feed->oldest->time + LAG_NS < event->time) ||
                       lambda__deferred_before(&feed->deferred, number);
    if (!ahead || feed->generation == 0 || atomic_load(&feed->stopped))
        return;
    if (event->time > self->newest_time)
        self->newest_time = event->time;
    /* An outbox that is not listed stays until the cursor passes it. */
    if (event->outbox.committed && event->outbox.first == NULL && self->finished.size < FINISHED_BYTES_MAX)
        (void)!bytes_append(&self->finished, &number, sizeof(number));
}

/* An unfinished event that lags adds its key to the filter. Any other ends the checkpoint. */
static uint64_t checkpoint_of(const struct lambda_feed *feed)
{
    uint64_t checkpoint = feed->checkpoint.offered_seen;
    if (run_checkpoint_revision(checkpoint) <= feed->passed_seen)
        checkpoint = run_checkpoint(feed->passed_seen, 0);
    for (const struct lambda__event *event = feed->oldest; event != NULL; event = event->newer) {
        if (!run_checkpoint_covers(checkpoint, event->revision, event->hash))
            continue;
        if (event->time + LAG_NS >= feed->checkpoint.newest_time)
            return run_checkpoint(event->revision - 1, checkpoint);
        checkpoint |= run_filter_of(event->hash);
    }
    return checkpoint;
}

static int ascending(const void *left, const void *right)
{
    const uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;
    return (a > b) - (a < b);
}

void lambda__checkpoint_take(struct lambda_feed *feed, struct run_progress *report)
{
    struct lambda__checkpoint *self = &feed->checkpoint;
    *report = (struct run_progress){0};
    if (self->newest_time == 0)
        return;
    if (feed->dropped == 0)
        report->checkpoint = checkpoint_of(feed);
    report->finished = (uint64_t *)(void *)self->finished.data;
    report->finished_count = self->finished.size / sizeof(uint64_t);
    if (report->finished_count > 1)
        qsort(report->finished, report->finished_count, sizeof(uint64_t), ascending);
    self->finished = (struct bytes){0};
    self->newest_time = 0;
}
