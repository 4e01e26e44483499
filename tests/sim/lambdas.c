/* The lambda host of a simulated node: the real delivery engine, feeds and client, with simulated workers in place of
 * threads. lambda_runs.c is the handler, dispatch.c carries runs between nodes, and lambda_checks.c judges the results.
 */
#include "tests/sim/lambdas.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <utlist.h>

#include "core/lambda/commit/commit__.h"
#include "core/lambda/deferred.h"
#include "core/lambda/dispatch/route__.h"
#include "core/lambda/intake/intake__.h"
#include "core/lambda/slots/slots__.h"
#include "core/shard/reread.h"

struct sim_delivery sim_delivery;
bool sim_delivers;

static bool one_in(uint64_t count)
{
    return random_below(&sim.random, count) == 0;
}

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
    self->lateness_ms = one_in(6) ? 30 : 0;
    self->queue_events = one_in(2) ? 4 : 64;
    self->placed = one_in(4) || sim_dispatches;
    self->network = one_in(8);
    self->fails = !self->deterministic && one_in(3);
    self->upgrades = one_in(3);
    self->checkpoints = one_in(2);
    self->chains = !one_in(5);
    self->one_shard = one_in(2);
    self->misled = one_in(4);
    sim_say("lambda: order %d, latest %d, batch %u, state %d, deterministic %d, placed %d, fails %d, upgrades %d, "
            "checkpoints %d, chains %d, lateness %u",
            self->order, self->latest, self->batch, self->state, self->deterministic, self->placed, self->fails,
            self->upgrades, self->checkpoints, self->chains, self->lateness_ms);
}

uint64_t sim_run_feed(uint32_t group)
{
    return author_feed(RUN_LAMBDA, group, 1);
}

static uint64_t now_ns(void)
{
    return sim.now + NS_PER_S;
}

/* --- Versions --- */

static struct pattern *watched(void)
{
    static struct pattern *handled;
    char error[256];
    if (handled == NULL &&
        pattern_compile(WIRE_PATTERN_REGEX, "key/?[01]", 9, &handled, error, sizeof(error)) != SLUICE_OK)
        sim_fail("%s", error);
    return handled;
}

static struct lambda *version_create(struct sim_lambda *self)
{
    static struct lambda__watch watch;
    const struct sim_delivery *drawn = &sim_delivery;
    struct lambda *lambda = calloc(1, sizeof(*lambda));
    ASSERT(lambda != NULL);
    watch.pattern = watched();
    *lambda = (struct lambda){.slot = &self->slot,
                              .refs = 1,
                              .active = true,
                              .version = 1,
                              .registered_ns = 1,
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
                                          .limits.network = drawn->network},
                              .routes = drawn->placed ? calloc(1, sizeof(*lambda->routes)) : NULL,
                              .keys = calloc(1, sizeof(*lambda->keys)),
                              .lanes.limit = RUN_WORKERS};
    ASSERT(lambda->keys != NULL);
    if (drawn->lateness_ms != 0)
        (void)snprintf(lambda->options.wait_for, sizeof(lambda->options.wait_for), "key");
    return lambda;
}

static void version_unref(struct lambda *lambda)
{
    if (lambda == NULL || atomic_fetch_sub(&lambda->refs, 1) != 1)
        return;
    free(lambda->routes);
    free(lambda->keys);
    free(lambda);
}

/* Half of the versions have no code on this node at first, if others can run their events. */
static void upgrade(struct sim_node *node)
{
    struct sim_lambda *self = node->lambda;
    struct lambda *former = self->slot.current, *lambda = self->slot.current = version_create(self);
    lambda->absent = sim_delivery.placed && sim.node_count > 1 && !former->absent && one_in(2);
    atomic_store(&former->active, false);
    sim_lambda_step(node, (struct delivery_input){.fact = DELIVERY_VERSIONS, .slot = &self->slot});
    version_unref(former);
    for (struct sim_feed *feed = self->feeds; feed <= self->feeds + sim.group_count; feed++) {
        if (feed->sink == NULL)
            continue;
        version_unref(feed->sink->serving);
        feed->sink->serving = lambda_ref(lambda);
    }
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
        const struct lambda__event *event = lambda__request_of(request)->event;
        next = request->next;
        request->sender = node;
        if (event != NULL && event->outbox.map_stamp == 0) {
            uint64_t *revision = &self->without_ledger[event->item.feed->shard];
            *revision = MAX(*revision, MAX(event->revision, run_event_revision(event->batch_end)));
        }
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
        version_unref(lambda__event_free(event));
        if (guest != NULL)
            sim_guest_free(guest);
    }
    for (struct lambda *lambda = actions->unused, *next; lambda != NULL; lambda = next) {
        next = lambda->next_job;
        version_unref(lambda_ref(lambda));
    }
    for (struct lambda_feed *feed = actions->retired, *next; feed != NULL; feed = next) {
        next = feed->next;
        version_unref(feed->serving);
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
        self->engine.level = sim_delivery.chains ? node->host->level : RUN_CHAIN_LEVEL - 1;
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

/* False: there is no job. */
static bool worker_begin(struct sim_node *node)
{
    struct sim_worker *worker = calloc(1, sizeof(*worker));
    ASSERT(worker != NULL);
    worker->node = node;
    sim_lambda_step(node, (struct delivery_input){.fact = DELIVERY_WORKER, .run = &worker->run});
    const bool has_job = worker->run.event != NULL;
    if (has_job && worker->run.job != LAMBDA__JOB_ASK) {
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

static bool reread(void *arg, struct key_backlog *backlog, size_t *steps)
{
    const struct sim_feed *feed = arg;
    return host_feed_reread(feed->source, backlog, steps);
}

/* Returns when the next turn is due. */
static uint64_t work(struct sim_node *node)
{
    struct sim_lambda *self = node->lambda;
    if (sim_delivery.upgrades && one_in(self->slot.current->absent ? 40 : 200))
        upgrade(node);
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
    return self->slot.current->absent ? MIN(due, sim.now + 50 * NS_PER_MS) : due;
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
    for (const struct sim_feed *feed = self->feeds; feed <= self->feeds + sim.group_count; feed++)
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

/* --- Feeds --- */

static const struct pattern *pattern(void *arg, size_t number)
{
    (void)arg;
    return number == 0 ? watched() : NULL;
}

/* As the node asks for the order "latest". A key whose newer event still waits for its join supersedes nothing. */
static bool is_superseded(const struct sim_feed *feed, const struct version *version)
{
    struct version newest;
    const bool was_looking = sim.looking;
    sim.looking = true;
    const enum sluice_status status = versions_latest(host_group_versions(feed->node->host, feed->group),
                                                      (struct slice){version->key, version->key_size}, false, &newest);
    sim.looking = was_looking;
    if (status != SLUICE_OK)
        return false;
    const bool superseded =
        newest.version > version->version && (sim_delivery.lateness_ms == 0 || version->time <= feed->sink->inherited);
    version_release(&newest);
    return superseded;
}

static bool offer(void *arg, const struct version *version, const struct run_origin *origin)
{
    const struct sim_feed *feed = arg;
    const struct lambda__offer offered = {
        .version = version, .origin = origin, .superseded = sim_delivery.latest && is_superseded(feed, version)};
    return lambda__feed_offer(feed->sink, &offered) != LAMBDA__NO_ROOM;
}

static bool accepts(void *arg, const struct version *version)
{
    const struct sim_feed *feed = arg;
    return lambda__feed_receiver(feed->sink, version) != NULL;
}

static void passed(void *arg, uint64_t revision)
{
    const struct sim_feed *feed = arg;
    lambda_feed_passed(feed->sink, revision);
}

static void feed_start(struct sim_node *node, struct sim_feed *feed)
{
    struct sim_lambda *self = node->lambda;
    const uint64_t from = host_cursor(node->host, feed->group, RUN_LAMBDA) + 1;
    uint64_t time = 0;
    (void)versions_applied(host_group_versions(node->host, feed->group), &time);
    feed->sink = lambda__feed_start(self->slot.current, LAMBDA__FEED_LIVE, feed->group, 1, from, feed->group);
    ASSERT(feed->sink != NULL);
    lambda_feed_inherits(feed->sink, host_time(node->host));
    /* Without either, it is a feed of a cluster below RUN_LEVEL. */
    if (!sim_delivery.deterministic || self->engine.map_stamp != 0)
        lambda_feed_generation(feed->sink, time);
    if (sim_delivery.checkpoints)
        lambda_feed_allow_deferring(feed->sink, host_checkpoint(node->host, feed->group, sim_run_feed(feed->group)));
    lambda__feed_resize(feed->sink);
    if (sim_delivery.placed)
        feed->sink->peers = ((UINT64_C(2) << sim.node_count) - 2) & ~(UINT64_C(1) << node->id);
    const struct host_feed_options options = {.group = feed->group,
                                              .epoch = 1,
                                              .from = from,
                                              .pattern = pattern,
                                              .accepts = accepts,
                                              .offer = offer,
                                              .passed = passed,
                                              .arg = feed};
    if (host_feed_start(node->host, &options, &feed->source) != SLUICE_OK)
        sim_fail("node %u cannot feed group %u", node->id, feed->group);
}

static void feed_stop(struct sim_feed *feed)
{
    if (feed->sink != NULL) {
        atomic_store(&feed->sink->stopped, true);
        lambda__feed_end(feed->sink);
    }
    *feed = (struct sim_feed){.node = feed->node, .group = feed->group};
}

void sim_lambda_role(struct sim_node *node, uint32_t group, bool leading)
{
    if (!sim.lambdas || group == 0)
        return;
    struct sim_feed *feed = &node->lambda->feeds[group];
    if (feed->source != NULL)
        host_feed_stop(feed->source);
    feed_stop(feed);
    feed->leads = leading; /* the host is in the midst of a step: a feed begins at the end of the round */
}

void sim_lambda_round(struct sim_node *node)
{
    struct sim_lambda *self = node->lambda;
    if (!sim.lambdas || self == NULL || self->slot.current == NULL)
        return;
    for (struct sim_feed *feed = self->feeds + 1; feed <= self->feeds + sim.group_count; feed++) {
        if (feed->leads && feed->sink == NULL)
            feed_start(node, feed);
        if (feed->sink != NULL && (feed->kicked || feed->refills)) {
            feed->refills = !lambda_feed_refill(feed->sink, reread, feed);
            host_feed_kick(feed->source);
        }
        feed->kicked = false;
    }
    if (self->engine.owed)
        sim_lambda_poke(node, 1 + random_below(&sim.random, 100 * NS_PER_US));
    self->engine.owed = false;
}

/* --- The process --- */

void sim_lambda_start(struct sim_node *node)
{
    const char *nodes[] = {"tcp:node:1", "tcp:node:2", "tcp:node:3", "tcp:node:4", "tcp:node:5"};
    const struct sluice_options options = {.size = sizeof(options), .nodes = nodes, .node_count = sim.node_count};
    if (!sim.lambdas)
        return;
    if (node->lambda == NULL)
        node->lambda = calloc(1, sizeof(*node->lambda));
    struct sim_lambda *self = node->lambda;
    ASSERT(self != NULL);
    self->starts++;
    self->poke_ns = 0;
    /* Processes with and without ledgers follow each other, as around an upgrade. */
    self->engine = (struct delivery){.options = {.deadline_ns = sim_delivery.fails ? 400 * NS_PER_MS : 600 * NS_PER_S,
                                                 .away_ns = 300 * NS_PER_MS,
                                                 .retry_first_ns = 5 * NS_PER_MS,
                                                 .cursor_ns = 100 * NS_PER_MS,
                                                 .watermark_ns = 5 * NS_PER_S,
                                                 .queue_bytes_max = 16U << 20,
                                                 .workers = RUN_WORKERS,
                                                 .tries = 3,
                                                 .queue_events_max = sim_delivery.queue_events,
                                                 .node = (uint16_t)node->id},
                                     .map_stamp = sim_delivery.checkpoints || (self->starts + node->id) % 4 != 0,
                                     .slots = &self->slot};
    self->slot = (struct lambda__slot){.delivery = &self->engine, .name = RUN_LAMBDA, .has_peers = sim_delivery.placed};
    self->slot.current = version_create(self);
    for (uint32_t group = 1; group <= SIM_GROUPS_MAX; group++)
        self->feeds[group] = (struct sim_feed){.node = node, .group = group, .leads = self->feeds[group].leads};
    self->user.id = 100 + node->id;
    self->user.wake_at = 0;
    sim.user = &self->user;
    if (sluice_open(&options, &self->user.client) != SLUICE_OK)
        sim_fail("no memory");
    sim.user = NULL;
    sim_user_turn(&self->user);
}

/* The process ends: nothing of it is left but the requests that are on their way. The engine winds up with a closed
 * client, which also checks that it always can. */
void sim_lambda_stop(struct sim_node *node)
{
    struct sim_lambda *self = node->lambda;
    if (self == NULL || self->slot.current == NULL)
        return;
    for (uint32_t group = 1; group <= SIM_GROUPS_MAX; group++)
        feed_stop(&self->feeds[group]);
    struct sluice_client *client = self->user.client;
    self->user.client = NULL;
    sim.user = &self->user;
    sluice_close(client);
    sim.user = NULL;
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
    version_unref(self->slot.current);
    self->slot.current = NULL;
    delivery_deinit(&self->engine);
}
