/* How the answer of a fan-in follows its inputs. They are superseded at any time, and the runs for different inputs
 * overtake each other. Each such event therefore sets a timer for the answer that it has changed. Once the first answer
 * is given, that timer answers again, or takes the answer back, so that all answers follow each other.
 *
 * An answer of on_all belongs to an origin. One of on_results belongs to a list and to its revisions under the same
 * origin, so its timer also has the key and the version of the first of those. */
#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "core/lambda/results/earlier__.h"
#include "core/lambda/timers/fan_in__.h"
#include "protocol/event_time/corrections.h"

/* The input's version, and then those whose place it has taken. */
struct lineage {
    const struct earlier_event *all;
    size_t count;
};

static int lineage_read(struct sluice_context *context, const struct fan_in__input *input, struct lineage *out)
{
    struct earlier trace = {.context = context, .key = input->key, .from = input->event_time};
    const bool follows = context->host->options.env.authors != nullptr &&
                         atomic_load(&context->host->delivery.level) >= RUN_REVISIONS_LEVEL;
    const int result = follows ? lambda__code_of(earlier__trace(&trace, input->version)) : 0;
    void *all = result == 0 && trace.events.size > 0 ? lambda__arena_take(&context->arena, trace.events.size) : nullptr;
    *out = all == nullptr ? (struct lineage){}
                          : (struct lineage){memcpy(all, trace.events.data, trace.events.size),
                                             trace.events.size / sizeof(*out->all)};
    const bool lacks_memory = all == nullptr && trace.events.size > 0;
    bytes_free(&trace.events);
    return result ?: lacks_memory ? SLUICE_LAMBDA_MEMORY : 0;
}

static bool is_hidden(const struct lineage *self)
{
    return self->count > 0 && self->all->is_hidden;
}

int fan_in__is_superseded(struct sluice_context *context, const struct fan_in__input *input, bool *out, bool *is_over)
{
    struct lineage lineage;
    const int result = lineage_read(context, input, &lineage);
    *out = is_hidden(&lineage);
    *is_over |= *out && lineage.all->successor_origin != lineage.all->origin.id;
    return result;
}

/* Scans leave retractions out. */
static uint64_t first_version(const struct lineage *self, const struct earlier_event *of)
{
    uint64_t first = self->all->version;
    for (const struct earlier_event *each = self->all; each < self->all + self->count; each++)
        first = each->origin.id == of->origin.id && !each->is_retraction ? MIN(first, each->version) : first;
    return first;
}

int fan_in__first_version(struct sluice_context *context, const struct fan_in__input *input, uint64_t *out)
{
    struct lineage lineage;
    const int result = lineage_read(context, input, &lineage);
    *out = lineage.count > 0 ? first_version(&lineage, lineage.all) : input->version;
    return result;
}

/* --- Setting the timer --- */

/* The runs of several inputs can commit in any order, so the due time counts from now. */
int fan_in__revise(struct sluice_context *context, struct lambda__timer timer, const struct run_origin *origin,
                   uint64_t since)
{
    if (context->lambda->options.limits.network != 0) {
        if (origin->id == timer.head.origin.id)
            lambda__outdated(context->feed->slot, LAMBDA__WITHHELD_REVISIONS);
        return 0;
    }
    timer.head.since = since;
    timer.head.origin = *origin;
    timer.head.origin.cycle_hops =
        run_origin_cycle_hops(origin) | RUN_ORIGIN_BACKGROUND | RUN_ORIGIN_AMENDS | RUN_ORIGIN_REPLACES;
    timer.head.due = MAX(clock_realtime_ns(), context->event->object.time_ns) + LAMBDA__GATHER_NS;
    timer.head.fired = 0;
    timer.head.slot = (uint32_t)(FAN_IN__SLOTS + lambda__mix(origin->id) % FAN_IN__SLOTS + 1);
    return lambda__timer_rearm(context, &timer);
}

/* For the answer that has the version `each` of the input. */
static int revise_at(struct sluice_context *context, struct lambda__timer timer, const struct fan_in__input *input,
                     const struct lineage *lineage, const struct earlier_event *each)
{
    if (!timer.timed.listed)
        return fan_in__revise(context, timer, &each->origin, LAMBDA__ANSWERS_AGAIN);
    timer.head.key_size = (uint16_t)snprintf(timer.key, sizeof(timer.key), "%s", input->key);
    return fan_in__revise(context, timer, &each->origin, first_version(lineage, each));
}

/* For the answers whose input this one has superseded. If its own origin is among them, only that timer answers. */
static int revise_earlier(struct sluice_context *context, const struct lambda__timer *timer,
                          const struct fan_in__input *input, const struct lineage *lineage)
{
    int result = 0;
    for (size_t i = 1; result == 0 && i < lineage->count; i++) {
        const struct earlier_event *each = &lineage->all[i];
        const bool is_own = each->origin.id == timer->head.origin.id;
        if (each->successor != input->version || (each->is_retraction && !is_own) ||
            context->outbox.state_count > RUN_CHECKS_MAX / 2)
            continue;
        context->timer_waits |= is_own;
        result = revise_at(context, *timer, input, lineage, each);
    }
    return result;
}

int fan_in__list_revised(struct sluice_context *context, const struct lambda__timer *timer,
                         const struct fan_in__input *list)
{
    struct lineage lineage;
    const int result = lineage_read(context, list, &lineage);
    return result != 0 || lineage.count == 0 ? result : revise_at(context, *timer, list, &lineage, lineage.all);
}

int fan_in__input_supersedes(struct sluice_context *context, const struct lambda__watch *prefixes,
                             const struct lambda__timer *timer)
{
    const struct sluice_event *view = context->event;
    const struct fan_in__input input = {
        .key = view->object.key, .version = view->object.version, .event_time = view->object.object_time_ns};
    struct lineage lineage;
    if (timer->timed.listed && !pattern_match(prefixes[0].pattern, input.key, strlen(input.key))) {
        const bool is_of_origin = labels_target(view->labels, strlen(view->labels)) > timer->head.origin.time;
        return is_of_origin ? fan_in__result_revised(context, prefixes, timer, input.key) : 0;
    }
    return lineage_read(context, &input, &lineage) ?: revise_earlier(context, timer, &input, &lineage);
}

/* --- Answering --- */

/* Tells the run whose answer it gives or takes back. That has the list's event time, whichever event ends the list. */
static void name_list(struct sluice_context *context, const struct lambda__watch *prefixes,
                      const struct fan_in__input *list, struct sluice_event *view)
{
    context->list = (struct lambda__list){prefixes[0].pattern, list->key, list->version};
    view->object.object_time_ns = list->event_time;
}

/* The run of a revision that was committed before the list has not seen the list. */
static int has_revised_result(struct sluice_context *context, const struct fan_in__inputs *inputs, bool *out)
{
    int result = 0;
    for (uint32_t i = 1; result == 0 && !*out && i < inputs->count; i++)
        if (inputs->each[i].is_followed)
            result = fan_in__is_superseded(context, &inputs->each[i], out, &(bool){false});
    return result;
}

int fan_in__list_ends(struct sluice_context *context, const struct lambda__watch *prefixes,
                      const struct lambda__timer *timer, const struct fan_in__inputs *inputs, struct sluice_event *view)
{
    struct lineage lineage;
    bool is_revised = false;
    int result =
        lineage_read(context, inputs->first, &lineage) ?: revise_earlier(context, timer, inputs->first, &lineage);
    const bool gets_successor = context->lambda->options.limits.network == 0 || view->timer != nullptr;
    if (result != 0 || context->timer_waits || (is_hidden(&lineage) && gets_successor))
        return result;
    result = has_revised_result(context, inputs, &is_revised);
    if (result == 0 && is_revised && lineage.count > 0)
        result = revise_at(context, *timer, inputs->first, &lineage, lineage.all);
    name_list(context, prefixes, inputs->first, view);
    return result ?: fan_in__inputs_load(context, inputs, view);
}

/* Is an event of that commit timestamp, or an earlier one, unfinished? An answer at a key that the map lacks cannot be
 * found yet, which counts as the same. */
static int is_behind(struct sluice_context *context, uint64_t time, bool *out)
{
    const struct lambda_env *env = &context->host->options.env;
    struct lambda_progress progress;
    if (!lambda__env_enter(context->host))
        return SLUICE_LAMBDA_UNAVAILABLE;
    const enum sluice_status status = env->progress(env->arg, &context->call, context->lambda->slot->name, &progress);
    lambda__env_leave(context->host);
    pthread_mutex_lock(&context->host->lock);
    const uint64_t map_epoch = context->host->map_epoch;
    pthread_mutex_unlock(&context->host->lock);
    *out = status == SLUICE_OK && (progress.outputs_epoch > map_epoch || progress.oldest <= time);
    return lambda__code_of(status);
}

/* May an input or the timeout still give the first answer? */
static int is_unanswered(struct sluice_context *context, const struct fan_in__inputs *inputs,
                         struct lambda__timer timeout, bool *out)
{
    const struct fan_in__input *last = fan_in__completed_by(inputs);
    int result = fan_in__find_timeout(context, inputs, &timeout);
    const bool was_in_time = last != nullptr && last->time <= timeout.head.due; /* its timeout may still be set */
    result = result ?: is_behind(context, was_in_time ? last->time : timeout.head.due, out);
    return result != 0 || *out || was_in_time ? result : lambda__timer_is_set(context, timeout, out);
}

/* While an origin that is over has some inputs left, its answer waits for the revision. */
int fan_in__answer_again(struct sluice_context *context, const struct lambda__watch *prefixes,
                         const struct lambda__timer *timer, struct sluice_event *view)
{
    struct fan_in__inputs first = {}, counting = {};
    bool waits = false;
    int result = timer->timed.listed ? fan_in__list_again(context, prefixes, timer, &first, &counting)
                                     : fan_in__prefixes_read(context, prefixes, timer, false, &first)
                                           ?: fan_in__prefixes_read(context, prefixes, timer, true, &counting);
    context->timer_waits = first.first == nullptr || (counting.is_over && counting.first != nullptr);
    if (result != 0 || context->timer_waits)
        return result;
    if (timer->timed.listed && counting.first == nullptr) /* only runs that have begun can still answer */
        result = is_behind(context, timer->head.due - LAMBDA__GATHER_NS, &waits);
    else if (!counting.is_over || fan_in__completed_by(&first) != nullptr)
        result = is_unanswered(context, &first, *timer, &waits);
    if (timer->timed.listed)
        name_list(context, prefixes, first.first, view);
    if (result != 0 || !waits)
        return result != 0 || counting.first == nullptr ? result : fan_in__inputs_load(context, &counting, view);
    struct lambda__timer later = *timer;
    const uint64_t now = MAX(clock_realtime_ns(), timer->head.due), waited = now - MIN(now, first.first->time);
    later.head.due = now + MAX(LAMBDA__GATHER_NS, MIN(waited / 2, timer->timed.span / 16));
    later.head.fired = 0;
    context->timer_waits = true;
    return lambda__timer_arm(context, &later);
}
