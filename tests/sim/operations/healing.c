/* The run of --healing: five nodes under load go through outages that must move nothing, lose two nodes that are
 * replaced, get both back, and change their replica count while entries are corrupt. */
#include "tests/sim/operations/healing.h"

#include <stdio.h>
#include <string.h>

#include "core/cluster/healing/monitor.h"
#include "tests/sim/operations/balance.h"
#include "tests/sim/operations/zones.h"

#define NODES       5u
#define ALL         ((UINT64_C(2) << NODES) - 2)
#define AFTER_NS    (2 * NS_PER_S)
#define LONGER_NS   (AFTER_NS + 4 * NS_PER_S) /* by then a single silent node counts as dead */
#define SHARD_BYTES (UINT64_C(1) << 30)
#define DISK_BYTES  (100 * SHARD_BYTES)

static struct {
    uint64_t tight; /* a mask of the nodes that take writes, but have no room for a shard */
    uint32_t victim, replicas;
} run;

bool sim_heals(void)
{
    return sim.faults.members != 0 && sim.seed % 3 == 0 && !sim.memory_only && !sim_labelled();
}

uint64_t sim_replace_after_ns(void)
{
    if (sim_is_balance_run())
        return REPLACE_NEVER;
    return sim.healing_run ? AFTER_NS : sim_heals() ? NS_PER_S : 0;
}

bool sim_stored_bytes(void *node, uint32_t group, uint64_t *bytes)
{
    (void)node;
    *bytes = sim_balances() ? sim_balance_shard_bytes(group) : SHARD_BYTES;
    return true;
}

void sim_report_space(struct sim_node *node)
{
    const bool tight = (run.tight >> node->id & 1) != 0;
    if (sim_balances())
        sim_balance_report_space(node);
    else
        monitor_set_space(node->participant, (struct node_space){tight ? 2 * SHARD_BYTES : DISK_BYTES, DISK_BYTES});
}

static uint32_t any_of(uint64_t nodes)
{
    for (uint64_t skip = random_below(&sim.random, paxos_mask_count(nodes)); skip > 0; skip--)
        nodes &= nodes - 1;
    return (uint32_t)__builtin_ctzll(nodes);
}

/* It claims that all nodes are healthy, as they may have been a moment ago. */
static void write_resize(uint32_t replicas, char out[SIM_CHANGE_BYTES])
{
    int size = snprintf(out, SIM_CHANGE_BYTES,
                        "{\"change\":\"pool_patch\",\"prefix\":\"\",\"policy\":{\"replicas\":%u}", replicas);
    for (uint32_t id = 1; id <= sim.node_count; id++)
        size += snprintf(out + size, SIM_CHANGE_BYTES - (size_t)size, ",%s{\"node\":%u,\"room\":1000000000000}",
                         id == 1 ? "\"targets\":[" : "", id);
    for (uint32_t group = 1; group <= sim.group_count; group++)
        size += snprintf(out + size, SIM_CHANGE_BYTES - (size_t)size, "%s\"%u\":{\"sound\":%llu,\"bytes\":1}",
                         group == 1 ? "],\"shards\":{" : ",", group, (unsigned long long)sim.placement[group].members);
    (void)snprintf(out + size, SIM_CHANGE_BYTES - (size_t)size, "}}");
}

/* Outages of random runs are short, so any node is declared dead. A wrong verdict must be safe too. */
void sim_healing_change(char out[SIM_CHANGE_BYTES])
{
    const uint32_t number = 1 + (uint32_t)random_below(&sim.random, sim.node_count);
    if (random_below(&sim.random, 2) == 0 || map_node_find(sim.map, (uint16_t)number)->state != MAP_NODE_UP)
        write_resize(number, out);
    else
        (void)snprintf(out, SIM_CHANGE_BYTES, "{\"change\":\"nodes_observed\",\"epoch\":%llu,\"dead\":%u}",
                       (unsigned long long)sim.map->epoch, 1U << number);
}

/* ---- The run ---- */

static void pass(uint64_t span_ns)
{
    for (const uint64_t until = sim.now + span_ns; sim.now < until;)
        (void)sim_run_one();
}

/* Users rest during most of a wait, which keeps the run short. */
static void rest(uint64_t span_ns)
{
    sim.quiet_until = sim.now + span_ns;
    pass(span_ns);
}

static void cut_between(uint64_t some, uint64_t others)
{
    sim.totals.partitions++;
    for (uint32_t a = 0; a <= NODES; a++)
        for (uint32_t b = 0; b <= NODES; b++)
            if ((some >> a & others >> b & 1) != 0)
                sim.cut[a][b] = sim.cut[b][a] = true;
}

static bool is_settled(void)
{
    for (uint32_t group = 0; group <= sim.group_count; group++)
        if (sim_moving(group))
            return false;
    return sim.map->level == MAP_LEVEL;
}

static void expect_no_move(const char *outage)
{
    if (sim.totals.placements != 0)
        sim_fail("replicas move because of %s", outage);
    memset(sim.cut, 0, sizeof(sim.cut));
}

static void harmless_outages(void)
{
    const uint64_t one = UINT64_C(1) << any_of(ALL), two = one | UINT64_C(1) << any_of(ALL & ~one);
    for (uint32_t id = 1; id <= NODES; id++) {
        sim_node_crash(&sim.nodes[id]);
        rest(AFTER_NS / 2);
        sim_start(&sim.nodes[id]);
        rest(AFTER_NS / 4);
    }
    expect_no_move("a rolling restart");
    cut_between(one, ALL & ~two);
    rest(LONGER_NS);
    expect_no_move("a node that only one peer reaches");
    cut_between(two, ALL & ~two);
    rest(LONGER_NS);
    expect_no_move("a partition");
    rest(AFTER_NS);
    expect_no_move("the end of a partition");
}

static bool is_replaced(void)
{
    return map_node_find(sim.map, (uint16_t)run.victim)->state == MAP_NODE_GONE && is_settled();
}

static void expect_voters(uint32_t count, uint64_t among)
{
    for (uint32_t group = 1; group <= sim.group_count; group++) {
        const uint64_t voters = sim.placement[group].members;
        if (paxos_mask_count(voters) != count || (voters & ~among) != 0)
            sim_fail("group %u has the voters %llx, and should have %u of %llx", group, (unsigned long long)voters,
                     count, (unsigned long long)among);
    }
}

/* Returns the nodes that are left. */
static uint64_t lose_one(uint64_t running, bool without_room)
{
    run.victim = any_of(running);
    running &= ~(UINT64_C(1) << run.victim);
    run.tight = without_room ? ALL : 0;
    if (random_below(&sim.random, 2) == 0)
        sim_node_crash(&sim.nodes[run.victim]);
    else
        cut_between(UINT64_C(1) << run.victim, running | 1);
    rest(without_room ? LONGER_NS : AFTER_NS);
    for (uint32_t group = 1; without_room && group <= sim.group_count; group++)
        if (sim_wanted(group) != sim.placement[group].founders)
            sim_fail("group %u moves to a node without room for it", group);
    run.tight = 0;
    sim_await("the dead node is replaced", is_replaced, NULL);
    expect_voters(3, running);
    sim_await_writes("every shard takes writes without the dead node");
    return running;
}

static bool is_balanced(void)
{
    uint64_t used = 0;
    for (uint32_t group = 1; group <= sim.group_count; group++)
        used |= sim_wanted(group);
    for (size_t i = 0; i < sim.map->node_count; i++)
        if (sim.map->nodes[i].absence != MAP_NODE_PRESENT)
            return false;
    return used == ALL && sim_wanted(MAP_GROUP) == ALL && is_settled();
}

static void request_resize(void)
{
    char change[SIM_CHANGE_BYTES];
    write_resize(run.replicas, change);
    sim_submit(any_of(ALL), change);
}

static bool is_resized(void)
{
    return sim.map->pools[0].replicas == run.replicas && is_settled();
}

static void corrupt(uint64_t nodes)
{
    for (unsigned i = 0; i < SIM_BAD_MAX; i++)
        sim_store_damage(&sim.nodes[any_of(nodes)]);
}

static void resize(uint32_t replicas)
{
    run.replicas = replicas;
    corrupt(ALL);
    sim_await("the pool has its new replica count", is_resized, request_resize);
    expect_voters(replicas, ALL);
    for (uint32_t group = 1; replicas == 1 && group <= sim.group_count; group++)
        if (!sim_store_readable(&sim.nodes[any_of(sim_wanted(group))], group))
            sim_fail("durability: the last replica of group %u has a corrupt entry", group);
    sim_await_writes("every shard takes writes with the new replica count");
}

void sim_healing_run(uint64_t seed)
{
    random_seed(&sim.random, seed);
    sim.seed = seed;
    sim.healing_run = sim.keep_versions = true;
    sim.node_count = sim.group_count = NODES;
    sim.replica_count = 3;
    sim.user_count = 1;
    sim.behind_max = seed % 2 == 0 ? 32 : 0;
    sim.faults = (struct sim_faults){.disk_ns_max = NS_PER_MS, .link_ns_max = 2 * NS_PER_MS};
    for (uint32_t id = 1; id <= NODES; id++)
        sim.nodes[id].id = id;
    sim_script_begin();
    harmless_outages();
    corrupt(UINT64_C(1) << any_of(ALL));
    (void)lose_one(lose_one(ALL, true), false);
    sim_restore_nodes();
    rest(AFTER_NS);
    sim_await("the returned nodes have their shares again", is_balanced, NULL);
    resize(5);
    resize(1);
    resize(3);
    sim_script_end();
}
