/* An event waits until its event time is final below the lambda's prefixes. That moment, the join cut, follows from the
 * event's two times and the lateness, so every node and every attempt computes the same one, and nothing is stored. */
#include <sys/param.h>

#include "core/lambda/delivery/join__.h"

#define RECHECK_NS (5 * NS_PER_S) /* a long wait ends early if the lateness is lowered or the lambda is replaced */

/* Leaves room to add a reading of a clock. */
static uint64_t add(uint64_t time, uint64_t duration)
{
    return time > INT64_MAX || duration > INT64_MAX - time ? INT64_MAX : time + duration;
}

/* A sensor whose clock is far ahead must not block its key, so it gets provisional results instead. */
static struct lambda__join join_of(const struct lambda *lambda, uint64_t time, uint64_t object_time)
{
    const uint64_t lateness = atomic_load(&lambda->lateness_ns), awaited = MIN(object_time, add(time, lateness));
    const uint64_t cut = add(awaited, lateness);
    return (struct lambda__join){.event_time = awaited, .cut = cut, .reach = cut};
}

uint64_t lambda__join_delay(const struct lambda__event *event)
{
    if (!lambda__joins(event->lambda) || event->replays || event->item.feed->guest != NULL)
        return 0;
    const uint64_t object_time = event->timer ? event->origin.object_time : event->object_time;
    const uint64_t cut = join_of(event->lambda, event->time, object_time).cut;
    return cut > event->time ? cut - event->time : 0;
}

/* How long it is until `extra_ns` after the join cut. Cluster time can be far ahead of this node's clock, but it had
 * reached the event's timestamp when the event was queued. A small lead, as after a pause of the reactor, can vanish
 * during the wait, so it does not count. */
static uint64_t time_left(const struct lambda__event *event, uint64_t extra_ns)
{
    const uint64_t delay = lambda__join_delay(event), now = clock_realtime_ns();
    const uint64_t queued = clock_monotonic_ns() - event->entered_ns, age = now > event->time ? now - event->time : 0;
    const bool far_ahead = event->time + queued > now + HLC_AHEAD_MAX_NS;
    const uint64_t waited = far_ahead || age >= delay ? MAX(queued, age) : age;
    return delay == 0 || waited >= delay + extra_ns ? 0 : delay + extra_ns - waited;
}

bool lambda__join_pending(const struct lambda__event *event)
{
    return lambda__joins(event->lambda) && !event->superseded && time_left(event, 0) > 0;
}

/* Only events whose wait is over fill a batch. */
static uint64_t batch_time_left(const struct lambda__event *event)
{
    const struct lambda_options *options = &event->lambda->options;
    const struct lambda__event *last = event;
    for (uint32_t i = 1; last != NULL && i < options->batch; i++)
        last = last->newer;
    const uint64_t timeout = time_left(event, options->batch_ms * NS_PER_MS);
    const uint64_t full = last != NULL ? time_left(last, 0) : timeout;
    return MIN(timeout, full);
}

uint64_t lambda__join_due(struct lambda__event *event)
{
    if (event->entered_ns == 0) /* it was queued for a version without a join */
        event->entered_ns = clock_monotonic_ns();
    if (event->sending || event->superseded)
        return 0;
    uint64_t left = time_left(event, 0);
    if (left == 0 && event->lambda->options.batch_ms != 0 && event->attempts == 0)
        left = batch_time_left(event);
    return left == 0 ? 0 : clock_monotonic_ns() + MIN(left, RECHECK_NS);
}

/* The previous leader may have run an inherited event, whatever this node's clock says. */
bool lambda_feed_postpones(const struct lambda_feed *feed, const struct version *version)
{
    if (version->time <= feed->inherited)
        return false;
    const bool canary = feed->canary != NULL && map_key_place(version->key, version->key_size) < feed->share;
    const struct lambda *lambda = canary ? feed->canary : feed->serving;
    return lambda__joins(lambda) && join_of(lambda, version->time, version->object_time).cut > clock_realtime_ns();
}

void lambda__joins_follow(struct lambda_host *host, const struct map *map)
{
    for (const struct lambda__slot *slot = host->slots; slot != NULL; slot = slot->next) {
        struct lambda *const versions[] = {slot->current, slot->upcoming, slot->canary, slot->canary_upcoming};
        for (size_t i = 0; i < 4; i++)
            if (versions[i] != NULL)
                atomic_store(&versions[i]->lateness_ns, wait_for_lateness(versions[i]->options.wait_for, map));
    }
}

/* --- Runs -----------------------------------------------------------------------------------------------------------
 */

void lambda__join_begin(struct sluice_context *context)
{
    for (uint32_t i = 0; i < MAX(context->event_count, 1); i++) {
        const struct sluice_event *event = context->event_count > 0 ? context->events[i] : context->event;
        const struct lambda__join join = join_of(context->lambda, event->object.time_ns, event->object.object_time_ns);
        if (join.cut > context->join.cut)
            context->join = join;
    }
}

uint64_t lambda__join_after(const struct lambda__event *event)
{
    const uint64_t now = clock_realtime_ns(), cut = event->time + lambda__join_delay(event);
    /* A batch has the cut of its last event. A lateness that was raised meanwhile gives a cut in the future. */
    return MAX(event->time, event->batch_end != 0 ? now : MIN(cut, now));
}

void lambda__join_extend(struct lambda_call *call, uint64_t time)
{
    call->at = MAX(call->at, time);
    call->cut_time = MAX(call->cut_time, time);
}
