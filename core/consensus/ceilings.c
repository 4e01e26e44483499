#include "core/consensus/ceilings.h"

#include <string.h>

#include "core/base/panic.h"

void ceilings_add(struct ceilings_unsynced *self, uint64_t ceiling, uint64_t sequence)
{
    ASSERT(self->count == 0 || ceiling > self->items[self->count - 1].ceiling);
    self->count += self->count < CEILINGS_UNSYNCED_MAX;
    self->items[self->count - 1].ceiling = ceiling;
    self->items[self->count - 1].sequence = sequence;
}

uint64_t ceilings_synced(struct ceilings_unsynced *self, uint64_t sequence)
{
    uint64_t highest = 0;
    uint32_t synced = 0;
    while (synced < self->count && self->items[synced].sequence <= sequence)
        highest = self->items[synced++].ceiling;
    self->count -= synced;
    memmove(self->items, self->items + synced, self->count * sizeof(self->items[0]));
    return highest;
}

void ceilings_time(struct ceilings_timer *self, uint64_t wanted, uint64_t durable, uint64_t now_ns)
{
    if (self->awaited != 0 && (durable >= self->awaited || now_ns - self->since_ns > self->took_ns))
        self->took_ns = now_ns - self->since_ns;
    if (durable >= self->awaited) {
        self->awaited = wanted > durable ? wanted : 0;
        self->since_ns = now_ns;
    }
}
