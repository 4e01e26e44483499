/* A worker does the job that the engine has given it: usually it calls the callbacks of an event. */
#include <jansson.h>
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "core/lambda/effects/effects__.h"
#include "core/lambda/effects/totals__.h"
#include "core/lambda/process/process__.h"
#include "core/lambda/remote/nodes__.h"
#include "core/lambda/resources/resources__.h"
#include "core/lambda/results/joined__.h"
#include "core/lambda/results/revision__.h"
#include "core/lambda/results/withdrawal__.h"
#include "core/lambda/run/crash__.h"
#include "core/lambda/run/evidence__.h"
#include "core/lambda/run/large__.h"
#include "core/lambda/run/members__.h"
#include "core/lambda/run/origin__.h"
#include "core/lambda/run/parked__.h"
#include "core/lambda/run/permit__.h"
#include "core/lambda/run/resumed__.h"
#include "core/lambda/run/values__.h"
#include "core/lambda/timers/timed__.h"
#include "core/lambda/workers/workers__.h"
#include "protocol/event_time/late.h"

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

static void batch_open(struct lambda__batch *self, struct sluice_event *view, struct sluice_context *context)
{
    for (uint32_t i = 0; !self->is_wide && view->run_traceparent != NULL && i < self->count; i++)
        if (self->members[i].view.traceparent != NULL)
            self->members[i].view.run_traceparent = view->run_traceparent;
    for (uint32_t i = 0; i < self->count; i++) {
        const struct sluice_lambda_object *object = &self->members[i].view.object;
        (void)lambda__value_note(context, self->members[i].owner, object->value, object->size);
    }
    const struct lambda__member *last = &self->members[self->count - 1];
    *view = last->view;
    context->event_value = last->owner;
    context->call.at = view->object.time_ns;
    context->batch = self;
    context->events = self->events;
    context->event_count = self->count;
    lambda__member_select(context, BATCH_WHOLE);
}

/* All watches that match run as one. On success, context->outbox has the effects. */
static bool call(struct lambda_host *host, struct lambda__run *run, struct lambda__process *process,
                 struct revision *revision, struct sluice_context *context)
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
    context->reloads_state = run->reloads_state;
    lambda__reads_clear(&context->reads);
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
    context->allows_partial = false;
    context->large = NULL;
    context->batch = NULL;
    context->event_count = 0;
    context->member = context->callback_member = event->lambda->options.batch > 1 ? BATCH_WHOLE : 0;
    context->reads_only = event->lambda->placement == LAMBDA_ALL;
    context->permissions = event->lambda->permissions;
    context->deny_write = NULL;
    context->refused = false;
    context->error[0] = '\0';
    context->repeats = context->timer_waits = false;
    context->list.all = NULL;
    context->no_room = SLUICE_OK;
    if (!value_load(context, event, &view.object))
        return false;
    const enum sluice_status resumed = event->replays ? lambda__resumed_outbox(context, event) : SLUICE_NOT_FOUND;
    if (resumed != SLUICE_NOT_FOUND) {
        run->ended_ns = clock_monotonic_ns();
        return resumed == SLUICE_OK;
    }
    if (event->withdraws) {
        const bool is_done = withdrawal__run(context, event, &view);
        lambda__evidence_open(context, event, false);
        run->ended_ns = clock_monotonic_ns();
        return is_done;
    }
    struct lambda__timer fired;
    const struct lambda__timer *timer =
        (event->timer || event->replays) && lambda__timer_open(context, event, &fired, &view) ? &fired : NULL;
    if (event->replays && timer == NULL && lambda__retry_superseded(context, event)) {
        run->ended_ns = clock_monotonic_ns();
        return true;
    }
    if (event->replays && timer == NULL && !lambda__replay_open(context, event, &view))
        return false;
    lambda__evidence_reset(context); /* a replay has read its event */
    lambda__origin_cut(&context->call, event);
    if ((event->replays || lambda__event_trace(event) != NULL) && !lambda__trace_begin(context, event, &view))
        return false;
    view.arrived = run->arrived && timer == NULL;
    if (run->batch != NULL)
        batch_open(run->batch, &view, context);
    if (lambda__joins(event->lambda))
        lambda__member_join(context);
    if (context->permissions != NULL && !lambda__permit_events(context))
        return false;
    const bool may_have_run = (event->origin.cycle_hops & RUN_ORIGIN_MARKS) != 0 || event->replays;
    if (may_have_run && !revision__begin(revision, context, event, timer))
        return false;
    if (may_have_run)
        joined__begin(context, event);
    const bool timed = (event->lambda->timed != 0 || event->timer || timer != NULL) && !joined__is_repeat(event);
    /* A delete may have been parked while the lambda still asked for deletes. */
    const bool unwanted = event->replays && view.object.deleted && event->lambda->options.deletes == 0;
    enum lambda__begun begun = unwanted ? LAMBDA__SKIP
                               : timed  ? lambda__timed_begin(context, event, timer, &view)
                                        : LAMBDA__CALL;
    if ((event->lost || revision->skips) && begun == LAMBDA__CALL) /* lambda__outbox_finish parks a lost one */
        begun = LAMBDA__SKIP;
    run->called = begun == LAMBDA__CALL;
    if (begun == LAMBDA__FAIL || (begun == LAMBDA__CALL && !call_where(event->lambda, process, context)) ||
        (timed && !lambda__timed_end(context, event, timer)) ||
        (context->outbox.first != NULL && !lambda__values_seal(context)))
        return false;
    if (may_have_run && !revision__called(revision, context, timer))
        return false;
    if (atomic_load(&host->delivery.level) >= COUNTS_LATE_LEVEL)
        lambda__members_date(context);
    if (!context->repeats && !lambda__totals_protect(context))
        return false;
    lambda__evidence_open(context, event, revision->kind > REVISION_AGAIN);
    run->ended_ns = clock_monotonic_ns();
    uint64_t took = run->ended_ns - run->started_ns;
    if (took <= timeout_ns)
        return true;
    snprintf(context->error, sizeof(context->error), "it took %.3f s; the deadline is %.3f s",
             (double)took / (double)NS_PER_S, (double)timeout_ns / (double)NS_PER_S);
    return false;
}

/* NULL: context->error says why there is none. */
static struct lambda__process *process_take(struct lambda_host *host, struct lambda__run *run,
                                            struct sluice_context *context)
{
    struct lambda__process *process =
        lambda__process_take(run->event->lambda, run->lane, &run->feed->stopped, context->error);
    if (process == NULL)
        return NULL;
    pthread_mutex_lock(&host->lock);
    if (process->serial == 0)
        process->serial = ++host->delivery.serials;
    lambda__arrived_mark(run, process->serial);
    pthread_mutex_unlock(&host->lock);
    run->started_ns = clock_monotonic_ns(); /* a new process takes a while to start */
    return process;
}

static enum lambda__outcome outcome_of_failure(const struct lambda__run *run, const struct sluice_context *context)
{
    /* A leader that has asked a selected node would ask again at once. */
    if (!run->crashed && context->no_room != SLUICE_OK && !(run->feed->guest != NULL && run->event->lambda->selects))
        return OUTCOME_BEHIND;
    return context->repeats && !run->crashed ? OUTCOME_CONFLICT : OUTCOME_FAILED;
}

static bool has_memory(struct sluice_context *context, bool has)
{
    if (!has)
        (void)snprintf(context->error, sizeof(context->error), "no memory for its effects");
    return has;
}

static enum lambda__outcome run_callbacks(struct lambda_host *host, struct lambda__run *run,
                                          struct sluice_context *context)
{
    const struct lambda__event *event = run->event;
    struct lambda *lambda = event->lambda;
    struct lambda__process *process = NULL;
    if (lambda->isolated && !event->lost && !event->resends && !event->withdraws &&
        (process = process_take(host, run, context)) == NULL)
        return atomic_load(&run->feed->stopped) ? OUTCOME_DISCARD : OUTCOME_NOWHERE;
    struct lambda__evidence evidence;
    context->evidence = &evidence;
    lambda__evidence_reset(context);
    struct revision revision = {0};
    context->followed = NULL;
    bool good = call(host, run, process, &revision, context) && !context->repeats;
    if (context->resource_count > 0 || process != NULL)
        lambda__resources_release(context, process);
    const bool interrupted = process != NULL && process->interrupted;
    const bool waited = context->no_room != SLUICE_OK && (process == NULL || process->late); /* not its own slowness */
    run->crashed = process != NULL && !lambda__process_rest(lambda, process) && !interrupted && !waited;
    run->status = context->no_room;
    good = good && has_memory(context, lambda__evidence_seal(context)) &&
           (event->lost || revision__finish(&revision, context)) &&
           has_memory(context, lambda__outbox_finish(event, &context->outbox));
    revision__deinit(&revision);
    json_decref(context->followed);
    context->evidence = NULL;
    const struct lambda__arena effects = context->outbox.arena;
    if (good)
        context->outbox.arena = (struct lambda__arena){0};
    lambda__context_free(context);
    if (good)
        context->outbox.arena = effects;
    if (!interrupted)
        return good ? OUTCOME_DONE : outcome_of_failure(run, context);
    lambda__print(lambda->slot,
                  "run on %s was interrupted, because the shard's leader changed or the lambda was stopped",
                  lambda__event_label(event).text);
    return OUTCOME_DISCARD;
}

void lambda__run_work(struct lambda_host *host, struct lambda__run *run)
{
    struct sluice_context context;
    if (run->job == LAMBDA__JOB_ASK) {
        lambda__ask(host, run);
        return;
    }
    context.outbox.arena = (struct lambda__arena){0};
    run->ended_ns = 0;
    run->outbox = &context.outbox;
    run->error = context.error;
    if (run->job == LAMBDA__JOB_CALL) {
        run->outcome = run_callbacks(host, run, &context);
    } else {
        memset(&context.outbox, 0, sizeof(context.outbox));
        run->outcome = lambda__park(run->event, run->event->park_reason, run->outbox) ? OUTCOME_DONE : OUTCOME_NOWHERE;
        run->error = "no memory to park it";
    }
    pthread_mutex_lock(&host->lock);
    if (run->outcome == OUTCOME_DONE && (context.outbox.first != NULL || context.outbox.states != NULL))
        lambda__outbox_locate(host, run->outbox);
    lambda__step(host, &(struct delivery_input){.fact = DELIVERY_RAN, .now_ns = run->ended_ns, .run = run});
    if (run->batch != NULL)
        lambda__batch_unref(run->batch);
    lambda__arena_free(&context.outbox.arena); /* unless the engine has taken it */
}
