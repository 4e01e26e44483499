#include "gateway/http/pace.h"

#include "gateway/http/http__.h"

#define DELAY_NS    (100 * NS_PER_MS)
#define REPEATED_NS NS_PER_S

static void resume_until(struct http_server *server, uint64_t now_ns)
{
    struct pace *self = &server->pace;
    while (self->first != NULL && self->first->peer->refused_ns + DELAY_NS <= now_ns) {
        struct request *request = self->first;
        self->first = request->paced_next;
        server->resumed = true;
        MHD_resume_connection(request->connection);
    }
    if (self->first != NULL)
        service_timer_set(server->service, &self->timer, self->first->peer->refused_ns + DELAY_NS);
    else
        service_timer_clear(server->service, &self->timer);
}

static void on_timer(struct service_timer *timer)
{
    struct http_server *server = (struct http_server *)((char *)timer - offsetof(struct http_server, pace.timer));
    resume_until(server, server->service->now_ns);
}

void pace__consider(struct request *request)
{
    struct http_server *server = request->server;
    struct service *service = server->service;
    struct pace *self = &server->pace;
    if (request->call.status != SLUICE_RATE_LIMITED && request->call.status != SLUICE_QUOTA_EXCEEDED)
        return;
    uint64_t before_ns = request->peer->refused_ns;
    request->peer->refused_ns = service->now_ns;
    if (before_ns == 0 || service->now_ns - before_ns >= REPEATED_NS || service->draining || service->closing)
        return;
    if (!request->suspended)
        MHD_suspend_connection(request->connection);
    request->suspended = false;
    request->paced_next = NULL;
    *(self->first != NULL ? &self->last->paced_next : &self->first) = request;
    self->last = request;
    if (!self->timer.armed) {
        self->timer.run = on_timer;
        service_timer_set(service, &self->timer, service->now_ns + DELAY_NS);
    }
}

void pace__stop(struct http_server *server)
{
    resume_until(server, UINT64_MAX);
}
