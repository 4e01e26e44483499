/* Any key may use the first half of a feed's queue. Of the second half, each key gets a share. Beyond that, the
 * queue grows by one event for each key that has none. The feed defers a key's further events: it keeps only the range
 * of their versions, and reads them from the shard again when the key runs low.
 *
 * Invariants: a key's deferred events are newer than its queued ones, and the cursor stays before all of them. */
#include "core/lambda/deferred.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <uthash.h>
#include <utlist.h>

#include "core/base/crc.h"
#include "core/lambda/intake/intake__.h"

#define SHARES            64U /* a key's share is this part of the queue */
#define REFILLS_PER_ROUND 256U

struct lambda__share {
    atomic_uint events; /* queued and charged to it; at 0, the reactor may free it */
    _Atomic uint64_t bytes;
    struct key_backlog backlog; /* the deferred events */
    uint64_t value_size;        /* an estimate for the next of them */
    uint32_t hash;
    struct lambda__share *prev, *next; /* among the backlogs */
    UT_hash_handle hh;
    char key[];
};

static bool has_key_order(const struct lambda *lambda)
{
    return lambda->order == LAMBDA__BY_KEY && !lambda->latest;
}

void lambda_feed_allow_deferring(struct lambda_feed *feed, struct slice checkpoint)
{
    feed->deferred.allowed = true;
    if (checkpoint.size > 0) /* without memory, finished events run again and are found to be preceded */
        (void)!bytes_append(&feed->checkpoint.inherited, checkpoint.data, checkpoint.size);
}

bool lambda_feed_can_serve(const struct lambda_feed *feed, const struct lambda *lambda)
{
    return has_key_order(lambda) || !atomic_load(&feed->deferred.used);
}

bool lambda__deferred_follow(struct lambda_feed *feed)
{
    ASSERT(lambda_feed_can_serve(feed, feed->serving));
    const bool enabled = feed->deferred.allowed && has_key_order(feed->serving);
    atomic_store(&feed->deferred.enabled, enabled);
    return enabled;
}

/* ---- Room ---- */

static uint64_t left(uint64_t limit, uint64_t used)
{
    return limit > used ? limit - used : 0;
}

/* How many more events of this size fit in so many halves of the queue, without its growth. */
static uint64_t common_room(const struct lambda_feed *feed, uint64_t size, uint64_t halves)
{
    const uint64_t events =
        left(feed->delivery->options.queue_events_max * halves / 2, atomic_load(&feed->queued_events));
    const uint64_t bytes = left(atomic_load(&feed->queued_bytes_max) * halves / 2, atomic_load(&feed->queued_bytes));
    return MIN(events, bytes / MAX(size, 1));
}

/* How many more the key may queue. A share holds at least two, so that one is ready while the other runs, or one if
 * they are very large. */
static uint64_t room_of(const struct lambda_feed *feed, const struct lambda__share *share, uint64_t size)
{
    const uint64_t bytes_max = atomic_load(&feed->queued_bytes_max), queued = atomic_load(&share->events);
    const uint64_t events = left(feed->delivery->options.queue_events_max / SHARES, queued);
    const uint64_t bytes = left(bytes_max / SHARES, atomic_load(&share->bytes));
    const uint64_t own = MIN(events, bytes / MAX(size, 1)), least = left(size > bytes_max / 8 ? 1 : 2, queued);
    const uint64_t common = common_room(feed, size, 1), unused = common_room(feed, size, 2);
    const uint64_t wanted = MAX(MAX(own, least), common);
    return unused > 0 ? MIN(wanted, unused) : left(1, queued);
}

static bool is_low(const struct lambda_feed *feed, unsigned events, uint64_t bytes)
{
    return events <= 1 || (events <= feed->delivery->options.queue_events_max / SHARES / 2 &&
                           bytes <= atomic_load(&feed->queued_bytes_max) / SHARES / 2);
}

void lambda__share_charge(struct lambda__event *event)
{
    struct lambda__deferred *self = &event->item.feed->deferred;
    atomic_fetch_add(&event->share->events, 1);
    atomic_fetch_add(&event->share->bytes, event->value_size);
    event->reread = self->refilling != NULL;
    if (event->reread)
        atomic_fetch_add(&self->returning, 1);
}

void lambda__share_refund(const struct lambda__event *event)
{
    struct lambda_feed *feed = event->item.feed;
    const uint64_t bytes = atomic_fetch_sub(&event->share->bytes, event->value_size) - event->value_size;
    const unsigned events = atomic_fetch_sub(&event->share->events, 1) - 1;
    if (is_low(feed, events, bytes) && atomic_load(&feed->deferred.first) != 0)
        atomic_store(&feed->deferred.wants_refill, true);
}

/* ---- Deferring ---- */

static void drop_shares(struct lambda__deferred *self, bool all)
{
    struct lambda__share *share, *next;
    HASH_ITER(hh, self->shares, share, next)
    {
        if (!all && (atomic_load(&share->events) > 0 || share->backlog.count > 0))
            continue;
        HASH_DEL(self->shares, share); // NOLINT(clang-analyzer-unix.Malloc): the table holds no freed share
        free(share);
    }
}

void lambda__deferred_free(struct lambda_feed *feed)
{
    drop_shares(&feed->deferred, true);
    free(atomic_load(&feed->deferred.snapshot));
    free(feed->checkpoint.backlogs);
    bytes_free(&feed->checkpoint.inherited);
    bytes_free(&feed->checkpoint.finished);
}

/* NULL: no memory. */
static struct lambda__share *share_of(struct lambda_feed *feed, const struct version *version)
{
    struct lambda__deferred *self = &feed->deferred;
    struct lambda__share *share = NULL;
    HASH_FIND(hh, self->shares, version->key, version->key_size, share);
    if (share != NULL)
        return share;
    if (HASH_COUNT(self->shares) >= 3 * lambda__queue_events_max(feed))
        drop_shares(self, false);
    share = calloc(1, sizeof(*share) + version->key_size);
    if (share == NULL)
        return NULL;
    memcpy(share->key, version->key, version->key_size);
    share->hash = crc32c(version->key, version->key_size);
    HASH_ADD(hh, self->shares, key, version->key_size, share);
    return share;
}

static void ask_for_refill(struct lambda_feed *feed)
{
    atomic_store(&feed->deferred.wants_refill, true);
    lambda__feed_news(feed);
}

static bool defer(struct lambda_feed *feed, struct lambda__share *share, const struct version *version)
{
    struct lambda__deferred *self = &feed->deferred;
    const uint64_t number = run_event(version->revision, version->operation);
    struct key_backlog *backlog = &share->backlog;
    const bool begins = backlog->count == 0;
    if (begins ? self->backlog_count >= lambda__queue_events_max(feed) : version->version <= backlog->last_version)
        return false;
    if (begins)
        *backlog = (struct key_backlog){
            .key = {share->key, version->key_size}, .next_version = version->version, .next_event = number};
    else
        backlog->sparse |= version->version != backlog->last_version + 1;
    backlog->last_version = version->version;
    backlog->last_event = number;
    backlog->count++;
    atomic_fetch_add(&self->count, 1);
    if (!begins)
        return true;
    share->value_size = version->value_size;
    DL_APPEND(self->backlogs, share);
    atomic_store(&self->used, true);
    if (self->backlog_count++ == 0)
        atomic_store(&self->first, number);
    ask_for_refill(feed); /* its queued events may have finished meanwhile */
    return true;
}

enum lambda__admission lambda__deferred_admit(struct lambda_feed *feed, const struct version *version,
                                              struct lambda__share **share)
{
    struct lambda__deferred *self = &feed->deferred;
    *share = self->refilling;
    if (*share != NULL) {
        (*share)->value_size = version->value_size;
        if (atomic_load(&(*share)->events) == 0 && (*share)->backlog.next_event == atomic_load(&self->first))
            return LAMBDA__ADMIT_ALWAYS;
        return room_of(feed, *share, version->value_size) > 0 ? LAMBDA__ADMIT : LAMBDA__REFUSE;
    }
    if (self->backlogs == NULL && common_room(feed, version->value_size, 1) > 0)
        return LAMBDA__ADMIT;
    *share = share_of(feed, version);
    if (*share == NULL)
        return LAMBDA__REFUSE;
    if ((*share)->backlog.count == 0 && room_of(feed, *share, version->value_size) > 0)
        return LAMBDA__ADMIT;
    return defer(feed, *share, version) ? LAMBDA__DEFER : LAMBDA__REFUSE;
}

uint64_t lambda_feed_deferred_from(const struct lambda_feed *feed)
{
    return run_event_revision(atomic_load(&feed->deferred.first));
}

static void publish_snapshot(struct lambda__deferred *self)
{
    struct lambda__backlogs *snapshot = malloc(sizeof(*snapshot) + self->backlog_count * sizeof(struct run_lag));
    if (snapshot == NULL)
        return;
    *snapshot = (struct lambda__backlogs){.passed = self->passed};
    for (const struct lambda__share *share = self->backlogs; share != NULL; share = share->next)
        snapshot->lags[snapshot->count++] =
            (struct run_lag){share->hash, run_event_revision(share->backlog.next_event)};
    atomic_store(&self->snapshot, snapshot);
}

uint64_t lambda__deferred_passed(struct lambda_feed *feed, uint64_t revision)
{
    struct lambda__deferred *self = &feed->deferred;
    self->passed = MAX(self->passed, revision);
    if (atomic_load(&self->snapshot) == NULL)
        publish_snapshot(self);
    return MIN(revision, lambda_feed_deferred_from(feed) - 1);
}

/* ---- Refilling ---- */

static void follow_oldest(struct lambda_feed *feed)
{
    struct lambda__deferred *self = &feed->deferred;
    uint64_t first = 0;
    for (const struct lambda__share *each = self->backlogs; each != NULL; each = each->next)
        if (first == 0 || each->backlog.next_event < first)
            first = each->backlog.next_event;
    atomic_store(&self->first, first);
    lambda_feed_passed(feed, self->passed);
}

/* A read that the queue would refuse is wasted. */
static size_t wanted_count(struct lambda_feed *feed, const struct lambda__share *share)
{
    const unsigned queued = atomic_load(&share->events);
    if (!is_low(feed, queued, atomic_load(&share->bytes)))
        return 0;
    const bool is_full = atomic_load(&feed->queued_events) >= lambda__queue_events_max(feed) ||
                         atomic_load(&feed->queued_bytes) + share->value_size > lambda__queue_bytes_max(feed);
    if (is_full && share->backlog.next_event != atomic_load(&feed->deferred.first))
        return 0;
    return room_of(feed, share, share->value_size);
}

/* Gives the first backlog its turn. False: it waits for the disk and keeps the turn, because the feed has one read
 * under way at a time. */
static bool refill_next(struct lambda_feed *feed, lambda_reread reread, void *arg, size_t *budget)
{
    struct lambda__deferred *self = &feed->deferred;
    struct lambda__share *share = self->backlogs;
    const uint64_t count = share->backlog.count;
    const size_t wanted = wanted_count(feed, share);
    bool complete = true;
    if (wanted > 0) {
        size_t steps = MIN(wanted, *budget);
        *budget -= steps;
        self->refilling = share;
        complete = reread(arg, &share->backlog, &steps);
        self->refilling = NULL;
        *budget += steps;
        atomic_fetch_sub(&self->count, count - share->backlog.count);
    }
    if (share->backlog.count == 0) {
        DL_DELETE(self->backlogs, share);
        self->backlog_count--;
    } else if (complete) {
        DL_DELETE(self->backlogs, share);
        DL_APPEND(self->backlogs, share);
    }
    return complete;
}

bool lambda_feed_refill(struct lambda_feed *feed, lambda_reread reread, void *arg)
{
    size_t budget = REFILLS_PER_ROUND;
    bool complete = true;
    for (unsigned turns = feed->deferred.backlog_count;
         turns > 0 && feed->deferred.backlogs != NULL && budget > 0 && complete; turns--)
        complete = refill_next(feed, reread, arg, &budget);
    if (budget < REFILLS_PER_ROUND) {
        follow_oldest(feed);
        if (complete)
            ask_for_refill(feed); /* there may be more to read */
    }
    return complete;
}
