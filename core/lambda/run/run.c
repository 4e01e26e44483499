/* One event in a worker's hands: the callbacks, then what they wrote, then what becomes of it. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/log/log.h"
#include "core/lambda/calls__.h"
#include "core/lambda/delivery/delivery__.h"
#include "core/lambda/delivery/join__.h"
#include "core/lambda/delivery/remote__.h"
#include "core/lambda/delivery/resumed__.h"
#include "core/lambda/dispatch/route__.h"
#include "core/lambda/log_lines__.h"
#include "core/lambda/process/process__.h"
#include "core/lambda/resources/resources__.h"
#include "core/lambda/run/crash__.h"
#include "core/lambda/run/large__.h"
#include "core/lambda/run/origin__.h"
#include "core/lambda/run/permit__.h"
#include "core/lambda/run/values__.h"
#include "core/lambda/timers/timed__.h"

#define CONFLICT_PAUSE_NS  (250 * NS_PER_US) /* at most, before a run is repeated for the second time; doubling */
#define CONFLICT_DOUBLINGS 7u
#define RETRY_DOUBLINGS    7u /* up to 12.8 s */

uint64_t lambda__mix(uint64_t hash)
{
    hash = (hash ^ (hash >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    hash = (hash ^ (hash >> 27)) * UINT64_C(0x94d049bb133111eb);
    return hash ^ hash >> 31;
}

/* --- The callbacks --------------------------------------------------------------------------------------------------
 */

/* Under the lock. */
static void note_oldest(struct lambda__event *event)
{
    event->oldest = event->older == NULL && event->item.feed->dropped == 0 &&
                    !lambda__deferred_before(&event->item.feed->deferred, lambda__event_number(event));
}

void lambda__run_begin(struct lambda_host *host, struct lambda__run *run, struct lambda__event *event, uint64_t now)
{
    struct lambda_feed *feed = event->item.feed;
    *run = (struct lambda__run){.event = event, .feed = feed};
    run->started_ns = now != 0 ? now : clock_monotonic_ns();
    lambda__keeper_due(host, run->started_ns + lambda__keeper_pause(host));
    if (!event->lambda->isolated && event->lambda->options.limits.deadline_ms != 0)
        lambda__keeper_due(host, run->started_ns + lambda__deadline_ns(event->lambda));
    if (feed->guest != NULL && lambda__guest_late(feed->guest, run->started_ns))
        atomic_store(&feed->stopped, true);
    if (event->sending || atomic_load(&feed->stopped)) {
        note_oldest(event);
        return;
    }
    if (event->node != 0 && event->lambda->options.batch > 1)
        run->batch = lambda__batch_form(event);
    if (lambda__away_leaves(event))
        return;
    if (run->started_ns >= feed->slot->recent.periods[0].start_ns + LAMBDA__PERIOD_NS)
        lambda__recent_advance(feed->slot, run->started_ns);
    run->listed_ns = run->started_ns;
    run->listed = true;
    run->next = host->runs;
    if (host->runs != NULL)
        host->runs->previous = run;
    host->runs = run;
    if (event->lambda->options.batch > 1)
        run->batch = feed->guest != NULL ? lambda__guest_batch(feed->guest) : lambda__batch_form(event);
    event->attempts++;
    event->lambda->trial.runs++;
    feed->slot->statistics.runs++;
    run->has_slot = true;
    run->lane = LANE_NONE;
    event->lambda->calling++;
    run->background = lambda__in_background(event);
    event->lambda->calling_background += run->background;
    if (event->lambda->isolated)
        lambda__lane_take(run);
    else
        lambda__arrived_mark(run, LAMBDA__OWN_PROCESS);
}

/* Under the lock. */
static inline void slot_release(struct lambda__run *run)
{
    if (!run->has_slot)
        return;
    run->has_slot = false;
    run->event->lambda->calling--;
    run->event->lambda->calling_background -= run->background;
    if (run->lane != LANE_NONE)
        lambda__lane_release(run);
}

/* Under the lock: the next run may begin while this one's effects are sent. That does not pay after a quick run, and
 * after one with state, the next would read what is about to change. */
static void slot_release_early(struct lambda_host *host, struct lambda__run *run)
{
    if (!run->has_slot || run->event->outbox.states != NULL || run->ended_ns < run->started_ns + LAMBDA__NEAR_NS)
        return;
    slot_release(run);
    lambda__worker_relieve(host, run->event->lambda);
}

static inline void run_unlist(struct lambda_host *host, struct lambda__run *run)
{
    if (run->previous != NULL)
        run->previous->next = run->next;
    else
        host->runs = run->next;
    if (run->next != NULL)
        run->next->previous = run->previous;
    run->listed = false;
    run->feed->slot->recent.busy_ns += (run->ended_ns != 0 ? run->ended_ns : clock_monotonic_ns()) - run->listed_ns;
}

/* What a process reads is freed after each request. What was read for its event, as in a replay, has to stay. */
static bool call_process(struct lambda__process *process, struct sluice_context *context)
{
    const struct lambda__arena arena = context->arena;
    struct lambda__owned *owned = context->owned;
    context->arena = (struct lambda__arena){0};
    context->owned = NULL;
    bool good = lambda__process_run(process, context, &context->feed->stopped);
    lambda__context_forget(context);
    context->arena = arena;
    context->owned = owned;
    return good;
}

/* In this process, or in `process`. */
static bool call_where(const struct lambda *lambda, struct lambda__process *process, struct sluice_context *context)
{
    if (process != NULL)
        return call_process(process, context);
    lambda__work_begin(lambda, context->feed->shard, context->event->object.revision);
    int result = lambda__library_call(&lambda->library, context, context->event);
    lambda__work_end();
    if (result != 0 && context->error[0] == '\0')
        snprintf(context->error, sizeof(context->error), "the callback returned %d", result);
    return result == 0;
}

/* The event of a large object has only its descriptor. */
static bool value_load(struct sluice_context *context, const struct lambda__event *event,
                       struct sluice_lambda_object *object)
{
    if (event->content_type_size < sizeof(struct sluice_large))
        return true;
    object->size = large_value_size(lambda__event_content_type(event), event->content_type_size, event->value_size);
    return object->size <= WIRE_VALUE_BYTES_MAX || lambda__large_load(context, object) == 0;
}

/* All watches that match run as one. On success the effects are the event's, unless the run was abandoned meanwhile. */
static bool call(struct lambda_host *host, struct lambda__run *run, struct lambda__process *process,
                 struct sluice_context *context)
{
    struct lambda__event *event = run->event;
    struct lambda_feed *feed = run->feed;
    struct sluice_event view = lambda__event_view(event);
    const uint64_t timeout_ns = view.timeout_ns;
    /* Field by field: its error buffer need not be cleared for each event. */
    context->host = host;
    context->feed = feed;
    context->lambda = event->lambda;
    context->event = &view;
    context->load_state = lambda__state_load;
    /* Stale state may be why an earlier run failed. A guest's cache does not learn of its commits. */
    context->reloads_state = event->attempts > 1 || event->conflicts > 0 || feed->guest != NULL;
    context->read_count = 0;
    context->run = run;
    context->join = (struct lambda__join){0};
    context->last_read_final = false;
    context->extended_ns = 0;
    context->resource_count = 0;
    context->call = (struct lambda_call){.lambda = feed->slot->name,
                                         .shard = feed->shard,
                                         .epoch = feed->epoch,
                                         .at = event->time,
                                         .deadline_ns = run->started_ns + timeout_ns};
    memset(&context->arena, 0, sizeof(context->arena));
    memset(&context->outbox, 0, sizeof(context->outbox));
    context->owned = NULL;
    context->event_value = event->owner;
    context->kept = NULL;
    context->lost_pools = NULL;
    context->large = NULL;
    context->batch = NULL;
    context->event_count = 0;
    context->reads_only = event->lambda->placement == LAMBDA_ALL;
    context->permissions = event->lambda->permissions;
    context->deny_write = NULL;
    context->refused = false;
    context->error[0] = '\0';
    context->repeats = false;
    context->no_room = SLUICE_OK;
    if (!value_load(context, event, &view.object))
        return false;
    const enum sluice_status resumed = event->replays ? lambda__resumed_outbox(context, event) : SLUICE_NOT_FOUND;
    if (resumed != SLUICE_NOT_FOUND) {
        run->called = false;
        run->ended_ns = clock_monotonic_ns();
        return resumed == SLUICE_OK;
    }
    struct lambda__timer fired;
    const struct lambda__timer *timer =
        (event->timer || event->replays) && lambda__timer_open(context, event, &fired, &view) ? &fired : NULL;
    if (event->replays && timer == NULL && !lambda__replay_open(context, event, &view))
        return false;
    lambda__origin_cut(&context->call, event);
    if ((event->replays || lambda__event_trace(event) != NULL) && !lambda__trace_begin(context, event, &view))
        return false;
    view.arrived = run->arrived && timer == NULL;
    if (run->batch != NULL)
        lambda__batch_open(run->batch, &view, context);
    if (lambda__joins(event->lambda))
        lambda__join_begin(context);
    if (context->permissions != NULL && !lambda__permit_events(context))
        return false;
    bool timed = event->lambda->timed != 0 || event->timer || timer != NULL;
    enum lambda__begun begun = timed ? lambda__timed_begin(context, event, timer, &view) : LAMBDA__CALL;
    if (event->lost && begun == LAMBDA__CALL) /* lambda__outbox_finish parks it */
        begun = LAMBDA__SKIP;
    run->called = begun == LAMBDA__CALL;
    if (begun == LAMBDA__FAIL || (begun == LAMBDA__CALL && !call_where(event->lambda, process, context)) ||
        (timed && !lambda__timed_end(context, event, timer)) ||
        (context->outbox.first != NULL && !lambda__values_seal(context)))
        return false;
    if (context->read_count > 0)
        lambda__effects_match_reads(context);
    run->ended_ns = clock_monotonic_ns();
    uint64_t took = run->ended_ns - run->started_ns;
    if (took <= timeout_ns)
        return true;
    snprintf(context->error, sizeof(context->error), "it took %.3f s; the deadline is %.3f s",
             (double)took / (double)NS_PER_S, (double)timeout_ns / (double)NS_PER_S);
    return false;
}

/* One that stands for `event`, which a thread may still be reading: it parks that, or is handled by the version that
 * has taken over. NULL: no memory. */
static struct lambda__event *stand_in(const struct lambda__event *event, bool parks, const char *error)
{
    size_t size = sizeof(*event) + event->key_size + event->content_type_size + 2;
    struct lambda__event *fresh = malloc(size);
    if (fresh == NULL)
        return NULL;
    memcpy(fresh, event, size);
    fresh->lambda = lambda_ref(event->lambda);
    fresh->list_next = NULL;
    fresh->pooled = false;
    if (!parks) {
        fresh->owner = event->owner == NULL ? NULL : buf_ref(event->owner);
        return fresh;
    }
    fresh->owner = NULL;
    fresh->value = NULL; /* its size stays: so much leaves the feed with it */
    fresh->sending = true;
    if (lambda__park(event, error, &fresh->outbox))
        return fresh;
    lambda_unref(fresh->lambda);
    free(fresh);
    return NULL;
}

void lambda__run_abandon(struct lambda_host *host, struct lambda__run *run)
{
    struct lambda__event *event = run->event;
    struct lambda_feed *feed = run->feed;
    char error[LAMBDA__ERROR_BYTES];
    snprintf(error, sizeof(error),
             "it has not returned after %.3f s; code in this process can't be stopped, so its thread is lost until it "
             "returns",
             (double)(clock_monotonic_ns() - run->started_ns) / (double)NS_PER_S);
    bool stopped = atomic_load(&feed->stopped) || feed->guest != NULL;
    bool parks = !lambda__batch_split(event) && lambda__event_stays(event);
    struct lambda__event *fresh = stopped ? NULL : stand_in(event, parks, error);
    if (!stopped && fresh == NULL)
        return; /* no memory: looked at again at the next tick */
    run->abandoned = true;
    slot_release(run);
    feed->abandoned++;
    feed->held--;
    event->lambda->running--;
    host->held--;
    event->lambda->trial.failures += feed->guest == NULL; /* else whoever has asked counts it */
    feed->slot->statistics.failures += feed->guest == NULL;
    host->threads_stuck++;
    snprintf(feed->slot->last_failure, sizeof(feed->slot->last_failure), "%s", error);
    if (stopped) {
        lambda__event_discard(event);
    } else {
        lambda__event_replace(event, fresh);
        lambda__worker_wake(host);
    }
    if (feed->guest != NULL)
        lambda__guest_answer(feed->guest, lambda__sends_events(event->lambda) ? SLUICE_GONE : SLUICE_UNPROCESSABLE,
                             error, strlen(error));
    else
        lambda__print_lines(feed->slot, "run on %s is %s: %s", lambda__event_label(event).text,
                            parks ? "parked" : "given up", error);
    lambda__feed_settle(feed);
}

/* --- What becomes of it ---------------------------------------------------------------------------------------------
 */

void lambda__garbage_add(struct lambda_host *host, struct lambda__event *event)
{
    event->list_next = host->garbage;
    host->garbage = event;
}

/* Under the lock: `error` says why. After the last try the event is parked: a note is what is left to be sent. */
static void run_failed(const struct lambda_host *host, struct lambda__event *event, const char *error)
{
    struct lambda_feed *feed = event->item.feed;
    struct lambda__slot *slot = feed->slot;
    slot->statistics.failures++;
    event->lambda->trial.failures++;
    snprintf(event->lambda->last_failure, sizeof(event->lambda->last_failure), "%s", error);
    snprintf(slot->last_failure, sizeof(slot->last_failure), "%s", error);
    const uint64_t now = clock_monotonic_ns();
    if (event->attempts == 1)
        event->retry_end_ns = now + event->lambda->options.retry_ms * NS_PER_MS;
    const bool has_time = now < event->retry_end_ns;
    if (has_time)
        lambda__print_lines(slot, "run on %s failed, try %u, retrying for another %.1f s: %s",
                            lambda__event_label(event).text, event->attempts,
                            (double)(event->retry_end_ns - now) / (double)NS_PER_S, error);
    else
        lambda__print_lines(slot, "run on %s failed, try %u of %u: %s", lambda__event_label(event).text,
                            event->attempts,
                            event->attempts > host->options.tries ? event->attempts : host->options.tries, error);
    /* Where the version went out of service meanwhile, another one tries. */
    if (!lambda__batch_split(event) && event->attempts >= host->options.tries && !has_time &&
        lambda__event_stays(event) && !atomic_load(&feed->stopped))
        event->parked = event->sending = lambda__park(event, error, &event->outbox);
}

/* Under the lock. */
static void try_later(struct lambda_host *host, struct lambda__event *event)
{
    const uint32_t doublings = event->attempts - 1 < RETRY_DOUBLINGS ? event->attempts - 1 : RETRY_DOUBLINGS;
    const uint64_t now = clock_monotonic_ns(), due = now + (host->options.retry_first_ns << doublings);
    const bool has_time = now < event->retry_end_ns;
    lambda__wait(host, event, has_time && event->retry_end_ns < due ? event->retry_end_ns : due);
    if (event->attempts >= host->options.tries && !has_time)
        event->attempts--; /* it was not parked */
}

void lambda__run_failed(struct lambda_host *host, struct lambda__event *event, const char *error)
{
    run_failed(host, event, error);
    if (event->sending)
        lambda__event_ready(event);
    else
        try_later(host, event);
}

/* The pause is random, so that the runs that share a name do not meet again. */
void lambda__run_again(struct lambda_host *host, struct lambda__event *event)
{
    uint64_t now = clock_monotonic_ns();
    uint32_t doublings = event->conflicts < CONFLICT_DOUBLINGS ? event->conflicts : CONFLICT_DOUBLINGS;
    lambda__arena_free(&event->outbox.arena);
    memset(&event->outbox, 0, sizeof(event->outbox));
    event->sending = event->parked = false;
    event->attempts--;
    event->pause_ns = 0;
    event->item.feed->slot->statistics.conflicts++;
    if (event->conflicts++ == 0)
        lambda__event_ready(event);
    else
        lambda__wait(host, event, now + lambda__mix(now) % (CONFLICT_PAUSE_NS << doublings));
}

/* Under the lock. */
static void note_sent(struct lambda__event *event, const struct lambda__sent *sent)
{
    struct lambda_feed *feed = event->item.feed;
    struct lambda__slot *slot = feed->slot;
    slot->statistics.effects += sent->statistics.effects;
    slot->statistics.refused += sent->statistics.refused;
    const uint64_t parked = slot->statistics.parked;
    slot->statistics.parked += sent->statistics.parked;
    if ((parked ^ slot->statistics.parked) > parked) /* at each power of two */
        LOG_WARN("lambda", "%s has parked an event, %llu so far; \"sluice lambda parked\" shows why", slot->name,
                 (unsigned long long)slot->statistics.parked);
    slot->statistics.stale_writes += sent->statistics.stale_writes;
    event->lambda->trial.parked += sent->statistics.parked;
    lambda__effects_arrived(slot, event, sent->first);
    if (sent->overwritten != NULL)
        snprintf(slot->last_failure, sizeof(slot->last_failure),
                 "a run read %s as of its event and then overwrote a newer version, so an update may be lost; keep "
                 "counters and other running values in context.state",
                 sent->overwritten);
    if (sent->status != SLUICE_OK)
        snprintf(feed->stall, sizeof(feed->stall), "%s cannot be written: %s",
                 event->outbox.first != NULL && (event->outbox.committed || event->outbox.states == NULL)
                     ? event->outbox.first->key
                     : "the commit of its run",
                 sluice_status_text(sent->status));
}

/* Under the lock. `status` is why a write is unsent. */
static void settle(struct lambda_host *host, const struct lambda__run *run, enum lambda__outcome outcome,
                   enum sluice_status status)
{
    struct lambda__event *event = run->event;
    struct lambda_feed *feed = run->feed;
    feed->held--;
    event->lambda->running--;
    host->held--;
    if (outcome != OUTCOME_DONE)
        lambda__unsent_note(event, outcome == OUTCOME_UNSENT, status);
    if (status == SLUICE_BUSY && feed->generation != 0 && atomic_load(&feed->deferred.enabled))
        feed->checkpoint.due = true; /* which makes room in the target's ledger */
    if (outcome != OUTCOME_UNSENT)
        event->stalled_ns = 0;
    else if (event->stalled_ns == 0)
        event->stalled_ns = run->started_ns;
    if (outcome == OUTCOME_DISCARD || (outcome != OUTCOME_DONE && atomic_load(&feed->stopped))) {
        lambda__event_discard(event);
    } else if (outcome == OUTCOME_UNSENT) {
        lambda__wait(host, event, clock_monotonic_ns() + lambda__unsent_pause(event));
        return;
    } else if (outcome == OUTCOME_FAILED) {
        try_later(host, event);
        return;
    } else if (outcome == OUTCOME_CONFLICT) {
        lambda__run_again(host, event);
        return;
    } else {
        lambda__call_finished(event);
        if (!event->parked && !event->superseded)
            lambda__arrived(feed->slot, event);
        if (event->revision > feed->done)
            feed->done = event->revision;
        if (event->batch_end != 0 || event->outbox.covered != 0)
            lambda__batch_done(event);
        lambda__event_remove(event);
        if (feed->order == LAMBDA__BY_SHARD)
            lambda__order_follow(feed); /* a batch may have put that off */
        lambda__keeper_due(host, (run->ended_ns != 0 ? run->ended_ns : clock_monotonic_ns()) + host->options.cursor_ns);
    }
    lambda__garbage_add(host, event);
}

/* Under the lock: the callbacks have returned. False: too late, the event was parked without them. */
static inline bool run_end(struct lambda_host *host, struct lambda__run *run)
{
    struct lambda *lambda = run->event->lambda;
    run_unlist(host, run);
    if (run->overdue) {
        lambda->overdue--;
        lambda__worker_wake(host); /* it may be given threads again */
    }
    if (!run->abandoned)
        return true;
    lambda__print(lambda->slot, "the abandoned run on %s has returned", lambda__event_label(run->event).text);
    host->threads_stuck--;
    run->feed->abandoned--;
    lambda__keeper_wake(host); /* the feed may be waiting for this alone */
    return false;
}

/* Nothing has run: the event waits, and this was no try. Takes the lock. */
static enum lambda__outcome run_nowhere(struct lambda_host *host, struct lambda__run *run, const char *error)
{
    struct lambda__event *event = run->event;
    struct lambda__slot *slot = run->feed->slot;
    if (event->pause_ns == 0)
        lambda__print(slot, "%s waits: %s", lambda__event_label(event).text, error);
    lambda__pause_longer(event);
    pthread_mutex_lock(&host->lock);
    event->attempts--;
    slot->statistics.runs--;
    event->lambda->trial.runs--;
    if (!atomic_load(&run->feed->stopped))
        snprintf(slot->last_failure, sizeof(slot->last_failure), "%s", error);
    snprintf(run->feed->stall, sizeof(run->feed->stall), "%.1000s", error);
    (void)run_end(host, run);
    return OUTCOME_UNSENT;
}

/* Under the lock: the run has failed because its state is not readable yet. The event waits, and this was no try. */
static enum lambda__outcome run_behind(struct lambda__event *event, enum sluice_status status)
{
    struct lambda_feed *feed = event->item.feed;
    event->attempts--;
    lambda__pause_longer(event);
    snprintf(feed->stall, sizeof(feed->stall), "an effect of the run that last changed its state cannot be written: %s",
             sluice_status_text(status));
    return OUTCOME_UNSENT;
}

/* Under the lock. */
static void note_took(struct lambda *lambda, uint64_t ns)
{
    lambda->slot->statistics.run_ns += ns;
    lambda->trial.run_ns += ns;
    if (ns > lambda->trial.run_ns_max)
        lambda->trial.run_ns_max = ns;
}

/* Runs the callbacks; takes the lock. The outbox is the event's then, if they returned 0 in time. */
static enum lambda__outcome run_callbacks(struct lambda_host *host, struct lambda__run *run,
                                          struct sluice_context *context, bool *abandoned)
{
    struct lambda__event *event = run->event;
    struct lambda *lambda = run->event->lambda;
    struct lambda__process *process = NULL;
    if (lambda->isolated && !event->lost) {
        process = lambda__process_take(lambda, run->lane, &run->feed->stopped, context->error);
        if (process == NULL)
            return run_nowhere(host, run, context->error);
        pthread_mutex_lock(&host->lock);
        if (process->serial == 0)
            process->serial = ++host->serials;
        lambda__arrived_mark(run, process->serial);
        pthread_mutex_unlock(&host->lock);
        run->started_ns = clock_monotonic_ns(); /* a new process takes a while to start */
        event->pause_ns = 0;
    }
    bool good = call(host, run, process, context);
    if (context->resource_count > 0 || process != NULL)
        lambda__resources_release(context, process);
    bool interrupted = process != NULL && process->interrupted;
    bool waited = context->no_room != SLUICE_OK && (process == NULL || process->late); /* not its own slowness */
    bool crashed = process != NULL && !lambda__process_rest(lambda, process) && !interrupted && !waited;
    struct lambda__arena effects = {0};
    if (good) {
        effects = context->outbox.arena;
        context->outbox.arena = (struct lambda__arena){0};
    }
    lambda__context_free(context);
    /* Under the lock, where the keeper decides too, and copies an event that it gives up. */
    pthread_mutex_lock(&host->lock);
    event->outbox = context->outbox;
    event->outbox.arena = effects;
    if (good && run->overdue) {
        snprintf(context->error, sizeof(context->error), "it ran past its deadline");
        good = false;
    } else if (good && !lambda__outbox_finish(event)) {
        snprintf(context->error, sizeof(context->error), "no memory for its effects");
        good = false;
    }
    if (!good) {
        lambda__arena_free(&event->outbox.arena);
        memset(&event->outbox, 0, sizeof(event->outbox));
    }
    if (good)
        note_took(lambda, run->ended_ns - run->started_ns);
    if (!good || !run->called)
        lambda__arrived_undo(run);
    if (lambda__routed(lambda))
        lambda__route_ran_here(event, good ? run->ended_ns - run->started_ns : 0,
                               good ? run->ended_ns : clock_monotonic_ns());
    event->sending = good;
    lambda->slot->statistics.crashes += crashed;
    *abandoned = !run_end(host, run);
    if (interrupted) {
        lambda__print(lambda->slot,
                      "run on %s was interrupted, because the shard's leader changed or the lambda was stopped",
                      lambda__event_label(event).text);
        return OUTCOME_DISCARD;
    }
    /* A leader that has asked a selected node would ask again at once. */
    if (!good && !crashed && !*abandoned && context->no_room != SLUICE_OK &&
        !(run->feed->guest != NULL && lambda->selects))
        return run_behind(event, context->no_room);
    return good ? OUTCOME_DONE : context->repeats && !crashed ? OUTCOME_CONFLICT : OUTCOME_FAILED;
}

/* What whoever asked for the run is told. */
static enum sluice_status status_of(const struct lambda *lambda, enum lambda__outcome outcome)
{
    if (outcome == OUTCOME_CONFLICT && lambda__sends_events(lambda))
        return SLUICE_CONFLICT;
    return outcome == OUTCOME_DONE     ? SLUICE_OK
           : outcome == OUTCOME_FAILED ? SLUICE_UNPROCESSABLE
           : outcome == OUTCOME_UNSENT ? SLUICE_UNAVAILABLE
                                       : SLUICE_BUSY;
}

/* Takes the lock unless the caller has it, or no backfill concerns the event. */
static bool waits_for_backfill(struct lambda_host *host, struct lambda__event *event, bool *locked)
{
    if (!lambda__backfill_concerns(event))
        return false;
    if (!*locked)
        pthread_mutex_lock(&host->lock);
    *locked = true;
    return lambda__backfill_holds(event);
}

void lambda__run_work(struct lambda_host *host, struct lambda__run *run)
{
    struct lambda__event *event = run->event;
    struct lambda_feed *feed = run->feed;
    struct sluice_context context;
    enum lambda__outcome outcome = OUTCOME_DISCARD;
    bool abandoned = false, locked = run->listed;
    if (lambda__away_leaves(event)) {
        lambda__away_go(host, event, run->batch);
        return;
    }
    context.error[0] = '\0';
    context.no_room = SLUICE_OK;
    if (run->listed)
        outcome = run_callbacks(host, run, &context, &abandoned);
    enum sluice_status status = context.no_room;
    lambda__batch_unref(run->batch);
    if (feed->guest != NULL) {
        if (!locked)
            pthread_mutex_lock(&host->lock);
        slot_release(run);
        lambda__guest_end(host, event, status_of(event->lambda, outcome), context.error, abandoned);
        return;
    }
    if (abandoned) {
        lambda__garbage_add(host, event);
        return;
    }
    if (outcome == OUTCOME_FAILED)
        run_failed(host, event, context.error);
    if (event->sending && lambda__all_sent(event)) {
        outcome = OUTCOME_DONE;
    } else if (event->sending && waits_for_backfill(host, event, &locked)) {
        lambda__pause_longer(event);
        outcome = OUTCOME_UNSENT;
    } else if (event->sending) {
        struct lambda__sent sent = {0};
        if (locked) {
            note_oldest(event);
            slot_release_early(host, run);
            pthread_mutex_unlock(&host->lock);
        }
        outcome = lambda__send(host, event, &sent);
        run->ended_ns = 0;
        pthread_mutex_lock(&host->lock);
        locked = true;
        note_sent(event, &sent);
        status = sent.status;
    }
    if (!locked)
        pthread_mutex_lock(&host->lock);
    slot_release(run);
    settle(host, run, outcome, status);
    lambda__unsent_release(feed);
    bool room = lambda__feed_room(feed);
    uint64_t tag = feed->tag;
    lambda__feed_settle(feed);
    if (room) {
        pthread_mutex_unlock(&host->lock);
        lambda__room_tell(host, room, tag);
        pthread_mutex_lock(&host->lock);
    }
}
