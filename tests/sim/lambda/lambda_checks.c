/* After any number of failovers, each event must have had its effects once, in the order that the lambda asks for.
 * Where retention drops versions, that holds for each that is still there. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/versions/readings/backdated.h"
#include "protocol/lambda/parked.h"
#include "tests/sim/lambda/lambdas.h"

void sim_run_history(const char *key, size_t size, versions_visit visit, void *arg)
{
    uint32_t group = sim_group_of(key, size), node = (uint32_t)__builtin_ctzll(sim_wanted(group));
    const struct versions_span span = {.version_to = UINT64_MAX, .time_to = UINT64_MAX, .values = true};
    struct versions *versions = host_group_versions(sim.nodes[node].host, group);
    if (versions == NULL)
        sim_fail("liveness: node %u does not hold group %u, long after it was to", node, group);
    enum sluice_status status = versions_history(versions, (struct slice){key, size}, &span, visit, arg);
    if (status != SLUICE_OK && status != SLUICE_NOT_FOUND)
        sim_fail("the history of %s cannot be read: %s", key, sluice_status_text(status));
}

/* --- Events and their outputs --- */

struct event {
    uint64_t revision;
    uint32_t operation, key;
    uint64_t counter; /* of an output */
};

struct outputs {
    struct event *items;
    size_t count, capacity;
    uint64_t last;  /* version of the output */
    uint64_t to_ns; /* of the events that are collected */
};

static void add(struct outputs *outputs, struct event item)
{
    if (outputs->count == outputs->capacity) {
        outputs->capacity = outputs->capacity == 0 ? 256 : 2 * outputs->capacity;
        /* NOLINTNEXTLINE(bugprone-suspicious-realloc-usage): a failure ends the program */
        outputs->items = realloc(outputs->items, outputs->capacity * sizeof(*outputs->items));
        ASSERT(outputs->items != NULL);
    }
    outputs->items[outputs->count++] = item;
}

static void parse(const struct version *version, uint64_t fields[RUN_FIELDS])
{
    char text[sizeof(((struct sim_effect *)0)->value) + 1] = "", *at = text;
    memcpy(text, version->value, MIN(version->value_size, sizeof(text) - 2));
    for (int i = 0; i < RUN_FIELDS; i++, at += *at != '\0')
        fields[i] = strtoull(at, &at, 10);
    if (fields[RUN_REVISION] == 0 || fields[RUN_KEY] >= RUN_HANDLED_KEYS)
        sim_fail("a lambda's output is not what it wrote: %s", text);
}

static bool collect_output(void *arg, const struct version *version)
{
    struct outputs *outputs = arg;
    uint64_t fields[RUN_FIELDS];
    if ((version->flags & VERSION_TOMBSTONE) != 0)
        return true;
    /* A hold may have kept one that others followed: what lies between is not known any more. */
    if (version->version != outputs->last + 1)
        outputs->count = 0;
    outputs->last = version->version;
    if (version_is_restated(version)) /* the current value again, after a backfill's write to the history */
        return true;
    parse(version, fields);
    add(outputs, (struct event){fields[RUN_REVISION], (uint32_t)fields[RUN_OPERATION], (uint32_t)fields[RUN_KEY],
                                fields[RUN_COUNTER]});
    return true;
}

static bool collect_event(void *arg, const struct version *version)
{
    if (version->time <= ((struct outputs *)arg)->to_ns)
        add(arg, (struct event){.revision = version->revision,
                                .operation = version->operation,
                                .key = sim_key_number(version->key, version->key_size)});
    return true;
}

static int by_revision(const void *a, const void *b)
{
    const struct event *left = a, *right = b;
    if (left->revision != right->revision)
        return left->revision < right->revision ? -1 : 1;
    return left->operation < right->operation ? -1 : left->operation > right->operation;
}

/* Versions are missing on both sides. What is left of the effects must rise, and pass no event that is still there
 * (`gaps`: but those whose turn may still come). */
static bool check_kept(uint32_t stream, const struct outputs *events, const struct outputs *outputs, bool gaps)
{
    size_t next = 0, passed = 0;
    while (next < events->count && outputs->count > 0 && by_revision(&events->items[next], &outputs->items[0]) < 0)
        next++;
    for (size_t i = 0; i < outputs->count; i++) {
        const struct event *output = &outputs->items[i];
        if (i > 0 && by_revision(&outputs->items[i - 1], output) >= 0)
            sim_fail("a lambda's effect of event %llu.%u in stream %u comes twice, or after a later one's",
                     (unsigned long long)output->revision, output->operation, stream);
        for (; next < events->count && by_revision(&events->items[next], output) < 0; next++, passed++)
            if (!gaps)
                sim_fail("a lambda has passed event %llu.%u in stream %u, which is still there",
                         (unsigned long long)events->items[next].revision, events->items[next].operation, stream);
        next += next < events->count && by_revision(&events->items[next], output) == 0;
    }
    return passed == 0 && next == events->count;
}

/* Each event once, and no other. */
static bool check_each(uint32_t stream, const struct outputs *events, const struct outputs *outputs, bool gaps)
{
    size_t next = 0;
    for (size_t i = 0; i < outputs->count; i++, next++) {
        const struct event *output = &outputs->items[i], *event = &events->items[next];
        for (; gaps && next < events->count && by_revision(event, output) < 0; event++)
            next++;
        if (next >= events->count || by_revision(event, output) != 0)
            sim_fail("a lambda's effect %zu in stream %u is of event %llu.%u, not %llu.%u: not once each, in order", i,
                     stream, (unsigned long long)output->revision, output->operation,
                     next < events->count ? (unsigned long long)event->revision : 0,
                     next < events->count ? event->operation : 0);
    }
    return outputs->count == events->count;
}

/* The outputs of a key keep its order. So do those of runs that share a state, whatever their keys. */
static void check_order(uint32_t stream, const struct outputs *outputs)
{
    struct event last[RUN_HANDLED_KEYS] = {0};
    uint64_t counted[RUN_HANDLED_KEYS] = {0};
    for (const struct event *output = outputs->items; output < outputs->items + outputs->count; output++) {
        uint64_t *counter = &counted[sim_delivery.state == SIM_STATE_BY_KEY ? output->key : 0];
        if ((sim_delivery.order != LAMBDA__FREE && by_revision(&last[output->key], output) >= 0) ||
            (output->counter != 0 && output->counter <= *counter))
            sim_fail("a lambda's effect of event %llu.%u in stream %u comes twice, or after a later one's",
                     (unsigned long long)output->revision, output->operation, stream);
        last[output->key] = *output;
        *counter = MAX(*counter, output->counter);
    }
}

/* With the order "latest": has the last event of each key had its effects? */
static bool has_newest(const struct outputs *events, const struct outputs *outputs)
{
    const struct event *newest[RUN_HANDLED_KEYS] = {0};
    for (size_t i = 0; i < events->count; i++)
        newest[events->items[i].key] = &events->items[i];
    for (uint32_t key = 0; key < RUN_HANDLED_KEYS; key++)
        if (newest[key] != NULL && (outputs->count == 0 || bsearch(newest[key], outputs->items, outputs->count,
                                                                   sizeof(*outputs->items), by_revision) == NULL))
            return false;
    return true;
}

/* False: there are events whose effects are still to come. */
static bool check_stream(uint32_t stream, bool complete)
{
    const bool backfills = sim_stream_backfills(stream), skips = sim_delivery.latest && !backfills;
    struct outputs events = {.to_ns = backfills ? sim_delivery.backfill.to_ns : UINT64_MAX}, outputs = {0};
    char key[16];
    for (uint32_t number = 0; number < SIM_KEYS; number++) {
        size_t size = sim_key_name(number, key);
        if (sim_group_of(key, size) == sim_stream_group(stream) && number < RUN_HANDLED_KEYS)
            sim_run_history(key, size, collect_event, &events);
    }
    if (events.count > 0)
        qsort(events.items, events.count, sizeof(*events.items), by_revision);
    sim_run_history(key, sim_run_output(stream, key), collect_output, &outputs);
    const bool disorder = sim_delivery.order != LAMBDA__BY_SHARD;
    if (!sim.retains)
        check_order(stream, &outputs);
    if (disorder && outputs.count > 0)
        qsort(outputs.items, outputs.count, sizeof(*outputs.items), by_revision);
    bool gaps = (disorder && !complete) || skips;
    bool all = sim.retains ? check_kept(stream, &events, &outputs, gaps) : check_each(stream, &events, &outputs, gaps);
    if (skips)
        all = has_newest(&events, &outputs);
    if (!all && complete)
        sim_fail("liveness: a lambda handled %zu of %zu events of stream %u, long after the last fault", outputs.count,
                 events.count, stream);
    free(events.items);
    free(outputs.items);
    return all;
}

/* --- Runs and all of their effects --- */

struct seen {
    uint64_t field[RUN_FIELDS];
    uint32_t shard;    /* that has the effect, ... */
    uint64_t revision; /* ... at this revision */
};

static bool collect(void *arg, const struct version *version)
{
    struct seen seen = {.shard = sim_group_of(version->key, version->key_size), .revision = version->revision};
    if (version_is_restated(version))
        return true;
    parse(version, seen.field);
    ASSERT(bytes_append(arg, &seen, sizeof(seen)) == SLUICE_OK);
    return true;
}

static int compare(const struct seen *a, const struct seen *b, const int *fields, size_t count)
{
    for (size_t i = 0; i < count; i++)
        if (a->field[fields[i]] != b->field[fields[i]])
            return a->field[fields[i]] < b->field[fields[i]] ? -1 : 1;
    return 0;
}

static const int effect_order[] = {RUN_STREAM, RUN_REVISION, RUN_OPERATION, RUN_INDEX};

static int by_effect(const void *a, const void *b)
{
    return compare(a, b, effect_order, 4);
}

static int by_counter(const void *a, const void *b)
{
    return compare(a, b, (const int[]){RUN_COUNTER}, 1);
}

/* Each committed run has counted one more than the one before. */
static void check_counters(struct seen *runs, size_t count, bool whole)
{
    uint64_t last[RUN_HANDLED_KEYS] = {0};
    qsort(runs, count, sizeof(*runs), by_counter);
    for (size_t i = 0; i < count; i++) {
        const uint64_t counter = runs[i].field[RUN_COUNTER];
        uint64_t *before = &last[sim_delivery.state == SIM_STATE_BY_KEY ? runs[i].field[RUN_KEY] : 0];
        if (counter != 0 && (counter == *before || (whole && counter != *before + 1)))
            sim_fail("a lambda's state is not serializable: a run has counted %llu after %llu",
                     (unsigned long long)counter, (unsigned long long)*before);
        *before = counter;
    }
}

static void check_write_order(const struct seen *first, const struct seen *end)
{
    for (const struct seen *earlier = first; earlier < end; earlier++)
        for (const struct seen *later = earlier + 1; later < end; later++)
            if (earlier->shard == later->shard && earlier->revision > later->revision)
                sim_fail("the effects of a lambda's event %llu.%llu are out of order",
                         (unsigned long long)first->field[RUN_REVISION],
                         (unsigned long long)first->field[RUN_OPERATION]);
}

static bool count_version(void *arg, const struct version *version)
{
    (void)version;
    ++*(unsigned *)arg;
    return true;
}

struct accepted {
    const uint64_t *field;
    unsigned count;
};

static bool count_accepted(void *arg, const struct version *version)
{
    struct accepted *self = arg;
    uint64_t field[RUN_FIELDS];
    parse(version, field);
    self->count += memcmp(field, self->field, (RUN_ID + 1) * sizeof(*field)) == 0;
    return true;
}

/* A run's refused write has exactly one record, unless it was accepted after all. False: that is still to come. */
static bool check_refusal(const uint64_t field[RUN_FIELDS], bool complete)
{
    char key[128];
    unsigned records = 0;
    const int size = snprintf(key, sizeof(key), PARKED_PREFIX RUN_LAMBDA "/writes.%llx.%llu",
                              (unsigned long long)sim_run_feed((uint32_t)field[RUN_STREAM]),
                              (unsigned long long)run_event(field[RUN_REVISION], (uint32_t)field[RUN_OPERATION]));
    sim_run_history(key, (size_t)size, count_version, &records);
    struct accepted accepted = {.field = field};
    sim_run_history(RUN_REFUSED_KEY, strlen(RUN_REFUSED_KEY), count_accepted, &accepted);
    const unsigned total = records + accepted.count;
    if (total > 1 || (total == 0 && complete))
        sim_fail("the refused write of a lambda's event %llu.%llu in stream %llu has %u records and %u versions",
                 (unsigned long long)field[RUN_REVISION], (unsigned long long)field[RUN_OPERATION],
                 (unsigned long long)field[RUN_STREAM], records, accepted.count);
    return total == 1;
}

/* Each event shows the effects of one run only, each at most once; with `complete`, all of them. False: some are still
 * to come. */
static bool check_runs(bool complete)
{
    struct bytes all = {0};
    char key[16];
    for (uint32_t stream = 1; stream < RUN_STREAMS; stream++)
        if (sim_has_stream(stream))
            sim_run_history(key, sim_run_output(stream, key), collect, &all);
    for (uint32_t number = 0; number < 2 * RUN_EXTRA_KEYS; number++)
        sim_run_history(key, sim_run_extra_key(number, key), collect, &all);
    struct seen *seen = (struct seen *)(void *)all.data;
    size_t count = all.size / sizeof(*seen), runs = 0;
    bool whole = true;
    if (count == 0)
        return true;
    qsort(seen, count, sizeof(*seen), by_effect);
    for (size_t first = 0, end; first < count; first = end) {
        const uint64_t *field = seen[first].field;
        for (end = first + 1; end < count && compare(&seen[first], &seen[end], effect_order, 3) == 0; end++)
            if (seen[end].field[RUN_ID] != field[RUN_ID] ||
                seen[end].field[RUN_INDEX] == seen[end - 1].field[RUN_INDEX])
                sim_fail("a lambda's event %llu.%llu in stream %llu has an effect twice, or effects of two runs",
                         (unsigned long long)field[RUN_REVISION], (unsigned long long)field[RUN_OPERATION],
                         (unsigned long long)field[RUN_STREAM]);
        check_write_order(&seen[first], &seen[end]);
        whole = whole && (sim.retains || end - first == field[RUN_COUNT]);
        if (!whole && complete)
            sim_fail("a lambda's event %llu.%llu in stream %llu has only a part of its run's effects",
                     (unsigned long long)field[RUN_REVISION], (unsigned long long)field[RUN_OPERATION],
                     (unsigned long long)field[RUN_STREAM]);
        if ((field[RUN_ID] & RUN_REFUSED) != 0)
            whole = check_refusal(field, complete) && whole;
        seen[runs++] = seen[first];
    }
    check_counters(seen, runs, complete && !sim.retains);
    bytes_free(&all);
    return whole;
}

bool sim_check_lambdas(bool complete)
{
    bool all = true;
    for (uint32_t stream = 1; sim.lambdas && stream < RUN_STREAMS; stream++)
        all = (!sim_has_stream(stream) || check_stream(stream, complete)) && all;
    return (!sim.lambdas || check_runs(complete)) && all;
}
