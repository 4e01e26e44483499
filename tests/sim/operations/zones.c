/* Three founders grow to a cluster in three zones, with two nodes on each host. Under load, one zone crashes or is cut
 * off. Every shard must take a write without it, and one of its nodes is replaced. Then the zone returns. */
#include "tests/sim/operations/zones.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "tests/sim/sim.h"

#define ZONES       3u
#define FOUNDERS    3u
#define TICK_NS     (10 * NS_PER_MS)
#define RETRY_NS    (500 * NS_PER_MS)
#define PATIENCE_NS (30 * NS_PER_S)
#define PROBE_MS    5000u

static struct {
    uint64_t nodes[ZONES]; /* a mask for each zone */
    char labels[SIM_NODES_MAX + 1][32];
    uint32_t lost_zone, replaced;
    uint32_t probes_pending;
    uint64_t acknowledged_goal;
} run;

static uint32_t draw(uint32_t below)
{
    return (uint32_t)random_below(&sim.random, below);
}

static bool is_lost(uint32_t id)
{
    return (run.nodes[run.lost_zone] >> id & 1) != 0;
}

static void locate(uint32_t id, uint32_t zone)
{
    (void)snprintf(run.labels[id], sizeof(run.labels[id]), "host=h%u,zone=z%u", paxos_mask_count(run.nodes[zone]) / 2,
                   zone);
    run.nodes[zone] |= UINT64_C(1) << id;
    sim.nodes[id].id = id;
    sim.nodes[id].labels = run.labels[id];
    sim.nodes[id].empty = id > FOUNDERS;
    sim.nodes[id].life = id > FOUNDERS ? 1 : 0;
    sim.nodes[id].skew_ns = draw(20 * NS_PER_MS);
}

/* Starts the nodes that the map has admitted, and connects them. */
static void tick(struct sim_event *event)
{
    free(event);
    while (map_node_find(sim.map, (uint16_t)(sim.node_count + 1)) != NULL)
        sim_start(&sim.nodes[++sim.node_count]);
    sim_wires_tick();
    sim_check_leases();
    sim_after(TICK_NS, tick, NULL);
}

void sim_await(const char *what, bool (*done)(void), void (*request)(void))
{
    for (uint64_t waited = 0; !done(); waited += TICK_NS) {
        if (waited > PATIENCE_NS)
            sim_fail("liveness: expected that %s", what);
        if (request != NULL && waited % RETRY_NS == 0)
            request();
        for (uint64_t until = sim.now + TICK_NS; sim.now < until;)
            (void)sim_run_one();
    }
    sim_say("zones: %s, after %llu events", what, (unsigned long long)sim.events_run);
}

void sim_submit(uint32_t id, const char *change)
{
    host_begin(sim.nodes[id].host);
    participant_change(sim.nodes[id].participant, change, strlen(change));
    sim_node_round(&sim.nodes[id]);
}

/* ---- Growing ---- */

/* An old map takes labels only once its level has risen, so the founders may register twice. */
static bool founded(void)
{
    for (uint32_t id = 1; id <= sim.node_count; id++)
        if (sim.nodes[id].labels != NULL && map_node_find(sim.map, (uint16_t)id)->labels[0] == '\0')
            return false;
    return sim.map->level == MAP_LEVEL;
}

static void admit_all(void)
{
    for (uint32_t id = sim.node_count + 1; id <= sim.zoned_nodes; id++) {
        char change[64];
        (void)snprintf(change, sizeof(change), "{\"change\":\"node_add\",\"node\":%u}", id);
        sim_submit(1, change);
    }
}

static bool converged(void)
{
    for (uint32_t id = 1; id <= sim.node_count; id++) {
        const struct map_node *node = map_node_find(sim.map, (uint16_t)id);
        bool registered = node->incarnation == sim.nodes[id].incarnation && node->labels[0] != '\0';
        if (sim.nodes[id].map_seen != sim.map->epoch || (!registered && node->state != MAP_NODE_GONE))
            return false;
    }
    for (uint32_t group = 0; group <= sim.group_count; group++)
        if (sim_moving(group))
            return false;
    return sim.node_count >= sim.zoned_nodes;
}

static void check_spread(void)
{
    for (uint32_t group = 0; group <= sim.group_count; group++)
        for (uint32_t zone = 0; zone < ZONES; zone++) {
            uint64_t voters = sim.placement[group].members;
            if (2 * paxos_mask_count(voters & run.nodes[zone]) >= paxos_mask_count(voters))
                sim_fail("group %u has no quorum without zone %u: its voters are %llx", group, zone,
                         (unsigned long long)voters);
        }
}

/* ---- Load ---- */

static void probe_done(void *arg, const struct sluice_answer *answer)
{
    (void)arg;
    if (answer->status != SLUICE_OK)
        sim_fail("availability: a shard takes no write: %s", sluice_status_text(answer->status));
    run.probes_pending--;
}

static bool served(void)
{
    return run.probes_pending == 0 && sim.totals.acknowledged >= run.acknowledged_goal;
}

/* The users' keys lie in only a few of the shards, so each shard gets one more write. */
void sim_await_writes(const char *what)
{
    struct sim_user *user = &sim.users[0];
    run.probes_pending = sim.group_count;
    run.acknowledged_goal = sim.totals.acknowledged + 10;
    for (uint32_t group = 1, number = 0; group <= sim.group_count; number++) {
        char key[24];
        size_t size = (size_t)snprintf(key, sizeof(key), "probe%u", number);
        if (sim_group_of(key, size) != group)
            continue;
        sim.user = user;
        const struct sluice_operation put = {.kind = SLUICE_PUT, .key = key, .key_size = size};
        const struct sluice_write write = {.call = {.timeout_ms = PROBE_MS}, .operations = &put, .operation_count = 1};
        sluice_write(user->client, &write, probe_done, NULL);
        sim.user = NULL;
        group++;
    }
    sim_user_turn(user);
    sim_await(what, served, NULL);
}

/* ---- The outage ---- */

static void lose_zone(bool crash)
{
    sim.totals.partitions += !crash;
    for (uint32_t id = 1; id <= sim.node_count; id++) {
        if (is_lost(id) && crash)
            sim_node_crash(&sim.nodes[id]);
        for (uint32_t other = 0; is_lost(id) && other <= SIM_NODES_MAX; other++)
            sim.cut[id][other] = sim.cut[other][id] = !is_lost(other);
    }
}

static void request_replacement(void)
{
    char change[80];
    (void)snprintf(change, sizeof(change), "{\"change\":\"node_replace\",\"old\":%u,\"new\":%u}", run.replaced,
                   sim.zoned_nodes + 1);
    sim_submit((uint32_t)__builtin_ctzll(run.nodes[(run.lost_zone + 1) % ZONES]), change);
}

static bool replaced(void)
{
    return map_node_find(sim.map, (uint16_t)run.replaced)->state == MAP_NODE_GONE;
}

static void replace_a_lost_node(void)
{
    struct sim_node *successor = &sim.nodes[sim.zoned_nodes + 1];
    run.replaced = (uint32_t)__builtin_ctzll(sim_wanted(sim_group_of_key(0)) & run.nodes[run.lost_zone]);
    locate(sim.zoned_nodes + 1, run.lost_zone);
    successor->labels = run.labels[run.replaced];
    sim_await("a node of the lost zone is replaced", replaced, request_replacement);
}

void sim_restore_nodes(void)
{
    memset(sim.cut, 0, sizeof(sim.cut));
    for (uint32_t id = 1; id <= sim.node_count; id++)
        if (!sim.nodes[id].up)
            sim_start(&sim.nodes[id]);
}

static bool at_rest(void)
{
    return sim.now >= sim.quiet_until && sim_at_rest();
}

void sim_script_begin(void)
{
    sim_map_make();
    for (uint32_t id = 1; id <= sim.node_count; id++)
        sim_node_start(&sim.nodes[id]);
    sim_after(TICK_NS, tick, NULL);
    sim_await("the cluster is founded", founded, NULL);
    sim_users_start();
    sim_await_writes("the founders take writes");
}

void sim_script_end(void)
{
    sim.healing = sim.ending = true;
    sim.quiet_until = sim.now + NS_PER_S;
    sim_await("all replicas have caught up", at_rest, NULL);
}

/* Eight consecutive seeds cover all combinations of the order of joining, the kind of outage and the replica count. */
void sim_zones_run(uint64_t seed)
{
    const bool zone_by_zone = (seed & 1) != 0, crash = (seed & 2) == 0;
    memset(&run, 0, sizeof(run));
    random_seed(&sim.random, seed);
    sim.seed = seed;
    sim.node_count = FOUNDERS;
    sim.replica_count = (seed & 4) == 0 ? 3 : 5;
    sim.group_count = SIM_GROUPS_MAX;
    sim.user_count = SIM_USERS_MAX;
    sim.keep_versions = true;
    sim.faults = (struct sim_faults){.disk_ns_max = NS_PER_MS, .link_ns_max = 2 * NS_PER_MS};
    run.lost_zone = draw(ZONES);
    for (uint32_t id = 1; id <= sim.zoned_nodes; id++)
        locate(id, zone_by_zone ? (id - 1) * ZONES / sim.zoned_nodes : id % ZONES);
    sim_script_begin();
    sim_await("all nodes have joined", converged, admit_all);
    check_spread();

    lose_zone(crash);
    sim_await_writes("every shard takes writes without the zone");
    replace_a_lost_node();

    sim_restore_nodes();
    sim_await("the zone has returned", converged, NULL);
    sim_await_writes("every shard takes writes again");
    check_spread();
    sim_script_end();
}
