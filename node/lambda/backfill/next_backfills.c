/* While a backfill waits for another, the leader of the map group checks whether that one has finished. */
#include "client/client.h"
#include "core/base/panic.h"
#include "node/lambda/lambda_env.h"

#define CHECK_EVERY_NS   (250 * NS_PER_MS)
#define CHECK_TIMEOUT_MS 10000U

void next_backfills__follow(struct node__next_backfills *self, const struct map *map)
{
    self->queued = false;
    self->due_ns = 0;
    for (size_t i = 0; i < map->lambda_count; i++)
        self->queued |= map->lambdas[i].enabled && map->lambdas[i].background.next != NULL &&
                        map->lambdas[i].background.replace.phase == REPLACE_NONE;
}

static void checked(void *arg, const struct sluice_answer *answer)
{
    struct node__next_backfills *self = arg;
    (void)answer; /* the next check tries again */
    ASSERT(atomic_load(&self->asking));
    atomic_store(&self->asking, false);
}

static void check(struct sluice_client *client, struct inner_call *call)
{
    const struct sluice_call options = {.timeout_ms = CHECK_TIMEOUT_MS, .admin = true};
    sluice__lambda_next_backfills(client, &options, checked, call->arg);
}

void next_backfills__round(struct node__next_backfills *self, struct inner *inner)
{
    if (!self->queued || !self->leads_map || clock_monotonic_ns() < self->due_ns ||
        atomic_exchange(&self->asking, true))
        return;
    self->due_ns = clock_monotonic_ns() + CHECK_EVERY_NS;
    self->call = (struct inner_call){.start = check, .arg = self};
    if (!inner_post(inner, &self->call))
        atomic_store(&self->asking, false);
}
