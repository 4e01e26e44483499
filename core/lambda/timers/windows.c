/* Event-time windows. A window holds nothing: it is a timer that its key's first version in it sets, and its handler
 * reads the versions from the store. */
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "core/lambda/results/earlier__.h"
#include "core/lambda/results/joined__.h"
#include "core/lambda/run/run__.h"
#include "core/lambda/timers/seen_windows__.h"
#include "core/lambda/timers/upstream__.h"
#include "protocol/event_time/backdated.h"
#include "protocol/event_time/corrections.h"
#include "protocol/lambda/window.h"

#define SLOTS_MAX        65536u
#define BACKFILL_WAIT_NS (10 * NS_PER_S)

struct search {
    uint64_t found; /* an event time; 0: none */
    uint64_t version;
    bool deletions;
};

static bool take_live(void *arg, const struct lambda_object *object)
{
    struct search *self = arg;
    self->deletions |= object->deleted;
    self->found = object->deleted ? 0 : object->object_time;
    self->version = object->version;
    return object->deleted;
}

static bool take_first(void *arg, const struct lambda_object *object)
{
    (void)take_live(arg, object);
    return false;
}

/* The highest or lowest event time within [from, to] of the event's key, as known at `at`; 0: there is none. Late
 * versions and deletions do not count. */
static int extreme(struct sluice_context *context, uint64_t at, uint64_t from, uint64_t to, bool highest,
                   struct search *out)
{
    struct lambda_call call = context->call;
    struct search search = {0};
    struct lambda_query query = {.kind = LAMBDA_QUERY_RANGE,
                                 .key = context->event->object.key,
                                 .from = from,
                                 .to = to,
                                 .limit = 1,
                                 .by_object_time = true,
                                 .descending = highest};
    call.at = at;
    call.cut_origin = 0;
    int result = lambda__timed_query(context, &call, &query, take_first, &search);
    query.limit = 0;
    if (result == 0 && search.deletions)
        result = lambda__timed_query(context, &call, &query, take_live, &search);
    *out = search;
    return result;
}

/* `*out` is 0 if the pool of the event's key has no lateness. */
static int lateness_of(struct sluice_context *context, uint64_t *out)
{
    const struct lambda_env *env = &context->host->options.env;
    if (!lambda__env_enter(context->host))
        return SLUICE_LAMBDA_UNAVAILABLE;
    enum sluice_status status = env->lateness(env->arg, context->event->object.key, out);
    lambda__env_leave(context->host);
    return lambda__code_of(status);
}

static int require_lateness(struct sluice_context *context, uint64_t *out)
{
    int result = lateness_of(context, out);
    if (result != 0 || *out != 0)
        return result;
    (void)snprintf(context->error, sizeof(context->error),
                   "a window of %.1024s can never close, because its pool has no lateness; set one with `sluice pool "
                   "set POOL --lateness DURATION`, where POOL is / for a key in the root pool",
                   context->event->object.key);
    return SLUICE_LAMBDA_INVALID;
}

static uint64_t closing_time(const struct lambda__timer *timer, uint64_t lateness)
{
    uint64_t end = timer->head.since + timer->timed.span;
    return end > INT64_MAX || lateness > INT64_MAX - end ? INT64_MAX : end + lateness;
}

static bool has_sources(struct sluice_context *context)
{
    const struct lambda_env *env = &context->host->options.env;
    struct lambda_timing timing;
    if (env->timing == NULL || !lambda__env_enter(context->host))
        return false;
    const enum sluice_status status = env->timing(env->arg, context->event->object.key, &timing);
    lambda__env_leave(context->host);
    return status == SLUICE_OK && timing.has_sources;
}

static uint64_t first_start(const struct lambda__timed *timed, uint64_t time)
{
    return window_first((struct window){timed->span, timed->step}, time);
}

/* Of the windows that contain the event, those from `*first` to `*last` contain no earlier version. */
static int new_windows(struct sluice_context *context, const struct lambda__timed *timed, uint64_t *first,
                       uint64_t *last, bool *any)
{
    const struct sluice_lambda_object *event = &context->event->object;
    const uint64_t time = event->object_time_ns;
    struct search before, after, own;
    *any = false;
    *first = first_start(timed, time);
    *last = time - time % timed->step;
    if (atomic_load(&context->host->delivery.level) >= RUN_REVISIONS_LEVEL &&
        seen_windows_add(context, (struct window){timed->span, timed->step}))
        return 0;
    int result = extreme(context, event->time_ns - 1, *first, time, true, &before);
    if (result != 0 || (before.found != 0 && before.found >= *last))
        return result;
    if (before.found != 0)
        *first = before.found - before.found % timed->step + timed->step;
    result = extreme(context, event->time_ns - 1, time + 1, *last + timed->span - 1, false, &after);
    if (result != 0 || (after.found != 0 && after.found < *first + timed->span))
        return result;
    if (after.found != 0)
        *last = first_start(timed, after.found) - timed->step;
    result = extreme(context, event->time_ns, time, time, true, &own);
    *any = own.found != 0; /* otherwise the event is late */
    return result;
}

/* A window whose readings were all taken back looks new, but it may have run. It leaves `*first` to `*last`, and the
 * marks then make it run again. */
static int skip_emptied(struct sluice_context *context, const struct lambda__timed *timed, uint64_t *first,
                        uint64_t *last, uint32_t *marks)
{
    const struct sluice_lambda_object *event = &context->event->object;
    struct earlier found = {.context = context, .key = event->key};
    if (context->host->options.env.authors == NULL || atomic_load(&context->host->delivery.level) < RUN_REVISIONS_LEVEL)
        return 0;
    const enum sluice_status status = earlier__list(
        &found, (struct query_authors){.from = MAX(*first, WITHDRAWAL_TIME + 1), .to = *last + timed->span - 1},
        SIZE_MAX);
    const struct earlier_event *all = (const void *)found.events.data;
    for (size_t i = 0; i < found.events.size / sizeof(*all) && *first <= *last; i++) {
        const uint64_t time = all[i].event_time;
        if (!all[i].is_hidden || all[i].version >= event->version)
            continue;
        *marks |= RUN_ORIGIN_REPLACES;
        if (time <= event->object_time_ns || first_start(timed, time) <= *first)
            *first = time - time % timed->step + timed->step;
        else
            *last = MIN(*last, first_start(timed, time) - timed->step);
    }
    bytes_free(&found.events);
    return lambda__code_of(status);
}

/* A backfill skips superseded versions, so the first version of a window may not run. Its event therefore opens the
 * windows in which it has the lowest event time, as the history was at `known`. */
static int old_windows(struct sluice_context *context, const struct lambda__timed *timed, uint64_t known,
                       uint64_t *first, uint64_t *last, bool *any)
{
    const struct sluice_lambda_object *event = &context->event->object;
    const uint64_t time = event->object_time_ns;
    struct search before = {0}, own;
    *any = false;
    *first = first_start(timed, time);
    *last = time - time % timed->step;
    int result = time > MAX(*first, 1) ? extreme(context, known, *first, time - 1, true, &before) : 0;
    if (result != 0 || (before.found != 0 && before.found >= *last))
        return result;
    if (before.found != 0)
        *first = before.found - before.found % timed->step + timed->step;
    result = extreme(context, known, time, time, false, &own);
    *any = own.found != 0 && own.version == event->version;
    return result;
}

/* The commit timestamp up to which the event's backfill has applied corrections; 0: it belongs to none. */
static uint64_t backfill_known(const struct sluice_context *context, const struct run_origin *origin)
{
    const struct lambda *lambda = context->lambda;
    const uint64_t time = context->event->object.time_ns;
    if ((run_origin_marks(origin) & RUN_ORIGIN_RECOMPUTES) != 0)
        return MAX(MAX(clock_realtime_ns(), time), joined__again_at(context->run->event));
    const bool is_old = lambda->from_ns != 0 && time >= lambda->from_ns && time <= lambda->registered_ns;
    return is_old ? lambda->registered_ns : 0;
}

static uint32_t slot_of(const struct lambda__timed *timed, uint64_t start, uint64_t lateness)
{
    const uint64_t open = timed->span / timed->step + lateness / timed->step + 8;
    return (uint32_t)(start / timed->step % MIN(open, SLOTS_MAX) + 1);
}

/* A window that has run does so again if the event changes it. `opened` has the starts of those that it opens. */
static int reopen(struct sluice_context *context, struct lambda__timer timer, uint64_t time, uint32_t marks,
                  struct withdrawn_range opened)
{
    const struct sluice_lambda_object *event = &context->event->object;
    const uint64_t first = first_start(&timer.timed, time);
    const bool is_late = (marks & (RUN_ORIGIN_AMENDS | RUN_ORIGIN_REPLACES)) != 0;
    uint64_t lateness = 0;
    if ((!is_late && event->time_ns < first + timer.timed.span) ||
        atomic_load(&context->host->delivery.level) < RUN_REVISIONS_LEVEL)
        return 0;
    int result = lateness_of(context, &lateness);
    timer.head.origin.cycle_hops = RUN_ORIGIN_BACKGROUND | RUN_ORIGIN_AMENDS | RUN_ORIGIN_REPLACES;
    timer.head.due = event->time_ns + LAMBDA__GATHER_NS;
    for (uint64_t start = first; result >= 0 && lateness != 0 && start <= time; start += timer.timed.step) {
        timer.head.since = start;
        timer.head.slot = slot_of(&timer.timed, start, lateness);
        if (withdrawn_range_has(opened, start) || (!is_late && event->time_ns < closing_time(&timer, lateness)) ||
            (result = lambda__timer_postpone(context, &timer)) != 0)
            continue;
        if (context->lambda->options.limits.network != 0)
            lambda__outdated(context->lambda->slot, LAMBDA__WITHHELD_REVISIONS);
        else
            result = lambda__timer_arm(context, &timer);
    }
    return MIN(result, 0);
}

int lambda__windows_reopen(struct sluice_context *context, uint64_t time)
{
    const struct lambda *lambda = context->lambda;
    const char *key = context->event->object.key;
    struct lambda__timer timer;
    int result = 0;
    for (const struct lambda__watch *watch = lambda->wanted; watch < lambda->wanted + lambda->wanted_count; watch++)
        if (result == 0 && watch->kind == MAP_WATCH_TIMED && lambda__timer_init(&timer, watch->text, key) &&
            timer.timed.kind == LAMBDA__WINDOW && pattern_match(watch[-1].pattern, key, strlen(key)))
            result = reopen(context, timer, time, RUN_ORIGIN_REPLACES, (struct withdrawn_range){1, 0});
    return result;
}

enum lambda__begun lambda__windows_open(struct sluice_context *context, size_t index, const struct run_origin *origin)
{
    const struct lambda__watch *watch = &context->lambda->wanted[index];
    const struct sluice_lambda_object *event = &context->event->object;
    const char *labels = context->event->labels;
    struct lambda__timer timer;
    uint64_t first = 0, last = 0, lateness = 0;
    bool any = false;
    if (event->deleted || event->object_time_ns == 0 || event->object_time_ns > INT64_MAX ||
        !pattern_match(watch[-1].pattern, event->key, strlen(event->key)) ||
        !lambda__timer_init(&timer, watch->text, event->key))
        return LAMBDA__CALL;
    const uint64_t known = backfill_known(context, origin);
    const uint32_t marks = run_origin_marks(origin);
    uint32_t reopening = marks;
    const bool recomputes = (marks & RUN_ORIGIN_RECOMPUTES) != 0;
    int result = event->version == 0                      ? SLUICE_LAMBDA_INVALID
                 : labels_retract(labels, strlen(labels)) ? 0
                 : known != 0 ? old_windows(context, &timer.timed, known, &first, &last, &any)
                              : new_windows(context, &timer.timed, &first, &last, &any);
    if (result == 0 && known == 0 && any)
        result = skip_emptied(context, &timer.timed, &first, &last, &reopening);
    any = any && first <= last;
    if (result == 0 && known == 0)
        result = reopen(context, timer, event->object_time_ns, reopening,
                        any ? (struct withdrawn_range){first, last} : (struct withdrawn_range){1, 0});
    /* A window that was empty has no earlier result to replace. */
    timer.head.origin.cycle_hops = recomputes ? marks : marks & ~RUN_ORIGIN_REPLACES;
    if (result != 0)
        return lambda__timed_fail(context, "opening a window", result);
    if (!any)
        return LAMBDA__CALL;
    result = require_lateness(context, &lateness);
    /* Results without an event time are never late, so their windows need not wait. */
    if (result == 0 && origin->hops > 0 && event->object_time_ns != event->time_ns)
        result = upstream__trace(context, timer.upstream);
    const bool follows_sources = result == 0 && has_sources(context);
    const bool amends = !recomputes && (marks & RUN_ORIGIN_AMENDS) != 0;
    /* A sensor that is behind may send the window's other readings just as late as this one. Unlike an import, it gives
     * a backdated reading no coverage. */
    const bool is_delayed = origin->hops == 0 && known == 0 && labels_coverage(labels, strlen(labels)).end == 0;
    const bool is_behind = (marks & ~(is_delayed ? RUN_ORIGIN_BACKGROUND : 0)) == RUN_ORIGIN_AMENDS &&
                           event->time_ns > event->object_time_ns;
    const uint64_t margin = MIN(lateness, BACKFILL_WAIT_NS);
    if (is_behind)
        timer.head.origin.cycle_hops |= RUN_ORIGIN_DATED;
    for (uint64_t start = first; result == 0 && start <= last; start += timer.timed.step) {
        timer.head.since = start;
        timer.head.due = closing_time(&timer, lateness);
        /* An import has opened a window of the past, whose other versions are about to follow. The sources say nothing
         * about those, so the window waits for them only afterwards. */
        if ((amends && follows_sources) ||
            ((amends || (origin->hops == 0 && !recomputes)) && timer.head.due < event->time_ns))
            timer.head.due = event->time_ns + BACKFILL_WAIT_NS;
        else if (follows_sources)
            timer.head.due = closing_time(&timer, 0);
        if (is_behind)
            timer.head.due = MAX(timer.head.due, closing_time(&timer, event->time_ns - event->object_time_ns + margin));
        timer.head.slot = slot_of(&timer.timed, start, lateness);
        result = (recomputes ? lambda__timer_rearm : lambda__timer_arm)(context, &timer);
    }
    return result == 0 ? LAMBDA__CALL : lambda__timed_fail(context, "opening a window", result);
}

/* Have all of its versions been withdrawn since it was opened? After an error, the handler decides. */
static bool is_emptied(struct sluice_context *context, const struct lambda__timer *timer)
{
    struct search any;
    return extreme(context, context->call.at, timer->head.since, timer->head.since + timer->timed.span - 1, false,
                   &any) == 0 &&
           any.found == 0;
}

/* The pool's lateness may have been raised since the window was opened, or the window has waited only for an import. */
enum lambda__begun lambda__window_close(struct sluice_context *context, const struct lambda__timer *timer)
{
    struct lambda__timer later = *timer;
    uint64_t lateness;
    int result = require_lateness(context, &lateness);
    if (result != 0)
        return lambda__timed_fail(context, "closing a window", result);
    later.head.due = closing_time(timer, lateness);
    later.head.fired = 0;
    if (later.head.due <= context->call.at || lambda__window_awaits_sources(timer))
        return is_emptied(context, timer) ? LAMBDA__SKIP : LAMBDA__CALL;
    if (has_sources(context))
        later.head.due = closing_time(timer, 0);
    context->timer_waits = true;
    result = lambda__timer_arm(context, &later);
    return result == 0 ? LAMBDA__SKIP : lambda__timed_fail(context, "extending a window", result);
}
