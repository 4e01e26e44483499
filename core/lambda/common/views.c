/* What the engine, its workers and the reactor all need to know of an event. */
#include <jansson.h>
#include <stdio.h>
#include <string.h>

#include "core/lambda/delivery/feed__.h"
#include "core/lambda/delivery/remote__.h"
#include "protocol/backup/restored_losses.h"
#include "protocol/lambda/run_load.h"
#include "protocol/lambda/timer_head.h"
#include "protocol/lambda/window_origin.h"
#include "protocol/stored_type.h"

struct sluice_event lambda__event_view(const struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    const char *type = lambda__event_content_type(event), *labels = stored_type_labels(type, event->content_type_size);
    const bool is_marked =
        event->deleted && purge_type_read(type, event->content_type_size, &(uint64_t){0}); /* by a backup */
    const uint64_t timeout_ns = lambda__deadline_ns(event->lambda);
    return (struct sluice_event){
        .size = sizeof(struct sluice_event),
        .attempt = event->attempts,
        .object =
            {
                .key = lambda__event_key(event),
                .content_type = is_marked ? "" : type,
                .value = event->value,
                .size = event->value_size,
                .version = event->version,
                .revision = feed->triggers ? 0 : event->revision,
                .time_ns = event->time,
                .object_time_ns = event->object_time,
                .shard = feed->shard,
                .deleted = event->deleted,
            },
        .timeout_ns = timeout_ns,
        .origin_time_ns = event->origin.time,
        .origin_object_time_ns = event->origin.object_time,
        .hops = event->origin.hops,
        .labels = labels,
        /* With every member named, the compiler does not clear the whole structure first. */
        .traceparent = NULL,
        .run_traceparent = NULL,
        .timer = NULL,
        .window_start_ns = 0,
        .window_end_ns = 0,
        .inputs = NULL,
        .input_count = 0,
        .arrived = 0,
    };
}

/* Who runs again, after a failure or on another node, is the same step: of all these runs one counts. Where every
 * replica runs the lambda, each node's counts. */
void lambda__trace_step(const struct lambda__event *event, struct sluice_trace *trace)
{
    const struct lambda_feed *feed = event->item.feed;
    uint64_t step, node = event->lambda->placement == LAMBDA_ALL ? feed->delivery->options.node : 0;
    memcpy(&step, trace->parent, sizeof(step));
    step = lambda__mix(feed->client ^ lambda__mix(step ^ event->time) ^ node << 32 ^ event->operation);
    step += step == 0;
    memcpy(trace->parent, &step, sizeof(step));
}

json_t *lambda__record_read(const void *value, uint64_t size)
{
    json_t *record = size == 0 || value == NULL ? NULL : json_loadb((const char *)value, size, 0, NULL);
    if (json_is_object(record))
        return record;
    json_decref(record);
    return NULL;
}

json_t *lambda__record_of(const struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    json_t *record = event->replays ? lambda__record_read(event->value, event->value_size) : NULL;
    return record != NULL
               ? record
               : json_pack("{s:s, s:I, s:I, s:I, s:I}", "key", lambda__event_key(event), "version",
                           (json_int_t)event->version, "shard", (json_int_t)feed->shard, "revision",
                           (json_int_t)(feed->triggers ? 0 : event->revision), "time_ns", (json_int_t)event->time);
}

/* As text, because JSON integers have only 63 bits here. */
bool lambda__record_origin(json_t *record, const struct run_origin *origin)
{
    return json_object_set_new(record, "origin",
                               json_sprintf("%llu %llu %llu", (unsigned long long)origin->time,
                                            (unsigned long long)origin->object_time, (unsigned long long)origin->id)) ==
               0 &&
           (run_origin_marks(origin) == 0 ||
            json_object_set_new(record, "marks", json_integer(run_origin_marks(origin))) == 0);
}

struct lambda__label lambda__event_label(const struct lambda__event *event)
{
    struct lambda__label label;
    struct lambda__timer_head head = {0};
    json_auto_t *record = event->replays ? lambda__record_read(event->value, event->value_size) : NULL;
    const char *key = json_string_value(json_object_get(record, "key"));
    const char *timer = json_string_value(json_object_get(record, "timer"));
    const unsigned long long version =
        key == NULL ? event->version : (unsigned long long)json_integer_value(json_object_get(record, "version"));
    size_t timer_size = timer == NULL ? 0 : strlen(timer);
    if (event->timer && event->value != NULL && event->value_size >= sizeof(head)) {
        memcpy(&head, event->value, sizeof(head));
        timer = (const char *)event->value + sizeof(head);
        timer_size = head.text_size <= event->value_size - sizeof(head) ? head.text_size : 0;
    }
    key = key == NULL ? lambda__event_key(event) : key;
    if (timer_size > 0)
        (void)snprintf(label.text, sizeof(label.text), "\"%.*s\"%s%.900s", (int)timer_size, timer,
                       key[0] == '\0' ? "" : " of ", key);
    else
        (void)snprintf(label.text, sizeof(label.text), "%s version %llu", key, version);
    return label;
}

void lambda__lost_error(const struct lambda__event *event, char error[LAMBDA__ERROR_BYTES])
{
    (void)snprintf(error, LAMBDA__ERROR_BYTES, "the value of %s is corrupt on all replicas, so no handler can get it",
                   lambda__event_label(event).text);
}

uint32_t lambda__replayed_place(const void *value, uint64_t size)
{
    json_auto_t *record = lambda__record_read(value, size);
    const char *key = json_string_value(json_object_get(record, "key"));
    return key == NULL ? MAP_SHARE_WHOLE : map_key_place(key, strlen(key));
}

bool lambda__event_is_input(const struct lambda__event *event)
{
    const struct lambda *lambda = event->lambda;
    for (size_t i = lambda->inputs_at; i < lambda->inputs_at + lambda->input_count; i++)
        if (lambda->wanted[i].pattern != NULL && pattern_match(lambda->wanted[i].pattern, event->text, event->key_size))
            return true;
    return false;
}

bool lambda__watched(const struct lambda *lambda, const char *key, size_t size)
{
    for (size_t i = 0; i < lambda->wanted_count; i++)
        if (lambda->wanted[i].pattern != NULL && pattern_match(lambda->wanted[i].pattern, key, size))
            return true;
    return false;
}

/* Nodes drop finished backfills from the front of a version's list at different times, so places count from its end. */
static uint32_t place_of(const struct map_background *backfill)
{
    uint32_t place = 0;
    for (; backfill != NULL; backfill = backfill->next)
        place++;
    return place;
}

uint32_t lambda__backfill_terms(const struct lambda__event *event)
{
    const uint32_t place = place_of(map_background_find(&event->lambda->background, event->item.feed->background));
    return RUN_TERMS_SOURCE | place << RUN_TERMS_PLACE_SHIFT;
}

const struct map_background *lambda__own_backfill(const struct lambda__event *event)
{
    const struct lambda_feed *feed = event->item.feed;
    const struct map_background *each = &event->lambda->background;
    if (feed->guest == NULL)
        return map_background_find(each, feed->background);
    for (uint32_t place = place_of(each); place > feed->guest->terms.flags >> RUN_TERMS_PLACE_SHIFT; place--)
        each = each->next;
    return each;
}

json_t *lambda__backfill_pins(const struct lambda__event *event)
{
    if (lambda__event_resumed(event) &&
        !lambda__event_revises(event)) /* its record has those that applied in the original store */
        return NULL;
    const struct lambda *lambda = event->lambda;
    const struct run_origin *origin = &event->origin;
    const uint64_t time = run_origin_is_window(origin) ? origin->object_time : origin->time;
    return map_background_pins(&lambda->background, lambda__own_backfill(event), lambda->pins, lambda->pins_until_ns,
                               time, event->time);
}

uint64_t lambda__mix(uint64_t hash)
{
    hash = (hash ^ (hash >> 30)) * UINT64_C(0xbf58476d1ce4e5b9);
    hash = (hash ^ (hash >> 27)) * UINT64_C(0x94d049bb133111eb);
    return hash ^ hash >> 31;
}
