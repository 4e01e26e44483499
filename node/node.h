/* A core node: wires consensus, fabric, disk, shards, cluster map and lambdas to threads. Used by sluiced and,
 * embedded, by `sluice up`. */
#ifndef NODE_NODE_H
#define NODE_NODE_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "api/sluice_status.h"
#include "protocol/lambda/options/device.h"
#include "protocol/lambda/options/lambda_limits.h"
#include "protocol/map/labels.h"

#define NODE_FOUNDERS_MAX 7 /* initial members of a cluster; further nodes join them */

struct node;

/* What a node with an empty data directory does, unless it is told to join. */
enum node_bootstrap {
    NODE_BOOTSTRAP_AT_ONCE, /* founds a cluster without asking its peers; for programs that create all nodes themselves
                             */
    NODE_BOOTSTRAP_AUTO,    /* joins its peers' cluster if they have one, else founds one with them */
    NODE_BOOTSTRAP_NEVER,   /* waits for its peers' cluster */
};

struct node_options {
    size_t size;               /* sizeof(struct node_options) of the caller */
    uint16_t id;               /* 1 … 63 */
    const char *data_path;     /* created; belongs to this node for ever */
    const char *cluster_name;  /* names the cluster at its first start; NULL: "sluice" */
    const char *const *listen; /* fabric addresses to listen on */
    size_t listen_count;
    const char *const *peers;    /* "2=shm:NAME", "3=tcp:HOST:PORT": the nodes that begin the cluster; several addresses
                                    by repeating. A node that is not among them joins them at its first start */
    size_t peer_count;           /* 0: a cluster of one */
    uint64_t segment_bytes;      /* of the log; 0: 64 MiB */
    uint64_t cache_bytes;        /* of recent versions, and as many of older ones and the index; 0: 256 MiB */
    uint64_t volatile_bytes;     /* of volatile pools, at most; 0: 1 GiB */
    uint64_t history_ms_min;     /* history of so long is kept whatever a pool's retention says; 0: 60,000 */
    uint64_t commit_interval_ms; /* the least time between two group commits */
    uint64_t catch_up_rate;      /* bytes a second to replicas that lag, while clients work; 0: adapts to the load */
    uint32_t lambda_workers;     /* 0: one for each usable CPU */
    uint64_t lambda_deadline_ms; /* of a run; 0: 5 s */
    bool allow_inprocess;        /* lambdas may run in this process, and not only in their own */
    bool allow_compiler;         /* uploads may be C, compiled here by the system's cc */
    uint32_t free_percent_min;   /* read-only below so much free disk; 0: 5 */
    const char *health_address;  /* "HOST:PORT" for the probes and /metrics; NULL: none */
    const char *const *join;     /* addresses of members of a running cluster: the first start becomes a node of it. Of
                                    the peers only this node's own is taken then: where the others can reach it */
    size_t join_count;
    const char *tls_ca; /* PEM files for TLS between nodes, and with clients, over tcp: all three or none. Whose */
    const char *tls_certificate; /* certificates are accepted; this node's own with its chain; its key. Read at the */
    const char *tls_key;         /* start, and not again */
    bool insecure;               /* listen on tcp beyond loopback without TLS */
    bool trust_verbs_network; /* verbs carries everything in the clear, TLS or not; without this word its addresses are
                                 refused */
    uint32_t verbs_traffic_class; /* see sluice_options */
    const char *advertise;        /* where the others reach this node, unless a peer says so; NULL: where it listens */
    enum node_bootstrap bootstrap;
    const char *bootstrap_marker; /* a file that is created once the cluster exists, and then means NEVER; or NULL */
    bool relays_off; /* large values go from their leader to every follower; else to every second, which passes them on
                      */
    uint64_t peer_timeout_ms;     /* a silent peer counts as alive for at least this long; 0: 60 */
    uint64_t peer_timeout_max_ms; /* observed delays raise the peer timeout up to this; 0: 3,000 */
    uint64_t resource_bytes;      /* of lambdas' cached resources, at most; 0: 2 GiB */
    struct device_list devices;
    struct lambda_limits lambda_caps;
    const char *lambda_environment; /* see lambda_host_options for these */
    const char *lambda_scratch_path;
    const char *python_environments;
    uint64_t wheel_keep_ms;
    int64_t clock_lead_ns;      /* over the machine's clock; only for the temporary store of a restore */
    bool compute;               /* it joins as a node that holds no replica */
    char labels[LABELS_BYTES];  /* as labels_add makes them */
    uint64_t stall_ms;          /* without progress, until background work counts as stalled; 0: 30 s */
    uint64_t upload_keep_ms;    /* until chunks that no version has are collected; 0: one hour */
    uint64_t replace_after_ns;  /* see struct participant_options */
    uint32_t root_shards;       /* of a cluster that this node founds; 0: 8 */
    uint64_t scrub_interval_ms; /* 0: only on request */
    uint64_t scrub_rate;        /* bytes per second; 0: no limit */
};

/* A program that holds a node calls this before anything else in main: a node starts its own program once more to try
 * out an upload. Returns the exit code of that, or -1 where the program was started by somebody else. */
int node_helper_main(int argc, char **argv);

/* Checks the options, opens and recovers the data, listens. On failure `error` says what was expected, what came and
 * what to do. AGAIN: other nodes have to be there first; try it again in some seconds. With an empty data directory it
 * may wait for peers, until SIGINT or SIGTERM is pending: then CLOSED. */
enum sluice_status node_create(const struct node_options *options, struct node **out, char *error,
                               size_t error_size) SLUICE_MUST_CHECK;
/* Starts the threads. */
enum sluice_status node_start(struct node *self) SLUICE_MUST_CHECK;
/* Stops cleanly and waits, at most about half a second: what this node leads is handed to others first. Any thread but
 * the node's own. */
void node_stop(struct node *self);
void node_destroy(struct node *self);

/* Becomes readable when the node has stopped by itself (disk failed, data damaged); node_error says why. */
int node_failed_fd(const struct node *self);
const char *node_error(const struct node *self);
/* Once it has stopped by itself: did it, to begin anew? Its store is damaged, and the others have what it held. Then it
 * is to be destroyed and created again, which may answer AGAIN for a while. */
bool node_begins_anew(const struct node *self);
/* The address listened on, with the port that was picked; NULL beyond the last. */
const char *node_address(const struct node *self, unsigned index);
/* Any thread: have its replicas caught up with their leaders, and have peers and gateways reached it? */
bool node_ready(const struct node *self);

#endif
