/* These keys have no model of their own: reference.c compares them. */
#include <stdio.h>
#include <stdlib.h>

#include "tests/sim/images/images.h"
#include "tests/sim/lambda/lambdas.h"

constexpr uint32_t KEYS = 12;

static void ignore(void *, const struct sluice_answer *) {}

/* Once a tombstone has gone, new keys start at a higher version than 1, which the other models do not allow. */
static bool may_delete(void)
{
    for (uint32_t key = 0; key < SIM_KEYS; key++)
        if (sim.models[key].count == 0)
            return false;
    return true;
}

/* Each key is put once and deleted once, so `event->a` counts up to twice their number. */
static void tick(struct sim_event *event)
{
    struct sim_user *user = &sim.users[0];
    const uint32_t step = event->a;
    char key[16];
    free(event);
    if (user->client == nullptr || sim.ending || step == 2 * KEYS)
        return;
    const struct sluice_operation operation = {.kind = step < KEYS || !may_delete() ? SLUICE_PUT : SLUICE_DELETE,
                                               .key = key,
                                               .key_size =
                                                   (size_t)snprintf(key, sizeof(key), "outgone%u", step % KEYS)};
    const struct sluice_write write = {.call.timeout_ms = 2000, .operations = &operation, .operation_count = 1};
    sim.user = user;
    sluice_write(user->client, &write, ignore, nullptr);
    sim.user = nullptr;
    sim_user_turn(user);
    sim_after(1 + random_below(&sim.random, (step < KEYS ? 10 : 300) * NS_PER_MS), tick, nullptr)->a = step + 1;
}

void sim_churn_start(void)
{
    /* Tiny volatile budgets have no room for more objects, and a lambda's count must be its state's version. */
    if (sim.retains && !sim.memory_only && !(sim.lambdas && sim_delivery.state != SIM_NO_STATE))
        sim_after(100 * NS_PER_MS, tick, nullptr);
}
