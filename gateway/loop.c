#include "gateway/loop.h"

#include <errno.h>
#include <stdio.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/param.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/system/queue.h"
#include "gateway/http/http.h"
#include "gateway/http/listener.h"

#define EVENTS_MAX 64

static bool wake_on(struct loop *self, int fd)
{
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = self};
    return epoll_ctl(self->epoll_fd, EPOLL_CTL_ADD, fd, &event) == 0;
}

enum sluice_status loop_init(struct loop *self, int wake_fd, char *error, size_t error_size)
{
    self->http_due = true;
    self->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    if (self->epoll_fd >= 0 && wake_on(self, sluice_fd(self->service.client)) &&
        wake_on(self, queue_fd(self->service.jobs)) && wake_on(self, wake_fd))
        return SLUICE_OK;
    (void)snprintf(error, error_size, "cannot set up the loop: %s", strerror(errno));
    return SLUICE_IO;
}

void loop_deinit(struct loop *self)
{
    if (self->epoll_fd >= 0)
        close(self->epoll_fd);
}

void loop_ignore(struct loop *self, int wake_fd)
{
    (void)epoll_ctl(self->epoll_fd, EPOLL_CTL_DEL, wake_fd, NULL);
}

void loop_turn(struct loop *self)
{
    service_run_due(&self->service);
    if (self->http_due)
        http_receive(self->http);
    sluice_process(self->service.client);
    http_respond(self->http);
    service_publish(&self->service);
}

static int sleep_ms(struct loop *self, uint64_t limit_ns)
{
    uint64_t http = http_timeout_ns(self->http), service = service_timeout_ns(&self->service);
    uint64_t ns = MIN(MIN(http, service), limit_ns);
    if (ns == UINT64_MAX)
        return -1;
    uint64_t ms = (ns + NS_PER_MS - 1) / NS_PER_MS;
    return ms < INT32_MAX ? (int)ms : INT32_MAX;
}

static void wait_for_events(struct loop *self, int timeout_ms)
{
    struct epoll_event events[EVENTS_MAX];
    int count = epoll_wait(self->epoll_fd, events, EVENTS_MAX, timeout_ms);
    for (int i = 0; i < count; i++) {
        void *mark = events[i].data.ptr;
        if (mark == self->listener) {
            self->service.now_ns = clock_monotonic_ns();
            listener_accept(self->listener);
            self->http_due = true;
        } else if (mark != self) {
            self->http_due |= http_on_event(self->http, mark);
        }
    }
}

void loop_wait(struct loop *self, uint64_t limit_ns)
{
    self->http_due = http_has_work(self->http);
    if (self->http_due) {
        wait_for_events(self, 0);
        return;
    }
    bool idle = queue_prepare_sleep(self->service.jobs);
    wait_for_events(self, idle && sluice_arm(self->service.client) ? sleep_ms(self, limit_ns) : 0);
    queue_awake(self->service.jobs);
    /* libmicrohttpd's timeouts show nowhere else. */
    self->http_due = self->http_due || http_timeout_ns(self->http) == 0;
}
