/* Counts how long events and their effects have taken; ../arrival.c reports it. */
#include <string.h>

#include "core/lambda/delivery/delivery__.h"

/* Clocks of two machines may differ by more than it took. */
static void note(struct graph_time *time, uint64_t since, uint64_t now)
{
    graph_time_note(time, now > since ? now - since : 0);
}

void lambda__arrived(const struct lambda__event *event)
{
    struct lambda__slot *slot = event->item.feed->slot;
    struct lambda__recent *recent = &slot->recent;
    const uint64_t now = slot->delivery->wall_ns, age_ns = now > event->time ? now - event->time : 0;
    recent->finished++;
    if (event->time > slot->registered_ns && event->item.feed->background == 0) {
        recent->results++;
        recent->age_ns += age_ns;
        if (age_ns > recent->periods[0].age_ns_max)
            recent->periods[0].age_ns_max = age_ns;
    }
    if (slot->arrival_count > 0)
        note(&slot->arrivals[0].time, event->origin.time, now);
}

void lambda__effect_arrived(const struct lambda__event *event, const struct lambda__effect *effect)
{
    struct lambda__slot *slot = event->item.feed->slot;
    for (size_t i = 1; i < slot->arrival_count; i++) {
        struct lambda__arrival *arrival = &slot->arrivals[i];
        const size_t size = strlen(arrival->prefix);
        if (effect->key_size < size || memcmp(effect->key, arrival->prefix, size) != 0)
            continue;
        note(&arrival->step, event->time, slot->delivery->wall_ns);
        if (arrival->ends)
            note(&arrival->time, event->origin.time, slot->delivery->wall_ns);
    }
}
