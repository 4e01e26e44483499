/* The run of --balance: three nodes grow to six with unequal disks, while nodes crash. Then a disk fills up during an
 * outage, and the target of a move disappears. Odd seeds have three zones. */
#include "tests/sim/operations/balance.h"

#include <stdio.h>
#include <string.h>
#include <sys/param.h>

#include "core/cluster/balance/balance.h"
#include "core/cluster/healing/monitor.h"
#include "tests/sim/operations/healing.h"
#include "tests/sim/operations/zones.h"

#define FOUNDERS 3u
#define NODES    6u
#define SHARDS   8u
#define GIB      (UINT64_C(1) << 30)
#define QUIET_S  10u
#define LIMIT_S  200u

static struct {
    bool active;
    uint64_t capacity[NODES + 1];
} run;

bool sim_is_balance_run(void)
{
    return run.active;
}

bool sim_balances(void)
{
    return run.active || (sim_heals() && sim.seed % 2 == 1);
}

uint64_t sim_balance_shard_bytes(uint32_t group)
{
    return (1 + (sim.seed / 2 + group) % 3) * GIB;
}

static uint64_t stored(uint32_t id)
{
    uint64_t bytes = 0;
    for (uint32_t group = 1; group <= sim.group_count; group++)
        bytes += map_replica_find(sim_shard(group), (uint16_t)id) != NULL ? sim_balance_shard_bytes(group) : 0;
    return bytes;
}

/* In random runs, one node after another is short of space. */
void sim_balance_report_space(struct sim_node *node)
{
    const bool tight = (sim.now / (8 * NS_PER_S) + node->id) % 3 == 0 && !sim.healing;
    const uint64_t used = stored(node->id);
    const uint64_t capacity = run.active ? run.capacity[node->id] : tight ? used + GIB / 8 : 100 * GIB;
    if (run.active && used > capacity)
        sim_fail("node %u gets more replicas than its disk holds", node->id);
    balance_set_file_system(node->participant, sim.healing ? 0 : node->id);
    monitor_set_space(node->participant, (struct node_space){capacity - MIN(used, capacity), capacity});
}

/* ---- The run ---- */

static bool anything_moves(void)
{
    for (uint32_t group = 0; group <= sim.group_count; group++)
        if (sim_moving(group))
            return true;
    return false;
}

/* Users write only at the start of each move, which keeps the run short. Returns true at such a start. */
static bool await_move(uint64_t seconds)
{
    const uint64_t until = sim.now + seconds * NS_PER_S, before = sim.totals.placements;
    while (sim.now < until && sim.totals.placements == before) {
        sim.quiet_until = sim.now + NS_PER_S / 4;
        (void)sim_run_one();
    }
    sim.quiet_until = 0;
    return sim.totals.placements != before;
}

static uint32_t any_node(void)
{
    return 1 + (uint32_t)random_below(&sim.random, sim.node_count);
}

static void check_zones(void)
{
    for (uint32_t group = 1; sim.seed % 2 == 1 && group <= SHARDS; group++)
        if ((sim_wanted(group) & sim_wanted(group) >> FOUNDERS) != 0)
            sim_fail("group %u has two replicas in one zone", group);
}

static void await_rest(void)
{
    const uint64_t deadline = sim.now + LIMIT_S * NS_PER_S;
    while (await_move(QUIET_S) || anything_moves()) {
        if (sim.now > deadline)
            sim_fail("liveness: replicas keep moving");
        check_zones();
        if (random_below(&sim.random, 2) == 0) {
            sim_node_crash(&sim.nodes[any_node()]);
            sim_restore_nodes();
        }
        sim_await_writes("every shard takes writes during a move");
    }
}

static void admit_all(void)
{
    for (uint32_t id = sim.node_count + 1; id <= NODES; id++) {
        char change[64];
        (void)snprintf(change, sizeof(change), "{\"change\":\"node_add\",\"node\":%u}", id);
        sim_submit(1, change);
    }
}

static bool has_grown(void)
{
    return sim.node_count == NODES;
}

static void grow(void)
{
    uint64_t bytes = 0, capacity = 0;
    sim_await("all nodes have joined", has_grown, admit_all);
    await_rest();
    for (uint32_t id = 1; id <= NODES; id++) {
        bytes += stored(id);
        capacity += run.capacity[id];
    }
    for (uint32_t id = 1; id <= NODES; id++)
        if ((double)stored(id) / (double)run.capacity[id] > 1.3 * (double)bytes / (double)capacity)
            sim_fail("node %u keeps %llu GiB, far more than its share", id, (unsigned long long)(stored(id) / GIB));
}

/* Node 4 loses space to another program while node 2 is down. */
static void fill_during_an_outage(void)
{
    sim_node_crash(&sim.nodes[2]);
    (void)await_move(2);
    run.capacity[4] = stored(4) * 10 / 7;
    if (await_move(QUIET_S))
        sim_fail("replicas move for balance while a node is down");
    run.capacity[4] = stored(4) * 10 / 9;
    if (!await_move(QUIET_S))
        sim_fail("liveness: a nearly full disk waits for a node that is down");
    sim_restore_nodes();
}

static void lose_the_target(void)
{
    uint32_t group = 1;
    while (!sim_moving(group))
        group++;
    const uint64_t before = sim.placement[group].members;
    sim_node_crash(&sim.nodes[__builtin_ctzll(sim_wanted(group) & ~before)]);
    while (sim_wanted(group) != before)
        if (!await_move(LIMIT_S))
            sim_fail("liveness: group %u keeps waiting for a target that is down", group);
    sim_restore_nodes();
}

void sim_balance_run(uint64_t seed)
{
    static const char *const zones[FOUNDERS] = {"zone=a", "zone=b", "zone=c"};
    random_seed(&sim.random, seed);
    sim.seed = seed;
    run.active = sim.healing_run = sim.keep_versions = true;
    sim.node_count = sim.replica_count = FOUNDERS;
    sim.group_count = SHARDS;
    sim.user_count = 1;
    sim.behind_max = seed % 4 < 2 ? 32 : 0;
    sim.faults = (struct sim_faults){.disk_ns_max = NS_PER_MS, .link_ns_max = 2 * NS_PER_MS};
    for (uint32_t id = 1; id <= NODES; id++) {
        sim.nodes[id].id = id;
        sim.nodes[id].labels = seed % 2 == 1 ? zones[id % FOUNDERS] : NULL;
        sim.nodes[id].life = sim.nodes[id].empty = id > FOUNDERS;
        run.capacity[id] = (id > FOUNDERS ? 60 : 20) * GIB;
    }
    sim_script_begin();
    grow();
    fill_during_an_outage();
    if (seed % 3 == 0)
        lose_the_target();
    await_rest();
    sim_script_end();
}
