#include "tests/sim/workloads/quotas.h"

#include <string.h>

#include "core/shard/write/quota.h"
#include "tests/sim/sim.h"

/* The limits are checked for every write, and are just high enough never to refuse one for good. */
struct map_quota sim_quota = {
    .prefix = "key",
    .prefix_size = 3,
    .id = 1,
    .limits = {QUOTA_AMOUNT_MAX, UINT64_C(2) * SIM_KEYS, QUOTA_UNLIMITED, QUOTA_UNLIMITED},
};

bool sim_has_quota(void)
{
    return sim.seed % 7 == 5;
}

struct tally {
    struct versions *versions;
    struct meter_usage usage;
    bool live; /* the version that was visited last */
};

/* From the log entry, which the meter does not look at. */
static uint64_t patch_bytes(struct versions *versions, const struct version *version)
{
    struct entry entry;
    struct wire_operation_view view;
    struct wire_delta delta = {0};
    size_t offset = 0;
    if (versions_entry(versions, version->revision, &entry) != SLUICE_OK)
        sim_fail("the entry of a retained patch cannot be read");
    for (uint32_t i = 0; wire_operation_next((const void *)entry.body->data, &offset, &view); i++)
        if (i == version->operation)
            memcpy(&delta, view.value, sizeof(delta));
    buf_unref(entry.body);
    return delta.bytes;
}

static bool add_version(void *arg, const struct version *version)
{
    struct tally *self = arg;
    bool patched = (version->flags & VERSION_DELTA) != 0;
    self->usage.bytes += meter_overhead(version->key_size, version->content_type_size) +
                         (patched ? patch_bytes(self->versions, version) : version->value_size);
    self->live = (version->flags & VERSION_TOMBSTONE) == 0;
    return true;
}

static struct versions *leader_versions(uint32_t group)
{
    for (uint32_t id = 1; id <= sim.node_count; id++) {
        const struct replica *replica = sim.nodes[id].up ? host__replica(sim.nodes[id].host, group) : NULL;
        if (replica != NULL && replica->leading)
            return replica->versions;
    }
    return NULL;
}

static bool count(struct tally *tally)
{
    const struct versions_span all = {.version_to = UINT64_MAX, .time_to = UINT64_MAX};
    for (uint32_t key = 0; key < SIM_KEYS; key++) {
        char name[16];
        const struct slice slice = {name, sim_key_name(key, name)};
        tally->versions = leader_versions(sim_group_of_key(key));
        tally->live = false;
        if (tally->versions == NULL || versions_history(tally->versions, slice, &all, add_version, tally) != SLUICE_OK)
            return false;
        tally->usage.objects += tally->live;
    }
    return true;
}

bool sim_quota_agrees(bool insist)
{
    struct tally tally = {0};
    bool looking = sim.looking;
    if (!sim_has_quota())
        return true;
    sim.looking = true;
    bool counted = count(&tally);
    sim.looking = looking;
    for (uint32_t id = 1; id <= sim.node_count; id++) {
        struct meter_usage known = {0};
        if (!sim.nodes[id].up || map_node_find(sim.map, (uint16_t)id)->state == MAP_NODE_GONE ||
            (quota_usage(sim.nodes[id].host, sim_quota.prefix, &known) && counted && known.bytes == tally.usage.bytes &&
             known.objects == tally.usage.objects))
            continue;
        if (insist)
            sim_fail(
                "node %u counts %llu bytes and %llu objects toward the quota, and the histories have %llu and %llu", id,
                (unsigned long long)known.bytes, (unsigned long long)known.objects,
                (unsigned long long)tally.usage.bytes, (unsigned long long)tally.usage.objects);
        return false;
    }
    return true;
}
