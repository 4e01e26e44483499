/* The state of a node's replicas in a few numbers, and the log lines about its changes. */
#ifndef SHARD_SURVEY_H
#define SHARD_SURVEY_H

#include "core/base/metrics/latency.h"
#include "core/shard/host.h"

struct survey_counters {
    uint64_t elections;      /* ballots that this node began */
    uint64_t leader_changes; /* times that a replica learned of another leader than its last one */
    struct latency persistent_commits, volatile_commits; /* from the proposal of a client's write to its commit */
};

struct survey_budget {
    uint64_t used_bytes, limit_bytes;
};

struct survey_report {
    struct survey_counters counters;
    uint32_t replicas, led;
    uint32_t under_replicated;          /* of those that it leads */
    uint32_t leaderless;                /* of those in which it votes */
    uint32_t without_quorum;            /* of the leaderless */
    uint64_t lag;                       /* committed entries that its followers lack */
    uint64_t alive;                     /* a mask of the nodes whose heartbeats arrive */
    uint64_t peer_lag[PAIRS_NODES_MAX]; /* committed entries that each node lacks, of the groups that this one leads */
    struct survey_budget cache, volatile_pools, requests;
};

/* Looks at every replica, and logs what has changed since the last call: one line for all groups with the same news. */
void survey_take(struct host *host, struct survey_report *out);

#endif
