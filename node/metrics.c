#include "node/metrics.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "api/sluice_version.h"
#include "core/versions/space.h"
#include "node/activities.h"
#include "node/node__.h"
#include "protocol/release.h"

#define PUBLISH_EVERY_NS (250 * NS_PER_MS) /* at most; a node that is not ready calls far more often */

/* The nodes that should be running, as a mask. */
static uint64_t expected_nodes(const struct node *node)
{
    const struct map *map = node__map(node);
    uint64_t mask = 0;
    for (size_t i = 0; map == NULL && i < node->member_count; i++)
        mask |= paxos_mask(node->members[i].id);
    for (size_t i = 0; map != NULL && i < map->node_count; i++)
        if (map->nodes[i].state == MAP_NODE_UP || map->nodes[i].state == MAP_NODE_DRAINING)
            mask |= paxos_mask(map->nodes[i].id);
    return mask;
}

void node_metrics_publish(struct node *node, uint64_t now_ns)
{
    struct node_metrics *self = &node->metrics;
    if (now_ns < self->due_ns)
        return;
    self->due_ns = now_ns + PUBLISH_EVERY_NS;
    const struct steady *steady = host_steady(node->host);
    const uint64_t share = node->total_bytes / 100 * node->options.free_percent_min;
    const uint64_t reserve = store_space(node->store).reserve_bytes;
    struct node_metrics_snapshot next = {
        .taken_ns = now_ns,
        .index = {store_figures(node->store).index_bytes, node->options.cache_bytes / 2},
        .disk_free_bytes = node->free_bytes,
        .disk_total_bytes = node->total_bytes,
        .disk_min_free_bytes = share > reserve ? share : reserve,
        .clock_offset_ns = steady_skew_ns(steady),
        .level = node->level_seen,
        .disk_full = node->storage_full,
        .damaged = node->damaged,
        .clock_skewed = steady->state == STEADY_SKEWED};
    survey_take(node->host, &next.survey);
    node_activities_sample(node, now_ns);
    memcpy(next.stalled, self->activities.stalled, sizeof(next.stalled));
    host_figures(node->host, &next.host);
    wal_figures(node->wal, &next.log);
    next.peers = expected_nodes(node) & ~paxos_mask(node->options.id);
    if (pthread_mutex_trylock(&self->mutex) != 0)
        return; /* a scrape is copying the last one */
    self->snapshot = next;
    pthread_mutex_unlock(&self->mutex);
}

/* --- The text format --- */

struct page {
    struct bytes *out;
    unsigned node;
    const char *name; /* of the metric that is being written */
    enum sluice_status status;
};

static void begin(struct page *self, const char *name, const char *type, const char *help)
{
    self->name = name;
    if (self->status == SLUICE_OK)
        self->status = bytes_printf(self->out, "# HELP %s %s\n# TYPE %s %s\n", name, help, name, type);
}

/* `labels` is empty or begins with a comma. Label values are numbers and constants, so none needs escaping. */
static void sample(struct page *self, const char *suffix, const char *labels, double value)
{
    if (self->status == SLUICE_OK)
        self->status =
            bytes_printf(self->out, "%s%s{node=\"%u\"%s} %.15g\n", self->name, suffix, self->node, labels, value);
}

static void gauge(struct page *self, const char *name, double value, const char *help)
{
    begin(self, name, "gauge", help);
    sample(self, "", "", value);
}

static void counter(struct page *self, const char *name, double value, const char *help)
{
    begin(self, name, "counter", help);
    sample(self, "", "", value);
}

static double seconds(uint64_t ns)
{
    return (double)ns / NS_PER_S;
}

static void histogram(struct page *self, const char *labels, const struct latency *latency)
{
    char bucket[64];
    uint64_t count = 0;
    for (size_t i = 0; i <= LATENCY_BOUNDS; i++) {
        if (i < LATENCY_BOUNDS)
            (void)snprintf(bucket, sizeof(bucket), "%s,le=\"%g\"", labels, seconds(latency_bounds_ns[i]));
        else
            (void)snprintf(bucket, sizeof(bucket), "%s,le=\"+Inf\"", labels);
        count += latency->buckets[i];
        sample(self, "_bucket", bucket, (double)count);
    }
    sample(self, "_sum", labels, seconds(latency->sum_ns));
    sample(self, "_count", labels, (double)count);
}

/* --- The metrics --- */

/* 0: /proc cannot be read. */
static uint64_t resident_bytes(void)
{
    char line[128] = "";
    FILE *file = fopen("/proc/self/statm", "re");
    if (file == NULL)
        return 0;
    const char *second = fgets(line, sizeof(line), file) == NULL ? NULL : strchr(line, ' ');
    (void)fclose(file);
    return second == NULL ? 0 : strtoull(second, NULL, 10) * (uint64_t)sysconf(_SC_PAGESIZE);
}

static void write_process(struct page *page, const struct node *node, uint64_t now)
{
    struct timespec cpu = {0};
    (void)clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &cpu);
    begin(page, "sluiced_info", "gauge", "Always 1; the label gives the release.");
    sample(page, "", ",version=\"" SLUICE_RELEASE "\"", 1);
    gauge(page, "sluiced_supported_level", sluice_release.level,
          "The highest cluster level that this release supports.");
    gauge(page, "sluiced_ready", node_ready(node), "1 while /readyz returns 200.");
    gauge(page, "sluiced_uptime_seconds", seconds(now - node->metrics.created_ns), "Time since the node started.");
    counter(page, "sluiced_cpu_seconds_total", (double)cpu.tv_sec + seconds((uint64_t)cpu.tv_nsec),
            "CPU time of the process.");
    const uint64_t resident = resident_bytes();
    if (resident != 0)
        gauge(page, "sluiced_resident_memory_bytes", (double)resident, "Resident memory of the process.");
}

static void write_peers(struct page *page, const struct node_metrics_snapshot *snapshot)
{
    char labels[32];
    begin(page, "sluiced_peer_up", "gauge", "1 while the peer's heartbeats arrive.");
    for (uint64_t rest = snapshot->peers; rest != 0; rest &= rest - 1) {
        (void)snprintf(labels, sizeof(labels), ",peer=\"%d\"", __builtin_ctzll(rest));
        sample(page, "", labels, (snapshot->survey.alive & rest & -rest) != 0);
    }
    begin(page, "sluiced_peer_lag_entries", "gauge", "Committed entries that the peer lacks, in the shards led here.");
    for (uint64_t rest = snapshot->peers; rest != 0; rest &= rest - 1) {
        (void)snprintf(labels, sizeof(labels), ",peer=\"%d\"", __builtin_ctzll(rest));
        sample(page, "", labels, (double)snapshot->survey.peer_lag[__builtin_ctzll(rest)]);
    }
}

static void write_replication(struct page *page, const struct survey_report *survey)
{
    gauge(page, "sluiced_replicas", survey->replicas, "Replicas on this node.");
    gauge(page, "sluiced_shards_led", survey->led, "Shards that this node leads.");
    gauge(page, "sluiced_shards_under_replicated", survey->under_replicated,
          "Shards led here that have fewer working replicas than the cluster map places.");
    gauge(page, "sluiced_shards_leaderless", survey->leaderless, "Shards in which this node votes and has no leader.");
    gauge(page, "sluiced_shards_without_quorum", survey->without_quorum,
          "Leaderless shards of whose voters this node hears no majority.");
    gauge(page, "sluiced_replica_lag_entries", (double)survey->lag,
          "Committed entries that this node's followers lack.");
    counter(page, "sluiced_elections_total", (double)survey->counters.elections, "Elections that this node started.");
    counter(page, "sluiced_leader_changes_total", (double)survey->counters.leader_changes,
            "Changes of leader that this node's replicas have seen.");
    begin(page, "sluiced_commit_seconds", "histogram", "From the proposal of a write to its commit, on the leader.");
    histogram(page, ",kind=\"persistent\"", &survey->counters.persistent_commits);
    histogram(page, ",kind=\"volatile\"", &survey->counters.volatile_commits);
}

static void write_requests(struct page *page, const struct host_figures *host)
{
    counter(page, "sluiced_writes_total", (double)host->writes, "Writes that the node was asked for.");
    counter(page, "sluiced_reads_total", (double)host->reads, "Reads that the node served.");
    counter(page, "sluiced_late_writes_total", (double)host->late_writes,
            "Versions that were later than their pool's lateness allows, counted by the leader.");
    counter(page, "sluiced_busy_total", (double)host->refused_busy, "Requests refused because a queue was full.");
    counter(page, "sluiced_snapshots_installed_total", (double)host->snapshots_installed,
            "Snapshots with which replicas on this node caught up.");
}

static void write_disk(struct page *page, const struct node_metrics_snapshot *snapshot)
{
    gauge(page, "sluiced_disk_free_bytes", (double)snapshot->disk_free_bytes, "Free space for the data directory.");
    gauge(page, "sluiced_disk_size_bytes", (double)snapshot->disk_total_bytes, "Size of its file system.");
    gauge(page, "sluiced_disk_min_free_bytes", (double)snapshot->disk_min_free_bytes,
          "Free space below which the node refuses writes.");
    gauge(page, "sluiced_disk_full", snapshot->disk_full, "1 while the node refuses writes for lack of disk space.");
    gauge(page, "sluiced_disk_damaged", snapshot->damaged, "1 while the storage engine has unreadable data.");
    counter(page, "sluiced_failed_repairs_total", (double)snapshot->host.repairs_failed,
            "Times that no replica had a good copy of a corrupt entry.");
    counter(page, "sluiced_wal_written_bytes_total", (double)snapshot->log.bytes_written, "Bytes written to the WAL.");
    begin(page, "sluiced_fsync_seconds", "histogram", "Duration of a synchronous write to the WAL.");
    histogram(page, "", &snapshot->log.syncs);
    const uint64_t began = snapshot->log.sync_began_ns;
    gauge(page, "sluiced_fsync_running_seconds",
          began != 0 && began < snapshot->taken_ns ? seconds(snapshot->taken_ns - began) : 0,
          "Time that the current write to the WAL has taken so far.");
}

static void write_memory(struct page *page, const struct node_metrics_snapshot *snapshot)
{
    const struct survey_report *survey = &snapshot->survey;
    const struct {
        const char *labels;
        struct survey_budget budget;
    } budgets[] = {{",budget=\"cache\"", survey->cache},
                   {",budget=\"index\"", snapshot->index},
                   {",budget=\"volatile\"", survey->volatile_pools},
                   {",budget=\"requests\"", survey->requests}};
    begin(page, "sluiced_memory_used_bytes", "gauge", "Memory in use, by budget.");
    for (size_t i = 0; i < sizeof(budgets) / sizeof(budgets[0]); i++)
        sample(page, "", budgets[i].labels, (double)budgets[i].budget.used_bytes);
    begin(page, "sluiced_memory_limit_bytes", "gauge", "Size of each memory budget.");
    for (size_t i = 0; i < sizeof(budgets) / sizeof(budgets[0]); i++)
        sample(page, "", budgets[i].labels, (double)budgets[i].budget.limit_bytes);
}

static void write_activities(struct page *page, const struct node_metrics_snapshot *snapshot)
{
    char labels[32];
    begin(page, "sluiced_stalled_activities", "gauge", "Background activities that have work and make no progress.");
    for (enum activity_kind kind = 0; kind < ACTIVITY_KINDS; kind++) {
        (void)snprintf(labels, sizeof(labels), ",kind=\"%s\"", activity_kind_name(kind));
        sample(page, "", labels, snapshot->stalled[kind]);
    }
}

enum sluice_status node_metrics_write(struct node *node, struct bytes *out)
{
    struct page page = {.out = out, .node = node->options.id};
    pthread_mutex_lock(&node->metrics.mutex);
    const struct node_metrics_snapshot snapshot = node->metrics.snapshot;
    pthread_mutex_unlock(&node->metrics.mutex);
    const uint64_t now = clock_monotonic_ns();
    write_process(&page, node, now);
    if (snapshot.taken_ns == 0)
        return page.status;
    gauge(&page, "sluiced_metrics_age_seconds", seconds(now - snapshot.taken_ns),
          "Time since the event loop last updated these metrics.");
    gauge(&page, "sluiced_cluster_level", snapshot.level, "The cluster level; 0 until the node has a cluster map.");
    write_replication(&page, &snapshot.survey);
    write_peers(&page, &snapshot);
    write_requests(&page, &snapshot.host);
    write_disk(&page, &snapshot);
    write_memory(&page, &snapshot);
    write_activities(&page, &snapshot);
    gauge(&page, "sluiced_clock_offset_seconds", (double)snapshot.clock_offset_ns / NS_PER_S,
          "The node's wall clock minus the cluster's.");
    gauge(&page, "sluiced_clock_skewed", snapshot.clock_skewed, "1 while its wall clock disagrees with the cluster's.");
    return page.status;
}
