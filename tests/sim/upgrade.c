/* Where a run's cluster comes from. It is new, or the previous release has founded it, or its logs begin as those of
 * the first releases do. The level rises once every member has registered, under the faults of the run. */
#include "tests/sim/upgrade.h"

#include "core/shard/common/common__.h"
#include "core/shard/machine/machine_order.h"

constexpr uint64_t OLD_LEADERS_NS = 2 * NS_PER_S;

static struct {
    uint64_t old_until_ns;
    uint64_t old_nodes; /* a mask of those that have logged as old leaders */
} run;

uint32_t sim_founded_level(void)
{
    const uint64_t share = sim.seed % 13;
    if (sim.results_run)
        return MAP_LEVEL;
    /* A volatile run's first map names the processes, so only a lower level makes them register their addresses. */
    return share < 2 && !sim.is_target ? 1 : share < 8 || sim.memory_only ? MAP_LEVEL - 1U : MAP_LEVEL;
}

void sim_upgrade_found(struct map *map)
{
    map->level = sim_founded_level();
    run.old_until_ns = map->level == 1 ? sim.now + OLD_LEADERS_NS : 0;
    run.old_nodes = 0;
    for (size_t i = 0; i < map->node_count; i++)
        map->nodes[i].level_max = (uint16_t)map->level;
    if (map->level == 1)
        return;
    map->heals_by_default = map->balancing = true;
    map->history = (struct map_history){.id = sim.is_target ? 2 : 1, .cause = MAP_HISTORY_FOUNDED};
}

/* An old leader logs this command instead of the switch that starts the order of event times. */
static void lead_as_old_release(struct replica *replica)
{
    static const struct {
        struct wire_command command;
        struct wire_operation operation;
        [[gnu::nonstring]] char key[8];
    } old = {.command = {.version = 1, .kind = WIRE_COMMAND_CLOCK, .operation_count = 1, .size = sizeof(old)},
             .operation = {.kind = WIRE_PUT, .key_size = sizeof(old.key), .size = sizeof(old) - sizeof(old.command)},
             .key = "timeline"};
    if (replica->leading && !replica->order_said && replica__takes_writes(replica))
        replica->order_said = replica__queue_own(replica, &old, sizeof(old), ENTRY_COMMAND) ? ORDER_TRACKED : 0;
}

void sim_upgrade_round(struct sim_node *node)
{
    const uint64_t own = paxos_mask((uint16_t)node->id);
    const bool is_old = sim.now < run.old_until_ns;
    if (!is_old && (run.old_nodes & own) == 0)
        return;
    run.old_nodes = is_old ? run.old_nodes | own : run.old_nodes & ~own;
    for (struct replica *replica = node->host->replicas; replica != nullptr; replica = replica->next)
        if (replica->machine != nullptr && is_old)
            lead_as_old_release(replica);
        else if (replica->machine != nullptr)
            replica->order_said = machine_order(replica->machine);
}
