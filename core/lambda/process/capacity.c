/* The number of a lambda's slots. Each sandbox loads its own libraries and models, so a lambda that has not chosen a
 * number gets only as many as fit into the free memory and into the budgets for resources. */
#include <stdlib.h>
#include <sys/param.h>

#include "core/lambda/resources/resources__.h"
#include "core/lambda/slots/slots__.h"

#define REFRESH_NS     (100 * NS_PER_MS)
#define SHRINK_NS      (1 * NS_PER_S) /* after a sandbox is given up, until its memory shows as free */
#define HEADROOM_BYTES (UINT64_C(16) << 20)

static bool adapts(const struct lambda *lambda)
{
    return lambda != NULL && lambda->isolated && !lambda->absent && lambda->options.limits.processes == 0;
}

static bool limited_by_processes(const struct lambda *lambda)
{
    return lambda->isolated &&
           (lambda->options.limits.processes != 0 || lambda->limits.processes < lambda->host->options.workers);
}

static unsigned slots_max(const struct lambda *lambda)
{
    const unsigned count = limited_by_processes(lambda) ? lambda->limits.processes : lambda->host->options.workers;
    return MIN(count, LANES_MAX);
}

const char *lambda__slots_limit(const struct lambda *lambda)
{
    if (lambda->lanes.limit < slots_max(lambda))
        return "memory";
    return limited_by_processes(lambda) ? "processes" : "workers";
}

bool lambda__slots_init(struct lambda *lambda)
{
    lambda->lanes.limit = slots_max(lambda);
    lambda->choice.lane = LANE_NONE;
    lambda->keys = calloc(1, sizeof(*lambda->keys));
    return lambda->keys != NULL;
}

static unsigned count(uint64_t lanes)
{
    return (unsigned)__builtin_popcountll(lanes);
}

/* A model is loaded by the first run, so until one has succeeded, only the limit is known. */
static uint64_t expected_bytes(const struct lambda *lambda)
{
    const uint64_t limit = (uint64_t)lambda->limits.memory_mib << 20, seen = lambda->sandbox_bytes;
    return lambda->trial.run_ns == 0 ? limit : MIN(limit, seen + seen / 4 + HEADROOM_BYTES);
}

/* What its sandboxes that have not ended their first run may yet take. */
static uint64_t promised_bytes(const struct lambda *lambda)
{
    if (lambda == NULL)
        return 0;
    return count((lambda->lanes.busy | lambda->warmth.started) & ~lambda->warm_lanes) * expected_bytes(lambda);
}

static struct lambda *larger_with_surplus(struct lambda *best, struct lambda *other)
{
    return adapts(other) && count(other->lanes.open) > 1 && (best == NULL || other->sandbox_bytes > best->sandbox_bytes)
               ? other
               : best;
}

static void adapt(struct lambda *lambda, uint64_t spare_bytes, bool is_short, uint64_t now)
{
    if (!adapts(lambda) || lambda->warmth.sheds)
        return;
    const uint64_t by_memory =
        count(lambda->lanes.open | lambda->warmth.starting) + spare_bytes / expected_bytes(lambda);
    const uint64_t by_budgets = lambda__resources_fit(lambda, now);
    const unsigned most = is_short ? lambda->lanes.limit : slots_max(lambda);
    lambda->lanes.limit = (unsigned)MAX(1, MIN(MIN(by_memory, by_budgets), most));
}

void lambda__slots_refresh(struct lambda_host *host, uint64_t now)
{
    if (now < host->slots_due_ns)
        return;
    host->slots_due_ns = now + REFRESH_NS;
    const struct sandbox_room room = sandbox_room();
    struct lambda *largest = NULL;
    uint64_t promised = 0;
    for (struct lambda__slot *slot = host->delivery.slots; slot != NULL; slot = slot->next) {
        promised += promised_bytes(slot->current) + promised_bytes(slot->canary);
        largest = larger_with_surplus(larger_with_surplus(largest, slot->current), slot->canary);
    }
    const uint64_t spare_bytes = room.spare_bytes > promised ? room.spare_bytes - promised : 0;
    for (struct lambda__slot *slot = host->delivery.slots; slot != NULL; slot = slot->next) {
        adapt(slot->current, spare_bytes, room.is_short, now);
        adapt(slot->canary, spare_bytes, room.is_short, now);
    }
    /* The next of its sandboxes that ends a run exits. */
    if (room.is_short && largest != NULL && now >= host->shrink_due_ns) {
        largest->lanes.limit = MIN(largest->lanes.limit, count(largest->lanes.open) - 1);
        host->shrink_due_ns = now + SHRINK_NS;
    }
}
