/* gRPC 1.51 has no connection limit, accepts its whole backlog in one loop, and stops listening for good after EMFILE.
 * It offers no hook that can close a new socket, and takes sockets from outside only without TLS. This file therefore
 * defines accept4, which takes precedence over libc's for the whole process, and applies the limit there. Listeners
 * on other ports are passed through. */
#include "gateway/grpc/grpc_accept.h"

#include <dlfcn.h>
#include <errno.h>
#include <netinet/in.h>
#include <pthread.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdlib.h>
#include <sys/socket.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/base/panic.h"

#define SWEEP_PAUSE_FACTOR 10 /* sweeps take at most a tenth of the time */
#define WARNING_PAUSE_NS   (10 * NS_PER_S)

/* gRPC does not report a close. The cookie tells whether a descriptor still is the socket that was accepted. */
struct connection {
    int fd;
    uint64_t cookie;
};

struct accept_limit {
    struct accept_limit *next;
    uint16_t port;
    uint32_t count, count_max;
    uint64_t next_sweep_ns, next_warning_ns;
    atomic_uint_fast64_t refused;
    struct connection connections[]; /* some may be closed by now */
};

static pthread_mutex_t lock = PTHREAD_MUTEX_INITIALIZER;
static struct accept_limit *limits;

/* 0: not an open socket. */
static uint64_t cookie_of(int fd)
{
    uint64_t cookie = 0;
    socklen_t size = sizeof(cookie);
    return getsockopt(fd, SOL_SOCKET, SO_COOKIE, &cookie, &size) == 0 ? cookie : 0;
}

static uint16_t port_of(int fd)
{
    union {
        struct sockaddr any;
        struct sockaddr_in four;
        struct sockaddr_in6 six;
    } address = {.six = {0}};
    socklen_t size = sizeof(address);
    if (getsockname(fd, &address.any, &size) != 0)
        return 0;
    if (address.any.sa_family == AF_INET)
        return ntohs(address.four.sin_port);
    return address.any.sa_family == AF_INET6 ? ntohs(address.six.sin6_port) : 0;
}

static void forget_closed(struct accept_limit *self)
{
    uint64_t began = clock_monotonic_ns();
    if (began < self->next_sweep_ns)
        return;
    uint32_t kept = 0;
    for (uint32_t i = 0; i < self->count; i++) {
        if (cookie_of(self->connections[i].fd) == self->connections[i].cookie)
            self->connections[kept++] = self->connections[i];
    }
    /* Only a sweep that found nothing delays the next one, so that short connections are never refused. */
    if (kept == self->count)
        self->next_sweep_ns = began + (clock_monotonic_ns() - began) * SWEEP_PAUSE_FACTOR;
    self->count = kept;
}

static bool has_room(struct accept_limit *self, int fd)
{
    if (self->count == self->count_max)
        forget_closed(self);
    if (self->count < self->count_max) {
        self->connections[self->count++] = (struct connection){.fd = fd, .cookie = cookie_of(fd)};
        return true;
    }
    atomic_fetch_add(&self->refused, 1);
    uint64_t now = clock_monotonic_ns();
    if (now >= self->next_warning_ns) {
        self->next_warning_ns = now + WARNING_PAUSE_NS;
        LOG_WARN("gateway",
                 "refusing gRPC connections: the limit of %u is reached; raise --grpc-connections or the limit of open "
                 "files",
                 self->count_max);
    }
    return false;
}

static bool admit(int fd)
{
    pthread_mutex_lock(&lock);
    struct accept_limit *limit = limits;
    uint16_t port = limit != NULL ? port_of(fd) : 0;
    while (limit != NULL && limit->port != port)
        limit = limit->next;
    bool admitted = limit == NULL || has_room(limit, fd);
    pthread_mutex_unlock(&lock);
    return admitted;
}

static __typeof__(accept4) *libc_accept4;

__attribute__((constructor)) static void find_libc_accept4(void)
{
    libc_accept4 = (__typeof__(accept4) *)dlsym(RTLD_NEXT, "accept4");
    ASSERT(libc_accept4 != NULL);
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): libc's names are reserved */
__attribute__((visibility("default"))) int accept4(int listener, __SOCKADDR_ARG address, socklen_t *size, int flags)
{
    int fd = libc_accept4(listener, address, size, flags);
    if (fd < 0 || admit(fd))
        return fd;
    close(fd);
    errno = EINTR; /* the one error after which gRPC accepts again at once */
    return -1;
}

struct accept_limit *accept_limit_create(uint16_t port, uint32_t connections_max)
{
    struct accept_limit *self = calloc(1, sizeof(*self) + connections_max * sizeof(struct connection));
    if (self == NULL)
        return NULL;
    self->port = port;
    self->count_max = connections_max;
    pthread_mutex_lock(&lock);
    self->next = limits;
    limits = self;
    pthread_mutex_unlock(&lock);
    return self;
}

void accept_limit_destroy(struct accept_limit *self)
{
    if (self == NULL)
        return;
    pthread_mutex_lock(&lock);
    struct accept_limit **link = &limits;
    while (*link != self)
        link = &(*link)->next;
    *link = self->next;
    pthread_mutex_unlock(&lock);
    free(self);
}

uint64_t accept_limit_refused(const struct accept_limit *self)
{
    return atomic_load(&self->refused);
}
