/* One shard's state machine over RocksDB takes writes at 5,000 a second of simulated time, for longer than idempotency
 * keys are kept. Prints the rate in real time and the peak memory, with keys and without, and checks that retries from
 * all over the last 15 minutes are recognized.
 *
 *     dedup_bench DIRECTORY [MINUTES] [plain]
 */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/resource.h>

#include "core/base/clock.h"
#include "core/base/crc.h"
#include "core/base/panic.h"
#include "core/base/random.h"
#include "core/shard/machine/machine.h"

#define RATE    UINT64_C(5000)
#define WINDOW  (RATE * (MACHINE_ANSWER_KEPT_NS / NS_PER_S))
#define OBJECTS 1000u

struct bench {
    struct store *store;
    struct versions *versions;
    struct machine *machine;
    uint64_t time;
};

struct body {
    struct wire_command command;
    struct wire_operation operation;
    char key[8];
    char value[64];
};

/* `name` 0: no idempotency key. */
static struct machine_outcome apply(struct bench *self, enum wire_command_kind kind, uint64_t object, uint64_t name)
{
    struct body body = {.command = {.version = 1, .kind = (uint8_t)kind, .operation_count = 1, .size = sizeof(body)},
                        .operation = {.kind = WIRE_PUT,
                                      .key_size = sizeof(body.key) - 1,
                                      .value_size = sizeof(body.value),
                                      .size = sizeof(body) - sizeof(body.command)}};
    (void)snprintf(body.key, sizeof(body.key), "cow/%03u", (unsigned)(object % OBJECTS));
    if (name != 0) {
        struct random random;
        random_seed(&random, name);
        const uint64_t digest[2] = {random_next(&random), random_next(&random)};
        memcpy(body.command.idempotency, digest, sizeof(digest));
    }
    const struct entry entry = {.index = versions_applied(self->versions, NULL) + 1,
                                .ballot = 1 << 16 | 1,
                                .time = ++self->time,
                                .epoch = 1,
                                .group = 1,
                                .kind = ENTRY_COMMAND,
                                .body_crc = crc32c(&body, sizeof(body)),
                                .body = buf_dup(&body, sizeof(body))};
    struct machine_outcome outcome;
    if (machine_apply(self->machine, &entry, &outcome) != SLUICE_OK || outcome.status != SLUICE_OK)
        PANIC("revision %llu was refused: %s", (unsigned long long)entry.index, outcome.detail);
    buf_unref(entry.body);
    return outcome;
}

static void indexed(void *arg, uint32_t group, uint64_t revision, uint64_t durable)
{
    (void)group;
    (void)durable;
    versions_indexed(arg, revision);
}

/* One simulated second: the writes after number `done`, then one retry of a write within the window. */
static void run_second(struct bench *self, uint64_t done, bool keyed, struct random *random)
{
    for (uint64_t name = done + 1; name <= done + RATE; name++) {
        self->time += NS_PER_S / RATE - 1;
        if (apply(self, WIRE_COMMAND_WRITE, name, keyed ? name : 0).replayed)
            PANIC("key %llu is new, and was taken for a retry", (unsigned long long)name);
    }
    done += RATE;
    uint64_t reach = done < WINDOW ? done : WINDOW;
    const uint64_t retries[2] = {done - random_below(random, reach), done - reach + 1};
    for (int i = 0; keyed && i < 2; i++)
        if (!apply(self, WIRE_COMMAND_WRITE, retries[i], retries[i]).replayed)
            PANIC("key %llu was forgotten", (unsigned long long)retries[i]);
    if (store_poll(self->store, indexed, self->versions) != SLUICE_OK)
        PANIC("the storage engine failed");
}

int main(int argc, char **argv)
{
    if (argc < 2) {
        (void)fprintf(stderr, "usage: dedup_bench DIRECTORY [MINUTES] [plain]\n");
        return 2;
    }
    uint64_t minutes = argc > 2 ? strtoull(argv[2], NULL, 10) : 18;
    bool keyed = argc < 4;
    char error[300];
    struct bench self = {.time = NS_PER_S};
    const struct store_options store = {.path = argv[1], .cache_bytes = 32u << 20};
    if (store_open(&store, &self.store, error, sizeof(error)) != SLUICE_OK)
        PANIC("%s", error);
    const struct versions_options options = {.group = 1, .epoch = 1, .store = self.store, .hot_bytes_max = 8u << 20};
    if (!store_empty(self.store) || versions_create(&options, &self.versions) != SLUICE_OK ||
        machine_create(self.versions, &self.machine) != SLUICE_OK)
        PANIC("%s must be an empty directory", argv[1]);
    (void)apply(&self, WIRE_COMMAND_DEDUP, 0, 0);
    struct random random;
    random_seed(&random, 1);
    printf("minute  writes  writes/s (real time)  per CPU second  peak RSS (MiB)\n");
    double cpu_before = 0;
    for (uint64_t minute = 0; minute < minutes; minute++) {
        uint64_t began = clock_monotonic_ns();
        for (uint64_t second = 0; second < 60; second++)
            run_second(&self, (minute * 60 + second) * RATE, keyed, &random);
        struct rusage usage;
        (void)getrusage(RUSAGE_SELF, &usage);
        double cpu = (double)(usage.ru_utime.tv_sec + usage.ru_stime.tv_sec) +
                     (double)(usage.ru_utime.tv_usec + usage.ru_stime.tv_usec) / 1e6;
        printf("%6lu %8lu %20.0f %15.0f %15ld\n", minute + 1, (minute + 1) * 60 * RATE,
               60.0 * RATE * 1e9 / (double)(clock_monotonic_ns() - began), 60.0 * RATE / (cpu - cpu_before),
               usage.ru_maxrss >> 10);
        (void)fflush(stdout);
        cpu_before = cpu;
    }
    machine_destroy(self.machine);
    versions_destroy(self.versions);
    store_close(self.store);
    return 0;
}
