/* One cut over all shards against as many single gets in flight at once.
 *
 * snapshot_bench KEYS VALUE-BYTES ROUNDS PREFIX ADDRESS…
 * Puts KEYS keys below PREFIX, then takes turns: all keys by single gets, none waiting for another, and the same keys
 * by one snapshot at now. Prints one JSON object: microseconds of each (medians), the median of the rounds' ratios with
 * the lowest and the highest, and over how many shards the keys lie. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "api/sluice.h"
#include "tests/bench/lib/percentile.h"

#define KEYS_MAX   10000u
#define ROUNDS_MAX 1000u
#define SHARDS_MAX 1024u

static struct {
    struct sluice_client *client;
    char (*names)[128];
    const char **keys;
    size_t *sizes;
    size_t count, running, bytes;
    bool shards[SHARDS_MAX];
    volatile bool idle;
} bench;

static double now_us(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (double)now.tv_sec * 1e6 + (double)now.tv_nsec / 1e3;
}

static void done(void *arg, const struct sluice_answer *answer)
{
    (void)arg;
    if (answer->status != SLUICE_OK) {
        fprintf(stderr, "snapshot_bench: %s: %s\n", sluice_status_code(answer->status), answer->detail);
        exit(1);
    }
    for (size_t i = 0; i < answer->object_count; i++) {
        bench.bytes += answer->objects[i].data_size;
        bench.shards[answer->objects[i].shard % SHARDS_MAX] = true;
    }
    bench.running--;
    bench.idle = bench.running == 0;
}

static void await(void)
{
    if (!sluice_wait(bench.client, &bench.idle, 60000)) {
        fprintf(stderr, "snapshot_bench: no answer within a minute\n");
        exit(1);
    }
}

static void begin(size_t calls)
{
    bench.running = calls;
    bench.idle = false;
    bench.bytes = 0;
}

static void put_all(uint32_t size)
{
    uint8_t *data = malloc(size);
    if (data == NULL)
        exit(1);
    memset(data, 'v', size);
    begin(bench.count);
    for (size_t i = 0; i < bench.count; i++) {
        const struct sluice_operation operation = {
            .kind = SLUICE_PUT, .key = bench.keys[i], .key_size = bench.sizes[i], .data = data, .data_size = size};
        const struct sluice_write request = {.operations = &operation, .operation_count = 1};
        sluice_write(bench.client, &request, done, NULL);
    }
    await();
    free(data);
}

static double get_all(void)
{
    double began = now_us();
    begin(bench.count);
    for (size_t i = 0; i < bench.count; i++) {
        const struct sluice_get request = {.key = bench.keys[i], .key_size = bench.sizes[i]};
        sluice_get(bench.client, &request, done, NULL);
    }
    await();
    return now_us() - began;
}

static double snapshot(void)
{
    const struct sluice_snapshot request = {.keys = bench.keys, .key_sizes = bench.sizes, .key_count = bench.count};
    double began = now_us();
    begin(1);
    sluice_snapshot(bench.client, &request, done, NULL);
    await();
    return now_us() - began;
}

static void open_client(char **addresses, size_t count)
{
    const struct sluice_options options = {.size = sizeof(options),
                                           .nodes = (const char *const *)addresses,
                                           .node_count = count,
                                           .in_flight_max = KEYS_MAX};
    if (sluice_open(&options, &bench.client) != SLUICE_OK) {
        fprintf(stderr, "snapshot_bench: cannot start\n");
        exit(1);
    }
}

int main(int argc, char **argv)
{
    static double gets[ROUNDS_MAX], snapshots[ROUNDS_MAX], ratios[ROUNDS_MAX];
    bench.count = argc < 6 ? 0 : strtoul(argv[1], NULL, 10);
    size_t rounds = argc < 6 ? 0 : strtoul(argv[3], NULL, 10), shards = 0;
    uint32_t size = argc < 6 ? 0 : (uint32_t)strtoul(argv[2], NULL, 10);
    if (bench.count < 1 || bench.count > KEYS_MAX || rounds < 1 || rounds > ROUNDS_MAX || size < 1) {
        fprintf(stderr, "snapshot_bench KEYS (to %u) VALUE-BYTES ROUNDS (to %u) PREFIX ADDRESS…\n", KEYS_MAX,
                ROUNDS_MAX);
        return 64;
    }
    bench.names = calloc(bench.count, sizeof(*bench.names));
    bench.keys = calloc(bench.count, sizeof(*bench.keys));
    bench.sizes = calloc(bench.count, sizeof(*bench.sizes));
    if (bench.names == NULL || bench.keys == NULL || bench.sizes == NULL)
        return 1;
    for (size_t i = 0; i < bench.count; i++) {
        bench.keys[i] = bench.names[i];
        bench.sizes[i] = (size_t)snprintf(bench.names[i], sizeof(*bench.names), "%.100s%06zu", argv[4], i);
    }
    open_client(&argv[5], (size_t)argc - 5);
    put_all(size);
    for (size_t i = 0; i < rounds; i++) {
        gets[i] = get_all();
        size_t bytes = bench.bytes;
        snapshots[i] = snapshot();
        if (bytes != bench.bytes || bytes != bench.count * size) {
            fprintf(stderr, "snapshot_bench: gets gave %zu bytes, a snapshot %zu\n", bytes, bench.bytes);
            return 1;
        }
        ratios[i] = snapshots[i] / gets[i];
    }
    for (size_t i = 0; i < SHARDS_MAX; i++)
        shards += bench.shards[i];
    double ratio = median(ratios, rounds);
    printf("{\"gets_us\":%.0f,\"snapshot_us\":%.0f,\"ratio\":%.3f,\"low\":%.3f,\"high\":%.3f,\"shards\":%zu}\n",
           median(gets, rounds), median(snapshots, rounds), ratio, ratios[0], ratios[rounds - 1], shards);
    sluice_close(bench.client);
    free(bench.names);
    free(bench.keys);
    free(bench.sizes);
    return 0;
}
