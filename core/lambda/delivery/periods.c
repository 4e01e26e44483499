/* Keeps copies of a lambda's totals from the last half minute; ../recent.c reports the differences. */
#include <string.h>

#include "core/lambda/delivery/job__.h"

struct lambda__totals lambda__recent_totals(const struct lambda__slot *slot, uint64_t now)
{
    const struct lambda__statistics *statistics = &slot->statistics;
    struct lambda__totals totals = {.runs = statistics->runs,
                                    .failures = statistics->failures,
                                    .parked = statistics->parked,
                                    .skipped = statistics->superseded + statistics->skipped,
                                    .finished = slot->recent.finished,
                                    .busy_ns = slot->recent.busy_ns,
                                    .results = slot->recent.results,
                                    .age_ns = slot->recent.age_ns};
    for (const struct lambda__run *run = slot->delivery->runs; run != NULL; run = run->next)
        if (run->feed->slot == slot && now > run->listed_ns)
            totals.busy_ns += now - run->listed_ns;
    return totals;
}

void lambda__recent_advance(struct lambda__slot *slot, uint64_t now)
{
    struct lambda__recent *self = &slot->recent;
    if (self->version != slot->wanted || self->periods[0].start_ns == 0) {
        self->version = slot->wanted;
        memset(self->periods, 0, sizeof(self->periods));
        self->periods[0] = (struct lambda__period){.start_ns = now, .before = lambda__recent_totals(slot, now)};
    }
    while (now >= self->periods[0].start_ns + LAMBDA__PERIOD_NS) {
        const uint64_t window_ns = (LAMBDA__PERIODS - 1) * LAMBDA__PERIOD_NS;
        const uint64_t next = self->periods[0].start_ns + LAMBDA__PERIOD_NS;
        const uint64_t start = now - next > window_ns ? now - window_ns : next;
        memmove(&self->periods[1], &self->periods[0], sizeof(self->periods) - sizeof(self->periods[0]));
        self->periods[0] = (struct lambda__period){.start_ns = start, .before = lambda__recent_totals(slot, start)};
    }
}
