/* The HTTP server's part in the event loop. */
#include "gateway/http/http.h"

#include <errno.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>

#include "core/base/panic.h"
#include "gateway/http/common/linger.h"
#include "gateway/http/common/send_ring.h"
#include "gateway/http/common/stream.h"
#include "gateway/http/listener.h"

static bool add_fd(struct http_server *self, int fd, void *mark)
{
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = mark};
    return epoll_ctl(self->epoll_fd, EPOLL_CTL_ADD, fd, &event) == 0;
}

enum sluice_status http_start(struct service *service, struct listener *listener, int epoll_fd,
                              struct http_server **out, char *error, size_t error_size)
{
    struct http_server *self = *out = malloc(sizeof(*self));
    if (self == NULL) {
        (void)snprintf(error, error_size, "no memory");
        return SLUICE_MEMORY;
    }
    *self = (struct http_server){
        .service = service, .listener = listener, .loopback = listener_is_loopback(listener), .epoll_fd = epoll_fd};
    listener_add_server(listener, self);
    route__init();
    enum sluice_status status = server__start(self, error, error_size);
    if (status != SLUICE_OK)
        return status;
    const union MHD_DaemonInfo *info = MHD_get_daemon_info(self->daemon, MHD_DAEMON_INFO_EPOLL_FD);
    self->linger = linger_create(service);
    self->ring = send_ring_create();
    if (info != NULL && self->ring != NULL && self->linger != NULL &&
        add_fd(self, linger_fd(self->linger), self->linger) && add_fd(self, info->epoll_fd, self->daemon))
        return SLUICE_OK;
    (void)snprintf(error, error_size, "cannot set up the loop: %s", strerror(errno));
    return SLUICE_IO;
}

bool http_on_event(struct http_server *self, void *mark)
{
    if (mark == self->linger)
        linger_process(self->linger);
    else if (mark != self->daemon)
        stream__on_socket(mark);
    return mark == self->daemon;
}

static void run_daemon(struct http_server *self)
{
    read_ahead_use(&self->read_ahead);
    (void)MHD_run(self->daemon);
    read_ahead_use(NULL);
}

/* libmicrohttpd reads about 7 KiB of a body per run, and a turn of the loop costs as much again. */
void http_receive(struct http_server *self)
{
    enum { RUNS_MAX = 32, FULL_READ_BYTES = 4096 };
    for (int i = 0; i < RUNS_MAX; i++) {
        uint64_t before = self->service->metrics.received_bytes;
        run_daemon(self);
        if (self->uploading == NULL || self->service->metrics.received_bytes < before + FULL_READ_BYTES)
            return;
    }
}

void http_respond(struct http_server *self)
{
    stream__wake_some(self);
    for (int i = 0; self->resumed && i < 4; i++) {
        self->resumed = false;
        run_daemon(self);
        /* A connection that was resumed is written to in the turn after the one that resumed it. */
        if (http_timeout_ns(self) == 0)
            run_daemon(self);
        sluice_process(self->service->client);
    }
}

bool http_has_work(struct http_server *self)
{
    return self->resumed || self->wakes != NULL || http_timeout_ns(self) == 0;
}

uint64_t http_timeout_ns(struct http_server *self)
{
    unsigned long long ms;
    return MHD_get_timeout(self->daemon, &ms) == MHD_YES ? ms * NS_PER_MS : UINT64_MAX;
}

uint64_t http_requests(const struct http_server *self)
{
    return self->service->metrics.in_flight;
}

void http_destroy(struct http_server *self)
{
    if (self == NULL)
        return;
    while (self->daemon != NULL && self->wakes != NULL)
        stream__wake_some(self);
    for (int i = 0; i < 8 && self->daemon != NULL; i++)
        run_daemon(self);
    server__stop(self);
    send_ring_destroy(self->ring);
    linger_destroy(self->linger);
    ASSERT(http_requests(self) == 0);
    free(self);
}
