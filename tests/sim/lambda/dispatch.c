/* Carries the requests for runs, and their responses, between the engines of simulated nodes. Partitions, crashes and
 * pauses lose both, and results reach leaders that were deposed meanwhile. */
#include "tests/sim/lambda/lambdas.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/lambda/intake/intake__.h"

#define HOP_NS     (200 * NS_PER_US)
#define SILENCE_NS (300 * NS_PER_MS) /* until the leader's client gives a request up */

bool sim_dispatches;

enum outcome { RAN, REFUSED, LOST, OUTCOMES };
static unsigned long long outcomes[OUTCOMES];

struct errand {
    uint16_t leader, node;
    uint64_t leader_starts, ticket;
    uint32_t stream, attempts, conflicts, count;
    struct carried {
        char key[16];
        struct version version;
        struct run_origin origin;
    } events[RUN_EFFECTS_MAX];
    struct wire_run_terms terms;
    /* The response. */
    enum sluice_status status;
    struct wire_run_report report;
    struct sim_run result;
};

struct sim_guest {
    struct lambda__guest guest;
    struct errand errand;
};

static void later(uint64_t delay_ns, void (*step)(struct sim_event *event), const struct errand *errand)
{
    void *copy = malloc(sizeof(*errand));
    ASSERT(copy != NULL);
    sim_after(delay_ns, step, NULL)->data = memcpy(copy, errand, sizeof(*errand));
}

static struct errand take(struct sim_event *event)
{
    struct errand errand;
    memcpy(&errand, event->data, sizeof(errand));
    sim_free_event(event);
    return errand;
}

static void returned(struct sim_event *event)
{
    const struct errand errand = take(event);
    struct sim_node *leader = &sim.nodes[errand.leader];
    struct lambda__outbox outbox = {0};
    if (!leader->up || leader->lambda->starts != errand.leader_starts)
        return;
    if (sim.now < leader->paused_until) {
        later(leader->paused_until - sim.now + 1, returned, &errand);
        return;
    }
    outcomes[errand.status == SLUICE_OK ? RAN : errand.status == SLUICE_BUSY ? REFUSED : LOST]++;
    if (errand.status == SLUICE_OK)
        sim_run_outbox(&errand.result, &outbox);
    outbox.kind = LAMBDA__RAN_ELSEWHERE;
    const struct delivery_return response = {
        .ticket = errand.ticket, .status = errand.status, .outbox = &outbox, .report = errand.report, .words = "no"};
    sim_lambda_step(leader, (struct delivery_input){.fact = DELIVERY_RETURNED, .returned = &response});
    lambda__arena_free(&outbox.arena);
    sim_lambda_poke(leader, 1);
}

static bool is_silent(const struct errand *errand, uint16_t from, uint16_t to)
{
    const struct sim_node *node = &sim.nodes[errand->node];
    return !node->up || sim.cut[from][to] || sim.now < node->paused_until || random_below(&sim.random, 200) == 0;
}

static void respond(struct errand errand, enum sluice_status status, struct wire_run_report report)
{
    const bool silent = status == SLUICE_DEADLINE || is_silent(&errand, errand.node, errand.leader);
    errand.status = silent ? SLUICE_DEADLINE : status;
    errand.report = !silent && (status == SLUICE_OK || status == SLUICE_BUSY) ? report : (struct wire_run_report){0};
    later(silent ? SILENCE_NS : HOP_NS, returned, &errand);
}

void sim_guest_ran(struct lambda__guest *guest, const struct sim_run *result)
{
    ((struct sim_guest *)guest)->errand.result = *result;
}

void sim_guest_respond(const struct lambda__guest *guest)
{
    respond(((const struct sim_guest *)guest)->errand, guest->status, guest->report);
}

void sim_guest_free(struct lambda__guest *guest)
{
    lambda__batch_unref(guest->batch);
    free(guest->feed.stall);
    free(guest);
}

static void arrived(struct sim_event *event)
{
    const struct errand errand = take(event);
    struct sim_node *node = &sim.nodes[errand.node];
    const bool silent = is_silent(&errand, errand.leader, errand.node);
    if (silent || node->lambda->slot.current->absent) {
        respond(errand, silent ? SLUICE_DEADLINE : SLUICE_NOT_FOUND, errand.report);
        return;
    }
    struct sim_guest *self = calloc(1, sizeof(*self));
    struct lambda__event *events[RUN_EFFECTS_MAX] = {0};
    ASSERT(self != NULL && errand.count > 0);
    struct lambda__guest *guest = &self->guest;
    self->errand = errand;
    guest->terms = errand.terms;
    guest->carried = true;
    guest->feed = (struct lambda_feed){.delivery = &node->lambda->engine,
                                       .slot = &node->lambda->slot,
                                       .shard = sim_stream_group(errand.stream),
                                       .tag = errand.stream,
                                       .guest = guest};
    for (uint32_t i = 0; i < errand.count; i++) {
        struct version version = errand.events[i].version;
        version.key = errand.events[i].key;
        events[i] = lambda__event_create(&guest->feed, node->lambda->slot.current, &version, &errand.events[i].origin);
        ASSERT(events[i] != NULL);
    }
    guest->batch = errand.count > 1 ? lambda__batch_of(events, errand.count) : NULL;
    for (uint32_t i = 1; i < errand.count; i++)
        atomic_fetch_sub(&lambda__event_free(events[i])->refs, 1);
    guest->event = events[0];
    guest->event->attempts = errand.attempts;
    guest->event->conflicts = errand.conflicts;
    sim_lambda_step(node, (struct delivery_input){.fact = DELIVERY_GUEST, .guest = guest});
    sim_lambda_poke(node, 1);
}

static void carry(struct errand *errand, const struct sluice_event *view, uint64_t number, struct run_origin origin)
{
    struct carried *carried = &errand->events[errand->count++];
    const uint64_t revision = run_event_revision(number);
    const int size = snprintf(carried->key, sizeof(carried->key), "%s", view->object.key);
    carried->origin = origin;
    carried->version = (struct version){.key_size = (uint32_t)size,
                                        .version = view->object.version,
                                        .revision = revision,
                                        .operation = (uint32_t)(number - run_event(revision, 0)),
                                        .time = view->object.time_ns};
}

void sim_dispatch(struct sim_node *leader, struct lambda__run *run)
{
    const struct lambda__event *event = run->event;
    const struct sluice_event view = lambda__event_view(event);
    struct errand errand = {.leader = (uint16_t)leader->id,
                            .node = event->route.node,
                            .leader_starts = leader->lambda->starts,
                            .stream = (uint32_t)run->feed->tag,
                            .attempts = event->attempts,
                            .conflicts = event->conflicts};
    if (errand.node == 0 || errand.node > sim.node_count || errand.node == leader->id)
        sim_fail("node %u sends a run to node %u, which may not have it", leader->id, errand.node);
    carry(&errand, &view, lambda__event_number(event), event->origin);
    for (uint32_t i = 1; run->batch != NULL && i < run->batch->count; i++)
        carry(&errand, run->batch->events[i], run->batch->members[i].number, event->origin);
    lambda__batch_unref(run->batch);
    run->outcome = OUTCOME_DONE;
    sim_lambda_step(leader, (struct delivery_input){.fact = DELIVERY_RAN, .run = run});
    errand.ticket = run->asked.ticket;
    errand.terms = run->asked.terms;
    if (errand.ticket != 0)
        later(HOP_NS, arrived, &errand);
}

bool sim_dispatch_summary(void)
{
    printf("requests to other nodes: %llu ran, %llu refused, %llu lost\n", outcomes[RAN], outcomes[REFUSED],
           outcomes[LOST]);
    return outcomes[RAN] > 0 && outcomes[REFUSED] > 0 && outcomes[LOST] > 0;
}
