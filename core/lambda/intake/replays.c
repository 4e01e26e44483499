/* Events that ask for an earlier event to be handled: the replay of a parked one, or one that a restore has queued. */
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "core/lambda/intake/intake__.h"
#include "protocol/lambda/parked.h"
#include "protocol/lambda/waiting.h"
#include "protocol/lambda/withdrawn.h"

bool lambda__asks_replay(const struct lambda *lambda, const struct version *version)
{
    if (pattern_match(lambda->resumed, version->key, version->key_size))
        return (version->flags & VERSION_TOMBSTONE) == 0;
    return (version->flags & VERSION_TOMBSTONE) == 0 && version->content_type_size == strlen(PARKED_REPLAY_TYPE) &&
           memcmp(version->content_type, PARKED_REPLAY_TYPE, version->content_type_size) == 0 &&
           pattern_match(lambda->replays, version->key, version->key_size);
}

/* Its hops are counted from 0 again. */
static void take_origin(struct lambda__event *event, const json_t *record)
{
    const char *text = json_string_value(json_object_get(record, "origin"));
    const json_int_t time = json_integer_value(json_object_get(record, "time_ns"));
    struct run_origin origin = {0};
    if (text != NULL) {
        char *rest;
        origin.time = strtoull(text, &rest, 10);
        origin.object_time = strtoull(rest, &rest, 10);
        origin.id = strtoull(rest, &rest, 10);
    }
    if (json_is_true(json_object_get(record, "yields")))
        origin.cycle_hops = RUN_ORIGIN_BACKGROUND;
    origin.cycle_hops |= (uint32_t)json_integer_value(json_object_get(record, "marks")) & RUN_ORIGIN_MARKS;
    if (origin.time != 0 && origin.id != 0)
        event->origin = origin;
    else if (time > 0) /* an earlier release wrote the record: the event counts as its own origin */
        event->origin.time = event->origin.object_time = (uint64_t)time;
}

/* A restored event runs under its own key, so it keeps its place among that key's events. */
struct lambda__event *lambda__replay_create(struct lambda_feed *feed, struct lambda *lambda,
                                            const struct version *version, const struct run_origin *origin)
{
    json_auto_t *record = lambda__record_read(version->value, version->value_size);
    struct version named = *version;
    if (resume_is_key(version->key, version->key_size)) {
        const json_t *key = json_object_get(record, "key");
        const bool valid = json_string_length(key) > 0 && json_string_length(key) <= WIRE_KEY_BYTES_MAX;
        named.key = valid ? json_string_value(key) : "unknown"; /* its run fails, and parks it */
        named.key_size = (uint16_t)strlen(named.key);
        named.version = (uint64_t)json_integer_value(json_object_get(record, "version"));
    }
    struct lambda__event *event = lambda__event_create(feed, lambda, &named, origin);
    if (event != NULL) {
        event->replays = true;
        event->resends = json_object_get(record, PARKED_OUTBOX) != NULL;
        event->withdraws = !event->resends && json_object_get(record, WITHDRAWN_MEMBER) != NULL;
        event->automatic = parked_is_automatic(record);
        take_origin(event, record);
    }
    return event;
}
