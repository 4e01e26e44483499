/* What a handler may do with the connection of its request. */
#include "gateway/http/common/send_ring.h"
#include "gateway/http/http__.h"

bool request__charge(struct request *request, uint64_t bytes)
{
    if (!service_charge(request->call.service, bytes))
        return false;
    request->memory += bytes;
    return true;
}

void server__pause_body(struct request *request, bool pause)
{
    if (request->paused == pause)
        return;
    request->paused = pause;
    if (pause) {
        MHD_suspend_connection(request->connection);
    } else {
        request->server->resumed = true;
        MHD_resume_connection(request->connection);
    }
}

/* When a body ends its connection, libmicrohttpd frees it only after all connections that have been idle for longer,
 * which takes up to HTTP_IDLE_S. It visits connections with a timeout of their own in every run. */
void server__free_when_closed(struct http_server *self, struct MHD_Connection *connection)
{
    (void)MHD_set_connection_option(connection, MHD_CONNECTION_OPTION_TIMEOUT, HTTP_IDLE_S + 1);
    self->resumed = true;
}

gnutls_session_t server__tls_session(struct MHD_Connection *connection)
{
    return MHD_get_connection_info(connection, MHD_CONNECTION_INFO_GNUTLS_SESSION)->tls_session;
}

ssize_t server__send(struct request *request, const void *data, size_t size)
{
    if (request->peer->pair == NULL)
        return send_now(request->peer->fd, data, size);
    ssize_t sent = gnutls_record_send(server__tls_session(request->connection), data, size);
    return sent == GNUTLS_E_AGAIN || sent == GNUTLS_E_INTERRUPTED ? 0 : sent;
}
