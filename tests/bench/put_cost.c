/* What a put costs in instructions, on the leader and on a follower: three whole nodes and libsluice in one thread of
 * one process, in simulated time, driven round by round. Run under callgrind, which counts the rounds of one node at a
 * time; tests/bench/budget does that and compares. Without callgrind it shows only that the puts go through.
 *
 * put_cost shm|tcp DIRECTORY */
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "api/sluice.h"
#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/base/memory/arena.h"
#include "core/base/panic.h"
#include "node/node__.h"

#if __has_include(<valgrind/callgrind.h>)
#include <valgrind/callgrind.h>
#else
#define CALLGRIND_START_INSTRUMENTATION
#define CALLGRIND_ZERO_STATS
#define CALLGRIND_TOGGLE_COLLECT
#define CALLGRIND_DUMP_STATS_AT(name) (void)(name)
#endif

#define NODES       3
#define KEYS        64u
#define VALUE_BYTES 128u
#define STEPS_MAX   100000

/* --- time goes on only when it is told to --- */

uint64_t __wrap_clock_monotonic_ns(void);
uint64_t __wrap_clock_realtime_ns(void);
static _Atomic uint64_t now_ns = 1000 * NS_PER_S;
uint64_t __wrap_clock_monotonic_ns(void)
{
    return atomic_load_explicit(&now_ns, memory_order_relaxed);
}
uint64_t __wrap_clock_realtime_ns(void)
{
    return atomic_load_explicit(&now_ns, memory_order_relaxed) + UINT64_C(1800000000) * NS_PER_S;
}

/* The same numbers in each run: hash tables and elections fall out alike. */
uint64_t __wrap_random_os(void);
uint64_t __wrap_random_os(void)
{
    static _Atomic uint64_t last;
    return atomic_fetch_add(&last, UINT64_C(0x9e3779b97f4a7c15)) * UINT64_C(0xbf58476d1ce4e5b9);
}

/* --- the cluster --- */

static struct node *nodes[NODES];
static struct sluice_client *client;

static unsigned free_port(void)
{
    struct sockaddr_in any = {.sin_family = AF_INET, .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    socklen_t size = sizeof(any);
    int fd = socket(AF_INET, SOCK_STREAM, 0);
    if (fd < 0 || bind(fd, (struct sockaddr *)&any, size) != 0 || getsockname(fd, (struct sockaddr *)&any, &size) != 0)
        PANIC("no free port");
    (void)close(fd);
    return ntohs(any.sin_port);
}

static void start(const char *scheme, const char *directory)
{
    static char addresses[NODES][64], named[NODES][80], paths[NODES][512];
    static const char *peers[NODES], *list[NODES];
    for (unsigned i = 0; i < NODES; i++) {
        if (strcmp(scheme, "shm") == 0)
            (void)snprintf(addresses[i], sizeof(addresses[i]), "shm:put-cost-%d-%u", (int)getpid(), i);
        else
            (void)snprintf(addresses[i], sizeof(addresses[i]), "tcp:127.0.0.1:%u", free_port());
        (void)snprintf(named[i], sizeof(named[i]), "%u=%.63s", i + 1, addresses[i]);
        (void)snprintf(paths[i], sizeof(paths[i]), "%s/%u", directory, i + 1);
        peers[i] = named[i];
        list[i] = addresses[i];
    }
    for (unsigned i = 0; i < NODES; i++) {
        struct node_options options = {.size = sizeof(options),
                                       .id = (uint16_t)(i + 1),
                                       .data_path = paths[i],
                                       .listen = &list[i],
                                       .listen_count = 1,
                                       .peers = peers,
                                       .peer_count = NODES,
                                       .segment_bytes = 8u << 20,
                                       .free_percent_min = 1,
                                       .lambda_workers = 1};
        char error[512];
        if (node_create(&options, &nodes[i], error, sizeof(error)) != SLUICE_OK)
            PANIC("node %u: %s", i + 1, error);
    }
    const struct sluice_options options = {
        .size = sizeof(options), .nodes = list, .node_count = NODES, .timeout_ms = 60000};
    if (sluice_open(&options, &client) != SLUICE_OK)
        PANIC("no client");
}

/* A millisecond in which everybody may do what is due; the threads beside them have a moment of real time. */
static void step(void)
{
    (void)atomic_fetch_add(&now_ns, NS_PER_MS);
    for (unsigned i = 0; i < NODES; i++)
        node__round(nodes[i]);
    sluice_process(client);
    nanosleep(&(struct timespec){.tv_nsec = 20000}, NULL);
}

static unsigned answered;

static void done(void *arg, const struct sluice_answer *answer)
{
    (void)arg;
    if (answer->status != SLUICE_OK)
        PANIC("a call failed: %s", answer->detail);
    answered++;
}

static void settle(unsigned answers)
{
    for (unsigned i = 0; answered < answers; i++) {
        if (i == STEPS_MAX)
            PANIC("no answer");
        step();
    }
    answered = 0;
}

static void put(const char *pool, unsigned number)
{
    static uint8_t value[VALUE_BYTES];
    char key[64];
    int size = snprintf(key, sizeof(key), "%s/%06u", pool, number % KEYS);
    memset(value, 'a' + (int)(number % 26), sizeof(value));
    const struct sluice_operation operation = {.kind = SLUICE_PUT,
                                               .key = key,
                                               .key_size = (size_t)size,
                                               .content_type = "application/octet-stream",
                                               .content_type_size = 24,
                                               .data = value,
                                               .data_size = sizeof(value)};
    const struct sluice_write request = {.operations = &operation, .operation_count = 1};
    sluice_write(client, &request, done, NULL);
}

static uint64_t writes_of(unsigned node)
{
    struct host_figures figures;
    host_figures(nodes[node]->host, &figures);
    return figures.writes;
}

static unsigned leader_of(const char *pool)
{
    uint64_t before[NODES];
    for (unsigned i = 0; i < NODES; i++)
        before[i] = writes_of(i);
    put(pool, 0);
    settle(1);
    for (unsigned i = 0; i < NODES; i++)
        if (writes_of(i) > before[i])
            return i;
    PANIC("nobody leads the pool");
}

/* --- measuring --- */

/* A round in which `counted` tells whether callgrind looks. */
static void one_round(unsigned node, unsigned counted)
{
    if (node == counted)
        CALLGRIND_TOGGLE_COLLECT;
    node__round(nodes[node]);
    if (node == counted)
        CALLGRIND_TOGGLE_COLLECT;
}

/* The way of a batch: to the leader, to the followers, back, to the client. No round but the leader's second, where the
 * first has done it all, finds nothing to do. A persistent put has its disk between, in threads that are not counted.
 */
static void puts_of(const char *pool, unsigned batch, unsigned leader, unsigned counted, unsigned number)
{
    for (unsigned i = 0; i < batch; i++)
        put(pool, number + i);
    sluice_process(client);
    for (unsigned tries = 0; answered < batch; tries++) {
        if (tries == STEPS_MAX)
            PANIC("no answer");
        (void)atomic_fetch_add(&now_ns, 2 * NS_PER_US);
        one_round(leader, counted);
        for (unsigned i = 0; i < NODES; i++)
            if (i != leader)
                one_round(i, counted);
        one_round(leader, counted);
        sluice_process(client);
    }
    answered = 0;
}

static void measure(const char *scheme, const char *pool, unsigned batch, unsigned puts)
{
    unsigned leader = leader_of(pool);
    for (unsigned i = 0; i < KEYS; i += batch)
        puts_of(pool, batch, leader, NODES, i);
    for (unsigned i = 0; i < 1000; i++)
        step(); /* the nodes find that a lane between them pays, and set it up */
    for (unsigned i = 0; i < KEYS; i += batch)
        puts_of(pool, batch, leader, NODES, i);
    for (unsigned follower = 0; follower < 2; follower++) {
        for (unsigned i = 0; i < 20; i++)
            step(); /* beats, leases and what else comes by the clock are behind us */
        unsigned counted = follower ? (leader + 1) % NODES : leader;
        char name[128];
        CALLGRIND_ZERO_STATS;
        for (unsigned i = 0; i < puts; i += batch)
            puts_of(pool, batch, leader, counted, i);
        (void)snprintf(name, sizeof(name), "%s %s, %s, %u", scheme, follower ? "follower" : "leader",
                       batch > 1 ? "batch of 64" : "alone", puts);
        CALLGRIND_DUMP_STATS_AT(name);
    }
}

int main(int argc, char **argv)
{
    if (argc != 3 || (strcmp(argv[1], "shm") != 0 && strcmp(argv[1], "tcp") != 0)) {
        fprintf(stderr, "usage: put_cost shm|tcp DIRECTORY\n");
        return 64;
    }
    log_set_level(LOG_LEVEL_ERROR);
    (void)arena_attach(); /* as a reactor does */
    start(argv[1], argv[2]);
    for (unsigned i = 0; !sluice_ready(client) || participant_unready(nodes[0]->participant, false) != NULL; i++) {
        if (i == STEPS_MAX)
            PANIC("the cluster does not begin");
        step();
    }
    static const struct sluice_call call;
    sluice_pool_put(client, &call, "fast", "{\"kind\":\"volatile\",\"shards\":1,\"replicas\":3}", done, NULL);
    settle(1);
    CALLGRIND_START_INSTRUMENTATION;
    measure(argv[1], "fast", 1, 200);
    measure(argv[1], "fast", 64, 640);
    printf("%s: all puts were acknowledged\n", argv[1]);
    fflush(NULL);
    _exit(0); /* what is left is a directory that nobody needs */
}
