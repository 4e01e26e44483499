/* Turns limits in bytes into cutoffs:
 *
 * 1. Start from the state machine's stored samples of its superseded bytes.
 * 2. Add a sample after each step of time or of bytes, and thin them out when the array is full.
 * 3. For a limit, take the time of the oldest sample since which no more than that was superseded.
 *
 * Invariants: there is always a sample, and the last one is not ahead of the state machine's count. */
#include "core/shard/retention/samples.h"

#include <string.h>
#include <sys/param.h>

#include "core/base/audit.h"
#include "core/shard/retention/scoped.h"

/* In a persistent shard with several scopes, the samples only bound the wait for readers, which concerns the strictest
 * scope first. */
uint64_t samples__cutoff(const struct replica *replica)
{
    return replica->memory_only ? scoped__dropped_before(replica)
                                : versions_cutoffs(replica->versions, UINT64_MAX).history_time;
}

/* Has no cutoff reached a superseded version yet? The first stored sample is that of the first such version until the
 * samples are thinned out, which leaves more than half of their maximum, or a first one that the cutoff has passed. */
static bool keeps_all_superseded(const struct replica *replica, const struct machine_sample *kept, uint32_t count)
{
    uint64_t cutoff = samples__cutoff(replica);
    return count > 0 && (cutoff == 0 || (count <= MACHINE_SAMPLES_MAX / 2 && cutoff < kept[0].time));
}

void samples__init(struct samples *self, const struct replica *replica, uint64_t period_ns)
{
    const struct machine_sample *kept = NULL;
    const uint32_t kept_count = machine_samples(replica->machine, &kept);
    ASSERT(kept_count <= MACHINE_SAMPLES_MAX); /* a state with more is refused as corrupt */
    *self = (struct samples){.step_ns = period_ns / 4 + 1, .period_ns = period_ns};
    /* Bytes count from the first sample on, unless those before it are still there too. */
    if (!replica->memory_only && keeps_all_superseded(replica, kept, kept_count))
        self->items[self->count++] = (struct machine_sample){0};
    for (uint32_t i = 0; i < kept_count; i++)
        self->items[self->count++] = kept[i];
    /* The bytes since the last stored sample count as superseded now. */
    self->items[self->count++] =
        (struct machine_sample){.time = host_time(replica->host), .bytes = machine_superseded(replica->machine)};
}

/* One sample before the cutoff is enough. If that frees none, every second sample goes and the step doubles. */
static void thin_out(struct samples *self, const struct replica *replica)
{
    const uint64_t from = samples__cutoff(replica);
    uint32_t gone = 0;
    while (gone + 1 < self->count && self->items[gone + 1].time <= from)
        gone++;
    if (gone > 0) {
        self->count -= gone;
        memmove(self->items, self->items + gone, self->count * sizeof(self->items[0]));
        return;
    }
    self->count = SAMPLES_MAX / 2;
    for (uint32_t i = 0; i < self->count; i++)
        self->items[i] = self->items[2 * i + 1];
    /* Samples that were taken for their bytes are closer than a step, which must not grow without bound for them. */
    const uint64_t span = samples__last(self)->time - self->items[0].time;
    if (!replica->memory_only || self->step_ns < MIN(span / self->count, self->period_ns))
        self->step_ns *= 2;
}

void samples__add(struct samples *self, const struct replica *replica, struct machine_sample sample)
{
    if (self->count == SAMPLES_MAX)
        thin_out(self, replica);
    ASSERT(self->count > 0 && self->count < SAMPLES_MAX);
    AUDIT(samples__last(self)->bytes < sample.bytes);
    self->items[self->count++] = sample;
}

uint64_t samples__time_of(const struct samples *self, const struct replica *replica, uint64_t most)
{
    const uint64_t now = machine_superseded(replica->machine);
    AUDIT(samples__last(self)->bytes <= now);
    for (uint32_t i = 0; i < self->count; i++)
        if (now - self->items[i].bytes <= most)
            return i == 0 ? 0 : self->items[i].time;
    return samples__last(self)->time;
}

uint64_t samples__time_beyond(const struct samples *self, const struct replica *replica, uint64_t most)
{
    const uint64_t now = machine_superseded(replica->machine);
    uint64_t time = 0;
    for (uint32_t i = 0; i < self->count && now - self->items[i].bytes > most; i++)
        time = self->items[i].time;
    return time;
}

uint64_t samples__bytes_since(const struct samples *self, const struct replica *replica, uint64_t from)
{
    uint64_t before = self->items[0].bytes;
    for (uint32_t i = 0; i < self->count && self->items[i].time <= from; i++)
        before = self->items[i].bytes;
    return machine_superseded(replica->machine) - before;
}
