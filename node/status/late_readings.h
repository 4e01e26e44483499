/* The late readings that this node has committed as a leader since its start, by pool. A second table has those
 * of sensors that stay behind their keys' current values. */
#ifndef NODE_LATE_READINGS_H
#define NODE_LATE_READINGS_H

#include <jansson.h>
#include <pthread.h>

#include "core/base/metrics/prometheus.h"

#define LATE_POOLS_MAX 64U /* beyond that, the pool with the oldest late reading is forgotten */

struct machine_outcome;

struct late_readings {
    pthread_mutex_t mutex; /* the reactor changes the rest under it */
    size_t count;
    struct late_pool {
        char *prefix;
        uint64_t readings;
        /* Of the last one. */
        char *key;
        uint64_t late_by_ns, seen_ns; /* the latter is monotonic */
    } pools[LATE_POOLS_MAX];
};

void late_readings_deinit(struct late_readings *self);
/* The hook `late` of the node's host. */
void late_readings_note(void *arg, const struct machine_outcome *outcome);
/* For the node's status. The reactor only. */
json_t *late_readings_json(const struct late_readings *self);
/* Any thread. */
void late_readings_write(struct late_readings *self, struct prometheus *page);

#endif
