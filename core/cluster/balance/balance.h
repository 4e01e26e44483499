/* A node's part in balancing replicas by bytes and leaders by load. docs/design/balancing.md explains the rules. */
#ifndef CLUSTER_BALANCE_H
#define CLUSTER_BALANCE_H

#include "core/cluster/topology.h"

struct participant;

/* Nodes that share a file system give the same number, which is not 0. A node reports nothing before this call. */
void balance_set_file_system(struct participant *self, uint64_t id);

/* ---- Within core/cluster ---- */

/* Times are monotonic. */
struct balance {
    uint64_t file_system;
    /* This node's reports. */
    uint64_t report_due_ns, reported_epoch, reported_room, reported_bytes;
    uint32_t repeats;
    /* At the map's replicas: each node's latest report, or NULL. */
    struct usage_report *reports[TOPOLOGY_NODES_MAX];
    bool has_news;
    /* At the map's leader. */
    struct shard_usage *shards; /* in the order of the map's */
    size_t shard_count;
    uint64_t nodes;                   /* a mask of the storage nodes, when it last looked */
    uint64_t moving_epoch, moving_ns; /* of the latest move; a time of 0: all have ended */
    uint64_t copied_ns;               /* when a move last began or was seen to copy */
    uint64_t plan_due_ns, recorded_ns;
    uint32_t incomplete_ticks; /* in a row at which a report was missing */
};

/* usage.c. The ticks are due about once a second, after the monitor's. */
void usage__tick(struct participant *self, const struct map *map, uint64_t now);
void usage__message(struct participant *self, uint16_t from, const void *data, size_t size);
void usage__deinit(struct balance *self);

/* balancer.c */
void balancer__tick(struct participant *self, const struct map *map, uint64_t now);

#endif
