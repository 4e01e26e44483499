#include "node/status/metrics.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>
#include <unistd.h>

#include "api/sluice_version.h"
#include "core/base/metrics/prometheus.h"
#include "core/versions/usage/space.h"
#include "node/node__.h"
#include "node/status/activities.h"
#include "protocol/release.h"

#define PUBLISH_EVERY_NS    (250 * NS_PER_MS) /* at most; a node that is not ready calls far more often */
#define PROBE_AFTER_NS      (5 * NS_PER_S)    /* without a sync */
#define PROBE_SLOW_AFTER_NS NS_PER_S

/* The nodes that should be running, as a mask. */
static uint64_t expected_nodes(const struct node *node)
{
    const struct map *map = node__map(node);
    uint64_t mask = 0;
    for (size_t i = 0; map == NULL && i < node->member_count; i++)
        mask |= paxos_mask(node->members[i].id);
    for (size_t i = 0; map != NULL && i < map->node_count; i++)
        if (map->nodes[i].state == MAP_NODE_UP || map->nodes[i].state == MAP_NODE_DRAINING ||
            map->nodes[i].absence == MAP_NODE_DEAD)
            mask |= paxos_mask(map->nodes[i].id);
    return mask;
}

static uint64_t running_ns(uint64_t began_ns, uint64_t now_ns)
{
    return began_ns != 0 && began_ns < now_ns ? now_ns - began_ns : 0;
}

static enum disk_speed_state judge_disk(struct node *node, const struct wal_figures *log, uint64_t now_ns)
{
    struct disk_speed *disk = &node->metrics.disk;
    struct disk_probe *probe = &node->metrics.probe;
    const bool was_hung = disk->state == DISK_SPEED_HUNG;
    const uint64_t quiet_ns = disk->state == DISK_SPEED_OK ? PROBE_AFTER_NS : PROBE_SLOW_AFTER_NS;
    disk_probe_tick(probe, node->options.data_path, log->sync_began_ns == 0 && now_ns >= disk->sampled_ns + quiet_ns);
    struct latency syncs = latency_copy(&probe->times);
    for (size_t i = 0; i <= LATENCY_BOUNDS; i++)
        syncs.buckets[i] += log->syncs.buckets[i];
    syncs.sum_ns += log->syncs.sum_ns;
    disk_speed_update(disk, &syncs, MAX(running_ns(log->sync_began_ns, now_ns), running_ns(probe->began_ns, now_ns)),
                      now_ns);
    if (was_hung != (disk->state == DISK_SPEED_HUNG))
        LOG_WARN("node", "%s",
                 was_hung ? "the disk responds again"
                          : "the disk hangs: this node is not ready until a write to it ends");
    return disk->state;
}

/* A reactor that itself waits for the disk cannot report it. */
const char *node_metrics_unready(const struct node *node)
{
    const uint64_t published_ns = atomic_load(&node->metrics.published_ns);
    return published_ns != 0 && clock_monotonic_ns() > published_ns + DISK_HUNG_NS
               ? "the event loop is blocked; the disk may hang"
               : atomic_load(&node->unready);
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
        .scrub = *scrub_running(node->host),
        .last_scrub = *scrub_last(node->host),
        .time_ns = host_clock(node->host)->last,
        .level = node->level_seen,
        .disk_full = node->storage_full,
        .damaged = node->damaged,
        .clock_skewed = steady->state == STEADY_SKEWED};
    survey_take(node->host, &next.survey);
    node_activities_sample(node, now_ns);
    memcpy(next.stalled, self->activities.stalled, sizeof(next.stalled));
    for (uint16_t peer = 1; peer < PAIRS_NODES_MAX; peer++)
        next.refills[peer] = host_refill(node->host, peer);
    host_figures(node->host, &next.host);
    wal_figures(node->wal, &next.log);
    next.disk_speed = judge_disk(node, &next.log, now_ns);
    atomic_store(&self->published_ns, now_ns);
    next.peers = expected_nodes(node) & ~paxos_mask(node->options.id);
    if (pthread_mutex_trylock(&self->mutex) != 0)
        return; /* a scrape is copying the last one */
    self->snapshot = next;
    pthread_mutex_unlock(&self->mutex);
}

/* --- The metrics --- */

static void seconds(struct prometheus *page, const char *name, double ns, const char *help)
{
    prometheus_begin(page, name, help);
    prometheus_real(page, NULL, ns / NS_PER_S);
}

static void histogram(struct prometheus *page, const struct prometheus_label *labels, const struct latency *latency)
{
    prometheus_histogram(page, labels, latency_bounds_ns, LATENCY_BOUNDS, latency->buckets, latency->sum_ns);
}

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

static void write_process(struct prometheus *page, const struct node *node, uint64_t now)
{
    struct timespec cpu = {0};
    (void)clock_gettime(CLOCK_PROCESS_CPUTIME_ID, &cpu);
    prometheus_begin(page, "sluiced_info", "Always 1; the label gives the release.");
    prometheus_real(page, PROMETHEUS_LABELS({"version", .text = SLUICE_RELEASE}), 1);
    prometheus_single(page, "sluiced_supported_level", sluice_release.level,
                      "The highest cluster level that this release supports.");
    prometheus_single(page, "sluiced_ready", node_ready(node), "1 while /readyz returns 200.");
    seconds(page, "sluiced_uptime_seconds", (double)(now - node->metrics.created_ns), "Time since the node started.");
    seconds(page, "sluiced_cpu_seconds_total", (double)cpu.tv_sec * NS_PER_S + (double)cpu.tv_nsec,
            "CPU time of the process.");
    const uint64_t resident = resident_bytes();
    if (resident != 0)
        prometheus_single(page, "sluiced_resident_memory_bytes", resident, "Resident memory of the process.");
}

static void write_peers(struct prometheus *page, const struct node_metrics_snapshot *snapshot)
{
    prometheus_begin(page, "sluiced_peer_up", "1 while the peer's heartbeats arrive.");
    for (uint64_t rest = snapshot->peers; rest != 0; rest &= rest - 1)
        prometheus_real(page, PROMETHEUS_LABELS({"peer", .number = __builtin_ctzll(rest)}),
                        (snapshot->survey.alive & rest & -rest) != 0);
    prometheus_begin(page, "sluiced_peer_lag_entries",
                     "Committed entries that the peer lacks, in the shards led here.");
    for (uint64_t rest = snapshot->peers; rest != 0; rest &= rest - 1)
        prometheus_real(page, PROMETHEUS_LABELS({"peer", .number = __builtin_ctzll(rest)}),
                        (double)snapshot->survey.peer_lag[__builtin_ctzll(rest)]);
    uint64_t refilled = 0;
    for (uint16_t peer = 1; peer < PAIRS_NODES_MAX; peer++)
        refilled |= snapshot->refills[peer].shards > 0 ? paxos_mask(peer) : 0;
    prometheus_begin(page, "sluiced_peer_refill_left_bytes",
                     "Estimated bytes that the peer lacks, in the shards led here.");
    for (uint64_t rest = refilled; rest != 0; rest &= rest - 1)
        prometheus_real(page, PROMETHEUS_LABELS({"peer", .number = __builtin_ctzll(rest)}),
                        (double)snapshot->refills[__builtin_ctzll(rest)].left_bytes);
    prometheus_begin(page, "sluiced_peer_refill_left_seconds",
                     "Estimated time until the peer has them; -1 while it does not gain on the writes.");
    for (uint64_t rest = refilled; rest != 0; rest &= rest - 1) {
        const uint64_t left = snapshot->refills[__builtin_ctzll(rest)].seconds_left;
        prometheus_real(page, PROMETHEUS_LABELS({"peer", .number = __builtin_ctzll(rest)}),
                        left == REFILL_UNKNOWN ? -1 : (double)left);
    }
}

static void write_replication(struct prometheus *page, const struct survey_report *survey)
{
    prometheus_single(page, "sluiced_replicas", survey->replicas, "Replicas on this node.");
    prometheus_single(page, "sluiced_shards_led", survey->led, "Shards that this node leads.");
    prometheus_single(page, "sluiced_shards_under_replicated", survey->under_replicated,
                      "Shards led here that have fewer working replicas than the cluster map places.");
    prometheus_single(page, "sluiced_shards_leaderless", survey->leaderless,
                      "Shards in which this node votes and has no leader.");
    prometheus_single(page, "sluiced_shards_without_quorum", survey->without_quorum,
                      "Leaderless shards of whose voters this node hears no majority.");
    prometheus_single(page, "sluiced_replica_lag_entries", survey->lag,
                      "Committed entries that this node's followers lack.");
    prometheus_single(page, "sluiced_elections_total", survey->counters.elections, "Elections that this node started.");
    prometheus_single(page, "sluiced_leader_changes_total", survey->counters.leader_changes,
                      "Changes of leader that this node's replicas have seen.");
    prometheus_begin_histogram(page, "sluiced_commit_seconds",
                               "From the proposal of a write to its commit, on the leader.");
    histogram(page, PROMETHEUS_LABELS({"kind", .text = "persistent"}), &survey->counters.persistent_commits);
    histogram(page, PROMETHEUS_LABELS({"kind", .text = "volatile"}), &survey->counters.volatile_commits);
}

static void write_requests(struct prometheus *page, const struct host_figures *host)
{
    prometheus_single(page, "sluiced_writes_total", host->writes, "Writes that the node was asked for.");
    prometheus_single(page, "sluiced_reads_total", host->reads, "Reads that the node served.");
    prometheus_single(page, "sluiced_late_writes_total", host->late_writes,
                      "Versions that were later than their pool's lateness allows, counted by the leader.");
    prometheus_single(page, "sluiced_staged_writes_total", host->staged,
                      "Large writes that were sent and synced ahead of their log entries.");
    prometheus_single(page, "sluiced_references_missed_total", host->references_missed,
                      "References to bytes that this node did not hold, and asked for.");
    prometheus_single(page, "sluiced_busy_total", host->refused_busy, "Requests refused because a queue was full.");
    prometheus_single(page, "sluiced_snapshots_installed_total", host->snapshots_installed,
                      "Snapshots with which replicas on this node caught up.");
}

static void write_disk(struct prometheus *page, const struct node_metrics_snapshot *snapshot)
{
    prometheus_single(page, "sluiced_disk_free_bytes", snapshot->disk_free_bytes, "Free space for the data directory.");
    prometheus_single(page, "sluiced_disk_size_bytes", snapshot->disk_total_bytes, "Size of its file system.");
    prometheus_single(page, "sluiced_disk_min_free_bytes", snapshot->disk_min_free_bytes,
                      "Free space below which the node refuses writes.");
    prometheus_single(page, "sluiced_disk_full", snapshot->disk_full,
                      "1 while the node refuses writes for lack of disk space.");
    prometheus_single(page, "sluiced_disk_slow", snapshot->disk_speed != DISK_SPEED_OK,
                      "1 while recent syncs typically take 100 ms or more, or one has run for 2 s.");
    prometheus_single(page, "sluiced_disk_hung", snapshot->disk_speed == DISK_SPEED_HUNG,
                      "1 while a sync has run for 5 s or more.");
    prometheus_single(page, "sluiced_disk_damaged", snapshot->damaged,
                      "1 while the storage engine has unreadable data.");
    prometheus_single(page, "sluiced_repairs_total", snapshot->host.repairs, "Corrupt entries that were repaired.");
    prometheus_single(page, "sluiced_failed_repairs_total", snapshot->host.repairs_failed,
                      "Times that no replica had a good copy of a corrupt entry.");
    prometheus_single(page, "sluiced_wal_written_bytes_total", snapshot->log.bytes_written,
                      "Bytes written to the WAL.");
    prometheus_begin_histogram(page, "sluiced_fsync_seconds", "Duration of a synchronous write to the WAL.");
    histogram(page, NULL, &snapshot->log.syncs);
    const uint64_t began = snapshot->log.sync_began_ns;
    seconds(page, "sluiced_fsync_running_seconds",
            began != 0 && began < snapshot->taken_ns ? (double)(snapshot->taken_ns - began) : 0,
            "Time that the current write to the WAL has taken so far.");
}

static void write_scrub(struct prometheus *page, const struct node *node, const struct node_metrics_snapshot *snapshot)
{
    const struct scrub_pass *last = &snapshot->last_scrub;
    const uint64_t age_ns = snapshot->time_ns > last->ended_ns ? snapshot->time_ns - last->ended_ns : 0;
    prometheus_single(page, "sluiced_scrub_passes_total", last->number, "Finished scrubs of the data directory.");
    prometheus_single(page, "sluiced_scrub_running_bytes", snapshot->scrub.bytes,
                      "Bytes that the running scrub has verified.");
    seconds(page, "sluiced_scrub_age_seconds",
            (double)(last->number != 0 ? age_ns : snapshot->taken_ns - node->metrics.created_ns),
            "Time since the last scrub ended, or else since the node started.");
    seconds(page, "sluiced_scrub_interval_seconds", (double)(node->options.scrub_interval_ms * NS_PER_MS),
            "Time between scrubs; 0 if they run only on request.");
    prometheus_single(page, "sluiced_scrub_verified_bytes", last->bytes, "Bytes that the last scrub verified.");
    prometheus_single(page, "sluiced_scrub_corrupt_versions", last->corrupt_versions,
                      "Versions that the last scrub could not repair.");
    prometheus_single(page, "sluiced_scrub_divergent_versions", last->divergent_versions,
                      "Versions that the last scrub found missing or different on another replica.");
    prometheus_single(page, "sluiced_scrub_incomplete_shards", last->incomplete_shards,
                      "Shards of which the last scrub could not check all replicas.");
    prometheus_single(page, "sluiced_scrub_unreadable_tables", last->unreadable_tables,
                      "Tables that the last scrub could not read.");
}

static void write_memory(struct prometheus *page, const struct node_metrics_snapshot *snapshot)
{
    const struct survey_report *survey = &snapshot->survey;
    const struct {
        const char *name;
        struct survey_budget budget;
    } budgets[] = {{"cache", survey->cache},
                   {"index", snapshot->index},
                   {"volatile", survey->volatile_pools},
                   {"requests", survey->requests}};
    prometheus_begin(page, "sluiced_memory_used_bytes", "Memory in use, by budget.");
    for (size_t i = 0; i < sizeof(budgets) / sizeof(budgets[0]); i++)
        prometheus_real(page, PROMETHEUS_LABELS({"budget", .text = budgets[i].name}),
                        (double)budgets[i].budget.used_bytes);
    prometheus_begin(page, "sluiced_memory_limit_bytes", "Size of each memory budget.");
    for (size_t i = 0; i < sizeof(budgets) / sizeof(budgets[0]); i++)
        prometheus_real(page, PROMETHEUS_LABELS({"budget", .text = budgets[i].name}),
                        (double)budgets[i].budget.limit_bytes);
}

static void write_activities(struct prometheus *page, const struct node_metrics_snapshot *snapshot)
{
    prometheus_begin(page, "sluiced_stalled_activities", "Background activities that have work and make no progress.");
    for (enum activity_kind kind = 0; kind < ACTIVITY_KINDS; kind++)
        prometheus_real(page, PROMETHEUS_LABELS({"kind", .text = activity_kind_name(kind)}), snapshot->stalled[kind]);
}

enum sluice_status node_metrics_write(struct node *node, struct bytes *out)
{
    bool failed = false;
    struct prometheus page = {
        .out = out, .failed = &failed, .common = PROMETHEUS_LABELS({"node", .number = node->options.id})};
    pthread_mutex_lock(&node->metrics.mutex);
    const struct node_metrics_snapshot snapshot = node->metrics.snapshot;
    pthread_mutex_unlock(&node->metrics.mutex);
    const uint64_t now = clock_monotonic_ns();
    write_process(&page, node, now);
    if (snapshot.taken_ns == 0)
        return failed ? SLUICE_MEMORY : SLUICE_OK;
    seconds(&page, "sluiced_metrics_age_seconds", (double)(now - snapshot.taken_ns),
            "Time since the event loop last updated these metrics.");
    prometheus_single(&page, "sluiced_cluster_level", snapshot.level,
                      "The cluster level; 0 until the node has a cluster map.");
    write_replication(&page, &snapshot.survey);
    write_peers(&page, &snapshot);
    write_requests(&page, &snapshot.host);
    late_readings_write(&node->metrics.late, &page);
    write_disk(&page, &snapshot);
    write_scrub(&page, node, &snapshot);
    write_memory(&page, &snapshot);
    write_activities(&page, &snapshot);
    seconds(&page, "sluiced_clock_offset_seconds", (double)snapshot.clock_offset_ns,
            "The node's wall clock minus the cluster's.");
    prometheus_single(&page, "sluiced_clock_skewed", snapshot.clock_skewed,
                      "1 while its wall clock disagrees with the cluster's.");
    return failed ? SLUICE_MEMORY : SLUICE_OK;
}

bool node_ready(const struct node *self)
{
    return node_metrics_unready(self) == NULL;
}
