/* What the simulator's lambda does: each run has a random ID, and writes one to three effects to random shards. Every
 * value names its run, so the end of a simulation shows whether two runs of an event were mixed. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "protocol/lambda/outbox.h"
#include "tests/sim/lambdas.h"

#define EXTRA_KEYS 6u

size_t sim_run_output(uint32_t group, char out[16])
{
    return (size_t)snprintf(out, 16, "out%u", group);
}

static size_t extra_key(uint32_t number, char out[16])
{
    return (size_t)snprintf(out, 16, "outx%u", number);
}

void sim_run_draw(struct sim_run *run, uint32_t group, uint64_t revision, uint32_t operation)
{
    bool same = sim_runs_deterministic();
    uint64_t id = same ? 0 : random_below(&sim.random, UINT32_MAX);
    run->count = same ? 1 : 1 + (uint32_t)random_below(&sim.random, RUN_EFFECTS_MAX);
    uint64_t output = same ? 0 : random_below(&sim.random, run->count);
    for (uint32_t i = 0; i < run->count; i++) {
        struct sim_effect *effect = &run->effects[i];
        if (i == output)
            sim_run_output(group, effect->key);
        else
            extra_key((uint32_t)random_below(&sim.random, EXTRA_KEYS), effect->key);
        effect->index = i;
        snprintf(effect->value, sizeof(effect->value), "%llu.%u %u %llu %u %u %llu", (unsigned long long)revision,
                 operation, group, (unsigned long long)id, i, run->count, (unsigned long long)run->counter);
    }
    run->sent = 0;
    run->drawn = true;
}

void sim_run_join(struct sim_run *run, uint32_t group, uint64_t revision, uint32_t operation)
{
    struct sim_effect *effect = &run->effects[run->count];
    effect->index = run->count++;
    sim_run_output(group, effect->key);
    (void)snprintf(effect->value, sizeof(effect->value), "%llu.%u %u %llu 0 1 0", (unsigned long long)revision,
                   operation, group, (unsigned long long)random_below(&sim.random, UINT32_MAX));
    run->drawn = true;
}

void sim_run_adopt(struct sim_run *run, const void *outbox, size_t size)
{
    struct lambda_write write;
    size_t offset = 0;
    int more = 0;
    run->count = run->sent = 0;
    while (size > 0 && (more = outbox_next(outbox, size, &offset, &write)) == 1 && run->count < RUN_EFFECTS_MAX) {
        struct sim_effect *effect = &run->effects[run->count++];
        snprintf(effect->key, sizeof(effect->key), "%.*s", (int)write.key_size, write.key);
        snprintf(effect->value, sizeof(effect->value), "%.*s", (int)write.value_size, (const char *)write.value);
        effect->index = (uint32_t)(write.sequence - run_sequence(run_sequence_event(write.sequence), 0));
    }
    /* Replies have no checksum of their own. */
    if (more != 0 && sim.faults.corrupt == 0)
        sim_fail("a shard has returned a malformed outbox");
}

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

/* The fields of an effect's value, in order. */
enum { REVISION, OPERATION, GROUP, ID, INDEX, COUNT, COUNTER, FIELDS };
struct seen {
    uint64_t field[FIELDS];
};

static bool collect(void *arg, const struct version *version)
{
    char text[sizeof(((struct sim_effect *)0)->value) + 1] = "", *at = text;
    struct seen seen;
    memcpy(text, version->value, version->value_size < sizeof(text) - 2 ? version->value_size : sizeof(text) - 2);
    for (int i = 0; i < FIELDS; i++, at += *at != '\0')
        seen.field[i] = strtoull(at, &at, 10);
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

static const int effect_order[] = {GROUP, REVISION, OPERATION, INDEX};

static int by_effect(const void *a, const void *b)
{
    return compare(a, b, effect_order, 4);
}

static int by_counter(const void *a, const void *b)
{
    return compare(a, b, (const int[]){COUNTER}, 1);
}

/* Each committed run has counted one more than the one before. */
static void check_counter(struct seen *runs, size_t count, bool whole)
{
    qsort(runs, count, sizeof(*runs), by_counter);
    for (size_t i = 0; i < count; i++)
        if ((i > 0 && runs[i].field[COUNTER] == runs[i - 1].field[COUNTER]) ||
            (whole && runs[i].field[COUNTER] != i + 1))
            sim_fail("a lambda's state is not serializable: its run number %zu has counted %llu", i + 1,
                     (unsigned long long)runs[i].field[COUNTER]);
}

bool sim_check_runs(bool complete)
{
    struct bytes all = {0};
    char key[16];
    for (uint32_t group = 1; group <= sim.group_count; group++)
        sim_run_history(key, sim_run_output(group, key), collect, &all);
    for (uint32_t number = 0; number < EXTRA_KEYS; number++)
        sim_run_history(key, extra_key(number, key), collect, &all);
    struct seen *seen = (struct seen *)(void *)all.data;
    size_t count = all.size / sizeof(*seen), runs = 0;
    bool whole = true;
    if (count == 0)
        return true;
    qsort(seen, count, sizeof(*seen), by_effect);
    for (size_t first = 0, end; first < count; first = end) {
        const uint64_t *field = seen[first].field;
        for (end = first + 1; end < count && compare(&seen[first], &seen[end], effect_order, 3) == 0; end++)
            if (seen[end].field[ID] != field[ID] || seen[end].field[INDEX] == seen[end - 1].field[INDEX])
                sim_fail("a lambda's event %llu.%llu in shard %llu has an effect twice, or effects of two runs",
                         (unsigned long long)field[REVISION], (unsigned long long)field[OPERATION],
                         (unsigned long long)field[GROUP]);
        whole = whole && (sim.retains || end - first == field[COUNT]);
        if (!whole && complete)
            sim_fail("a lambda's event %llu.%llu in shard %llu has only a part of its run's effects",
                     (unsigned long long)field[REVISION], (unsigned long long)field[OPERATION],
                     (unsigned long long)field[GROUP]);
        seen[runs++] = seen[first];
    }
    if (sim_runs_count())
        check_counter(seen, runs, complete && !sim.retains);
    bytes_free(&all);
    return whole;
}
