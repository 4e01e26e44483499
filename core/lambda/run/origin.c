/* "cut": "origin" as the host applies it to a run, and the origin of a parked event. The node does the reads. */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#include "core/lambda/delivery/feed__.h"
#include "core/lambda/run/origin__.h"

void lambda__origin_cut(struct lambda_call *call, const struct lambda__event *event)
{
    if (event->lambda->options.cut != LAMBDA_CUT_ORIGIN)
        return;
    call->cut_time = event->origin.time;
    call->cut_origin = event->origin.id;
}

void lambda__origin_inherit(const struct lambda__event *event, struct lambda__effect *effect)
{
    if (event->lambda->options.cut != LAMBDA_CUT_ORIGIN || effect->remove || (effect->flags & WIRE_OBJECT_TIME) != 0)
        return;
    effect->flags |= WIRE_OBJECT_TIME;
    effect->object_time = event->origin.object_time;
}

/* As text, because JSON integers have only 63 bits here. */
json_t *lambda__origin_json(const struct run_origin *origin)
{
    return json_sprintf("%llu %llu %llu", (unsigned long long)origin->time, (unsigned long long)origin->object_time,
                        (unsigned long long)origin->id);
}

void lambda__origin_of_replay(struct lambda__event *event)
{
    json_t *note = event->value_size == 0 ? NULL : json_loadb(event->value, event->value_size, 0, NULL);
    const char *text = json_string_value(json_object_get(note, "origin"));
    json_int_t time = json_integer_value(json_object_get(note, "time_ns"));
    struct run_origin origin = {0};
    if (text != NULL) {
        char *rest;
        origin.time = strtoull(text, &rest, 10);
        origin.object_time = strtoull(rest, &rest, 10);
        origin.id = strtoull(rest, &rest, 10);
    }
    if (json_is_true(json_object_get(note, "yields")))
        origin.cycle_hops = RUN_ORIGIN_BACKGROUND;
    json_decref(note);
    if (origin.time != 0 && origin.id != 0)
        event->origin = origin;
    else if (time > 0) /* an earlier release wrote the note: the event counts as its own origin */
        event->origin.time = event->origin.object_time = (uint64_t)time;
}
