/* An idle node writes nothing, and would not notice that its disk hangs or has recovered. When a client asks for its
 * state, it therefore syncs one byte of its lock file, on a thread. */
#ifndef NODE_DISK_PROBE_H
#define NODE_DISK_PROBE_H

#include <limits.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>

#include "core/base/metrics/latency.h"

/* Zero-initialize it. Any thread sets `asked`; the rest belongs to the reactor. */
struct disk_probe {
    atomic_bool asked;
    uint64_t began_ns; /* of the running probe; 0: none */
    struct latency times;
    pthread_t thread;
    char path[PATH_MAX];
};

/* Collects a finished probe. Otherwise it starts one if it is `due` and was asked for. */
void disk_probe_tick(struct disk_probe *self, const char *data_path, bool due);
void disk_probe_deinit(struct disk_probe *self);

#endif
