/* One run: a swarm of faults drawn from the seed, then peace, in which everything must come to agree. */
#include <stdlib.h>
#include <string.h>

#include "core/versions/dedup/dedup.h"
#include "tests/sim/images/images.h"
#include "tests/sim/lambda/lambdas.h"
#include "tests/sim/platform/clocks.h"
#include "tests/sim/sim.h"
#include "tests/sim/workloads/bulk.h"
#include "tests/sim/workloads/delivered.h"
#include "tests/sim/workloads/expiry.h"
#include "tests/sim/workloads/frames.h"
#include "tests/sim/workloads/mirror.h"
#include "tests/sim/workloads/pipeline.h"
#include "tests/sim/workloads/quotas.h"

#define GROUPS_DRAWN_MAX 3

#define FAULT_TICK_NS (10 * NS_PER_MS)
#define HEAL_NS       (5 * NS_PER_S)
#define HEAL_TIMES    4
/* Replicas that only answer each other, for ever and ever faster, get nowhere: a run in peace takes a hundredth of
 * these. */
#define HEAL_EVENTS_MAX 5000000u

static uint32_t maybe(uint32_t most)
{
    return random_below(&sim.random, 2) ? 0 : 1 + (uint32_t)random_below(&sim.random, most);
}

/* A wall clock as the time service keeps it. */
static int64_t near_skew(void)
{
    return (int64_t)random_below(&sim.random, 2 * sim.faults.skew_ns + 1) - (int64_t)sim.faults.skew_ns;
}

/* A swarm: each run draws which faults it has and how much of each (Groce et al., 2012). */
static void draw(void)
{
    sim.node_count = random_below(&sim.random, 4) == 0 ? 5 : random_below(&sim.random, 10) == 0 ? 1 : 3;
    sim.group_count = 1 + (uint32_t)random_below(&sim.random, GROUPS_DRAWN_MAX);
    sim.client_count = 2 + (uint32_t)random_below(&sim.random, SIM_CLIENTS_MAX - 1);
    sim.user_count = (uint32_t)random_below(&sim.random, SIM_USERS_MAX + 1);
    sim.replica_count = sim.node_count == 5 && random_below(&sim.random, 2) == 0 ? 3 : sim.node_count;
    sim.lambdas = random_below(&sim.random, 3) == 0 || sim_delivers;
    sim.memory_only = random_below(&sim.random, 4) == 0;
    sim.real_log = random_below(&sim.random, 3) == 0;
    sim.keep_versions = !sim.memory_only && random_below(&sim.random, 4) == 0;
    sim.faults = (struct sim_faults){
        .lose = maybe(100000),
        .twice = maybe(100000),
        .late = maybe(50000),
        .crash = maybe(6000),
        .partition = maybe(10000),
        .pause = maybe(4000),
        .corrupt = maybe(30000),
        .jump = maybe(2000),
        .stall = maybe(2000),
        .write_error = maybe(500),
        .damage = maybe(1000000),
        .lie = sim.memory_only || !sim.real_log ? 0 : maybe(1000000),
        .unreadable = sim.memory_only ? 0 : maybe(20000),
        .members = sim.node_count == 1 ? 0 : maybe(20000),
        .transfer = sim.memory_only || sim.node_count == 1 ? 0 : maybe(20000),
        .slow_reader = maybe(20000),
        .full = maybe(1000),
        .disk_ns_max = 1 + random_below(&sim.random, random_below(&sim.random, 3) == 0 ? 50 * NS_PER_MS : NS_PER_MS),
        .drift_ppm = (uint32_t)random_below(&sim.random, 500),
        /* A leader's times begin up to 250 ms ahead, and 500 ms ahead of a node's clock are refused. */
        .skew_ns = random_below(&sim.random, 100 * NS_PER_MS),
        .link_ns_max = 1 + random_below(&sim.random, random_below(&sim.random, 3) == 0 ? 20 * NS_PER_MS : NS_PER_MS),
    };
    sim.leases_off = random_below(&sim.random, 6) == 0;
    if (sim.leases_off)
        sim.faults.drift_ppm = (uint32_t)random_below(&sim.random, 200000);
    sim.behind_max = random_below(&sim.random, 3) == 0 ? 8 + (uint32_t)random_below(&sim.random, 120) : 0;
    sim.keep_versions = sim.keep_versions || (sim.behind_max != 0 && !sim.memory_only);
    /* Who lags is fed for a while, and much happens meanwhile. */
    if (random_below(&sim.random, 4) == 0)
        sim.catch_up_rate = (32u << 10) + random_below(&sim.random, 480u << 10);
    /* The store's own facts, of members and of snapshots, can't be made again from entries alone. */
    sim.keep_versions = sim.keep_versions || ((sim.faults.members != 0 || sim.faults.lie != 0) && !sim.memory_only);
    /* Of the seed alone, so that other runs are what they were. */
    if (sim.seed % 5 == 2 || (sim.images_run && sim.seed % 5 == 4)) {
        uint64_t kind = sim.seed / 5 % 4;
        sim.retains = true;
        sim.retain_count = kind == 0 || kind == 3 ? 2 + (uint32_t)(sim.seed / 20 % 4) : 0;
        sim.retain_age_ns = kind == 1 || kind == 3 ? (500 + sim.seed % 1000) * NS_PER_MS : 0;
        sim.retain_bytes = kind == 2 ? 5000 + sim.seed % 20000 : 0;
        sim.hold_time = sim.seed / 20 % 2 == 0 ? SIM_EPOCH_NS + NS_PER_S : 0;
        sim.keep_versions = !sim.memory_only;
    }
    if (sim.lambdas)
        sim_lambda_draw();
    if (random_below(&sim.random, 3) == 0) {
        /* A violent run: leaders come and go before they have told everybody anything. */
        sim.faults.crash = 3000 + (uint32_t)random_below(&sim.random, 15000);
        sim.faults.partition = 10000 + (uint32_t)random_below(&sim.random, 50000);
    }
    /* A disk's lies are found where a process begins. */
    if (sim.faults.lie != 0 && sim.faults.crash < 3000)
        sim.faults.crash = 3000;
    if (sim.memory_only) {
        sim.direct = random_below(&sim.random, 4) != 0;
        sim.direct_ns_max = random_below(&sim.random, 2) == 0 ? 0 : sim.faults.link_ns_max;
        sim.direct_lag_ns = random_below(&sim.random, random_below(&sim.random, 2) == 0 ? 400 * NS_PER_MS : NS_PER_MS);
        sim.faults.direct = maybe(5000);
    }
    if (random_below(&sim.random, 3) != 0)
        sim.large_bytes = 80 + (uint32_t)random_below(&sim.random, 300);
    random_seed(&sim.reads, sim.seed ^ UINT64_C(0x7265616473));
    sim.slow_reads = sim.seed % 4 == 1;
    sim.relays = random_below(&sim.random, 4) != 0;
    sim.faults.overtake = maybe(500000);
    sim_clocks_draw();
    sim_delivered_draw();
}

static void draw_nodes(void)
{
    for (uint32_t id = 1; id <= sim.node_count; id++) {
        struct sim_node *node = &sim.nodes[id];
        node->id = id;
        node->drift_ppm = (int64_t)random_below(&sim.random, 2 * sim.faults.drift_ppm + 1) - sim.faults.drift_ppm;
        node->skew_ns = near_skew();
    }
}

#define ASK_AGAIN_NS (200 * NS_PER_MS)

static void restart(struct sim_event *event)
{
    struct sim_node *node = event->arg;
    free(event);
    if (!node->up)
        sim_start(node);
}

/* A node that was made empty begins once the cluster says that it takes it in, as of which map. */
void sim_start(struct sim_node *node)
{
    sim_perhaps_wipe(node);
    sim_perhaps_replace_disk(node);
    bool asks = node->empty && node->joined == 0;
    if (asks && map_node_find(sim.map, (uint16_t)node->id)->state == MAP_NODE_GONE) {
        sim_ask_in(node);
        sim_after(ASK_AGAIN_NS, restart, node);
        return;
    }
    if (asks)
        node->joined = sim.map->epoch;
    sim_node_start(node);
}

/* A volatile pool keeps its word while a quorum of processes survives, and asks no more of the simulator. While its
 * members move, the leader may remove one that is whole before it notices that another has just died: so there must be
 * a quorum without either. */
bool sim_survives(uint32_t group, uint32_t deaths)
{
    const struct sim_placement *placement = &sim.placement[group];
    uint64_t whole = 0;
    for (uint32_t id = 1; id <= sim.node_count; id++) {
        const struct replica *replica = sim.nodes[id].up ? host__replica(sim.nodes[id].host, group) : NULL;
        if (replica != NULL && replica->paxos.members_highest > replica->paxos.stable)
            return false;
        if (replica != NULL && !replica->paxos.options.amnesiac)
            whole |= paxos_mask((uint16_t)id);
    }
    uint32_t all = paxos_mask_count(placement->members), left = paxos_mask_count(whole & placement->members);
    uint32_t moved = sim_moving(group) || sim.now < sim.asked_until;
    return left >= deaths + moved && left - deaths - moved >= (all - moved) / 2 + 1;
}

bool sim_may_crash(void)
{
    for (uint32_t group = 1; sim.memory_only && group <= sim.group_count; group++)
        if (!sim_survives(group, 1))
            return false;
    return true;
}

bool sim_crash(struct sim_node *node)
{
    node->crash_point = SIM_CRASH_NOW;
    if (sim.healing || sim.healing_run || sim.slow_disks_run ||
        (!sim_may_crash() && !sim_restore_depends_on(node))) /* those runs time their own outages */
        return false;
    sim_node_crash(node);
    /* At once, as a supervisor would, or after a while: what the former process had granted may run still. */
    uint64_t pause = random_below(&sim.random, 3) == 0 ? 40 * NS_PER_MS : 2 * NS_PER_S;
    sim_after(random_below(&sim.random, pause), restart, node);
    if (random_below(&sim.random, 2) == 0)
        for (uint32_t other = 1; other <= sim.node_count; other++)
            if (sim.nodes[other].up) {
                host_peer_down(sim.nodes[other].host, (uint16_t)node->id, node->incarnation,
                               random_below(&sim.random, 2) == 0);
                sim_node_round(&sim.nodes[other]);
            }
    return true;
}

static void partition(void)
{
    sim.totals.partitions++;
    for (uint32_t from = 0; from <= sim.node_count; from++)
        for (uint32_t to = 0; to <= sim.node_count; to++)
            sim.cut[from][to] = from != to && random_below(&sim.random, 3) == 0; /* asymmetric too */
}

static void heal_links(void)
{
    memset(sim.cut, 0, sizeof(sim.cut));
}

static void fault_tick(struct sim_event *event)
{
    for (uint32_t id = 1; id <= sim.node_count; id++) {
        struct sim_node *node = &sim.nodes[id];
        if (node->up && sim_fault(sim.faults.crash)) {
            enum sim_crash_point points[] = {SIM_CRASH_NOW, SIM_CRASH_NOW, SIM_CRASH_IN_WRITE, SIM_CRASH_AFTER_WRITE};
            node->crash_point = points[random_below(&sim.random, 4)];
            if (node->crash_point == SIM_CRASH_NOW)
                (void)sim_crash(node);
        } else if (node->up && sim_fault(sim.faults.pause)) {
            node->paused_until = sim.now + random_below(&sim.random, 2 * NS_PER_S);
            sim.totals.pauses++;
        }
        if (node->up && sim.now >= node->paused_until && random_below(&sim.random, 30) == 0)
            sim_disk_release(node);
        if (node->up && sim_fault(sim.faults.unreadable))
            sim_store_damage(node);
        if (node->up && sim.now >= node->paused_until && sim.now / FAULT_TICK_NS % 64 == id)
            sim_check_cuts(node);
        if (node->up && sim.seed % 19 == 12) /* each set of nodes in turn */
            host_set_unreached(node->host, sim.healing ? 0 : sim.now / (2 * NS_PER_S) << 1);
        if (sim_fault(sim.faults.full)) {
            node->full_until = sim.now + random_below(&sim.random, NS_PER_S);
            sim.totals.full_disks++;
        }
        if (sim_fault(sim.faults.jump)) {
            node->skew_ns = (int64_t)random_below(&sim.random, 2 * NS_PER_S) - (int64_t)NS_PER_S;
            sim.totals.jumps++;
        }
    }
    if (sim_fault(sim.faults.members) && !sim.restoring)
        sim_operate();
    sim_wires_tick();
    sim_direct_tick();
    if (sim_fault(sim.faults.transfer))
        sim_transfer();
    if (sim_fault(sim.faults.partition))
        partition();
    else if (random_below(&sim.random, 100) == 0)
        heal_links();
    sim_check_leases();
    sim_after(FAULT_TICK_NS, fault_tick, NULL);
    free(event);
}

/* An ambush for leases: when nobody has asked for anything for a while, and leases are long, a leader is cut off and
 * all others end and begin at once. They don't know what they had granted. */
#define QUIET_NS  (2 * NS_PER_S)
#define AMBUSH_NS (1700 * NS_PER_MS)
#define HUSH_NS   (4 * NS_PER_S)

/* The node that leads the first shard and is not paused; 0: there is none. */
static uint32_t first_leader(void)
{
    for (uint32_t id = 1; id <= sim.node_count; id++) {
        const struct sim_node *node = &sim.nodes[id];
        const struct replica *replica = node->up ? host__replica(node->host, 1) : NULL;
        if (replica != NULL && sim.now >= node->paused_until && replica->leading)
            return id;
    }
    return 0;
}

static void ambush(struct sim_event *event)
{
    uint32_t leader = first_leader();
    free(event);
    if (leader == 0 || sim.healing)
        return;
    for (uint32_t id = 1; id <= sim.node_count; id++) {
        if (id == leader)
            continue;
        sim.cut[leader][id] = sim.cut[id][leader] = true;
        if (sim.nodes[id].up && sim_crash(&sim.nodes[id]))
            sim_after(NS_PER_MS, restart, &sim.nodes[id]);
    }
}

static void hush(struct sim_event *event)
{
    free(event);
    if (sim.healing)
        return;
    sim.quiet_until = sim.now + QUIET_NS;
    sim_after(AMBUSH_NS, ambush, NULL);
    sim_after(HUSH_NS, hush, NULL);
}

/* A leader is paused and cut off from its peers. It wakes up to clients' reads before it hears of its successor. */
#define FREEZE_NS (900 * NS_PER_MS)

static void freeze(struct sim_event *event)
{
    uint32_t leader = first_leader();
    free(event);
    if (sim.healing)
        return;
    heal_links();
    for (uint32_t id = 1; leader != 0 && id <= sim.node_count; id++)
        sim.cut[leader][id] = sim.cut[id][leader] = id != leader;
    sim.frozen = leader;
    if (leader != 0)
        sim.nodes[leader].paused_until = sim.now + FREEZE_NS;
    sim_after(leader != 0 ? 3 * FREEZE_NS / 2 : FREEZE_NS / 4, freeze, NULL);
}

void sim_run_for(uint64_t span)
{
    uint64_t until = sim.now + span, most = sim.events_run + HEAL_EVENTS_MAX;
    while (sim.now < until && sim_run_one())
        if (sim.events_run > most)
            sim_fail("liveness: more than %u events without faults, and no end", HEAL_EVENTS_MAX);
}

/* Is the node's volatile budget full, with idempotency keys in it, and no history left for retention to drop? */
static bool full_of_keys(struct host *host)
{
    const uint64_t used = host->budget.own.bytes, budget = host->options.volatile_bytes_max;
    uint64_t keys = 0;
    for (uint32_t key = 0; key < SIM_KEYS; key++) {
        const struct sim_model *model = &sim.models[key];
        const struct versions *versions = host_group_versions(host, sim_group_of_key(key));
        if (versions != NULL && model->count > 1 &&
            model->states[model->count - 1].time > versions_whole_after(versions))
            return false;
    }
    for (const struct replica *replica = host->replicas; replica != NULL; replica = replica->next)
        keys += replica->memory_only ? dedup_bytes(replica->versions) : 0;
    return used > budget - budget / 16 && keys > 0;
}

#define KEY_EXPIRY_MINUTES 17

/* Such a pool is right to refuse writes, but must accept them again when the keys have expired. */
static void outwait_keys(void)
{
    bool full = false;
    for (uint32_t id = 1; id <= sim.node_count; id++)
        full = full || (sim.nodes[id].up && full_of_keys(sim.nodes[id].host));
    if (!full)
        return;
    sim_say("clients wait for idempotency keys to expire");
    sim.quiet_until = sim.now + NS_PER_S * 60 * KEY_EXPIRY_MINUTES;
    for (uint64_t until = sim.quiet_until + HEAL_NS; sim.now < until;)
        sim_run_for(HEAL_NS);
}

/* Idempotency records and empty tables alone can fill the tiny volatile budgets. Lambdas could not finish then, and
 * under a hold retention could not make room. Nor can it beside the default number of keys in the replicated state. */
static void raise_volatile_budgets(void)
{
    for (uint32_t id = 1; id <= sim.node_count; id++)
        if (sim.nodes[id].up)
            sim.nodes[id].host->options.volatile_bytes_max += (UINT64_C(64) << 10) * sim.group_count;
}

void sim_swarm_nodes(void)
{
    draw_nodes();
    for (uint32_t id = 1; id <= sim.node_count; id++)
        sim_node_start(&sim.nodes[id]);
    sim_after(FAULT_TICK_NS, fault_tick, NULL);
}

void sim_swarm_begin(uint64_t seed, uint64_t steps)
{
    memset(&sim.random, 0, sizeof(sim.random));
    random_seed(&sim.random, seed);
    sim.seed = seed;
    sim.steps = steps;
    draw();
    sim_map_make();
    sim_swarm_nodes();
    if (seed % 8 == 3 && sim.node_count > 1 && !sim.memory_only)
        sim_after(HUSH_NS / 2, hush, NULL);
    if (seed % 32 == 7 && sim.node_count > 1 && !sim.memory_only)
        sim_after(FREEZE_NS / 2, freeze, NULL);
    sim_clients_start();
    sim_users_start();
    sim_past_start();
    sim_expiry_start();
    sim_mirror_start();
    sim_frames_start();
    sim_bulk_start();
    sim_pipeline_start();
}

void sim_swarm_faults(uint64_t events)
{
    for (const uint64_t until = sim.events_run + events; sim.events_run < until && sim_run_one();)
        if ((sim.events_run & 63) == 0)
            sim_check_leases();
}

void sim_swarm_heal(void)
{
    sim.healing = true;
    heal_links();
    sim.quiet_until = 0;
    sim.catch_up_rate = 0;
    for (uint32_t id = 1; id <= sim.node_count; id++)
        if (sim.nodes[id].up) {
            sim.nodes[id].host->options.catch_up_rate = 16u << 20;
            sim.nodes[id].host->pace.due_ns = 0;
        }
    for (uint32_t id = 1; id <= sim.node_count; id++)
        sim.nodes[id].skew_ns = near_skew();
    for (uint32_t id = 1; id <= sim.node_count; id++)
        if (!sim.nodes[id].up)
            sim_start(&sim.nodes[id]);
    if (sim.lambdas || sim.hold_time != 0 || sim.seed % 4 == 0)
        raise_volatile_budgets();
}

void sim_swarm_end(void)
{
    const uint64_t span = sim.images_run ? HEAL_NS / 20 : HEAL_NS, healed = sim.now;
    uint64_t before = sim.totals.acknowledged;
    /* Where each value is a large one and messages pass each other, a full window takes its time. */
    for (uint64_t spent = 0; spent < HEAL_TIMES * HEAL_NS && sim.totals.acknowledged == before; spent += span)
        sim_run_for(span);
    /* A move has as long as in the other runs. */
    for (uint32_t group = 0; sim.images_run && group <= sim.group_count; group++)
        while (sim_moving(group) && sim.now < healed + HEAL_NS)
            sim_run_for(span);
    if (sim.totals.acknowledged == before)
        outwait_keys();
    if (sim.totals.acknowledged == before)
        sim_fail("liveness: no write succeeded in %llu s without faults",
                 (unsigned long long)(HEAL_TIMES * HEAL_NS / NS_PER_S));
    sim_clocks_check_end();
    /* Clients end what they are at, so that replicas can be compared. */
    for (uint32_t i = 0; i < sim.client_count; i++)
        sim.clients[i].deadline = 0;
    sim.client_count = 0;
    sim.ending = true;
    if (sim.lambdas) /* the clients may have filled the new room too */
        raise_volatile_budgets();
    sim_run_for(2 * NS_PER_S);
    /* Runs in random order conflict on their counter, so a backlog can take over a minute. */
    for (uint32_t more = 0; more < 60 && !sim_check_lambdas(false); more++)
        sim_run_for(2 * NS_PER_S);
    (void)sim_check_lambdas(true);
    sim_expiry_check_end();
    for (uint32_t more = 0; more < 200 && !sim_quota_agrees(false); more++)
        sim_run_for(100 * NS_PER_MS);
    (void)sim_quota_agrees(true);
    for (uint32_t more = 0; more < 200 && !sim_at_rest(); more++)
        sim_run_for(100 * NS_PER_MS);
    if (sim.lambdas)
        sim_check_causes();
}

void sim_run_seed(uint64_t seed, uint64_t steps)
{
    sim_swarm_begin(seed, steps);
    sim_swarm_faults(steps);
    sim_swarm_heal();
    sim_swarm_end();
}

void sim_cluster_free(void)
{
    sim_users_free();
    for (uint32_t id = 1; id <= SIM_NODES_MAX; id++)
        sim_node_free(&sim.nodes[id]);
    sim_codes_free();
    for (uint32_t i = 0; i < SIM_CLIENTS_MAX; i++)
        free(sim.clients[i].now);
    sim_links_free();
    sim_direct_free();
    sim_world_free();
    sim_map_free();
    sim_delivered_free();
    sim_past_free();
}

void sim_clear(void)
{
    sim_cluster_free();
    sim_model_free();
    free(sim.history);
    free(sim.sights);
    bool verbose = sim.verbose;
    memset(&sim, 0, sizeof(sim));
    sim.verbose = verbose;
}
