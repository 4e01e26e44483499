/* Clock steps of seconds to decades, in about one run of nine: of one node's clock, or of all of them.
 *
 * The pool of such a run has an age limit that only a step can reach, so no history and no client session may ever
 * expire. One wrong clock must not show in any timestamp. In the end every leader must be able to close its present. */
#include "tests/sim/platform/clocks.h"

#include <stdlib.h>
#include <string.h>

#include "core/shard/common/common__.h"
#include "core/shard/machine/machine__.h"

#define TICK_NS      (10 * NS_PER_MS)
#define STEP_TICKS   150 /* between two steps, on average */
#define YEAR_NS      (31536000 * NS_PER_S)
#define AGE_LIMIT_NS (60 * YEAR_NS) /* more than has passed since 1970 */
#define AHEAD_MAX_NS (2 * NS_PER_S) /* tolerance, ceilings and the run's small skews together */
#define PATIENCE_NS  (10 * NS_PER_S)

static struct {
    bool stepping;
    uint32_t victim; /* the one node whose clock is wrong; 0: all step together */
    struct random random;
    int64_t errors[SIM_NODES_MAX + 1];
    struct timeline saved[SIM_NODES_MAX + 1];
    uint32_t sessions[SIM_GROUPS_MAX + 1]; /* the most that any replica has had */
} clocks;

static uint64_t draw(uint64_t below)
{
    return random_below(&clocks.random, below);
}

static int64_t draw_error(void)
{
    static const int64_t seconds[] = {0, 3, -3, 3600, -3600, 70LL * 31536000, 70LL * 31536000, -30LL * 31536000};
    return seconds[draw(sizeof(seconds) / sizeof(seconds[0]))] * (int64_t)NS_PER_S;
}

uint64_t sim_clocks_wall(const struct sim_node *node)
{
    return sim_realtime(node) + (uint64_t)clocks.errors[node->id];
}

static void save(const struct sim_node *node)
{
    clocks.saved[node->id] = host_steady(node->host)->timeline;
}

void sim_clocks_restore(struct sim_node *node)
{
    host_restore_timeline(node->host, clocks.saved[node->id].spans, clocks.saved[node->id].count);
}

/* Apart from its first write, the file may lag by any amount. */
void sim_clocks_crash(struct sim_node *node)
{
    if (clocks.saved[node->id].count == 0 || draw(2) == 0)
        save(node);
}

static void check_group(uint32_t group)
{
    const struct sim_log *log = &sim.logs[group];
    if (clocks.victim != 0 && log->count > 0 &&
        log->entries[log->count - 1].time > SIM_EPOCH_NS + sim.now + AHEAD_MAX_NS)
        sim_fail("clocks: the wrong clock of node %u has moved the timestamps of group %u ahead", clocks.victim, group);
    for (uint32_t id = 1; id <= sim.node_count && group != MAP_GROUP && !sim.memory_only; id++) {
        const struct replica *replica = sim.nodes[id].up ? host__replica(sim.nodes[id].host, group) : NULL;
        if (replica == NULL)
            continue;
        const struct machine *machine = replica->machine;
        if (machine->retention.state.rule_count > 0)
            sim_fail("clocks: a clock step has triggered retention in group %u", group);
        if (machine->session_count > clocks.sessions[group])
            clocks.sessions[group] = machine->session_count;
        if (machine->session_count < clocks.sessions[group] && versions_applied(replica->versions, NULL) == log->count)
            sim_fail("clocks: a clock step has expired a client's session in group %u", group);
    }
}

static void tick(struct sim_event *event)
{
    free(event);
    for (uint32_t group = 0; group <= sim.group_count; group++)
        check_group(group);
    if (!sim.healing && draw(STEP_TICKS) == 0) {
        int64_t error = draw_error();
        for (uint32_t id = 1; id <= sim.node_count; id++)
            if (clocks.victim == 0 || clocks.victim == id)
                clocks.errors[id] = error;
        sim.totals.jumps++;
        sim_say("the clock of node %u (0: of all) is off by %lld s", clocks.victim, (long long)error / 1000000000);
    }
    sim_after(TICK_NS, tick, NULL);
}

void sim_clocks_draw(void)
{
    memset(&clocks, 0, sizeof(clocks));
    random_seed(&clocks.random, sim.seed ^ UINT64_C(0x636c6f636b73));
    clocks.stepping = sim.seed % 7 == 4 && !sim.retains;
    if (!clocks.stepping)
        return;
    sim.faults.jump = 0;
    sim.faults.drift_ppm %= 500;
    sim.retain_age_ns = sim.memory_only ? 0 : AGE_LIMIT_NS;
    if (sim.node_count >= 3 && draw(2) == 0) {
        clocks.victim = 1 + (uint32_t)draw(sim.node_count);
        /* Together with one other node it may start the cluster, which then takes the earlier of their clocks. */
        clocks.errors[clocks.victim] = llabs(draw_error());
        sim.faults.members = 0; /* it must remain a minority */
    }
    sim_after(TICK_NS, tick, NULL)->c = 0;
}

void sim_clocks_replace(void)
{
    clocks = (typeof(clocks)){.stepping = clocks.stepping, .random = clocks.random};
}

void sim_clocks_resume(void)
{
    if (clocks.stepping)
        sim_after(TICK_NS, tick, NULL);
}

/* Asks the group's leader to close `*time`, which becomes that leader's present if it is 0. */
static bool closes(uint32_t group, uint64_t *time)
{
    for (uint32_t id = 1; id <= sim.node_count; id++) {
        struct replica *replica = sim.nodes[id].up ? host__replica(sim.nodes[id].host, group) : NULL;
        if (replica == NULL || !replica->leading || sim.now < sim.nodes[id].paused_until)
            continue;
        if (*time == 0)
            *time = host_time(replica->host);
        bool closed = replica__closed(replica, *time);
        sim_node_round(&sim.nodes[id]);
        return closed;
    }
    return false;
}

static bool verdicts_right(void)
{
    for (uint32_t id = 1; id <= sim.node_count; id++) {
        const struct sim_node *node = &sim.nodes[id];
        bool wrong = id == clocks.victim && clocks.errors[id] != 0;
        if (!node->up || (wrong ? host_steady(node->host)->state != STEADY_SKEWED || host_leads(node->host) > 0
                                : host_steady(node->host)->state == STEADY_SKEWED))
            return false;
    }
    return true;
}

void sim_clocks_check_end(void)
{
    if (!clocks.stepping)
        return;
    for (uint32_t group = 1; group <= sim.group_count; group++)
        for (uint64_t time = 0, until = sim.now + PATIENCE_NS; !closes(group, &time); sim_run_for(5 * TICK_NS))
            if (sim.now > until)
                sim_fail("clocks: group %u cannot answer a read at the current time", group);
    for (uint64_t until = sim.now + PATIENCE_NS; !verdicts_right(); sim_run_for(5 * TICK_NS))
        if (sim.now > until)
            sim_fail("clocks: the wrong node is blamed, or node %u still leads with its wrong clock", clocks.victim);
}
