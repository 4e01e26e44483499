/* libmicrohttpd, driven from outside: its epoll descriptor is one of the loop's, and a connection that waits for the
 * store is suspended. Suspending, resuming and queueing happen in the loop's thread alone, so the library's own wake-up
 * channel is not needed (in this mode it does not create one). */
#include <dlfcn.h>
#include <errno.h>
#include <netdb.h>
#include <netinet/in.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "core/base/log.h"
#include "core/base/panic.h"
#include "gateway/http/large.h"
#include "gateway/http/linger.h"

#define CUT_LINES_MAX 100u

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

static void on_uploading_timer(struct service_timer *timer)
{
    struct http_server *self = (struct http_server *)((char *)timer - offsetof(struct http_server, uploading_timer));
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
    if (self->uploading != NULL)
        service_timer_set(self->service, timer, self->service->now_ns + 5 * NS_PER_S);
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
    if (!self->uploading_timer.armed)
        service_timer_set(self->service, &self->uploading_timer, self->service->now_ns + 5 * NS_PER_S);
}

static void on_connection(void *arg, struct MHD_Connection *connection, void **context,
                          enum MHD_ConnectionNotificationCode code)
{
    struct http_server *self = arg;
    if (code == MHD_CONNECTION_NOTIFY_STARTED) {
        struct peer *peer = calloc(1, sizeof(*peer));
        *context = peer;
        if (peer == NULL)
            return; /* its requests are refused by on_target */
        const union MHD_ConnectionInfo *info = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_CONNECTION_FD);
        peer->fd = info->connect_fd;
        self->service->metrics.connections++;
        wait_for_request(self, peer);
        return;
    }
    if (*context == NULL)
        return;
    struct peer *peer = *context;
    if (peer->unread && !self->service->closing)
        linger_add(self->linger, peer->fd);
    peer_leave(self, peer);
    self->service->metrics.connections--;
    /* Where the limit of connections was reached, its next turn listens again. */
    self->resumed = true;
    free(*context);
    *context = NULL;
}

/* --- Requests ---------------------------------------------------------------------------------------------------- */

static void *on_target(void *arg, const char *target, struct MHD_Connection *connection)
{
    struct http_server *self = arg;
    const union MHD_ConnectionInfo *info = MHD_get_connection_info(connection, MHD_CONNECTION_INFO_SOCKET_CONTEXT);
    if (info == NULL || info->socket_context == NULL)
        return NULL;
    struct request *request = request__create(self, connection, target != NULL ? target : "");
    if (request != NULL) {
        request->peer = info->socket_context;
        request->peer->unread = true; /* libmicrohttpd refuses some headers by itself */
    }
    return request;
}

/* The path is decoded where it is known what it means. */
static size_t keep_escaped(void *arg, struct MHD_Connection *connection, char *text)
{
    (void)arg;
    (void)connection;
    return strlen(text);
}

bool request__charge(struct request *request, uint64_t bytes)
{
    struct http_server *self = request->server;
    if (bytes > self->service->options->memory_max - self->service->memory)
        return false;
    self->service->memory += bytes;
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

#define BUSY_TEXT       "too many bodies are under way at once; try again"
#define TOO_LARGE_BYTES 96u

static const char *too_large(const struct request *request, char text[TOO_LARGE_BYTES])
{
    if (request__parameter(request, "upload", NULL) != NULL)
        snprintf(text, TOO_LARGE_BYTES, HTTP_UPLOAD_LIMIT_FORMAT,
                 (unsigned long long)request->call.service->object_bytes_max);
    else
        snprintf(text, TOO_LARGE_BYTES, "the body is larger than the limit of %llu bytes",
                 (unsigned long long)request->body_limit);
    return text;
}

static void refuse_body(struct request *request, enum sluice_status status, const char *what)
{
    char detail[TOO_LARGE_BYTES];
    request->body_refused = true;
    request->over_limit = status == SLUICE_TOO_LARGE;
    collect__free(&request->body);
    upload__close(request);
    reply__problem(request, status, "%s", request->over_limit ? too_large(request, detail) : what);
}

/* Writes past libmicrohttpd, as far as the socket has room. */
static void send_directly(struct request *request, const struct bytes *bytes)
{
    if (request->server->tls_key == NULL) {
        (void)send(request->peer->fd, bytes->data, bytes->size, MSG_DONTWAIT | MSG_NOSIGNAL);
        return;
    }
    /* The session belongs to the GnuTLS that libmicrohttpd has loaded. */
    const union MHD_ConnectionInfo *info =
        MHD_get_connection_info(request->connection, MHD_CONNECTION_INFO_GNUTLS_SESSION);
    ssize_t (*record_send)(void *, const void *, size_t) = dlsym(RTLD_DEFAULT, "gnutls_record_send");
    if (info != NULL && record_send != NULL)
        (void)record_send(info->tls_session, bytes->data, bytes->size);
}

/* libmicrohttpd sends no response in the middle of a body, and a chunked body need never end. */
static void interrupt_body(struct request *request, enum sluice_status status, const char *detail)
{
    struct emit problem = {0}, out = {0};
    const char *origin = request->headers.origin;
    unsigned http = (unsigned)sluice_status_http(status);
    reply__problem_emit(&problem, status, http, detail, NULL);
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
        send_directly(request, &out.out);
    request->status = http;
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
static bool take_body(struct request *request, const char *data, size_t size)
{
    request->body_bytes += size;
    request->call.service->metrics.received_bytes += size;
    if (request->body_refused)
        return drain_body(request);
    if (request->body_bytes > request->body_limit) {
        refuse_body(request, SLUICE_TOO_LARGE, NULL);
        return true;
    }
    if (request->endpoint->body == BODY_NONE)
        return true; /* means nothing for this method */
    if (request->upload != NULL ||
        (request->endpoint->body == BODY_VALUE && request->body_bytes > SERVICE_VALUE_BYTES_MAX))
        return take_chunks(request, data, size);
    uint64_t limit =
        request->endpoint->body == BODY_VALUE ? request->call.service->options->value_bytes_max : request->body_limit;
    bool taken = request__charge(request, size);
    if (taken)
        taken = request->endpoint->body == BODY_LAMBDA ? control__upload_data(request, data, size)
                                                       : collect__append(&request->body, data, size, limit);
    if (!taken && !request->replied)
        refuse_body(request, SLUICE_BUSY, BUSY_TEXT);
    else if (!taken)
        request->body_refused = true;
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
    if (request->call.store.timeout_ms == 0 || request->headers.processing_timeout != NULL)
        return true;
    if (waited_ms >= request->call.store.timeout_ms) {
        reply__problem(
            request, SLUICE_DEADLINE,
            "Sluice-Timeout, %u ms, had passed before the whole request was here, after %llu ms; nothing was "
            "applied",
            request->call.store.timeout_ms, (unsigned long long)waited_ms);
        return false;
    }
    request->call.store.timeout_ms -= (uint32_t)waited_ms;
    return true;
}

static enum MHD_Result on_complete(struct request *request)
{
    request->stage = STAGE_RUNNING;
    request->peer->unread = false;
    if (request->peer->request == request) {
        request->peer->request = NULL;
        peer_leave(request->server, request->peer);
    }
    if (request->held != NULL) {
        queue_held(request);
    } else {
        if (in_time(request))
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
    (void)connection;
    struct http_server *self = arg;
    struct request *request = *context;
    *context = NULL;
    /* A connection that ends with its request is closed in libmicrohttpd's next turn, for which nothing else may call.
     */
    self->resumed = self->resumed || code != MHD_REQUEST_TERMINATED_COMPLETED_OK;
    if (request == NULL)
        return;
    if (request->replied)
        metrics_count(&self->service->metrics, request->route != NULL ? request->route->id : METRICS_OTHER,
                      request->status, clock_monotonic_ns() - request->started_ns);
    struct peer *peer = request->peer;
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

static enum sluice_status listen_on(struct http_server *self, char *error, size_t error_size)
{
    const char *text = self->service->options->listen, *host;
    size_t host_size;
    uint16_t port;
    const char *colon = strrchr(text, ':');
    char name[64];
    if (colon == NULL || !parse_host(text, strlen(text), &host, &host_size, &port) || host_size >= sizeof(name)) {
        snprintf(error, error_size, "the address to listen on is HOST:PORT, for example 127.0.0.1:8080, not \"%s\"",
                 text);
        return SLUICE_INVALID;
    }
    snprintf(name, sizeof(name), "%.*s", (int)host_size, host);
    struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_NUMERICHOST | AI_NUMERICSERV | AI_PASSIVE};
    struct addrinfo *found = NULL;
    if (getaddrinfo(strcmp(name, "localhost") == 0 ? "127.0.0.1" : name, colon + 1, &hints, &found) != 0) {
        snprintf(error, error_size, "\"%s\" is no address to listen on: HOST is an IP address or localhost", text);
        return SLUICE_INVALID;
    }
    self->loopback = parse_host_is_loopback(name, host_size);
    int one = 1, zero = 0;
    int fd = socket(found->ai_family, SOCK_STREAM | SOCK_CLOEXEC | SOCK_NONBLOCK, 0);
    bool bound =
        fd >= 0 && setsockopt(fd, SOL_SOCKET, SO_REUSEADDR, &one, sizeof(one)) == 0 &&
        (found->ai_family != AF_INET6 || setsockopt(fd, IPPROTO_IPV6, IPV6_V6ONLY, &zero, sizeof(zero)) == 0) &&
        bind(fd, found->ai_addr, found->ai_addrlen) == 0 && listen(fd, 4096) == 0;
    freeaddrinfo(found);
    if (!bound) {
        snprintf(error, error_size, "cannot listen on %s: %s", text, strerror(errno));
        if (fd >= 0)
            close(fd);
        return SLUICE_IO;
    }
    union {
        struct sockaddr_storage storage;
        struct sockaddr_in four;
        struct sockaddr_in6 six;
    } address;
    socklen_t size = sizeof(address);
    if (getsockname(fd, (struct sockaddr *)&address.storage, &size) == 0)
        self->port = ntohs(address.storage.ss_family == AF_INET6 ? address.six.sin6_port : address.four.sin_port);
    self->listen_fd = fd;
    return SLUICE_OK;
}

static char *read_pem(const char *path, char *error, size_t error_size)
{
    FILE *file = fopen(path, "re");
    char *text = calloc(1, (1u << 20) + 1);
    size_t size = file != NULL && text != NULL ? fread(text, 1, 1u << 20, file) : 0;
    if (size == 0) {
        snprintf(error, error_size, "cannot read the PEM file %s: %s", path,
                 errno != 0 ? strerror(errno) : "it is empty");
        free(text);
        text = NULL;
    }
    if (file != NULL)
        fclose(file);
    return text;
}

static enum sluice_status check_exposure(const struct http_server *self, char *error, size_t error_size)
{
    if (self->loopback || self->service->options->insecure)
        return SLUICE_OK;
    if (auth_is_open(self->service->auth)) {
        snprintf(error, error_size,
                 "%s can be reached from other machines: give --tokens FILE, or listen on 127.0.0.1, or take the risk "
                 "with --insecure",
                 self->service->options->listen);
        return SLUICE_INVALID;
    }
    if (self->service->options->tls_certificate_path == NULL) {
        snprintf(error, error_size,
                 "%s can be reached from other machines and tokens would cross the network in the clear: give "
                 "--tls-certificate and "
                 "--tls-key, or take the risk with --insecure",
                 self->service->options->listen);
        return SLUICE_INVALID;
    }
    return SLUICE_OK;
}

static enum sluice_status load_tls(struct http_server *self, char *error, size_t error_size)
{
    const struct gateway_options *options = self->service->options;
    if ((options->tls_certificate_path == NULL) != (options->tls_key_path == NULL)) {
        snprintf(error, error_size, "TLS needs both a certificate and its key");
        return SLUICE_INVALID;
    }
    if (options->tls_key_path == NULL)
        return SLUICE_OK;
    self->tls_certificate = read_pem(options->tls_certificate_path, error, error_size);
    if (self->tls_certificate == NULL)
        return SLUICE_IO;
    self->tls_key = read_pem(options->tls_key_path, error, error_size);
    return self->tls_key != NULL ? SLUICE_OK : SLUICE_IO;
}

enum sluice_status server__start(struct http_server *self, char *error, size_t error_size)
{
    enum sluice_status status = load_tls(self, error, error_size);
    if (status == SLUICE_OK)
        status = listen_on(self, error, error_size);
    if (status == SLUICE_OK)
        status = check_exposure(self, error, error_size);
    if (status != SLUICE_OK)
        return status;
    self->check_origin = auth_is_open(self->service->auth);

    struct MHD_OptionItem tls[] = {
        {MHD_OPTION_HTTPS_MEM_CERT, 0, self->tls_certificate},
        {MHD_OPTION_HTTPS_MEM_KEY, 0, self->tls_key},
        {MHD_OPTION_HTTPS_PRIORITIES, 0, (void *)(uintptr_t) "NORMAL:-VERS-TLS1.0:-VERS-TLS1.1"},
        {MHD_OPTION_END, 0, NULL},
    };
    struct MHD_OptionItem none[] = {{MHD_OPTION_END, 0, NULL}};
    unsigned flags = MHD_USE_ERROR_LOG | MHD_USE_EPOLL | MHD_ALLOW_SUSPEND_RESUME | MHD_USE_TURBO |
                     (self->tls_key != NULL ? MHD_USE_TLS : 0);
    /* clang-format off: one option a line */
    size_t pool_bytes = self->service->options->large_uploads ? HTTP_LARGE_POOL_BYTES : HTTP_POOL_BYTES;
    self->daemon = MHD_start_daemon(
        flags, self->port, NULL, NULL, on_request, self, MHD_OPTION_LISTEN_SOCKET, self->listen_fd,
        MHD_OPTION_EXTERNAL_LOGGER, on_log, self, MHD_OPTION_URI_LOG_CALLBACK, on_target, self,
        MHD_OPTION_UNESCAPE_CALLBACK, keep_escaped, self, MHD_OPTION_NOTIFY_COMPLETED, on_completed, self,
        MHD_OPTION_NOTIFY_CONNECTION, on_connection, self, MHD_OPTION_CONNECTION_LIMIT,
        self->service->options->connections_max, MHD_OPTION_CONNECTION_TIMEOUT, HTTP_IDLE_S,
        MHD_OPTION_CONNECTION_MEMORY_LIMIT, pool_bytes, MHD_OPTION_STRICT_FOR_CLIENT, 1,
        MHD_OPTION_SIGPIPE_HANDLED_BY_APP, 1, MHD_OPTION_ARRAY, self->tls_key != NULL ? tls : none, MHD_OPTION_END);
    /* clang-format on */
    if (self->daemon == NULL) {
        snprintf(error, error_size, "cannot serve HTTP on %s%s", self->service->options->listen,
                 self->tls_key != NULL ? ": is the TLS certificate the key's?" : "");
        return SLUICE_IO;
    }
    self->waiting_timer.run = on_waiting_timer;
    self->uploading_timer.run = on_uploading_timer;
    return SLUICE_OK;
}

void http_quiesce(struct http_server *self)
{
    if (self->daemon == NULL || self->listen_fd < 0)
        return;
    MHD_socket fd = MHD_quiesce_daemon(self->daemon);
    ASSERT(fd == self->listen_fd);
    close(fd);
    self->listen_fd = -1;
}

void http_log_cut(const struct http_server *self)
{
    const struct request *request = self->in_flight;
    for (unsigned lines = 0; request != NULL && lines < CUT_LINES_MAX; request = request->next, lines++) {
        struct emit target = {0};
        emit_string(&target, request->storage, strnlen(request->storage, 200));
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
    http_quiesce(self);
    if (self->daemon != NULL)
        MHD_stop_daemon(self->daemon);
    else if (self->listen_fd >= 0)
        close(self->listen_fd);
    self->daemon = NULL;
    free(self->tls_certificate);
    free(self->tls_key);
}
