#include "node/disk/disk_speed.h"

#include <stdlib.h>
#include <string.h>

static int by_duration(const void *left, const void *right)
{
    const uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;
    return (a > b) - (a < b);
}

/* A sample is the mean since the last call. Their median ignores a pause that has ended. */
void disk_speed_update(struct disk_speed *self, const struct latency *syncs, uint64_t running_ns, uint64_t now_ns)
{
    uint64_t count = 0, sorted[DISK_SPEED_SAMPLES];
    for (size_t i = 0; i <= LATENCY_BOUNDS; i++)
        count += syncs->buckets[i];
    if (count > self->syncs) {
        self->samples_ns[self->sample_count++ % DISK_SPEED_SAMPLES] =
            (syncs->sum_ns - self->sum_ns) / (count - self->syncs);
        self->syncs = count;
        self->sum_ns = syncs->sum_ns;
        self->sampled_ns = now_ns;
    } else if (now_ns >= self->sampled_ns + DISK_FORGET_NS) {
        self->sample_count = 0;
    }
    const size_t known = self->sample_count < DISK_SPEED_SAMPLES ? self->sample_count : DISK_SPEED_SAMPLES;
    memcpy(sorted, self->samples_ns, sizeof(sorted));
    qsort(sorted, known, sizeof(sorted[0]), by_duration);
    self->sync_ns = known > 0 ? sorted[(known - 1) / 2] : 0;
    if (running_ns >= DISK_HUNG_NS || (running_ns >= DISK_PAUSE_NS && running_ns > self->sync_ns))
        self->sync_ns = running_ns;
    self->state = running_ns >= DISK_HUNG_NS      ? DISK_SPEED_HUNG
                  : self->sync_ns >= DISK_SLOW_NS ? DISK_SPEED_SLOW
                                                  : DISK_SPEED_OK;
}

const char *disk_speed_name(enum disk_speed_state state)
{
    return state == DISK_SPEED_HUNG ? "hung" : state == DISK_SPEED_SLOW ? "slow" : "ok";
}
