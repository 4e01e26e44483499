/* Members whose disk is replaced by an empty one or by an earlier copy, while they are down. */
#include <string.h>

#include "tests/sim/sim.h"

static void drop_copy(struct sim_node *node)
{
    struct sim_copy *copy = &node->copy;
    sim_device_free(&copy->disk);
    for (uint32_t group = 0; group <= SIM_GROUPS_MAX; group++)
        if (copy->store[group] != NULL)
            versions_destroy(copy->store[group]);
    memset(copy, 0, sizeof(*copy));
}

static void take_copy(struct sim_node *node)
{
    for (uint32_t group = 0; group <= SIM_GROUPS_MAX; group++)
        if (node->store[group].closed != NULL && versions_gaps(node->store[group].closed) > 0)
            return; /* it cannot be made again from its entries */
    drop_copy(node);
    struct sim_copy *copy = &node->copy;
    sim_device_copy(&node->disk, &copy->disk);
    copy->disk.written_capacity = copy->disk.written_count;
    copy->disk.lied = node->disk.lied;
    for (uint32_t group = 0; group <= SIM_GROUPS_MAX; group++)
        copy->store[group] = sim_store_copy(node, group);
    copy->taken = copy->unread = true;
    copy->life = node->life;
    copy->restores = node->restores;
    copy->joined = node->joined;
    copy->founders = node->founders;
    copy->empty = node->empty;
}

void sim_disk_opened(struct sim_node *node)
{
    for (uint16_t id = 1; node->copy.unread && id <= sim.node_count; id++)
        node->copy.marks[id] = host_mark_durable(node->host, HOST_MARK_OWN, id);
    node->copy.unread = false;
}

/* A rollback is only found by nodes that have seen a later state. Here, all others have. */
static bool all_know_better(const struct sim_node *node)
{
    for (uint32_t id = 1; id <= sim.node_count; id++) {
        struct host_mark copied = node->copy.marks[id];
        if (copied.life < node->copy.life)
            copied = (struct host_mark){.life = node->copy.life};
        if (id != node->id &&
            (!sim.nodes[id].up ||
             !host_mark_before(copied, host_mark_durable(sim.nodes[id].host, HOST_MARK_PEER, (uint16_t)node->id))))
            return false;
    }
    return true;
}

static void note_loss(struct sim_node *node)
{
    for (uint32_t group = 0; group <= sim.group_count; group++) {
        node->unsound[group] = true;
        if (random_below(&sim.random, 2) == 0)
            sim_strike(group, 100 * NS_PER_MS);
    }
}

static void roll_back(struct sim_node *node)
{
    struct sim_copy *copy = &node->copy;
    sim_say("the disk of node %u is rolled back", node->id);
    sim_disk_free(node);
    sim_store_wipe(node);
    node->disk = copy->disk;
    for (uint32_t group = 0; group <= SIM_GROUPS_MAX; group++)
        node->store[group] = (struct sim_kept){.closed = copy->store[group], .held = copy->store[group] != NULL};
    node->life = copy->life;
    node->restores = copy->restores;
    node->joined = copy->joined;
    node->founders = copy->founders;
    node->empty = copy->empty;
    memset(copy, 0, sizeof(*copy));
    node->rolled_back = true;
    note_loss(node);
    sim.totals.rolled_back++;
}

/* As node does with an empty directory of a member. */
static void replace(struct sim_node *node)
{
    sim_say("the disk of node %u is replaced", node->id);
    sim_disk_wipe(node);
    sim_store_wipe(node);
    node->empty = node->rebuild = true;
    node->joined = sim.map->epoch;
    node->founders = 0;
    note_loss(node);
    sim.totals.replaced++;
}

bool sim_rollback_unnoticed(void)
{
    for (uint32_t id = 1; id <= sim.node_count; id++)
        if (sim.nodes[id].rolled_back)
            return true;
    return false;
}

void sim_perhaps_replace_disk(struct sim_node *node)
{
    if (sim.faults.lie == 0 || sim.healing || node->rebuild || node->rolled_back ||
        map_node_find(sim.map, (uint16_t)node->id)->state != MAP_NODE_UP)
        return;
    bool may_lose = sim.now >= sim.asked_until && sim_may_lie(node);
    if (may_lose && node->copy.taken && all_know_better(node))
        roll_back(node);
    else if (may_lose && random_below(&sim.random, 4) == 0)
        replace(node);
    else if (!node->copy.taken)
        take_copy(node);
}

static void rebuild(struct sim_event *event)
{
    struct sim_node *node = event->arg;
    if (node->up && node->incarnation == event->c) {
        sim_node_crash(node);
        sim_node_start(node);
    }
    sim_free_event(event);
}

void sim_restart_stale(void *arg, const struct participant_restart *how)
{
    struct sim_node *node = arg;
    if (how->why != PARTICIPANT_STALE || (!node->rolled_back && !node->rebuild))
        sim_fail("node %u is told to rebuild a disk that is sound", node->id);
    sim_say("node %u learns that its disk is stale", node->id);
    node->rebuild = true;
    sim_after(0, rebuild, node)->c = node->incarnation;
}

void sim_copy_free(struct sim_node *node)
{
    drop_copy(node);
}
