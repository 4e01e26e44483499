/* Ends the requests whose credential is no longer valid: watches, downloads, uploads and other streams. */
#include <sys/socket.h>

#include "gateway/http/http__.h"

static bool waits_for_store(const struct request *request)
{
    return request->stage == STAGE_RUNNING && !request->replied;
}

/* A call that the store already has may finish, and so may the document that reports it. */
static bool can_lapse(const struct request *request)
{
    if (request->call.subject == NULL || request->status >= 400)
        return false;
    if (request->stage != STAGE_RUNNING || watch__is_running(request))
        return true;
    return request->replied && request->call.operation->run == NULL && request->call.operation->role == AUTH_READ;
}

static void sweep(struct service_timer *timer)
{
    struct http_server *server = (struct http_server *)((char *)timer - offsetof(struct http_server, lapse_timer));
    for (struct request *request = server->in_flight; request != NULL; request = request->next) {
        /* Since the last sweep, a watch has had time to send its error, and a short request to finish. The socket is
         * shut down because a client that does not read would otherwise keep what is queued for it. */
        if (request->lapsed && !waits_for_store(request)) {
            (void)shutdown(request->peer->fd, SHUT_RDWR);
        } else if (!request->lapsed && can_lapse(request) && !service_recheck(&request->call)) {
            request->lapsed = true;
            if (watch__is_running(request))
                watch__lapse(request);
        }
    }
    if (server->in_flight != NULL)
        lapse__watch(server);
}

void lapse__watch(struct http_server *server)
{
    struct service *service = server->service;
    if (server->lapse_timer.armed || auth_is_open(service->auth))
        return;
    server->lapse_timer.run = sweep;
    service_timer_set(service, &server->lapse_timer, service->now_ns + SERVICE_RECHECK_NS);
}
