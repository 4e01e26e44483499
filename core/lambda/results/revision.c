#include <string.h>

#include "core/lambda/results/compare__.h"
#include "core/lambda/results/joined__.h"
#include "core/lambda/results/revision__.h"
#include "core/lambda/run/evidence__.h"
#include "protocol/event_time/corrections.h"

static bool has_label(const struct sluice_event *view, const char *name)
{
    return labels_have(view->labels, strlen(view->labels), name);
}

static bool finds_results(const struct sluice_context *context)
{
    return context->host->options.env.authors != nullptr && !context->reads_only &&
           atomic_load(&context->host->delivery.level) >= RUN_REVISIONS_LEVEL;
}

/* --- Before the run --- */

static bool knows_answer(const struct sluice_context *context, const struct lambda__event *event,
                         const struct lambda__timer *timer, bool is_retraction)
{
    return timer != nullptr ? lambda__event_revises(event) : is_retraction || context->batch == nullptr;
}

static enum revision_kind kind_of(const struct sluice_context *context, const struct lambda__event *event,
                                  const struct lambda__timer *timer, bool is_retraction)
{
    const struct sluice_event *view = context->event;
    const uint32_t marks = run_origin_marks(&event->origin);
    const bool is_fan_in = (context->lambda->timed & LAMBDA__FAN_IN) != 0;
    if ((is_fan_in && !knows_answer(context, event, timer, is_retraction)) ||
        (timer != nullptr ? !is_fan_in && timer->timed.kind != LAMBDA__WINDOW : view->object.version == 0))
        return REVISION_NONE;
    if (timer != nullptr && is_fan_in && !lambda__answers_again(timer))
        return REVISION_CORRECTION;
    if (timer != nullptr)
        return lambda__event_revises(event)   ? REVISION_REVISED
               : event->replays || marks != 0 ? REVISION_AGAIN
                                              : REVISION_NONE;
    if (joined__is_repeat(event))
        return REVISION_REPEAT;
    if (lambda__event_revises(event))
        return has_label(view, REINSTATED_LABEL)                        ? REVISION_REINSTATED
               : labels_target(view->labels, strlen(view->labels)) != 0 ? REVISION_REVISED
                                                                        : REVISION_CORRECTION;
    const bool is_again = (marks & RUN_ORIGIN_RECOMPUTES) != 0 || joined__again_at(event) != 0;
    return is_again && !lambda__event_resumed(event) ? REVISION_AGAIN : REVISION_NONE;
}

/* An event needs a request if it takes another's place, or if a record names it. So does an old one, which may have
 * been reinstated or superseded since. */
static enum sluice_status find_events(struct revision *revision, const struct sluice_event *view,
                                      const struct earlier_event *known)
{
    struct earlier *self = &revision->earlier;
    self->key = lambda__arena_text(&self->context->arena, view->object.key, strlen(view->object.key));
    self->from = self->to = view->object.object_time_ns;
    self->events.size = 0;
    self->results = nullptr;
    self->result_count = 0;
    if (self->key == nullptr)
        return SLUICE_MEMORY;
    const bool traces = known == nullptr || revision->kind == REVISION_AGAIN || has_label(view, REPLACES_LABEL) ||
                        has_label(view, REINSTATED_LABEL);
    self->is_superseded = false;
    const enum sluice_status status = traces ? earlier__trace(self, view->object.version) : SLUICE_OK;
    return status == SLUICE_OK && known != nullptr && self->events.size == 0
               ? bytes_append(&self->events, known, sizeof(*known))
               : status;
}

static bool takes_place(const struct earlier *self)
{
    return self->events.size > sizeof(struct earlier_event);
}

/* The retraction that has reinstated a result does the same in later stages. A run would only give their results
 * another origin, which the other branches of a fan-in lack. */
static bool reinstates_result(const struct revision *self)
{
    const struct earlier_event *all = (const void *)self->earlier.events.data;
    for (size_t i = 0; self->kind == REVISION_REINSTATED && i < self->earlier.events.size / sizeof(*all); i++)
        if (all[i].origin.hops > 0)
            return true;
    return false;
}

static enum sluice_status find_window(struct earlier *self, const struct lambda__timer *timer)
{
    struct lambda__arena *arena = &self->context->arena;
    self->key = lambda__arena_text(arena, timer->key, strlen(timer->key));
    self->window = lambda__arena_text(arena, timer->text, strlen(timer->text));
    self->from = timer->head.since;
    self->to = timer->head.since + timer->timed.span;
    return self->key != nullptr && self->window != nullptr ? SLUICE_OK : SLUICE_MEMORY;
}

bool revision__begin(struct revision *self, struct sluice_context *context, const struct lambda__event *event,
                     const struct lambda__timer *timer)
{
    const struct sluice_event *view = context->event;
    struct earlier *earlier = &self->earlier;
    self->skips = timer == nullptr && labels_retract(view->labels, strlen(view->labels));
    if (joined__is_notice(event)) {
        lambda__outdated(context->lambda->slot, LAMBDA__OUTDATED_RUNS);
        self->skips = true;
        return true;
    }
    if (!finds_results(context))
        return true;
    earlier->context = context;
    earlier->takes_restored = (run_origin_marks(&event->origin) & RUN_ORIGIN_REPLACES) != 0;
    self->kind = kind_of(context, event, timer, self->skips);
    earlier->takes_any = self->kind == REVISION_NONE && earlier->takes_restored;
    if (self->kind == REVISION_NONE)
        return true;
    if (timer != nullptr && timer->timed.kind == LAMBDA__WINDOW)
        return earlier__passed(context, find_window(earlier, timer));
    if (context->batch != nullptr)
        return true;
    const struct earlier_event own = {.shard = context->call.shard,
                                      .epoch = context->call.epoch,
                                      .number = lambda__event_number(event),
                                      .origin = event->origin};
    if (!earlier__passed(context, find_events(self, view, event->replays && timer == nullptr ? nullptr : &own)))
        return false;
    if (event->replays && timer == nullptr && earlier->events.size > 0) {
        const struct earlier_event *first = (const void *)earlier->events.data;
        context->evidence->replayed = (struct lambda__replayed){first->shard, first->epoch, first->number};
    }
    const bool is_reading = timer == nullptr && !self->skips && self->kind != REVISION_REINSTATED;
    if ((is_reading && event->replays && earlier->is_superseded) || reinstates_result(self) ||
        (self->kind == REVISION_REPEAT && earlier->events.size == 0)) {
        self->kind = REVISION_NONE;
        self->skips = true;
    }
    const bool may_have_pinned = context->lambda->from_ns != 0 || context->lambda->background.started_ns != 0;
    context->evidence->repeated = self->kind == REVISION_REPEAT && may_have_pinned ? earlier : nullptr;
    return true;
}

/* Adds the origins that an input of a fan-in has superseded. A branch may have had no result for some of them. */
static enum sluice_status trace_input(struct earlier *self, const struct sluice_lambda_object *input, uint64_t origin)
{
    struct earlier trace = {.context = self->context, .key = input->key, .from = input->object_time_ns};
    enum sluice_status status = earlier__trace(&trace, input->version);
    const struct earlier_event *all = (const void *)trace.events.data;
    for (size_t i = 0; status == SLUICE_OK && i < trace.events.size / sizeof(*all); i++)
        if (all[i].origin.id != origin)
            status = bytes_append(&self->events, &all[i], sizeof(*all));
    bytes_free(&trace.events);
    return status;
}

/* The answer to a list belongs to that list, and not to the event that has ended it. */
static enum sluice_status trace_list(struct earlier *self)
{
    const struct sluice_context *context = self->context;
    self->key = context->list.key;
    self->from = self->to = context->event->object.object_time_ns;
    self->events.size = 0;
    const enum sluice_status status = earlier__trace(self, context->list.version);
    self->is_superseded = false; /* a timer sees to that */
    return status;
}

bool revision__called(struct revision *self, struct sluice_context *context, const struct lambda__timer *timer)
{
    const struct sluice_event *view = context->event;
    const bool is_fan_in = (context->lambda->timed & LAMBDA__FAN_IN) != 0;
    const bool takes_back = timer != nullptr ? lambda__answers_again(timer) : self->skips;
    enum sluice_status status = SLUICE_OK;
    if (context->timer_waits || (is_fan_in && !takes_back && view->inputs == nullptr))
        self->kind = REVISION_NONE;
    if (context->lambda->lists != nullptr) {
        self->kind = context->list.all != nullptr ? self->kind : REVISION_NONE;
        return self->kind == REVISION_NONE || earlier__passed(context, trace_list(&self->earlier));
    }
    if (is_fan_in && self->skips && self->earlier.events.size > 0) /* its own origin may have an answer by now */
        ((struct earlier_event *)(void *)self->earlier.events.data)->origin.id = 0;
    for (size_t i = 0; status == SLUICE_OK && self->kind > REVISION_AGAIN && i < view->input_count; i++)
        if (view->inputs[i].version != 0)
            status = trace_input(&self->earlier, &view->inputs[i], context->run->event->origin.id);
    return earlier__passed(context, status);
}

/* --- The run's writes --- */

static bool is_trigger(const struct lambda__effect *effect)
{
    return effect->trigger;
}

static bool is_stored(const struct lambda__effect *effect)
{
    return !effect->trigger;
}

static bool is_no_delete(const struct lambda__effect *effect)
{
    return !effect->remove;
}

static bool is_any(const struct lambda__effect *effect)
{
    (void)effect;
    return true;
}

static void drop_writes(struct lambda__outbox *outbox, bool (*drops)(const struct lambda__effect *effect))
{
    outbox->last = nullptr;
    for (struct lambda__effect **link = &outbox->first; *link != nullptr;) {
        if (drops(*link)) {
            *link = (*link)->next;
            outbox->count--;
        } else {
            outbox->last = *link;
            link = &(*link)->next;
        }
    }
}

/* A timer that the handler sets counts from the arrival of its event, which is no news. */
static bool is_handlers_timer(const struct lambda__effect *entry)
{
    static const char start[] = "timer ";
    return entry->key[0] == LAMBDA__STATE_TIMER && strncmp(entry->key + 1, start, strlen(start)) == 0;
}

/* The timers of windows must stay, or those would not run or not end. */
static bool is_no_timer(const struct lambda__effect *entry)
{
    return entry->key[0] != LAMBDA__STATE_TIMER;
}

static void drop_states(struct lambda__outbox *outbox, bool (*drops)(const struct lambda__effect *entry))
{
    for (struct lambda__effect **link = &outbox->states; *link != nullptr;) {
        if (drops(*link)) {
            *link = (*link)->next;
            outbox->state_count--;
        } else {
            link = &(*link)->next;
        }
    }
}

/* Would its effects add to those of the earlier run, instead of replacing them? */
static bool accumulates(const struct lambda__outbox *outbox)
{
    for (const struct lambda__effect *entry = outbox->states; entry != nullptr; entry = entry->next)
        if (is_no_timer(entry))
            return true;
    for (const struct lambda__effect *effect = outbox->first; effect != nullptr; effect = effect->next)
        if (effect->codec != 0 || effect->was_read || (effect->flags & ~WIRE_OBJECT_TIME) != 0)
            return true;
    return false;
}

/* Do the results depend on the order in which the events have arrived? They do if a run has used state, has read the
 * key that it wrote, or has looked back from its event's version. A join's repeat has the same version. */
static bool depends_on_order(const struct revision *self)
{
    const struct earlier *earlier = &self->earlier;
    const struct lambda__outbox *outbox = &earlier->context->outbox;
    return compare__built_on_order(earlier) || accumulates(outbox) ||
           (self->kind != REVISION_REPEAT && earlier->window == nullptr &&
            (earlier->context->lambda->timed & LAMBDA__FAN_IN) == 0 &&
            compare__has_read_in_order(outbox->evidence, earlier->key));
}

/* The earlier results stay, although the run's inputs have changed. */
static void leave_outdated(struct sluice_context *context)
{
    drop_writes(&context->outbox, is_any);
    drop_states(&context->outbox, is_no_timer);
    lambda__outdated(context->lambda->slot, LAMBDA__OUTDATED_RUNS);
}

static bool is_at(const struct earlier_result *result, const struct lambda__effect *effect)
{
    return result->event_time == effect->object_time && strcmp(result->key, effect->key) == 0;
}

static struct earlier_result *untaken_at(const struct earlier *self, const struct lambda__effect *effect)
{
    struct earlier_result *each = self->results;
    while (each != nullptr && (each->is_taken || each->is_delete != effect->remove || !is_at(each, effect)))
        each = each->next;
    return each;
}

/* A delete that the new run repeats stays. So does one that a put at the same time follows. */
static void keep_deletes(const struct earlier *self)
{
    for (struct earlier_result *each = self->results; each != nullptr; each = each->next)
        for (const struct lambda__effect *effect = self->context->outbox.first; each->is_delete && effect != nullptr;
             effect = effect->next)
            each->is_taken |= !effect->trigger && is_at(each, effect);
}

/* In a put's `if_version`, until the put is dropped. */
constexpr uint64_t OVERRULED = UINT64_MAX;

static bool is_overruled(const struct lambda__effect *effect)
{
    return (effect->flags & WIRE_IF_VERSION) == 0 && effect->if_version == OVERRULED;
}

static bool is_recomputed(const struct sluice_context *context)
{
    return (run_origin_marks(&context->run->event->origin) & RUN_ORIGIN_RECOMPUTES) != 0;
}

/* Gives the puts for one event of a batch, or with 0 all puts, their targets. What has taken the place of an earlier
 * result stays, and only a user's backfill or a new reading brings back a result that was withdrawn. */
static enum sluice_status match(struct revision *self, uint32_t member)
{
    struct earlier *earlier = &self->earlier;
    const bool recomputes = is_recomputed(earlier->context);
    for (struct lambda__effect *effect = earlier->context->outbox.first; effect != nullptr; effect = effect->next) {
        const bool creates = recomputes && !effect->remove && !effect->was_read && effect->codec == 0 &&
                             effect->flags == (WIRE_OBJECT_TIME | WIRE_IF_ABSENT);
        const bool deletes = recomputes && effect->remove && effect->flags == WIRE_OBJECT_TIME; /* or it is swept */
        if ((!compare__is_plain_put(effect) && !creates && !deletes) || (member != 0 && effect->member != member))
            continue;
        if (self->kind == REVISION_AGAIN && earlier->is_superseded) { /* its results may have been taken back already */
            effect->if_version = OVERRULED;
            continue;
        }
        struct earlier_fate fate;
        const enum sluice_status status = earlier__search(earlier, effect->key, effect->object_time, &fate);
        if (status != SLUICE_OK)
            return status;
        struct earlier_result *target = untaken_at(earlier, effect);
        if ((creates || deletes) && target == nullptr)
            continue;
        effect->flags = WIRE_OBJECT_TIME; /* its own earlier result does not count against its condition */
        const bool stays_away = (self->kind != REVISION_CORRECTION || earlier->is_superseded) &&
                                (fate.is_replaced || (fate.is_withdrawn && self->kind != REVISION_AGAIN));
        effect->if_version = target != nullptr     ? target->time
                             : fate.retracted != 0 ? RUN_REVIVES | fate.retracted
                             : stays_away          ? OVERRULED
                                                   : RUN_REVISES_NOTHING;
        if (target != nullptr)
            target->is_taken = true;
    }
    return SLUICE_OK;
}

static enum sluice_status match_batch(struct revision *self, const struct lambda__batch *batch)
{
    enum sluice_status status = SLUICE_OK;
    for (uint32_t i = 0; status == SLUICE_OK && i < batch->count; i++) {
        const struct lambda__member *each = &batch->members[i];
        const struct earlier_event own = {
            .shard = each->view.object.shard, .epoch = each->epoch, .number = each->number, .origin = each->origin};
        status = find_events(self, &each->view, &own);
        if (status == SLUICE_OK)
            status = match(self, i + 1);
    }
    return status;
}

/* --- After the run --- */

/* A repeat must not bring back a result that someone has corrected, or that retention has removed. */
static enum sluice_status knows_results(const struct earlier *self, bool *out)
{
    const struct lambda__effect *effect = self->context->outbox.first;
    enum sluice_status status = SLUICE_OK;
    *out = true;
    for (; status == SLUICE_OK && *out && effect != nullptr; effect = effect->next)
        if (is_overruled(effect))
            *out = false;
        else if (self->window == nullptr && compare__is_plain_put(effect) && effect->if_version == RUN_REVISES_NOTHING)
            status = earlier__is_retained(self, effect->key, self->context->run->event->origin.time, out);
    return status;
}

static enum sluice_status revise(struct revision *self)
{
    struct earlier *earlier = &self->earlier;
    struct sluice_context *context = earlier->context;
    enum sluice_status status = match(self, 0);
    /* The sweep precedes a replay, and spares what a window has written since the backfill began. */
    const bool has_missed_sweep =
        (context->run->event->replays || earlier->window != nullptr) && is_recomputed(context);
    /* The event may have the results of several runs, as it does until a sweep. */
    const bool may_be_several =
        (self->kind == REVISION_CORRECTION && earlier->events.size > 2 * sizeof(struct earlier_event)) ||
        (self->kind != REVISION_AGAIN && atomic_load(&context->lambda->slot->outputs.are_replaced));
    if (status != SLUICE_OK || (self->kind == REVISION_AGAIN && !has_missed_sweep) ||
        (self->kind == REVISION_CORRECTION && !takes_place(earlier)))
        return status;
    if (earlier->results == nullptr || earlier->results->siblings != earlier->result_count || may_be_several)
        status = earlier__search_outputs(earlier);
    if (status != SLUICE_OK)
        return status;
    keep_deletes(earlier);
    if (has_missed_sweep)
        return earlier__retract_rest(earlier);
    if (self->kind == REVISION_CORRECTION && depends_on_order(self)) { /* it is a new event for state, which has both */
        lambda__outdated(context->lambda->slot, LAMBDA__OUTDATED_RUNS);
        return SLUICE_OK;
    }
    bool is_known = true;
    if (self->kind != REVISION_CORRECTION && (status = knows_results(earlier, &is_known)) != SLUICE_OK)
        return status;
    if (!is_known || depends_on_order(self)) {
        leave_outdated(context);
        return SLUICE_OK;
    }
    const uint8_t *evidence = earlier->results != nullptr ? earlier->results->evidence : nullptr;
    if (self->kind == REVISION_REINSTATED) /* its reading is the same, so only its joins can take results back */
        return evidence == nullptr || compare__evidence(evidence, context->outbox.evidence, COMPARE_JOINS)
                   ? SLUICE_OK
                   : earlier__retract_rest(earlier);
    if (self->kind == REVISION_REPEAT && evidence != nullptr) {
        if (compare__evidence(evidence, context->outbox.evidence,
                              COMPARE_READS)) { /* a model need not be deterministic */
            drop_writes(&context->outbox, is_any);
            return SLUICE_OK;
        }
        if (!compare__evidence(evidence, context->outbox.evidence,
                               COMPARE_MODELS)) { /* its model is gone, or a replay had pinned it */
            leave_outdated(context);
            return SLUICE_OK;
        }
    }
    /* If one result changes, all are written again, so that an event's results are always those of one run. */
    if (atomic_load(&context->lambda->slot->outputs.are_rewritten) || !compare__results(earlier))
        return earlier__retract_rest(earlier);
    drop_writes(&context->outbox, compare__is_plain_put);
    return SLUICE_OK;
}

/* After a failover, what has superseded an event may have run before it, and would not take its results back. */
static enum sluice_status is_void(const struct revision *self, struct sluice_context *context, bool *out)
{
    const struct lambda__event *event = context->run->event;
    *out = false;
    if (!event->overtaken || context->outbox.first == nullptr || self->skips || accumulates(&context->outbox) ||
        !finds_results(context))
        return SLUICE_OK;
    *out = (self->kind == REVISION_CORRECTION || self->kind == REVISION_REVISED) && self->earlier.is_superseded;
    if (self->kind != REVISION_NONE || event->timer || event->replays || event->object_time == WITHDRAWAL_TIME ||
        (context->lambda->timed & LAMBDA__FAN_IN) != 0)
        return SLUICE_OK;
    /* A join that waits may read more than it first did, and a repeat or a reinstatement may have written that. */
    struct earlier own = {
        .context = context, .key = lambda__event_key(event), .from = event->object_time, .to = event->object_time};
    enum sluice_status status = earlier__trace(&own, event->version);
    if (status == SLUICE_OK && !own.is_superseded && lambda__joins(context->lambda) && context->batch == nullptr)
        status = earlier__search_outputs(&own);
    *out = own.is_superseded || own.results != nullptr;
    bytes_free(&own.events);
    return status;
}

bool revision__finish(struct revision *self, struct sluice_context *context)
{
    bool stores_nothing = false;
    if (!earlier__passed(context, is_void(self, context, &stores_nothing)))
        return false;
    if (stores_nothing) {
        drop_writes(&context->outbox, is_stored);
        return true;
    }
    if (self->kind == REVISION_NONE)
        return !self->earlier.takes_any || earlier__passed(context, match(self, 0));
    if (self->kind >= REVISION_REINSTATED) {
        drop_writes(&context->outbox, is_trigger);
        drop_states(&context->outbox, is_handlers_timer);
        if (accumulates(&context->outbox)) {
            leave_outdated(context);
            return true;
        }
    }
    if (self->kind == REVISION_REPEAT && joined__only_deletes(context->run->event)) {
        drop_writes(&context->outbox, is_no_delete);
        return true;
    }
    const enum sluice_status status = context->batch != nullptr ? match_batch(self, context->batch) : revise(self);
    drop_writes(&context->outbox, is_overruled);
    return earlier__passed(context, status);
}

void revision__deinit(struct revision *self)
{
    bytes_free(&self->earlier.events);
}
