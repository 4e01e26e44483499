/* The second lambda writes nothing, and has no cursor. Claims outlast the simulation, so a branch that is not woken
 * stalls the first lambda, which lambda_checks.c finds. */
#include "tests/sim/lambda/branches.h"

#include <stdlib.h>

#include "core/lambda/intake/intake__.h"

#define CLAIM_NS (3600 * NS_PER_S)

static struct branch {
    struct lambda__slot slot;
    struct pair {
        struct lambda_feed *first, *second;
        bool differs;                        /* the second has not got the same events */
        uint64_t taken[RUN_HANDLED_KEYS][2]; /* the timestamp of each lambda's last event */
    } pairs[RUN_STREAMS];
} branches[SIM_NODES_MAX + 1];

void sim_branch_start(struct sim_node *node)
{
    struct branch *self = &branches[node->id];
    struct delivery *engine = &node->lambda->engine;
    *self = (struct branch){.slot = {.delivery = engine, .name = "slow"}};
    if (!sim_delivery.latest || (sim.seed % 2 == 0 && !sim_delivery.tracked))
        return;
    struct lambda *lambda = self->slot.current = sim_version_create(node->lambda);
    lambda->slot = &self->slot;
    lambda->placement = LAMBDA_LEADER;
    lambda->background = (struct map_background){0};
    lambda->lanes.limit = 1;
    if (sim.seed % 4 == 1) { /* only the first has batches */
        lambda->options.batch = lambda->options.batch_ms = 0;
        lambda->order = LAMBDA__BY_KEY;
    }
    lambda->inputs.first = 0;
    if (sim_delivery.tracked && sim.seed % 3 == 0) { /* it waits with the join of the first */
        lambda->options.wait_for[0] = '\0';
        lambda__inputs_reset(&lambda->inputs, false, false);
    }
    node->lambda->slot.next = &self->slot;
    engine->branches = calloc(2, sizeof(*engine->branches));
    ASSERT(engine->branches != NULL);
    engine->branches[0] = (struct delivery_branch){.slot = &node->lambda->slot, .timeout_ns = CLAIM_NS};
    engine->branches[1] = (struct delivery_branch){.slot = &self->slot, .timeout_ns = CLAIM_NS};
    engine->branch_count = 2;
}

void sim_branch_stop(struct sim_node *node)
{
    sim_version_unref(branches[node->id].slot.current);
    branches[node->id].slot.current = NULL;
}

void sim_branch_feed_start(const struct sim_feed *feed)
{
    struct branch *self = &branches[feed->node->id];
    if (self->slot.current == NULL || sim_stream_backfills(feed->stream))
        return;
    struct lambda_feed *second = lambda__feed_start(self->slot.current, NULL, true, feed->stream, 1, 1, feed->stream);
    ASSERT(second != NULL);
    self->pairs[feed->stream] = (struct pair){.first = feed->sink, .second = second};
}

void sim_branch_feed_stop(const struct sim_feed *feed)
{
    struct pair *pair = &branches[feed->node->id].pairs[feed->stream];
    if (pair->second != NULL) {
        atomic_store(&pair->second->stopped, true);
        lambda__feed_end(pair->second);
    }
    *pair = (struct pair){0};
}

void sim_branch_offer(const struct sim_feed *feed, const struct version *version, const struct run_origin *origin,
                      bool superseded)
{
    struct pair *pair = &branches[feed->node->id].pairs[feed->stream];
    const struct lambda__offer offer = {.version = version, .origin = origin, .superseded = superseded};
    if (pair->second != NULL && version->time > pair->first->inherited)
        pair->differs |= lambda__feed_offer(pair->second, &offer) != LAMBDA__ENTERED;
}

/* In the other seeds, one lambda may go on alone. */
static bool must_agree(void)
{
    const struct sim_delivery *drawn = &sim_delivery;
    return !drawn->fails && !drawn->upgrades && !drawn->internal && drawn->backfill.started_ns == 0;
}

static void check(struct branch *self, const struct lambda__event *event, bool is_second)
{
    struct pair *pair = self->pairs;
    while (pair < self->pairs + RUN_STREAMS && pair->first != event->item.feed && pair->second != event->item.feed)
        pair++;
    if (pair == self->pairs + RUN_STREAMS || pair->differs)
        return;
    uint64_t *taken = pair->taken[sim_key_number(event->text, event->key_size)];
    const uint64_t own = taken[is_second], other = taken[!is_second];
    sim_say("branch %d takes %s of time %llu", is_second, event->text, (unsigned long long)event->time);
    if (event->time <= pair->first->inherited || event->time <= own)
        return;
    if (own > other || (other > own && other != event->time))
        sim_fail("branches: one takes the event of time %llu after %llu, though the other's last is of %llu",
                 (unsigned long long)event->time, (unsigned long long)own, (unsigned long long)other);
    taken[is_second] = event->time;
}

bool sim_branch_begin(struct sim_worker *worker)
{
    struct branch *self = &branches[worker->node->id];
    const struct lambda__run *run = &worker->run;
    const bool is_second = run->feed->slot == &self->slot;
    ASSERT(run->event != NULL);
    for (const struct lambda__event *part = run->event; part != NULL && must_agree(); part = part->next_part)
        for (const struct lambda__event *each = part;
             each == part || (each != NULL && lambda__event_number(each) <= part->batch_end); each = each->newer)
            if (!each->superseded)
                check(self, each, is_second);
    if (is_second) {
        const uint64_t took_ns = 1 + lambda__mix(run->event->time) % (30 * NS_PER_MS);
        worker->ends_ns = sim.now + took_ns;
        sim_lambda_poke(worker->node, took_ns + 1);
    }
    return is_second;
}

bool sim_branch_end(struct sim_worker *worker, struct lambda__outbox *outbox)
{
    struct lambda__run *run = &worker->run;
    if (run->feed->slot != &branches[worker->node->id].slot)
        return false;
    run->called = true;
    run->outbox = outbox;
    run->outcome = worker->node->up ? OUTCOME_DONE : OUTCOME_DISCARD;
    return true;
}
