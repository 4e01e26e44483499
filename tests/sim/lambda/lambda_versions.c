/* The versions of the simulator's lambda on one node: upgrades, changes of order, canaries, and code that is absent. */
#include "tests/sim/lambda/lambdas.h"

#include <stdio.h>
#include <stdlib.h>
#include <sys/param.h>

#include "core/lambda/deferred.h"
#include "core/lambda/dispatch/route__.h"
#include "core/lambda/intake/intake__.h"
#include "core/lambda/slots/slots__.h"

const struct pattern *sim_lambda_pattern(void)
{
    static struct pattern *handled;
    char error[256];
    if (handled == NULL &&
        pattern_compile(WIRE_PATTERN_REGEX, "key/?[01]", 9, &handled, error, sizeof(error)) != SLUICE_OK)
        sim_fail("%s", error);
    return handled;
}

struct lambda *sim_version_create(struct sim_lambda *self)
{
    static struct lambda__watch watch;
    const struct sim_delivery *drawn = &sim_delivery;
    struct lambda *lambda = calloc(1, sizeof(*lambda));
    ASSERT(lambda != NULL);
    watch.pattern = (struct pattern *)sim_lambda_pattern();
    *lambda = (struct lambda){.slot = &self->slot,
                              .refs = 1,
                              .active = true,
                              .version = 1,
                              .registered_ns = drawn->backfill.started_ns != 0 ? drawn->backfill.to_ns : 1,
                              .background = drawn->backfill,
                              .first_name = RUN_LAMBDA,
                              .cursor = RUN_LAMBDA,
                              .wanted = &watch,
                              .wanted_count = 1,
                              .placement = drawn->placed ? LAMBDA_AUTO : LAMBDA_LEADER,
                              .order = drawn->order,
                              .latest = drawn->latest,
                              .lateness_ns = drawn->lateness_ms * NS_PER_MS,
                              .options = {.batch = drawn->batch,
                                          .batch_ms = drawn->batch_ms,
                                          .deterministic = drawn->deterministic,
                                          .deletes = 1,
                                          .cut = drawn->notes_outputs ? LAMBDA_CUT_ORIGIN : LAMBDA_CUT_EVENT,
                                          .limits.network = drawn->network},
                              .routes = calloc(2, sizeof(*lambda->routes)),
                              .keys = calloc(1, sizeof(*lambda->keys)),
                              .lanes.limit = RUN_WORKERS};
    ASSERT(lambda->keys != NULL);
    if (drawn->reorders && one_in(2))
        lambda->order = one_in(2) ? LAMBDA__BY_SHARD : LAMBDA__BY_KEY;
    if (drawn->lateness_ms != 0)
        (void)snprintf(lambda->options.wait_for, sizeof(lambda->options.wait_for), "key");
    lambda__inputs_reset(&lambda->inputs, drawn->tracked, sim.seed % 4 == 0);
    return lambda;
}

static bool pass_inputs(struct sim_node *node, struct lambda *lambda)
{
    const uint64_t drawn = host_time(node->host) - random_below(&sim.random, 100 * NS_PER_MS);
    const uint64_t time = MAX(drawn, lambda->inputs.time);
    if (lambda->inputs.first == 0 || !one_in(3))
        return false;
    lambda__inputs_pass(&lambda->inputs, &(struct lambda__passed){time, time, time, time, time}, false);
    return true;
}

/* Only a demand moves them, so a forgotten one stalls the lambda. */
bool sim_versions_pass(struct sim_node *node)
{
    if (!sim_delivery.tracked)
        return false;
    for (struct lambda__slot *slot = &node->lambda->slot; slot != NULL; slot = slot->next) {
        const bool moved = pass_inputs(node, slot->current);
        if ((slot->canary != NULL && pass_inputs(node, slot->canary)) || moved)
            sim_lambda_step(node, (struct delivery_input){.fact = DELIVERY_INPUTS, .slot = slot});
    }
    return true;
}

void sim_version_unref(struct lambda *lambda)
{
    if (lambda == NULL || atomic_fetch_sub(&lambda->refs, 1) != 1)
        return;
    free(lambda->routes);
    free(lambda->keys);
    free(lambda);
}

void sim_versions_serve(const struct sim_lambda *self, struct lambda_feed *sink)
{
    struct lambda *former = sink->serving, *former_canary = sink->canary;
    sink->serving = lambda_ref(self->slot.current);
    sink->canary = self->slot.canary != NULL ? lambda_ref(self->slot.canary) : NULL;
    sink->share = self->slot.share;
    lambda__feed_resize(sink);
    sim_version_unref(former);
    sim_version_unref(former_canary);
}

/* Returns the version that leaves, if any. Half of the upgrades have no code on this node at first, if there are
 * others. */
static struct lambda *replace(struct sim_lambda *self)
{
    struct lambda__slot *slot = &self->slot;
    struct lambda *former = slot->current, *canary = slot->canary;
    slot->canary = NULL;
    if (canary != NULL && one_in(2))
        return canary;
    if (canary == NULL && sim_delivery.canaries && !former->absent && one_in(2)) {
        slot->canary = sim_version_create(self);
        slot->share = (uint32_t)random_below(&sim.random, MAP_SHARE_WHOLE);
        return NULL;
    }
    slot->current = canary != NULL ? canary : sim_version_create(self);
    slot->current->absent = canary == NULL && sim.node_count > 1 && !former->absent && one_in(2);
    slot->has_peers |= slot->current->absent;
    return former;
}

void sim_versions_change(struct sim_node *node)
{
    struct sim_lambda *self = node->lambda;
    struct lambda *former = replace(self);
    if (former != NULL)
        atomic_store(&former->active, false);
    sim_lambda_step(node, (struct delivery_input){.fact = DELIVERY_VERSIONS, .slot = &self->slot});
    sim_version_unref(former);
    for (struct sim_feed *feed = self->feeds; feed < self->feeds + RUN_STREAMS; feed++)
        if (feed->sink != NULL && lambda_feed_can_serve(feed->sink, self->slot.current))
            sim_versions_serve(self, feed->sink);
        else if (feed->sink != NULL)
            sim_feed_restart(feed);
}
