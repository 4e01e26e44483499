/* An event waits until its event time is final below the lambda's prefixes. That moment, the join cut, follows from the
 * event's two times and the lateness, so every node and every attempt computes the same one, and nothing is stored. */
#include <sys/param.h>

#include "core/lambda/delivery/delivery__.h"
#include "core/lambda/delivery/join__.h"

/* Leaves room to add a reading of a clock. */
static uint64_t add(uint64_t time, uint64_t duration)
{
    return time > INT64_MAX || duration > INT64_MAX - time ? INT64_MAX : time + duration;
}

/* A sensor whose clock is far ahead must not block its key, so it gets provisional results instead. */
struct lambda__join lambda__join_of(const struct lambda *lambda, uint64_t time, uint64_t object_time)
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
    const uint64_t cut = lambda__join_of(event->lambda, event->time, object_time).cut;
    return cut > event->time ? cut - event->time : 0;
}

/* How long it is until `extra_ns` after the join cut. Cluster time can be far ahead of this node's clock, but it had
 * reached the event's timestamp when the event was queued. A small lead, as after a pause of the reactor, can vanish
 * during the wait, so it does not count. */
static uint64_t time_left(const struct lambda__event *event, uint64_t extra_ns)
{
    const uint64_t delay = lambda__join_delay(event), now = lambda__delivery(event)->wall_ns;
    const uint64_t queued = lambda__delivery(event)->now_ns - event->entered_ns,
                   age = now > event->time ? now - event->time : 0;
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

uint64_t lambda__join_due(const struct lambda__event *event)
{
    uint64_t left = time_left(event, 0);
    if (left == 0 && event->lambda->options.batch_ms != 0 && event->attempts == 0)
        left = batch_time_left(event);
    return left == 0 ? 0 : lambda__delivery(event)->now_ns + left;
}

uint64_t lambda__join_after(const struct lambda__event *event)
{
    const uint64_t now = lambda__delivery(event)->wall_ns, cut = event->time + lambda__join_delay(event);
    /* A batch has the cut of its last event. A lateness that was raised meanwhile gives a cut in the future. */
    return MAX(event->time, event->batch_end != 0 ? now : MIN(cut, now));
}
