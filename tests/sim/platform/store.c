/* What stands for RocksDB: what was applied outlives the process, all of it or up to some revision that the log can go
 * on from; until it is erased. Linked in front of what closes and erases versions. */
#include <stdlib.h>

#include "tests/sim/platform/replay.h"
#include "tests/sim/sim.h"

void __real_versions_destroy(struct versions *self);
enum sluice_status __real_versions_erase(struct versions *self);
/* What the linker puts in their place. */
void __wrap_versions_destroy(struct versions *self);
enum sluice_status __wrap_versions_erase(struct versions *self);
enum sluice_status __wrap_store_erase(struct store *store, uint32_t group);
enum sluice_status __wrap_store_erase_later(struct store *store, uint32_t group);
bool __wrap_store_erasing(struct store *store);
bool __wrap_store_next_group(const struct store *store, uint32_t from, uint32_t *group);
void __wrap_store_flush(struct store *store);
uint64_t __wrap_store_restores(const struct store *store);
enum sluice_status __wrap_store_set_restores(struct store *store, uint64_t restores);

bool sim_persistent(uint32_t group)
{
    return group == MAP_GROUP || !sim.memory_only;
}

static void drop(struct versions *versions)
{
    sim_store_forget(versions);
    __real_versions_destroy(versions);
}

struct versions *sim_store_open(struct sim_node *node, uint32_t group, uint64_t epoch)
{
    struct sim_kept *kept = &node->store[group];
    const struct versions_options options = {.group = group, .epoch = epoch, .hot_bytes_max = 64u << 20};
    if (kept->open != NULL)
        sim_fail("node %u opens group %u twice", node->id, group);
    kept->open = kept->closed;
    kept->closed = NULL;
    if (kept->open == NULL && versions_create(&options, &kept->open) != SLUICE_OK)
        sim_fail("no memory");
    kept->held = true;
    kept->durable = versions_applied(kept->open, NULL);
    node->checked[group] = node->closed[group] = 0;
    return kept->open;
}

static struct sim_kept *find(const struct versions *versions, uint32_t *group, bool *up)
{
    for (uint32_t id = 1; id <= sim.node_count; id++)
        for (*group = 0; *group <= SIM_GROUPS_MAX; ++*group)
            if (sim.nodes[id].store[*group].open == versions) {
                *up = sim.nodes[id].up;
                return &sim.nodes[id].store[*group];
            }
    return NULL;
}

void __wrap_versions_destroy(struct versions *self)
{
    uint32_t group;
    bool up;
    struct sim_kept *kept = self == NULL ? NULL : find(self, &group, &up);
    if (kept != NULL)
        kept->open = NULL;
    if (kept != NULL && sim_persistent(group) && kept->held) {
        kept->closed = self;
        kept->was_open = !up;
    } else if (self != NULL) {
        drop(self);
    }
}

enum sluice_status __wrap_versions_erase(struct versions *self)
{
    uint32_t group;
    bool up;
    struct sim_kept *kept = find(self, &group, &up);
    if (kept != NULL) {
        kept->held = false;
        kept->durable = 0;
    }
    return __real_versions_erase(self);
}

static struct sim_node *node_of(const struct store *store)
{
    return (struct sim_node *)(uintptr_t)store;
}

enum sluice_status __wrap_store_erase(struct store *store, uint32_t group)
{
    struct sim_kept *kept = &node_of(store)->store[group];
    if (kept->closed != NULL)
        drop(kept->closed);
    *kept = (struct sim_kept){.open = kept->open};
    return SLUICE_OK;
}

enum sluice_status __wrap_store_erase_later(struct store *store, uint32_t group)
{
    return __wrap_store_erase(store, group);
}

bool __wrap_store_erasing(struct store *store)
{
    (void)store;
    return false;
}

bool __wrap_store_next_group(const struct store *store, uint32_t from, uint32_t *group)
{
    const struct sim_node *node = node_of(store);
    for (*group = from; *group <= SIM_GROUPS_MAX; ++*group)
        /* An unfinished load has applied nothing. */
        if (node->store[*group].closed != NULL &&
            (versions_applied(node->store[*group].closed, NULL) > 0 || sim.is_target))
            return true;
    return false;
}

void __wrap_store_flush(struct store *store)
{
    (void)store;
}

uint64_t __wrap_store_restores(const struct store *store)
{
    return node_of(store)->restores;
}

enum sluice_status __wrap_store_set_restores(struct store *store, uint64_t restores)
{
    struct sim_node *node = node_of(store);
    for (uint32_t group = 1; group <= SIM_GROUPS_MAX; group++) {
        const struct versions *versions = node->store[group].open ?: node->store[group].closed;
        if (versions != NULL && versions_applied(versions, NULL) > 0)
            sim_fail("restore: node %u takes the discarded group %u for a restored one", node->id, group);
    }
    node->restores = restores;
    return SLUICE_OK;
}

static struct versions *up_to(struct versions *whole, uint32_t group, uint64_t revision)
{
    struct sim_replay replay;
    sim_replay_init(&replay, group);
    for (uint64_t index = 1; index <= revision; index++) {
        struct entry entry;
        if (versions_entry(whole, index, &entry) != SLUICE_OK)
            sim_fail("revision %llu of group %u cannot be read again", (unsigned long long)index, group);
        sim_replay_apply(&replay, &entry);
        buf_unref(entry.body);
    }
    return sim_replay_finish(&replay);
}

struct versions *sim_store_copy(struct sim_node *node, uint32_t group)
{
    struct versions *whole = node->store[group].closed;
    sim.looking = true;
    struct versions *copy = whole == NULL ? NULL : up_to(whole, group, versions_applied(whole, NULL));
    sim.looking = false;
    return copy;
}

/* The store is behind what was applied, by as much as the log can make good. */
static uint64_t reached(const struct sim_kept *kept)
{
    uint64_t applied = versions_applied(kept->closed, NULL);
    if (versions_gaps(kept->closed) > 0)
        return applied;
    if (!sim.keep_versions)
        return kept->durable;
    if (random_below(&sim.random, 2) == 0)
        return applied;
    return kept->durable + random_below(&sim.random, applied - kept->durable + 1);
}

void sim_store_crash(struct sim_node *node)
{
    sim.looking = true;
    for (uint32_t group = 0; group <= SIM_GROUPS_MAX; group++) {
        struct sim_kept *kept = &node->store[group];
        if (!sim_persistent(group))
            kept->held = false;
        if (kept->closed == NULL || !kept->was_open)
            continue;
        uint64_t revision = reached(kept);
        kept->was_open = false;
        if (revision == versions_applied(kept->closed, NULL))
            continue;
        struct versions *whole = kept->closed;
        kept->closed = revision == 0 ? NULL : up_to(whole, group, revision);
        drop(whole);
    }
    sim.looking = false;
}

void sim_store_durable(struct sim_node *node, uint32_t group, uint64_t revision)
{
    node->store[group].durable = revision;
}

void sim_store_wipe(struct sim_node *node)
{
    node->restores = 0;
    for (uint32_t group = 0; group <= SIM_GROUPS_MAX; group++) {
        if (node->store[group].closed != NULL)
            drop(node->store[group].closed);
        node->store[group] = (struct sim_kept){0};
    }
}
