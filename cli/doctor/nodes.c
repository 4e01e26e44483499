/* Each node's state, links, disk, memory, clock and release, as the cluster reports them. */
#include "cli/doctor/checks.h"
#include "cli/doctor/values.h"
#include "protocol/map/barrier.h"

#define VOLATILE_PERCENT_MAX 90
#define LEAD_MS_MAX          2000

constexpr long long OLD_CLIENT_MS = 300000; /* a refusal is reported for this long */

/* Runs `check` on each node that is not removed: on all, or on those that responded. Returns their number. */
static long long each_node(struct findings *out, const json_t *status, bool all,
                           void (*check)(struct findings *, const json_t *node, long long id))
{
    long long count = 0;
    size_t i;
    const json_t *node;
    json_array_foreach(json_object_get(status, "nodes"), i, node)
    {
        if (member_is(node, "membership", "gone") || (!all && !member_is(node, "state", "up")))
            continue;
        check(out, node, member_number(node, "id"));
        count++;
    }
    return count;
}

static void report_absence(struct findings *out, const json_t *node, long long id)
{
    const char *address = json_string_value(json_array_get(json_object_get(node, "addresses"), 0));
    const char *error = member_text(node, "error");
    const bool silent = member_is(node, "state", "silent");
    if (member_is(node, "membership", "joining")) {
        findings_add(out, FINDING_WARNING, "nodes", "node %lld was added but has not joined", id);
        findings_advise(out, "Start it with --join, or run `sluice cluster remove %lld`.", id);
        return;
    }
    findings_add(out, FINDING_FAILURE, "nodes", "node %lld (%s) %s%s%s", id, address != NULL ? address : "no address",
                 silent ? "is connected but does not respond" : "is unreachable", *error != '\0' && !silent ? ": " : "",
                 silent ? "" : error);
    if (silent)
        findings_advise(out, "It is frozen, overloaded or cut off, or its disk hangs. Run `sluice doctor --only host` "
                             "there, and restart it.");
    else
        findings_advise(out,
                        "Start it; `journalctl -u sluiced` there shows why it stopped. If its machine is gone for "
                        "good, run `sluice cluster replace %lld`.",
                        id);
}

static void check_state(struct findings *out, const json_t *node, long long id)
{
    if (!member_is(node, "state", "up")) {
        report_absence(out, node, id);
    } else if (*member_text(node, "not_ready") != '\0' && !out->unavailable) {
        findings_add(out, FINDING_WARNING, "nodes", "node %lld is not ready: %s", id, member_text(node, "not_ready"));
        findings_advise(out, "Stop no other node until it is. If this lasts, read its log.");
    } else if (member_is(node, "membership", "draining")) {
        findings_add(out, FINDING_NOTE, "nodes", "node %lld is being removed", id);
        findings_advise(out, "Keep it running until `sluice cluster` shows that its replicas have moved.");
    }
}

static uint64_t running_nodes(const json_t *status)
{
    uint64_t running = 0;
    size_t i;
    const json_t *node;
    json_array_foreach(json_object_get(status, "nodes"), i, node)
    {
        if (member_is(node, "state", "up") && member_is(node, "membership", "up"))
            running |= node_bit(member_number(node, "id"));
    }
    return running;
}

static void check_links(struct findings *out, const json_t *status)
{
    const uint64_t running = running_nodes(status);
    size_t i, k;
    const json_t *node, *peer;
    json_array_foreach(json_object_get(status, "nodes"), i, node)
    {
        uint64_t missing = 0;
        json_array_foreach(json_object_get(node, "peers"), k, peer)
        {
            if (json_is_false(json_object_get(peer, "connected")))
                missing |= node_bit(member_number(peer, "node")) & running;
        }
        if (missing == 0 || !member_is(node, "membership", "up"))
            continue;
        findings_add(out, FINDING_WARNING, "nodes", "node %lld has no link to %s, which the gateway can reach",
                     member_number(node, "id"), nodes_text(missing).text);
        findings_advise(out,
                        "Check the firewall, --advertise and the TLS certificates. The node's log gives the reason.");
    }
}

static void check_disk(struct findings *out, const json_t *node, long long id)
{
    const json_t *storage = json_object_get(node, "storage"), *figures = json_object_get(node, "figures");
    const uint64_t free = (uint64_t)member_number(storage, "free_bytes");
    const uint64_t total = (uint64_t)member_number(storage, "total_bytes");
    const long long minimum = member_number(storage, "min_free_bytes");
    const long long reserve = member_number(figures, "disk_reserve_bytes");
    const long long errors = member_number(figures, "background_errors");
    const uint64_t floor = (uint64_t)(minimum > reserve ? minimum : reserve);
    const bool full = member_is(storage, "state", "full");
    if (member_is(storage, "state", "damaged")) {
        findings_add(out, FINDING_FAILURE, "disks", "node %lld has unreadable data", id);
        findings_advise(out,
                        "Check its disk with `dmesg`. It rebuilds itself once if all other nodes are healthy. "
                        "Otherwise run `sluice cluster replace %lld`, or restore a backup of a single node.",
                        id);
    } else if (full || (total > 0 && doctor_disk_nearly_full(free, floor, total))) {
        findings_add(out, full ? FINDING_FAILURE : FINDING_WARNING, "disks", "node %lld %s: %s of %s are free", id,
                     full ? "refuses writes, because its disk is full" : "will soon refuse writes",
                     size_text(free).text, size_text(total).text);
        findings_advise(out, "Enlarge its disk, shorten retention (`sluice pool set --help`), or "
                             "remove a pool. Never delete files in the data directory.");
    } else if (errors > 0) {
        findings_add(out, FINDING_WARNING, "disks",
                     "node %lld has had %lld failed flush or compaction run%s since it started", id, errors,
                     plural(errors));
        findings_advise(out, "Check its disk, and store/LOG in its data directory.");
    }
}

static void check_disk_speed(struct findings *out, const json_t *node, long long id)
{
    const json_t *storage = json_object_get(node, "storage");
    const long long sync_ms = member_number(storage, "sync_ms");
    if (member_is(storage, "speed", "hung")) {
        findings_add(out, FINDING_FAILURE, "disks", "the disk of node %lld hangs: a sync has been running for %lld s",
                     id, sync_ms / 1000);
        findings_advise(out, "Check the disk with `dmesg` there. The node continues by itself once the disk responds.");
    } else if (member_is(storage, "speed", "slow")) {
        findings_add(out, FINDING_WARNING, "disks", "the disk of node %lld is slow: a sync takes %lld ms", id, sync_ms);
        findings_advise(out,
                        "Writes and elections wait for syncs. Check what else uses the disk, or use a faster one.");
    }
}

static void check_volatile(struct findings *out, const json_t *node, long long id)
{
    const json_t *figures = json_object_get(node, "figures");
    const uint64_t used = (uint64_t)member_number(figures, "volatile_bytes");
    const uint64_t limit = (uint64_t)member_number(figures, "volatile_limit_bytes");
    if (limit == 0 || used < limit / 100 * VOLATILE_PERCENT_MAX)
        return;
    findings_add(out, FINDING_WARNING, "volatile", "volatile pools use %s of %s on node %lld; puts fail at the limit",
                 size_text(used).text, size_text(limit).text, id);
    findings_advise(out, "Delete objects from volatile pools, or raise --volatile-bytes on one node at a time.");
}

static void check_clock(struct findings *out, const json_t *node, long long id)
{
    const json_t *clock = json_object_get(node, "clock");
    const long long skew_ms = member_number(clock, "skew_ms");
    if (!member_is(clock, "state", "skewed"))
        return;
    findings_add(out, FINDING_FAILURE, "clocks",
                 "the clock of node %lld is %.1f s %s the cluster's, so it gives up leadership", id,
                 (double)llabs(skew_ms) / 1000, skew_ms > 0 ? "ahead of" : "behind");
    findings_advise(out, "Fix its time service (`timedatectl`). The node needs no restart.");
}

static void check_clocks(struct findings *out, const json_t *status)
{
    long long lead_ms = 0, compared = 0;
    size_t i;
    const json_t *node;
    (void)each_node(out, status, false, check_clock);
    json_array_foreach(json_object_get(status, "nodes"), i, node)
    {
        const json_t *clock = json_object_get(node, "clock");
        if (member_is(clock, "state", "ok")) {
            lead_ms = member_number(clock, "lead_ms");
            compared++;
        }
    }
    if (llabs(lead_ms) >= LEAD_MS_MAX) {
        findings_add(out, FINDING_WARNING, "clocks", "the store's timestamps are %lld s %s the nodes' clocks",
                     llabs(lead_ms) / 1000, lead_ms > 0 ? "ahead of" : "behind");
        findings_advise(out,
                        "Check `date` on the nodes. If it is right, see \"Timestamps in the future\" in the manual's "
                        "page on clocks.");
    }
    if (compared > 0) {
        findings_pass(out, "clocks", "the cluster's time agrees with the clock of %lld node%s", compared,
                      plural(compared));
    } else {
        findings_add(out, FINDING_SKIPPED, "clocks", "no node reports that its clock agrees with a majority");
        findings_advise(out, "Compare `date` on the nodes.");
    }
}

static long long highest_level(const json_t *node)
{
    return json_integer_value(json_array_get(json_object_get(node, "levels"), 1));
}

/* False: the cluster is behind the upgrade barrier. */
static bool check_barrier(struct findings *out, const json_t *status)
{
    char text[BARRIER_TEXT_BYTES];
    if (!barrier_explain_status(status, text))
        return true;
    findings_add(out, FINDING_FAILURE, "versions", "%s", text);
    findings_advise(out, "No data is lost meanwhile. See \"Upgrades\" in the manual.");
    return false;
}

static void check_old_clients(struct findings *out, const json_t *node, long long id)
{
    if (json_object_get(node, "old_client_ms") == NULL || member_number(node, "old_client_ms") > OLD_CLIENT_MS)
        return;
    findings_add(out, FINDING_WARNING, "versions",
                 "node %lld refused a gateway or libsluice from before 0.7.0 %lld s ago", id,
                 member_number(node, "old_client_ms") / 1000);
    findings_advise(out, "Upgrade it. `sluice-gateway --version` shows a gateway's release.");
}

/* A node of the first release reports no version, but its level is lower. */
static void check_versions(struct findings *out, const json_t *status)
{
    const json_t *node, *newest = NULL;
    uint64_t others = 0;
    size_t i;
    json_array_foreach(json_object_get(status, "nodes"), i, node)
    {
        const long long ahead = highest_level(node) - highest_level(newest);
        if (member_is(node, "state", "up") &&
            (newest == NULL || ahead > 0 ||
             (ahead == 0 && strverscmp(member_text(node, "version"), member_text(newest, "version")) > 0)))
            newest = node;
    }
    json_array_foreach(json_object_get(status, "nodes"), i, node)
    {
        if (member_is(node, "state", "up") && highest_level(node) != 0 &&
            (highest_level(node) != highest_level(newest) ||
             !member_is(node, "version", member_text(newest, "version"))))
            others |= node_bit(member_number(node, "id"));
    }
    if (others != 0) {
        findings_add(out, FINDING_WARNING, "versions",
                     "node %lld has a newer release than %s; the cluster works at level %lld",
                     member_number(newest, "id"), nodes_text(others).text, member_number(status, "level"));
        findings_advise(out, "Finish the rolling upgrade. Restart one node at a time, and wait until it is ready.");
    }
    findings_pass(out, "versions", "the running nodes have the same release; the cluster works at level %lld",
                  member_number(status, "level"));
}

void doctor_check_nodes(struct findings *out, const json_t *status)
{
    const long long count = each_node(out, status, true, check_state);
    check_links(out, status);
    findings_pass(out, "nodes", "%lld of %lld are running and ready", count, count);
    if (each_node(out, status, false, check_disk) == 0)
        return;
    (void)each_node(out, status, false, check_disk_speed);
    findings_pass(out, "disks", "the running nodes have free space");
    (void)each_node(out, status, false, check_volatile);
    findings_pass(out, "volatile", "volatile pools use less than %d%% of their memory", VOLATILE_PERCENT_MAX);
    check_clocks(out, status);
    (void)each_node(out, status, false, check_old_clients);
    if (check_barrier(out, status))
        check_versions(out, status);
}
