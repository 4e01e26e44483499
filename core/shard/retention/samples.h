/* How many bytes a replica had superseded by when. Retention uses this to turn limits in bytes into cutoffs. */
#ifndef SHARD_SAMPLES_H
#define SHARD_SAMPLES_H

#include "core/shard/host__.h"

#define SAMPLES_MAX (2 * MACHINE_SAMPLES_MAX)

struct samples {
    struct machine_sample items[SAMPLES_MAX]; /* the oldest first */
    uint32_t count;                           /* at least 1 */
    uint64_t step_ns;                         /* between two samples */
    uint64_t period_ns;                       /* between two decisions of retention */
};

/* Starts from the samples that the state machine has stored. */
void samples__init(struct samples *self, const struct replica *replica, uint64_t period_ns);
void samples__add(struct samples *self, const struct replica *replica, struct machine_sample sample);

static inline const struct machine_sample *samples__last(const struct samples *self)
{
    return &self->items[self->count - 1];
}

/* Call it for each applied entry. It takes a sample after each step of time, or of `step_bytes`. */
static inline void samples__take(struct samples *self, const struct replica *replica, uint64_t time,
                                 uint64_t step_bytes)
{
    const uint64_t bytes = machine_superseded(replica->machine);
    const struct machine_sample *last = samples__last(self);
    if (bytes != last->bytes && (time >= last->time + self->step_ns || bytes - last->bytes >= step_bytes))
        samples__add(self, replica, (struct machine_sample){.time = time, .bytes = bytes});
}

/* The committed cutoff from which the history's bytes count. */
uint64_t samples__cutoff(const struct replica *replica);
/* The time from which on at most `most` bytes were superseded, as far as that is known. */
uint64_t samples__time_of(const struct samples *self, const struct replica *replica, uint64_t most);
/* The latest time from which on more than `most` bytes were superseded; 0: there is none. */
uint64_t samples__time_beyond(const struct samples *self, const struct replica *replica, uint64_t most);
uint64_t samples__bytes_since(const struct samples *self, const struct replica *replica, uint64_t from);

#endif
