#include "gateway/http/common/linger.h"

#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "gateway/service/service.h"

#define SOCKETS_MAX   32 /* beyond this, the oldest is closed */
#define SILENCE_NS    (5 * NS_PER_S)
#define LIFETIME_NS   (120 * NS_PER_S)
#define DISCARD_BYTES (1u << 20) /* per socket and iteration of the loop */

struct lingering {
    int fd; /* -1: the slot is free */
    uint64_t added_ns, heard_ns;
};

struct linger_set {
    struct service_timer timer; /* first, so that the timer is the object */
    struct service *service;
    int epoll_fd;
    struct lingering sockets[SOCKETS_MAX];
    /* On TCP, MSG_TRUNC discards the bytes without copying them. The buffer exists for memory checkers. */
    char unused[DISCARD_BYTES];
};

static void release(struct linger_set *self, struct lingering *socket)
{
    if (socket->fd < 0)
        return;
    (void)epoll_ctl(self->epoll_fd, EPOLL_CTL_DEL, socket->fd, NULL);
    close(socket->fd);
    *socket = (struct lingering){.fd = -1};
}

static void expire(struct service_timer *timer)
{
    struct linger_set *self = (struct linger_set *)timer;
    uint64_t now = clock_monotonic_ns();
    bool any = false;
    for (struct lingering *socket = self->sockets; socket < self->sockets + SOCKETS_MAX; socket++) {
        if (now >= socket->heard_ns + SILENCE_NS || now >= socket->added_ns + LIFETIME_NS)
            release(self, socket);
        any = any || socket->fd >= 0;
    }
    if (any)
        service_timer_set(self->service, timer, now + NS_PER_S);
}

struct linger_set *linger_create(struct service *service)
{
    struct linger_set *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return NULL;
    self->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    if (self->epoll_fd < 0) {
        free(self);
        return NULL;
    }
    self->service = service;
    self->timer.run = expire;
    for (size_t i = 0; i < SOCKETS_MAX; i++)
        self->sockets[i].fd = -1;
    return self;
}

void linger_destroy(struct linger_set *self)
{
    if (self == NULL)
        return;
    service_timer_clear(self->service, &self->timer);
    for (size_t i = 0; i < SOCKETS_MAX; i++)
        release(self, &self->sockets[i]);
    close(self->epoll_fd);
    free(self);
}

int linger_fd(const struct linger_set *self)
{
    return self->epoll_fd;
}

void linger_process(struct linger_set *self)
{
    struct epoll_event events[SOCKETS_MAX];
    int count = epoll_wait(self->epoll_fd, events, SOCKETS_MAX, 0);
    for (int i = 0; i < count; i++) {
        struct lingering *socket = events[i].data.ptr;
        ssize_t size = recv(socket->fd, self->unused, sizeof(self->unused), MSG_TRUNC | MSG_DONTWAIT);
        if (size > 0)
            socket->heard_ns = clock_monotonic_ns();
        else if (size == 0 || (errno != EAGAIN && errno != EINTR))
            release(self, socket);
    }
}

void linger_add(struct linger_set *self, int fd)
{
    struct lingering *socket = &self->sockets[0];
    for (size_t i = 1; i < SOCKETS_MAX; i++) {
        if (self->sockets[i].added_ns < socket->added_ns)
            socket = &self->sockets[i];
    }
    if (shutdown(fd, SHUT_WR) != 0)
        return; /* the client has reset the connection */
    release(self, socket);
    int copy = fcntl(fd, F_DUPFD_CLOEXEC, 0);
    if (copy < 0)
        return;
    uint64_t now = clock_monotonic_ns();
    *socket = (struct lingering){.fd = copy, .added_ns = now, .heard_ns = now};
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = socket};
    if (epoll_ctl(self->epoll_fd, EPOLL_CTL_ADD, copy, &event) != 0)
        release(self, socket);
    else if (!self->timer.armed)
        service_timer_set(self->service, &self->timer, now + NS_PER_S);
}
