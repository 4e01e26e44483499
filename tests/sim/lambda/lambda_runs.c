/* The simulator's handler: each run has a random ID, and writes one to three effects to random shards. Every value
 * names its run, so the end of a simulation shows whether two runs of an event were mixed. With state or a total, it
 * counts its runs. */
#include "tests/sim/lambda/lambdas.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/lambda/commit/commit__.h"
#include "protocol/lambda/batches.h"

#define READ_MS 1000U

size_t sim_run_output(uint32_t stream, char out[16])
{
    return (size_t)snprintf(out, 16, "out%u", stream);
}

size_t sim_run_extra_key(uint32_t number, char out[16])
{
    return (size_t)snprintf(out, 16, "outx%u", number);
}

static uint32_t key_of(const char *key)
{
    return sim_key_number(key, strlen(key));
}

/* --- Reading state --- */

/* Each second, another node is the slow one. */
static void compute(struct sim_worker *worker)
{
    const bool slow = sim.now / NS_PER_S % sim.node_count + 1 == worker->node->id;
    uint64_t took_ns = 1 + random_below(&sim.random, 200 * NS_PER_US);
    if (sim_delivery.placed)
        took_ns = (slow ? 8 : 1) * (2 * NS_PER_MS + 10 * took_ns);
    if (sim_delivery.reorders && one_in(4)) /* it outlasts the commits of other keys */
        took_ns += random_below(&sim.random, 50 * NS_PER_MS);
    if (sim_delivery.fails && random_below(&sim.random, 200) == 0)
        took_ns = random_below(&sim.random, 1200 * NS_PER_MS);
    worker->ends_ns = sim.now + took_ns;
    sim_lambda_poke(worker->node, took_ns + 1);
}

static void writer_finished(void *arg, const struct sluice_answer *answer)
{
    struct sim_worker *worker = arg;
    worker->unread = answer->status != SLUICE_OK;
    compute(worker);
}

static void state_read(void *arg, const struct sluice_answer *answer)
{
    struct sim_worker *worker = arg;
    struct sluice_client *client = worker->node->lambda->user.client;
    if (answer->status != SLUICE_OK || client == NULL) {
        worker->unread = answer->status != SLUICE_NOT_FOUND;
        compute(worker);
        return;
    }
    const struct sluice_object *state = answer->objects;
    worker->result.counter_version = state->version;
    worker->writer = (struct run_writer){.shard = state->shard, .revision = state->revision};
    sluice__run_finish(client, &(struct sluice_call){.timeout_ms = READ_MS, .after_ns = state->time_ns},
                       &worker->writer, writer_finished, worker);
}

/* Each commit adds one version and counts one. */
static bool read_known(struct sim_worker *worker, struct slice key)
{
    struct lambda__state_value known;
    char text[24] = "";
    if (worker->run.reloads_state || !lambda__name_read(worker->run.event, key, &known))
        return false;
    memcpy(text, known.value.data, known.value.size < sizeof(text) ? known.value.size : sizeof(text) - 1);
    if (strtoull(text, NULL, 10) != known.version && sim.faults.corrupt == 0)
        sim_fail("a run is given the count %s as version %llu of its state", text, (unsigned long long)known.version);
    worker->result.counter_version = known.version;
    return true;
}

/* A total is read from the line's results, or else from the store. */
static bool read_ahead(struct sim_worker *worker, const char *key)
{
    const struct lambda__outbox *outbox = NULL;
    const struct lambda__effect *write = lambda__write_ahead(worker->run.event, key, &outbox);
    if (write == NULL)
        return false;
    worker->unread = !write->was_read;
    worker->result.counter_version = write->read_version + 1;
    return true;
}

void sim_run_begin(struct sim_worker *worker)
{
    struct sim_run *result = &worker->result;
    struct sim_user *user = &worker->node->lambda->user;
    if (sim_delivery.state == SIM_NO_STATE || worker->run.job == LAMBDA__JOB_PARK) {
        compute(worker);
        return;
    }
    const uint32_t name = sim_delivery.state == SIM_STATE_BY_KEY ? key_of(worker->run.event->text) : 0;
    const size_t size = (size_t)snprintf(result->state_key, sizeof(result->state_key), "outcount%u", name);
    if (sim_delivery.total ? read_ahead(worker, result->state_key)
                           : read_known(worker, (struct slice){result->state_key, size})) {
        compute(worker);
        return;
    }
    const struct sluice_get get = {.call.timeout_ms = READ_MS, .key = result->state_key, .key_size = size};
    worker->ends_ns = UINT64_MAX;
    sim.user = user;
    sluice_get(user->client, &get, state_read, worker);
    sim.user = NULL;
}

/* --- Results --- */

static void add_effect(struct sim_run *run, const char *key, const uint64_t fields[RUN_FIELDS])
{
    struct sim_effect *effect = &run->effects[run->count++];
    size_t size = 0;
    (void)snprintf(effect->key, sizeof(effect->key), "%s", key);
    for (int i = 0; i < RUN_FIELDS; i++)
        size += (size_t)snprintf(effect->value + size, sizeof(effect->value) - size, i == 0 ? "%llu." : "%llu ",
                                 (unsigned long long)fields[i]);
}

/* An event of a batch has the output as its one effect. Only the first names the batch's count. */
static void add_event(struct sim_run *run, uint32_t stream, uint64_t number, const char *event_key, uint32_t count)
{
    const uint64_t output = random_below(&sim.random, count), revision = run_event_revision(number);
    uint64_t id = sim_delivery.deterministic ? 0 : run->parks ? RUN_PARKED : random_below(&sim.random, INT32_MAX);
    if (sim_delivery.may_refuse && !run->parks && !sim_stream_backfills(stream) && id % 4 < 2) {
        run->refusal = id % 4 == 0 ? SIM_FIRST_REFUSED : SIM_LAST_REFUSED;
        id |= RUN_REFUSED;
    }
    const uint64_t counter = run->count == 0 ? run->counter : 0;
    char key[16], own[16];
    const size_t own_size = sim_run_output(stream, own);
    const uint32_t first = sim_stream_backfills(stream) ? RUN_EXTRA_KEYS : 0;
    for (uint32_t i = 0; i < count; i++) {
        const size_t size = sim_run_extra_key(first + (uint32_t)random_below(&sim.random, RUN_EXTRA_KEYS), key);
        if (sim_delivery.one_shard && sim_group_of(key, size) != sim_group_of(own, own_size))
            for (uint32_t n = 0; n < RUN_EXTRA_KEYS; n++)
                if (sim_group_of(key, sim_run_extra_key(first + n, key)) == sim_group_of(own, own_size))
                    break;
        add_effect(run, i == output ? own : key,
                   (const uint64_t[]){revision, number - run_event(revision, 0), stream, id, i, count, counter,
                                      key_of(event_key)});
    }
}

static uint32_t stream_of(const struct lambda__run *run, uint32_t member)
{
    const struct lambda__event *part = run->event;
    while (part->next_part != NULL && part->item.feed->shard != run->batch->events[member]->object.shard)
        part = part->next_part;
    return (uint32_t)part->item.feed->tag;
}

/* A third of the handlers never name their writes' events, and a third forget to now and then. */
static void name_events(const struct lambda__run *run, struct sim_run *result)
{
    const uint64_t habit = lambda__mix(sim.seed) % 3;
    const bool names = habit == 0 || (habit == 1 && lambda__mix(sim.now) % 40 != 0);
    for (uint32_t i = 0; i < result->count; i++)
        result->effects[i].member = (uint16_t)(!names ? BATCH_WHOLE : run->batch != NULL ? i + 1 : 1);
}

static void draw_result(struct sim_worker *worker)
{
    const struct lambda__run *run = &worker->run;
    struct sim_run *result = &worker->result;
    const bool single = result->parks || sim_delivery.deterministic;
    result->counter = result->state_key[0] != '\0' ? result->counter_version + 1 : 0;
    for (uint32_t i = 0; run->batch != NULL && i < run->batch->count; i++)
        add_event(result, stream_of(run, i), run->batch->members[i].number, run->batch->events[i]->object.key, 1);
    if (run->batch == NULL)
        add_event(result, (uint32_t)run->feed->tag, lambda__event_number(run->event), run->event->text,
                  single ? 1 : 1 + (uint32_t)random_below(&sim.random, RUN_EFFECTS_MAX));
    if (sim_delivery.batch != 0 && !result->parks)
        name_events(run, result);
}

static struct lambda__effect *effect_of(struct lambda__outbox *outbox, const char *key, const char *value)
{
    struct lambda__effect *effect = lambda__arena_take(&outbox->arena, sizeof(*effect));
    ASSERT(effect != NULL);
    *effect = (struct lambda__effect){.key = lambda__arena_text(&outbox->arena, key, strlen(key)),
                                      .key_size = strlen(key),
                                      .content_type = "",
                                      .value = lambda__arena_text(&outbox->arena, value, strlen(value)),
                                      .value_size = strlen(value),
                                      .shard = sim_group_of(key, strlen(key))};
    if (sim_delivery.misled && random_below(&sim.random, 10) == 0)
        effect->shard = (uint32_t)random_below(&sim.random, sim.group_count + 1);
    return effect;
}

/* The client refuses so long a content type. */
static void add_refused(struct lambda__outbox *out, const char *fields, bool first)
{
    struct lambda__effect *effect = effect_of(out, RUN_REFUSED_KEY, fields);
    char type[WIRE_CONTENT_TYPE_BYTES_MAX + 1];
    memset(type, 'x', sizeof(type));
    effect->content_type = lambda__arena_text(&out->arena, type, sizeof(type));
    effect->content_type_size = sizeof(type);
    if (first) {
        effect->next = out->first;
        out->first = effect;
    } else {
        out->last->next = effect;
        out->last = effect;
    }
}

/* Each attempt has its own luck, as if an admin kept changing the pool, and the nodes learnt of that at any time. */
void sim_run_end_refusal(struct run_request *request)
{
    if (request->kind == RUN_REQUEST_WRITE && request->write.content_type_size > WIRE_CONTENT_TYPE_BYTES_MAX &&
        one_in(3))
        request->write.content_type_size = 0;
}

void sim_run_outbox(const struct sim_run *run, struct lambda__outbox *out)
{
    char counter[24];
    out->kind = run->parks ? LAMBDA__PARKS : LAMBDA__RAN_HERE;
    for (uint32_t i = 0; i < run->count; i++) {
        struct lambda__effect *effect = effect_of(out, run->effects[i].key, run->effects[i].value);
        effect->member = run->effects[i].member;
        effect->purpose = run->parks ? LAMBDA__PARK : LAMBDA__EFFECT;
        *(out->last != NULL ? &out->last->next : &out->first) = effect;
        out->last = effect;
    }
    if (run->refusal != SIM_NO_REFUSAL)
        add_refused(out, run->effects[0].value, run->refusal == SIM_FIRST_REFUSED);
    if (run->state_key[0] == '\0')
        return;
    (void)snprintf(counter, sizeof(counter), "%llu", (unsigned long long)run->counter);
    out->states = effect_of(out, run->state_key, counter);
    out->states->stored = out->states->key;
    out->states->read_version = run->counter_version;
    out->states->changed = true;
    out->state_count = 1;
    if (!sim_delivery.total)
        return;
    struct lambda__effect *total = effect_of(out, run->state_key, counter);
    char name[sizeof(TOTAL_STOPS) + sizeof(run->state_key)];
    total->was_read = true;
    total->read_version = run->counter_version;
    total->next = out->first;
    out->first = total;
    out->states->key = lambda__arena_text(&out->arena, &(char){LAMBDA__STATE_DIRECT}, 1);
    out->states->stored =
        lambda__arena_text(&out->arena, name, (size_t)snprintf(name, sizeof(name), TOTAL_STOPS "/%s", run->state_key));
}

void sim_run_end(struct sim_worker *worker, struct lambda__outbox *outbox)
{
    struct lambda__run *run = &worker->run;
    const bool poisoned = lambda__mix(sim.seed ^ lambda__event_number(run->event)) % 20 == 0;
    worker->result.parks = run->job == LAMBDA__JOB_PARK;
    run->called = true;
    run->outbox = outbox;
    run->error = "the handler has failed";
    run->status = SLUICE_UNAVAILABLE;
    if (!worker->node->up)
        run->outcome = OUTCOME_DISCARD;
    else if (worker->unread)
        run->outcome = OUTCOME_BEHIND;
    else if (sim_delivery.fails && !worker->result.parks && (poisoned || random_below(&sim.random, 10) == 0))
        run->outcome = OUTCOME_FAILED;
    else
        run->outcome = OUTCOME_DONE;
    if (run->outcome != OUTCOME_DONE)
        return;
    draw_result(worker);
    sim_run_outbox(&worker->result, outbox);
}
