#include "gateway/service/metrics.h"

#include <jansson.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "protocol/lambda/graph_time.h"

static const char *route_name(size_t route)
{
    return route < operation_count ? operation_table[route].path : "other";
}

/* Upper bounds in microseconds. */
static const uint32_t bounds_us[METRICS_BUCKET_COUNT] = {50,    100,   250,    500,    1000,    2500,    5000,
                                                         10000, 25000, 100000, 250000, 1000000, 5000000, 60000000};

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
    while (bucket < METRICS_BUCKET_COUNT && took_ns > bounds_us[bucket] * UINT64_C(1000))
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
    /* The other thread goes on counting, so the count is taken from the buckets as they were read. */
    for (size_t i = 0; i <= METRICS_BUCKET_COUNT; i++) {
        uint64_t count = other->latency[route].buckets[i];
        metrics_add(&self->latency[route].buckets[i], count);
        metrics_add(&self->latency[route].count, count);
    }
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

static void emit_format(struct emit *out, const char *format, ...) __attribute__((format(printf, 2, 3)));
static void emit_format(struct emit *out, const char *format, ...)
{
    char line[256];
    va_list arguments;
    va_start(arguments, format);
    int size = vsnprintf(line, sizeof(line), format, arguments);
    va_end(arguments);
    if (size > 0)
        emit_bytes(out, line, (size_t)size < sizeof(line) ? (size_t)size : sizeof(line) - 1);
}

static void emit_one(struct emit *out, const char *name, const char *type, const char *help, uint64_t value)
{
    emit_format(out, "# HELP %s %s\n# TYPE %s %s\n%s %llu\n", name, help, name, type, name, (unsigned long long)value);
}

static void emit_requests(const struct metrics *self, struct emit *out)
{
    emit_text(out, "# HELP sluice_http_requests_total Requests answered, by route and status.\n"
                   "# TYPE sluice_http_requests_total counter\n");
    for (size_t route = 0; route < METRICS_ROUTE_COUNT; route++) {
        for (size_t status = 0; status < METRICS_STATUS_MAX; status++) {
            uint64_t count = self->requests[route * METRICS_STATUS_MAX + status];
            if (count > 0)
                emit_format(out, "sluice_http_requests_total{route=\"%s\",status=\"%zu\"} %llu\n", route_name(route),
                            status, (unsigned long long)count);
        }
    }
}

static void emit_latency(const struct metrics *self, struct emit *out)
{
    emit_text(out, "# HELP sluice_http_request_seconds From a request's first line to the end of its answer.\n"
                   "# TYPE sluice_http_request_seconds histogram\n");
    for (size_t route = 0; route < METRICS_ROUTE_COUNT; route++) {
        const struct metrics_histogram *latency = &self->latency[route];
        if (latency->count == 0)
            continue;
        uint64_t below = 0;
        for (size_t i = 0; i < METRICS_BUCKET_COUNT; i++) {
            below += latency->buckets[i];
            emit_format(out, "sluice_http_request_seconds_bucket{route=\"%s\",le=\"%g\"} %llu\n", route_name(route),
                        bounds_us[i] / 1e6, (unsigned long long)below);
        }
        emit_format(out, "sluice_http_request_seconds_bucket{route=\"%s\",le=\"+Inf\"} %llu\n", route_name(route),
                    (unsigned long long)latency->count);
        emit_format(out, "sluice_http_request_seconds_sum{route=\"%s\"} %.9f\n", route_name(route),
                    (double)latency->sum_ns / 1e9);
        emit_format(out, "sluice_http_request_seconds_count{route=\"%s\"} %llu\n", route_name(route),
                    (unsigned long long)latency->count);
    }
}

void metrics_emit(const struct metrics *self, bool ready, struct emit *out)
{
    emit_requests(self, out);
    emit_latency(self, out);
    emit_one(out, "sluice_http_in_flight", "gauge", "Requests under way, event streams included.", self->in_flight);
    emit_one(out, "sluice_http_connections", "gauge", "Open connections.", self->connections);
    emit_one(out, "sluice_http_memory_bytes", "gauge", "Bodies and answers under way.", self->memory);
    emit_one(out, "sluice_http_received_bytes_total", "counter", "Bytes of bodies received.", self->received_bytes);
    emit_one(out, "sluice_http_sent_bytes_total", "counter", "Bytes of values sent.", self->sent_bytes);
    emit_one(out, "sluice_http_streams", "gauge", "Open event streams.", self->streams);
    emit_one(out, "sluice_http_stream_events_total", "counter", "Events queued for event streams.",
             self->stream_events);
    emit_one(out, "sluice_http_streams_cut_total", "counter", "Event streams cut since their client did not read.",
             self->streams_cut);
    emit_one(out, "sluice_triggers_missed_total", "counter",
             "Events of trigger pools that a client did not get since it read too slowly.",
             self->triggers_missed + self->client.triggers_missed);
    emit_one(out, "sluice_watches_upstream", "gauge", "Watches at the store that several streams may share.",
             self->hubs);
    emit_one(out, "sluice_client_calls_total", "counter", "Calls to the store.", self->client.calls);
    emit_one(out, "sluice_client_retries_total", "counter", "Calls repeated by the client library.",
             self->client.retries);
    emit_one(out, "sluice_client_reconnects_total", "counter", "Connections to nodes made anew.",
             self->client.reconnects);
    emit_one(out, "sluice_client_in_flight", "gauge", "Calls that wait for the store.", self->client.in_flight);
    emit_one(out, "sluice_ready", "gauge", "1 while a majority of the nodes responds and has a quorum.", ready);
}

static void emit_node_series(struct emit *out, const json_t *nodes, const char *figure, bool counter, const char *help)
{
    const char *suffix = counter ? "_total" : "";
    const json_t *node;
    size_t i;
    emit_format(out, "# HELP sluice_node_%s%s %s\n# TYPE sluice_node_%s%s %s\n", figure, suffix, help, figure, suffix,
                counter ? "counter" : "gauge");
    json_array_foreach(nodes, i, node)
    {
        const json_t *value = json_object_get(json_object_get(node, "figures"), figure);
        if (value != NULL)
            emit_format(out, "sluice_node_%s%s{node=\"%d\"} %llu\n", figure, suffix,
                        (int)json_integer_value(json_object_get(node, "id")),
                        (unsigned long long)json_integer_value(value));
    }
}

static void emit_clock_seconds(struct emit *out, const json_t *nodes, const char *field, const char *name,
                               const char *help)
{
    const json_t *node;
    size_t i;
    emit_format(out, "# HELP %s %s\n# TYPE %s gauge\n", name, help, name);
    json_array_foreach(nodes, i, node)
    {
        const json_t *value = json_object_get(json_object_get(node, "clock"), field);
        if (value != NULL)
            emit_format(out, "%s{node=\"%d\"} %.3f\n", name, (int)json_integer_value(json_object_get(node, "id")),
                        (double)json_integer_value(value) / 1000);
    }
}

static void emit_clocks(struct emit *out, const json_t *nodes)
{
    const json_t *node;
    size_t i;
    emit_text(out, "# HELP sluice_node_clock_skewed 1 while the node's wall clock disagrees with the cluster's.\n"
                   "# TYPE sluice_node_clock_skewed gauge\n");
    json_array_foreach(nodes, i, node)
    {
        const char *state = json_string_value(json_object_get(json_object_get(node, "clock"), "state"));
        if (state != NULL)
            emit_format(out, "sluice_node_clock_skewed{node=\"%d\"} %d\n",
                        (int)json_integer_value(json_object_get(node, "id")), strcmp(state, "skewed") == 0);
    }
    emit_clock_seconds(out, nodes, "skew_ms", "sluice_node_clock_skew_seconds",
                       "The node's wall clock minus the cluster's.");
    emit_clock_seconds(out, nodes, "lead_ms", "sluice_node_time_lead_seconds",
                       "Cluster time, from which commit timestamps come, minus the cluster's wall clock.");
}

static void emit_devices(struct emit *out, const json_t *nodes, const char *figure, const char *help)
{
    const json_t *node, *device;
    size_t i, k;
    emit_format(out, "# HELP sluice_node_device_%s %s\n# TYPE sluice_node_device_%s gauge\n", figure, help, figure);
    json_array_foreach(nodes, i, node)
    {
        json_array_foreach(json_object_get(node, "devices"), k, device)
        {
            const char *name = json_string_value(json_object_get(device, "name"));
            if (name != NULL)
                emit_format(out, "sluice_node_device_%s{node=\"%d\",device=\"%s\"} %lld\n", figure,
                            (int)json_integer_value(json_object_get(node, "id")), name,
                            (long long)json_integer_value(json_object_get(device, figure)));
        }
    }
}

static void emit_node_figure(struct emit *out, const json_t *nodes, const char *figure, const char *help)
{
    emit_node_series(out, nodes, figure, true, help);
}

static bool is_text(const json_t *object, const char *member, const char *wanted)
{
    const char *text = json_string_value(json_object_get(object, member));
    return text != NULL && strcmp(text, wanted) == 0;
}

static void emit_shards(struct emit *out, const json_t *cluster)
{
    static const char *const states[] = {"ok", "under_replicated", "no_leader", "no_quorum"};
    emit_text(out, "# HELP sluice_shards Shards by state as this gateway sees them, the cluster map's included.\n"
                   "# TYPE sluice_shards gauge\n");
    for (size_t k = 0; k < sizeof(states) / sizeof(states[0]); k++) {
        const json_t *shard;
        size_t i, count = is_text(json_object_get(cluster, "map_group"), "state", states[k]);
        json_array_foreach(json_object_get(cluster, "shards"), i, shard) count += is_text(shard, "state", states[k]);
        emit_format(out, "sluice_shards{state=\"%s\"} %zu\n", states[k], count);
    }
}

static void emit_members(struct emit *out, const json_t *nodes)
{
    const json_t *node;
    size_t i;
    emit_text(out, "# HELP sluice_node_member 1 if the node should be running: it has joined and was not removed.\n"
                   "# TYPE sluice_node_member gauge\n");
    json_array_foreach(nodes, i, node)
        emit_format(out, "sluice_node_member{node=\"%d\"} %d\n", (int)json_integer_value(json_object_get(node, "id")),
                    is_text(node, "membership", "up") || is_text(node, "membership", "draining"));
}

void metrics_emit_nodes(const char *cluster_json, struct emit *out)
{
    json_t *document = json_loads(cluster_json, 0, NULL);
    const json_t *nodes = json_object_get(document, "nodes"), *node;
    size_t i;
    emit_text(out, "# HELP sluice_node_up 1 while the node answers.\n# TYPE sluice_node_up gauge\n");
    json_array_foreach(nodes, i, node)
        emit_format(out, "sluice_node_up{node=\"%d\"} %d\n", (int)json_integer_value(json_object_get(node, "id")),
                    json_is_true(json_object_get(node, "reachable")));
    emit_text(out,
              "# HELP sluice_node_damaged 1 while the node's store can't be read in places: others answer for it.\n"
              "# TYPE sluice_node_damaged gauge\n");
    json_array_foreach(nodes, i, node)
    {
        const char *disk = json_string_value(json_object_get(json_object_get(node, "storage"), "state"));
        if (disk != NULL)
            emit_format(out, "sluice_node_damaged{node=\"%d\"} %d\n",
                        (int)json_integer_value(json_object_get(node, "id")), strcmp(disk, "damaged") == 0);
    }
    emit_members(out, nodes);
    emit_shards(out, document);
    emit_clocks(out, nodes);
    emit_node_figure(out, nodes, "writes", "Writes that the node was asked for.");
    emit_node_figure(out, nodes, "reads", "Reads that the node answered.");
    emit_node_figure(out, nodes, "cache_hits", "Looks at one version, by reads and writes, that memory answered.");
    emit_node_figure(out, nodes, "cache_misses", "Looks at one version, by reads and writes, that went to the store.");
    emit_node_figure(out, nodes, "index_hits", "Looks into the store's index that memory answered.");
    emit_node_figure(out, nodes, "index_misses", "Looks into the store's index that went to its tables.");
    emit_node_figure(out, nodes, "background_errors", "Flushes and compactions of the storage engine that failed.");
    emit_node_series(out, nodes, "disk_reserve_bytes", false, "Free disk space that the node keeps for compaction.");
    emit_node_series(out, nodes, "peer_timeout_ms", false, "How long the node now waits for a silent leader.");
    emit_node_series(out, nodes, "volatile_bytes", false, "Memory that the node's volatile replicas hold.");
    emit_node_series(out, nodes, "volatile_limit_bytes", false, "The node's --volatile-bytes.");
    emit_devices(out, nodes, "used_bytes", "Memory of the device that cached resources take.");
    emit_devices(out, nodes, "budget_bytes", "Memory of the device that cached resources may take.");
    json_decref(document);
}

static void emit_graph_time(struct emit *out, const char *graph, const char *vertex, const json_t *node)
{
    struct graph_time time = {0};
    char labels[128];
    unsigned long long below = 0;
    graph_time_add(&time, node);
    snprintf(labels, sizeof(labels), "graph=\"%s\",vertex=\"%s\",node=\"%d\"", graph, vertex,
             (int)json_integer_value(json_object_get(node, "node")));
    for (size_t i = 0; i < GRAPH_TIME_BOUNDS; i++) {
        below += time.buckets[i];
        emit_format(out, "sluice_graph_seconds_bucket{%s,le=\"%g\"} %llu\n", labels,
                    (double)graph_time_bounds_ns[i] / 1e9, below);
    }
    below += time.buckets[GRAPH_TIME_BOUNDS];
    emit_format(out, "sluice_graph_seconds_bucket{%s,le=\"+Inf\"} %llu\n", labels, below);
    emit_format(out, "sluice_graph_seconds_sum{%s} %.9f\n", labels, (double)time.sum_ns / 1e9);
    emit_format(out, "sluice_graph_seconds_count{%s} %llu\n", labels, below);
}

void metrics_emit_graphs(const char *graphs_json, struct emit *out)
{
    json_t *document = json_loads(graphs_json, 0, NULL);
    const json_t *graph, *time, *node;
    size_t i, k, n;
    if (json_array_size(json_object_get(document, "graphs")) > 0)
        emit_text(out, "# HELP sluice_graph_seconds From the first put of a pipeline until an event was done with at a "
                       "vertex, counted by the node.\n"
                       "# TYPE sluice_graph_seconds histogram\n");
    json_array_foreach(json_object_get(document, "graphs"), i, graph)
    {
        const char *name = json_string_value(json_object_get(graph, "name"));
        json_array_foreach(json_object_get(graph, "times"), k, time)
        {
            const char *vertex = json_string_value(json_object_get(time, "vertex"));
            json_array_foreach(json_object_get(time, "nodes"), n, node) emit_graph_time(out, name, vertex, node);
        }
    }
    json_decref(document);
}

/* A label's value; what a lambda calls its counters is its own affair. */
static void emit_label(struct emit *out, const char *text)
{
    for (; *text != '\0'; text++) {
        if (*text == '\\' || *text == '"')
            emit_char(out, '\\');
        if (*text == '\n')
            emit_text(out, "\\n");
        else
            emit_char(out, *text);
    }
}

/* One of the figures of all lambdas, by the node that counted. */
static void emit_lambda_figure(struct emit *out, const json_t *lambdas, const char *figure, const char *name,
                               const char *type, const char *help)
{
    const json_t *lambda, *node;
    size_t i, n;
    bool seconds = strstr(name, "_seconds") != NULL;
    emit_format(out, "# HELP sluice_lambda_%s %s\n# TYPE sluice_lambda_%s %s\n", name, help, name, type);
    json_array_foreach(lambdas, i, lambda)
    {
        json_array_foreach(json_object_get(lambda, "nodes"), n, node)
        {
            const long long value = json_integer_value(json_object_get(node, figure));
            emit_format(out, "sluice_lambda_%s{lambda=\"%s\",node=\"%d\"} ", name,
                        json_string_value(json_object_get(lambda, "name")),
                        (int)json_integer_value(json_object_get(node, "node")));
            if (seconds)
                emit_format(out, "%.9f\n", (double)value / 1e9);
            else
                emit_format(out, "%lld\n", value);
        }
    }
}

static void emit_lambda_counters(struct emit *out, const json_t *lambdas)
{
    const json_t *lambda, *node, *value;
    const char *name;
    size_t i, n;
    emit_text(out, "# HELP sluice_lambda_count What lambdas count themselves.\n# TYPE sluice_lambda_count gauge\n");
    json_array_foreach(lambdas, i, lambda)
    {
        json_array_foreach(json_object_get(lambda, "nodes"), n, node)
        {
            json_object_foreach((json_t *)(uintptr_t)json_object_get(node, "counters"), name, value)
            {
                emit_format(out, "sluice_lambda_count{lambda=\"%s\",node=\"%d\",name=\"",
                            json_string_value(json_object_get(lambda, "name")),
                            (int)json_integer_value(json_object_get(node, "node")));
                emit_label(out, name);
                emit_format(out, "\"} %lld\n", (long long)json_integer_value(value));
            }
        }
    }
}

void metrics_emit_lambdas(const char *lambdas_json, struct emit *out)
{
    static const struct {
        const char *figure, *name, *type, *help;
    } figures[] = {
        {"queued", "queued", "gauge", "Events that wait for a run, or are in one."},
        {"lag_ns", "lag_seconds", "gauge", "For how long the oldest event that is not done with has been there."},
        {"events", "events_total", "counter", "Events that it was given."},
        {"runs", "runs_total", "counter", "Runs."},
        {"run_ns", "run_seconds_total", "counter", "What runs that did not fail took together."},
        {"failures", "failures_total", "counter", "Runs that failed."},
        {"crashes", "crashes_total", "counter", "Processes of its own that died while they handled an event."},
        {"effects", "effects_total", "counter", "Puts and deletes that were applied."},
        {"conflicts", "conflicts_total", "counter", "Runs that were repeated because another run changed their state."},
        {"stale_writes", "stale_writes_total", "counter", "Puts over a newer version than their run had read."},
        {"stalled", "stalled", "gauge", "Events that have been unable to proceed for over 3 seconds."},
        {"refused", "refused_total", "counter", "Puts and deletes that their target refused."},
        {"denied", "denied_total", "counter", "Calls that its permissions do not allow."},
        {"resource_hits", "resource_hits_total", "counter", "Resources that a run found in the cache."},
        {"resource_loads", "resource_loads_total", "counter", "Resources that were loaded."},
        {"resource_load_ns", "resource_load_seconds_total", "counter", "Time spent reading and loading resources."},
        {"resource_evictions", "resource_evictions_total", "counter", "Resources that were evicted from the cache."},
        {"resource_bytes", "resource_bytes", "gauge", "Memory of the cached resources, on all devices."},
    };
    json_t *document = json_loads(lambdas_json, 0, NULL);
    const json_t *lambdas = json_object_get(document, "lambdas");
    for (size_t i = 0; i < sizeof(figures) / sizeof(figures[0]) && json_array_size(lambdas) > 0; i++)
        emit_lambda_figure(out, lambdas, figures[i].figure, figures[i].name, figures[i].type, figures[i].help);
    if (json_array_size(lambdas) > 0)
        emit_lambda_counters(out, lambdas);
    json_decref(document);
}
