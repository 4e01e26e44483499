/* When a feed's cursor moves. It always stands before the oldest unfinished event.
 *
 * A move is a log entry. Nothing waits for it, so the shard lets it share the next sync with other work. It hurries
 * only if a shard needs the room that it frees, when the feed stops, and if repeated runs would call the outside. */
#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>
#include <utlist.h>

#include "core/lambda/commit/commit__.h"
#include "protocol/lambda/backfill/backfill.h"

#define REPORT_PAUSE_FIRST_NS (100 * NS_PER_MS)
#define REPORT_PAUSE_LAST_NS  (1 * NS_PER_S)
#define REPORT_MS             10000U
/* The last cursor of a feed only saves the next one some work, and a node that stops may have a failed disk. */
#define LAST_MS 3000U

struct report {
    struct lambda__request request;
    struct run_progress progress;
};

uint64_t lambda__feed_cursor(struct lambda_feed *feed)
{
    const uint64_t passed = atomic_load(&feed->passed);
    if (atomic_load(&feed->offered) == feed->entered) /* or some of what it has passed is still in the intake */
        feed->passed_seen = passed;
    uint64_t cursor = feed->passed_seen;
    if (feed->taken > 0 && feed->taken - 1 > cursor)
        cursor = feed->taken - 1; /* of the newest revision more operations may follow */
    if (feed->oldest != NULL && feed->oldest->revision - 1 < cursor)
        cursor = feed->oldest->revision - 1;
    if (feed->dropped > 0 && feed->dropped - 1 < cursor)
        cursor = feed->dropped - 1;
    return cursor;
}

bool lambda__feed_behind(struct lambda_feed *feed)
{
    return lambda__feed_cursor(feed) < atomic_load(&feed->behind_upto);
}

void lambda__cursor_due(struct lambda_feed *feed, uint64_t at_ns)
{
    if (alarm_is_set(&feed->alarm) && feed->alarm.due_ns <= at_ns)
        return;
    alarms_set(&feed->delivery->feed_alarms, &feed->alarm, at_ns);
    lambda__due(feed->delivery, at_ns);
}

void lambda__cursor_hurry(struct lambda_feed *feed)
{
    if (feed->hurry == LAMBDA__NO_HURRY)
        feed->hurry = LAMBDA__HURRY;
    if (feed->generation != 0 && atomic_load(&feed->deferred.enabled))
        feed->checkpoint.due = true; /* which makes room in the target's ledger */
    lambda__cursor_due(feed, feed->delivery->now_ns);
}

/* What should be reported of the feed, 0 nothing. A cursor never moves for the entries that moves of cursors make: only
 * for handled events, for a great many revisions without any, or where retention or a shard waits for it. */
static uint64_t reportable(const struct lambda_feed *feed, uint64_t cursor)
{
    if (feed->checkpoint.due && !lambda__feed_stopping(feed))
        return MAX(cursor, feed->durable);
    const bool awaited = atomic_load(&feed->settle) || (feed->hurry == LAMBDA__HURRY && !lambda__feed_stopping(feed));
    const bool wanted = feed->done > feed->durable || cursor >= feed->durable + LAMBDA__PASSED_REPORT || awaited;
    return cursor > feed->durable && wanted ? cursor : 0;
}

/* Without a ledger, a watermark lets target shards forget effects, which they would then apply again. So it is made of
 * a cursor that has been durable for longer than an effect of a former leader may be on its way. */
static void age(struct lambda_feed *feed, uint64_t now)
{
    const uint64_t age_ns = feed->delivery->options.watermark_ns;
    for (; feed->mark_count > 0 && now - feed->marks[feed->mark_first].at_ns >= age_ns; feed->mark_count--) {
        feed->confirmed = feed->marks[feed->mark_first].revision;
        feed->mark_first = (feed->mark_first + 1) % LAMBDA__MARKS;
    }
    const struct lambda__mark *newest = &feed->marks[(feed->mark_first + feed->mark_count - 1) % LAMBDA__MARKS];
    const bool moved = feed->durable > (feed->mark_count > 0 ? newest->revision : feed->confirmed);
    const uint64_t next = feed->mark_count > 0 ? newest->at_ns + age_ns / LAMBDA__MARKS : 0;
    if (moved && feed->mark_count < LAMBDA__MARKS && now >= next)
        feed->marks[(feed->mark_first + feed->mark_count++) % LAMBDA__MARKS] =
            (struct lambda__mark){.revision = feed->durable, .at_ns = now};
    else if (moved && feed->mark_count < LAMBDA__MARKS)
        lambda__cursor_due(feed, next);
    if (feed->mark_count > 0)
        lambda__cursor_due(feed, feed->marks[feed->mark_first].at_ns + age_ns);
}

static void reported(struct lambda_feed *feed, uint64_t cursor, enum sluice_status status)
{
    const uint64_t now = feed->delivery->now_ns;
    if (status == SLUICE_OK) {
        feed->durable = MAX(cursor, feed->durable);
        atomic_store(&feed->settle, false);
        feed->report_pause_ns = 0;
    } else {
        feed->report_pause_ns = MIN(MAX(2 * feed->report_pause_ns, REPORT_PAUSE_FIRST_NS), REPORT_PAUSE_LAST_NS);
    }
    feed->report_at_ns = now + (status == SLUICE_OK ? feed->delivery->options.cursor_ns : feed->report_pause_ns);
    lambda__cursor_due(feed, now);
}

static void report(struct lambda_feed *feed, uint64_t cursor)
{
    const struct lambda *lambda = feed->slot->current;
    const bool hurried = feed->hurry == LAMBDA__HURRY || (lambda != NULL && lambda->options.limits.network != 0);
    struct report *self = feed->forgetful ? NULL : malloc(sizeof(*self));
    if (self == NULL) {
        feed->hurry = LAMBDA__NO_HURRY;
        feed->checkpoint.due = feed->checkpoint.due && !feed->forgetful;
        reported(feed, cursor, feed->forgetful ? SLUICE_OK : SLUICE_MEMORY);
        return;
    }
    lambda__checkpoint_take(feed, &self->progress);
    self->request =
        (struct lambda__request){.item = {.kind = LAMBDA__ITEM_RESPONSE, .feed = feed},
                                 .request = {.kind = RUN_REQUEST_CURSOR,
                                             .timeout_ms = lambda__feed_stopping(feed) ? LAST_MS : REPORT_MS,
                                             .unhurried = !hurried,
                                             .cursor = lambda__feed_of(feed, cursor)}};
    self->request.request.cursor.progress = &self->progress;
    feed->reports++;
    if (hurried)
        feed->hurry = LAMBDA__HURRIED;
    lambda__request_send(&self->request);
}

void lambda__cursor_responded(struct lambda__request *request)
{
    struct report *self = (struct report *)request;
    struct lambda_feed *feed = request->item.feed;
    feed->reports--;
    if (!request->request.unhurried && feed->hurry == LAMBDA__HURRIED)
        feed->hurry = LAMBDA__NO_HURRY;
    reported(feed, request->request.cursor.settled, request->request.status);
    free(self->progress.finished);
    free(self->progress.lags);
    free(self);
}

static void log_missed(const struct lambda_feed *feed, uint64_t count, bool exact)
{
    char text[200];
    if (count == 0)
        return;
    (void)snprintf(text, sizeof(text), "too far behind on shard %u: skipped %s%llu events that retention removed%s",
                   feed->shard, exact ? "" : "at most ", (unsigned long long)count,
                   exact ? "" : " before this node could count them");
    lambda__say(feed->slot, "%s", text);
    lambda__warn(feed->slot, "%s is %s", feed->slot->name, text);
}

/* Missed events are counted at once, and logged at most once a second. */
static void note_missed(struct lambda_feed *feed, uint64_t now)
{
    const uint64_t exact = atomic_exchange(&feed->skipped, 0), at_most = atomic_exchange(&feed->skipped_at_most, 0);
    feed->slot->statistics.skipped += exact + at_most;
    feed->unlogged += exact;
    feed->unlogged_at_most += at_most;
    if (feed->unlogged + feed->unlogged_at_most == 0)
        return;
    if (now < feed->log_at_ns && !lambda__feed_stopping(feed)) {
        lambda__cursor_due(feed, feed->log_at_ns);
        return;
    }
    feed->log_at_ns = now + NS_PER_S;
    log_missed(feed, feed->unlogged, true);
    log_missed(feed, feed->unlogged_at_most, false);
    feed->unlogged = feed->unlogged_at_most = 0;
}

static bool is_held(const struct lambda_feed *feed)
{
    return feed->generation != 0 && lambda__outputs_hold_cursors(&feed->slot->outputs);
}

/* A stopped feed gets one attempt. The next leader handles again what lies behind the cursor. */
static void look_at_stopped(struct lambda_feed *feed, uint64_t wanted)
{
    struct delivery *delivery = feed->delivery;
    if (feed->hurry == LAMBDA__HURRY && wanted != 0 && !is_held(feed))
        report(feed, wanted);
    feed->hurry = LAMBDA__NO_HURRY;
    if (feed->reports > 0 || feed->abandoned > 0)
        return;
    alarms_cancel(&delivery->feed_alarms, &feed->alarm);
    DL_DELETE(feed->slot->feeds, feed);
    delivery->feed_count--;
    feed->next = delivery->actions->retired;
    delivery->actions->retired = feed;
}

void lambda__cursor_look(struct lambda_feed *feed)
{
    const uint64_t now = feed->delivery->now_ns, cursor = lambda__feed_cursor(feed), wanted = reportable(feed, cursor);
    note_missed(feed, now);
    if (lambda__feed_stopping(feed)) {
        if (feed->state == LAMBDA__STOPPED)
            look_at_stopped(feed, wanted);
        return;
    }
    lambda__feed_room(feed); /* an event that was refused for want of memory may have none before it */
    if (lambda__map_stamp(feed) == 0 && !(feed->triggers && atomic_load(&feed->delivery->map_stamp) != 0))
        age(feed, now);
    if (feed->background != 0 && cursor >= BACKFILL_FINISHED && feed->durable < BACKFILL_FINISHED) {
        lambda__backfill_release(feed->slot, feed->shard);
        if (feed->hurry == LAMBDA__NO_HURRY) /* somebody may be waiting for the end */
            feed->hurry = LAMBDA__HURRY;
    }
    if (wanted == 0) {
        if (feed->hurry == LAMBDA__HURRY)
            feed->hurry = LAMBDA__NO_HURRY;
        /* The reactor is about to say how far it has read. */
        if (feed->oldest == NULL && (feed->done > feed->durable || feed->passed_seen != atomic_load(&feed->passed)))
            lambda__cursor_due(feed, now + feed->delivery->options.cursor_ns);
    } else if (now < feed->report_at_ns) {
        lambda__cursor_due(feed, feed->report_at_ns);
    } else if (is_held(feed)) {
        lambda__cursor_due(feed, now + feed->delivery->options.cursor_ns);
    } else if (feed->reports == 0 || feed->hurry == LAMBDA__HURRY) {
        report(feed, wanted);
    }
}
