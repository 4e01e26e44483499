/* The request for a run on another node. A replica is told which event it is; any other is sent the events. */
#include <string.h>

#include "core/lambda/remote/nodes__.h"
#include "protocol/lambda/errand.h"

/* What the replica has not: the event's name, or all of an event that is stored nowhere. */
static struct buf *for_replica(const struct lambda__event *event, size_t spare)
{
    const struct lambda_feed *feed = event->item.feed;
    const char *name = feed->slot->name;
    const struct wire_lambda_run head = {
        .reserved = WIRE_LAMBDA_RUN_ORIGIN,
        .lambda = event->lambda->version,
        .epoch = feed->epoch,
        .revision = feed->triggers ? 0 : event->revision,
        .version = event->version,
        .time = event->time,
        .object_time = event->object_time,
        .operation = event->operation,
        .value_size = feed->triggers ? (uint32_t)event->value_size : 0,
        .name_size = (uint16_t)strlen(name),
        .key_size = (uint16_t)event->key_size,
        .content_type_size = feed->triggers ? (uint16_t)event->content_type_size : 0,
    };
    struct buf *request = buf_create((uint32_t)(sizeof(head) + head.name_size + head.key_size + head.content_type_size +
                                                head.value_size + sizeof(event->origin) + spare));
    if (request == NULL)
        return NULL;
    uint8_t *at = mempcpy(request->data, &head, sizeof(head));
    at = mempcpy(at, name, head.name_size);
    at = mempcpy(at, lambda__event_key(event), head.key_size);
    at = mempcpy(at, lambda__event_content_type(event), head.content_type_size);
    if (head.value_size > 0)
        memcpy(at, event->value, head.value_size);
    memcpy(at + head.value_size, &event->origin, sizeof(event->origin));
    return request;
}

static struct errand_event of_event(const struct lambda__event *event)
{
    return (struct errand_event){.head = {.revision = event->revision,
                                          .version = event->version,
                                          .time = event->time,
                                          .object_time = event->object_time,
                                          .origin = event->origin,
                                          .operation = event->operation,
                                          .value_size = (uint32_t)event->value_size,
                                          .key_size = (uint16_t)event->key_size,
                                          .content_type_size = (uint16_t)event->content_type_size,
                                          .deleted = event->deleted},
                                 .key = lambda__event_key(event),
                                 .content_type = lambda__event_content_type(event),
                                 .value = event->value};
}

static struct errand_event of_member(const struct lambda__member *member)
{
    const struct sluice_event *view = &member->view;
    return (struct errand_event){.head = {.revision = view->object.revision,
                                          .version = view->object.version,
                                          .time = view->object.time_ns,
                                          .object_time = view->object.object_time_ns,
                                          .origin = member->origin,
                                          .operation = member->operation,
                                          .value_size = (uint32_t)view->object.size,
                                          .key_size = (uint16_t)strlen(view->object.key),
                                          .content_type_size = (uint16_t)member->content_type_size,
                                          .deleted = view->object.deleted != 0},
                                 .key = view->object.key,
                                 .content_type = view->object.content_type,
                                 .value = view->object.value};
}

static struct buf *with_events(const struct lambda__event *event, const struct lambda__batch *batch, size_t spare)
{
    const struct lambda_feed *feed = event->item.feed;
    struct errand errand;
    errand.lambda = event->lambda->version;
    errand.epoch = feed->epoch;
    errand.head = (struct wire_errand){.attempts = event->attempts,
                                       .conflicts = event->conflicts,
                                       .count = batch == NULL ? 1 : batch->count,
                                       .flags = (uint32_t)((feed->triggers ? ERRAND_TRIGGER : 0) |
                                                           (event->timer ? ERRAND_TIMER : 0) |
                                                           (event->replays ? ERRAND_REPLAY : 0))};
    memcpy(errand.head.name, feed->slot->name, sizeof(feed->slot->name));
    errand.events[0] = of_event(event);
    for (uint32_t i = 1; batch != NULL && i < batch->count; i++)
        errand.events[i] = of_member(&batch->members[i]);
    struct buf *request = buf_create((uint32_t)(errand_write(&errand, NULL) + spare));
    if (request != NULL)
        (void)errand_write(&errand, request->data);
    return request;
}

struct buf *lambda__request_make(const struct lambda__event *event, const struct lambda__batch *batch, size_t spare)
{
    return lambda__sends_events(event->lambda) ? with_events(event, batch, spare) : for_replica(event, spare);
}
