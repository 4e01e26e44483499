/* Counts what the gateway does, and writes it as Prometheus text. The loop's thread alone. */
#ifndef GATEWAY_METRICS_H
#define GATEWAY_METRICS_H

#include <stdatomic.h>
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
    _Atomic uint64_t buckets[METRICS_BUCKET_COUNT + 1]; /* not cumulative; the last one is +Inf */
    _Atomic uint64_t sum_ns, count;
};
/* Of one thread, which alone writes them. Any thread may read. */
struct metrics {
    _Atomic uint64_t *requests; /* by route, then by status */
    struct metrics_histogram latency[METRICS_ROUTE_COUNT];
    _Atomic uint64_t received_bytes, sent_bytes, refused_connections;
    _Atomic uint64_t stream_events, streams_cut;
    _Atomic uint64_t triggers_missed; /* events of trigger pools for which a client's queue had no room */
    _Atomic uint64_t in_flight, streams, hubs, connections; /* at present */
    _Atomic uint64_t memory;                                /* of HTTP bodies and responses in flight */
    struct {
        _Atomic uint64_t calls, retries, reconnects, in_flight, triggers_missed;
    } client; /* a copy of libsluice's figures */
};

/* With one writer, this needs no locked instruction. */
static inline void metrics_add(_Atomic uint64_t *counter, uint64_t amount)
{
    atomic_store_explicit(counter, atomic_load_explicit(counter, memory_order_relaxed) + amount, memory_order_relaxed);
}

enum sluice_status metrics_init(struct metrics *self) SLUICE_MUST_CHECK;
void metrics_deinit(struct metrics *self);
void metrics_count(struct metrics *self, size_t route, unsigned status, uint64_t took_ns);
void metrics_set_client(struct metrics *self, const struct sluice_figures *figures);
/* Adds another thread's metrics to a total. */
void metrics_merge(struct metrics *self, const struct metrics *other);
typedef const char *(*metrics_route_name)(size_t route);
void metrics_emit(const struct metrics *self, metrics_route_name route_name, bool ready, struct emit *out);
/* What the nodes say of themselves in the answer to GET /v1/cluster. */
void metrics_emit_nodes(const char *cluster_json, struct emit *out);
/* How long events take through the graphs, which are the answer to GET /v1/graphs. */
void metrics_emit_graphs(const char *graphs_json, struct emit *out);
/* What each node says of each lambda in the answer to GET /v1/lambdas. */
void metrics_emit_lambdas(const char *lambdas_json, struct emit *out);

#endif
