#include "gateway/http/listener.h"

#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "core/base/panic.h"
#include "gateway/http/http__.h"

#define BACKLOG     4096
#define ACCEPTS_MAX 16 /* per iteration of the loop, so that requests go on during a flood of connections */
#define RETRY_NS    (100 * NS_PER_MS)

union address {
    struct sockaddr any;
    struct sockaddr_in four;
    struct sockaddr_in6 six;
};

struct listener {
    struct service_timer retry; /* first, so that the timer is the object */
    struct service *service;
    int epoll_fd;
    uint16_t port;
    bool loopback;
    struct http_server *servers[GATEWAY_THREADS_MAX];
    size_t server_count;
    size_t last; /* the server that got the previous connection */

    pthread_mutex_t lock;
    /* Under `lock`, except that the accepting thread, which alone writes `fd`, may read it. */
    int fd;      /* -1: closed */
    bool paused; /* further connections wait in the backlog */
    uint32_t total, connections[GATEWAY_THREADS_MAX];
};

/* A connection on its way to a server. */
struct handover {
    struct service_job job; /* first, so that the job is the object */
    struct http_server *server;
    int fd;
    union address address;
    socklen_t address_size;
};

/* --- Accepting ---------------------------------------------------------------------------------------------------- */

/* Lock held. */
static void set_paused(struct listener *self, bool paused)
{
    struct epoll_event event = {.events = paused ? 0 : EPOLLIN, .data.ptr = self};
    if (self->fd >= 0 && self->paused != paused)
        (void)epoll_ctl(self->epoll_fd, EPOLL_CTL_MOD, self->fd, &event);
    self->paused = paused;
}

void listener_release(struct listener *self, const struct http_server *server)
{
    size_t index = server->service->index;
    pthread_mutex_lock(&self->lock);
    ASSERT(self->connections[index] > 0);
    self->connections[index]--;
    self->total--;
    set_paused(self, false);
    pthread_mutex_unlock(&self->lock);
}

/* Counts a new connection. Servers with equally few take turns. */
static struct http_server *choose(struct listener *self, bool *full)
{
    pthread_mutex_lock(&self->lock);
    size_t best = (self->last + 1) % self->server_count;
    for (size_t step = 2; step <= self->server_count; step++) {
        size_t i = (self->last + step) % self->server_count;
        if (self->connections[i] < self->connections[best])
            best = i;
    }
    self->last = best;
    self->connections[best]++;
    *full = ++self->total >= self->service->options->connections_max;
    set_paused(self, *full);
    pthread_mutex_unlock(&self->lock);
    return self->servers[best];
}

static void arrive(struct service_job *job)
{
    struct handover *self = (struct handover *)job;
    server__adopt(self->server, self->fd, &self->address.any, self->address_size);
    free(self);
}

static void hand_over(struct listener *self, const struct handover *connection)
{
    struct http_server *server = connection->server;
    if (server->service == self->service) {
        server__adopt(server, connection->fd, &connection->address.any, connection->address_size);
        return;
    }
    struct handover *copy = malloc(sizeof(*copy));
    if (copy != NULL) {
        *copy = *connection;
        if (service_post(server->service, &copy->job))
            return;
    }
    free(copy);
    close(connection->fd);
    listener_release(self, server);
}

static void on_retry(struct service_timer *timer)
{
    struct listener *self = (struct listener *)timer;
    pthread_mutex_lock(&self->lock);
    set_paused(self, self->total >= self->service->options->connections_max);
    pthread_mutex_unlock(&self->lock);
}

/* The connection stays in the backlog, so the loop would spin. */
static void wait_for_resources(struct listener *self)
{
    pthread_mutex_lock(&self->lock);
    set_paused(self, true);
    pthread_mutex_unlock(&self->lock);
    service_timer_set(self->service, &self->retry, clock_monotonic_ns() + RETRY_NS);
}

void listener_accept(struct listener *self)
{
    bool full = false;
    for (int i = 0; i < ACCEPTS_MAX && !full && self->fd >= 0; i++) {
        struct handover connection = {.job.run = arrive, .address_size = sizeof(connection.address)};
        connection.fd =
            accept4(self->fd, &connection.address.any, &connection.address_size, SOCK_CLOEXEC | SOCK_NONBLOCK);
        if (connection.fd < 0) {
            if (errno == EMFILE || errno == ENFILE || errno == ENOBUFS || errno == ENOMEM)
                wait_for_resources(self);
            return;
        }
        connection.server = choose(self, &full);
        hand_over(self, &connection);
    }
}

/* --- Start and stop ----------------------------------------------------------------------------------------------- */

static enum sluice_status check_exposure(const struct listener *self, char *error, size_t error_size)
{
    const struct gateway_options *options = self->service->options;
    bool open = auth_is_open(self->service->auth);
    if (self->loopback || options->insecure || (!open && options->tls_certificate_path != NULL))
        return SLUICE_OK;
    (void)snprintf(error, error_size, "%s can be reached from other machines%s, or take the risk with --insecure",
                   options->listen,
                   open ? ": give --tokens FILE, or listen on 127.0.0.1"
                        : " and tokens would cross the network in the clear: give --tls-certificate and --tls-key");
    return SLUICE_INVALID;
}

static enum sluice_status resolve(struct listener *self, struct addrinfo **out, char *error, size_t error_size)
{
    const char *text = self->service->options->listen, *colon = strrchr(text, ':'), *host;
    size_t host_size;
    uint16_t port;
    char name[64];
    if (colon == NULL || !parse_host(text, strlen(text), &host, &host_size, &port) || host_size >= sizeof(name)) {
        (void)snprintf(error, error_size,
                       "the address to listen on must be HOST:PORT, for example 127.0.0.1:8080, not \"%s\"", text);
        return SLUICE_INVALID;
    }
    (void)snprintf(name, sizeof(name), "%.*s", (int)host_size, host);
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM,
                                   .ai_flags = AI_NUMERICHOST | AI_NUMERICSERV | AI_PASSIVE};
    if (getaddrinfo(strcmp(name, "localhost") == 0 ? "127.0.0.1" : name, colon + 1, &hints, out) != 0) {
        (void)snprintf(error, error_size,
                       "\"%s\" is not an address to listen on: HOST must be an IP address or localhost", text);
        return SLUICE_INVALID;
    }
    self->loopback = parse_host_is_loopback(name, host_size);
    return SLUICE_OK;
}

static enum sluice_status listen_on(struct listener *self, const struct addrinfo *where, char *error, size_t error_size)
{
    int one = 1, zero = 0;
    union address bound = {.six = {0}};
    socklen_t size = sizeof(bound);
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = self};
    int fd = self->fd = socket(where->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    if (fd < 0 || setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one)) != 0 ||
        (where->ai_family == AF_INET6 && setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &zero, sizeof(zero)) != 0) ||
        bind(fd, where->ai_addr, where->ai_addrlen) != 0 || listen(fd, BACKLOG) != 0 ||
        getsockname(fd, &bound.any, &size) != 0 || epoll_ctl(self->epoll_fd, EPOLL_CTL_ADD, fd, &event) != 0) {
        (void)snprintf(error, error_size, "cannot listen on %s: %s", self->service->options->listen, strerror(errno));
        return SLUICE_IO;
    }
    self->port = ntohs(where->ai_family == AF_INET6 ? bound.six.sin6_port : bound.four.sin_port);
    return SLUICE_OK;
}

bool listener_check(struct service *service, char *error, size_t error_size)
{
    struct listener self = {.service = service};
    struct addrinfo *where;
    if (resolve(&self, &where, error, error_size) != SLUICE_OK)
        return false;
    freeaddrinfo(where);
    return check_exposure(&self, error, error_size) == SLUICE_OK;
}

enum sluice_status listener_create(struct service *service, int epoll_fd, struct listener **out, char *error,
                                   size_t error_size)
{
    struct listener *self = malloc(sizeof(*self));
    if (self == NULL) {
        (void)snprintf(error, error_size, "no memory");
        return SLUICE_MEMORY;
    }
    *self = (struct listener){.retry.run = on_retry, .service = service, .epoll_fd = epoll_fd, .fd = -1};
    pthread_mutex_init(&self->lock, NULL);
    struct addrinfo *where;
    enum sluice_status status = resolve(self, &where, error, error_size);
    if (status == SLUICE_OK) {
        status = check_exposure(self, error, error_size);
        if (status == SLUICE_OK)
            status = listen_on(self, where, error, error_size);
        freeaddrinfo(where);
    }
    if (status == SLUICE_OK)
        *out = self;
    else
        listener_destroy(self);
    return status;
}

void listener_add_server(struct listener *self, struct http_server *server)
{
    ASSERT(server->service->index == self->server_count);
    self->last = self->server_count;
    self->servers[self->server_count++] = server;
}

void listener_close(struct listener *self)
{
    service_timer_clear(self->service, &self->retry);
    pthread_mutex_lock(&self->lock);
    if (self->fd >= 0) {
        /* A forked child may hold the socket open for a moment, and with it the registration. */
        (void)epoll_ctl(self->epoll_fd, EPOLL_CTL_DEL, self->fd, NULL);
        close(self->fd);
    }
    self->fd = -1;
    pthread_mutex_unlock(&self->lock);
}

void listener_destroy(struct listener *self)
{
    if (self == NULL)
        return;
    listener_close(self);
    pthread_mutex_destroy(&self->lock);
    free(self);
}

uint16_t listener_port(const struct listener *self)
{
    return self->port;
}

bool listener_is_loopback(const struct listener *self)
{
    return self->loopback;
}
