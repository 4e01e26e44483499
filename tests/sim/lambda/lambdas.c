/* The lambda host of a simulated node: the real delivery engine, feeds and client, with simulated workers in place of
 * threads. README.md lists its other parts. */
#include "tests/sim/lambda/lambdas.h"

#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "client/lambda/runs/runs.h"
#include "core/lambda/commit/commit__.h"
#include "core/lambda/intake/intake__.h"
#include "protocol/lambda/backfill/backfill.h"
#include "tests/sim/lambda/branches.h"

struct sim_delivery sim_delivery;
bool sim_delivers;

/* With retention, the checks can follow only the order of a shard. */
void sim_lambda_draw(void)
{
    struct sim_delivery *self = &sim_delivery;
    const uint64_t order = sim.retains ? 0 : random_below(&sim.random, 6);
    *self = (struct sim_delivery){.order = order == 0   ? LAMBDA__BY_SHARD
                                           : order == 1 ? LAMBDA__FREE
                                                        : LAMBDA__BY_KEY,
                                  .latest = order == 2};
    if (one_in(4)) {
        self->order = LAMBDA__BY_SHARD;
        self->batch = RUN_EFFECTS_MAX;
        self->batch_ms = one_in(2) ? 20 : 0;
    }
    self->deterministic = !self->latest && self->batch == 0 && one_in(4);
    if (!self->deterministic && one_in(2))
        self->state = self->batch != 0 || one_in(2) ? SIM_SHARED_STATE : SIM_STATE_BY_KEY;
    self->total = self->state != SIM_NO_STATE && self->batch == 0 && sim.seed % 5 < 2;
    self->lateness_ms = one_in(6) ? 30 : 0;
    self->tracked = self->lateness_ms != 0 && sim.seed % 2 == 0;
    self->notes_outputs = sim.seed % 4 == 1;
    self->queue_events = one_in(2) ? 4 : 64;
    self->placed = one_in(4) || sim_dispatches;
    self->network = one_in(8);
    self->fails = !self->deterministic && one_in(3);
    self->upgrades = one_in(3);
    self->checkpoints = one_in(2);
    const bool may_refuse = !one_in(5);
    self->one_shard = one_in(2);
    self->misled = one_in(4);
    self->refuses = sim.seed % 3 != 0 && may_refuse && !sim.retains && !self->deterministic && self->batch == 0;
    self->reorders = self->upgrades && self->order != LAMBDA__BY_SHARD && !self->latest && one_in(2);
    self->canaries = self->upgrades && !self->reorders && one_in(2);
    self->internal = !self->checkpoints && one_in(2); /* they would overtake the deferred events of their key */
    if (!sim.retains && one_in(3)) {
        self->backfill = backfill_split(1, SIM_EPOCH_NS + random_below(&sim.random, 4 * NS_PER_S));
        self->backfill.started_ns += one_in(2);
    }
    sim_say("lambda: order %d, latest %d, batch %u, state %d, total %d, deterministic %d, placed %d, fails %d, "
            "upgrades %d, "
            "checkpoints %d, lateness %u, reorders %d, canaries %d, internal %d, backfill %d",
            self->order, self->latest, self->batch, self->state, self->total, self->deterministic, self->placed,
            self->fails, self->upgrades, self->checkpoints, self->lateness_ms, self->reorders, self->canaries,
            self->internal, self->backfill.started_ns != 0);
}

uint64_t sim_run_feed(uint32_t group)
{
    return author_feed(RUN_LAMBDA, group, 1);
}

bool sim_has_stream(uint32_t stream)
{
    return stream != 0 && sim_stream_group(stream) <= sim.group_count &&
           (!sim_stream_backfills(stream) || sim_delivery.backfill.started_ns != 0);
}

static uint64_t now_ns(void)
{
    return sim.now + NS_PER_S;
}

/* --- Actions --- */

static void responded(void *arg, const struct sluice_answer *answer)
{
    struct run_request *request = arg;
    const bool commits = request->kind == RUN_REQUEST_COMMIT;
    request->status = answer->status;
    sim.totals.cursors += request->kind == RUN_REQUEST_CURSOR && answer->status == SLUICE_OK;
    sim.totals.outboxes += commits && answer->status == SLUICE_OK && request->commit.outbox != NULL;
    sim.totals.effects += request->kind != RUN_REQUEST_CURSOR && answer->status == SLUICE_OK;
    sim.totals.effects_again += request->kind != RUN_REQUEST_CURSOR && answer->status != SLUICE_OK;
    sim_lambda_poke(request->sender, 1);
    delivery_respond(request);
}

static void send_requests(struct sim_node *node, struct run_request *request)
{
    struct sim_lambda *self = node->lambda;
    for (struct run_request *next; request != NULL; request = next) {
        next = request->next;
        request->sender = node;
        sim_run_end_refusal(request);
        sim.user = &self->user;
        if (self->user.client == NULL)
            responded(request, &(struct sluice_answer){.status = SLUICE_CLOSED});
        else
            sluice__run_request(self->user.client, request, request->timeout_ms, responded, request);
        sim.user = NULL;
    }
}

static void tell_notes(struct sim_node *node, struct delivery_note *note)
{
    for (struct delivery_note *next; note != NULL; note = next) {
        next = note->next;
        if (note->kind == DELIVERY_NOTE_LOG)
            sim_say("node %u: %s", node->id, note->text);
        else if (note->kind == DELIVERY_NOTE_ROOM)
            node->lambda->feeds[note->tag].kicked = true;
        else if (note->kind == DELIVERY_NOTE_GUEST)
            sim_guest_respond(note->guest);
        free(note);
    }
}

static void free_leftovers(const struct delivery_actions *actions)
{
    for (struct lambda__event *event = actions->finished, *next; event != NULL; event = next) {
        struct lambda__guest *guest = event->guest;
        next = event->next;
        if (guest != NULL && !guest->answered)
            sim_guest_respond(guest);
        sim_version_unref(lambda__event_free(event));
        if (guest != NULL)
            sim_guest_free(guest);
    }
    for (struct lambda *lambda = actions->unused, *next; lambda != NULL; lambda = next) {
        next = lambda->next_job;
        sim_version_unref(lambda_ref(lambda));
    }
    for (struct lambda_feed *feed = actions->retired, *next; feed != NULL; feed = next) {
        next = feed->next;
        sim_version_unref(feed->serving);
        sim_version_unref(feed->canary);
        lambda__feed_free(feed);
    }
}

void sim_lambda_step(struct sim_node *node, struct delivery_input input)
{
    struct sim_lambda *self = node->lambda;
    struct delivery_actions actions = {0};
    const uint64_t conflicts = self->slot.statistics.conflicts;
    input.now_ns = MAX(input.now_ns, now_ns());
    input.wall_ns = node->up ? host_time(node->host) : 1;
    if (node->up)
        self->engine.level = node->host->level;
    sim_delivery.may_refuse |= sim_delivery.refuses && self->engine.level >= PARKED_RETRY_LEVEL;
    if (sim_delivery.may_refuse) /* a node starts its feeds only when it has the map */
        self->engine.level = MAX(self->engine.level, PARKED_RETRY_LEVEL);
    delivery_step(&self->engine, &input, &actions);
    sim.totals.conflicts += self->slot.statistics.conflicts - conflicts;
    send_requests(node, actions.requests);
    tell_notes(node, actions.notes);
    free_leftovers(&actions);
}

/* --- Workers --- */

static void worker_end(struct sim_worker *worker)
{
    struct lambda__outbox outbox = {0};
    struct sim_node *node = worker->node;
    if (!sim_branch_end(worker, &outbox))
        sim_run_end(worker, &outbox);
    worker->run.ended_ns = MAX(now_ns(), worker->run.started_ns);
    if (worker->run.feed->guest != NULL)
        sim_guest_ran(worker->run.feed->guest, &worker->result);
    sim_lambda_step(node, (struct delivery_input){.fact = DELIVERY_RAN, .run = &worker->run});
    LL_DELETE(node->lambda->workers, worker);
    lambda__batch_unref(worker->run.batch);
    lambda__arena_free(&outbox.arena);
    free(worker);
}

/* A run that is past its deadline no longer counts. */
static void check_alone(const struct sim_lambda *self, const struct lambda__run *run)
{
    const struct lambda__event *event = run->event;
    for (const struct sim_worker *other = self->workers; other != NULL; other = other->next)
        if (other->run.feed == run->feed && other->run.timing == LAMBDA__IN_TIME &&
            other->run.job == LAMBDA__JOB_CALL &&
            (event->lambda->order == LAMBDA__BY_SHARD ||
             (event->lambda->order == LAMBDA__BY_KEY && other->run.event->hash == event->hash)))
            sim_fail("a lambda's event %llu starts beside a run that its order excludes",
                     (unsigned long long)event->revision);
}

static void check_inputs(const struct lambda__run *run)
{
    const struct lambda__event *event = run->event;
    if (sim_delivery.tracked && run->feed->guest == NULL && run->job != LAMBDA__JOB_PARK &&
        lambda_active(event->lambda) && event->time > event->lambda->inputs.time)
        sim_fail("a join's event %llu starts before its inputs have passed it", (unsigned long long)event->revision);
}

/* False: there is no job. */
static bool worker_begin(struct sim_node *node)
{
    struct sim_worker *worker = calloc(1, sizeof(*worker));
    ASSERT(worker != NULL);
    worker->node = node;
    sim_lambda_step(node, (struct delivery_input){.fact = DELIVERY_WORKER, .run = &worker->run});
    const bool has_job = worker->run.event != NULL;
    if (has_job && sim_branch_begin(worker)) {
        LL_APPEND(node->lambda->workers, worker);
        return true;
    }
    if (has_job)
        check_inputs(&worker->run);
    if (has_job && worker->run.job != LAMBDA__JOB_ASK) {
        if (worker->run.job == LAMBDA__JOB_CALL)
            check_alone(node->lambda, &worker->run);
        LL_APPEND(node->lambda->workers, worker);
        sim_run_begin(worker);
        return true;
    }
    if (has_job)
        sim_dispatch(node, &worker->run);
    free(worker);
    return has_job;
}

/* --- Turns --- */

/* Returns when the next turn is due. */
static uint64_t work(struct sim_node *node)
{
    struct sim_lambda *self = node->lambda;
    if (sim_delivery.upgrades && one_in(self->slot.current->absent || sim_delivery.reorders ? 40 : 200))
        sim_versions_change(node);
    const bool awaits_inputs = sim_versions_pass(node);
    sim_lambda_step(node,
                    (struct delivery_input){.fact = self->engine.due_ns <= now_ns() ? DELIVERY_TIME : DELIVERY_INTAKE});
    for (struct sim_worker *worker = self->workers, *next; worker != NULL; worker = next) {
        next = worker->next;
        if (worker->ends_ns <= sim.now)
            worker_end(worker);
    }
    while (delivery_has_work(&self->engine) && worker_begin(node))
        continue;
    uint64_t due = self->engine.due_ns == UINT64_MAX ? UINT64_MAX : MAX(self->engine.due_ns, now_ns()) - NS_PER_S;
    for (const struct sim_worker *worker = self->workers; worker != NULL; worker = worker->next)
        due = MIN(due, worker->ends_ns);
    return self->slot.current->absent || awaits_inputs ? MIN(due, sim.now + 50 * NS_PER_MS) : due;
}

static void turn(struct sim_event *event)
{
    struct sim_node *node = event->arg;
    struct sim_lambda *self = node->lambda;
    const bool is_due = node->up && self->poke_ns == event->time;
    sim_free_event(event);
    if (!is_due)
        return;
    self->poke_ns = 0;
    if (sim.now < node->paused_until) {
        sim_lambda_poke(node, node->paused_until - sim.now + 1);
        return;
    }
    const uint64_t due = work(node);
    if (due != UINT64_MAX)
        sim_lambda_poke(node, MAX(due, sim.now + 1) - sim.now);
    sim_user_turn(&self->user);
    bool kicked = false;
    for (const struct sim_feed *feed = self->feeds; feed < self->feeds + RUN_STREAMS; feed++)
        kicked |= feed->kicked;
    if (kicked && node->up)
        sim_node_round(node);
}

void sim_lambda_poke(struct sim_node *node, uint64_t delay_ns)
{
    struct sim_lambda *self = node->lambda;
    if (!node->up || (self->poke_ns != 0 && self->poke_ns <= sim.now + delay_ns))
        return;
    self->poke_ns = sim.now + delay_ns;
    sim_after(delay_ns, turn, node);
}

/* --- The process --- */

void sim_lambda_start(struct sim_node *node)
{
    if (!sim.lambdas)
        return;
    if (node->lambda == NULL)
        node->lambda = calloc(1, sizeof(*node->lambda));
    struct sim_lambda *self = node->lambda;
    ASSERT(self != NULL);
    self->starts++;
    self->poke_ns = 0;
    self->engine = (struct delivery){.options = {.deadline_ns = sim_delivery.fails ? 400 * NS_PER_MS : 600 * NS_PER_S,
                                                 .away_ns = 300 * NS_PER_MS,
                                                 .retry_first_ns = 5 * NS_PER_MS,
                                                 .cursor_ns = 100 * NS_PER_MS,
                                                 .watermark_ns = 5 * NS_PER_S,
                                                 .queue_bytes_max = 16U << 20,
                                                 .workers = RUN_WORKERS,
                                                 .tries = 3,
                                                 .queue_events_max = sim_delivery.queue_events,
                                                 .node = (uint16_t)node->id,
                                                 .watermarks = sim_delivery.notes_outputs},
                                     .map_stamp = 1,
                                     .slots = &self->slot};
    self->slot = (struct lambda__slot){.delivery = &self->engine, .name = RUN_LAMBDA, .has_peers = sim_delivery.placed};
    self->slot.current = sim_version_create(self);
    sim_branch_start(node);
    for (uint32_t stream = 1; stream < RUN_STREAMS; stream++)
        self->feeds[stream] = (struct sim_feed){.node = node, .stream = stream, .leads = self->feeds[stream].leads};
    self->user.id = 100 + node->id;
    sim_user_open(&self->user);
    sluice__set_in_node(self->user.client);
    sim_user_turn(&self->user);
}

/* The process ends: nothing of it is left but the requests that are on their way. The engine winds up with a closed
 * client, which also checks that it always can. */
void sim_lambda_stop(struct sim_node *node)
{
    struct sim_lambda *self = node->lambda;
    if (self == NULL || self->slot.current == NULL)
        return;
    for (uint32_t stream = 1; stream < RUN_STREAMS; stream++)
        sim_feed_stop(&self->feeds[stream]);
    sim_user_close(&self->user);
    sim_lambda_step(node, (struct delivery_input){.fact = DELIVERY_CLOSING});
    while (self->workers != NULL)
        worker_end(self->workers);
    for (unsigned steps = 0; self->engine.feed_count > 0 || self->engine.guests != NULL; steps++) {
        if (steps == 1000)
            sim_fail("the delivery engine of node %u does not come to an end", node->id);
        sim_lambda_step(node,
                        (struct delivery_input){.fact = DELIVERY_TIME, .now_ns = self->engine.now_ns + NS_PER_MS});
    }
    ASSERT(self->slot.in_flight == 0 && self->engine.working == 0 && self->engine.turns == NULL);
    sim_version_unref(self->slot.current);
    sim_version_unref(self->slot.canary);
    self->slot.current = self->slot.canary = NULL;
    for (struct lambda__slot *slot = &self->slot; slot != NULL; slot = slot->next)
        json_decref(slot->outputs.written);
    sim_branch_stop(node);
    delivery_deinit(&self->engine);
}
