/* Quorum, leaders, replication and lag. One finding covers all shards with the same problem. */
#include "cli/doctor/checks.h"
#include "cli/doctor/values.h"

#define SHARDS_LISTED_MAX 8

/* Shards that have a problem, and the nodes that cause it. */
struct affected {
    long long count;
    uint64_t nodes;
    struct bytes ids;
};

static void affect(struct affected *self, const json_t *shard, uint64_t nodes)
{
    if (self->count < SHARDS_LISTED_MAX)
        cli_must_status(bytes_printf(&self->ids, "%s%lld", self->count > 0 ? ", " : "", member_number(shard, "id")));
    else if (self->count == SHARDS_LISTED_MAX)
        cli_must_status(bytes_printf(&self->ids, ", ..."));
    self->count++;
    self->nodes |= nodes;
}

struct replicas {
    uint64_t wanted, down, learning, misplaced;
};

static struct replicas replicas_of(const json_t *shard)
{
    struct replicas found = {0};
    size_t i;
    const json_t *replica;
    json_array_foreach(json_object_get(shard, "replicas"), i, replica)
    {
        const uint64_t node = node_bit(member_number(replica, "node"));
        if (!json_is_true(json_object_get(replica, "wanted")))
            continue;
        found.wanted |= node;
        if (member_is(replica, "role", "unreachable"))
            found.down |= node;
        else if (json_is_false(json_object_get(replica, "member")))
            found.learning |= node;
        if (json_is_true(json_object_get(replica, "misplaced")))
            found.misplaced |= node;
    }
    return found;
}

/* The nodes whose replicas lack revisions up to `stable`. */
static uint64_t nodes_behind(const json_t *shard, long long stable)
{
    uint64_t nodes = 0;
    size_t i;
    const json_t *replica;
    json_array_foreach(json_object_get(shard, "replicas"), i, replica)
    {
        if (member_number(replica, "lag") > 0 && member_number(replica, "stable") < stable)
            nodes |= node_bit(member_number(replica, "node"));
    }
    return nodes;
}

bool doctor_shards_are_settled(const json_t *status)
{
    size_t i;
    const json_t *shard;
    json_array_foreach(json_object_get(status, "shards"), i, shard)
    {
        if (member_number(shard, "leader") == 0 || member_is(shard, "state", "under_replicated") ||
            nodes_behind(shard, member_number(shard, "stable")) != 0)
            return false;
    }
    return member_number(status, "map_leader") != 0;
}

/* The revision that the shard had committed earlier; 0 if the shards have changed since. */
static long long stable_before(const json_t *earlier, size_t index, const json_t *shard)
{
    const json_t *before = json_array_get(json_object_get(earlier, "shards"), index);
    const bool same = member_number(before, "id") == member_number(shard, "id") &&
                      member_number(before, "epoch") == member_number(shard, "epoch");
    return same ? member_number(before, "stable") : 0;
}

/* Sets of nodes. */
struct suspects {
    uint64_t absent, silent; /* they do not respond; of those, the ones that are connected */
    uint64_t slow;           /* their disks are slow or hang */
};

static struct suspects suspects_of(const json_t *status)
{
    struct suspects found = {0};
    size_t i;
    const json_t *node;
    json_array_foreach(json_object_get(status, "nodes"), i, node)
    {
        const json_t *storage = json_object_get(node, "storage");
        const uint64_t bit = node_bit(member_number(node, "id"));
        found.absent |= member_is(node, "state", "up") ? 0 : bit;
        found.silent |= member_is(node, "state", "silent") ? bit : 0;
        found.slow |= member_is(storage, "speed", "slow") || member_is(storage, "speed", "hung") ? bit : 0;
    }
    return found;
}

/* The nodes whose disks explain a missing leader: a majority responds, and an election needs its syncs. */
static uint64_t awaited_disks(const struct suspects *suspects, uint64_t wanted)
{
    return 2 * __builtin_popcountll(wanted & suspects->absent) < __builtin_popcountll(wanted) ? wanted & suspects->slow
                                                                                              : 0;
}

static void advise_on_disks(struct findings *out, uint64_t nodes)
{
    findings_advise(out,
                    "The disk is slow or hangs on %s. Keep the nodes running: they continue as their syncs finish.",
                    nodes_text(nodes).text);
}

struct problems {
    long long shards;
    struct suspects suspects;
    struct affected syncing, no_quorum, no_leader, reduced, learning, misplaced, behind;
};

static void classify(struct problems *self, const json_t *shard, long long stable_earlier)
{
    const struct replicas replicas = replicas_of(shard);
    const uint64_t behind = nodes_behind(shard, stable_earlier) & ~replicas.learning;
    const uint64_t disks = awaited_disks(&self->suspects, replicas.wanted);
    if (member_number(shard, "leader") == 0 && disks != 0)
        affect(&self->syncing, shard, disks);
    else if (member_is(shard, "state", "no_quorum"))
        affect(&self->no_quorum, shard, replicas.down);
    else if (member_number(shard, "leader") == 0)
        affect(&self->no_leader, shard, replicas.wanted & ~replicas.down);
    else if (replicas.down != 0 || (replicas.learning == 0 && member_is(shard, "state", "under_replicated")))
        affect(&self->reduced, shard, replicas.down);
    else if (replicas.learning != 0)
        affect(&self->learning, shard, replicas.learning);
    if (replicas.misplaced != 0)
        affect(&self->misplaced, shard, replicas.misplaced);
    if (behind != 0)
        affect(&self->behind, shard, behind);
}

static void advise_on_quorum(struct findings *out, const struct suspects *suspects, uint64_t down)
{
    if (down != 0 && (down & ~suspects->silent) == 0)
        findings_advise(out,
                        "Bring %s back. A node that is connected but silent can have a hung disk: run `sluice doctor "
                        "--only host` there.",
                        nodes_text(down).text);
    else if (down != 0)
        findings_advise(out,
                        "Bring %s back. Only if the data there is lost for good, see what a recovery would cost with "
                        "`sluice cluster recover --dry-run`.",
                        nodes_text(down).text);
    else
        findings_advise(out,
                        "Too few replicas can vote; the nodes' logs say why. Only if their data is lost for good, see "
                        "what a recovery would cost with `sluice cluster recover --dry-run`.");
}

static void check_map(struct findings *out, const json_t *status, const struct suspects *suspects)
{
    const json_t *group = json_object_get(status, "map_group");
    const struct replicas replicas = replicas_of(group);
    if (member_number(status, "map_leader") != 0) {
        findings_pass(out, "quorum", "node %lld leads the cluster map", member_number(status, "map_leader"));
        return;
    }
    out->unavailable = true;
    const uint64_t disks = awaited_disks(suspects, replicas.wanted);
    if (disks != 0) {
        findings_add(out, FINDING_FAILURE, "quorum", "the cluster map has no leader; its election waits for a disk");
        advise_on_disks(out, disks);
    } else if (member_is(group, "state", "no_quorum")) {
        findings_add(out, FINDING_FAILURE, "quorum",
                     "the cluster has no quorum: %d of the %d nodes that store its map respond",
                     __builtin_popcountll(replicas.wanted & ~replicas.down), __builtin_popcountll(replicas.wanted));
        advise_on_quorum(out, suspects, replicas.down);
    } else {
        findings_add(out, FINDING_FAILURE, "quorum",
                     "the cluster map has no leader, although most of its nodes respond");
        findings_advise(out, "Check that the nodes reach each other: see LINKS in `sluice cluster`, and their logs.");
    }
}

/* Adds "3 of 8 shards (1, 4, 7) PROBLEM NODES", if there are any. */
static bool report(struct findings *out, enum finding_status status, const char *check, struct affected *affected,
                   long long shards, const char *problem, bool with_nodes)
{
    if (affected->count > 0)
        findings_add(out, status, check, "%lld of %lld shards (%s): %s%s", affected->count, shards,
                     cli_text(&affected->ids), problem, with_nodes ? nodes_text(affected->nodes).text : "");
    bytes_free(&affected->ids);
    return affected->count > 0;
}

static void report_shards(struct findings *out, struct problems *found)
{
    const long long all = found->shards;
    const bool down = found->reduced.nodes != 0;
    if (report(out, FINDING_FAILURE, "shards", &found->syncing, all, "no leader; the election waits for a disk", false))
        advise_on_disks(out, found->syncing.nodes);
    if (report(out, FINDING_FAILURE, "shards", &found->no_quorum, all,
               "no quorum, so writes and linearizable reads fail", false))
        advise_on_quorum(out, &found->suspects, found->no_quorum.nodes);
    if (report(out, FINDING_FAILURE, "shards", &found->no_leader, all, "no leader among ", true))
        findings_advise(out, "Check that these nodes reach each other: see LINKS in `sluice cluster`, and their logs.");
    if (report(out, FINDING_WARNING, "shards", &found->reduced, all,
               down ? "under-replicated, without " : "under-replicated, because a replica does not follow its leader",
               down))
        findings_advise(out, "Stop no other node until `sluice cluster` shows that all replicas are back.");
    if (report(out, FINDING_WARNING, "shards", &found->learning, all, "a replica is still being filled on ", true))
        findings_advise(out, "Stop no node until `sluice cluster` shows no learner.");
    if (report(out, FINDING_WARNING, "shards", &found->misplaced, all, "the pool's selector does not match ", true))
        findings_advise(out, "Add a node with the labels that `sluice pool ls` shows, or change the selector.");
    findings_pass(out, "shards", "all %lld have a leader and all of their replicas", all);
    const bool lags = report(out, FINDING_WARNING, "lag", &found->behind, all, "more than a second behind on ", true);
    if (lags && (found->behind.nodes & ~found->suspects.slow) == 0)
        advise_on_disks(out, found->behind.nodes);
    else if (lags)
        findings_advise(out, "If the lag in `sluice cluster` does not fall, run `sluice doctor --only host` there, and "
                             "check its network and --catch-up-rate.");
    if (found->syncing.count + found->no_quorum.count + found->no_leader.count < all)
        findings_pass(out, "lag", "no running replica is more than a second behind its leader");
}

void doctor_check_shards(struct findings *out, const json_t *status, const json_t *earlier)
{
    const json_t *shards = json_object_get(status, "shards"), *shard;
    struct problems found = {.shards = (long long)json_array_size(shards), .suspects = suspects_of(status)};
    size_t i;
    json_array_foreach(shards, i, shard)
    {
        classify(&found, shard, stable_before(earlier, i, shard));
    }
    check_map(out, status, &found.suspects);
    report_shards(out, &found);
    if (found.syncing.count + found.no_quorum.count + found.no_leader.count > 0)
        out->unavailable = true;
}
