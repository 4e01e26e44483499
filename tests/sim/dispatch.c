/* The real balance chooses the node of each run, and admits or refuses it there. Nodes have one slot and unequal
 * speeds. Partitions, crashes and pauses lose requests and responses, and results reach leaders that were deposed
 * meanwhile. lambdas.c commits the results, and checks that each event has had its effects once and in order. */
#include "tests/sim/dispatch.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/lambda/dispatch/balance.h"

#define HOP_NS     (200 * NS_PER_US)
#define SILENCE_NS (300 * NS_PER_MS)

bool sim_dispatches;

static struct worker {
    struct balance balance;
    uint64_t starts, free_ns;
    uint32_t runs;
} workers[SIM_NODES_MAX + 1];

enum outcome { RAN, REFUSED, LOST, OUTCOMES };
static unsigned long long outcomes[OUTCOMES]; /* of requests to other nodes */

struct request {
    struct sim_ticket ticket;
    uint32_t group;
    uint16_t leader, node;
    uint64_t leader_starts, node_starts;
    struct wire_run_terms terms;
    struct wire_run_report report;
    enum outcome outcome;
};

void sim_dispatch_start(const struct sim_node *node)
{
    struct worker *self = &workers[node->id];
    *self = (struct worker){
        .starts = self->starts + 1,
        .balance = {.node = (uint16_t)node->id, .prefers_local = true, .has_reports = true, .default_slots = 1}};
}

/* The nodes take turns at having a queue of other keys, of which only a response tells their peers. */
static struct balance *view(uint16_t node)
{
    const uint32_t others = (uint32_t)((sim.now / (300 * NS_PER_MS) + node) % 3) * 8;
    balance_observe(&workers[node].balance, 1, workers[node].runs + others, sim.now);
    return &workers[node].balance;
}

static bool lives(uint16_t node, uint64_t starts)
{
    return sim.nodes[node].up && workers[node].starts == starts;
}

static void later(uint64_t delay_ns, void (*step)(struct sim_event *event), const struct request *request)
{
    void *copy = malloc(sizeof(*request));
    ASSERT(copy != NULL);
    sim_after(delay_ns, step, NULL)->data = memcpy(copy, request, sizeof(*request));
}

static struct request take(struct sim_event *event)
{
    struct request request;
    memcpy(&request, event->data, sizeof(request));
    sim_free_event(event);
    return request;
}

static void returned(struct sim_event *event)
{
    const struct request request = take(event);
    if (!lives(request.leader, request.leader_starts))
        return;
    struct balance *leader = view(request.leader);
    if (request.node != request.leader) {
        outcomes[request.outcome]++;
        leader->peers[request.node].sent--;
        if (request.outcome == LOST)
            leader->peers[request.node].shunned_ns = sim.now + NS_PER_S;
        else
            balance_heard(leader, request.node, &request.report, request.outcome == REFUSED, sim.now);
    }
    if (request.outcome == RAN)
        balance_settle(leader, request.group, request.node, request.report.took_us, request.report.ahead, sim.now);
    sim_lambda_ran(&request.ticket, request.outcome == RAN);
}

static void respond(struct request *request, enum outcome outcome)
{
    const bool silent = sim.cut[request->node][request->leader] || sim.now < sim.nodes[request->node].paused_until ||
                        random_below(&sim.random, 100) == 0;
    request->outcome = silent && request->node != request->leader ? LOST : outcome;
    later(request->outcome == LOST ? SILENCE_NS : HOP_NS, returned, request);
}

static void ended(struct sim_event *event)
{
    struct request request = take(event);
    if (!lives(request.node, request.node_starts)) {
        respond(&request, LOST);
        return;
    }
    struct balance *callee = view(request.node);
    balance_ran(callee, request.report.took_us, sim.now);
    request.report.load = balance_report(callee, request.leader);
    if (request.node != request.leader)
        balance_guest_leave(callee, request.leader);
    workers[request.node].runs--;
    respond(&request, RAN);
}

/* Each second, another node is the slow one. */
static void begin(struct request *request)
{
    struct worker *worker = &workers[request->node];
    const bool slow = sim.now / NS_PER_S % sim.node_count + 1 == request->node;
    request->report.took_us = (slow ? 8 : 1) * (2000 + (uint32_t)random_below(&sim.random, 2000));
    worker->free_ns = (worker->free_ns > sim.now ? worker->free_ns : sim.now) + request->report.took_us * NS_PER_US;
    worker->runs++;
    later(worker->free_ns - sim.now, ended, request);
}

static void arrived(struct sim_event *event)
{
    struct request request = take(event);
    if (!lives(request.node, request.node_starts) || sim.cut[request.leader][request.node]) {
        respond(&request, LOST);
        return;
    }
    struct balance *callee = view(request.node);
    request.report.load = balance_report(callee, request.leader);
    request.report.ahead = request.report.load.runs;
    if (!balance_admits(callee, &request.terms)) {
        respond(&request, REFUSED);
        return;
    }
    balance_guest_enter(callee, &request.terms);
    begin(&request);
}

void sim_dispatch(const struct sim_node *leader, uint32_t group, const struct sim_ticket *ticket)
{
    struct balance *balance = view((uint16_t)leader->id);
    const struct balance_event event = {.nodes = (UINT64_C(2) << sim.node_count) - 2,
                                        .hash = group,
                                        .id = group,
                                        .sticky = !sim.disorder,
                                        .first = true,
                                        .queued = BALANCE_NOWHERE};
    const uint16_t node = balance_choose(balance, &event, sim.now);
    if (node == 0 || node > sim.node_count || sim.now < balance->peers[node].shunned_ns)
        sim_fail("node %u sends a run to node %u, which may not have it", leader->id, node);
    struct request request = {.ticket = *ticket,
                              .group = group,
                              .leader = balance->node,
                              .node = node,
                              .leader_starts = workers[leader->id].starts,
                              .node_starts = workers[node].starts};
    if (node == leader->id) {
        begin(&request);
        return;
    }
    request.terms = balance_terms(balance, &event, node, sim.now);
    balance->peers[node].sent++;
    later(HOP_NS, arrived, &request);
}

bool sim_dispatch_summary(void)
{
    printf("requests to other nodes: %llu ran, %llu refused, %llu lost\n", outcomes[RAN], outcomes[REFUSED],
           outcomes[LOST]);
    return outcomes[RAN] > 0 && outcomes[REFUSED] > 0 && outcomes[LOST] > 0;
}
