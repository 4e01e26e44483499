/* Lambdas as the node runs them, without threads: the real feeds, commits, cursors and identities of effects. Whoever
 * leads a shard runs its events (lambda_runs.c), one after the other or several at a time, and the cursor moves behind
 * what was handled. After any number of failovers each event must have had its effects once, in the order of revisions
 * where there is one; where retention drops versions, each that is still there. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "client/lambda/runs.h"
#include "protocol/lambda/checkpoint.h"
#include "tests/sim/dispatch.h"
#include "tests/sim/lambdas.h"

#define NAME         "counter"
#define QUEUE_MAX    8u
#define CURSOR_NS    (100 * NS_PER_MS)
#define WATERMARK_NS (5 * NS_PER_S)

struct item {
    uint64_t revision;
    uint32_t operation;
    uint32_t key;       /* its number */
    uint64_t batch_end; /* the last event of the batch that it runs or finishes; 0: none */
    bool inherited;
    bool ran;     /* on the node that sim_dispatch chose */
    bool writing; /* a request for it is on its way */
    struct sim_run run;
};

/* One shard's feed on the node that leads it. */
struct sim_feed {
    struct sim_node *node;
    uint32_t group;
    uint64_t generation;       /* of the lead; answers to older ones' requests say nothing */
    uint64_t fence, inherited; /* as lambda_feed_generation and lambda_feed_inherits are told */
    struct host_feed *source;
    struct item queue[QUEUE_MAX];
    uint32_t count;
    bool refused, moving, wanted;
    uint64_t fresh, covered; /* as in struct run_commit; `covered` once that batch is finished */
    uint64_t passed, handled, durable, durable_since, aged;
};

struct sim_lambda {
    struct sim_user user; /* the node's inner client */
    struct sim_feed feeds[SIM_GROUPS_MAX + 1];
    uint64_t without_ledger[SIM_GROUPS_MAX + 1]; /* the highest revision whose effects it has sent without one */
};

/* What a request was for: the process, or its lead, may be another one when the answer comes. */
struct flight {
    struct sim_feed *feed;
    uint64_t generation, revision;
    uint32_t operation;
    struct sim_run run;
    struct lambda_write writes[RUN_EFFECTS_MAX];
    struct run_commit commit;
    struct run_state state;
    char counter[24];
};

static void pump(struct sim_feed *feed);

/* Which keys' events are handled. */
static bool handled_key(const char *key, size_t size)
{
    return sim_key_number(key, size) < RUN_HANDLED_KEYS;
}

static const struct pattern *pattern(void *arg, size_t number)
{
    static struct pattern *handled;
    char error[256];
    (void)arg;
    if (handled == NULL &&
        pattern_compile(WIRE_PATTERN_REGEX, "key/?[01]", 9, &handled, error, sizeof(error)) != SLUICE_OK)
        sim_fail("%s", error);
    return number == 0 ? handled : NULL;
}

static bool offer(void *arg, const struct version *version, const struct run_origin *origin)
{
    struct sim_feed *feed = arg;
    (void)origin;
    if (feed->count == QUEUE_MAX) {
        feed->refused = true;
        return false;
    }
    feed->queue[feed->count++] = (struct item){.revision = version->revision,
                                               .operation = version->operation,
                                               .key = (uint32_t)sim_key_number(version->key, version->key_size),
                                               .inherited = version->time <= feed->inherited};
    feed->wanted = true;
    return true;
}

static void passed(void *arg, uint64_t revision)
{
    struct sim_feed *feed = arg;
    feed->passed = revision;
}

/* ---- Effects and cursors ---- */

static void retry(struct sim_event *event)
{
    const struct flight *flight = (const void *)event->data;
    if (flight->feed->source != NULL && flight->feed->generation == flight->generation)
        pump(flight->feed);
    sim_free_event(event);
}

static struct flight *flight_of(struct sim_feed *feed, uint64_t revision, uint32_t operation)
{
    struct flight *flight = malloc(sizeof(*flight));
    ASSERT(flight != NULL);
    *flight =
        (struct flight){.feed = feed, .generation = feed->generation, .revision = revision, .operation = operation};
    return flight;
}

static void again_later(struct sim_feed *feed, uint64_t delay)
{
    sim_after(delay, retry, NULL)->data = (void *)flight_of(feed, 0, 0);
}

/* The cursor then lags, and checkpoints prune the ledgers. A new feed runs their events again, as after a race. */
static bool has_checkpoints(const struct sim_feed *feed)
{
    return feed->fence != 0 && !sim_runs_batches() && (sim.seed + feed->group) % 2 == 0;
}

static uint32_t hash_of(uint32_t key)
{
    return (key + 1) << 20;
}

/* Feeds with and without ledgers follow each other, as around an upgrade. */
static bool has_ledgers(const struct sim_feed *feed)
{
    return has_checkpoints(feed) || (feed->generation + feed->group) % 4 != 0;
}

static struct run_feed feed_of(const struct sim_feed *feed, uint64_t settled)
{
    return (struct run_feed){.name = NAME,
                             .shard = feed->group,
                             .id = sim_run_feed(feed->group),
                             .generation = feed->fence,
                             .settled = settled,
                             .map_stamp = feed->fence != 0 && has_ledgers(feed)};
}

/* The event that the answer is for; NULL: the feed has stopped. */
static struct item *landed(const struct flight *flight)
{
    struct sim_feed *feed = flight->feed;
    struct item *item = feed->queue;
    if (feed->source == NULL || feed->generation != flight->generation)
        return NULL;
    while (item->revision != flight->revision || item->operation != flight->operation)
        item++;
    ASSERT(item < feed->queue + feed->count);
    item->writing = false;
    return item;
}

static void handled(struct sim_feed *feed, struct item *item)
{
    uint64_t revision = item->revision;
    feed->handled = revision > feed->handled ? revision : feed->handled;
    memmove(item, item + 1, (size_t)(feed->queue + --feed->count - item) * sizeof(*item));
    sim.totals.effects++;
    sim.totals.effects_again += !sim.disorder && revision <= sim.handled[feed->group];
    if (feed->handled > sim.handled[feed->group])
        sim.handled[feed->group] = feed->handled;
    if (feed->refused) {
        feed->refused = false;
        host_feed_kick(feed->source);
    }
}

static void go_on(struct flight *flight, struct item *item, bool at_once)
{
    struct sim_feed *feed = flight->feed;
    free(flight->commit.outbox);
    free(flight);
    if (item == NULL)
        return;
    if (item->run.committed && item->run.sent == item->run.count) {
        feed->covered = item->batch_end > feed->covered ? item->batch_end : feed->covered;
        handled(feed, item);
    }
    again_later(feed, 1 + random_below(&sim.random, at_once ? 100 * NS_PER_US : 50 * NS_PER_MS));
}

void sim_lambda_ran(const struct sim_ticket *ticket, bool succeeded)
{
    struct item *item = landed(&(struct flight){.feed = ticket->feed,
                                                .generation = ticket->generation,
                                                .revision = ticket->revision,
                                                .operation = ticket->operation});
    if (item == NULL)
        return;
    item->ran = succeeded;
    again_later(ticket->feed, 1);
}

static void counter_read(void *arg, const struct sluice_answer *answer)
{
    struct flight *flight = arg;
    struct item *item = landed(flight);
    bool known = answer->status == SLUICE_OK || answer->status == SLUICE_NOT_FOUND;
    if (item != NULL && known) {
        /* Each commit adds one version and counts one. */
        item->run.counter_version = answer->status == SLUICE_OK ? answer->objects[0].version : 0;
        item->run.counter = item->run.counter_version + 1;
        sim_run_draw(&item->run, flight->feed->group, item->revision, item->operation);
    }
    go_on(flight, item, known);
}

static void committed(void *arg, const struct sluice_answer *answer)
{
    struct flight *flight = arg;
    const struct run_commit *commit = &flight->commit;
    struct item *item = landed(flight);
    if (item != NULL && answer->status == SLUICE_CONFLICT) {
        item->run.drawn = item->ran = false;
        sim.totals.conflicts++;
    } else if (item != NULL && answer->status == SLUICE_OK) {
        item->run.committed = true;
        item->run.sent = commit->first_sent && commit->first_status == SLUICE_OK;
        item->batch_end = commit->preceded ? commit->covered : item->batch_end;
        flight->feed->fresh = commit->fresh != 0 ? commit->fresh : flight->feed->fresh;
        if (commit->preceded)
            sim_run_adopt(&item->run, commit->outbox, commit->outbox_size);
        sim.totals.outboxes += commit->outbox != NULL;
    }
    go_on(flight, item, answer->status == SLUICE_OK);
}

static void written(void *arg, const struct sluice_answer *answer)
{
    struct item *item = landed(arg);
    if (item != NULL && answer->status == SLUICE_OK)
        item->run.sent++;
    go_on(arg, item, answer->status == SLUICE_OK);
}

static void moved(void *arg, const struct sluice_answer *answer)
{
    struct flight *flight = arg;
    struct sim_feed *feed = flight->feed;
    if (feed->source != NULL && feed->generation == flight->generation) {
        feed->moving = false;
        if (answer->status == SLUICE_OK && flight->revision > feed->durable) {
            feed->durable = flight->revision;
            sim.totals.cursors++;
        }
        again_later(feed, CURSOR_NS);
    }
    free(flight);
}

static bool is_inherited(const struct sim_feed *feed, const struct item *item)
{
    return item->inherited && (feed->fresh == 0 || run_event(item->revision, item->operation) < feed->fresh);
}

static void draw_batch(struct sim_feed *feed)
{
    uint64_t size = 1 + random_below(&sim.random, RUN_EFFECTS_MAX);
    for (const struct item *item = feed->queue; item < feed->queue + feed->count && size-- > 0; item++) {
        sim_run_join(&feed->queue->run, feed->group, item->revision, item->operation);
        feed->queue->batch_end = run_event(item->revision, item->operation);
    }
}

static void describe(struct flight *flight, const struct item *item)
{
    const struct sim_feed *feed = flight->feed;
    struct run_commit *commit = &flight->commit;
    flight->run = item->run;
    /* A watermark lets the target forget effects: only of a cursor that is older than any effect on its way. */
    *commit = (struct run_commit){.feed = feed_of(feed, feed->durable),
                                  .event = item->batch_end != 0 ? item->batch_end
                                                                : run_event(item->revision, item->operation),
                                  .covers = item->batch_end != 0,
                                  .watermark = feed->aged == 0 ? 0 : run_sequence(run_event(feed->aged + 1, 0), 0),
                                  .inherited = is_inherited(feed, item),
                                  .deterministic = sim_runs_deterministic(),
                                  .states = &flight->state,
                                  .state_count = sim_runs_count(),
                                  .writes = flight->writes,
                                  .write_count = item->run.count};
    if (has_checkpoints(feed))
        commit->feed.map_stamp |= (uint64_t)run_key_tag(hash_of(item->key)) << RUN_TAG_SHIFT;
    commit->oldest = item == feed->queue;
    uint64_t *without_ledger = &feed->node->lambda->without_ledger[feed->group];
    if (commit->feed.map_stamp == 0 && run_event_revision(commit->event) > *without_ledger)
        *without_ledger = run_event_revision(commit->event);
    if (commit->feed.map_stamp != 0 && feed->durable != 0)
        commit->watermark = run_sequence(run_event(feed->durable + 1, 0), 0);
    flight->state = (struct run_state){.key = RUN_COUNTER_KEY,
                                       .key_size = strlen(RUN_COUNTER_KEY),
                                       .version = item->run.counter_version,
                                       .changed = true,
                                       .content_type = "",
                                       .value = flight->counter,
                                       .value_size = (size_t)snprintf(flight->counter, sizeof(flight->counter), "%llu",
                                                                      (unsigned long long)item->run.counter)};
    for (uint32_t i = 0; i < item->run.count; i++) {
        const struct sim_effect *effect = &flight->run.effects[i];
        flight->writes[i] = (struct lambda_write){.client = commit->feed.id,
                                                  .sequence = run_sequence(commit->event, effect->index),
                                                  .watermark = commit->watermark,
                                                  .map_stamp = commit->feed.map_stamp,
                                                  .generation = commit->feed.generation,
                                                  .oldest = commit->oldest,
                                                  .key = effect->key,
                                                  .key_size = strlen(effect->key),
                                                  .content_type = "",
                                                  .value = effect->value,
                                                  .value_size = strlen(effect->value)};
    }
}

static void take_step(struct sim_feed *feed, struct item *item, struct sluice_client *client)
{
    const struct sluice_call call = {.timeout_ms = 1000};
    const struct sluice_get counter = {.call = call, .key = RUN_COUNTER_KEY, .key_size = strlen(RUN_COUNTER_KEY)};
    item->writing = true;
    if (sim_dispatches && !item->ran) {
        sim_dispatch(feed->node, feed->group,
                     &(struct sim_ticket){feed, feed->generation, item->revision, item->operation});
        return;
    }
    struct flight *flight = flight_of(feed, item->revision, item->operation);
    if (!item->run.drawn && sim_runs_count()) {
        sluice_get(client, &counter, counter_read, flight);
        return;
    }
    if (!item->run.drawn && sim_runs_batches() && !is_inherited(feed, item))
        draw_batch(feed);
    else if (!item->run.drawn)
        sim_run_draw(&item->run, feed->group, item->revision, item->operation);
    describe(flight, item);
    if (item->run.committed)
        sluice__run_write(client, &call, &flight->writes[item->run.sent], written, flight);
    else
        sluice__run_commit(client, &call, &flight->commit, committed, flight);
}

static void move_cursor(struct sim_feed *feed, struct sluice_client *client)
{
    uint64_t cursor = feed->count > 0 ? feed->queue[0].revision - 1 : feed->passed;
    if (sim.now - feed->durable_since > WATERMARK_NS) {
        feed->aged = feed->durable;
        feed->durable_since = sim.now;
    }
    if (feed->moving || feed->handled <= feed->durable || cursor <= feed->durable)
        return;
    feed->moving = true;
    struct run_lag lags[RUN_HANDLED_KEYS];
    const struct run_progress progress = {.checkpoint = feed->passed, .lags = lags, .lag_count = RUN_HANDLED_KEYS};
    for (uint32_t key = 0; key < RUN_HANDLED_KEYS; key++)
        lags[key] = (struct run_lag){hash_of(key), feed->passed + 1};
    for (uint32_t i = feed->count; i-- > 0;)
        lags[feed->queue[i].key].revision = feed->queue[i].revision;
    if (has_checkpoints(feed) && random_below(&sim.random, 8) != 0)
        cursor = feed->durable;
    struct run_feed moving = feed_of(feed, cursor);
    moving.progress = has_checkpoints(feed) ? &progress : NULL;
    sluice__run_cursor(client, &moving, moved, flight_of(feed, cursor, 0));
}

static void pump(struct sim_feed *feed)
{
    struct sim_user *user = &feed->node->lambda->user;
    if (!feed->node->up || feed->source == NULL || user->client == NULL)
        return;
    if (sim.now < feed->node->paused_until) {
        again_later(feed, feed->node->paused_until - sim.now + 1);
        return;
    }
    sim.user = user;
    while (feed->count > 0 && run_event(feed->queue->revision, feed->queue->operation) <= feed->covered)
        handled(feed, feed->queue);
    uint32_t next = sim.disorder && feed->count > 0 ? (uint32_t)random_below(&sim.random, feed->count) : 0;
    if (next < feed->count && !feed->queue[next].writing)
        take_step(feed, &feed->queue[next], user->client);
    move_cursor(feed, user->client);
    sim.user = NULL;
    sim_user_turn(user);
}

/* ---- Leading, and ceasing to ---- */

void sim_lambda_role(struct sim_node *node, uint32_t group, bool leading)
{
    if (!sim.lambdas)
        return;
    struct sim_feed *feed = &node->lambda->feeds[group];
    feed->generation++;
    if (feed->source != NULL)
        host_feed_stop(feed->source);
    feed->source = NULL;
    /* The host is in the midst of a step: a feed begins at the end of the round. */
    feed->wanted = leading;
}

void sim_lambda_round(struct sim_node *node)
{
    for (uint32_t group = 1; sim.lambdas && group <= sim.group_count; group++) {
        struct sim_feed *feed = &node->lambda->feeds[group];
        if (!feed->wanted)
            continue;
        feed->wanted = false;
        if (feed->source == NULL) {
            uint64_t cursor = host_cursor(node->host, group, NAME), time = 0;
            (void)versions_applied(host_group_versions(node->host, group), &time);
            *feed = (struct sim_feed){.node = node,
                                      .group = group,
                                      .generation = feed->generation,
                                      .fence = time,
                                      .inherited = host_time(node->host),
                                      .passed = cursor,
                                      .handled = cursor,
                                      .durable = cursor,
                                      .durable_since = sim.now};
            if (sim_runs_deterministic() && !has_ledgers(feed))
                feed->fence = 0;
            const struct host_feed_options options = {.group = group,
                                                      .epoch = 1,
                                                      .from = cursor + 1,
                                                      .pattern = pattern,
                                                      .offer = offer,
                                                      .passed = passed,
                                                      .arg = feed};
            if (host_feed_start(node->host, &options, &feed->source) != SLUICE_OK)
                sim_fail("node %u cannot feed group %u", node->id, group);
        }
        again_later(feed, 1);
    }
}

void sim_lambda_start(struct sim_node *node)
{
    const char *nodes[] = {"tcp:node:1", "tcp:node:2", "tcp:node:3", "tcp:node:4", "tcp:node:5"};
    const struct sluice_options options = {.size = sizeof(options), .nodes = nodes, .node_count = sim.node_count};
    if (!sim.lambdas)
        return;
    if (node->lambda == NULL)
        node->lambda = calloc(1, sizeof(*node->lambda));
    ASSERT(node->lambda != NULL);
    if (sim_dispatches)
        sim_dispatch_start(node);
    node->lambda->user.id = 100 + node->id;
    node->lambda->user.wake_at = 0;
    sim.user = &node->lambda->user;
    if (sluice_open(&options, &node->lambda->user.client) != SLUICE_OK)
        sim_fail("no memory");
    sim.user = NULL;
    sim_user_turn(&node->lambda->user);
}

/* The process ends: nothing of it is left but the requests that are on their way. */
void sim_lambda_stop(struct sim_node *node)
{
    if (node->lambda == NULL)
        return;
    for (uint32_t group = 1; group <= SIM_GROUPS_MAX; group++) {
        node->lambda->feeds[group].generation++;
        node->lambda->feeds[group].source = NULL;
        node->lambda->feeds[group].wanted = false;
    }
    struct sluice_client *client = node->lambda->user.client;
    node->lambda->user.client = NULL;
    sim.user = &node->lambda->user;
    sluice_close(client);
    sim.user = NULL;
}

/* ---- Checks ---- */

struct event {
    uint64_t revision;
    uint32_t operation;
};

struct outputs {
    struct event *items;
    size_t count, capacity;
    uint64_t last; /* version of the output */
};

static void add(struct outputs *outputs, struct event item)
{
    if (outputs->count == outputs->capacity) {
        outputs->capacity = outputs->capacity == 0 ? 256 : 2 * outputs->capacity;
        outputs->items = realloc(outputs->items, outputs->capacity * sizeof(*outputs->items));
        ASSERT(outputs->items != NULL);
    }
    outputs->items[outputs->count++] = item;
}

static bool collect(void *arg, const struct version *version)
{
    struct outputs *outputs = arg;
    char text[48] = "";
    struct event item = {0};
    if ((version->flags & VERSION_TOMBSTONE) != 0)
        return true;
    /* A hold may have kept one that others followed: what lies between is not known any more. */
    if (version->version != outputs->last + 1)
        outputs->count = 0;
    outputs->last = version->version;
    memcpy(text, version->value, version->value_size < sizeof(text) - 1 ? version->value_size : sizeof(text) - 1);
    unsigned long long revision = 0;
    if (sscanf(text, "%llu.%u", &revision, &item.operation) != 2)
        sim_fail("a lambda's output is not what it wrote: %s", text);
    item.revision = revision;
    add(outputs, item);
    return true;
}

static bool collect_event(void *arg, const struct version *version)
{
    add(arg, (struct event){.revision = version->revision, .operation = version->operation});
    return true;
}

static int by_revision(const void *a, const void *b)
{
    const struct event *left = a, *right = b;
    if (left->revision != right->revision)
        return left->revision < right->revision ? -1 : 1;
    return left->operation < right->operation ? -1 : left->operation > right->operation;
}

/* Only ledgers refuse a former leader's effect of an event that retention dropped before its successor saw it. */
static bool may_be_late(uint32_t group, const struct outputs *events, const struct event *output)
{
    if (events->count > 0 && bsearch(output, events->items, events->count, sizeof(*output), by_revision) != NULL)
        return false;
    for (uint32_t id = 1; id <= sim.node_count; id++)
        if (sim.nodes[id].lambda != NULL && output->revision <= sim.nodes[id].lambda->without_ledger[group])
            return true;
    return false;
}

/* Moves such effects to their place, where a repeated one is still found. */
static void place_late(uint32_t group, const struct outputs *events, struct outputs *outputs)
{
    for (size_t i = 1; i < outputs->count; i++) {
        const struct event late = outputs->items[i];
        size_t at = i;
        for (; at > 0 && by_revision(&outputs->items[at - 1], &late) > 0 && may_be_late(group, events, &late); at--)
            outputs->items[at] = outputs->items[at - 1];
        outputs->items[at] = late;
    }
}

/* Versions are missing on both sides. What is left of the effects must rise, and pass no event that is still there
 * (`gaps`: but those whose turn may still come). */
static bool check_kept(uint32_t group, const struct outputs *events, const struct outputs *outputs, bool gaps)
{
    size_t next = 0, passed = 0;
    while (next < events->count && outputs->count > 0 && by_revision(&events->items[next], &outputs->items[0]) < 0)
        next++;
    for (size_t i = 0; i < outputs->count; i++) {
        const struct event *output = &outputs->items[i];
        if (i > 0 && by_revision(&outputs->items[i - 1], output) >= 0)
            sim_fail("a lambda's effect of event %llu.%u in shard %u comes twice, or after a later one's",
                     (unsigned long long)output->revision, output->operation, group);
        for (; next < events->count && by_revision(&events->items[next], output) < 0; next++, passed++)
            if (!gaps)
                sim_fail("a lambda has passed event %llu.%u in shard %u, which is still there",
                         (unsigned long long)events->items[next].revision, events->items[next].operation, group);
        next += next < events->count && by_revision(&events->items[next], output) == 0;
    }
    return passed == 0 && next == events->count;
}

/* Each event once, and no other. */
static bool check_each(uint32_t group, const struct outputs *events, const struct outputs *outputs, bool gaps)
{
    size_t next = 0;
    for (size_t i = 0; i < outputs->count; i++, next++) {
        const struct event *output = &outputs->items[i], *event = &events->items[next];
        for (; gaps && next < events->count && by_revision(event, output) < 0; event++)
            next++;
        if (next >= events->count || by_revision(event, output) != 0)
            sim_fail("a lambda's effect %zu in shard %u is of event %llu.%u, not %llu.%u: not once each, in order", i,
                     group, (unsigned long long)output->revision, output->operation,
                     next < events->count ? (unsigned long long)event->revision : 0,
                     next < events->count ? event->operation : 0);
    }
    return outputs->count == events->count;
}

/* False: there are events whose effects are still to come. */
static bool check_group(uint32_t group, bool complete)
{
    struct outputs events = {0}, outputs = {0};
    char key[16];
    for (uint32_t number = 0; number < SIM_KEYS; number++) {
        size_t size = sim_key_name(number, key);
        if (sim_group_of(key, size) == group && handled_key(key, size))
            sim_run_history(key, size, collect_event, &events);
    }
    if (events.count > 0)
        qsort(events.items, events.count, sizeof(*events.items), by_revision);
    sim_run_history(key, sim_run_output(group, key), collect, &outputs);
    if (sim.disorder && outputs.count > 0)
        qsort(outputs.items, outputs.count, sizeof(*outputs.items), by_revision);
    if (sim.retains)
        place_late(group, &events, &outputs);
    bool gaps = sim.disorder && !complete;
    bool all = sim.retains ? check_kept(group, &events, &outputs, gaps) : check_each(group, &events, &outputs, gaps);
    if (!all && complete)
        sim_fail("liveness: a lambda handled %zu of %zu events of shard %u, long after the last fault", outputs.count,
                 events.count, group);
    free(events.items);
    free(outputs.items);
    return all;
}

bool sim_check_lambdas(bool complete)
{
    bool all = true;
    for (uint32_t group = 1; sim.lambdas && group <= sim.group_count; group++)
        all = check_group(group, complete) && all;
    return (!sim.lambdas || sim_check_runs(complete)) && all;
}
