/* The fabric beside what it is made of, in turn, between two processes on cores 0 and 1: a message of 64 bytes one way
 * over shm beside a cache line handed to and fro; one there and back over tcp beside a bare epoll echo; 1 MiB messages
 * over tcp beside a bare socket stream. The last line is JSON: nanoseconds, and megabytes a second.
 *
 * Usage: fabric_limits [round trips] [MiB] */
#include <arpa/inet.h>
#include <errno.h>
#include <netinet/tcp.h>
#include <sched.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/mman.h>
#include <sys/prctl.h>
#include <sys/socket.h>
#include <sys/wait.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/panic.h"
#include "core/rdma/fabric.h"
#include "tests/bench/lib/percentile.h"

#define BATCH         50u /* round trips between two looks at the clock, which would cost as much as one */
#define MESSAGE_BYTES 64u
#define LARGE_BYTES   (1u << 20)
#define WINDOW_BYTES  (8u << 20) /* queued beyond the ring, so that the link is never without */
#define WAIT_NS       (100 * NS_PER_MS)

static void pin(size_t core)
{
    cpu_set_t cores;
    CPU_ZERO(&cores);
    CPU_SET(core, &cores);
    if (sched_setaffinity(0, sizeof(cores), &cores) != 0)
        perror("sched_setaffinity");
}

/* `body` on core 1, in a process of its own that ends with this one. */
static pid_t start(void (*body)(void *arg), void *arg)
{
    fflush(stdout);
    pid_t child = fork();
    if (child < 0)
        PANIC("fork: %s", strerror(errno));
    if (child > 0)
        return child;
    (void)prctl(PR_SET_PDEATHSIG, SIGKILL);
    pin(1);
    body(arg);
    _exit(0);
}

static void end(pid_t child)
{
    (void)kill(child, SIGKILL);
    (void)waitpid(child, NULL, 0);
}

/* The median of batches, for one round trip. */
static double median_round_trip(void (*there_and_back)(void *arg), void *arg, unsigned count)
{
    unsigned batches = count / BATCH;
    double *took = calloc(batches, sizeof(*took));
    ASSERT(took && batches > 0);
    for (unsigned i = 0; i < BATCH * 10; i++)
        there_and_back(arg);
    for (unsigned i = 0; i < batches; i++) {
        uint64_t begin = clock_monotonic_ns();
        for (unsigned k = 0; k < BATCH; k++)
            there_and_back(arg);
        took[i] = (double)(clock_monotonic_ns() - begin);
    }
    double middle = median(took, batches) / BATCH;
    free(took);
    return middle;
}

/* --- a cache line --- */

struct lines {
    _Alignas(128) _Atomic uint64_t there;
    _Alignas(128) _Atomic uint64_t back;
};

static void line_serve(void *arg)
{
    struct lines *lines = arg;
    for (uint64_t next = 1;; next++) {
        while (atomic_load_explicit(&lines->there, memory_order_acquire) != next)
            continue;
        atomic_store_explicit(&lines->back, next, memory_order_release);
    }
}

static void line_round(void *arg)
{
    struct lines *lines = arg;
    uint64_t next = atomic_load_explicit(&lines->there, memory_order_relaxed) + 1;
    atomic_store_explicit(&lines->there, next, memory_order_release);
    while (atomic_load_explicit(&lines->back, memory_order_acquire) != next)
        continue;
}

static double line_ns(unsigned count)
{
    struct lines *lines = mmap(NULL, sizeof(*lines), PROT_READ | PROT_WRITE, MAP_SHARED | MAP_ANONYMOUS, -1, 0);
    ASSERT(lines != MAP_FAILED);
    pid_t child = start(line_serve, lines);
    double took = median_round_trip(line_round, lines, count);
    end(child);
    (void)munmap(lines, sizeof(*lines));
    return took / 2;
}

/* --- bare sockets --- */

static void socket_pair(int fds[2])
{
    struct sockaddr_in at = {.sin_family = AF_INET, .sin_addr = {htonl(INADDR_LOOPBACK)}};
    socklen_t size = sizeof(at);
    int listener = socket(AF_INET, SOCK_STREAM, 0), on = 1;
    fds[0] = socket(AF_INET, SOCK_STREAM, 0);
    if (bind(listener, (struct sockaddr *)&at, size) != 0 || listen(listener, 1) != 0 ||
        getsockname(listener, (struct sockaddr *)&at, &size) != 0 || connect(fds[0], (struct sockaddr *)&at, size) != 0)
        PANIC("a socket: %s", strerror(errno));
    fds[1] = accept(listener, NULL, NULL);
    ASSERT(fds[1] >= 0);
    for (int i = 0; i < 2; i++)
        (void)setsockopt(fds[i], IPPROTO_TCP, TCP_NODELAY, &on, sizeof(on));
    (void)close(listener);
}

struct echo {
    int fd, epoll_fd;
};

static struct echo echo_of(int fd)
{
    struct epoll_event event = {.events = EPOLLIN};
    struct echo echo = {.fd = fd, .epoll_fd = epoll_create1(0)};
    if (epoll_ctl(echo.epoll_fd, EPOLL_CTL_ADD, fd, &event) != 0)
        PANIC("epoll_ctl: %s", strerror(errno));
    return echo;
}

static void echo_receive(const struct echo *echo)
{
    uint8_t bytes[MESSAGE_BYTES];
    struct epoll_event event;
    for (size_t have = 0; have < sizeof(bytes);) {
        if (epoll_wait(echo->epoll_fd, &event, 1, -1) != 1)
            continue;
        ssize_t got = read(echo->fd, bytes + have, sizeof(bytes) - have);
        ASSERT(got > 0);
        have += (size_t)got;
    }
}

static void echo_send(const struct echo *echo)
{
    static const uint8_t bytes[MESSAGE_BYTES];
    ASSERT(write(echo->fd, bytes, sizeof(bytes)) == (ssize_t)sizeof(bytes));
}

static void echo_serve(void *arg)
{
    struct echo echo = echo_of(*(int *)arg);
    for (;;) {
        echo_receive(&echo);
        echo_send(&echo);
    }
}

static void echo_round(void *arg)
{
    echo_send(arg);
    echo_receive(arg);
}

static double echo_ns(unsigned count)
{
    int fds[2];
    socket_pair(fds);
    pid_t child = start(echo_serve, &fds[1]);
    struct echo echo = echo_of(fds[0]);
    double took = median_round_trip(echo_round, &echo, count);
    end(child);
    (void)close(echo.epoll_fd);
    (void)close(fds[0]);
    (void)close(fds[1]);
    return took;
}

struct stream {
    int fds[2];
    uint64_t bytes;
};

/* Swallows all of it, then says so. */
static void stream_serve(void *arg)
{
    const struct stream *stream = arg;
    static uint8_t into[LARGE_BYTES];
    for (uint64_t left = stream->bytes; left > 0;) {
        ssize_t got = read(stream->fds[1], into, sizeof(into));
        ASSERT(got > 0);
        left -= (uint64_t)got;
    }
    ASSERT(write(stream->fds[1], "x", 1) == 1);
    (void)pause();
}

static double stream_mb(unsigned mib)
{
    static uint8_t data[LARGE_BYTES];
    struct stream stream = {.bytes = (uint64_t)mib * LARGE_BYTES};
    char answer;
    memset(data, 1, sizeof(data));
    socket_pair(stream.fds);
    pid_t child = start(stream_serve, &stream);
    uint64_t begin = clock_monotonic_ns();
    for (uint64_t sent = 0; sent < stream.bytes;) {
        ssize_t now = write(stream.fds[0], data, sizeof(data));
        ASSERT(now > 0);
        sent += (uint64_t)now;
    }
    ASSERT(read(stream.fds[0], &answer, 1) == 1);
    double seconds = 1e-9 * (double)(clock_monotonic_ns() - begin);
    end(child);
    (void)close(stream.fds[0]);
    (void)close(stream.fds[1]);
    return 1e-6 * (double)stream.bytes / seconds;
}

/* --- the fabric --- */

struct side {
    struct fabric *fabric;
    struct fabric_link *link;
    uint64_t received, swallowed, owed; /* of large messages: answered by a small one when all have come */
    bool up, serves;
    char address[128];
    int ready;
};

static void send_one(struct side *side)
{
    static const uint8_t bytes[MESSAGE_BYTES];
    const struct slice part = {bytes, sizeof(bytes)};
    if (fabric_send(side->link, &part, 1, NULL, 0, 0) != SLUICE_OK)
        PANIC("a message is not taken");
}

static void on_event(void *arg, const struct fabric_event *event)
{
    struct side *side = arg;
    if (event->type == FABRIC_LINK_UP) {
        side->link = event->link;
        side->up = true;
    } else if (event->type == FABRIC_LINK_DOWN) {
        if (!side->serves)
            PANIC("the link ended: %s", event->text);
        _exit(0);
    } else if (event->type == FABRIC_MESSAGE && !event->payload && event->size == MESSAGE_BYTES) {
        side->received++;
        if (side->serves)
            send_one(side);
    } else if (event->type == FABRIC_MESSAGE) {
        side->swallowed += event->size + (event->payload ? event->payload->size : 0);
        if (side->swallowed == side->owed)
            send_one(side);
    }
}

static void step(struct side *side)
{
    if (fabric_poll(side->fabric, 256, on_event, side) == 0)
        fabric_wait(side->fabric, WAIT_NS);
}

static void create(struct side *side)
{
    const struct fabric_options options = {
        .size = sizeof(options), .identity = {.role = FABRIC_ROLE_NODE}, .spin_ns = UINT32_MAX};
    if (fabric_create(&options, &side->fabric) != SLUICE_OK)
        PANIC("no fabric");
}

static void fabric_serve(void *arg)
{
    struct side side = *(struct side *)arg;
    char error[256];
    side.serves = true;
    create(&side);
    if (fabric_listen(side.fabric, side.address, error, sizeof(error)) != SLUICE_OK)
        PANIC("%s", error);
    const char *bound = fabric_listen_address(side.fabric, 0);
    ASSERT(write(side.ready, bound, strlen(bound) + 1) > 0);
    for (;;)
        step(&side);
}

static void fabric_round(void *arg)
{
    struct side *side = arg;
    uint64_t want = side->received + 1;
    send_one(side);
    fabric_flush(side->fabric);
    while (side->received < want)
        step(side);
}

/* Connects to a server of its own; `owed`: of how many bytes it answers the last. */
static pid_t fabric_begin(struct side *side, const char *address, uint64_t owed)
{
    int ready[2];
    *side = (struct side){.owed = owed};
    (void)snprintf(side->address, sizeof(side->address), "%s", address);
    ASSERT(pipe(ready) == 0);
    side->ready = ready[1];
    pid_t child = start(fabric_serve, side);
    ASSERT(read(ready[0], side->address, sizeof(side->address)) > 0);
    (void)close(ready[0]);
    (void)close(ready[1]);
    create(side);
    if (fabric_connect(side->fabric, side->address, NULL, &side->link) != SLUICE_OK)
        PANIC("no link to %s", side->address);
    while (!side->up)
        step(side);
    return child;
}

static double fabric_ns(const char *address, unsigned count)
{
    struct side side;
    pid_t child = fabric_begin(&side, address, 0);
    /* Once round its rings: pages that nobody has touched yet cost more than a message. */
    for (unsigned i = 0; strncmp(address, "shm:", 4) == 0 && i < (4u << 20) / MESSAGE_BYTES; i++)
        fabric_round(&side);
    double took = median_round_trip(fabric_round, &side, count);
    fabric_destroy(side.fabric);
    end(child);
    return took;
}

static double fabric_mb(unsigned mib)
{
    struct side side;
    uint64_t total = (uint64_t)mib * LARGE_BYTES, sent = 0;
    struct buf *data = buf_create(LARGE_BYTES);
    ASSERT(data);
    memset(data->data, 1, data->size);
    pid_t child = fabric_begin(&side, "tcp:127.0.0.1:0", total);
    uint64_t begin = clock_monotonic_ns();
    while (side.received == 0) {
        for (; sent < total && fabric_bulk_pending(side.link) < WINDOW_BYTES; sent += data->size)
            if (fabric_send_stream(side.link, 0, 0, NULL, 0, data, 0, data->size) != SLUICE_OK)
                PANIC("a message is not taken");
        step(&side);
    }
    double seconds = 1e-9 * (double)(clock_monotonic_ns() - begin);
    fabric_destroy(side.fabric);
    end(child);
    buf_unref(data);
    return 1e-6 * (double)total / seconds;
}

int main(int argc, char **argv)
{
    unsigned count = argc > 1 ? (unsigned)atoi(argv[1]) : 20000, mib = argc > 2 ? (unsigned)atoi(argv[2]) : 1024;
    if (count < BATCH || count > 100000000 || mib == 0 || mib > 1000000) {
        fprintf(stderr, "usage: fabric_limits [round trips, %u or more] [MiB]\n", BATCH);
        return 2;
    }
    char name[64];
    (void)snprintf(name, sizeof(name), "shm:fabric-limits-%d", (int)getpid());
    pin(0);
    double line = line_ns(10 * count), shm = fabric_ns(name, 10 * count) / 2;
    double echo = echo_ns(count), tcp = fabric_ns("tcp:127.0.0.1:0", count);
    double stream = stream_mb(mib), large = fabric_mb(mib);
    printf(
        "{\"line_ns\": %.1f, \"shm_ns\": %.1f, \"echo_ns\": %.0f, \"tcp_ns\": %.0f, \"stream_mb\": %.0f, \"tcp_mb\": "
        "%.0f}\n",
        line, shm, echo, tcp, stream, large);
    return 0;
}
