#include "core/shard/retention/measured_bytes.h"

#include <stdlib.h>
#include <sys/param.h>

#include "core/shard/common/common__.h"
#include "core/versions/step.h"

#define COUNT_STEPS    512U
#define COUNT_PAUSE_NS NS_PER_MS
#define COUNT_RETRY_NS NS_PER_S

void measured_bytes__forget(struct measured_bytes *self)
{
    free(self->usage);
    versions_fetch_release(self->fetch);
    *self = (struct measured_bytes){0};
}

uint64_t measured_bytes__cutoff(struct measured_bytes *self, const struct replica *replica,
                                const struct samples *samples, uint64_t limit, uint64_t most, bool promised)
{
    const uint64_t sampled = samples__time_of(samples, replica, most);
    const uint64_t restored = machine_restored(replica->machine)->time;
    const bool has_restored = restored > samples__cutoff(replica);
    if (self->restored != restored || self->limit != limit)
        measured_bytes__forget(self);
    if (!promised && !has_restored)
        return sampled;
    if (self->limit == 0 && sampled != 0)
        *self = (struct measured_bytes){.restored = restored, .limit = limit, .counting = true};
    if (measured_bytes__usage(self) != NULL)
        return machine_usage_whole_cutoff(self->usage, most);
    return has_restored ? 0 : samples__time_beyond(samples, replica, most);
}

const struct machine_usage *measured_bytes__usage(const struct measured_bytes *self)
{
    return self->counting ? NULL : self->usage;
}

void measured_bytes__applied(struct measured_bytes *self, const struct replica *replica, uint64_t time)
{
    if (self->usage != NULL)
        machine_usage_whole_follow(replica->machine, self->usage, time);
}

void measured_bytes__turn(struct measured_bytes *self, struct replica *replica, uint64_t now)
{
    if (!self->counting || !replica->leading)
        return;
    if (now >= self->count_ns) {
        self->count_ns = now + COUNT_PAUSE_NS;
        if (versions_step_begin(replica->versions, self->fetch)) {
            const uint32_t steps = MIN(replica->host->options.scan_keys_max, COUNT_STEPS);
            const enum sluice_status status =
                machine_usage_count_whole(replica->machine, &self->usage, self->limit, steps);
            const bool was_read = versions_step_end(replica->versions, &self->fetch);
            self->counting = status != SLUICE_OK;
            if (was_read && status != SLUICE_OK && status != SLUICE_AGAIN) {
                LOG_WARN("shard", "group=%u cannot measure its history, so it may exceed its limits in bytes: %s",
                         replica->group, sluice_status_text(status));
                self->count_ns = now + COUNT_RETRY_NS;
            }
        }
    }
    host__due(replica->host, self->count_ns);
}
