/* The host's clock: wakes events that wait for another try, sees runs that take too long, moves cursors, lets go of
 * feeds that were stopped. Sleeps for good while nothing is due. */
#include <errno.h>
#include <stdio.h>
#include <stdlib.h>

#include "core/base/log/log.h"
#include "core/lambda/delivery/remote__.h"
#include "core/lambda/dispatch/route__.h"
#include "core/lambda/load/load__.h"
#include "core/lambda/run/run__.h"

#define REPORT_PAUSE_FIRST_NS (100 * NS_PER_MS)
#define REPORT_PAUSE_LAST_NS  (1 * NS_PER_S)
/* For all the last cursors of a node that stops. Each can take seconds on a slow or failed disk, and only saves the
 * next leader some repeated runs. */
#define CLOSING_NS_MAX (3 * NS_PER_S)

void lambda__keeper_wake(struct lambda_host *self)
{
    if (atomic_exchange(&self->keeper_asleep, false))
        sem_post(&self->keeper_wake);
}

void lambda__keeper_due(struct lambda_host *self, uint64_t at_ns)
{
    if (at_ns < self->keeper_until_ns)
        self->keeper_owed = true;
}

uint64_t lambda__keeper_pause(const struct lambda_host *self)
{
    return lambda__worker_idle(self) ? self->options.deadline_ns : LAMBDA__TICK_NS;
}

void lambda__wait(struct lambda_host *self, struct lambda__event *event, uint64_t due_ns)
{
    struct lambda__event **link = &self->waiting;
    while (*link != NULL && (*link)->due_ns <= due_ns)
        link = &(*link)->list_next;
    event->state = LAMBDA__WAITING;
    event->due_ns = due_ns;
    event->list_next = *link;
    *link = event;
    if (due_ns < self->keeper_until_ns)
        lambda__keeper_wake(self);
}

static void earlier(uint64_t *until, uint64_t candidate)
{
    if (candidate < *until)
        *until = candidate;
}

static void wake_waiting(struct lambda_host *self, uint64_t now, uint64_t *until)
{
    while (self->waiting != NULL && self->waiting->due_ns <= now) {
        struct lambda__event *event = self->waiting;
        self->waiting = event->list_next;
        if (event->node != 0)
            lambda__away_overdue(event);
        lambda__event_ready(event);
        lambda__worker_wake(self);
    }
    if (self->waiting != NULL)
        earlier(until, self->waiting->due_ns);
}

static void watch_runs(struct lambda_host *self, uint64_t now, uint64_t *until)
{
    for (struct lambda__run *run = self->runs; run != NULL; run = run->next) {
        struct lambda *lambda = run->event->lambda;
        uint64_t deadline = lambda__deadline_ns(lambda);
        if (run->abandoned || lambda->isolated) /* a process is killed at its deadline by whoever waits for it */
            continue;
        if (!run->overdue && now > run->started_ns + deadline) {
            run->overdue = true;
            lambda->overdue++;
            lambda__print(lambda->slot, "run on %s is past its deadline of %.3f s and has not returned",
                          lambda__event_label(run->event).text, (double)deadline / (double)NS_PER_S);
        }
        uint64_t next = run->started_ns + (run->overdue ? 2 : 1) * deadline + 1;
        if (now > run->started_ns + 2 * deadline) {
            lambda__run_abandon(self, run);
            next = now + LAMBDA__TICK_NS; /* where there was no memory for it */
        }
        if (!run->abandoned)
            earlier(until, next);
    }
    if (self->held > 0)
        earlier(until, now + lambda__keeper_pause(self));
}

static void watch_slots(struct lambda_host *self, uint64_t now, uint64_t *until)
{
    for (const struct lambda *lambda = self->turn_first; lambda != NULL; lambda = lambda->turn_next) {
        if (!lambda->isolated || lambda->absent)
            continue;
        lambda__slots_refresh(self, now);
        earlier(until, now + LAMBDA__SLOTS_TICK_NS);
    }
}

/* --- Cursors --------------------------------------------------------------------------------------------------------
 */

/* What should be reported of the feed, 0 nothing. A cursor's move is an entry of the shard's log, so it never moves for
 * the entries that moves of cursors make: only for handled events, for a great many revisions without any, or where
 * retention waits for it. */
static uint64_t reportable(const struct lambda_feed *feed)
{
    uint64_t cursor = lambda__feed_cursor(feed, feed->passed_seen);
    if (feed->checkpoint.due && !feed->stop_seen)
        return cursor > feed->durable ? cursor : feed->durable;
    if (cursor <= feed->durable)
        return 0;
    return feed->done > feed->durable || cursor >= feed->durable + LAMBDA__PASSED_REPORT || atomic_load(&feed->settle)
               ? cursor
               : 0;
}

/* A watermark lets target shards forget effects; what they have forgotten they would apply again. So it is made of a
 * cursor that has been durable for longer than an effect of a former leader may be on its way. */
static void age(struct lambda_feed *feed, uint64_t now, uint64_t *until)
{
    const uint64_t age_ns = feed->host->options.watermark_ns;
    for (; feed->mark_count > 0 && now - feed->marks[feed->mark_first].at_ns >= age_ns; feed->mark_count--) {
        atomic_store(&feed->confirmed, feed->marks[feed->mark_first].revision);
        feed->mark_first = (feed->mark_first + 1) % LAMBDA__MARKS;
    }
    const struct lambda__mark *newest = &feed->marks[(feed->mark_first + feed->mark_count - 1) % LAMBDA__MARKS];
    bool moved = feed->durable > (feed->mark_count > 0 ? newest->revision : atomic_load(&feed->confirmed));
    uint64_t next = feed->mark_count > 0 ? newest->at_ns + age_ns / LAMBDA__MARKS : 0;
    if (moved && feed->mark_count < LAMBDA__MARKS && now >= next)
        feed->marks[(feed->mark_first + feed->mark_count++) % LAMBDA__MARKS] =
            (struct lambda__mark){.revision = feed->durable, .at_ns = now};
    else if (moved && feed->mark_count < LAMBDA__MARKS)
        earlier(until, next);
    if (feed->mark_count > 0)
        earlier(until, feed->marks[feed->mark_first].at_ns + age_ns);
}

/* Called with the lock held, which is let go meanwhile. */
static void report(struct lambda_host *self, struct lambda_feed *feed, uint64_t cursor)
{
    enum sluice_status status = feed->forgetful ? SLUICE_OK : SLUICE_CLOSED;
    struct run_progress progress;
    lambda__checkpoint_take(feed, &progress);
    pthread_mutex_unlock(&self->lock);
    if (!feed->forgetful && lambda__env_enter(self)) {
        struct run_feed moved = lambda__feed_of(feed, cursor);
        moved.progress = &progress;
        status = self->options.env.cursor(self->options.env.arg, &moved);
        lambda__env_leave(self);
    }
    free(progress.finished);
    free(progress.lags);
    pthread_mutex_lock(&self->lock);
    uint64_t now = clock_monotonic_ns();
    if (status == SLUICE_OK) {
        feed->durable = cursor;
        atomic_store(&feed->settle, false);
        feed->report_pause_ns = 0;
        feed->report_at_ns = now + self->options.cursor_ns;
        return;
    }
    feed->report_pause_ns = feed->report_pause_ns == 0 ? REPORT_PAUSE_FIRST_NS : feed->report_pause_ns * 2;
    if (feed->report_pause_ns > REPORT_PAUSE_LAST_NS)
        feed->report_pause_ns = REPORT_PAUSE_LAST_NS;
    feed->report_at_ns = now + feed->report_pause_ns;
}

/* Moves the cursor that has waited longest, because with slow commits some cursor is always due.
 * True: the lock was let go, look at everything again. */
static bool move_cursors(struct lambda_host *self, uint64_t now, uint64_t *until)
{
    struct lambda_feed *next = NULL;
    uint64_t next_cursor = 0;
    for (struct lambda_feed *feed = self->feeds; feed != NULL; feed = feed->next) {
        uint64_t cursor = reportable(feed);
        if (!feed->stop_seen)
            age(feed, now, until);
        if (cursor == 0) {
            /* The reactor is about to say that it has passed the last revision handled. */
            if (feed->done > feed->durable && feed->oldest == NULL && !feed->stop_seen)
                earlier(until, now + self->options.cursor_ns);
            continue;
        }
        bool last = feed->stop_seen && feed->held == 0;
        if (last && feed->last_tried)
            continue; /* one attempt is owed to a stopped feed; the next leader handles again what is behind the cursor
                       */
        if (!last && now < feed->report_at_ns) {
            earlier(until, feed->report_at_ns);
        } else if (next == NULL || feed->report_at_ns < next->report_at_ns) {
            next = feed;
            next_cursor = cursor;
        }
    }
    if (next == NULL)
        return false;
    next->last_tried = next->stop_seen && next->held == 0;
    if (self->closing_ns < CLOSING_NS_MAX)
        report(self, next, next_cursor);
    else
        next->report_at_ns = now + REPORT_PAUSE_LAST_NS;
    if (self->closing)
        self->closing_ns += clock_monotonic_ns() - now;
    return true;
}

static void log_missed(const struct lambda_feed *feed, uint64_t count, bool exact)
{
    char text[200];
    if (count == 0)
        return;
    (void)snprintf(text, sizeof(text), "too far behind on shard %u: skipped %s%llu events that retention removed%s",
                   feed->shard, exact ? "" : "at most ", (unsigned long long)count,
                   exact ? "" : " before this node could count them");
    lambda__print(feed->slot, "%s", text);
    LOG_WARN("lambda", "%s is %s", feed->slot->name, text);
}

/* Missed events are counted at once, and logged at most once a second. */
static void note_behind(struct lambda_host *self, uint64_t *until)
{
    for (struct lambda_feed *feed = self->feeds; feed != NULL; feed = feed->next) {
        uint64_t exact = atomic_exchange(&feed->skipped, 0), at_most = atomic_exchange(&feed->skipped_at_most, 0);
        feed->slot->statistics.skipped += exact + at_most;
        feed->unlogged += exact;
        feed->unlogged_at_most += at_most;
        if (feed->unlogged + feed->unlogged_at_most == 0)
            continue;
        uint64_t now = clock_monotonic_ns();
        if (now < feed->log_at_ns && !feed->stop_seen) {
            earlier(until, feed->log_at_ns);
            continue;
        }
        feed->log_at_ns = now + NS_PER_S;
        log_missed(feed, feed->unlogged, true);
        log_missed(feed, feed->unlogged_at_most, false);
        feed->unlogged = feed->unlogged_at_most = 0;
    }
}

/* --- Feeds ----------------------------------------------------------------------------------------------------------
 */

/* Takes one feed that is over out of the list. */
static struct lambda_feed *retire(struct lambda_host *self)
{
    for (struct lambda_feed **link = &self->feeds; *link != NULL; link = &(*link)->next) {
        struct lambda_feed *feed = *link;
        if (!feed->stop_seen || feed->held > 0 || feed->abandoned > 0 || (reportable(feed) != 0 && !feed->last_tried))
            continue;
        ASSERT(feed->oldest == NULL);
        *link = feed->next;
        return feed;
    }
    return NULL;
}

/* A feed that refused an event for want of memory may have nothing queued whose end would bring room. */
static bool starved(struct lambda_host *self, uint64_t *until, uint64_t now, uint64_t *tag)
{
    for (struct lambda_feed *feed = self->feeds; feed != NULL; feed = feed->next) {
        if (!atomic_load(&feed->refused) || atomic_load(&feed->queued_events) > 0) {
            feed->starved = false;
        } else if (!feed->starved) {
            feed->starved = true;
            earlier(until, now + LAMBDA__TICK_NS);
        } else if (lambda__feed_room(feed)) {
            feed->starved = false;
            *tag = feed->tag;
            return true;
        }
    }
    return false;
}

/* Feeds begin without a canary that takes long to load: true once, for each that was waited for in vain. */
static bool canary_late(struct lambda_host *self, uint64_t now, uint64_t *until)
{
    bool late = false;
    for (struct lambda__slot *slot = self->slots; slot != NULL; slot = slot->next) {
        if (slot->canary_upcoming == NULL || slot->canary_until_ns == 0)
            continue;
        if (now < slot->canary_until_ns) {
            earlier(until, slot->canary_until_ns);
        } else {
            slot->canary_until_ns = 0;
            late = true;
        }
    }
    return late;
}

static void keeper_sleep(struct lambda_host *self, uint64_t now, uint64_t until)
{
    int result;
    if (until == UINT64_MAX) {
        do
            result = sem_wait(&self->keeper_wake);
        while (result != 0 && errno == EINTR);
    } else if (until > now) {
        struct timespec at;
        clock_gettime(CLOCK_MONOTONIC, &at);
        uint64_t ns = (uint64_t)at.tv_nsec + (until - now);
        at.tv_sec += (time_t)(ns / NS_PER_S);
        at.tv_nsec = (long)(ns % NS_PER_S);
        do
            result = sem_clockwait(&self->keeper_wake, CLOCK_MONOTONIC, &at);
        while (result != 0 && errno == EINTR);
    }
    atomic_store(&self->keeper_asleep, false);
}

/* One look at everything; the time until which there is nothing to do. */
static uint64_t keeper_look(struct lambda_host *self)
{
    uint64_t now = clock_monotonic_ns(), until = UINT64_MAX, tag = 0;
    for (struct lambda_feed *feed = self->feeds; feed != NULL; feed = feed->next) {
        feed->passed_seen = atomic_load(&feed->passed);
        lambda__checkpoint_prepare(feed, now);
    }
    for (struct lambda__slot *slot = self->slots; slot != NULL; slot = slot->next)
        lambda__recent_advance(slot, now);
    lambda__intake_drain(self);
    wake_waiting(self, now, &until);
    watch_runs(self, now, &until);
    watch_slots(self, now, &until);
    lambda__routes_review(self, now, &until);
    note_behind(self, &until);
    lambda__workers_grow(self);
    if (self->turn_first != NULL || lambda__routes_due(self))
        lambda__worker_wake(self);
    struct lambda__process *surplus = lambda__processes_look(self, now, &until);
    bool again = move_cursors(self, now, &until);
    bool room = starved(self, &until, now, &tag), late = canary_late(self, now, &until);
    struct lambda_feed *over = retire(self);
    struct lambda__event *garbage = self->garbage;
    self->garbage = NULL;
    if (over != NULL)
        pthread_cond_broadcast(&self->gone);
    if (!again && !room && !late && over == NULL && garbage == NULL && surplus == NULL)
        return until;
    pthread_mutex_unlock(&self->lock);
    lambda__processes_kill(surplus);
    lambda__room_tell(self, room, tag);
    if (late)
        lambda__tell_changed(self);
    lambda__garbage_free(garbage);
    if (over != NULL) {
        lambda_unref(over->serving);
        lambda_unref(over->canary);
        lambda_unref(over->upcoming);
        lambda__deferred_free(over);
        free(over);
    }
    pthread_mutex_lock(&self->lock);
    return now;
}

static void *keeper(void *arg)
{
    struct lambda_host *self = arg;
    pthread_mutex_lock(&self->lock);
    while (!self->keeper_stop) {
        /* Announced before looking, so that what is said from now on wakes. */
        atomic_store(&self->keeper_asleep, true);
        uint64_t until = keeper_look(self);
        self->keeper_until_ns = until;
        pthread_mutex_unlock(&self->lock);
        keeper_sleep(self, clock_monotonic_ns(), until);
        pthread_mutex_lock(&self->lock);
        self->keeper_until_ns = 0;
    }
    pthread_mutex_unlock(&self->lock);
    return NULL;
}

enum sluice_status lambda__keeper_start(struct lambda_host *self)
{
    return pthread_create(&self->keeper, NULL, keeper, self) == 0 ? SLUICE_OK : SLUICE_MEMORY;
}

void lambda__keeper_stop(struct lambda_host *self)
{
    pthread_mutex_lock(&self->lock);
    self->keeper_stop = true;
    pthread_mutex_unlock(&self->lock);
    atomic_store(&self->keeper_asleep, false);
    sem_post(&self->keeper_wake);
    pthread_join(self->keeper, NULL);
}
