/* What becomes of an event when its worker returns, or does not: a result, another try, or the dead-letter queue. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "core/lambda/commit/commit__.h"
#include "core/lambda/delivery/join__.h"
#include "core/lambda/delivery/remote__.h"
#include "core/lambda/dispatch/route__.h"
#include "core/lambda/slots/slots__.h"

#define CONFLICT_PAUSE_NS  (250 * NS_PER_US) /* at most, before a run is repeated for the second time; doubling */
#define CONFLICT_DOUBLINGS 7U
#define RETRY_DOUBLINGS    7U /* up to 12.8 s */

void lambda__condemn(struct lambda__event *event, const char *reason, enum parked_retry retry)
{
    event->park_retry = retry;
    free(event->park_reason);
    event->park_reason = strdup(reason); /* without memory, it is tried once more */
}

void lambda__succeeded(struct lambda__event *event, struct lambda__outbox *outbox)
{
    if (lambda__delivery(event)->options.watermarks)
        lambda__outputs_note(event, outbox);
    if (lambda__batch_finish(event, outbox))
        return;
    event->outbox = *outbox;
    outbox->arena = (struct lambda__arena){0};
    lambda__result_take(event);
}

/* A signal may come from outside, so it must not hide why the earlier tries failed. */
static void note_error(struct lambda__event *event, const char *error, bool parks)
{
    const bool signaled = strncmp(error, LAMBDA__SIGNALED, strlen(LAMBDA__SIGNALED)) == 0;
    char both[LAMBDA__ERROR_BYTES];
    if (parks && signaled && event->own_error != NULL) {
        (void)snprintf(both, sizeof(both), "%.500s; an earlier try failed with: %.1500s", error, event->own_error);
        lambda__condemn(event, both, PARKED_RETRY_AUTOMATIC);
    } else if (parks) {
        lambda__condemn(event, error, PARKED_RETRY_AUTOMATIC);
    } else if (!signaled) {
        free(event->own_error);
        event->own_error = strdup(error);
    }
}

void lambda__failed(struct lambda__event *event, const char *error)
{
    struct lambda__slot *slot = event->item.feed->slot;
    const struct delivery_options *options = &slot->delivery->options;
    const uint64_t now = slot->delivery->now_ns;
    slot->statistics.failures++;
    event->lambda->trial.failures++;
    (void)snprintf(event->lambda->last_failure, sizeof(event->lambda->last_failure), "%s", error);
    (void)snprintf(slot->last_failure, sizeof(slot->last_failure), "%s", error);
    const uint32_t tries = event->automatic ? 1 : options->tries;
    if (event->attempts == 1 && !event->automatic)
        event->retry_end_ns = now + event->lambda->options.retry_ms * NS_PER_MS;
    const bool has_time = now < event->retry_end_ns, exhausted = event->attempts >= tries && !has_time;
    if (has_time)
        lambda__say(slot, "run on %s failed, try %u, retrying for another %.1f s: %s", lambda__event_label(event).text,
                    event->attempts, (double)(event->retry_end_ns - now) / (double)NS_PER_S, error);
    else
        lambda__say(slot, "run on %s failed, try %u of %u: %s", lambda__event_label(event).text, event->attempts,
                    MAX(event->attempts, tries), error);
    /* Where the version went out of service meanwhile, another one tries. */
    if (!lambda__batch_split(event))
        note_error(event, error, exhausted && lambda__event_stays(event));
    if (event->park_reason != NULL) {
        lambda__event_reconsider(event);
        return;
    }
    const uint64_t due = now + (options->retry_first_ns << MIN(event->attempts - 1, RETRY_DOUBLINGS));
    lambda__event_wait(event, LAMBDA__FOR_RETRY, has_time ? MIN(due, event->retry_end_ns) : due);
    event->attempts -= exhausted;
}

/* The pause is random, so that the runs of different nodes that share a name do not meet again. */
void lambda__conflicted(struct lambda__event *event)
{
    const uint64_t now = lambda__delivery(event)->now_ns;
    const uint64_t pause_ns = lambda__mix(now) % (CONFLICT_PAUSE_NS << MIN(event->conflicts, CONFLICT_DOUBLINGS));
    free(event->park_reason); /* it may have been parked for what has changed */
    event->park_reason = NULL;
    event->attempts -= event->attempts > 0;
    event->item.feed->slot->statistics.conflicts++;
    if (event->lambda->timed != 0) /* a timer may have to run between two events of its batch */
        (void)lambda__batch_split(event);
    if (event->conflicts++ == 0)
        lambda__event_reconsider(event);
    else
        lambda__event_wait(event, LAMBDA__FOR_RETRY, now + pause_ns);
}

/* --- A worker returns --- */

static void slot_release(struct lambda__run *run)
{
    struct lambda *lambda = run->event->lambda;
    lambda->calling--;
    lambda->calling_background -= run->background;
    if (run->lane != LANE_NONE)
        lambda__lane_release(run);
}

static void count_call(struct lambda__run *run)
{
    struct lambda__event *event = run->event;
    struct lambda *lambda = event->lambda;
    const bool good = run->outcome == OUTCOME_DONE;
    const uint64_t took_ns = good ? run->ended_ns - run->started_ns : 0;
    lambda->slot->statistics.run_ns += took_ns;
    lambda->slot->statistics.crashes += run->crashed;
    lambda->trial.run_ns += took_ns;
    lambda->trial.run_ns_max = MAX(lambda->trial.run_ns_max, took_ns);
    if (run->outcome == OUTCOME_NOWHERE) {
        lambda->slot->statistics.runs--;
        lambda->trial.runs--;
        return;
    }
    if (!good || !run->called)
        lambda__arrived_undo(run);
    for (struct lambda__event *part = event; part != NULL && lambda__routed(lambda); part = part->next_part)
        lambda__route_ran_here(part, took_ns);
}

/* False: too late, the event has gone on without it. */
static bool call_end(struct delivery *self, struct lambda__run *run)
{
    struct lambda *lambda = run->event->lambda;
    DL_DELETE(self->runs, run);
    run->feed->slot->recent.busy_ns += self->now_ns - run->listed_ns;
    if (run->timing != LAMBDA__IN_TIME) {
        lambda->overdue--;
        if (run->outcome == OUTCOME_DONE) {
            run->outcome = OUTCOME_FAILED;
            run->error = "it ran past its deadline";
        }
    }
    if (run->timing != LAMBDA__ABANDONED) {
        count_call(run);
        slot_release(run);
        return true;
    }
    lambda__say(lambda->slot, "the abandoned run on %s has returned", lambda__event_label(run->event).text);
    self->abandoned--;
    run->feed->abandoned--;
    run->event->next = self->actions->finished;
    self->actions->finished = run->event;
    if (run->feed->guest == NULL)
        lambda__cursor_due(run->feed, self->now_ns); /* the feed may be waiting for this alone */
    return false;
}

/* The job could not be done. The event waits, and this was no try. */
static void postpone(struct lambda__run *run)
{
    struct lambda__event *event = run->event;
    struct lambda__slot *slot = run->feed->slot;
    event->attempts -= run->job == LAMBDA__JOB_CALL;
    if (run->outcome == OUTCOME_BEHIND) {
        lambda__stall_say(run->feed, "%s: %s",
                          run->lacks_record ? "the state that lists its totals is not available"
                                            : "an effect of the run that last changed its state cannot be written",
                          sluice_status_text(run->status));
    } else {
        if (event->stall.pause_ns == 0)
            lambda__say(slot, "%s waits: %s", lambda__event_label(event).text, run->error);
        (void)snprintf(slot->last_failure, sizeof(slot->last_failure), "%s", run->error);
        lambda__stall_say(run->feed, "%.1000s", run->error);
    }
    lambda__event_wait(event, LAMBDA__FOR_RETRY,
                       lambda__unsent_stall(event, run->outcome == OUTCOME_BEHIND ? run->status : SLUICE_OK));
}

void lambda__run_end(struct delivery *self, struct lambda__run *run)
{
    struct lambda__event *event = run->event;
    if (run->job == LAMBDA__JOB_CALL && !call_end(self, run))
        return;
    event->lambda->running--;
    self->working--;
    if (run->feed->guest != NULL) {
        lambda__guest_end(run);
    } else if (lambda__line_rejects(event)) {
        event->attempts -= run->job == LAMBDA__JOB_CALL;
        lambda__arrived_forget(event);
    } else if (run->outcome == OUTCOME_DISCARD || (run->outcome != OUTCOME_DONE && lambda__feed_stopping(run->feed))) {
        lambda__event_recall(event);
    } else if (run->job == LAMBDA__JOB_ASK) {
        lambda__away_go(run);
    } else if (run->outcome == OUTCOME_NOWHERE || run->outcome == OUTCOME_BEHIND) {
        postpone(run);
    } else {
        if (event->stall.since_ns != 0)
            lambda__unsent_resume(event);
        if (run->outcome == OUTCOME_DONE)
            lambda__succeeded(event, run->outbox);
        else if (run->outcome == OUTCOME_CONFLICT)
            lambda__conflicted(event);
        else
            lambda__failed(event, run->error);
    }
    lambda__batch_release(event, run->outcome == OUTCOME_FAILED);
}

/* --- A worker does not return --- */

/* A copy that takes the place of the event, which the run's thread may still be reading. NULL: no memory. */
static struct lambda__event *stand_in(struct lambda__event *event)
{
    const size_t size = sizeof(*event) + event->key_size + event->content_type_size + 2;
    struct lambda__event *fresh = malloc(size);
    if (fresh == NULL)
        return NULL;
    lambda__unsent_resume(event);
    if (event->name != NULL)
        lambda__name_leave(event);
    memcpy(fresh, event, size);
    event->own_error = NULL;
    fresh->lambda = lambda_ref(event->lambda);
    fresh->owner = event->owner == NULL ? NULL : buf_ref(event->owner);
    fresh->pooled = false;
    lambda__line_replace(event, fresh);
    return fresh;
}

static void abandon(struct delivery *self, struct lambda__run *run)
{
    struct lambda_feed *feed = run->feed;
    char error[LAMBDA__ERROR_BYTES];
    (void)snprintf(error, sizeof(error),
                   "it has not returned after %.3f s; code in this process can't be stopped, so its thread is lost "
                   "until it returns",
                   (double)(self->now_ns - run->listed_ns) / (double)NS_PER_S);
    struct lambda__event *event = feed->guest != NULL ? run->event : stand_in(run->event);
    if (event == NULL)
        return; /* it is looked at again */
    run->timing = LAMBDA__ABANDONED;
    lambda__batch_release(event, true);
    run->event->next_part = NULL;
    slot_release(run);
    feed->abandoned++;
    self->abandoned++;
    self->working--;
    event->lambda->running--;
    (void)snprintf(feed->slot->last_failure, sizeof(feed->slot->last_failure), "%s", error);
    if (feed->guest != NULL) { /* whoever has asked counts the failure */
        lambda__guest_abandon(feed->guest, error);
        return;
    }
    event->lambda->trial.failures++;
    feed->slot->statistics.failures++;
    const bool parks = !lambda__line_rejects(event) && !lambda__batch_split(event) && lambda__event_stays(event);
    if (parks) /* each further attempt would cost another thread */
        lambda__condemn(event, error, PARKED_RETRY_AFTER_UPLOAD);
    lambda__event_recall(event);
    lambda__say(feed->slot, "run on %s is %s: %s", lambda__event_label(event).text, parks ? "parked" : "given up",
                error);
}

void lambda__runs_watch(struct delivery *self)
{
    for (struct lambda__run *run = self->runs; run != NULL; run = run->next) {
        if (run->timing == LAMBDA__ABANDONED)
            continue;
        struct lambda *lambda = run->event->lambda;
        const uint64_t deadline = lambda__deadline_ns(lambda);
        if (lambda->isolated) /* a process is killed at its deadline by whoever waits for it */
            continue;
        if (run->timing == LAMBDA__IN_TIME && self->now_ns > run->started_ns + deadline) {
            run->timing = LAMBDA__OVERDUE;
            lambda->overdue++;
            lambda__say(lambda->slot, "run on %s is past its deadline of %.3f s and has not returned",
                        lambda__event_label(run->event).text, (double)deadline / (double)NS_PER_S);
        }
        const uint64_t next = run->started_ns + (run->timing == LAMBDA__IN_TIME ? 1 : 2) * deadline + 1;
        if (self->now_ns >= next)
            abandon(self, run);
        /* A load that ends before its timeout moves the deadline back again. */
        if (run->timing != LAMBDA__ABANDONED)
            lambda__due(self,
                        self->now_ns >= next ? self->now_ns + LAMBDA__TICK_NS : MIN(next, self->now_ns + deadline));
    }
}
