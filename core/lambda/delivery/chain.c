/* Runaway loops: events at the end of a long chain of lambda runs are reported and throttled, or parked. */
#include <stdio.h>

#include "core/lambda/delivery/delivery__.h"

#define HOP_PAUSE_NS (100 * NS_PER_MS) /* before each event: one chain makes 10 hops a second */
#define SPACING_NS   (10 * NS_PER_MS)  /* between a lambda's events on a node, which bounds chains that branch */

/* A loop branches if one origin reaches a lambda this often, over chains of this many different lengths. */
#define BRANCHING_EVENTS  1000u
#define BRANCHING_LENGTHS 3
#define SAMPLE_IDLE_NS    NS_PER_S

static void park(struct lambda__event *event)
{
    struct lambda__slot *slot = event->item.feed->slot;
    (void)snprintf(slot->last_failure, sizeof(slot->last_failure),
                   "%s comes from a chain of %u lambda runs, and max_hops is %u, so it is parked",
                   lambda__event_label(event).text, lambda__chain_length(event), event->lambda->options.max_hops);
    lambda__say(slot, "%s", slot->last_failure);
    lambda__condemn(event, slot->last_failure, PARKED_RETRY_MANUAL);
}

uint64_t lambda__chain_due(struct lambda__event *event)
{
    struct lambda__slot *slot = event->item.feed->slot;
    if (event->item.feed->guest == NULL && event->lambda->options.max_hops != 0)
        park(event);
    if (event->gates == LAMBDA__THROTTLED || event->lambda->options.max_hops != 0 || event->item.feed->guest != NULL)
        return 0;
    uint64_t now = slot->delivery->now_ns;
    bool begins = slot->throttled_ns + NS_PER_S < now;
    event->gates = LAMBDA__THROTTLED;
    slot->statistics.throttled++;
    slot->throttled_ns += SPACING_NS;
    if (slot->throttled_ns < now + HOP_PAUSE_NS)
        slot->throttled_ns = now + HOP_PAUSE_NS;
    (void)snprintf(slot->last_failure, sizeof(slot->last_failure),
                   "%s comes from a chain of %u lambda runs, so it is throttled. Does a lambda write what it watches? "
                   "End the loop, set max_hops, or mark the cycle in a graph with \"loop\": true",
                   lambda__event_label(event).text, lambda__chain_length(event));
    if (begins)
        lambda__say(slot, "%s", slot->last_failure);
    return slot->throttled_ns;
}

/* A loop with two writes per run needs 2^100 events to get a long chain. One origin is followed at a time, until it
 * goes quiet; a runaway soon has most of the events, so it is picked. Such a loop is not throttled, because a recursion
 * that ends, such as a pyramid of tiles, looks the same. */
void lambda__chain_sample(const struct lambda__event *event)
{
    struct lambda__slot *slot = event->item.feed->slot;
    struct lambda__branching *self = &slot->branching;
    if (event->lambda->options.max_hops != 0 || event->item.feed->guest != NULL ||
        run_origin_cycle_hops(&event->origin) != 0 || event->attempts != 0 || event->conflicts != 0 || event->timer ||
        lambda__chain_long(event))
        return;
    uint64_t now = slot->delivery->now_ns;
    if (self->origin != event->origin.id) {
        if (now < self->seen_ns + SAMPLE_IDLE_NS)
            return;
        *self = (struct lambda__branching){.origin = event->origin.id};
    }
    self->seen_ns = now;
    self->lengths |= UINT64_C(1) << (lambda__chain_length(event) % 64);
    if (++self->events % BRANCHING_EVENTS != 0 || __builtin_popcountll(self->lengths) < BRANCHING_LENGTHS)
        return;
    (void)snprintf(slot->last_failure, sizeof(slot->last_failure),
                   "one write has caused at least %llu runs of this lambda, and %s comes from a chain of %u. Does a "
                   "lambda write several keys that it watches? End the loop, or set max_hops",
                   (unsigned long long)self->events, lambda__event_label(event).text, lambda__chain_length(event));
    if (self->events == BRANCHING_EVENTS)
        lambda__say(slot, "%s", slot->last_failure);
}
