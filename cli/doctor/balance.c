/* Disks that fill unevenly, and shards that no move can make room for. */
#include <sys/param.h>

#include "cli/doctor/checks.h"
#include "cli/doctor/values.h"

#define CHECK          "balance"
#define NODES_MAX      64u
#define UNEVEN_PERCENT 25u /* between the fullest and the emptiest disk */
#define NOTE_PERCENT   50u
#define WARN_PERCENT   75u

struct disk {
    long long node;
    uint64_t usable_bytes;
    unsigned percent; /* in use */
};

static int largest_first(const void *left, const void *right)
{
    const struct disk *a = left, *b = right;
    return (a->usable_bytes < b->usable_bytes) - (a->usable_bytes > b->usable_bytes);
}

static size_t read_disks(const json_t *status, struct disk out[NODES_MAX])
{
    size_t i, count = 0;
    const json_t *node;
    json_array_foreach(json_object_get(status, "nodes"), i, node)
    {
        const json_t *storage = json_object_get(node, "storage");
        const uint64_t total = (uint64_t)member_number(storage, "total_bytes");
        const uint64_t used = total - MIN(total, (uint64_t)member_number(storage, "free_bytes"));
        const uint64_t floor = (uint64_t)member_number(storage, "min_free_bytes");
        if (total > floor && count < NODES_MAX && member_is(node, "membership", "up") &&
            !member_is(node, "role", "compute"))
            out[count++] = (struct disk){member_number(node, "id"), total - floor, (unsigned)(100 * used / total)};
    }
    qsort(out, count, sizeof(*out), largest_first);
    return count;
}

static uint64_t wanted_nodes(const json_t *shard)
{
    size_t i;
    const json_t *replica;
    uint64_t nodes = 0;
    json_array_foreach(json_object_get(shard, "replicas"), i, replica)
    {
        if (json_is_true(json_object_get(replica, "wanted")))
            nodes |= node_bit(member_number(replica, "node"));
    }
    return nodes;
}

static void check_spread(struct findings *out, const json_t *status, const struct disk *disks, size_t count)
{
    const struct disk *fullest = disks, *emptiest = disks;
    const json_t *shards = json_object_get(status, "shards");
    bool moving = false, movable = false;
    for (size_t i = 1; i < count; i++) {
        fullest = disks[i].percent > fullest->percent ? &disks[i] : fullest;
        emptiest = disks[i].percent < emptiest->percent ? &disks[i] : emptiest;
    }
    if (fullest->percent < MAX(NOTE_PERCENT, emptiest->percent + UNEVEN_PERCENT))
        return;
    for (size_t i = 0; i < json_array_size(shards); i++) {
        const uint64_t nodes = wanted_nodes(json_array_get(shards, i));
        moving |= json_is_true(json_object_get(json_array_get(shards, i), "moving"));
        movable |= (nodes & node_bit(fullest->node)) != 0 && (nodes & node_bit(emptiest->node)) == 0;
    }
    const bool off = movable && !json_is_true(json_object_get(status, "balancing"));
    findings_add(out, off ? FINDING_WARNING : FINDING_NOTE, CHECK,
                 "the disks are uneven: that of node %lld is %u%% full, and that of node %lld %u%%", fullest->node,
                 fullest->percent, emptiest->node, emptiest->percent);
    if (off)
        findings_advise(out, "Run `sluice cluster balance on`.");
    else if (moving)
        findings_advise(out, "Replicas are moving; `sluice cluster` shows how far they are.");
    else if (movable)
        findings_advise(out,
                        "If this lasts, zones, selectors, a node that is down or the size of the shards prevent "
                        "a move. Add a node with the labels of node %lld, or enlarge its disk.",
                        fullest->node);
    else
        findings_advise(out,
                        "Node %lld has no shard that node %lld lacks. Add a node, enlarge the disk, or remove "
                        "other programs' files from it.",
                        fullest->node, emptiest->node);
}

/* A shard with N replicas must fit on the Nth largest disk. */
static void check_shard(struct findings *out, const json_t *shard, const struct disk *disks, size_t count)
{
    const size_t replicas = (size_t)__builtin_popcountll(wanted_nodes(shard));
    if (replicas == 0 || replicas > count)
        return;
    const uint64_t bytes = (uint64_t)member_number(shard, "bytes"), limit = disks[replicas - 1].usable_bytes;
    if (100 * bytes / limit < NOTE_PERCENT)
        return;
    findings_add(out, 100 * bytes / limit < WARN_PERCENT ? FINDING_NOTE : FINDING_WARNING, CHECK,
                 "shard %lld of the pool %s is outgrowing the disks: it takes about %s, and can reach at most %s",
                 member_number(shard, "id"), member_is(shard, "pool", "") ? "/" : member_text(shard, "pool"),
                 size_text(bytes).text, size_text(limit).text);
    findings_advise(out, "Each replica of a shard must fit on one disk. Shorten retention, put new keys into a new "
                         "pool, or add larger disks.");
}

void doctor_check_balance(struct findings *out, const json_t *status)
{
    struct disk disks[NODES_MAX];
    const size_t count = read_disks(status, disks);
    const json_t *shards = json_object_get(status, "shards");
    if (count == 0)
        return;
    check_spread(out, status, disks, count);
    for (size_t i = 0; i < json_array_size(shards); i++)
        check_shard(out, json_array_get(shards, i), disks, count);
    findings_pass(out, CHECK, "no disk is filling far ahead of the others; balancing is %s",
                  json_is_true(json_object_get(status, "balancing")) ? "on" : "off");
}
