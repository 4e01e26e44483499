#include "core/lambda/run/members__.h"

#include <string.h>
#include <sys/param.h>

#include "core/lambda/commit/commit__.h"
#include "core/lambda/results/earlier__.h"
#include "core/lambda/results/joined__.h"
#include "protocol/event_time/backdated.h"
#include "protocol/event_time/corrections.h"

static const struct sluice_event *event_at(const struct sluice_context *context, uint32_t index)
{
    return context->event_count > 0 ? context->events[index] : context->event;
}

void lambda__member_join(struct sluice_context *context)
{
    context->join = (struct lambda__join){0};
    for (uint32_t i = 0; i < MAX(context->event_count, 1); i++) {
        const struct sluice_lambda_object *object = &event_at(context, i)->object;
        const struct lambda__join join =
            lambda__join_of(context->lambda, object->time_ns, object->object_time_ns, context->run->join);
        const bool counts = context->member == 0 || context->member == BATCH_WHOLE || context->member == i + 1;
        if (counts && join.cut > context->join.cut)
            context->join = join;
    }
}

static void move_cut(struct sluice_context *context, const struct lambda__member *member)
{
    context->call.at = member->view.object.time_ns;
    context->call.shard = member->view.object.shard;
    context->call.epoch = member->epoch;
    if (context->lambda->options.cut == LAMBDA_CUT_ORIGIN) {
        context->call.cut_time = member->origin.time;
        context->call.cut_origin = member->origin.id;
    }
    if (lambda__joins(context->lambda))
        lambda__member_join(context);
}

void lambda__member_select(struct sluice_context *context, uint32_t member)
{
    const uint32_t count = MAX(context->event_count, 1);
    const bool names_one = member >= 1 && member <= count;
    if (context->member == 0)
        return;
    context->member = (uint16_t)(names_one ? member : BATCH_WHOLE);
    const uint32_t index = (names_one ? member : count) - 1;
    context->event = event_at(context, index);
    if (context->batch != NULL)
        move_cut(context, &context->batch->members[index]);
}

/* The time of the write to the key that is ahead in the event's line; 0: there is none. */
static uint64_t time_ahead(const struct sluice_context *context, const char *key)
{
    const struct lambda__outbox *outbox = NULL;
    pthread_mutex_lock(&context->host->lock);
    const struct lambda__effect *write = context->run->timing == LAMBDA__ABANDONED || context->feed->guest != NULL
                                             ? NULL
                                             : lambda__write_ahead(context->run->event, key, &outbox);
    const uint64_t time = write != NULL && !write->remove ? write->object_time : 0;
    pthread_mutex_unlock(&context->host->lock);
    return time;
}

/* Is it the result of a newer reading than the old event, or has it been superseded since that event's cut? */
static bool is_beyond(struct sluice_context *context, const struct sluice_event *event, const char *key,
                      const struct lambda_object *value, uint64_t time)
{
    bool is_gone = false;
    if (value->object_time == value->time)
        return false;
    if (time + BACKDATED_SKEW_NS < event->object.time_ns)
        return true;
    return context->host->options.env.authors != NULL &&
           earlier__is_superseded(context, key, value->object_time, value->version, &is_gone) == SLUICE_OK && is_gone;
}

/* A delete must also hide a value whose time is later than the event's, as one that a client has written. For an old
 * event, that is the value at its cut. 0: unknown; the delete gets its commit timestamp. */
static uint64_t time_of_delete(struct sluice_context *context, const struct sluice_event *event,
                               const struct lambda__effect *effect, uint64_t time)
{
    const bool is_old = run_origin_is_old(&context->run->event->origin) || context->run->event->replays;
    const struct lambda_call call = {
        .lambda = context->call.lambda, .at = is_old ? context->call.at : 0, .deadline_ns = context->call.deadline_ns};
    struct lambda_object value;
    if (time == WITHDRAWAL_TIME) /* the end of a withdrawal hides no reading, and so its delete hides no result */
        return time;
    if (labels_backdated(event->labels, strlen(event->labels)))
        return time;
    time = MAX(time, is_old ? 0 : time_ahead(context, effect->key));
    const enum sluice_status status = earlier__head(context, call, effect->key, 0, &value);
    if (status != SLUICE_OK)
        return status == SLUICE_NOT_FOUND || status == SLUICE_GONE ? time : 0;
    const bool hides =
        !value.deleted && value.object_time > time && !(is_old && is_beyond(context, event, effect->key, &value, time));
    return hides ? value.object_time : time;
}

void lambda__members_date(struct sluice_context *context)
{
    const uint32_t count = MAX(context->event_count, 1);
    for (struct lambda__effect *effect = context->outbox.first; effect != NULL; effect = effect->next) {
        const uint32_t member = effect->member >= 1 && effect->member <= count ? effect->member : count;
        const struct sluice_event *event = event_at(context, member - 1);
        const uint64_t time = context->lambda->options.cut == LAMBDA_CUT_ORIGIN ? event->origin_object_time_ns
                                                                                : event->object.object_time_ns;
        const bool is_dated = (effect->flags & WIRE_OBJECT_TIME) != 0;
        if (effect->purpose != LAMBDA__EFFECT || time == 0)
            continue;
        if (!effect->trigger)
            joined__note_result(context, event, is_dated ? effect->object_time : time);
        if (effect->remove && effect->flags == 0 && !effect->was_read)
            joined__note_delete(context, event, effect->key);
        if (is_dated)
            continue;
        effect->object_time = effect->remove ? time_of_delete(context, event, effect, time) : time;
        effect->flags |= effect->object_time != 0 ? WIRE_OBJECT_TIME : 0;
    }
}

static bool same_event(const struct sluice_lambda_object *a, const struct sluice_lambda_object *b)
{
    return a->time_ns == b->time_ns && a->version == b->version && b->key != NULL && strcmp(a->key, b->key) == 0;
}

int lambda__for_event(struct sluice_context *context, const struct sluice_event *event)
{
    if (event == NULL) {
        lambda__member_select(context, context->callback_member);
        return 0;
    }
    for (uint32_t i = 0; i < MAX(context->event_count, 1); i++) {
        if (same_event(&event_at(context, i)->object, &event->object)) {
            lambda__member_select(context, i + 1);
            return 0;
        }
    }
    return SLUICE_LAMBDA_INVALID;
}
