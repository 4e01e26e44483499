/* Overlapping pipelines repeat a key's puts with their idempotency keys, through any client. If each put is applied
 * once and in order, put N becomes version N + 1. */
#include "tests/sim/workloads/pipeline.h"

#include <stdlib.h>
#include <sys/param.h>

#include "api/sluice_pipeline.h"

#define PUTS      120U
#define CALLS_MAX 60U
#define TICK_NS   (150 * NS_PER_MS)

static const char key[] = "outpipeline";

static struct {
    struct random random;
    char names[PUTS];
    struct sluice_operation operations[PUTS];
    struct sluice_write puts[PUTS];
    uint64_t acknowledged, calls;
} series;

static uint64_t draw(uint64_t below)
{
    return random_below(&series.random, below);
}

static void on_put(void *first, size_t index, const struct sluice_answer *answer)
{
    const uint64_t expected = (uint64_t)((struct sluice_write *)first - series.puts) + index + 1;
    if (answer->status != SLUICE_OK)
        return;
    if (answer->objects->version != expected)
        sim_fail("pipeline: put %llu became version %llu", (unsigned long long)expected,
                 (unsigned long long)answer->objects->version);
    series.acknowledged = MAX(series.acknowledged, expected);
}

static void on_done(void *first, const struct sluice_answer *answer)
{
    (void)first;
    if (answer->status != SLUICE_OK)
        sim_fail("pipeline: %s", answer->detail);
}

static void tick(struct sim_event *event)
{
    struct sim_user *user = &sim.users[draw(sim.user_count)];
    free(event);
    if (user->client == NULL || sim.ending || series.calls++ == CALLS_MAX || series.acknowledged == PUTS)
        return;
    const uint64_t repeated = draw(3), end = series.acknowledged + 1 + draw(12);
    const uint64_t first = series.acknowledged - MIN(repeated, series.acknowledged);
    const struct sluice_pipeline request = {.size = sizeof(request),
                                            .call.timeout_ms = 1500,
                                            .puts = &series.puts[first],
                                            .put_count = MIN(end, PUTS) - first,
                                            .each = on_put};
    sim.user = user;
    sluice_pipeline(user->client, &request, on_done, &series.puts[first]);
    sim.user = NULL;
    sim_user_turn(user);
    sim_after(1 + draw(draw(2) == 0 ? NS_PER_MS : 2 * TICK_NS), tick, NULL);
}

void sim_pipeline_start(void)
{
    memset(&series, 0, sizeof(series));
    if (sim.seed % 13 != 7 || sim.user_count == 0 || sim.retains || sim.memory_only)
        return;
    random_seed(&series.random, sim.seed ^ UINT64_C(0x70697065));
    for (uint32_t i = 0; i < PUTS; i++) {
        series.names[i] = (char)(i + 1);
        series.operations[i] = (struct sluice_operation){
            .kind = SLUICE_PUT, .key = key, .key_size = strlen(key), .data = &series.names[i], .data_size = 1};
        series.puts[i] = (struct sluice_write){.operations = &series.operations[i],
                                               .operation_count = 1,
                                               .idempotency_key = &series.names[i],
                                               .idempotency_key_size = 1};
    }
    sim_after(TICK_NS, tick, NULL);
}
