/* A closed-loop load through libsluice.
 *
 * core_load KIND DEPTH SECONDS VALUE-BYTES[/KEYS] PREFIX ADDRESS…
 * DEPTH calls are kept in flight over KEYS (1,000) keys below PREFIX. KIND is put, get, stable (get at any replica),
 * at:FROM:TO (get at a random time between these, nanoseconds since 1970) or list:FROM:TO (a hundred keys with their
 * values at such a time). Prints one JSON object: calls a second, latency percentiles in microseconds, failures.
 *
 * KIND delivered: puts with ack_delivered.
 *
 * KIND rested: puts, one at a time; every two seconds of nothing are followed by 51 of them. Prints the median of the
 * first ones and that of the others. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "api/sluice.h"
#include "tests/bench/lib/percentile.h"

#define SAMPLES_MAX (8u << 20)
#define KEYS        1000u

enum kind { PUT, GET, STABLE, AT, LIST };

struct slot {
    uint64_t started_ns;
    uint64_t number;
};

static struct {
    struct sluice_client *client;
    struct sluice_value *value;
    const char *prefix;
    enum kind kind;
    bool rested, delivered;
    uint64_t from_ns, to_ns; /* AT, LIST */
    uint64_t random;
    uint32_t size, keys, depth, running;
    uint64_t ends_ns;
    double *samples; /* microseconds */
    size_t sample_count;
    uint64_t failed;
    char failure[256];
} load;

static uint64_t now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

static void done(void *arg, const struct sluice_answer *answer);

/* Times scatter over the whole span whatever the order of the calls: xorshift (Marsaglia, 2003). */
static uint64_t some_time(void)
{
    load.random ^= load.random << 13;
    load.random ^= load.random >> 7;
    load.random ^= load.random << 17;
    return load.from_ns + load.random % (load.to_ns - load.from_ns + 1);
}

static void list(struct slot *slot)
{
    char prefix[256];
    int size =
        snprintf(prefix, sizeof(prefix), "%s%04llu", load.prefix, (unsigned long long)(slot->number % load.keys / 100));
    const struct sluice_list request = {
        .prefix = prefix, .prefix_size = (size_t)size, .at_ns = some_time(), .values = true};
    sluice_list(load.client, &request, done, slot);
}

static void start(struct slot *slot)
{
    char key[256];
    int size = snprintf(key, sizeof(key), "%s%06llu", load.prefix, (unsigned long long)(slot->number % load.keys));
    slot->started_ns = now_ns();
    if (load.kind == LIST) {
        list(slot);
    } else if (load.kind == PUT) {
        const struct sluice_operation operation = {.kind = SLUICE_PUT,
                                                   .key = key,
                                                   .key_size = (size_t)size,
                                                   .content_type = "application/octet-stream",
                                                   .content_type_size = 24,
                                                   .value = load.value,
                                                   .data_size = load.size};
        const struct sluice_write request = {
            .operations = &operation, .operation_count = 1, .ack_delivered = load.delivered};
        sluice_write(load.client, &request, done, slot);
    } else {
        const struct sluice_get request = {.key = key,
                                           .key_size = (size_t)size,
                                           .stable = load.kind == STABLE,
                                           .at_ns = load.kind == AT ? some_time() : 0};
        sluice_get(load.client, &request, done, slot);
    }
}

static void done(void *arg, const struct sluice_answer *answer)
{
    struct slot *slot = arg;
    uint64_t now = now_ns();
    uint64_t taken = now - slot->started_ns;
    if (load.sample_count < SAMPLES_MAX)
        load.samples[load.sample_count++] = (double)taken / 1000;
    if (answer->status != SLUICE_OK && load.failed++ == 0)
        snprintf(load.failure, sizeof(load.failure), "%s: %s", sluice_status_code(answer->status), answer->detail);
    slot->number += load.depth;
    if (now < load.ends_ns)
        start(slot);
    else
        load.running--;
}

static bool read_kind(const char *text)
{
    static const char *const names[] = {"put", "get", "stable", "at:", "list:"};
    load.rested = strcmp(text, "rested") == 0;
    load.delivered = strcmp(text, "delivered") == 0;
    if (load.rested || load.delivered)
        return true; /* of kind put */
    for (int kind = PUT; kind <= LIST; kind++) {
        size_t size = strlen(names[kind]);
        load.kind = (enum kind)kind;
        if (kind < AT && strcmp(text, names[kind]) == 0)
            return true;
        char *rest;
        if (kind >= AT && strncmp(text, names[kind], size) == 0) {
            load.from_ns = strtoull(text + size, &rest, 10);
            load.to_ns = *rest == ':' ? strtoull(rest + 1, NULL, 10) : 0;
            return load.from_ns > 0 && load.to_ns >= load.from_ns;
        }
    }
    return false;
}

/* Microseconds. */
static double one(struct slot *slot)
{
    bool never = false;
    load.running = 1;
    start(slot);
    while (load.running > 0)
        (void)sluice_wait(load.client, &never, 10);
    return load.samples[--load.sample_count];
}

static void rested(struct slot *slot, double seconds)
{
    enum { ROUNDS_MAX = 1000, BUSY = 50 };
    static double first[ROUNDS_MAX], next[ROUNDS_MAX * BUSY];
    bool never = false;
    size_t rounds = 0;
    (void)one(slot);
    for (uint64_t ends = now_ns() + (uint64_t)(seconds * 1e9); rounds < ROUNDS_MAX && now_ns() < ends; rounds++) {
        for (uint64_t until = now_ns() + 2000000000u; now_ns() < until;)
            (void)sluice_wait(load.client, &never, 2000);
        first[rounds] = one(slot);
        for (size_t i = 0; i < BUSY; i++)
            next[rounds * BUSY + i] = one(slot);
    }
    printf("{\"first_us\":%.1f,\"next_us\":%.1f,\"rounds\":%zu,\"failed\":%llu}\n", median(first, rounds),
           median(next, rounds * BUSY), rounds, (unsigned long long)load.failed);
}

static void loaded(struct slot *slots, double seconds)
{
    bool never = false;
    uint64_t started = now_ns();
    load.ends_ns = started + (uint64_t)(seconds * 1e9);
    load.running = load.depth;
    for (uint32_t i = 0; i < load.depth; i++) {
        slots[i].number = i;
        start(&slots[i]);
    }
    while (load.running > 0)
        (void)sluice_wait(load.client, &never, 10);
    double taken = (double)(now_ns() - started) / 1e9;
    printf("{\"rate\":%.1f,\"p50_us\":%.1f,\"p90_us\":%.1f,\"p99_us\":%.1f,\"max_us\":%.1f,\"count\":%zu,\"failed\":%"
           "llu}\n",
           (double)load.sample_count / taken, percentile(load.samples, load.sample_count, 0.5),
           percentile(load.samples, load.sample_count, 0.9), percentile(load.samples, load.sample_count, 0.99),
           percentile(load.samples, load.sample_count, 1.0), load.sample_count, (unsigned long long)load.failed);
}

int main(int argc, char **argv)
{
    if (argc < 7 || !read_kind(argv[1])) {
        fprintf(
            stderr,
            "core_load put|delivered|get|stable|at:FROM:TO|list:FROM:TO|rested DEPTH SECONDS VALUE-BYTES[/KEYS] PREFIX "
            "ADDRESS…\n");
        return 64;
    }
    const struct sluice_options options = {
        .size = sizeof(options), .nodes = (const char *const *)&argv[6], .node_count = (size_t)(argc - 6)};
    load.random = now_ns() | 1;
    load.depth = (uint32_t)strtoul(argv[2], NULL, 10);
    char *rest;
    load.size = (uint32_t)strtoul(argv[4], &rest, 10);
    load.keys = *rest == '/' ? (uint32_t)strtoul(rest + 1, NULL, 10) : 0;
    load.keys = load.keys == 0 ? KEYS : load.keys;
    load.prefix = argv[5];
    load.value = sluice_value_create(load.size);
    load.samples = malloc(SAMPLES_MAX * sizeof(*load.samples));
    struct slot *slots = calloc(load.depth, sizeof(*slots));
    if (load.value == NULL || load.samples == NULL || slots == NULL ||
        sluice_open(&options, &load.client) != SLUICE_OK) {
        fprintf(stderr, "core_load: cannot start\n");
        return 1;
    }
    for (uint32_t i = 0; i < load.size; i++)
        sluice_value_data(load.value)[i] = (uint8_t)('a' + (i * 7 + i / 64) % 26);
    bool never = false;
    for (int i = 0; i < 500 && !sluice_ready(load.client); i++)
        (void)sluice_wait(load.client, &never, 10);
    if (load.rested)
        rested(slots, atof(argv[3]));
    else
        loaded(slots, atof(argv[3]));
    if (load.failed > 0)
        fprintf(stderr, "core_load: the first failure was %s\n", load.failure);
    sluice_close(load.client);
    sluice_value_unref(load.value);
    free(load.samples);
    free(slots);
    return load.failed == 0 ? 0 : 2;
}
