#include "core/consensus/delays.h"

#include <string.h>

static void rank(uint64_t longest[DELAYS_RANK], uint64_t stall_ns)
{
    for (int i = 0; i < DELAYS_RANK; i++) {
        uint64_t held = longest[i];
        if (stall_ns > held) {
            longest[i] = stall_ns;
            stall_ns = held;
        }
    }
}

static void estimate(struct delays *self)
{
    uint64_t all[DELAYS_RANK];
    memcpy(all, self->longest[0], sizeof(all));
    for (int i = 0; i < DELAYS_RANK; i++)
        rank(all, self->longest[1][i]);
    rank(all, self->stall_ns);
    self->estimate_ns = all[DELAYS_RANK - 1];
}

static void finish_stall(struct delays *self)
{
    rank(self->longest[0], self->stall_ns);
    self->stall_ns = 0;
}

uint64_t delays_estimate(struct delays *self, uint64_t now_ns)
{
    uint64_t period = now_ns / DELAYS_PERIOD_NS;
    if (period == self->period)
        return self->estimate_ns;
    finish_stall(self);
    for (int i = 0; i < DELAYS_RANK; i++) {
        self->longest[1][i] = period == self->period + 1 ? self->longest[0][i] : 0;
        self->longest[0][i] = 0;
    }
    self->period = period;
    estimate(self);
    return self->estimate_ns;
}

void delays_note(struct delays *self, uint64_t from_ns, uint64_t delay_ns, uint64_t now_ns)
{
    (void)delays_estimate(self, now_ns);
    if (from_ns >= self->stall_seen_ns) {
        finish_stall(self);
        self->stall_seen_ns = now_ns;
    }
    if (delay_ns > self->stall_ns)
        self->stall_ns = delay_ns;
    estimate(self);
}
