/* Any key may use the first half of a feed's queue. Of the second half, each key gets a share. The feed defers a key's
 * further events: it keeps only their numbers, and reads them from the log again when the key runs low.
 *
 * Invariants: a key's deferred events are newer than its queued ones, and the cursor stays before all of them. */
#include "core/lambda/deferred.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <uthash.h>
#include <utlist.h>

#include "core/base/crc.h"
#include "core/lambda/delivery/feed__.h"

#define SHARES 64U /* a key's share is this part of the queue, and so many keys can have deferred events */
/* Each of them can leave a deduplication record until the cursor has caught up. */
#define DEFERRED_MAX      131072U
#define REFILLS_PER_ROUND 256U

struct lambda__share {
    atomic_uint events; /* queued and charged to it; at 0, the reactor may free it */
    _Atomic uint64_t bytes;
    struct bytes numbers; /* of the deferred events, from index `taken` on */
    size_t taken;
    uint64_t value_size; /* an estimate for the next of them */
    uint64_t filter;
    struct lambda__share *prev, *next; /* among the backlogs */
    UT_hash_handle hh;
    char key[];
};

static size_t deferred_count(const struct lambda__share *share)
{
    return share->numbers.size / sizeof(uint64_t) - share->taken;
}

static const uint64_t *deferred_numbers(const struct lambda__share *share)
{
    return (const uint64_t *)(const void *)share->numbers.data + share->taken;
}

static bool has_key_order(const struct lambda *lambda)
{
    return lambda->order == LAMBDA__BY_KEY && !lambda->latest;
}

void lambda_feed_allow_deferring(struct lambda_feed *feed, uint64_t checkpoint)
{
    feed->deferred.allowed = true;
    feed->checkpoint.inherited = checkpoint;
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

/* How many more events of this size fit in the first half of the queue. */
static uint64_t common_room(const struct lambda_feed *feed, uint64_t size)
{
    const uint64_t events = left(feed->host->options.queue_events_max / 2, atomic_load(&feed->queued_events));
    const uint64_t bytes = left(atomic_load(&feed->queued_bytes_max) / 2, atomic_load(&feed->queued_bytes));
    return MIN(events, bytes / MAX(size, 1));
}

/* How many more the key may queue. A share holds at least two, so that one is ready while the other runs, or one if
 * they are very large. */
static uint64_t room_of(const struct lambda_feed *feed, const struct lambda__share *share, uint64_t size)
{
    const uint64_t bytes_max = atomic_load(&feed->queued_bytes_max), queued = atomic_load(&share->events);
    const uint64_t events = left(feed->host->options.queue_events_max / SHARES, queued);
    const uint64_t bytes = left(bytes_max / SHARES, atomic_load(&share->bytes));
    const uint64_t own = MIN(events, bytes / MAX(size, 1)), least = left(size > bytes_max / 8 ? 1 : 2, queued);
    const uint64_t common = common_room(feed, size);
    return MAX(MAX(own, least), common);
}

static bool is_low(const struct lambda_feed *feed, unsigned events, uint64_t bytes)
{
    return events <= 1 || (events <= feed->host->options.queue_events_max / SHARES / 2 &&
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
        if (!all && (atomic_load(&share->events) > 0 || deferred_count(share) > 0))
            continue;
        HASH_DEL(self->shares, share); // NOLINT(clang-analyzer-unix.Malloc): the table holds no freed share
        bytes_free(&share->numbers);
        free(share);
    }
}

void lambda__deferred_free(struct lambda_feed *feed)
{
    drop_shares(&feed->deferred, true);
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
    if (HASH_COUNT(self->shares) >= 2 * feed->host->options.queue_events_max)
        drop_shares(self, false);
    share = calloc(1, sizeof(*share) + version->key_size);
    if (share == NULL)
        return NULL;
    memcpy(share->key, version->key, version->key_size);
    share->filter = run_filter_of(crc32c(version->key, version->key_size));
    HASH_ADD(hh, self->shares, key, version->key_size, share);
    return share;
}

static bool defer(struct lambda_feed *feed, struct lambda__share *share, const struct version *version)
{
    struct lambda__deferred *self = &feed->deferred;
    const uint64_t number = run_event(version->revision, version->operation);
    const bool begins = deferred_count(share) == 0;
    if (atomic_load(&self->count) >= DEFERRED_MAX || (begins && self->backlog_count >= SHARES) ||
        bytes_append(&share->numbers, &number, sizeof(number)) != SLUICE_OK)
        return false;
    atomic_fetch_add(&self->count, 1);
    if (!begins)
        return true;
    share->value_size = version->value_size;
    DL_APPEND(self->backlogs, share);
    atomic_store(&self->used, true);
    if (self->backlog_count++ == 0)
        atomic_store(&self->first, number);
    lambda__room_tell(feed->host, true, feed->tag); /* its queued events may have finished meanwhile */
    return true;
}

enum lambda__admission lambda__deferred_admit(struct lambda_feed *feed, const struct version *version,
                                              struct lambda__share **share)
{
    struct lambda__deferred *self = &feed->deferred;
    *share = self->refilling;
    if (*share != NULL) {
        (*share)->value_size = version->value_size;
        if (atomic_load(&(*share)->events) == 0 && *deferred_numbers(*share) == atomic_load(&self->first))
            return LAMBDA__ADMIT_ALWAYS;
        return room_of(feed, *share, version->value_size) > 0 ? LAMBDA__ADMIT : LAMBDA__REFUSE;
    }
    if (self->backlogs == NULL && common_room(feed, version->value_size) > 0)
        return LAMBDA__ADMIT;
    *share = share_of(feed, version);
    if (*share == NULL)
        return LAMBDA__REFUSE;
    if (deferred_count(*share) == 0 && room_of(feed, *share, version->value_size) > 0)
        return LAMBDA__ADMIT;
    return defer(feed, *share, version) ? LAMBDA__DEFER : LAMBDA__REFUSE;
}

uint64_t lambda_feed_deferred_from(const struct lambda_feed *feed)
{
    return run_event_revision(atomic_load(&feed->deferred.first));
}

uint64_t lambda__deferred_passed(struct lambda_feed *feed, uint64_t revision)
{
    struct lambda__deferred *self = &feed->deferred;
    uint64_t filter = 0;
    for (const struct lambda__share *share = self->backlogs; share != NULL; share = share->next)
        filter |= share->filter;
    self->passed = MAX(self->passed, revision);
    atomic_store(&self->offered, run_checkpoint(self->passed, filter));
    return MIN(revision, lambda_feed_deferred_from(feed) - 1);
}

/* ---- Refilling ---- */

static void consume(struct lambda_feed *feed, struct lambda__share *share, size_t count)
{
    struct lambda__deferred *self = &feed->deferred;
    ASSERT(count <= deferred_count(share));
    share->taken += count;
    atomic_fetch_sub(&self->count, (unsigned)count);
    const size_t remaining = deferred_count(share);
    if (share->taken >= remaining) {
        memmove(share->numbers.data, deferred_numbers(share), remaining * sizeof(uint64_t));
        share->numbers.size = remaining * sizeof(uint64_t);
        share->taken = 0;
    }
    if (remaining == 0) {
        bytes_free(&share->numbers);
        DL_DELETE(self->backlogs, share);
        self->backlog_count--;
    }
    uint64_t first = 0;
    for (const struct lambda__share *each = self->backlogs; each != NULL; each = each->next)
        if (first == 0 || *deferred_numbers(each) < first)
            first = *deferred_numbers(each);
    atomic_store(&self->first, first);
    lambda_feed_passed(feed, self->passed);
}

static size_t wanted_count(const struct lambda_feed *feed, const struct lambda__share *share)
{
    if (!is_low(feed, atomic_load(&share->events), atomic_load(&share->bytes)))
        return 0;
    const uint64_t room = room_of(feed, share, share->value_size);
    return MIN(room, deferred_count(share));
}

/* A backlog that waits for the disk keeps its turn, because the feed has one read under way at a time. */
bool lambda_feed_refill(struct lambda_feed *feed, lambda_reread reread, void *arg)
{
    struct lambda__deferred *self = &feed->deferred;
    size_t budget = REFILLS_PER_ROUND;
    for (unsigned idle = 0; idle < self->backlog_count && budget > 0;) {
        struct lambda__share *share = self->backlogs;
        const size_t wanted = wanted_count(feed, share);
        size_t taken = 0;
        self->refilling = share;
        const bool complete = wanted == 0 || reread(arg, deferred_numbers(share), MIN(wanted, budget), &taken);
        self->refilling = NULL;
        if (complete) {
            DL_DELETE(self->backlogs, share);
            DL_APPEND(self->backlogs, share);
        }
        if (taken > 0)
            consume(feed, share, taken);
        if (!complete)
            return false;
        budget -= taken;
        idle = taken > 0 ? 0 : idle + 1;
    }
    lambda__room_tell(feed->host, budget == 0, feed->tag);
    return true;
}
