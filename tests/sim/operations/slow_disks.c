/* Some or all disks take up to a second for each sync. Requests must succeed within their default timeout after a
 * restart, a pause of the disks and the loss of a node, and leaders must stay where they are. */
#include "tests/sim/operations/slow_disks.h"

#include <stdio.h>
#include <string.h>

#include "tests/sim/operations/zones.h"
#include "tests/sim/sim.h"

#define PAUSE_NS (10 * NS_PER_S)
#define CALM_NS  (6 * NS_PER_S) /* longer than a node waits before it offers leadership to another */

static struct {
    uint32_t pending;
    uint32_t chosen; /* the node that pauses alone, dies or is removed */
    uint64_t ballots, calm_since;
} run;

static void pass(uint64_t span_ns)
{
    for (const uint64_t until = sim.now + span_ns; sim.now < until;)
        (void)sim_run_one();
}

/* The ballot under which a group is led; 0: it has no leader. */
static uint64_t ballot_of(uint32_t group)
{
    for (uint32_t id = 1; id <= sim.node_count; id++) {
        const struct replica *replica = sim.nodes[id].up ? host__replica(sim.nodes[id].host, group) : NULL;
        if (replica != NULL && replica->leading)
            return replica->paxos.ballot;
    }
    return 0;
}

static bool leaders_stay(void)
{
    uint64_t ballots = 0;
    for (uint32_t group = 0; group <= sim.group_count; group++) {
        ballots += ballot_of(group);
        if (ballot_of(group) == 0)
            run.calm_since = sim.now;
    }
    if (ballots != run.ballots)
        run.calm_since = sim.now;
    run.ballots = ballots;
    return sim.now >= run.calm_since + CALM_NS;
}

static void succeeded(void *arg, const struct sluice_answer *answer)
{
    if (answer->status != SLUICE_OK)
        sim_fail("liveness: %s fails on slow disks: %s", (const char *)arg, answer->detail);
    run.pending--;
}

static bool all_succeeded(void)
{
    return run.pending == 0;
}

static void expect_service(const char *what)
{
    static char listing[] = "a listing", put[] = "a put";
    struct sim_user *user = &sim.users[0];
    run.calm_since = sim.now;
    sim_await(what, leaders_stay, NULL);
    sim.user = user;
    run.pending = 1;
    sluice_list(user->client, &(struct sluice_list){.prefix = "", .limit = 1}, succeeded, listing);
    for (char key[] = "probeA"; key[5] <= 'P'; key[5]++) {
        const struct sluice_operation operation = {.kind = SLUICE_PUT, .key = key, .key_size = strlen(key)};
        run.pending++;
        sluice_write(user->client, &(struct sluice_write){.operations = &operation, .operation_count = 1}, succeeded,
                     put);
    }
    sim.user = NULL;
    sim_user_turn(user);
    sim_await(what, all_succeeded, NULL);
}

static void expect_pause_to_pass(void)
{
    const bool alone = sim.node_count > 1 && random_below(&sim.random, 2) == 0;
    for (uint32_t id = 1; id <= sim.node_count; id++)
        if (!alone || id == run.chosen)
            sim.nodes[id].disk.paused_until = sim.now + PAUSE_NS;
    pass(PAUSE_NS);
    expect_service("leaders stay after a pause of the disks");
}

static void request_removal(void)
{
    char change[64];
    (void)snprintf(change, sizeof(change), "{\"change\":\"node_remove\",\"node\":%u}", run.chosen);
    sim_submit(run.chosen % sim.node_count + 1, change);
}

static bool is_removed(void)
{
    return map_node_find(sim.map, (uint16_t)run.chosen)->state == MAP_NODE_GONE;
}

static void remove_node(void)
{
    for (unsigned i = 0; i < 8 && !is_removed(); i++) { /* each replica takes several commits to move */
        request_removal();
        pass(CALM_NS);
    }
    sim_await("a node is removed", is_removed, NULL);
}

/* Nine consecutive seeds cover one, three and five nodes, each with all disks slow, one, and a mixture. */
void sim_slow_disks_run(uint64_t seed)
{
    memset(&run, 0, sizeof(run));
    random_seed(&sim.random, seed);
    sim.seed = seed;
    sim.slow_disks_run = sim.keep_versions = true;
    sim.node_count = 1 + 2 * (uint32_t)(seed % 3);
    sim.replica_count = sim.node_count == 1 ? 1 : 3;
    sim.group_count = 3;
    sim.user_count = 1;
    sim.behind_max = seed % 2 == 0 ? 8 : 0;
    sim.faults = (struct sim_faults){.disk_ns_max = 20 * NS_PER_MS, .link_ns_max = 2 * NS_PER_MS};
    run.chosen = 1 + (uint32_t)random_below(&sim.random, sim.node_count);
    for (uint32_t id = 1; id <= sim.node_count; id++)
        sim.nodes[id].id = id;
    sim_script_begin();
    for (uint32_t id = 1; id <= sim.node_count; id++) {
        const uint64_t choices[] = {NS_PER_S, id == 1 ? NS_PER_S : 0, random_below(&sim.random, NS_PER_S)};
        sim_node_crash(&sim.nodes[id]);
        sim.nodes[id].disk.sync_ns = choices[seed / 3 % 3];
    }
    sim_restore_nodes();
    expect_service("leaders stay after a restart");
    expect_pause_to_pass();
    if (sim.node_count > 1) {
        sim_node_crash(&sim.nodes[run.chosen]);
        expect_service("leaders stay without a node");
        sim_restore_nodes();
    }
    if (sim.node_count > sim.replica_count)
        remove_node();
    expect_service("leaders stay at the end");
    for (uint32_t id = 1; id <= sim.node_count; id++)
        sim.nodes[id].disk.sync_ns = 0;
    pass(CALM_NS);
    sim_script_end();
}
