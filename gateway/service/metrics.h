/* Counts what the gateway does, and writes it as Prometheus text. The loop's thread alone. */
#ifndef GATEWAY_METRICS_H
#define GATEWAY_METRICS_H

#include <stdint.h>

#include "api/sluice.h"
#include "gateway/text/emit.h"

/* X(NAME, route as shown) */
#define METRICS_ROUTES(X)                                                                                              \
    X(OBJECT, "/v1/objects/{key}")                                                                                     \
    X(UPLOAD, "/v1/uploads/{key}")                                                                                     \
    X(LIST, "/v1/objects")                                                                                             \
    X(HISTORY, "/v1/history/{key}")                                                                                    \
    X(RANGE, "/v1/history")                                                                                            \
    X(BACKUP, "/v1/backup")                                                                                            \
    X(RESTORE, "/v1/restore")                                                                                          \
    X(SNAPSHOT, "/v1/snapshot")                                                                                        \
    X(BATCH, "/v1/batch")                                                                                              \
    X(WATCH, "/v1/watch")                                                                                              \
    X(POOLS, "/v1/pools")                                                                                              \
    X(HOLD, "/v1/holds/{name}")                                                                                        \
    X(HOLDS, "/v1/holds")                                                                                              \
    X(POOL, "/v1/pools/{prefix}")                                                                                      \
    X(LAMBDAS, "/v1/lambdas")                                                                                          \
    X(LAMBDA, "/v1/lambdas/{name}")                                                                                    \
    X(LAMBDA_ENABLE, "/v1/lambdas/{name}/enable")                                                                      \
    X(LAMBDA_DISABLE, "/v1/lambdas/{name}/disable")                                                                    \
    X(LAMBDA_ROLLBACK, "/v1/lambdas/{name}/rollback")                                                                  \
    X(LAMBDA_CANARY, "/v1/lambdas/{name}/canary")                                                                      \
    X(LAMBDA_PROMOTE, "/v1/lambdas/{name}/promote")                                                                    \
    X(LAMBDA_REPLAY, "/v1/lambdas/{name}/replay")                                                                      \
    X(LAMBDA_SKIP, "/v1/lambdas/{name}/skip")                                                                          \
    X(LAMBDA_CONFIG, "/v1/lambdas/{name}/config")                                                                      \
    X(LAMBDA_LOG, "/v1/lambdas/{name}/log")                                                                            \
    X(LAMBDA_KEYS, "/v1/lambda-keys")                                                                                  \
    X(LAMBDA_KEY, "/v1/lambda-keys/{name}")                                                                            \
    X(GRAPHS, "/v1/graphs")                                                                                            \
    X(GRAPH, "/v1/graphs/{name}")                                                                                      \
    X(NODES, "/v1/cluster/nodes")                                                                                      \
    X(NODE, "/v1/cluster/nodes/{id}")                                                                                  \
    X(NODE_REPLACE, "/v1/cluster/nodes/{id}/replace")                                                                  \
    X(RECOVER, "/v1/cluster/recover")                                                                                  \
    X(TRANSFER, "/v1/cluster/transfer")                                                                                \
    X(CLUSTER, "/v1/cluster")                                                                                          \
    X(HEALTH, "/healthz")                                                                                              \
    X(READY, "/readyz")                                                                                                \
    X(METRICS, "/metrics")                                                                                             \
    X(OPENAPI, "/openapi.yaml")                                                                                        \
    X(NONE, "other")

enum metrics_route {
#define METRICS_ROUTE_ENUM(name, text) METRICS_##name,
    METRICS_ROUTES(METRICS_ROUTE_ENUM)
#undef METRICS_ROUTE_ENUM
        METRICS_ROUTE_COUNT
};

#define METRICS_STATUS_MAX   600
#define METRICS_BUCKET_COUNT 14
struct metrics_histogram {
    uint64_t buckets[METRICS_BUCKET_COUNT + 1]; /* not cumulative; the last one is +Inf */
    uint64_t sum_ns, count;
};
struct metrics {
    uint64_t *requests; /* by route, then by status */
    struct metrics_histogram latency[METRICS_ROUTE_COUNT];
    uint64_t received_bytes, sent_bytes, refused_connections;
    uint64_t stream_events, streams_cut;
    uint64_t triggers_missed;                       /* events of trigger pools for which a client's queue had no room */
    uint64_t in_flight, streams, hubs, connections; /* at present */
};
enum sluice_status metrics_init(struct metrics *self) SLUICE_MUST_CHECK;
void metrics_deinit(struct metrics *self);
void metrics_count(struct metrics *self, enum metrics_route route, unsigned status, uint64_t took_ns);
void metrics_emit(const struct metrics *self, const struct sluice_figures *figures, uint64_t memory, bool ready,
                  struct emit *out);
/* What the nodes say of themselves in the answer to GET /v1/cluster. */
void metrics_emit_nodes(const char *cluster_json, struct emit *out);
/* How long events take through the graphs, which are the answer to GET /v1/graphs. */
void metrics_emit_graphs(const char *graphs_json, struct emit *out);
/* What each node says of each lambda in the answer to GET /v1/lambdas. */
void metrics_emit_lambdas(const char *lambdas_json, struct emit *out);

#endif
