/* The log must have each record of the series once, in order for its key, and before its call succeeds. A record's
 * value is its position among those of its key. Event times rise, tie and fall.
 * Unless they are relative, the key's current value is always its newest reading, and its history has each one once.
 * Where the pool drops history, a record may be stored again, and the replicas must only agree. */
#include "tests/sim/workloads/bulk.h"

#include <stdlib.h>
#include <sys/param.h>

#include "api/sluice_bulk.h"
#include "core/shard/common/common__.h"
#include "core/versions/readings/backdated.h"
#include "protocol/bulk.h"

#define KEYS      2U
#define ROWS      96U /* each has one record of each key */
#define CALLS_MAX 60U
#define TICK_NS   (150 * NS_PER_MS)

static const char *const keys[KEYS] = {"outbulk0", "outbulk1"};

struct call {
    struct sluice_bulk_result result;
    struct sluice_bulk_losses losses;
    uint64_t first, end; /* rows */
};

static struct {
    struct random random;
    uint8_t values[ROWS];
    struct sluice_operation records[ROWS * KEYS];
    uint64_t logged[KEYS], acknowledged;
    uint64_t origin, newest[KEYS]; /* event times */
    struct call calls[CALLS_MAX];
    uint32_t call_count;
    bool drops, leaves_out;
} series;

static uint64_t draw(uint64_t below)
{
    return random_below(&series.random, below);
}

static void check_current(struct versions *versions, const struct version *latest, unsigned key)
{
    struct version current = {0};
    bool repeats = true;
    series.newest[key] = MAX(series.newest[key], latest->object_time);
    if (versions_current(versions, (struct slice){latest->key, latest->key_size}, latest->version, false, &current) !=
            SLUICE_OK ||
        current.object_time != series.newest[key])
        sim_fail("bulk: version %llu of %s has replaced a newer value", (unsigned long long)latest->version, keys[key]);
    version_release(&current);
    if (version_is_restated(latest) && (versions_repeats(versions, latest, &repeats) != SLUICE_OK || !repeats))
        sim_fail("bulk: version %llu of %s counts twice", (unsigned long long)latest->version, keys[key]);
}

static void check_retained(struct versions *versions, uint64_t latest, unsigned key)
{
    struct version current;
    if (versions_current(versions, (struct slice){keys[key], strlen(keys[key])}, latest, false, &current) != SLUICE_OK)
        return;
    if (version_is_backdated(&current))
        sim_fail("bulk: retention has removed the current value of %s", keys[key]);
    version_release(&current);
}

void sim_bulk_take(struct versions *versions, const struct entry *entry)
{
    const struct wire_command *command = watch__command(entry);
    struct wire_operation_view view;
    struct version version;
    size_t offset = 0;
    for (uint32_t i = 0; command != NULL && wire_operation_next(command, &offset, &view); i++) {
        /* A leader also restates the results of lambdas with such puts. */
        const bool is_own = view.operation->key_size == strlen(keys[0]) && memcmp(view.key, keys[0], 7) == 0;
        const bool is_delayed = is_own && view.key[7] == SIM_DELAYED_KEY[7];
        if (!is_own || !(is_delayed || wire_is_bulk(view.operation)) ||
            machine_made(versions, entry, command, &view, i, false, &version) != SLUICE_OK)
            continue;
        if (is_delayed) {
            sim_delayed_take(versions, &version);
            version_release(&version);
            continue;
        }
        if (view.key[7] == SIM_CORRECTED_KEY[7]) {
            version_release(&version);
            sim_corrections_check(versions);
            continue;
        }
        const unsigned key = view.key[7] == '1', row = *(const uint8_t *)view.value;
        if (series.origin != 0 && !series.drops)
            check_current(versions, &version, key);
        check_retained(versions, version.version, key);
        if ((!version_is_restated(&version) && row != series.logged[key]++ && !series.drops) ||
            (version.flags & VERSION_LATE) != 0)
            sim_fail("bulk: version %llu of %s is row %u, or late", (unsigned long long)version.version, keys[key],
                     row);
        version_release(&version);
    }
}

static void on_answer(void *arg, const struct sluice_answer *answer)
{
    const struct call *call = arg;
    series.leaves_out |= series.drops && call->losses.left_out > 0;
    if (answer->status != SLUICE_OK)
        return;
    if ((call->end > MIN(series.logged[0], series.logged[1]) && !series.leaves_out) ||
        call->result.stored + call->result.skipped != (call->end - call->first) * KEYS)
        sim_fail("bulk: a call has succeeded without all of its records");
    series.acknowledged = MAX(series.acknowledged, call->end);
}

static void tick(struct sim_event *event)
{
    struct sim_user *user = &sim.users[draw(sim.user_count)];
    free(event);
    if (user->client == NULL || sim.ending || series.call_count == CALLS_MAX || series.acknowledged == ROWS)
        return;
    struct call *call = &series.calls[series.call_count++];
    const uint64_t repeated = draw(2) * draw(series.drops ? 24 : 6), end = series.acknowledged + 1 + draw(12);
    call->first = series.acknowledged - MIN(repeated, series.acknowledged);
    call->end = MIN(end, ROWS);
    const struct sluice_put_many request = {.call.timeout_ms = 1500,
                                            .records = &series.records[call->first * KEYS],
                                            .record_count = (call->end - call->first) * KEYS,
                                            .backfill = true,
                                            .result = &call->result};
    sim.user = user;
    sluice_import(user->client, &request, 0, &call->losses, on_answer, call);
    sim.user = NULL;
    sim_user_turn(user);
    sim_after(1 + draw(draw(2) == 0 ? NS_PER_MS : 2 * TICK_NS), tick, NULL);
}

void sim_bulk_start(void)
{
    memset(&series, 0, sizeof(series));
    sim_corrections_start();
    sim_delayed_start();
    /* Tiny volatile budgets have no room for more objects. */
    if (sim.seed % 13 != 6 || sim.user_count == 0 || (sim.retains && sim.memory_only))
        return;
    series.drops = sim.retains || sim.memory_only;
    random_seed(&series.random, sim.seed ^ UINT64_C(0x62756c6b));
    series.origin = sim.seed / 13 % 3 == 2 ? 0 : SIM_EPOCH_NS / 2;
    for (uint32_t i = 0; i < ROWS * KEYS; i++) {
        const uint32_t row = i / KEYS;
        series.values[row] = (uint8_t)row;
        series.records[i] = (struct sluice_operation){.kind = SLUICE_PUT,
                                                      .key = keys[i % KEYS],
                                                      .key_size = strlen(keys[i % KEYS]),
                                                      .data = &series.values[row],
                                                      .data_size = 1,
                                                      .has_object_time = true,
                                                      .object_time_ns = series.origin + 1 + row + draw(3)};
    }
    sim_after(TICK_NS, tick, NULL);
}

void sim_bulk_check_end(void)
{
    sim_corrections_check_end();
    sim_delayed_check_end();
    for (uint32_t i = 0; series.call_count > 0 && i < KEYS; i++) {
        const struct slice key = {keys[i], strlen(keys[i])};
        const uint32_t group = sim_group_of(key.data, key.size);
        uint64_t agreed = UINT64_MAX;
        for (uint32_t id = 1; id <= sim.node_count; id++) {
            struct version latest = {0};
            if ((sim_wanted(group) >> id & 1) == 0)
                continue;
            if (versions_latest(host_group_versions(sim.nodes[id].host, group), key, false, &latest) == SLUICE_OK)
                version_release(&latest);
            if (agreed != UINT64_MAX && latest.version != agreed)
                sim_fail("bulk: node %u has applied other puts to %s than its peers", id, keys[i]);
            agreed = latest.version;
            check_retained(host_group_versions(sim.nodes[id].host, group), agreed, i);
        }
    }
}
