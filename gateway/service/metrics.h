/* Counts what the gateway does, and writes it as Prometheus text. The loop's thread alone. */
#ifndef GATEWAY_METRICS_H
#define GATEWAY_METRICS_H

#include <stdint.h>

#include "api/sluice.h"
#include "gateway/service/operations.h"
#include "gateway/text/emit.h"

/* A route is counted under the index of the first operation with its path. */
#define METRICS_ROUTE_COUNT OPERATIONS_MAX
#define METRICS_OTHER       (METRICS_ROUTE_COUNT - 1)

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
void metrics_count(struct metrics *self, size_t route, unsigned status, uint64_t took_ns);
void metrics_emit(const struct metrics *self, const struct sluice_figures *figures, uint64_t memory, bool ready,
                  struct emit *out);
/* What the nodes say of themselves in the answer to GET /v1/cluster. */
void metrics_emit_nodes(const char *cluster_json, struct emit *out);
/* How long events take through the graphs, which are the answer to GET /v1/graphs. */
void metrics_emit_graphs(const char *graphs_json, struct emit *out);
/* What each node says of each lambda in the answer to GET /v1/lambdas. */
void metrics_emit_lambdas(const char *lambdas_json, struct emit *out);

#endif
