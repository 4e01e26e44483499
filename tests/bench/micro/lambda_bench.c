/* From stable to a lambda's first instruction: how long after a node has handed an event over the callback runs, in the
 * node's process and in one of its own, and how long until its effect is on its way. Then how many events a second one
 * core gets through a lambda that counts them, in order per key.
 *
 * Usage: lambda_bench [events] [pause in microseconds between them]; everything sleeps in the pauses.
 *
 * lambda_bench cost: events for a lambda that does nothing, under callgrind, which counts what they cost from the offer
 * until they are done with; see tests/bench/budget. */
#include <jansson.h>
#include <openssl/sha.h>
#include <sched.h>
#include <semaphore.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>
#include <unistd.h>

#include "api/sluice_lambda.h"
#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/base/panic.h"
#include "core/lambda/delivery/feed__.h"
#include "core/lambda/services/wake__.h"
#include "tests/bench/lib/percentile.h"
#include "tests/unit/lambda/responder.h"

#if __has_include(<valgrind/callgrind.h>)
#include <valgrind/callgrind.h>
#else
#define CALLGRIND_START_INSTRUMENTATION
#define CALLGRIND_TOGGLE_COLLECT
#define CALLGRIND_ZERO_STATS
#define CALLGRIND_DUMP_STATS_AT(name) (void)(name)
#endif

#define KEYS 1000 /* that the events of the second part are of */

static uint8_t *file;
static size_t file_size;
static sem_t active, written, room;
static uint64_t began_ns; /* in the callback */

/* Time stands still while instructions are counted, or a busy machine would add the work of more timers. */
static _Atomic uint64_t frozen_ns;

uint64_t __real_clock_monotonic_ns(void);
uint64_t __wrap_clock_monotonic_ns(void);
int __real_sem_clockwait(sem_t *semaphore, clockid_t clock, const struct timespec *until);
int __wrap_sem_clockwait(sem_t *semaphore, clockid_t clock, const struct timespec *until);

uint64_t __wrap_clock_monotonic_ns(void)
{
    const uint64_t now = __real_clock_monotonic_ns(), frozen = frozen_ns; /* reading the clock still counts */
    return frozen != 0 ? frozen : now;
}

int __wrap_sem_clockwait(sem_t *semaphore, clockid_t clock, const struct timespec *until)
{
    return frozen_ns != 0 ? sem_wait(semaphore) : __real_sem_clockwait(semaphore, clock, until);
}

static uint64_t now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * NS_PER_S + (uint64_t)now.tv_nsec;
}

static struct responder responder;

static enum sluice_status serve(void *arg, struct run_request *request)
{
    (void)arg;
    if (request->kind == RUN_REQUEST_WRITE) {
        memcpy(&began_ns, request->write.value, sizeof(began_ns));
        sem_post(&written);
    }
    return SLUICE_OK;
}

static void env_send(void *arg, struct run_request *requests)
{
    (void)arg;
    if (responder.serve == NULL && !responder_start(&responder, serve, NULL))
        PANIC("no thread");
    responder_take(&responder, requests);
}

static enum sluice_status env_fetch(void *arg, const char *name, uint64_t version, struct lambda_object *out)
{
    (void)arg, (void)name;
    *out = (struct lambda_object){.value = file, .value_size = file_size, .version = version};
    return SLUICE_OK;
}

static void env_room(void *arg, uint64_t tag)
{
    (void)arg, (void)tag;
    sem_post(&room);
}

static void env_changed(void *arg)
{
    (void)arg;
    sem_post(&active);
}

static void read_file(const char *program, const char *name)
{
    char path[4096];
    const char *slash = strrchr(program, '/');
    snprintf(path, sizeof(path), "%.*s/../../unit/lambda/fixtures/%s.so", slash == NULL ? 1 : (int)(slash - program),
             slash == NULL ? "." : program, name);
    FILE *in = fopen(path, "re");
    free(file);
    file = malloc(LAMBDA_FILE_BYTES_MAX);
    if (in == NULL || file == NULL)
        PANIC("%s can't be read", path);
    file_size = fread(file, 1, LAMBDA_FILE_BYTES_MAX, in);
    fclose(in);
}

static void find(void *arg, struct lambda *lambda)
{
    *(struct lambda **)arg = lambda_ref(lambda);
}

static void say(const char *what, double *times, size_t count)
{
    printf("%-40s p50 %6.1f us   p90 %6.1f us   p99 %6.1f us\n", what, median(times, count) / 1e3,
           percentile(times, count, 0.9) / 1e3, percentile(times, count, 0.99) / 1e3);
}

struct bench {
    char directory[40];
    struct lambda_host *host;
    struct lambda *lambda;
    struct lambda_feed *feed;
};

/* A host with the lambda in `file`, which leads one shard. */
static void begin(struct bench *self, struct map_watch watch, const char *isolation, unsigned workers)
{
    struct map_lambda entry = {.name = (char[]){"bench"},
                               .version = 1,
                               .enabled = true,
                               .isolation = (char *)(uintptr_t)isolation,
                               .watches = &watch,
                               .watch_count = 1};
    const struct map map = {.lambdas = &entry, .lambda_count = 1};
    char error[256];
    uint8_t digest[SHA256_DIGEST_LENGTH];
    SHA256(file, file_size, digest);
    for (size_t i = 0; i < sizeof(digest); i++)
        snprintf(entry.sha256 + 2 * i, 3, "%02x", digest[i]);
    *self = (struct bench){.directory = "/tmp/sluice-lambda-bench.XXXXXX"};
    if (mkdtemp(self->directory) == NULL)
        PANIC("no directory in /tmp");
    const struct lambda_host_options options = {
        .env = {.send = env_send, .fetch = env_fetch, .room = env_room, .changed = env_changed},
        .directory = self->directory,
        .workers = workers,
        .allow_inprocess = true,
        .gathers = true};
    if (lambda_host_create(&options, &self->host, error, sizeof(error)) != SLUICE_OK)
        PANIC("%s", error);
    ASSERT(lambda_host_apply_map(self->host, &map) == SLUICE_OK);
    sem_wait(&active);
    lambda_host_each(self->host, find, &self->lambda);
    if (self->lambda == NULL)
        PANIC("%s", lambda_host_status(self->host, NULL));
    ASSERT(lambda_feed_start(self->host, self->lambda, 1, 1, 1, 0, &self->feed) == SLUICE_OK);
}

static void end(struct bench *self)
{
    lambda_feed_stop(self->feed);
    lambda_unref(self->lambda);
    lambda_host_destroy(self->host);
    rmdir(self->directory);
}

/* Not counted, since the number of polls depends on the machine's load. */
static void await_idle_worker(struct lambda_host *host)
{
    CALLGRIND_TOGGLE_COLLECT;
    do
        usleep(1000);
    while (atomic_load(&host->delivery.intake) != NULL || !atomic_load(&host->near.asleep));
    CALLGRIND_TOGGLE_COLLECT;
}

/* What the reactor does when it has offered what there was. */
static void rest(const struct bench *self, sem_t *until)
{
    uint64_t timeout_ns = UINT64_MAX;
    (void)lambda_host_rest(self->host, &timeout_ns);
    if (until != NULL)
        sem_wait(until);
    else
        await_idle_worker(self->host);
    lambda_host_rise(self->host);
}

static void measure_start(const char *isolation, size_t events, unsigned pause_us)
{
    char what[64];
    struct bench bench;
    begin(&bench, (struct map_watch){.kind = SLUICE_KEY, .pattern = (char[]){"in"}}, isolation, 0);
    double *first = calloc(events, sizeof(*first)), *effect = calloc(events, sizeof(*effect));
    ASSERT(first != NULL && effect != NULL);
    for (size_t i = 0; i < events; i++) {
        const struct version version = {.key = "in",
                                        .key_size = 2,
                                        .content_type = "",
                                        .value = "x",
                                        .value_size = 1,
                                        .version = i + 1,
                                        .revision = i + 1,
                                        .time = i + 1};
        usleep(pause_us);
        uint64_t start = now_ns();
        ASSERT(lambda_feed_offer(bench.feed, &version, &(struct run_origin){.time = version.time}));
        rest(&bench, &written);
        effect[i] = (double)(now_ns() - start);
        first[i] = (double)(began_ns - start);
    }
    snprintf(what, sizeof(what), "%s: to the first instruction", isolation);
    say(what, first, events);
    snprintf(what, sizeof(what), "%s: to its effect", isolation);
    say(what, effect, events);
    free(first);
    free(effect);
    end(&bench);
}

static int64_t counter(const struct bench *self, const char *name)
{
    char *text = lambda_host_status(self->host, "bench");
    json_t *status = json_loads(text, 0, NULL);
    int64_t value = json_integer_value(json_object_get(json_object_get(json_array_get(status, 0), "counters"), name));
    json_decref(status);
    free(text);
    return value;
}

static void keep_to_one_core(void)
{
    cpu_set_t one;
    CPU_ZERO(&one);
    CPU_SET((size_t)sched_getcpu(), &one);
    (void)sched_setaffinity(0, sizeof(one), &one);
}

/* The node's part (this thread) and the lambda's share one core. */
static void measure_rate(uint64_t events)
{
    struct bench bench;
    cpu_set_t all;
    ASSERT(sched_getaffinity(0, sizeof(all), &all) == 0);
    keep_to_one_core();
    begin(&bench, (struct map_watch){.kind = SLUICE_PREFIX, .pattern = (char[]){"in/"}}, "inprocess", 1);
    uint64_t start = now_ns();
    for (uint64_t i = 0; i < events; i++) {
        char key[32];
        const struct version version = {.key = key,
                                        .key_size = (unsigned)snprintf(key, sizeof(key), "in/%u", (unsigned)(i % KEYS)),
                                        .content_type = "",
                                        .value = "x",
                                        .value_size = 1,
                                        .version = i / KEYS + 1,
                                        .revision = i + 1,
                                        .time = i + 1};
        while (!lambda_feed_offer(bench.feed, &version, &(struct run_origin){.time = version.time}))
            rest(&bench, &room);
    }
    lambda_feed_passed(bench.feed, events);
    while (lambda_feed_settled(bench.feed) < events)
        usleep(1000);
    double seconds = (double)(now_ns() - start) / 1e9;
    int64_t counted = counter(&bench, "events"), wrong = counter(&bench, "out of order");
    printf("%-40s %.0f events/s of %u keys; %lld of %llu counted, %lld out of order\n", "inprocess, one core: counted",
           (double)events / seconds, KEYS, (long long)counted, (unsigned long long)events, (long long)wrong);
    end(&bench);
    (void)sched_setaffinity(0, sizeof(all), &all);
    if (counted != (int64_t)events || wrong != 0)
        PANIC("events were lost, repeated, or out of order");
}

/* `batch` events of as many keys at once, then a pause in which they are handled. The value is shared, as the node's
 * are. */
static void offer_batches(struct bench *self, struct buf *value, uint64_t *revision, unsigned batch, unsigned events)
{
    for (unsigned i = 0; i < events; i++) {
        const char key[] = {'i', 'n', '/', (char)('0' + i / 8 % 8), (char)('0' + i % 8)};
        const struct version version = {.key = key,
                                        .key_size = sizeof(key),
                                        .content_type = "",
                                        .value = value->data,
                                        .value_size = value->size,
                                        .owner = value,
                                        .version = 1,
                                        .revision = ++*revision,
                                        .time = *revision};
        while (!lambda_feed_offer(self->feed, &version, &(struct run_origin){.time = version.time}))
            rest(self, NULL);
        if ((i + 1) % batch == 0)
            rest(self, NULL);
    }
}

/* One worker alone, so that none waits for another's lock, and where events come alone one more that has nothing to do,
 * as nodes have. */
static void measure_cost(unsigned batch, unsigned workers, struct buf *value)
{
    struct bench bench;
    uint64_t revision = 0;
    const unsigned events = batch * 100;
    char name[64];
    begin(&bench, (struct map_watch){.kind = SLUICE_PREFIX, .pattern = (char[]){"in/"}}, "inprocess", workers);
    frozen_ns = clock_monotonic_ns();
    lambda__keeper_wake(bench.host);
    offer_batches(&bench, value, &revision, batch, events);
    CALLGRIND_ZERO_STATS;
    offer_batches(&bench, value, &revision, batch, events);
    snprintf(name, sizeof(name), "lambda, %s, %u", batch > 1 ? "batch of 64" : "alone", events);
    CALLGRIND_DUMP_STATS_AT(name);
    frozen_ns = 0;
    lambda__keeper_wake(bench.host);
    lambda_feed_passed(bench.feed, revision);
    while (lambda_feed_settled(bench.feed) < revision)
        usleep(1000);
    end(&bench);
}

int main(int argc, char **argv)
{
    int child = lambda_child_main(argc, argv);
    if (child >= 0)
        return child;
    size_t events = argc > 1 ? strtoul(argv[1], NULL, 10) : 2000;
    unsigned pause_us = argc > 2 ? (unsigned)strtoul(argv[2], NULL, 10) : 2000;
    log_set_level(LOG_LEVEL_WARN);
    sem_init(&active, 0, 0);
    sem_init(&written, 0, 0);
    sem_init(&room, 0, 0);
    if (argc > 1 && strcmp(argv[1], "cost") == 0) {
        read_file(argv[0], "empty");
        struct buf *value = buf_dup("value", 5);
        ASSERT(value != NULL);
        keep_to_one_core(); /* the worker follows each migration of this thread */
        CALLGRIND_START_INSTRUMENTATION;
        measure_cost(1, 2, value);
        measure_cost(64, 1, value);
        buf_unref(value);
        free(file);
        return 0;
    }
    read_file(argv[0], "stamp");
    measure_start("inprocess", events, pause_us);
    measure_start("process", events, pause_us);
    read_file(argv[0], "tally");
    measure_rate(events * 500);
    free(file);
    return 0;
}
