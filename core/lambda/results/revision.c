#include <stdio.h>
#include <string.h>

#include "core/lambda/results/joined__.h"
#include "core/lambda/results/revision__.h"
#include "core/lambda/run/evidence__.h"
#include "core/lambda/run/permit__.h"
#include "protocol/event_time/backdated.h"
#include "protocol/event_time/corrections.h"
#include "protocol/stored_type.h"

static bool passed(struct sluice_context *context, enum sluice_status status)
{
    if (status != SLUICE_OK)
        (void)snprintf(context->error, sizeof(context->error), "its earlier results cannot be read: %s",
                       sluice_status_text(status));
    return status == SLUICE_OK;
}

static bool has_label(const struct sluice_event *view, const char *name)
{
    return labels_have(view->labels, strlen(view->labels), name);
}

/* --- Before the run --- */

/* A fan-in's answer belongs to no single event, so its shard decides by the event time alone. */
static enum revision_kind kind_of(const struct sluice_context *context, const struct lambda__event *event,
                                  const struct lambda__timer *timer)
{
    const struct lambda *lambda = context->lambda;
    const struct sluice_event *view = context->event;
    const uint32_t marks = run_origin_marks(&event->origin);
    if (context->reads_only || (lambda->timed & LAMBDA__FAN_IN) != 0 || (marks & RUN_ORIGIN_RECOMPUTES) != 0 ||
        (timer != nullptr ? timer->timed.kind != LAMBDA__WINDOW : view->object.version == 0))
        return REVISION_NONE;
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
    return joined__again_at(event) != 0 && !lambda__event_resumed(event) ? REVISION_AGAIN : REVISION_NONE;
}

/* Only an event that takes another's place, or that a record names, needs a request. */
static enum sluice_status find_events(struct earlier *self, const struct sluice_event *view,
                                      const struct earlier_event *known)
{
    self->key = lambda__arena_text(&self->context->arena, view->object.key, strlen(view->object.key));
    self->from = self->to = view->object.object_time_ns;
    self->events.size = 0;
    self->results = nullptr;
    if (self->key == nullptr)
        return SLUICE_MEMORY;
    if (known != nullptr && !has_label(view, REPLACES_LABEL) && !has_label(view, REINSTATED_LABEL))
        return bytes_append(&self->events, known, sizeof(*known));
    return earlier__trace(self, view->object.version);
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
    self->skips = view->object.size == 0 && timer == nullptr && has_label(view, WITHDRAWS_LABEL);
    if (joined__is_notice(event)) {
        lambda__count(context->lambda->slot, "outdated_runs", 1);
        self->skips = true;
        return true;
    }
    if (context->host->options.env.authors == nullptr ||
        atomic_load(&context->host->delivery.level) < RUN_REVISIONS_LEVEL ||
        (self->kind = kind_of(context, event, timer)) == REVISION_NONE)
        return true;
    earlier->context = context;
    earlier->takes_restored = self->kind != REVISION_AGAIN;
    if (timer != nullptr)
        return passed(context, find_window(earlier, timer));
    if (context->batch != nullptr)
        return true;
    const struct earlier_event own = {context->call.shard, context->call.epoch, lambda__event_number(event),
                                      event->origin.id};
    if (!passed(context, find_events(earlier, view, event->replays ? nullptr : &own)))
        return false;
    if (event->replays && earlier->events.size > 0) {
        const struct earlier_event *first = (const void *)earlier->events.data;
        context->evidence->replayed = (struct lambda__replayed){first->shard, first->epoch, first->number};
    }
    if (self->kind == REVISION_REPEAT && (earlier->is_superseded || earlier->events.size == 0)) {
        self->kind = REVISION_NONE;
        self->skips = true;
    }
    return true;
}

/* --- The run's writes --- */

static bool is_plain_put(const struct lambda__effect *effect)
{
    return !effect->remove && !effect->trigger && effect->codec == 0 && !effect->was_read &&
           effect->flags == WIRE_OBJECT_TIME;
}

static bool is_trigger(const struct lambda__effect *effect)
{
    return effect->trigger;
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

static bool has_read_in_commit_order(const uint8_t *evidence, const char *key)
{
    struct evidence_reader reader;
    struct evidence_head head;
    struct evidence_item item;
    if (evidence == nullptr || !evidence_open(&reader, evidence, &head))
        return false;
    while (evidence_next(&reader, &item) == 1)
        if (item.kind >= EVIDENCE_VERSION && item.kind <= EVIDENCE_RANGE &&
            (item.marks & EVIDENCE_BY_EVENT_TIME) == 0 && item.key_size == strlen(key) &&
            memcmp(item.key, key, item.key_size) == 0)
            return true;
    return false;
}

static bool has_used_state(const uint8_t *evidence)
{
    struct evidence_reader reader;
    struct evidence_head head;
    return evidence != nullptr && evidence_open(&reader, evidence, &head) && (head.flags & EVIDENCE_STATE) != 0;
}

/* Do the results depend on the order in which the events have arrived? They do if a run has used state, has read the
 * key that it wrote, or has looked back from its event's version. A join's repeat has the same version. */
static bool depends_on_order(const struct revision *self)
{
    const struct earlier *earlier = &self->earlier;
    const struct lambda__outbox *outbox = &earlier->context->outbox;
    for (const struct earlier_result *each = earlier->results; each != nullptr; each = each->next)
        if (has_used_state(each->evidence) || has_read_in_commit_order(each->evidence, each->key))
            return true;
    return accumulates(outbox) || (self->kind != REVISION_REPEAT && earlier->window == nullptr &&
                                   has_read_in_commit_order(outbox->evidence, earlier->key));
}

/* The earlier results stay, although the run's inputs have changed. */
static void leave_outdated(struct sluice_context *context)
{
    drop_writes(&context->outbox, is_any);
    drop_states(&context->outbox, is_no_timer);
    lambda__count(context->lambda->slot, "outdated_runs", 1);
}

static struct earlier_result *untaken_at(const struct earlier *self, const struct lambda__effect *effect)
{
    struct earlier_result *each = self->results;
    while (each != nullptr &&
           (each->is_taken || each->event_time != effect->object_time || strcmp(each->key, effect->key) != 0))
        each = each->next;
    return each;
}

/* Gives the puts for one event of a batch, or with 0 all puts, their targets. */
static enum sluice_status match(struct earlier *self, uint32_t member)
{
    for (struct lambda__effect *effect = self->context->outbox.first; effect != nullptr; effect = effect->next) {
        if (!is_plain_put(effect) || (member != 0 && effect->member != member))
            continue;
        uint64_t retracted;
        const enum sluice_status status = earlier__search(self, effect->key, effect->object_time, &retracted);
        if (status != SLUICE_OK)
            return status;
        struct earlier_result *target = untaken_at(self, effect);
        effect->if_version = target != nullptr ? target->time
                             : retracted != 0  ? RUN_REVIVES | retracted
                                               : RUN_REVISES_NOTHING;
        if (target != nullptr)
            target->is_taken = true;
    }
    return SLUICE_OK;
}

static enum sluice_status match_batch(struct earlier *self, const struct lambda__batch *batch)
{
    enum sluice_status status = SLUICE_OK;
    for (uint32_t i = 0; status == SLUICE_OK && i < batch->count; i++) {
        const struct lambda__member *each = &batch->members[i];
        const struct earlier_event own = {each->view.object.shard, each->epoch, each->number, each->origin.id};
        status = find_events(self, &each->view, &own);
        if (status == SLUICE_OK)
            status = match(self, i + 1);
    }
    return status;
}

/* They precede the run's own writes, one of which may delete the key. */
static enum sluice_status retract_rest(const struct earlier *self)
{
    struct sluice_context *context = self->context;
    struct lambda__outbox *outbox = &context->outbox;
    struct lambda__effect *own = outbox->first, *own_last = outbox->last;
    int result = 0;
    outbox->first = outbox->last = nullptr;
    for (const struct earlier_result *each = self->results; result == 0 && each != nullptr; each = each->next) {
        const struct lambda__effect retraction = {.key = each->key,
                                                  .content_type = "",
                                                  .flags = WIRE_OBJECT_TIME,
                                                  .object_time = each->event_time,
                                                  .if_version = RUN_RETRACTS | each->time};
        if (!each->is_taken && permissions_allow(context->permissions, PERMISSION_WRITE, each->key, strlen(each->key)))
            result = lambda__effect_add(context, &retraction, nullptr);
    }
    *(outbox->last != nullptr ? &outbox->last->next : &outbox->first) = own;
    outbox->last = own != nullptr ? own_last : outbox->last;
    return result == 0 ? SLUICE_OK : result == SLUICE_LAMBDA_MEMORY ? SLUICE_MEMORY : SLUICE_TOO_LARGE;
}

/* --- What has changed --- */

static bool is_same_text(const char *left, size_t left_size, const char *right, size_t right_size)
{
    return left_size == right_size && (left_size == 0 || memcmp(left, right, left_size) == 0);
}

static bool has_same_type(const struct lambda__effect *effect, const struct earlier_result *result)
{
    struct sluice_labels new_scratch, old_scratch;
    struct stored_type new = stored_type_read(effect->content_type, effect->content_type_size);
    struct stored_type old = stored_type_read(result->type, result->type_size);
    new.labels = labels_unmarked(new.labels, &new.labels_size, &new_scratch);
    old.labels = labels_unmarked(old.labels, &old.labels_size, &old_scratch);
    return is_same_text(new.type, new.type_size, old.type, old.type_size) &&
           is_same_text(new.labels, new.labels_size, old.labels, old.labels_size);
}

/* A value that cannot be read counts as another. */
static bool is_unchanged(struct sluice_context *context, const struct lambda__effect *effect,
                         const struct earlier_result *result)
{
    const struct lambda_env *env = &context->host->options.env;
    const struct lambda_call call = {.lambda = context->call.lambda, .deadline_ns = context->call.deadline_ns};
    struct lambda_object stored = {};
    if (effect->value_size != result->size || !has_same_type(effect, result) || !lambda__env_enter(context->host))
        return false;
    const bool is_same =
        env->get(env->arg, &call, effect->key, effect->key_size, result->version, &stored) == SLUICE_OK &&
        is_same_text(effect->value, effect->value_size, stored.value, stored.value_size);
    if (stored.owner != nullptr)
        env->release(env->arg, stored.owner);
    lambda__env_leave(context->host);
    return is_same;
}

/* If one result changes, all are written again, so that an event's results are always those of one run. */
static bool are_all_unchanged(const struct earlier *self)
{
    for (const struct earlier_result *each = self->results; each != nullptr; each = each->next)
        if (!each->is_taken)
            return false;
    for (const struct lambda__effect *effect = self->context->outbox.first; effect != nullptr; effect = effect->next) {
        const struct earlier_result *target = self->results;
        while (target != nullptr && (target->time != effect->if_version || strcmp(target->key, effect->key) != 0))
            target = target->next;
        if (is_plain_put(effect) && (target == nullptr || !is_unchanged(self->context, effect, target)))
            return false;
    }
    return true;
}

/* Returns the next model, or else the next read. */
static int next_item(struct evidence_reader *reader, bool of_models, struct evidence_item *out)
{
    int more;
    while ((more = evidence_next(reader, out)) == 1 && (out->kind == EVIDENCE_MODEL) != of_models)
        continue;
    return more;
}

/* A read of many keys does not name their versions, so it may always differ. */
static bool have_same_items(const uint8_t *left, const uint8_t *right, bool of_models)
{
    struct evidence_reader readers[2];
    struct evidence_head heads[2];
    struct evidence_item a, b;
    if (!evidence_open(&readers[0], left, &heads[0]) || !evidence_open(&readers[1], right, &heads[1]) ||
        (!of_models && heads[0].omitted + heads[1].omitted > 0))
        return false;
    for (;;) {
        const int more = next_item(&readers[0], of_models, &a);
        const int other = next_item(&readers[1], of_models, &b);
        if (more != 1 || other != 1)
            return of_models || (more == 0 && other == 0);
        const bool is_same_key = is_same_text(a.key, a.key_size, b.key, b.key_size);
        if (of_models ? is_same_key && a.version != b.version
                      : !is_same_key || a.kind != b.kind || a.kind >= EVIDENCE_PREFIX || a.version != b.version ||
                            a.last_version != b.last_version || a.count != b.count)
            return false;
    }
}

/* --- After the run --- */

/* A repeat must not bring back a result that someone has corrected, or that retention has removed. */
static enum sluice_status knows_results(const struct earlier *self, bool *out)
{
    const struct lambda__effect *effect = self->context->outbox.first;
    enum sluice_status status = SLUICE_OK;
    *out = !self->is_overruled;
    for (; status == SLUICE_OK && *out && self->window == nullptr && effect != nullptr; effect = effect->next)
        if (is_plain_put(effect) && effect->if_version == RUN_REVISES_NOTHING)
            status = earlier__is_retained(self, effect->key, self->context->run->event->origin.time, out);
    return status;
}

static enum sluice_status revise(const struct revision *self, struct earlier *earlier)
{
    struct sluice_context *context = earlier->context;
    enum sluice_status status = match(earlier, 0);
    const bool takes_no_place =
        self->kind == REVISION_CORRECTION && earlier->events.size <= sizeof(struct earlier_event);
    if (status != SLUICE_OK || self->kind == REVISION_AGAIN || takes_no_place)
        return status;
    if (earlier->results == nullptr || !earlier->results->is_sole)
        status = earlier__search_outputs(earlier);
    if (status != SLUICE_OK)
        return status;
    if (self->kind == REVISION_CORRECTION && depends_on_order(self))
        return SLUICE_OK; /* a corrected reading is a new event for state */
    bool is_known = true;
    if (self->kind != REVISION_CORRECTION && (status = knows_results(earlier, &is_known)) != SLUICE_OK)
        return status;
    if (!is_known || depends_on_order(self)) {
        leave_outdated(context);
        return SLUICE_OK;
    }
    if (self->kind == REVISION_REINSTATED) /* its reading is the same, so its results stay */
        return SLUICE_OK;
    const uint8_t *evidence = earlier->results != nullptr ? earlier->results->evidence : nullptr;
    if (self->kind == REVISION_REPEAT && evidence != nullptr) {
        if (have_same_items(evidence, context->outbox.evidence, false)) { /* a model need not be deterministic */
            drop_writes(&context->outbox, is_any);
            return SLUICE_OK;
        }
        if (!have_same_items(evidence, context->outbox.evidence, true)) { /* a backfill had pinned another */
            leave_outdated(context);
            return SLUICE_OK;
        }
    }
    /* A fan-in needs all of its inputs again if one of them changes. */
    if (atomic_load(&context->lambda->slot->outputs.reach_fan_in) || !are_all_unchanged(earlier))
        return retract_rest(earlier);
    drop_writes(&context->outbox, is_plain_put);
    return SLUICE_OK;
}

bool revision__finish(struct revision *self)
{
    struct sluice_context *context = self->earlier.context;
    if (self->kind == REVISION_NONE || (self->earlier.window != nullptr && context->timer_waits))
        return true;
    if (self->kind >= REVISION_REINSTATED) {
        drop_writes(&context->outbox, is_trigger);
        drop_states(&context->outbox, is_handlers_timer);
        if (accumulates(&context->outbox)) {
            leave_outdated(context);
            return true;
        }
    }
    context->call.deadline_ns = clock_monotonic_ns() + lambda__deadline_ns(context->lambda);
    return passed(context, context->batch != nullptr ? match_batch(&self->earlier, context->batch)
                                                     : revise(self, &self->earlier));
}

void revision__deinit(struct revision *self)
{
    bytes_free(&self->earlier.events);
}
