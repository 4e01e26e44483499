/* Many clients that watch one key, each with a connection of its own, and how long an event takes to reach the first,
 * the middle and the last of them. Any server will do: what is sent and what has to come back are arguments.
 *
 * watchers PORT CLIENTS SUBSCRIBE READY EVENT PORT PUT ROUNDS
 *
 * Connects CLIENTS times to the first port and sends SUBSCRIBE; each client is there once READY has come. Then it says
 * so on its output and waits for a line on its input, so that the servers can be looked at. In each round it sends PUT
 * to the second port and waits until EVENT has come everywhere. The last line is JSON. */
#include <errno.h>
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/panic.h"
#include "core/base/system/files.h"
#include "tests/bench/lib/percentile.h"

#define PATIENCE_NS (60 * NS_PER_S)
#define ROUNDS_MAX  1000

struct client {
    int fd;
    size_t matched; /* bytes of the text that it waits for */
    bool done;
};

static struct client *clients;
static unsigned client_count;
static int epoll_fd;

static int open_connection(uint16_t port, const char *request)
{
    int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0), one = 1;
    const struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(port), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    if (fd < 0 || connect(fd, (const struct sockaddr *)&address, sizeof(address)) != 0)
        PANIC("no connection to port %u: %s", port, strerror(errno));
    (void)setsockopt(fd, IPPROTO_TCP, TCP_NODELAY, &one, sizeof(one));
    if (send(fd, request, strlen(request), MSG_NOSIGNAL) != (ssize_t)strlen(request))
        PANIC("port %u takes no request: %s", port, strerror(errno));
    return fd;
}

/* The texts have no beginning that comes again within them, but for its first byte. */
static bool look_for(struct client *self, const char *bytes, size_t size, const char *text)
{
    size_t wanted = strlen(text);
    for (size_t i = 0; i < size && self->matched < wanted; i++)
        self->matched = bytes[i] == text[self->matched] ? self->matched + 1 : bytes[i] == text[0];
    return self->matched == wanted;
}

/* Reads until `text` has come to `count` more clients; notes when. */
static void wait_for(const char *text, unsigned count, uint64_t *times)
{
    static char bytes[65536];
    struct epoll_event events[256];
    uint64_t ends = clock_monotonic_ns() + PATIENCE_NS;
    for (unsigned seen = 0; seen < count;) {
        int ready = epoll_wait(epoll_fd, events, 256, 1000);
        if (clock_monotonic_ns() > ends)
            PANIC("%u of %u clients have got \"%s\" after a minute", seen, count, text);
        for (int i = 0; i < ready; i++) {
            struct client *client = &clients[events[i].data.u32];
            ssize_t size = recv(client->fd, bytes, sizeof(bytes), MSG_DONTWAIT);
            if (size == 0 || (size < 0 && errno != EAGAIN))
                PANIC("client %u was cut off", events[i].data.u32);
            if (size < 0 || client->done || !look_for(client, bytes, (size_t)size, text))
                continue;
            client->done = true;
            if (times != NULL)
                times[seen] = clock_monotonic_ns();
            seen++;
        }
    }
    for (unsigned i = 0; i < client_count; i++) {
        clients[i].done = false;
        clients[i].matched = 0;
    }
}

static void connect_all(uint16_t port, const char *subscribe, const char *ready)
{
    enum { AT_ONCE = 100 };
    for (unsigned i = 0; i < client_count; i++) {
        clients[i].fd = open_connection(port, subscribe);
        struct epoll_event event = {.events = EPOLLIN, .data.u32 = i};
        if (epoll_ctl(epoll_fd, EPOLL_CTL_ADD, clients[i].fd, &event) != 0)
            PANIC("epoll: %s", strerror(errno));
        if ((i + 1) % AT_ONCE == 0 || i + 1 == client_count) {
            unsigned first = i / AT_ONCE * AT_ONCE;
            for (unsigned k = 0; k < first; k++)
                clients[k].done = true; /* what still comes to them is read and forgotten */
            wait_for(ready, i + 1 - first, NULL);
        }
    }
}

int main(int count, char **arguments)
{
    if (count != 9) {
        fprintf(stderr, "usage: watchers PORT CLIENTS SUBSCRIBE READY EVENT PORT PUT ROUNDS\n");
        return 2;
    }
    files_raise_limit();
    client_count = (unsigned)atoi(arguments[2]);
    unsigned rounds = (unsigned)atoi(arguments[8]);
    clients = calloc(client_count, sizeof(*clients));
    uint64_t *times = calloc(client_count, sizeof(*times));
    static double first[ROUNDS_MAX], middle[ROUNDS_MAX], last[ROUNDS_MAX];
    epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    if (clients == NULL || times == NULL || epoll_fd < 0 || client_count == 0 || rounds == 0 || rounds > ROUNDS_MAX)
        PANIC("no memory, or no clients, or not 1 to %d rounds", ROUNDS_MAX);
    uint64_t begin = clock_monotonic_ns();
    connect_all((uint16_t)atoi(arguments[1]), arguments[3], arguments[4]);
    double connected_ms = (double)(clock_monotonic_ns() - begin) / (double)NS_PER_MS;
    printf("connected\n");
    fflush(stdout);
    if (getchar() == EOF)
        return 1;
    const char *event = arguments[5], *put = arguments[7];
    for (unsigned round = 0; round < rounds; round++) {
        uint64_t start = clock_monotonic_ns();
        int fd = open_connection((uint16_t)atoi(arguments[6]), put);
        wait_for(event, client_count, times);
        close(fd);
        first[round] = (double)(times[0] - start);
        middle[round] = (double)(times[client_count / 2] - start);
        last[round] = (double)(times[client_count - 1] - start);
    }
    printf("{\"clients\":%u,\"connected_ms\":%.0f,\"first_ms\":%.2f,\"middle_ms\":%.2f,\"last_ms\":%.2f,\"last_worst_"
           "ms\":%.2f}\n",
           client_count, connected_ms, median(first, rounds) / 1e6, median(middle, rounds) / 1e6,
           median(last, rounds) / 1e6, percentile(last, rounds, 1) / 1e6);
    return 0;
}
