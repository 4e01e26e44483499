#include "tests/sim/operations/scrub.h"

#include "core/shard/scrub/scrub__.h"
#include "core/versions/versions__.h"
#include "tests/sim/sim.h"

#define PASS_NS_MAX (300 * NS_PER_S)

static json_t *saved[SIM_NODES_MAX + 1];
static bool diverged;

static bool scrubs(void)
{
    return sim.seed % 11 >= 8 && sim.zoned_nodes == 0;
}

void sim_scrub_start(struct sim_node *node)
{
    const struct scrub_options options = {.interval_ns = 300 * NS_PER_MS,
                                          .range_versions = sim.seed % 2 == 0 ? 16 : 200};
    if (scrubs() && scrub_enable(node->host, &options, saved[node->id]) != SLUICE_OK)
        sim_fail("no memory");
}

void sim_scrub_crash(const struct sim_node *node)
{
    json_decref(saved[node->id]);
    saved[node->id] = scrubs() ? scrub_save(node->host) : NULL;
}

void sim_scrub_check(const struct sim_node *node)
{
    if (scrubs() && !diverged && scrub_running(node->host)->divergent_versions > 0)
        sim_fail("the scrub of node %u says that replicas differ: %s", node->id,
                 json_dumps(scrub_status(node->host, true), JSON_COMPACT));
}

/* Runs one pass on all nodes, and adds up their results. */
static struct scrub_pass scrub_all(void)
{
    struct scrub_pass sum = {0};
    const uint64_t until = sim.now + PASS_NS_MAX;
    for (uint32_t id = 1; id <= sim.node_count; id++)
        if (sim.nodes[id].up) {
            sim.nodes[id].host->scrub->options.interval_ns = 0;
            scrub_request(sim.nodes[id].host);
        }
    for (const struct sim_node *node = &sim.nodes[1]; node <= &sim.nodes[sim.node_count]; node++) {
        while (node->up && scrub_running(node->host)->number != 0)
            if (sim.now > until || !sim_run_one())
                sim_fail("liveness: the scrub of node %u does not end", node->id);
        const struct scrub_pass *pass = node->up ? scrub_last(node->host) : &(struct scrub_pass){0};
        sum.divergent_versions += pass->divergent_versions;
        sum.rebuilt_replicas += pass->rebuilt_replicas;
    }
    return sum;
}

static void check_repaired(void)
{
    for (const struct sim_bad *bad = sim.bad; bad < sim.bad + sim.bad_count; bad++)
        for (uint32_t id = 1; id <= sim.node_count; id++) {
            struct versions *versions = sim.nodes[id].store[bad->group].open;
            uint64_t next = 0;
            if (sim_persistent(bad->group) && versions == bad->versions &&
                versions_next(versions, bad->revision, &next) == SLUICE_OK && next == bad->revision)
                sim_fail("the scrub left revision %llu of group %u corrupt on node %u",
                         (unsigned long long)bad->revision, bad->group, id);
        }
}

/* The latest version of an object that was written after all dropped tombstones; NULL: there is none. */
static struct hot_version *recent_version(uint32_t id, uint32_t group)
{
    struct versions *versions = sim.nodes[id].store[group].open;
    for (const struct hot_object *object = hot_seek(&versions->hot, (struct slice){"", 0}, false); object != NULL;
         object = hot_next(object)) {
        struct hot_version *latest = &object->versions[object->start + object->count - 1];
        if (object->count > 0 && (latest->flags & VERSION_TOMBSTONE) == 0 &&
            latest->time > versions->retention.purged_time)
            return latest;
    }
    return NULL;
}

/* Only a lone replica whose writes the others have too may be erased. */
static void check_divergence(uint32_t group)
{
    enum { ONE_VARIANT, TWO_VARIANTS, OWN_WRITE, OLD_WRITES, CASES };
    const uint64_t members = sim.placement[group].members, which = sim.seed / 11 % CASES;
    const uint32_t count = paxos_mask_count(members);
    struct hot_version *version = recent_version((uint32_t)__builtin_ctzll(members), group);
    if (count < 2 || version == NULL)
        return;
    diverged = true;
    sim.cut_count = 0; /* they have passed their last check, and the replicas now depart from them */
    /* Each side then has a version whose delete only the other side may have applied. */
    for (uint64_t rest = members; which == OLD_WRITES && rest != 0; rest &= rest - 1)
        sim.nodes[__builtin_ctzll(rest)].store[group].open->retention.purged_time = version->time;
    if (which == OWN_WRITE || which == OLD_WRITES)
        version->operation ^= 1;
    else
        version->object_time++;
    if (which == TWO_VARIANTS)
        recent_version(63 - (uint32_t)__builtin_clzll(members), group)->object_time += 2;
    const bool safe = which == ONE_VARIANT && count >= 3 && sim_persistent(group);
    const struct scrub_pass sum = scrub_all();
    if (sum.rebuilt_replicas != safe || (sum.divergent_versions == 0) != safe)
        sim_fail("divergence %d among %u replicas: the scrub rebuilt %d, and reports %d versions", (int)which, count,
                 (int)sum.rebuilt_replicas, (int)sum.divergent_versions);
}

/* A report of a full disk forbids rebuilds. If the message that revokes it is lost, it counts until it expires. */
static void await_free_disks(void)
{
    const uint64_t until = sim.now + PASS_NS_MAX;
    for (const struct sim_node *node = &sim.nodes[1]; node <= &sim.nodes[sim.node_count]; node++)
        while (node->up && node->host->disk.full != 0)
            if (sim.now > until || !sim_run_one())
                sim_fail("liveness: node %u still takes a disk for full, long after the last fault", node->id);
}

void sim_scrub_check_end(void)
{
    if (!scrubs())
        return;
    sim.looking = false;
    for (uint32_t id = 1; id <= sim.node_count && !sim.memory_only; id++)
        if (sim.nodes[id].up)
            sim_store_damage(&sim.nodes[id]);
    (void)scrub_all();
    check_repaired();
    await_free_disks();
    if (!sim.retains) /* else the version could go, or count as deleted */
        check_divergence(1);
}

void sim_scrub_free(void)
{
    for (uint32_t id = 0; id <= SIM_NODES_MAX; id++) {
        json_decref(saved[id]);
        saved[id] = NULL;
    }
    diverged = false;
}
