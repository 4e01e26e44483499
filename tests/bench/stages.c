/* How long a pipeline of lambdas takes: puts one object at a time, and waits until the last stage's effect is there.
 *
 * stages COUNT POOL STAGES ADDRESS…
 * The first stage watches POOL/0/, the others what the one before puts under POOL/1/, POOL/2/ … Prints one JSON object,
 * in microseconds: from sending the put until the last effect is seen here, over libsluice; from the put's platform
 * time to the last effect's; and the median between one stage's and the next one's. */
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "api/sluice.h"
#include "tests/bench/lib/percentile.h"

#define STAGES_MAX 16u
#define PAUSE_NS   2000000u

static struct sluice_client *client;
static unsigned stages;
static size_t pool_size;
static uint64_t times_ns[STAGES_MAX + 1]; /* platform times of this object's versions */
static uint64_t sent_ns, seen_ns;
static bool ready, arrived;

static uint64_t now_ns(void)
{
    struct timespec now;
    clock_gettime(CLOCK_MONOTONIC, &now);
    return (uint64_t)now.tv_sec * 1000000000u + (uint64_t)now.tv_nsec;
}

static void on_event(void *arg, const struct sluice_watch_event *event)
{
    (void)arg;
    ready |= event->type == SLUICE_WATCH_READY;
    if (event->type == SLUICE_WATCH_END) {
        fprintf(stderr, "stages: the watch has ended: %s\n", event->detail);
        exit(1);
    }
    if (event->type != SLUICE_WATCH_PUT)
        return;
    unsigned stage = (unsigned)strtoul(event->object->key + pool_size + 1, NULL, 10);
    if (stage > stages)
        return;
    times_ns[stage] = event->object->time_ns;
    if (stage == stages) {
        seen_ns = now_ns();
        arrived = true;
    }
}

static void on_answer(void *arg, const struct sluice_answer *answer)
{
    (void)arg;
    if (answer->status == SLUICE_OK)
        return;
    fprintf(stderr, "stages: a put failed: %s\n", answer->detail);
    exit(1);
}

static void wait_until(const bool *condition)
{
    for (uint64_t until = now_ns() + 10000000000u; !*condition && now_ns() < until;)
        (void)sluice_wait(client, condition, 10);
    if (*condition)
        return;
    fprintf(stderr, "stages: nothing came within 10 s\n");
    exit(1);
}

static void put(const char *pool)
{
    char key[256];
    const struct sluice_operation operation = {.kind = SLUICE_PUT,
                                               .key = key,
                                               .key_size = (size_t)snprintf(key, sizeof(key), "%s/0/x", pool),
                                               .content_type = "text/plain",
                                               .content_type_size = 10,
                                               .data = (const uint8_t *)"x",
                                               .data_size = 1};
    const struct sluice_write request = {.operations = &operation, .operation_count = 1};
    arrived = false;
    sent_ns = now_ns();
    sluice_write(client, &request, on_answer, NULL);
    wait_until(&arrived);
}

static void measure(const char *pool, size_t count)
{
    bool never = false;
    double *whole = calloc(count, sizeof(*whole)), *inside = calloc(count, sizeof(*inside)),
           *hops = calloc(count * stages, sizeof(*hops));
    if (whole == NULL || inside == NULL || hops == NULL)
        exit(1);
    for (size_t i = 0; i < count; i++) {
        put(pool);
        whole[i] = (double)(seen_ns - sent_ns) / 1000;
        inside[i] = (double)(times_ns[stages] - times_ns[0]) / 1000;
        for (unsigned stage = 0; stage < stages; stage++)
            hops[i * stages + stage] = (double)(times_ns[stage + 1] - times_ns[stage]) / 1000;
        for (uint64_t until = now_ns() + PAUSE_NS; now_ns() < until;)
            (void)sluice_wait(client, &never, 1);
    }
    printf("{\"p50_us\":%.0f,\"p90_us\":%.0f,\"p99_us\":%.0f,\"inside_p50_us\":%.0f,\"stage_p50_us\":%.0f}\n",
           percentile(whole, count, 0.5), percentile(whole, count, 0.9), percentile(whole, count, 0.99),
           percentile(inside, count, 0.5), percentile(hops, count * stages, 0.5));
    free(whole);
    free(inside);
    free(hops);
}

int main(int argc, char **argv)
{
    char pattern[256], error[256];
    struct sluice_watch *watch;
    if (argc < 5 || (stages = (unsigned)strtoul(argv[3], NULL, 10)) == 0 || stages > STAGES_MAX ||
        strtoul(argv[1], NULL, 10) == 0) {
        fprintf(stderr, "stages COUNT POOL STAGES ADDRESS…\n");
        return 64;
    }
    const struct sluice_options options = {
        .size = sizeof(options), .nodes = (const char *const *)&argv[4], .node_count = (size_t)(argc - 4)};
    pool_size = strlen(argv[2]);
    const struct sluice_watch_options changes = {
        .kind = 2, .pattern = pattern, .pattern_size = (size_t)snprintf(pattern, sizeof(pattern), "%s/", argv[2])};
    if (sluice_open(&options, &client) != SLUICE_OK ||
        sluice_watch_start(client, &changes, on_event, NULL, &watch, error) != SLUICE_OK) {
        fprintf(stderr, "stages: cannot start\n");
        return 1;
    }
    wait_until(&ready);
    for (int i = 0; i < 50; i++)
        put(argv[2]);
    measure(argv[2], strtoul(argv[1], NULL, 10));
    sluice_watch_stop(watch);
    sluice_close(client);
    return 0;
}
