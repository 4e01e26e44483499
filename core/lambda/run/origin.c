/* "cut": "origin" as the host applies it to a run. The node does the reads. */
#include "core/lambda/delivery/feed__.h"
#include "core/lambda/run/origin__.h"

void lambda__origin_cut(struct lambda_call *call, const struct lambda__event *event)
{
    if (event->lambda->options.cut != LAMBDA_CUT_ORIGIN)
        return;
    call->cut_time = event->origin.time;
    call->cut_origin = event->origin.id;
    call->cut_is_old = run_origin_is_old(&event->origin) || event->replays;
}
