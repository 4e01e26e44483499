/* Any bytes from a client of the gateway, through a socket: the gateway answers them or closes the connection, and goes
 * on. A store in memory stands behind it.
 *
 * The first byte says how to read the rest. 0: it is what the client sends. Else: lines of a request's head, an empty
 * line, a body, and what HTTP needs is added, so that the fuzzer can work on targets, headers, JSON documents and forms
 * without counting bytes. */
#include <arpa/inet.h>
#include <errno.h>
#include <jansson.h>
#include <netinet/in.h>
#include <poll.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "core/base/log/log.h"
#include "core/base/memory/buf.h"
#include "core/base/panic.h"
#include "gateway/gateway.h"
#include "tests/unit/gateway/fakes/fake_sluice.h"

#define QUIET_MS         100 /* who says nothing for so long won't */
#define RESET_EVERY      512
#define CONNECT_TRIES    50
#define CONNECT_PAUSE_US 100000

int LLVMFuzzerInitialize(int *argc, char ***argv);
int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size);

static struct gateway *gateway;
static pthread_t thread;

static void expect_success(const char *text);

static void *run(void *arg)
{
    gateway_run(arg);
    return NULL;
}

static void stop(void)
{
    gateway_stop(gateway);
    pthread_join(thread, NULL);
    gateway_destroy(gateway);
    fake_reset();
    ASSERT(fake_values() == 0);
}

int LLVMFuzzerInitialize(int *argc, char ***argv)
{
    static const char *const nodes[] = {"shm:none"};
    const struct gateway_options options = {
        .listen = "127.0.0.1:0", .nodes = nodes, .node_count = 1, .value_bytes_max = 1 << 16};
    char error[256];
    (void)argc;
    (void)argv;
    log_set_level(LOG_LEVEL_NONE);
    if (gateway_create(&options, &gateway, error, sizeof(error)) != SLUICE_OK ||
        pthread_create(&thread, NULL, run, gateway) != 0)
        PANIC("%s", error);
    atexit(stop);
    expect_success("POST /v1/bulk\nContent-Type: application/x-ndjson\n\n{\"key\":\"a\",\"value\":1}");
    expect_success("GET /v1/aggregates/a?step=1h");
    expect_success("GET /v1/aggregates/a?step=1h\nAccept: text/csv");
    expect_success("GET /v1/columns/a");
    return 0;
}

static void append(struct bytes *out, const void *data, size_t size)
{
    ASSERT(bytes_append(out, data, size) == SLUICE_OK);
}

static void append_text(struct bytes *out, const char *text)
{
    append(out, text, strlen(text));
}

static void make_request(const uint8_t *data, size_t size, struct bytes *out)
{
    char length[64];
    const uint8_t *end = memmem(data, size, "\n\n", 2);
    size_t head = end == NULL ? size : (size_t)(end - data);
    const uint8_t *body = end == NULL ? data + size : end + 2;
    size_t body_size = (size_t)(data + size - body);
    for (size_t at = 0; at < head;) {
        const uint8_t *line = memchr(data + at, '\n', head - at);
        size_t line_size = line == NULL ? head - at : (size_t)(line - data) - at;
        append(out, data + at, line_size);
        append_text(out, at == 0 ? " HTTP/1.1\r\nHost: localhost\r\n" : "\r\n");
        at += line_size + 1;
    }
    snprintf(length, sizeof(length), "Content-Length: %zu\r\n\r\n", body_size);
    append_text(out, body_size > 0 ? length : "\r\n");
    append(out, body, body_size);
}

static int connect_to_gateway(void)
{
    const struct sockaddr_in address = {
        .sin_family = AF_INET, .sin_port = htons(gateway_port(gateway)), .sin_addr.s_addr = htonl(INADDR_LOOPBACK)};
    /* Closed with a reset: thousands of connections a second would use up the ports. */
    const struct linger linger = {.l_onoff = 1};
    for (unsigned tries = 1;; tries++) {
        int fd = socket(AF_INET, SOCK_STREAM | SOCK_CLOEXEC, 0);
        ASSERT(fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_LINGER, &linger, sizeof(linger)) == 0);
        if (connect(fd, (const struct sockaddr *)&address, sizeof(address)) == 0)
            return fd;
        /* Others on this machine take ports too. */
        if (tries == CONNECT_TRIES)
            PANIC("the gateway takes no connection: %s", strerror(errno));
        close(fd);
        usleep(CONNECT_PAUSE_US);
    }
}

/* A back end that always fails would hide the code of its responses from the fuzzer. */
static void expect_success(const char *text)
{
    char status[sizeof("HTTP/1.1 200")] = "";
    struct bytes request = {0};
    make_request((const uint8_t *)text, strlen(text), &request);
    int fd = connect_to_gateway();
    ASSERT(send(fd, request.data, request.size, MSG_NOSIGNAL) == (ssize_t)request.size);
    if (recv(fd, status, sizeof(status) - 1, MSG_WAITALL) <= 0 || strcmp(status, "HTTP/1.1 200") != 0)
        PANIC("expected 200, but got \"%s\" for %s", status, text);
    close(fd);
    bytes_free(&request);
}

/* The gateway writes these documents without a JSON library. One that is cut off is not checked. */
static void check_json(const char *answer, size_t size)
{
    const char *body = memmem(answer, size, "\r\n\r\n{", 5);
    const char *length = body == NULL ? NULL : memmem(answer, (size_t)(body - answer), "\nContent-Length: ", 17);
    if (length == NULL || memmem(answer, (size_t)(body - answer), "json\r", 5) == NULL)
        return;
    body += 4;
    const size_t body_size = strtoul(length + 17, NULL, 10);
    if (body_size > (size_t)(answer + size - body))
        return;
    json_error_t error;
    json_t *document = json_loadb(body, body_size, JSON_ALLOW_NUL | JSON_DECODE_INT_AS_REAL, &error);
    if (document == NULL)
        PANIC("%s in %.*s", error.text, (int)body_size, body);
    json_decref(document);
}

static bool starts_with(const uint8_t *data, size_t size, const char *text)
{
    return size >= strlen(text) && memcmp(data, text, strlen(text)) == 0;
}

/* The first line tells how it went. */
static void check_answer(const char *answer, size_t size)
{
    if (size == 0)
        return; /* closed without a word: half a request, or none */
    ASSERT(size > 12 && memcmp(answer, "HTTP/1.", 7) == 0);
    ASSERT(memcmp(answer + 9, "500", 3) != 0);
}

static void exchange(int fd, const uint8_t *data, size_t size)
{
    char answer[4096], rest[65536];
    size_t have = 0, at = 0;
    struct pollfd wait = {.fd = fd, .events = POLLIN | POLLOUT};
    while (poll(&wait, 1, QUIET_MS) > 0) {
        if ((wait.revents & POLLOUT) != 0 && at < size) {
            ssize_t sent = send(fd, data + at, size - at, MSG_NOSIGNAL | MSG_DONTWAIT);
            if (sent <= 0)
                break;
            at += (size_t)sent;
        }
        if (at == size && (wait.events & POLLOUT) != 0) {
            wait.events = POLLIN;
            (void)shutdown(fd, SHUT_WR);
        }
        if ((wait.revents & (POLLIN | POLLHUP | POLLERR)) == 0)
            continue;
        bool room = have < sizeof(answer);
        ssize_t got = recv(fd, room ? answer + have : rest, room ? sizeof(answer) - have : sizeof(rest), MSG_DONTWAIT);
        if (got <= 0)
            break;
        have += room ? (size_t)got : 0;
        if (room && memmem(answer, have, "text/event-stream", 17) != NULL)
            break; /* it has no end */
    }
    check_answer(answer, have);
    if (starts_with(data, size, "POST /v1/bulk") || starts_with(data, size, "GET /v1/aggregates"))
        check_json(answer, have);
}

int LLVMFuzzerTestOneInput(const uint8_t *data, size_t size)
{
    static unsigned count;
    struct bytes request = {0};
    if (size == 0)
        return 0;
    if (++count % RESET_EVERY == 0)
        fake_reset();
    if (data[0] == 0)
        append(&request, data + 1, size - 1);
    else
        make_request(data + 1, size - 1, &request);
    int fd = connect_to_gateway();
    exchange(fd, request.data, request.size);
    close(fd);
    bytes_free(&request);
    return 0;
}
