/* Judges the disk by the times of synchronous writes. Pure. */
#ifndef NODE_DISK_SPEED_H
#define NODE_DISK_SPEED_H

#include "core/base/clock.h"
#include "core/base/metrics/latency.h"

#define DISK_SPEED_SAMPLES 7U
#define DISK_SLOW_NS       (100 * NS_PER_MS) /* of a typical sync */
#define DISK_PAUSE_NS      (2 * NS_PER_S)    /* one running sync that makes the disk slow */
#define DISK_HUNG_NS       (5 * NS_PER_S)
#define DISK_FORGET_NS     (60 * NS_PER_S) /* without a sync */

enum disk_speed_state { DISK_SPEED_OK, DISK_SPEED_SLOW, DISK_SPEED_HUNG };

/* Zero-initialize it. */
struct disk_speed {
    enum disk_speed_state state;
    uint64_t sync_ns; /* of a typical recent sync, or of the running one if that decides the state */
    uint64_t syncs, sum_ns;
    uint64_t samples_ns[DISK_SPEED_SAMPLES], sample_count;
    uint64_t sampled_ns; /* when a sync last ended */
};

/* Call it a few times a second. `running_ns` is the age of the sync in progress, or 0. */
void disk_speed_update(struct disk_speed *self, const struct latency *syncs, uint64_t running_ns, uint64_t now_ns);
const char *disk_speed_name(enum disk_speed_state state);

#endif
