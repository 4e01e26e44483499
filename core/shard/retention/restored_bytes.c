#include "core/shard/retention/restored_bytes.h"

#include <stdlib.h>
#include <sys/param.h>

#include "core/shard/common/common__.h"
#include "core/shard/retention/samples.h"
#include "core/versions/step.h"

#define COUNT_STEPS    512U
#define COUNT_PAUSE_NS NS_PER_MS
#define COUNT_RETRY_NS NS_PER_S

void restored_bytes__forget(struct restored_bytes *self)
{
    free(self->usage);
    versions_fetch_release(self->fetch);
    *self = (struct restored_bytes){0};
}

uint64_t restored_bytes__cutoff(struct restored_bytes *self, const struct replica *replica, uint64_t limit,
                                uint64_t most, uint64_t sampled)
{
    const uint64_t restored = machine_restored(replica->machine)->time;
    if (sampled == 0 || restored <= samples__cutoff(replica)) {
        restored_bytes__forget(self);
        return sampled;
    }
    if (self->restored != restored || self->limit != limit) {
        restored_bytes__forget(self);
        *self = (struct restored_bytes){.restored = restored, .limit = limit, .counting = true};
    }
    return self->counting ? 0 : machine_usage_whole_cutoff(replica->machine, self->usage, most, sampled);
}

void restored_bytes__turn(struct restored_bytes *self, struct replica *replica, uint64_t now)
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
                LOG_WARN("shard", "group=%u cannot measure its restored history, so its limits in bytes wait: %s",
                         replica->group, sluice_status_text(status));
                self->count_ns = now + COUNT_RETRY_NS;
            }
        }
    }
    host__due(replica->host, self->count_ns);
}
