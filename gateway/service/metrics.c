#include "gateway/service/metrics.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/metrics/prometheus.h"
#include "protocol/lambda/graph/graph_time.h"

static const uint64_t bounds_ns[METRICS_BUCKET_COUNT] = {50000,     100000,     250000,     500000,     1000000,
                                                         2500000,   5000000,    10000000,   25000000,   100000000,
                                                         250000000, 1000000000, 5000000000, 60000000000};

enum sluice_status metrics_init(struct metrics *self)
{
    *self = (struct metrics){0};
    self->requests = calloc((size_t)METRICS_ROUTE_COUNT * METRICS_STATUS_MAX, sizeof(*self->requests));
    return self->requests != NULL ? SLUICE_OK : SLUICE_MEMORY;
}

void metrics_deinit(struct metrics *self)
{
    free(self->requests);
    *self = (struct metrics){0};
}

void metrics_count(struct metrics *self, size_t route, unsigned status, uint64_t took_ns)
{
    if (status >= METRICS_STATUS_MAX)
        status = 0;
    metrics_add(&self->requests[route * METRICS_STATUS_MAX + status], 1);
    struct metrics_histogram *latency = &self->latency[route];
    size_t bucket = 0;
    while (bucket < METRICS_BUCKET_COUNT && took_ns > bounds_ns[bucket])
        bucket++;
    metrics_add(&latency->buckets[bucket], 1);
    metrics_add(&latency->count, 1);
    metrics_add(&latency->sum_ns, took_ns);
}

void metrics_set_client(struct metrics *self, const struct sluice_figures *figures)
{
    atomic_store_explicit(&self->client.calls, figures->calls, memory_order_relaxed);
    atomic_store_explicit(&self->client.retries, figures->retries, memory_order_relaxed);
    atomic_store_explicit(&self->client.reconnects, figures->reconnects, memory_order_relaxed);
    atomic_store_explicit(&self->client.in_flight, figures->in_flight, memory_order_relaxed);
    atomic_store_explicit(&self->client.triggers_missed, figures->triggers_missed, memory_order_relaxed);
}

#define MERGE(member) metrics_add(&self->member, other->member)

static void merge_route(struct metrics *self, const struct metrics *other, size_t route)
{
    for (size_t i = route * METRICS_STATUS_MAX; i < (route + 1) * METRICS_STATUS_MAX; i++)
        MERGE(requests[i]);
    for (size_t i = 0; i <= METRICS_BUCKET_COUNT; i++)
        MERGE(latency[route].buckets[i]);
    MERGE(latency[route].count);
    MERGE(latency[route].sum_ns);
}

void metrics_merge(struct metrics *self, const struct metrics *other)
{
    for (size_t route = 0; route < METRICS_ROUTE_COUNT; route++)
        if (other->latency[route].count > 0)
            merge_route(self, other, route);
    MERGE(received_bytes);
    MERGE(sent_bytes);
    MERGE(refused_connections);
    MERGE(stream_events);
    MERGE(streams_cut);
    MERGE(triggers_missed);
    MERGE(streams);
    MERGE(hubs);
    MERGE(connections);
    MERGE(in_flight);
    MERGE(memory);
    MERGE(client.calls);
    MERGE(client.retries);
    MERGE(client.reconnects);
    MERGE(client.in_flight);
    MERGE(client.triggers_missed);
}

static void emit_requests(const struct metrics *self, metrics_route_name route_name, struct prometheus *page)
{
    prometheus_begin(page, "sluice_http_requests_total", "Requests answered, by route and status.");
    for (size_t route = 0; route < METRICS_ROUTE_COUNT; route++) {
        for (unsigned status = 0; status < METRICS_STATUS_MAX; status++) {
            long long count = (long long)self->requests[route * METRICS_STATUS_MAX + status];
            if (count > 0)
                prometheus_integer(
                    page, PROMETHEUS_LABELS({"route", .text = route_name(route)}, {"status", .number = status}), count);
        }
    }
}

static void emit_latency(const struct metrics *self, metrics_route_name route_name, struct prometheus *page)
{
    prometheus_begin_histogram(page, "sluice_http_request_seconds",
                               "From a request's first line to the end of its answer.");
    for (size_t route = 0; route < METRICS_ROUTE_COUNT; route++) {
        const struct metrics_histogram *latency = &self->latency[route];
        uint64_t buckets[METRICS_BUCKET_COUNT + 1];
        for (size_t i = 0; i <= METRICS_BUCKET_COUNT; i++)
            buckets[i] = latency->buckets[i];
        if (latency->count > 0)
            prometheus_histogram(page, PROMETHEUS_LABELS({"route", .text = route_name(route)}), bounds_ns,
                                 METRICS_BUCKET_COUNT, buckets, latency->sum_ns);
    }
}

void metrics_emit(const struct metrics *self, metrics_route_name route_name, bool ready, struct emit *out)
{
    struct prometheus page = {.out = &out->out, .failed = &out->failed, .decimals = 9};
    emit_requests(self, route_name, &page);
    emit_latency(self, route_name, &page);
    prometheus_single(&page, "sluice_http_in_flight", self->in_flight, "Requests under way, event streams included.");
    prometheus_single(&page, "sluice_http_connections", self->connections, "Open connections.");
    prometheus_single(&page, "sluice_http_memory_bytes", self->memory, "Bodies and answers under way.");
    prometheus_single(&page, "sluice_http_received_bytes_total", self->received_bytes, "Bytes of bodies received.");
    prometheus_single(&page, "sluice_http_sent_bytes_total", self->sent_bytes, "Bytes of values sent.");
    prometheus_single(&page, "sluice_http_streams", self->streams, "Open event streams.");
    prometheus_single(&page, "sluice_http_stream_events_total", self->stream_events,
                      "Events queued for event streams.");
    prometheus_single(&page, "sluice_http_streams_cut_total", self->streams_cut,
                      "Event streams cut since their client did not read.");
    prometheus_single(&page, "sluice_triggers_missed_total", self->triggers_missed + self->client.triggers_missed,
                      "Events of trigger pools that a client did not get since it read too slowly.");
    prometheus_single(&page, "sluice_watches_upstream", self->hubs,
                      "Watches at the store that several streams may share.");
    prometheus_single(&page, "sluice_client_calls_total", self->client.calls, "Calls to the store.");
    prometheus_single(&page, "sluice_client_retries_total", self->client.retries,
                      "Calls repeated by the client library.");
    prometheus_single(&page, "sluice_client_reconnects_total", self->client.reconnects,
                      "Connections to nodes made anew.");
    prometheus_single(&page, "sluice_client_in_flight", self->client.in_flight, "Calls that wait for the store.");
    prometheus_single(&page, "sluice_ready", ready, "1 while a majority of the nodes responds and has a quorum.");
}

static struct prometheus_label node_label(const json_t *node, const char *member)
{
    return (struct prometheus_label){"node", .number = json_integer_value(json_object_get(node, member))};
}

static bool is_text(const json_t *object, const char *member, const char *wanted)
{
    const char *text = json_string_value(json_object_get(object, member));
    return text != NULL && strcmp(text, wanted) == 0;
}

/* A member of one part of each node. The values of the clock are milliseconds, and become seconds. */
static void emit_member(struct prometheus *page, const json_t *nodes, const char *part, const char *member,
                        const char *name, const char *help)
{
    const json_t *node;
    size_t i;
    prometheus_begin(page, name, help);
    json_array_foreach(nodes, i, node)
    {
        const json_t *value = json_object_get(json_object_get(node, part), member);
        if (value != NULL && strcmp(part, "clock") == 0)
            prometheus_real(page, PROMETHEUS_LABELS(node_label(node, "id")), (double)json_integer_value(value) / 1000);
        else if (value != NULL)
            prometheus_integer(page, PROMETHEUS_LABELS(node_label(node, "id")), json_integer_value(value));
    }
}

/* Whether that part of each node is in the state. */
static void emit_in_state(struct prometheus *page, const json_t *nodes, const char *part, const char *state,
                          const char *name, const char *help)
{
    const json_t *node;
    size_t i;
    prometheus_begin(page, name, help);
    json_array_foreach(nodes, i, node)
    {
        const char *found = json_string_value(json_object_get(json_object_get(node, part), "state"));
        if (found != NULL)
            prometheus_integer(page, PROMETHEUS_LABELS(node_label(node, "id")), strcmp(found, state) == 0);
    }
}

static void emit_devices(struct prometheus *page, const json_t *nodes, const char *figure, const char *metric,
                         const char *help)
{
    const json_t *node, *device;
    size_t i, k;
    prometheus_begin(page, metric, help);
    json_array_foreach(nodes, i, node)
    {
        json_array_foreach(json_object_get(node, "devices"), k, device)
        {
            const char *name = json_string_value(json_object_get(device, "name"));
            if (name != NULL)
                prometheus_integer(page, PROMETHEUS_LABELS(node_label(node, "id"), {"device", .text = name}),
                                   json_integer_value(json_object_get(device, figure)));
        }
    }
}

static void emit_shards(struct prometheus *page, const json_t *cluster)
{
    static const char *const states[] = {"ok", "under_replicated", "no_leader", "no_quorum"};
    prometheus_begin(page, "sluice_shards", "Shards by state as this gateway sees them, the cluster map's included.");
    for (size_t k = 0; k < sizeof(states) / sizeof(states[0]); k++) {
        const json_t *shard;
        size_t i, count = is_text(json_object_get(cluster, "map_group"), "state", states[k]);
        json_array_foreach(json_object_get(cluster, "shards"), i, shard) count += is_text(shard, "state", states[k]);
        prometheus_integer(page, PROMETHEUS_LABELS({"state", .text = states[k]}), (long long)count);
    }
}

void metrics_emit_nodes(const char *cluster_json, struct emit *out)
{
    struct prometheus page = {.out = &out->out, .failed = &out->failed, .decimals = 3};
    json_t *document = json_loads(cluster_json, 0, NULL);
    const json_t *nodes = json_object_get(document, "nodes"), *node;
    size_t i;
    prometheus_begin(&page, "sluice_node_up", "1 while the node answers.");
    json_array_foreach(nodes, i, node) prometheus_integer(&page, PROMETHEUS_LABELS(node_label(node, "id")),
                                                          json_is_true(json_object_get(node, "reachable")));
    emit_in_state(&page, nodes, "storage", "damaged", "sluice_node_damaged",
                  "1 while the node's store can't be read in places: others answer for it.");
    prometheus_begin(&page, "sluice_node_member",
                     "1 if the node should be running: it has joined and was not removed.");
    json_array_foreach(nodes, i, node)
        prometheus_integer(&page, PROMETHEUS_LABELS(node_label(node, "id")),
                           is_text(node, "membership", "up") || is_text(node, "membership", "draining"));
    emit_shards(&page, document);
    emit_in_state(&page, nodes, "clock", "skewed", "sluice_node_clock_skewed",
                  "1 while the node's wall clock disagrees with the cluster's.");
    emit_member(&page, nodes, "clock", "skew_ms", "sluice_node_clock_skew_seconds",
                "The node's wall clock minus the cluster's.");
    emit_member(&page, nodes, "clock", "lead_ms", "sluice_node_time_lead_seconds",
                "Cluster time, from which commit timestamps come, minus the cluster's wall clock.");
    emit_member(&page, nodes, "figures", "writes", "sluice_node_writes_total", "Writes that the node was asked for.");
    emit_member(&page, nodes, "figures", "reads", "sluice_node_reads_total", "Reads that the node answered.");
    emit_member(&page, nodes, "figures", "cache_hits", "sluice_node_cache_hits_total",
                "Looks at one version, by reads and writes, that memory answered.");
    emit_member(&page, nodes, "figures", "cache_misses", "sluice_node_cache_misses_total",
                "Looks at one version, by reads and writes, that went to the store.");
    emit_member(&page, nodes, "figures", "index_hits", "sluice_node_index_hits_total",
                "Looks into the store's index that memory answered.");
    emit_member(&page, nodes, "figures", "index_misses", "sluice_node_index_misses_total",
                "Looks into the store's index that went to its tables.");
    emit_member(&page, nodes, "figures", "background_errors", "sluice_node_background_errors_total",
                "Flushes and compactions of the storage engine that failed.");
    emit_member(&page, nodes, "figures", "disk_reserve_bytes", "sluice_node_disk_reserve_bytes",
                "Free disk space that the node keeps for compaction.");
    emit_member(&page, nodes, "figures", "peer_timeout_ms", "sluice_node_peer_timeout_ms",
                "How long the node now waits for a silent leader.");
    emit_member(&page, nodes, "figures", "volatile_bytes", "sluice_node_volatile_bytes",
                "Memory that the node's volatile replicas hold.");
    emit_member(&page, nodes, "figures", "volatile_limit_bytes", "sluice_node_volatile_limit_bytes",
                "The node's --volatile-bytes.");
    emit_devices(&page, nodes, "used_bytes", "sluice_node_device_used_bytes",
                 "Memory of the device that cached resources take.");
    emit_devices(&page, nodes, "budget_bytes", "sluice_node_device_budget_bytes",
                 "Memory of the device that cached resources may take.");
    json_decref(document);
}

static void emit_graph_time(struct prometheus *page, const char *graph, const char *vertex, const json_t *node)
{
    struct graph_time time = {0};
    graph_time_add(&time, node);
    prometheus_histogram(
        page, PROMETHEUS_LABELS({"graph", .text = graph}, {"vertex", .text = vertex}, node_label(node, "node")),
        graph_time_bounds_ns, GRAPH_TIME_BOUNDS, time.buckets, time.sum_ns);
}

void metrics_emit_graphs(const char *graphs_json, struct emit *out)
{
    struct prometheus page = {.out = &out->out, .failed = &out->failed, .decimals = 9};
    json_t *document = json_loads(graphs_json, 0, NULL);
    const json_t *graph, *time, *node;
    size_t i, k, n;
    if (json_array_size(json_object_get(document, "graphs")) > 0)
        prometheus_begin_histogram(
            &page, "sluice_graph_seconds",
            "From the first put of a pipeline until an event was done with at a vertex, counted by the node.");
    json_array_foreach(json_object_get(document, "graphs"), i, graph)
    {
        const char *name = json_string_value(json_object_get(graph, "name"));
        json_array_foreach(json_object_get(graph, "times"), k, time)
        {
            const char *vertex = json_string_value(json_object_get(time, "vertex"));
            json_array_foreach(json_object_get(time, "nodes"), n, node) emit_graph_time(&page, name, vertex, node);
        }
    }
    json_decref(document);
}

static struct prometheus_label lambda_label(const json_t *lambda)
{
    return (struct prometheus_label){"lambda", .text = json_string_value(json_object_get(lambda, "name"))};
}

/* One of the figures of all lambdas, by the node that counted. */
static void emit_lambda_figure(struct prometheus *page, const json_t *lambdas, const char *figure, const char *name,
                               const char *help)
{
    const json_t *lambda, *node;
    size_t i, n;
    bool seconds = strstr(name, "_seconds") != NULL;
    char metric[64];
    snprintf(metric, sizeof(metric), "sluice_lambda_%s", name);
    prometheus_begin(page, metric, help);
    json_array_foreach(lambdas, i, lambda)
    {
        json_array_foreach(json_object_get(lambda, "nodes"), n, node)
        {
            const long long value = json_integer_value(json_object_get(node, figure));
            const struct prometheus_label *labels = PROMETHEUS_LABELS(lambda_label(lambda), node_label(node, "node"));
            if (seconds)
                prometheus_real(page, labels, (double)value / 1e9);
            else
                prometheus_integer(page, labels, value);
        }
    }
}

static void emit_lambda_counters(struct prometheus *page, const json_t *lambdas)
{
    const json_t *lambda, *node, *value;
    const char *name;
    size_t i, n;
    prometheus_begin(page, "sluice_lambda_count", "What lambdas count themselves.");
    json_array_foreach(lambdas, i, lambda)
    {
        json_array_foreach(json_object_get(lambda, "nodes"), n, node)
        {
            json_object_foreach((json_t *)(uintptr_t)json_object_get(node, "counters"), name, value) prometheus_integer(
                page, PROMETHEUS_LABELS(lambda_label(lambda), node_label(node, "node"), {"name", .text = name}),
                json_integer_value(value));
        }
    }
}

static void emit_lambda_health(struct prometheus *page, const json_t *lambdas)
{
    static const char *const statuses[] = {"ok", "limited", "lagging", "stalled", "failing", "stopped"};
    static const struct {
        const char *member, *name, *help;
        double unit;
    } gauges[] = {
        {"workers", "sluice_lambda_workers", "Runs that it may have at once, on all nodes.", 1},
        {"busy_workers", "sluice_lambda_busy_workers", "Mean number of runs in progress in the last 30 s.", 1},
        {"result_age_ns", "sluice_lambda_result_age_seconds", "Mean time from event to result in the last 30 s.", 1e9},
        {"skipped_share", "sluice_lambda_skipped_ratio", "Share of the events that it skipped in the last 30 s.", 1},
    };
    const json_t *lambda;
    size_t i;
    prometheus_begin(page, "sluice_lambda_health", "1 for the lambda's present health.");
    json_array_foreach(lambdas, i, lambda)
    {
        const json_t *health = json_object_get(lambda, "health");
        for (size_t k = 0; health != NULL && k < sizeof(statuses) / sizeof(statuses[0]); k++)
            prometheus_integer(page, PROMETHEUS_LABELS(lambda_label(lambda), {"status", .text = statuses[k]}),
                               is_text(health, "status", statuses[k]));
    }
    for (size_t k = 0; k < sizeof(gauges) / sizeof(gauges[0]); k++) {
        prometheus_begin(page, gauges[k].name, gauges[k].help);
        json_array_foreach(lambdas, i, lambda)
        {
            const json_t *value = json_object_get(json_object_get(lambda, "health"), gauges[k].member);
            if (json_is_number(value))
                prometheus_real(page, PROMETHEUS_LABELS(lambda_label(lambda)),
                                json_number_value(value) / gauges[k].unit);
        }
    }
}

void metrics_emit_lambdas(const char *lambdas_json, struct emit *out)
{
    static const struct {
        const char *figure, *name, *help;
    } figures[] = {
        {"queued", "queued", "Events that wait for a run, or are in one."},
        {"lag_ns", "lag_seconds", "For how long the oldest event that is not done with has been there."},
        {"events", "events_total", "Events that it was given."},
        {"runs", "runs_total", "Runs."},
        {"run_ns", "run_seconds_total", "What runs that did not fail took together."},
        {"failures", "failures_total", "Runs that failed."},
        {"crashes", "crashes_total", "Processes of its own that died while they handled an event."},
        {"effects", "effects_total", "Puts and deletes that were applied."},
        {"conflicts", "conflicts_total", "Runs that were repeated because another run changed their state."},
        {"stale_writes", "stale_writes_total", "Puts of a total over another writer's version."},
        {"stalled", "stalled", "Events that have been unable to proceed for over 3 seconds."},
        {"refused", "refused_total", "Puts and deletes that their target refused."},
        {"denied", "denied_total", "Calls that its permissions do not allow."},
        {"resource_hits", "resource_hits_total", "Resources that a run found in the cache."},
        {"resource_loads", "resource_loads_total", "Resources that were loaded."},
        {"resource_load_ns", "resource_load_seconds_total", "Time spent reading and loading resources."},
        {"resource_evictions", "resource_evictions_total", "Resources that were evicted from the cache."},
        {"resource_bytes", "resource_bytes", "Memory of the cached resources, on all devices."},
    };
    struct prometheus page = {.out = &out->out, .failed = &out->failed, .decimals = 9};
    json_t *document = json_loads(lambdas_json, 0, NULL);
    const json_t *lambdas = json_object_get(document, "lambdas");
    for (size_t i = 0; i < sizeof(figures) / sizeof(figures[0]) && json_array_size(lambdas) > 0; i++)
        emit_lambda_figure(&page, lambdas, figures[i].figure, figures[i].name, figures[i].help);
    if (json_array_size(lambdas) > 0) {
        emit_lambda_counters(&page, lambdas);
        emit_lambda_health(&page, lambdas);
    }
    json_decref(document);
}
