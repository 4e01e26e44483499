/* libmicrohttpd, driven from outside: its epoll descriptor is one of the loop's, and a connection that waits for the
 * store is suspended. Suspending, resuming and queueing happen in the loop's thread alone, so the library's own wake-up
 * channel is not needed (in this mode it does not create one). */
#include <poll.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "api/sluice_group.h"
#include "core/base/log/log.h"
#include "core/base/panic.h"
#include "gateway/http/common/linger.h"
#include "gateway/http/common/send_ring.h"
#include "gateway/http/handlers/bulk.h"
#include "gateway/http/handlers/large.h"
#include "gateway/http/influx/influx.h"
#include "gateway/http/integrity.h"
#include "gateway/http/listener.h"
#include "gateway/service/auth/certificate.h"

#define CUT_LINES_MAX     100u
#define ARRIVING_CHECK_NS NS_PER_S

/* --- Connections ------------------------------------------------------------------------------------------------- */

static void peer_leave(struct http_server *server, struct peer *peer)
{
    if (peer->list == NULL)
        return;
    struct peer **last = peer->list == &server->waiting ? &server->waiting_last : &server->uploading_last;
    if (peer->previous != NULL)
        peer->previous->next = peer->next;
    else
        *peer->list = peer->next;
    if (peer->next != NULL)
        peer->next->previous = peer->previous;
    else
        *last = peer->previous;
    peer->list = NULL;
}

static void peer_enter(struct http_server *server, struct peer *peer, struct peer **list)
{
    peer_leave(server, peer);
    struct peer **last = list == &server->waiting ? &server->waiting_last : &server->uploading_last;
    peer->since_ns = server->service->now_ns;
    peer->list = list;
    peer->next = NULL;
    peer->previous = *last;
    if (*last != NULL)
        (*last)->next = peer;
    else
        *list = peer;
    *last = peer;
}

/* libmicrohttpd has no call that ends a connection: it learns of it from the socket. */
static void peer_cut(struct peer *peer)
{
    shutdown(peer->fd, SHUT_RDWR);
}

/* A client may send a byte now and then and so keep the library's own timeout away; here the whole counts. */
static void on_waiting_timer(struct service_timer *timer)
{
    struct http_server *self = (struct http_server *)((char *)timer - offsetof(struct http_server, waiting_timer));
    struct peer *peer;
    while ((peer = self->waiting) != NULL && self->service->now_ns >= peer->since_ns + HTTP_HEADERS_NS) {
        peer_cut(peer);
        peer_leave(self, peer);
    }
    if (peer != NULL)
        service_timer_set(self->service, timer, peer->since_ns + HTTP_HEADERS_NS);
}

/* libmicrohttpd waits for a new epoll edge after a short read, so it misses a close that arrived with those bytes.
 * Shutting down a direction that is already closed raises an edge, and discards nothing. Returns whether any request
 * is still arriving. */
static bool signal_missed_closes(struct http_server *self)
{
    bool arriving = false;
    for (const struct request *request = self->in_flight; request != NULL; request = request->next) {
        if (request->stage == STAGE_RUNNING)
            continue;
        arriving = true;
        struct pollfd closed = {.fd = request->peer->fd, .events = POLLRDHUP};
        if (poll(&closed, 1, 0) == 1)
            shutdown(closed.fd, SHUT_RD);
    }
    return arriving;
}

static void on_arriving_timer(struct service_timer *timer)
{
    struct http_server *self = (struct http_server *)((char *)timer - offsetof(struct http_server, arriving_timer));
    struct peer *next;
    for (struct peer *peer = self->uploading; peer != NULL; peer = next) {
        next = peer->next;
        uint64_t took_ns = self->service->now_ns - peer->since_ns;
        uint64_t due = took_ns / NS_PER_S * HTTP_BODY_RATE;
        if (took_ns > HTTP_BODY_GRACE_NS && peer->request->body_bytes < due) {
            peer_cut(peer);
            peer_leave(self, peer);
        }
    }
    if (signal_missed_closes(self))
        service_timer_set(self->service, timer, self->service->now_ns + ARRIVING_CHECK_NS);
}

static void wait_for_request(struct http_server *self, struct peer *peer)
{
    peer_enter(self, peer, &self->waiting);
    if (!self->waiting_timer.armed)
        service_timer_set(self->service, &self->waiting_timer, self->service->now_ns + HTTP_HEADERS_NS);
}

static void wait_for_body(struct http_server *self, struct peer *peer, struct request *request)
{
    peer_enter(self, peer, &self->uploading);
    peer->request = request;
}

/* NULL: no memory; on_target refuses its requests then. */
static struct peer *peer_create(struct http_server *self, struct MHD_Connection *connection)
{
    struct peer *peer = calloc(1, sizeof(*peer));
    if (peer == NULL)
        return NULL;
    peer->fd = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD)->connect_fd;
    if (self->first_pair != NULL) {
        /* libmicrohttpd cannot replace its certificate, but a session takes another one before its handshake. */
        peer->pair = certificate_current(self->service->shared->certificate);
        (void)gnutls_credentials_set(server__tls_session(connection), GNUTLS_CRD_CERTIFICATE, peer->pair->credentials);
    }
    self->service->metrics.connections++;
    wait_for_request(self, peer);
    return peer;
}

static void peer_destroy(struct http_server *self, struct peer *peer)
{
    if (peer->unread && !self->service->closing)
        linger_add(self->linger, peer->fd);
    peer_leave(self, peer);
    self->service->metrics.connections--;
    certificate_release(peer->pair);
    free(peer);
}

static void on_connection(void *arg, struct MHD_Connection *connection, void **context,
                          enum MHD_ConnectionNotificationCode code)
{
    struct http_server *self = arg;
    if (code == MHD_CONNECTION_NOTIFY_STARTED) {
        self->adopted = true;
        *context = peer_create(self, connection);
        return;
    }
    if (*context != NULL)
        peer_destroy(self, *context);
    *context = NULL;
    listener_release(self->listener, self);
}

void server__adopt(struct http_server *self, int fd, const struct sockaddr *address, socklen_t address_size)
{
    self->adopted = false;
    if (self->daemon != NULL)
        (void)MHD_add_connection(self->daemon, fd, address, address_size); /* it closes the socket if it fails */
    else
        close(fd);
    if (!self->adopted)
        listener_release(self->listener, self);
}

/* --- Requests ---------------------------------------------------------------------------------------------------- */

/* The gateway parses its own copy of the query. libmicrohttpd would spend 64 bytes of the connection's pool on each
 * parameter, and version 0.9.75 never responds if that exhausts the pool. `target` lies in its writable read buffer,
 * which it parses after this callback. */
static void hide_query(const char *target)
{
    char *mark = strchr(target, '?');
    if (mark != NULL)
        mark[1] = '\0';
}

static void *on_target(void *arg, const char *target, struct MHD_Connection *connection)
{
    struct http_server *self = arg;
    const union MHD_ConnectionInfo *info = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT);
    if (info == NULL || info->socket_context == NULL)
        return NULL;
    if (target == NULL)
        target = "";
    struct request *request = request__create(self, connection, target);
    hide_query(target);
    if (request != NULL) {
        request->peer = info->socket_context;
        request->peer->unread = true; /* libmicrohttpd refuses some headers by itself */
    }
    if (!self->arriving_timer.armed)
        service_timer_set(self->service, &self->arriving_timer, self->service->now_ns + ARRIVING_CHECK_NS);
    return request;
}

/* The path is decoded where it is known what it means. */
static size_t keep_escaped(void *arg, struct MHD_Connection *connection, char *text)
{
    (void)arg;
    (void)connection;
    return strlen(text);
}

#define BUSY_TEXT       "requests in flight have reached the gateway's --memory limit; try again"
#define TOO_LARGE_BYTES 96u

static const char *too_large(const struct request *request, char text[TOO_LARGE_BYTES])
{
    if (request__parameter(request, "upload", NULL) != NULL)
        snprintf(text, TOO_LARGE_BYTES, HTTP_UPLOAD_LIMIT_FORMAT,
                 (unsigned long long)request->call.service->object_bytes_max);
    else
        snprintf(text, TOO_LARGE_BYTES, "the body is larger than the limit of %llu bytes%s",
                 (unsigned long long)request->body_limit,
                 request->body_limit == request->call.service->options->memory_max ? " (--memory)" : "");
    return text;
}

static void refuse_body(struct request *request, enum sluice_status status, const char *what)
{
    char detail[TOO_LARGE_BYTES];
    request->body_refused = true;
    request->over_limit = status == SLUICE_TOO_LARGE;
    read_ahead_abandon(&request->read_ahead);
    collect__free(&request->body);
    upload__close(request);
    reply__problem(request, status, "%s", request->over_limit ? too_large(request, detail) : what);
}

/* libmicrohttpd sends no response in the middle of a body, and a chunked body need never end. */
static void interrupt_body(struct request *request, enum sluice_status status, const char *detail)
{
    struct emit problem = {0}, out = {0}, members = {0};
    const char *origin = request->headers.origin;
    unsigned http = influx__error_status(request, (unsigned)sluice_status_http(status));
    reply__problem_emit(&problem, status, http, detail, influx__error_members(request, detail, &members));
    emit_free(&members);
    emit_text(&out, "HTTP/1.1 ");
    emit_u64(&out, http);
    emit_char(&out, ' ');
    emit_text(&out, http == 413 ? "Content Too Large" : MHD_get_reason_phrase_for(http));
    emit_text(&out, "\r\nConnection: close\r\nContent-Type: application/problem+json\r\n");
    if (http == 429 || http == 503)
        emit_text(&out, "Retry-After: 1\r\n");
    if (origin != NULL && origin__allowed(request->server, origin)) {
        emit_text(&out, "Access-Control-Allow-Origin: ");
        emit_text(&out, origin);
        emit_text(&out, "\r\n");
    }
    emit_text(&out, "Content-Length: ");
    emit_u64(&out, problem.out.size);
    emit_text(&out, "\r\n\r\n");
    emit_bytes(&out, problem.out.data, problem.out.size);
    if (!problem.failed && !out.failed)
        (void)server__send(request, out.out.data, out.out.size);
    request->status = http;
    service_outcome(&request->call, status, detail);
    request->replied = true;
    emit_free(&problem);
    emit_free(&out);
}

/* False: so much more of a refused body has come that the connection is to be closed. */
static bool drain_body(struct request *request)
{
    char detail[TOO_LARGE_BYTES];
    bool busy = !request->over_limit && request->body_limit > SERVICE_VALUE_BYTES_MAX && request->method == METHOD_PUT;
    if (request->body_bytes <= (busy ? SERVICE_VALUE_BYTES_MAX : request->body_limit) + HTTP_DRAIN_BYTES_MAX)
        return true;
    interrupt_body(request, busy ? SLUICE_BUSY : SLUICE_TOO_LARGE, busy ? BUSY_TEXT : too_large(request, detail));
    return false;
}

/* False: the connection is to be closed. */
static bool take_chunks(struct request *request, const char *data, size_t size)
{
    const char *why = BUSY_TEXT;
    enum sluice_status status =
        request->upload != NULL || upload__open(request) ? upload__take(request, data, size, &why) : SLUICE_BUSY;
    if (status != SLUICE_OK)
        interrupt_body(request, status, why);
    return status == SLUICE_OK;
}

/* False: the connection is to be closed. */
static bool take_lines(struct request *request, const char *data, size_t size)
{
    const char *why = NULL;
    enum sluice_status status = (influx__is_write(request) ? influx__take : lines__take)(request, data, size, &why);
    if (status != SLUICE_OK)
        interrupt_body(request, status, why);
    return status == SLUICE_OK;
}

/* Is the capacity of the body's buffer its Content-Length? */
static bool body_is_sized(const struct request *request)
{
    return request->body.value != NULL && request->headers.transfer_encoding == NULL;
}

/* With a Content-Length, the value has exactly the body's size, and never moves. */
static void read_rest_ahead(struct request *request)
{
    const struct collect *body = &request->body;
    if (body_is_sized(request) && request->peer->pair == NULL)
        read_ahead_begin(&request->server->read_ahead, &request->read_ahead, request->peer->fd,
                         sluice_value_data(body->value), body->size, body->capacity);
}

/* False: the connection is to be closed. */
static bool take_body(struct request *request, const char *data, size_t size)
{
    request->body_bytes += size;
    metrics_add(&request->call.service->metrics.received_bytes, size);
    if (request->body_refused)
        return drain_body(request);
    if (request->body_bytes > request->body_limit) {
        refuse_body(request, SLUICE_TOO_LARGE, NULL);
        return true;
    }
    if (request->endpoint->body == BODY_NONE)
        return true; /* means nothing for this method */
    if (request->body_bytes <= request->read_ahead.reported)
        data = collect__data(&request->body) + request->body.size;
    if (request->digest != NULL)
        digest_update(request->digest, data, size);
    if (body__is_bulk(request->endpoint->body))
        return take_lines(request, data, size);
    if (request->upload != NULL ||
        (request->endpoint->body == BODY_VALUE && request->body_bytes > SERVICE_VALUE_BYTES_MAX))
        return take_chunks(request, data, size);
    uint64_t limit =
        request->endpoint->body == BODY_VALUE ? request->call.service->options->value_bytes_max : request->body_limit;
    /* No retry could make room for it. */
    if ((body_is_sized(request) ? request->body.capacity : request->body_bytes) >
        request->call.service->options->memory_max) {
        request->body_limit = request->call.service->options->memory_max;
        refuse_body(request, SLUICE_TOO_LARGE, NULL);
        return true;
    }
    bool taken = request__charge(request, size);
    if (taken)
        taken = request->endpoint->body == BODY_LAMBDA ? control__upload_data(request, data, size)
                                                       : collect__append(&request->body, data, size, limit);
    if (!taken && !request->replied)
        refuse_body(request, SLUICE_BUSY, BUSY_TEXT);
    else if (!taken)
        request->body_refused = true;
    else
        read_rest_ahead(request);
    return true;
}

static void queue_held(struct request *request)
{
    struct MHD_Response *response = request->held;
    request->held = NULL;
    if (MHD_queue_response(request->connection, request->status, response) != MHD_YES)
        request->broken = true;
    MHD_destroy_response(response);
}

static bool has_body(const struct request *request)
{
    const struct headers *headers = &request->headers;
    return headers->transfer_encoding != NULL ||
           (headers->content_length != NULL && strcmp(headers->content_length, "0"));
}

/* A short body that is refused is read all the same: an answer that comes before it would close the connection, and
 * perhaps be lost with it. */
static bool worth_draining(const struct request *request)
{
    uint64_t size;
    const struct headers *headers = &request->headers;
    return headers->transfer_encoding == NULL && headers->expect == NULL && headers->content_length != NULL &&
           parse_u64(headers->content_length, strlen(headers->content_length), &size) && size <= HTTP_DRAIN_BYTES_MAX;
}

static enum MHD_Result on_headers(struct request *request, const char *method, const char *version)
{
    request->method = METHOD_OTHER;
    for (size_t i = 0; i < METHOD_OTHER; i++) {
        if (strcmp(route__methods[i], method) == 0)
            request->method = (enum method)i;
    }
    request->stage = STAGE_BODY;
    sluice_group_catch_up(request->call.service->client);
    request->http_1_0 = strcmp(version, "HTTP/1.0") == 0;
    bool accepted = request__open(request);
    if (request->broken)
        return MHD_NO;
    request->peer->unread = request->unframed || has_body(request);
    if (!request->peer->unread) {
        peer_leave(request->server, request->peer);
        return MHD_YES;
    }
    /* A response that is queued before the body makes libmicrohttpd close the connection without reading on. */
    if (request->unframed || (!accepted && !worth_draining(request))) {
        peer_leave(request->server, request->peer);
        queue_held(request);
        return request->broken ? MHD_NO : MHD_YES;
    }
    request->body_refused = !accepted;
    wait_for_body(request->server, request->peer, request);
    return MHD_YES;
}

/* A time-out that the client asked for counts from its request's head on, for it has waited since. (The default is the
 * store's and counts from when the whole request is there: a large body on a slow line is no fault.) */
static bool in_time(struct request *request)
{
    uint64_t waited_ms = (clock_monotonic_ns() - request->started_ns) / NS_PER_MS;
    if (request->call.store.timeout_ms == 0 || request->headers.processing_timeout != NULL ||
        body__is_bulk(request->endpoint->body))
        return true;
    if (waited_ms >= request->call.store.timeout_ms) {
        reply__problem(
            request, SLUICE_DEADLINE,
            "Sluice-Timeout, %u ms, had passed before the whole request arrived, after %llu ms; nothing was applied",
            request->call.store.timeout_ms, (unsigned long long)waited_ms);
        return false;
    }
    request->call.store.timeout_ms -= (uint32_t)waited_ms;
    return true;
}

static enum MHD_Result on_complete(struct request *request)
{
    sluice_group_catch_up(request->call.service->client);
    request->stage = STAGE_RUNNING;
    request->peer->unread = false;
    if (request->peer->request == request) {
        request->peer->request = NULL;
        peer_leave(request->server, request->peer);
    }
    if (request->held != NULL) {
        reply__pace(request);
        queue_held(request);
    } else {
        if (request__passed(request, !request->lapsed) && integrity__check(request) && in_time(request))
            request->endpoint->run(request);
        if (!request->replied) {
            MHD_suspend_connection(request->connection);
            request->suspended = true;
        }
    }
    return request->broken ? MHD_NO : MHD_YES;
}

static enum MHD_Result on_request(void *arg, struct MHD_Connection *connection, const char *url, const char *method,
                                  const char *version, const char *data, size_t *size, void **context)
{
    (void)arg;
    (void)connection;
    (void)url;
    struct request *request = *context;
    if (request == NULL || request->broken)
        return MHD_NO;
    if (request->stage != STAGE_RUNNING && request->call.service->closing)
        return MHD_NO; /* libsluice has been closed */
    if (request->stage == STAGE_NEW)
        return on_headers(request, method, version);
    if (request->stage == STAGE_RUNNING)
        return MHD_YES; /* its answer is on the way */
    if (*size == 0)
        return on_complete(request);
    bool go_on = take_body(request, data, *size);
    *size = 0;
    return go_on && !request->broken ? MHD_YES : MHD_NO;
}

static void on_completed(void *arg, struct MHD_Connection *connection, void **context,
                         enum MHD_RequestTerminationCode code)
{
    struct http_server *self = arg;
    struct request *request = *context;
    *context = NULL;
    if (code != MHD_REQUEST_TERMINATED_COMPLETED_OK)
        server__free_when_closed(self, connection);
    if (request == NULL)
        return;
    if (request->replied)
        metrics_count(&self->service->metrics, request->route != NULL ? request->route->id : METRICS_OTHER,
                      request->status, clock_monotonic_ns() - request->started_ns);
    struct peer *peer = request->peer;
    read_ahead_end(&self->read_ahead, &request->read_ahead);
    request__destroy(request);
    peer->request = NULL;
    wait_for_request(self, peer);
}

/* --- Start and stop ---------------------------------------------------------------------------------------------- */

static void on_log(void *arg, const char *format, va_list arguments) __attribute__((format(printf, 2, 0)));
static void on_log(void *arg, const char *format, va_list arguments)
{
    (void)arg;
    char line[512];
    vsnprintf(line, sizeof(line), format, arguments);
    line[strcspn(line, "\r\n")] = '\0';
    LOG_DEBUG("http", "%s", line);
}

enum sluice_status server__start(struct http_server *self, char *error, size_t error_size)
{
    const struct gateway_options *options = self->service->options;
    struct certificate *certificate = self->service->shared->certificate;
    const struct certificate_pair *pair = self->first_pair =
        certificate != NULL ? certificate_current(certificate) : NULL;
    self->check_origin = auth_is_open(self->service->auth);

    struct MHD_OptionItem tls[] = {
        {MHD_OPTION_HTTPS_MEM_CERT, 0, pair != NULL ? pair->chain : NULL},
        {MHD_OPTION_HTTPS_MEM_KEY, 0, pair != NULL ? pair->key : NULL},
        {MHD_OPTION_HTTPS_PRIORITIES, 0, (void *)(uintptr_t) "NORMAL:-VERS-TLS1.0:-VERS-TLS1.1"},
        {MHD_OPTION_END, 0, NULL},
    };
    struct MHD_OptionItem none[] = {{MHD_OPTION_END, 0, NULL}};
    unsigned flags = MHD_USE_ERROR_LOG | MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME | MHD_USE_TURBO |
                     MHD_USE_NO_LISTEN_SOCKET | (pair != NULL ? MHD_USE_TLS : 0);
#if MHD_VERSION >= 0x00097707
    flags |= MHD_USE_NO_THREAD_SAFETY; /* or MHD_add_connection would only queue, which server__adopt cannot follow */
#endif
    size_t pool_bytes = options->large_uploads ? HTTP_LARGE_POOL_BYTES : HTTP_POOL_BYTES;
    self->daemon = MHD_start_daemon(
        flags, 0, NULL, NULL, on_request, self, MHD_OPTION_EXTERNAL_LOGGER, on_log, self, MHD_OPTION_URI_LOG_CALLBACK,
        on_target, self, MHD_OPTION_UNESCAPE_CALLBACK, keep_escaped, self, MHD_OPTION_NOTIFY_COMPLETED, on_completed,
        self, MHD_OPTION_NOTIFY_CONNECTION, on_connection, self, MHD_OPTION_CONNECTION_LIMIT, options->connections_max,
        MHD_OPTION_CONNECTION_TIMEOUT, HTTP_IDLE_S, MHD_OPTION_CONNECTION_MEMORY_LIMIT, pool_bytes,
        MHD_OPTION_STRICT_FOR_CLIENT, 1, MHD_OPTION_SIGPIPE_HANDLED_BY_APP, 1, MHD_OPTION_ARRAY,
        pair != NULL ? tls : none, MHD_OPTION_END);
    if (self->daemon == NULL) {
        snprintf(error, error_size, "cannot serve HTTP on %s", options->listen);
        return SLUICE_IO;
    }
    self->waiting_timer.run = on_waiting_timer;
    self->arriving_timer.run = on_arriving_timer;
    return SLUICE_OK;
}

void http_log_cut(const struct http_server *self)
{
    const struct request *request = self->in_flight;
    for (unsigned lines = 0; request != NULL && lines < CUT_LINES_MAX; request = request->next, lines++) {
        struct emit target = {0};
        /* InfluxDB's clients put a password into the query, on any of their paths. */
        const size_t shown = strcspn(request->storage, strncmp(request->storage, "/v1/", 4) == 0 ? "" : "?");
        emit_string(&target, request->storage, shown < 200 ? shown : 200);
        LOG_WARN("gateway", "shutdown cuts off %s %.*s after %llu ms, %s; %llu bytes were received",
                 request->stage == STAGE_NEW || request->method == METHOD_OTHER ? "a request for"
                                                                                : route__methods[request->method],
                 (int)target.out.size, target.failed ? "" : (const char *)target.out.data,
                 (unsigned long long)((clock_monotonic_ns() - request->started_ns) / NS_PER_MS),
                 request->stage != STAGE_RUNNING ? "while receiving it"
                 : request->replied              ? "while sending the response"
                                                 : "while waiting for the store",
                 (unsigned long long)request->body_bytes);
        emit_free(&target);
    }
}

void server__stop(struct http_server *self)
{
    if (self->daemon != NULL)
        MHD_stop_daemon(self->daemon);
    self->daemon = NULL;
    certificate_release(self->first_pair);
}
