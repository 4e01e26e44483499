/* Clients put the readings of one key out of order. After each version, the current value is the newest reading so far.
 * In the end, every replica shows that one, however it has got its versions. */
#include <stdlib.h>

#include "core/versions/readings/backdated.h"
#include "protocol/event_time/late.h"
#include "tests/sim/upgrade.h"
#include "tests/sim/workloads/bulk.h"

constexpr uint32_t PUTS_MAX = 120;
constexpr uint64_t ORIGIN_NS = SIM_EPOCH_NS / 2;
constexpr uint64_t TICK_NS = 60 * NS_PER_MS;

static const struct slice key = {SIM_DELAYED_KEY, sizeof(SIM_DELAYED_KEY) - 1};

/* Each put has a value of another size. */
static struct {
    struct random random;
    uint32_t puts;
    uint64_t newest_time;
    uint32_t newest_size;
} sensor;

static void check_current(struct versions *versions, uint64_t number)
{
    struct version current;
    if (versions_current(versions, key, number, false, &current) != SLUICE_OK)
        sim_fail("delayed: the current value is unreadable");
    if (current.object_time != sensor.newest_time || current.value_size != sensor.newest_size)
        sim_fail("delayed: the current value at version %llu is not the newest reading", (unsigned long long)number);
    version_release(&current);
}

void sim_delayed_take(struct versions *versions, const struct version *version)
{
    if (!version_is_restated(version) && version->object_time >= sensor.newest_time) {
        sensor.newest_time = version->object_time;
        sensor.newest_size = version->value_size;
    }
    check_current(versions, version->version);
}

static void on_answer(void *, const struct sluice_answer *) {}

static void tick(struct sim_event *event)
{
    static const char zeros[PUTS_MAX];
    struct sim_user *user = &sim.users[random_below(&sensor.random, sim.user_count)];
    free(event);
    if (user->client == NULL || sim.ending || sensor.puts == PUTS_MAX)
        return;
    /* The second reading is far ahead, so that long runs of older ones follow it. */
    const uint64_t lead = ++sensor.puts == 2 ? random_below(&sensor.random, PUTS_MAX) : 0;
    const struct sluice_operation put = {.kind = SLUICE_PUT,
                                         .key = key.data,
                                         .key_size = key.size,
                                         .data = zeros,
                                         .data_size = sensor.puts,
                                         .has_object_time = true,
                                         .object_time_ns =
                                             ORIGIN_NS + sensor.puts + lead + random_below(&sensor.random, 8)};
    const struct sluice_write write = {.call.timeout_ms = 1500, .operations = &put, .operation_count = 1};
    sim.user = user;
    sluice_write(user->client, &write, on_answer, NULL);
    sim.user = NULL;
    sim_user_turn(user);
    sim_after(1 + random_below(&sensor.random, sensor.puts % 3 != 0 ? NS_PER_MS : 2 * TICK_NS), tick, NULL);
}

void sim_delayed_start(void)
{
    memset(&sensor, 0, sizeof(sensor));
    if (sim.seed % 26 != 22 || sim.user_count == 0 || sim.memory_only)
        return;
    if (sim_founded_level() < COUNTS_LATE_LEVEL)
        sim_fail("delayed: its seeds must found their clusters at a level that backdates plain puts");
    random_seed(&sensor.random, sim.seed ^ UINT64_C(0x64656c61));
    sim_after(TICK_NS, tick, NULL);
}

void sim_delayed_check_end(void)
{
    for (uint32_t id = 1; sensor.newest_time != 0 && id <= sim.node_count; id++) {
        const uint32_t group = sim_group_of(key.data, key.size);
        if ((sim_wanted(group) >> id & 1) != 0)
            check_current(host_group_versions(sim.nodes[id].host, group), UINT64_MAX);
    }
}
