/* An event waits until its event time is final below the lambda's prefixes. Where only clients write there and no pool
 * has sources, that moment follows from the event's two times and the lateness. Otherwise the host tracks the lambda's
 * inputs, and the event waits for those. */
#include <sys/param.h>

#include "core/lambda/delivery/delivery__.h"
#include "core/lambda/delivery/join__.h"
#include "core/lambda/delivery/remote__.h"
#include "protocol/lambda/graph/stages.h"

/* Leaves room to add a reading of a clock. */
static uint64_t add(uint64_t time, uint64_t duration)
{
    return time > INT64_MAX || duration > INT64_MAX - time ? INT64_MAX : time + duration;
}

/* A sensor whose clock is far ahead must not block its key, so it gets provisional results instead. */
static uint64_t awaited_time(const struct lambda *lambda, uint64_t time, uint64_t object_time)
{
    return add(MIN(object_time, add(time, atomic_load(&lambda->lateness_ns))),
               lambda->options.wait_ahead_ms * NS_PER_MS);
}

static uint64_t clock_cut(const struct lambda *lambda, uint64_t time, uint64_t object_time)
{
    return add(awaited_time(lambda, time, object_time), atomic_load(&lambda->lateness_ns));
}

struct lambda__join lambda__join_of(const struct lambda *lambda, uint64_t time, uint64_t object_time,
                                    struct wire_run_join bounds)
{
    const uint64_t by_clock = clock_cut(lambda, time, object_time);
    const uint64_t cut = MAX(bounds.final_at != 0 ? MIN(by_clock, bounds.final_at) : by_clock, bounds.at_least);
    return (struct lambda__join){.event_time = awaited_time(lambda, time, object_time), .cut = cut, .reach = cut};
}

static bool inputs_lack(const struct lambda *lambda, uint64_t time, uint64_t object_time)
{
    const struct lambda__inputs *inputs = &lambda->inputs;
    return inputs->tracked && (inputs->time < time || inputs->event_time < awaited_time(lambda, time, object_time));
}

bool lambda__join_early(const struct lambda *lambda, uint64_t time, uint64_t object_time, uint64_t now)
{
    return (!lambda->inputs.has_sources && clock_cut(lambda, time, object_time) > now) ||
           inputs_lack(lambda, time, object_time);
}

static uint64_t event_time_of(const struct lambda__event *event)
{
    return lambda__event_internal(event) ? event->origin.object_time : event->object_time;
}

/* A version that is out of service only finishes what its successor does not watch, and nobody tracks its inputs. */
bool lambda__join_awaits_inputs(const struct lambda__event *event)
{
    const struct lambda *lambda = event->lambda;
    if (!lambda->inputs.tracked || event->item.feed->guest != NULL || !lambda_active(lambda))
        return false;
    const uint64_t start = lambda__backfill_start(event);
    return inputs_lack(lambda, event->time, event_time_of(event)) || lambda->inputs.time < start ||
           lambda->inputs.history < start;
}

uint64_t lambda__join_delay(const struct lambda__event *event)
{
    const struct lambda *lambda = event->lambda;
    const bool has_waited = event->replays && !lambda__event_resumed(event);
    if (!lambda__joins(lambda) || has_waited || event->item.feed->guest != NULL ||
        (lambda->inputs.has_sources && lambda_active(lambda)))
        return 0;
    const uint64_t cut = clock_cut(lambda, event->time, event_time_of(event));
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
    return (lambda__joins(event->lambda) && !event->superseded &&
            (time_left(event, 0) > 0 || lambda__join_awaits_inputs(event))) ||
           (lambda__delivery(event)->branch_count > 0 && lambda__branches_early_until_ns(event) != 0);
}

/* The feed's newest event tells the pools that their sources' progress is of use beyond this one. */
static void demand_inputs(const struct lambda__event *event)
{
    struct lambda__inputs *inputs = &event->lambda->inputs;
    const struct lambda__event *newest = event->item.feed->newest;
    const uint64_t awaited = MAX(awaited_time(event->lambda, event->time, event_time_of(event)), 1);
    inputs->first = inputs->first == 0 ? awaited : MIN(inputs->first, awaited);
    inputs->last = MAX(MAX(inputs->last, awaited), awaited_time(event->lambda, newest->time, event_time_of(newest)));
}

/* The same, for a step that the tracker of the inputs has not caused. */
static void ask_for_inputs(const struct lambda__event *event)
{
    const uint64_t first = event->lambda->inputs.first;
    demand_inputs(event);
    lambda__delivery(event)->actions->needs_watermarks |= event->lambda->inputs.first != first;
}

static bool waits_for_batch(const struct lambda__event *event)
{
    return event->lambda->options.batch_ms != 0 && event->attempts == 0;
}

/* The event that would fill its batch; NULL: that has yet to come. */
static const struct lambda__event *last_of_batch(const struct lambda__event *event)
{
    const struct lambda__event *last = event;
    for (uint32_t i = 1; last != NULL && i < event->lambda->options.batch; i++)
        last = last->newer;
    return last;
}

/* Only events whose wait is over fill a batch. */
static uint64_t batch_time_left(const struct lambda__event *event)
{
    const struct lambda__event *last = last_of_batch(event);
    const uint64_t batch_ns = event->lambda->options.batch_ms * NS_PER_MS, timeout = time_left(event, batch_ns);
    const uint64_t full = last != NULL ? time_left(last, 0) : timeout;
    if (last == NULL || full != 0 || !lambda__join_awaits_inputs(last))
        return MIN(timeout, full);
    ask_for_inputs(last);
    const uint64_t queued = lambda__delivery(event)->now_ns - event->entered_ns;
    return MAX(timeout, batch_ns - MIN(queued, batch_ns)); /* with sources, there is no `timeout` */
}

void lambda__join_demand_successor(const struct lambda__event *event)
{
    if (!event->lambda->latest || event->attempts <= (event->state == LAMBDA__RUNNING))
        return;
    const struct lambda__event *next = event->behind;
    while (next != NULL && (next->superseded || !lambda__join_awaits_inputs(next)))
        next = next->behind;
    if (next != NULL)
        ask_for_inputs(next);
}

bool lambda__join_holds(struct lambda__event *event)
{
    struct delivery *delivery = lambda__delivery(event);
    uint64_t left = time_left(event, 0);
    if (left == 0 && lambda__join_awaits_inputs(event)) {
        ask_for_inputs(event);
        lambda__event_wait(event, LAMBDA__FOR_JOIN, 0);
        return true;
    }
    if (left == 0 && waits_for_batch(event))
        left = batch_time_left(event);
    if (left != 0)
        lambda__event_wait(event, LAMBDA__FOR_JOIN, delivery->now_ns + left);
    return left != 0;
}

/* The event for whose inputs it waits: itself, or the last of its batch. NULL: it waits for something else. */
static const struct lambda__event *whose_inputs(const struct lambda__event *event)
{
    if (event->state != LAMBDA__WAITING || event->wait != LAMBDA__FOR_JOIN)
        return NULL;
    if (!alarm_is_set(&event->alarm))
        return event;
    const struct lambda__event *last = waits_for_batch(event) ? last_of_batch(event) : NULL;
    return last != NULL && time_left(last, 0) == 0 ? last : NULL;
}

void lambda__joins_follow(struct lambda__slot *slot)
{
    for (struct lambda_feed *feed = slot->feeds; feed != NULL; feed = feed->next)
        for (struct lambda__event *event = feed->oldest; event != NULL; event = event->newer) {
            lambda__join_demand_successor(event);
            const struct lambda__event *awaited = whose_inputs(event);
            if (awaited == NULL)
                continue;
            if (lambda__join_awaits_inputs(awaited))
                demand_inputs(awaited);
            else
                lambda__event_reconsider(event);
        }
}

/* A backfill sees history as it was when the backfill began, and a replay as it was when it was asked for. A repeat
 * that wrote nothing has no commit, so it can run again after later ones. It must then see what those have seen. */
struct wire_run_join lambda__join_bounds(const struct lambda__event *event)
{
    const struct lambda *lambda = event->lambda;
    if (event->item.feed->guest != NULL)
        return event->item.feed->guest->terms.join;
    const uint64_t own = lambda__event_resumed(event) ? MAX(event->time, event->item.feed->inherited)
                         : event->replays             ? event->time
                                                      : lambda__backfill_start(event);
    const bool is_final = lambda->inputs.has_sources && lambda_active(lambda);
    return (struct wire_run_join){.at_least = MAX(own, lambda->inputs.written),
                                  .final_at = is_final ? lambda->inputs.final_at : 0};
}

uint64_t lambda__join_after(const struct lambda__event *event)
{
    const uint64_t now = lambda__delivery(event)->wall_ns, cut = event->time + lambda__join_delay(event);
    /* A batch has the cut of its last event. A lateness that was raised meanwhile gives a cut in the future. */
    const struct lambda__inputs *inputs = &event->lambda->inputs;
    const uint64_t tracked = MAX(inputs->written, inputs->has_sources ? inputs->final_at : 0);
    const bool is_batch = event->batch_end != 0 || event->outbox.after != 0;
    return MAX(MAX(event->time, tracked), is_batch ? now : MIN(cut, now));
}
