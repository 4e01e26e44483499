/* The frames of expiry.c share their shard with keys that must keep every version. Either the frames get their limits
 * from a shared pool that a user creates during the run, or the host has the limits and the other keys are exempt. */
#include "tests/sim/workloads/shared_pools.h"

#include <stdio.h>
#include <string.h>

#include "core/shard/machine/machine_scopes.h"
#include "protocol/map/shared_pools.h"

#define CALL_MS 2000U

static const char *const kept_keys[] = {SIM_YARD "/a/k", SIM_YARD "/z/k"};

static struct {
    enum { NOT_SHARED, STRICTER, LOOSER } mode;
    char policy[128];
    uint32_t requests;
} state;

void sim_shared_begin(struct map_pool *pool)
{
    static char before[] = SIM_YARD "/a", frames[] = SIM_FRAMES, after[] = SIM_YARD "/z";
    static struct map_shared_pool exempt[] = {
        {.prefix = before}, {.prefix = frames, .removed = true}, {.prefix = after}};
    memset(&state, 0, sizeof(state));
    if (pool == NULL || sim.seed / 5 % 7 < 3)
        return;
    state.mode = sim.seed / 5 % 7 < 5 ? STRICTER : LOOSER;
    if (state.mode == LOOSER) {
        pool->shared = exempt;
        pool->shared_count = sizeof(exempt) / sizeof(exempt[0]);
        return;
    }
    (void)snprintf(state.policy, sizeof(state.policy),
                   "{\"shared\":true,\"retention\":{\"ttl\":\"%llu\",\"max_bytes\":%llu}}",
                   (unsigned long long)pool->ttl_ns, (unsigned long long)pool->max_bytes);
    pool->ttl_ns = pool->max_bytes = 0;
}

static bool shares(void)
{
    return state.mode != NOT_SHARED;
}

bool sim_shared_limited(void)
{
    return state.mode != STRICTER || map_shared_find(sim.map, SIM_FRAMES) != NULL;
}

static void answered(void *arg, const struct sluice_answer *answer)
{
    (void)arg;
    if (answer->status == SLUICE_CONFLICT || answer->status == SLUICE_INVALID)
        sim_fail("shared pools: a request is refused: %s", answer->detail);
}

void sim_shared_request(struct sluice_client *client)
{
    const struct sluice_call call = {.timeout_ms = CALL_MS, .admin = true};
    if (!shares() || ++state.requests % 5 != 0)
        return;
    const char *key = kept_keys[state.requests % 2];
    const struct sluice_operation put = {
        .kind = SLUICE_PUT, .key = key, .key_size = strlen(key), .data = "kept", .data_size = 4};
    sluice_write(client, &(struct sluice_write){.call = call, .operations = &put, .operation_count = 1}, answered,
                 NULL);
    if (!sim_shared_limited() && state.requests > sim.seed % 31)
        sluice_pool_put(client, &call, SIM_FRAMES, state.policy, answered, NULL);
}

bool sim_shared_live_bytes(const struct replica *replica, uint64_t *out)
{
    if (!shares())
        return machine_live_bytes(replica->machine, out);
    const uint32_t scope = versions_scope_named(replica->versions, (struct slice){SIM_FRAMES, strlen(SIM_FRAMES)});
    const struct machine_objects *objects =
        machine_usage_objects(replica->machine, scope_bit(scope) | (state.mode == LOOSER ? scope_bit(0) : 0));
    *out = objects == NULL ? 0 : objects->bytes;
    return objects != NULL;
}

/* A volatile pool drops history when memory is short, but no object. */
static void check_kept(const struct replica *replica, const char *name)
{
    const struct slice key = {name, strlen(name)};
    struct version version;
    if (versions_latest(replica->versions, key, false, &version) != SLUICE_OK)
        return;
    const uint64_t latest = version.version;
    version_release(&version);
    for (uint64_t number = sim.memory_only ? latest : 1; number <= latest; number++) {
        const enum sluice_status status = versions_by_version(replica->versions, key, number, false, &version);
        if (status == SLUICE_OK ? (version.flags & VERSION_TOMBSTONE) != 0 : status != SLUICE_CORRUPT)
            sim_fail("shared pools: another pool's limits have reached version %llu of %s", (unsigned long long)number,
                     name);
        if (status == SLUICE_OK)
            version_release(&version);
    }
}

void sim_shared_check(const struct replica *replica)
{
    for (size_t i = 0; shares() && i < sizeof(kept_keys) / sizeof(kept_keys[0]); i++)
        check_kept(replica, kept_keys[i]);
}
