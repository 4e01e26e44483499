/* A second pool with a TTL or a size limit, in which a user puts, deletes by prefix and purges. The reference is a
 * plain list of each key's versions, taken from the chosen log. Every expiry is checked against it, and so is what each
 * replica counts and returns. */
#include "tests/sim/workloads/expiry.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "api/sluice_removal.h"
#include "core/base/crc.h"
#include "core/shard/common/common__.h"
#include "tests/sim/images/images.h"
#include "tests/sim/workloads/shared_pools.h"

#define KEYS         8U
#define STATES_MAX   256U /* of one key; the user stops before */
#define WRITES_MAX   120U
#define VALUE_BYTES  480U
#define CALL_MS      2000U
#define TICK_NS      (20 * NS_PER_MS)
#define PATIENCE_NS  (30 * NS_PER_S)
#define KEY_TEMPLATE SIM_FRAMES "/0"

struct state {
    uint64_t number, revision, time;
    uint64_t purged; /* the revision that purged it; 0: none */
    uint64_t bytes;  /* 0: a tombstone */
    uint32_t crc;
    bool crowded; /* the pool has been above its size limit since */
};

static struct {
    uint32_t group; /* 0: the run has no such pool */
    uint64_t ttl_ns, max_bytes;
    struct random random;
    uint32_t writes;
    struct state states[KEYS][STATES_MAX];
    uint32_t counts[KEYS];
} pool;

static uint64_t draw(uint64_t below)
{
    return random_below(&pool.random, below);
}

static struct slice key_name(uint32_t key, char out[sizeof(KEY_TEMPLATE)])
{
    return (struct slice){out, (size_t)snprintf(out, sizeof(KEY_TEMPLATE), SIM_FRAMES "/%u", key % KEYS)};
}

bool sim_expiry_pool(bool allowed, struct map_pool *out)
{
    static char prefix[] = SIM_YARD;
    memset(&pool, 0, sizeof(pool));
    sim_shared_begin(NULL);
    if (!allowed || !sim.retains || sim.group_count < 2 || sim.user_count == 0)
        return false;
    random_seed(&pool.random, sim.seed ^ UINT64_C(0x657870697279));
    pool.group = sim.group_count;
    uint64_t kind = draw(4); /* 0: purges alone */
    pool.ttl_ns = kind & 1 ? (100 + draw(500)) * NS_PER_MS : 0;
    pool.max_bytes = kind & 2 ? 1000 + draw(900) : 0;
    *out = (struct map_pool){.prefix = prefix,
                             .kind = sim.memory_only ? MAP_POOL_VOLATILE : MAP_POOL_PERSISTENT,
                             .state = MAP_POOL_LIVE,
                             .replicas = sim.replica_count,
                             .ttl_ns = pool.ttl_ns,
                             .max_bytes = pool.max_bytes,
                             .shards = &pool.group,
                             .shard_count = 1};
    sim_shared_begin(out);
    return true;
}

/* ---- The reference ---- */

/* NULL: the key has no object. */
static struct state *live(uint32_t key)
{
    struct state *last = pool.counts[key] == 0 ? NULL : &pool.states[key][pool.counts[key] - 1];
    return last != NULL && last->bytes > 0 ? last : NULL;
}

static uint64_t live_bytes(uint32_t *count)
{
    uint64_t bytes = 0;
    *count = 0;
    for (uint32_t key = 0; key < KEYS; key++) {
        bytes += live(key) == NULL ? 0 : live(key)->bytes;
        *count += live(key) != NULL;
    }
    return bytes;
}

static void check_expired(uint32_t key, const struct entry *entry, uint64_t named)
{
    const struct state *state = live(key);
    if (state == NULL || state->number != named)
        sim_fail("expiry: key %u was deleted for its version %llu, which was not its latest", key,
                 (unsigned long long)named);
    if (!state->crowded && (pool.ttl_ns == 0 || sim_restore_age(state->time, entry->time) < pool.ttl_ns))
        sim_fail("expiry: key %u was deleted within the pool's limits", key);
    for (uint32_t other = 0; other < KEYS; other++)
        if (live(other) != NULL && live(other)->revision < state->revision)
            sim_fail("expiry: key %u was deleted before the older key %u", key, other);
}

void sim_expiry_take(struct versions *versions, const struct entry *entry)
{
    const struct wire_command *command = watch__command(entry);
    struct wire_operation_view view;
    size_t offset = 0;
    uint32_t count = 0;
    while (pool.group != 0 && entry->group == pool.group && command != NULL &&
           wire_operation_next(command, &offset, &view)) {
        const struct wire_operation *operation = view.operation;
        struct version made;
        if (operation->key_size != strlen(KEY_TEMPLATE) ||
            versions_here(versions, (struct slice){view.key, operation->key_size}, 0, entry->time, &made) != SLUICE_OK)
            continue;
        version_release(&made);
        if (made.revision != entry->index)
            continue;
        uint32_t key = (uint32_t)(view.key[operation->key_size - 1] - '0');
        if (operation->flags & WIRE_EXPIRED)
            check_expired(key, entry, operation->if_version);
        for (uint32_t i = 0; (operation->flags & WIRE_PURGE) && i < pool.counts[key]; i++)
            if (pool.states[key][i].purged == 0)
                pool.states[key][i].purged = entry->index;
        sim.totals.expired += (operation->flags & WIRE_EXPIRED) != 0;
        sim.totals.purged += (operation->flags & WIRE_PURGE) != 0;
        ASSERT(pool.counts[key] < STATES_MAX);
        pool.states[key][pool.counts[key]++] =
            (struct state){.number = made.version,
                           .revision = entry->index,
                           .time = entry->time,
                           .bytes = operation->kind == WIRE_PUT ? operation->value_size + MACHINE_VERSION_COST : 0,
                           .crc = crc32c(view.value, operation->value_size)};
    }
    for (uint32_t key = 0; pool.max_bytes != 0 && live_bytes(&count) > pool.max_bytes && key < KEYS; key++)
        if (live(key) != NULL)
            live(key)->crowded = true;
}

/* ---- Replicas ---- */

static bool is_held(const struct replica *replica, uint64_t time)
{
    uint64_t map_epoch;
    const struct versions_retention retention = machine_retention(replica->machine, &map_epoch);
    return retention.hold_count > 0 && retention.holds[0] == time;
}

/* A read gives the version that the reference has, or GONE. `state` NULL: there was none. */
static void check_read(const struct replica *replica, const struct state *state, enum sluice_status status,
                       struct version *version)
{
    uint32_t node = replica->host->options.pairs.node;
    bool object = status == SLUICE_OK && (version->flags & VERSION_TOMBSTONE) == 0;
    bool wanted = state != NULL && state->bytes > 0;
    if (object && wanted && state->purged != 0 && state->purged <= versions_applied(replica->versions, NULL))
        sim_fail("purge: node %u returns version %llu after its purge", node, (unsigned long long)state->number);
    if (status != SLUICE_GONE && status != SLUICE_CORRUPT &&
        (object != wanted ||
         (object && (version->version != state->number || crc32c(version->value, version->value_size) != state->crc))))
        sim_fail("expiry: node %u gives a wrong result (%s) where the log has version %llu", node,
                 sluice_status_text(status), state == NULL ? 0ULL : (unsigned long long)state->number);
    if (status == SLUICE_OK)
        version_release(version);
}

static void check_at(const struct replica *replica, uint32_t key, uint64_t time)
{
    char name[sizeof(KEY_TEMPLATE)];
    struct version version;
    uint32_t count = pool.counts[key];
    while (count > 0 && pool.states[key][count - 1].time > time)
        count--;
    enum sluice_status status = versions_by_time(replica->versions, key_name(key, name), time, true, &version);
    if (status == SLUICE_GONE && is_held(replica, time))
        sim_fail("purge: key %u has gone at the time of a hold", key);
    check_read(replica, count == 0 ? NULL : &pool.states[key][count - 1], status, &version);
}

static void check_key(const struct replica *replica, uint32_t key)
{
    char name[sizeof(KEY_TEMPLATE)];
    uint64_t time = 0, applied = versions_applied(replica->versions, &time);
    for (uint32_t i = 0; i < pool.counts[key] && pool.states[key][i].revision <= applied; i++) {
        const struct state *state = &pool.states[key][i];
        struct version version;
        check_read(replica, state,
                   versions_by_version(replica->versions, key_name(key, name), state->number, true, &version),
                   &version);
        check_at(replica, key, state->time);
    }
    if (sim.hold_time != 0 && sim.hold_time <= time)
        check_at(replica, key, sim.hold_time);
}

static const struct replica *replica_of(uint32_t node)
{
    const struct replica *replica = sim.nodes[node].up ? host__replica(sim.nodes[node].host, pool.group) : NULL;
    return replica != NULL && versions_applied(replica->versions, NULL) <= sim.logs[pool.group].count ? replica : NULL;
}

static void check_replicas(uint32_t key)
{
    sim.looking = true;
    for (uint32_t node = 1; node <= sim.node_count; node++) {
        const struct replica *replica = replica_of(node);
        uint64_t bytes = 0;
        uint32_t count = 0;
        if (replica == NULL)
            continue;
        check_key(replica, key);
        sim_shared_check(replica);
        if (versions_applied(replica->versions, NULL) == sim.logs[pool.group].count &&
            sim_shared_live_bytes(replica, &bytes) && bytes != live_bytes(&count))
            sim_fail("expiry: node %u counts %llu bytes of objects, and there are %llu", node,
                     (unsigned long long)bytes, (unsigned long long)live_bytes(&count));
    }
    sim.looking = false;
}

/* ---- The user ---- */

static void answered(void *arg, const struct sluice_answer *answer)
{
    (void)arg;
    if (answer->status == SLUICE_CONFLICT && sim.hold_time == 0)
        sim_fail("purge: refused without a hold: %s", answer->detail);
}

static void send_request(struct sluice_client *client)
{
    char name[sizeof(KEY_TEMPLATE)];
    uint64_t value[VALUE_BYTES / sizeof(uint64_t)] = {pool.writes};
    const struct sluice_call call = {.timeout_ms = CALL_MS};
    const struct slice key = key_name((uint32_t)draw(KEYS), name);
    const struct sluice_operation put = {
        .kind = SLUICE_PUT, .key = name, .key_size = key.size, .data = value, .data_size = 8 + draw(sizeof(value) - 8)};
    const struct sluice_write write = {.call = call, .operations = &put, .operation_count = 1};
    const struct sluice_delete_prefix all = {
        .call = call, .prefix = SIM_FRAMES "/", .prefix_size = sizeof(SIM_FRAMES), .limit = 3};
    uint64_t choice = draw(20);
    if (choice == 0)
        sluice_delete_prefix(client, &all, answered, NULL);
    else if (choice < 4)
        sluice_purge(client, &call, name, key.size, answered, NULL);
    else
        sluice_write(client, &write, answered, NULL);
}

static void tick(struct sim_event *event)
{
    struct sim_user *user = &sim.users[0];
    free(event);
    if (user->client == NULL || sim.ending)
        return;
    check_replicas((uint32_t)draw(KEYS));
    if (pool.writes++ < WRITES_MAX) {
        sim.user = user;
        send_request(user->client);
        sim_shared_request(user->client);
        sim.user = NULL;
        sim_user_turn(user);
    }
    sim_after(1 + draw(pool.writes < WRITES_MAX ? 4 * TICK_NS : 20 * TICK_NS), tick, NULL);
}

void sim_expiry_start(void)
{
    memset(pool.counts, 0, sizeof(pool.counts));
    pool.writes = 0;
    if (pool.group != 0)
        sim_after(TICK_NS, tick, NULL);
}

/* ---- The end ---- */

/* NULL: nothing is left to do. */
static const char *unfinished(void)
{
    char name[sizeof(KEY_TEMPLATE)];
    uint32_t count = 0;
    uint64_t bytes = live_bytes(&count);
    if (sim_shared_limited() &&
        ((pool.ttl_ns != 0 && count > 0) || (pool.max_bytes != 0 && bytes > pool.max_bytes && count > 1)))
        return "the pool is still beyond its limits";
    for (uint32_t node = 1; node <= sim.node_count; node++)
        for (uint32_t key = 0; replica_of(node) != NULL && key < KEYS; key++)
            for (uint32_t i = 0; i < pool.counts[key] && pool.states[key][i].purged != 0; i++) {
                const struct state *state = &pool.states[key][i];
                struct version version;
                if (state->bytes == 0 || versions_here(replica_of(node)->versions, key_name(key, name), state->number,
                                                       0, &version) != SLUICE_OK)
                    continue;
                version_release(&version);
                /* Once retention has passed a purge, the version waits for the log's tail like any other. */
                if (state->purged >= versions_whole_from(replica_of(node)->versions))
                    return "a replica still holds a purged version";
            }
    return NULL;
}

void sim_expiry_check_end(void)
{
    uint64_t until = sim.now + PATIENCE_NS;
    if (pool.group == 0)
        return;
    while (unfinished() != NULL) {
        if (sim.now > until)
            sim_fail("liveness: %s, long after the last fault", unfinished());
        for (uint64_t next = sim.now + 5 * TICK_NS; sim.now < next && sim_run_one();) {
        }
    }
    for (uint32_t key = 0; key < KEYS; key++)
        check_replicas(key);
}
