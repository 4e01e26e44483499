/* Micro-batches. A feed of a lambda with batches runs in shard order, and its oldest event takes the following ones
 * along; they stay in the feed until that event is finished.
 *
 * The run commits under the number of the batch's last event, as WIRE_RUN_COVERS. All earlier events of the feed are
 * then either in the batch or finished, so a new leader needs only the highest such number, whatever batches it would
 * form itself. */
#include <stdlib.h>
#include <string.h>

#include "core/lambda/delivery/delivery__.h"
#include "core/lambda/delivery/join__.h"
#include "core/lambda/resources/pinned__.h"
#include "core/lambda/run/run__.h"
#include "core/lambda/run/values__.h"
#include "protocol/lambda/call.h"
#include "protocol/stored_type.h"

/* May it be one of several events of a run of `lambda`? A call's writes must keep their own origin. */
static bool may_join(const struct lambda__event *event, const struct lambda *lambda)
{
    const struct lambda_feed *feed = event->item.feed;
    return feed->order == LAMBDA__BY_SHARD && !atomic_load(&feed->deferred.used) && event->lambda == lambda &&
           !event->sending && !event->lost && lambda__event_number(event) > feed->alone &&
           !lambda__event_internal(event) && !lambda__event_inherited(event) && !lambda__chain_long(event) &&
           !run_origin_is_call(&event->origin) && !lambda__join_pending(event) &&
           large_find(lambda__event_content_type(event), event->content_type_size) == NULL;
}

uint64_t lambda__batch_due(const struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    const struct lambda_options *options = &event->lambda->options;
    uint64_t due = event->entered_ns + options->batch_ms * NS_PER_MS;
    if (options->batch_ms == 0 || event->attempts > 0 || !may_join(event, event->lambda) ||
        atomic_load(&feed->queued_events) >= options->batch || atomic_load(&feed->refused))
        return 0;
    return due > clock_monotonic_ns() ? due : 0;
}

void lambda__batch_enter(struct lambda__event *event)
{
    struct lambda_feed *feed = event->item.feed;
    struct lambda__event *oldest = feed->oldest, **link = &feed->host->waiting;
    if (oldest->state != LAMBDA__WAITING || !oldest->gathering || lambda__batch_due(oldest) != 0)
        return;
    while (*link != oldest)
        link = &(*link)->list_next;
    *link = oldest->list_next;
    lambda__event_ready(oldest);
}

static size_t text_size(const struct lambda__event *event)
{
    return (size_t)event->key_size + event->content_type_size + 2;
}

/* Returns the end of what it has used of `text`. */
static char *member_fill(struct lambda__member *self, const struct lambda__event *event, char *text)
{
    const struct sluice_trace *trace = lambda__event_trace(event);
    self->view = lambda__event_view(event);
    self->view.attempt = 1;
    self->view.object.key = memcpy(text, event->text, text_size(event));
    self->view.object.content_type = text + event->key_size + 1;
    self->view.labels = stored_type_labels(self->view.object.content_type, event->content_type_size);
    self->owner = event->owner == NULL ? NULL : buf_ref(event->owner);
    self->content_type_size = event->content_type_size;
    text += text_size(event);
    if (trace != NULL) {
        sluice_trace_text(trace, text);
        self->view.traceparent = self->view.run_traceparent = text;
    }
    return text + SLUICE_TRACE_TEXT_BYTES;
}

struct lambda__batch *lambda__batch_of(struct lambda__event *const *events, uint32_t count)
{
    size_t size = sizeof(struct lambda__batch);
    for (uint32_t i = 0; i < count; i++)
        size += sizeof(struct lambda__member) + text_size(events[i]) + SLUICE_TRACE_TEXT_BYTES;
    struct lambda__batch *self = malloc(size);
    if (self == NULL)
        return NULL;
    atomic_init(&self->refs, 1);
    self->count = count;
    char *text = (char *)&self->members[count];
    for (uint32_t i = 0; i < count; i++) {
        text = member_fill(&self->members[i], events[i], text);
        self->events[i] = &self->members[i].view;
    }
    return self;
}

/* The last event from this one on that need not wait for a join. */
static const struct lambda__event *newest_due(const struct lambda__event *event)
{
    if (!lambda__joins(event->lambda))
        return event->item.feed->newest;
    while (event->newer != NULL && !lambda__join_pending(event->newer))
        event = event->newer;
    return event;
}

struct lambda__batch *lambda__batch_form(struct lambda__event *event)
{
    struct lambda_feed *feed = event->item.feed;
    struct lambda__event *members[LAMBDA_BATCH_MAX], *each = event, *last = event;
    uint32_t count = 0;
    uint64_t bytes = 0;
    if (event->attempts > 0 || event != feed->oldest)
        return NULL;
    for (; each != NULL && count < event->lambda->options.batch && may_join(each, event->lambda); each = each->newer) {
        bytes += each->value_size;
        if (each != event && (each->state != LAMBDA__QUEUED || bytes > LAMBDA__BATCH_BYTES_MAX))
            break;
        if (lambda__backfill_pins(each) != lambda__backfill_pins(event))
            break;
        if (event->lambda->latest && lambda__event_number(event) <= feed->pinned &&
            lambda__event_number(each) > feed->pinned)
            break;
        if (!each->superseded)
            members[count++] = each;
        last = each;
    }
    /* With the order "latest" and more keys than a batch holds, every waiting key gets a turn before any gets two. */
    if (count > 0 && lambda__event_number(last) > feed->pinned)
        feed->pinned = lambda__event_number(lambda__event_number(event) > feed->pinned ? newest_due(last) : last);
    struct lambda__batch *self = count < 2 ? NULL : lambda__batch_of(members, count);
    if (self != NULL)
        event->batch_end = lambda__event_number(members[count - 1]); /* its effects name an event that it has handled */
    return self;
}

void lambda__batch_open(struct lambda__batch *self, struct sluice_event *view, struct sluice_context *context)
{
    for (uint32_t i = 0; view->run_traceparent != NULL && i < self->count; i++)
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
}

struct lambda__batch *lambda__batch_ref(struct lambda__batch *self)
{
    if (self != NULL)
        atomic_fetch_add(&self->refs, 1);
    return self;
}

void lambda__batch_unref(struct lambda__batch *self)
{
    if (self == NULL || atomic_fetch_sub(&self->refs, 1) > 1)
        return;
    for (uint32_t i = 0; i < self->count; i++)
        buf_unref(self->members[i].owner);
    free(self);
}

bool lambda__batch_split(struct lambda__event *event)
{
    if (event->batch_end == 0)
        return false;
    event->item.feed->alone = event->batch_end;
    event->batch_end = 0;
    return true;
}

void lambda__batch_done(struct lambda__event *event)
{
    struct lambda_feed *feed = event->item.feed;
    if (event->outbox.covered > feed->covered)
        feed->covered = event->outbox.covered;
    /* A feed that has stopped has dropped them. Its cursor stays before them, and the next one finds the commit. */
    while (!feed->stop_seen && event->newer != NULL && lambda__event_number(event->newer) <= event->batch_end) {
        struct lambda__event *member = event->newer;
        if (!member->superseded)
            lambda__arrived(feed->slot, member);
        feed->done = member->revision > feed->done ? member->revision : feed->done;
        lambda__event_remove(member);
        lambda__garbage_add(feed->host, member);
    }
}
