/* Progress beyond a cursor that a slow key holds back. Reporting it frees the other keys' outboxes and records, and
 * spares a new leader from running their events again. Targets ignore the effects of events that it covers. */
#include <stdlib.h>
#include <string.h>

#include "core/lambda/delivery/delivery__.h"

#define LAG_NS             NS_PER_S /* an event lags if one that is so much newer has finished */
#define FINISHED_BYTES_MAX (256U << 10)
#define LAGS_PER_REPORT    256U /* a longer list is sent less often */

static int by_hash(const void *left, const void *right)
{
    const struct run_lag *a = left, *b = right;
    return (a->hash > b->hash) - (a->hash < b->hash);
}

void lambda__checkpoint_note(const struct lambda__event *event)
{
    struct lambda_feed *feed = event->item.feed;
    struct lambda__checkpoint *self = &feed->checkpoint;
    const uint64_t number = lambda__event_number(event);
    const bool ahead = (feed->oldest != NULL && feed->oldest->time + LAG_NS < event->time) ||
                       lambda__deferred_before(&feed->deferred, number);
    if (!ahead || feed->generation == 0 || lambda__feed_stopping(feed))
        return;
    self->due = true;
    /* An outbox that is not listed stays until the cursor passes it. */
    if (event->outbox.commit == LAMBDA__DONE && event->outbox.first == NULL && self->finished.size < FINISHED_BYTES_MAX)
        (void)!bytes_append(&self->finished, &number, sizeof(number));
}

/* A snapshot says what had been queued, so it is of no use while some of that is still in the intake. */
static void take_snapshot(struct lambda_feed *feed)
{
    struct lambda__backlogs *snapshot = atomic_exchange(&feed->deferred.snapshot, NULL);
    const bool usable = snapshot != NULL && atomic_load(&feed->offered) == feed->entered;
    free(usable ? feed->checkpoint.backlogs : snapshot);
    if (usable)
        feed->checkpoint.backlogs = snapshot;
}

/* Lists each unfinished key once. If they do not fit, there is no checkpoint. */
static void list_lags(const struct lambda_feed *feed, const struct lambda__backlogs *backlogs, struct run_progress *out)
{
    size_t count = backlogs->count, kept = 0;
    struct run_lag *lags = out->lags = calloc(count + atomic_load(&feed->queued_events) + 1, sizeof(*lags));
    if (lags == NULL)
        return;
    memcpy(lags, backlogs->lags, count * sizeof(*lags));
    for (const struct lambda__event *event = feed->oldest; event != NULL && event->revision <= backlogs->passed;
         event = event->newer)
        lags[count++] = (struct run_lag){event->hash, event->revision};
    qsort(lags, count, sizeof(*lags), by_hash);
    for (size_t i = 0; i < count; i++) {
        if (kept == 0 || lags[kept - 1].hash != lags[i].hash)
            lags[kept++] = lags[i];
        else if (lags[i].revision < lags[kept - 1].revision)
            lags[kept - 1] = lags[i];
    }
    out->lag_count = kept;
    out->checkpoint = kept <= RUN_LAGS_MAX ? backlogs->passed : 0;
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
    if (!self->due)
        return;
    take_snapshot(feed);
    if (self->skips > 0) {
        self->skips--;
    } else if (feed->dropped == 0) {
        const struct lambda__backlogs none = {.passed = feed->passed_seen};
        const struct lambda__backlogs *backlogs =
            self->backlogs != NULL && self->backlogs->passed > none.passed ? self->backlogs : &none;
        list_lags(feed, backlogs, report);
        self->skips = (unsigned)(report->lag_count / LAGS_PER_REPORT);
    }
    report->finished = (uint64_t *)(void *)self->finished.data;
    report->finished_count = self->finished.size / sizeof(uint64_t);
    if (report->finished_count > 1)
        qsort(report->finished, report->finished_count, sizeof(uint64_t), ascending);
    self->finished = (struct bytes){0};
    self->due = false;
}
