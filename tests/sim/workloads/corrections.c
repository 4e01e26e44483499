/* Clients replace and withdraw the readings of one key at the same time. After each of their versions, no event time
 * has two readings, and a restatement has repeated nothing that is superseded. In the end, all replicas agree. */
#include <stdlib.h>

#include "api/sluice_bulk.h"
#include "core/versions/readings/backdated.h"
#include "core/versions/readings/corrections.h"
#include "tests/sim/workloads/bulk.h"

#define TIMES     6U
#define ROWS      3U /* of a call */
#define CALLS_MAX 40U
#define ORIGIN_NS (SIM_EPOCH_NS / 2)
#define TICK_NS   (200 * NS_PER_MS)

static const struct slice key = {SIM_CORRECTED_KEY, sizeof(SIM_CORRECTED_KEY) - 1};

struct call {
    struct sluice_operation records[ROWS];
    struct sluice_bulk_result result;
};

static struct {
    struct random random;
    struct call calls[CALLS_MAX];
    uint32_t call_count;
} writers;

/* Each call writes values of another size. */
struct readings {
    struct versions *versions;
    struct corrections *corrections;
    uint32_t sizes[TIMES];
};

static bool add_reading(void *arg, const struct version *version)
{
    struct readings *self = arg;
    bool hidden = false, repeats = false;
    if (corrections_hide(self->corrections, version, &hidden) != SLUICE_OK ||
        (version_is_restated(version) && versions_repeats(self->versions, version, &repeats) != SLUICE_OK))
        sim_fail("corrections: version %llu is unreadable", (unsigned long long)version->version);
    if (hidden || version->object_time - ORIGIN_NS >= TIMES)
        return true;
    uint32_t *size = &self->sizes[version->object_time - ORIGIN_NS];
    if (*size != (repeats ? version->value_size : 0))
        sim_fail("corrections: version %llu counts twice, or restates a superseded reading",
                 (unsigned long long)version->version);
    *size = version->value_size;
    return true;
}

static struct readings read_all(struct versions *versions)
{
    struct readings self = {.versions = versions};
    const struct versions_timeline span = {.to = UINT64_MAX};
    if (corrections_create(versions, key, UINT64_MAX, &self.corrections) != SLUICE_OK ||
        versions_object_history(versions, key, &span, add_reading, &self) != SLUICE_OK)
        sim_fail("corrections: the history is unreadable");
    corrections_destroy(self.corrections);
    return self;
}

void sim_corrections_check(struct versions *versions)
{
    (void)read_all(versions);
}

static void on_answer(void *arg, const struct sluice_answer *answer)
{
    (void)arg;
    (void)answer;
}

static void replace(struct sluice_client *client, struct call *call)
{
    static const char zeros[CALLS_MAX];
    const uint64_t first = ORIGIN_NS + random_below(&writers.random, TIMES - ROWS + 1);
    for (uint32_t i = 0; i < ROWS; i++)
        call->records[i] = (struct sluice_operation){.kind = SLUICE_PUT,
                                                     .key = key.data,
                                                     .key_size = key.size,
                                                     .data = zeros,
                                                     .data_size = writers.call_count,
                                                     .has_object_time = true,
                                                     .object_time_ns = first + i};
    const struct sluice_put_many request = {.call.timeout_ms = 1500,
                                            .records = call->records,
                                            .record_count = ROWS,
                                            .backfill = true,
                                            .result = &call->result};
    sluice_import(client, &request, SLUICE_IMPORT_REPLACE | SLUICE_IMPORT_EVICT, NULL, on_answer, NULL);
}

static void tick(struct sim_event *event)
{
    struct sim_user *user = &sim.users[random_below(&writers.random, sim.user_count)];
    free(event);
    if (user->client == NULL || sim.ending || writers.call_count == CALLS_MAX)
        return;
    struct call *call = &writers.calls[writers.call_count++];
    const struct sluice_withdraw withdrawal = {.size = sizeof(withdrawal),
                                               .call.timeout_ms = 1500,
                                               .key = key.data,
                                               .key_size = key.size,
                                               .time_from_ns = ORIGIN_NS + random_below(&writers.random, TIMES),
                                               .backfill = true};
    sim.user = user;
    if (random_below(&writers.random, 3) == 0)
        sluice_withdraw(user->client, &withdrawal, on_answer, NULL);
    else
        replace(user->client, call);
    sim.user = NULL;
    sim_user_turn(user);
    sim_after(1 + random_below(&writers.random, writers.call_count % 3 != 0 ? NS_PER_MS : 2 * TICK_NS), tick, NULL);
}

void sim_corrections_start(void)
{
    memset(&writers, 0, sizeof(writers));
    if (sim.seed % 26 != 19 || sim.user_count == 0 || (sim.retains && sim.memory_only))
        return;
    random_seed(&writers.random, sim.seed ^ UINT64_C(0x636f7272));
    sim_after(TICK_NS, tick, NULL);
}

void sim_corrections_check_end(void)
{
    struct readings agreed = {0};
    for (uint32_t id = 1; writers.call_count > 0 && id <= sim.node_count; id++) {
        const uint32_t group = sim_group_of(key.data, key.size);
        if ((sim_wanted(group) >> id & 1) == 0)
            continue;
        const struct readings own = read_all(host_group_versions(sim.nodes[id].host, group));
        if (agreed.versions != NULL && memcmp(own.sizes, agreed.sizes, sizeof(own.sizes)) != 0)
            sim_fail("corrections: node %u has other readings than its peers", id);
        agreed = own;
    }
}
