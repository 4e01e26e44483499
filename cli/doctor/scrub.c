/* Each node's last scrub. */
#include <sys/param.h>

#include "cli/doctor/checks.h"
#include "cli/doctor/values.h"

#define MS_PER_MINUTE 60000
#define HOUR_MS       3600000LL

/* Since the last pass ended, or else since the node started. */
static long long age_ms(const json_t *node, const json_t *last)
{
    const long long now_ns = member_number(json_object_get(node, "clock"), "time_ns");
    return last == NULL ? member_number(node, "uptime_ms") : MAX(now_ns - member_number(last, "ended_ns"), 0) / 1000000;
}

static void check_node(struct findings *out, const json_t *node, const json_t *scrub)
{
    const json_t *last = json_object_get(scrub, "last");
    const long long id = member_number(node, "id"), interval_ms = member_number(scrub, "interval_ms");
    const long long corrupt = member_number(last, "corrupt_versions");
    const long long divergent = member_number(last, "divergent_versions");
    const long long incomplete = member_number(last, "incomplete_shards");
    if (json_is_true(json_object_get(last, "database_corrupt"))) {
        findings_add(out, FINDING_FAILURE, "scrub", "node %lld: the last scrub found the database corrupt", id);
        findings_advise(out, "The log of node %lld says why it has not rebuilt the database from replicas.", id);
    } else if (corrupt + divergent > 0) {
        findings_add(out, FINDING_FAILURE, "scrub",
                     "node %lld: the last scrub left %lld corrupt and %lld divergent versions", id, corrupt, divergent);
        findings_advise(out, "`sluice cluster scrub --status` lists the keys, and `sluice cluster scrub` tries again.");
    } else if (interval_ms > 0 && age_ms(node, last) > 2 * interval_ms + HOUR_MS) {
        findings_add(out, FINDING_WARNING, "scrub", "node %lld has finished no scrub for %lld h", id,
                     age_ms(node, last) / HOUR_MS);
        findings_advise(out, "See `sluice cluster scrub --status`. Raise --scrub-rate or --scrub-interval-ms.");
    } else if (member_number(last, "unreadable_tables") > 0) {
        findings_add(out, FINDING_WARNING, "scrub", "node %lld: the last scrub could not read all tables", id);
        findings_advise(out, "The log of node %lld says why. Then run `sluice cluster scrub`.", id);
    } else if (incomplete > 0) {
        findings_add(out, FINDING_NOTE, "scrub",
                     "node %lld: the last scrub could not check all replicas of %lld shard%s", id, incomplete,
                     plural(incomplete));
        findings_advise(out, "Run `sluice cluster scrub` once all nodes are up.");
    } else if (interval_ms == 0) {
        findings_add(out, FINDING_NOTE, "scrub", "node %lld does not scrub in the background", id);
        findings_advise(out, "Run `sluice cluster scrub` regularly, or set --scrub-interval-ms.");
    }
}

void doctor_check_scrub(struct findings *out, const json_t *status)
{
    long long oldest_ms = -1, bytes = 0, repaired = 0;
    uint64_t waiting = 0;
    const json_t *node;
    size_t i;
    json_array_foreach(json_object_get(status, "nodes"), i, node)
    {
        const json_t *scrub = json_object_get(node, "scrub"), *last = json_object_get(scrub, "last");
        if (scrub == NULL || member_is(node, "role", "compute"))
            continue;
        check_node(out, node, scrub);
        waiting |= last == NULL ? node_bit(member_number(node, "id")) : 0;
        oldest_ms = MAX(oldest_ms, age_ms(node, last));
        bytes += member_number(last, "bytes");
        repaired += member_number(last, "repaired_entries");
    }
    const bool hours = oldest_ms >= 2 * HOUR_MS;
    if (waiting != 0)
        findings_pass(out, "scrub", "the first scrub has yet to finish on %s", nodes_text(waiting).text);
    else if (oldest_ms >= 0)
        findings_pass(out, "scrub", "every node finished a scrub in the last %lld %s: %s verified, %lld repaired",
                      oldest_ms / (hours ? HOUR_MS : MS_PER_MINUTE) + 1, hours ? "h" : "min",
                      size_text((uint64_t)bytes).text, repaired);
}
