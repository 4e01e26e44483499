/* A user sends mirrored versions repeatedly and out of order; the log must have each once, in order. It also releases
 * the pool's history step by step, and retention must keep the rest. Version N of a key has the source time N. */
#include "tests/sim/workloads/mirror.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>

#include "client/admin/mirror.h"
#include "core/shard/common/common__.h"
#include "protocol/stored_type.h"

#define KEYS         2U
#define VERSIONS_MAX 40U
#define TICKS_MAX    300U
#define TICK_NS      (40 * NS_PER_MS)

static const char *const keys[KEYS] = {"copy/0", "copy/1"};
static const struct sluice_call call = {.timeout_ms = 2000, .admin = true};

static struct {
    uint32_t group; /* 0: the run has no such pool */
    struct random random;
    uint32_t ticks;
    bool has_source, has_target;
    uint64_t counts[KEYS], times[KEYS][VERSIONS_MAX + 1], released_ns;
} pool;

static uint64_t draw(uint64_t below)
{
    return random_below(&pool.random, below);
}

bool sim_mirror_pool(struct map_pool *out)
{
    static char prefix[] = "copy";
    memset(&pool, 0, sizeof(pool));
    if (sim.zoned_nodes != 0 || sim.healing_run || sim.slow_disks_run || sim.seed % 4 != 1 || sim.memory_only ||
        sim.group_count < 2 || sim.user_count == 0)
        return false;
    random_seed(&pool.random, sim.seed ^ UINT64_C(0x6d6972726f72));
    pool.group = sim.group_count;
    *out = (struct map_pool){.prefix = prefix,
                             .replicas = sim.replica_count,
                             .retention_count = sim.retains ? 2 : 0,
                             .shards = &pool.group,
                             .shard_count = 1};
    return true;
}

void sim_mirror_take(struct versions *versions, const struct entry *entry)
{
    const struct wire_command *command = watch__command(entry);
    if (pool.group == 0 || entry->group != pool.group)
        return;
    if (versions_whole_after(versions) > pool.released_ns && pool.counts[0] > 0 &&
        versions_whole_after(versions) >= pool.times[0][1])
        sim_fail("mirror: retention has passed history that was not released");
    if (command == NULL)
        return;
    const struct wire_operation_view view = wire_operation_first(command);
    struct version version;
    if (memcmp(view.key, "copy/", 5) != 0 ||
        machine_made(versions, entry, command, &view, 0, false, &version) != SLUICE_OK)
        return;
    const struct stored_type type = stored_type_read(version.content_type, version.content_type_size);
    uint64_t key = view.key[5] == '1', source = sluice_labels_source_time(type.labels, type.labels_size);
    if (source != ++pool.counts[key] || source != version.version)
        sim_fail("mirror: version %llu of %s has the source time %llu", (unsigned long long)version.version, keys[key],
                 (unsigned long long)source);
    pool.times[key][source] = entry->time;
    version_release(&version);
}

static void on_answer(void *arg, const struct sluice_answer *answer)
{
    if (arg != NULL && answer->status == SLUICE_OK)
        *(bool *)arg = true;
}

static void open_end(struct sluice_client *client, bool target, bool *opened)
{
    json_t *change = json_pack("{s:s, s:{s:s, s:s, s:s, s:b, s:i, s:I, s:I}}", "change", "mirror_put", "end", "name",
                               target ? "in" : "out", "prefix", "copy/", "peer_prefix", "far/", "target", target, "id",
                               target, "hold_ns", (json_int_t)1 << 60, "hold_bytes", (json_int_t)1 << 40);
    if (sim.images_run) /* a restore keeps only the ends that this cluster runs */
        json_object_set_new(json_object_get(change, "end"), "remote", json_object());
    sluice__map_change(client, &call, change, on_answer, opened);
}

static void send_version(struct sluice_client *client, uint64_t key, uint64_t number)
{
    char label[64];
    int size = snprintf(label, sizeof(label), SLUICE_SOURCE_TIME_LABEL "=%llu", (unsigned long long)number);
    const struct sluice_operation operation = {.kind = number % 5 == 0 ? SLUICE_DELETE : SLUICE_PUT,
                                               .key = keys[key],
                                               .key_size = strlen(keys[key]),
                                               .if_version = number - 1,
                                               .mirrored = true,
                                               .labels = label,
                                               .labels_size = (size_t)size};
    sluice_write(client, &(struct sluice_write){.call = call, .operations = &operation, .operation_count = 1},
                 on_answer, NULL);
}

static void send_request(struct sluice_client *client)
{
    uint64_t key = draw(KEYS);
    if (!pool.has_target) {
        open_end(client, pool.has_source, pool.has_source ? &pool.has_target : &pool.has_source);
    } else if (draw(10) == 0) {
        uint64_t time = pool.times[key][draw(pool.counts[key] + 1)];
        pool.released_ns = time > pool.released_ns ? time : pool.released_ns;
        sluice__mirror_release(client, &call, &(struct map_mirror){.prefix = "copy/"}, time, on_answer, NULL);
    } else {
        for (uint64_t number = pool.counts[key] + draw(3), left = 2; left > 0 && number <= VERSIONS_MAX;
             left--, number++)
            if (number > 0)
                send_version(client, key, number);
    }
}

static void tick(struct sim_event *event)
{
    struct sim_user *user = &sim.users[0];
    free(event);
    if (user->client == NULL || sim.ending || pool.ticks++ == TICKS_MAX)
        return;
    sim.user = user;
    send_request(user->client);
    sim.user = NULL;
    sim_user_turn(user);
    sim_after(1 + draw(pool.has_target ? 2 * TICK_NS : 10 * TICK_NS), tick, NULL);
}

void sim_mirror_start(void)
{
    memset(pool.counts, 0, sizeof(pool.counts));
    pool.ticks = 0;
    /* A restored image may be from before an end was opened. */
    pool.has_source = pool.has_source && mirror_find(sim.map, "out") != NULL;
    pool.has_target = pool.has_target && mirror_find(sim.map, "in") != NULL;
    if (pool.group != 0)
        sim_after(TICK_NS, tick, NULL);
}
