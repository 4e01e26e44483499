/* The node's Prometheus metrics. The reactor publishes a snapshot, and the thread of health.c formats the latest one,
 * so a scrape never waits for the reactor and the reactor never waits for a scrape. */
#ifndef NODE_METRICS_H
#define NODE_METRICS_H

#include <pthread.h>

#include "core/base/memory/buf.h"
#include "core/base/metrics/activity.h"
#include "core/shard/refill/refill.h"
#include "core/shard/scrub/scrub.h"
#include "core/shard/survey.h"
#include "node/disk/disk_probe.h"
#include "node/disk/disk_speed.h"
#include "node/status/late_readings.h"

struct node;

struct node_metrics_snapshot {
    uint64_t taken_ns; /* monotonic; 0: the reactor has not run yet */
    struct survey_report survey;
    struct refill_report refills[PAIRS_NODES_MAX];
    struct host_figures host;
    struct wal_figures log;
    struct survey_budget index;
    struct scrub_pass scrub, last_scrub;
    uint64_t time_ns; /* cluster time */
    uint64_t peers;   /* a mask of the cluster's other nodes */
    uint64_t disk_free_bytes, disk_total_bytes, disk_min_free_bytes;
    int64_t clock_offset_ns;
    uint32_t level;
    uint32_t stalled[ACTIVITY_KINDS];
    enum disk_speed_state disk_speed;
    bool disk_full, damaged, clock_skewed;
};

struct node_metrics {
    uint64_t created_ns;           /* monotonic; constant */
    uint64_t due_ns;               /* the reactor's */
    struct activities activities;  /* the reactor's */
    struct disk_speed disk;        /* the reactor's */
    _Atomic uint64_t published_ns; /* monotonic; 0: the reactor has not run yet */
    struct disk_probe probe;
    struct late_readings late, behind;
    pthread_mutex_t mutex;
    struct node_metrics_snapshot snapshot;
};

/* The reactor calls this at least twice a second. It also logs changes of leaders and quorums. */
void node_metrics_publish(struct node *node, uint64_t now_ns);
/* Any thread. Why the node is not ready, or NULL. */
const char *node_metrics_unready(const struct node *node);
/* Any thread. Appends the text format; fails only for want of memory. */
enum sluice_status node_metrics_write(struct node *node, struct bytes *out) SLUICE_MUST_CHECK;

#endif
