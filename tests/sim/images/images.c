/* 1. An ordinary run takes a chain of images under its faults.
 * 2. An empty cluster takes its place, and the chain is restored there, also under faults.
 * 3. The models are rewound to that image's time, and the run goes on to its ordinary end. One client repeats
 *    the calls that the original has had since then.
 *
 * In some runs, the restored cluster is backed up and replaced once more before that end. */
#include "tests/sim/images/images.h"

#include <sys/param.h>

#include "tests/sim/platform/clocks.h"
#include "tests/sim/workloads/bulk.h"
#include "tests/sim/workloads/expiry.h"
#include "tests/sim/workloads/frames.h"
#include "tests/sim/workloads/mirror.h"
#include "tests/sim/workloads/pipeline.h"

constexpr uint64_t PATIENCE_NS = 60 * NS_PER_S;

bool sim_is_transient(enum sluice_status status)
{
    return status == SLUICE_UNAVAILABLE || status == SLUICE_DEADLINE || status == SLUICE_OUTCOME_UNKNOWN ||
           status == SLUICE_BUSY || status == SLUICE_STORAGE_FULL || (status == SLUICE_IO && sim.real_log);
}

/* With tiny chunks, an image hardly gains on the clients. And a seal can keep a corrupt entry that the other replicas
 * have dropped; only the storage engine can give that one up. */
static void make_way(uint64_t until)
{
    sim.quiet_until = until;
    for (uint32_t group = 1; group <= sim.group_count; group++)
        sim_store_scrub(group);
}

static void back_up(struct sim_chain *chain)
{
    const uint64_t wanted = 1 + random_below(&sim.random, SIM_CHAIN_MAX), heal_at = sim.events_run + sim.steps / 2;
    sim_backups_start(chain);
    while (chain->count < wanted && sim.events_run < heal_at)
        sim_swarm_faults(64);
    const uint64_t needed = MIN(wanted, chain->count + 1);
    if (chain->count < needed)
        sim_swarm_heal();
    for (const uint64_t until = sim.now + PATIENCE_NS; chain->count < needed; sim_swarm_faults(64)) {
        if (sim.now > until - PATIENCE_NS + 4 * NS_PER_S)
            make_way(until);
        if (sim.now > until)
            sim_fail("liveness: an image is not complete, long after the last fault");
    }
    sim_backups_stop();
    chain->blocks.size = chain->images[chain->count - 1].end;
}

/* What the original has shown of times up to the image's must hold in the restored cluster too. */
static void forget_reads_after(uint64_t time)
{
    size_t kept = 0;
    for (const struct sim_operation *read = sim.history; read < sim.history + sim.history_count; read++)
        if (read->kind == SIM_GET_AT && read->ended != 0 && read->at <= time)
            sim.history[kept++] = *read;
    sim.history_count = kept;
    kept = 0;
    for (const struct sim_cut *cut = sim.cuts; cut < sim.cuts + sim.cut_count; cut++)
        if (cut->at <= time)
            sim.cuts[kept++] = *cut;
    sim.cut_count = kept;
    sim.sight_count = 0;
}

/* The bulk writes and the pipeline start from their first records, which must not be stored twice. */
static void resume_workloads(void)
{
    sim_clocks_resume();
    sim_expiry_start();
    sim_mirror_start();
    sim_frames_start();
    sim_bulk_start();
    sim_pipeline_start();
    sim_reference_to_models();
    sim_clients_start();
    sim_users_start();
}

static void check_node_end(const struct sim_node *node)
{
    for (uint32_t group = 1; group <= SIM_GROUPS_MAX; group++)
        if (node->up && sim_replica(node, group) != nullptr)
            sim_reference_check(sim_replica(node, group));
        else if (group > sim.group_count && node->store[group].held)
            sim_fail("restore: node %u still holds group %u, which was discarded", node->id, group);
}

void sim_images_run(uint64_t seed, uint64_t steps)
{
    sim.images_run = true;
    sim_swarm_begin(seed, steps);
    sim_twin_start();
    for (uint32_t left = random_below(&sim.random, 8) == 0 ? 2 : 1; left > 0; left--) {
        struct sim_chain chain = {0};
        sim_churn_start();
        back_up(&chain);
        sim_twin_go_on();
        sim_restore(&chain);
        forget_reads_after(chain.images[chain.count - 1].at_ns);
        bytes_free(&chain.blocks);
        resume_workloads();
        sim_twin_repeat(chain.images[chain.count - 1].at_ns);
    }
    sim_swarm_faults(steps / 8);
    sim_swarm_heal();
    sim_swarm_end();
    sim_twin_stop();
    for (uint32_t id = 1; id <= sim.node_count; id++)
        check_node_end(&sim.nodes[id]);
    sim_reference_free();
}
