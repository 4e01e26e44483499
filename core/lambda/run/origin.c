/* "cut": "origin" as the host applies it to a run, and the origin of a parked event. The node does the reads. */
#include <jansson.h>

#include "core/lambda/delivery/feed__.h"
#include "core/lambda/run/origin__.h"

void lambda__origin_cut(struct lambda_call *call, const struct lambda__event *event)
{
    if (event->lambda->options.cut != LAMBDA_CUT_ORIGIN)
        return;
    call->cut_time = event->origin.time;
    call->cut_origin = event->origin.id;
}

/* As text, because JSON integers have only 63 bits here. */
json_t *lambda__origin_json(const struct run_origin *origin)
{
    return json_sprintf("%llu %llu %llu", (unsigned long long)origin->time, (unsigned long long)origin->object_time,
                        (unsigned long long)origin->id);
}
