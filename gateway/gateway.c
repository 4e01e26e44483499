/* The loop. One epoll holds libmicrohttpd's own epoll, libsluice's descriptor, the doorbell of jobs from other threads,
 * the one that stops it, and the sockets of event streams (for their clients' departure). */
#include "gateway/gateway.h"

#include <errno.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/epoll.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

#include "api/sluice_large.h"
#include "core/base/clock.h"
#include "core/base/files.h"
#include "core/base/log.h"
#include "core/base/queue.h"
#include "gateway/grpc/grpc.h"
#include "gateway/http/http.h"

#define CONNECTIONS_DEFAULT 20000u
#define MEMORY_DEFAULT      (UINT64_C(1) << 30)
#define DRAIN_MS_DEFAULT    5000u
#define DRAIN_TICK_NS       (10 * NS_PER_MS)

struct gateway {
    struct gateway_options options; /* its value_bytes_max is that of one write: at most SERVICE_VALUE_BYTES_MAX */
    uint64_t object_bytes_max;      /* of a value that goes in chunks */
    struct auth *auth;
    struct service service;
    struct http_server *http;
    struct gateway_grpc *grpc;
    int epoll_fd, stop_fd;
    atomic_uint stops; /* calls of gateway_stop */
};

/* --- Options ------------------------------------------------------------------------------------------------------ */

static char *copy(const char *text, bool *failed)
{
    char *made = text != NULL ? strdup(text) : NULL;
    *failed = *failed || (text != NULL && made == NULL);
    return made;
}

static const char *const *copy_list(const char *const *list, size_t count, bool *failed)
{
    char **made = calloc(count + 1, sizeof(*made));
    *failed = *failed || made == NULL;
    for (size_t i = 0; i < count && made != NULL; i++)
        made[i] = copy(list[i], failed);
    return (const char *const *)made;
}

static void free_list(const char *const *list)
{
    for (size_t i = 0; list != NULL && list[i] != NULL; i++)
        free((char *)(uintptr_t)list[i]);
    free((void *)(uintptr_t)list);
}

/* HTTP and gRPC share the descriptors. Where there are too few for both, gRPC gets a quarter and what HTTP leaves. */
static void limit_connections(struct gateway_options *options)
{
    uint32_t room = files_for_connections(options->embedded);
    uint32_t http = options->connections_max > 0 ? options->connections_max : CONNECTIONS_DEFAULT;
    uint32_t grpc = options->grpc_connections_max > 0 ? options->grpc_connections_max : CONNECTIONS_DEFAULT;
    uint32_t grpc_room = MAX(room / 4, room - MIN(http, room));
    options->grpc_connections_max = options->grpc_listen != NULL ? MIN(grpc, grpc_room) : 0;
    options->connections_max = MIN(http, room - options->grpc_connections_max);
}

static enum sluice_status take_options(struct gateway *self, const struct gateway_options *from, char *error,
                                       size_t error_size)
{
    bool failed = false;
    struct gateway_options *options = &self->options;
    *options = *from;
    options->listen = copy(from->listen != NULL ? from->listen : "127.0.0.1:8080", &failed);
    options->grpc_listen = copy(from->grpc_listen, &failed);
    options->tokens_path = copy(from->tokens_path, &failed);
    options->tls_certificate_path = copy(from->tls_certificate_path, &failed);
    options->tls_key_path = copy(from->tls_key_path, &failed);
    options->core_tls_ca = copy(from->core_tls_ca, &failed);
    options->core_tls_certificate = copy(from->core_tls_certificate, &failed);
    options->core_tls_key = copy(from->core_tls_key, &failed);
    options->nodes = copy_list(from->nodes, from->node_count, &failed);
    options->hosts = copy_list(from->hosts, from->host_count, &failed);
    options->origins = copy_list(from->origins, from->origin_count, &failed);
    self->object_bytes_max = from->value_bytes_max != 0 ? from->value_bytes_max : SLUICE_LARGE_BYTES_MAX;
    options->value_bytes_max = MIN(self->object_bytes_max, SERVICE_VALUE_BYTES_MAX);
    if (options->memory_max == 0)
        options->memory_max = MEMORY_DEFAULT;
    if (options->drain_ms == 0)
        options->drain_ms = DRAIN_MS_DEFAULT;
    limit_connections(options);
    if (failed) {
        snprintf(error, error_size, "no memory");
        return SLUICE_MEMORY;
    }
    if (from->node_count == 0) {
        snprintf(error, error_size,
                 "give the address of at least one core node, for example shm:node1 or tcp:10.0.0.1:7400");
        return SLUICE_INVALID;
    }
    if (self->object_bytes_max > SLUICE_LARGE_BYTES_MAX) {
        snprintf(error, error_size, "values are at most %llu bytes long", (unsigned long long)SLUICE_LARGE_BYTES_MAX);
        return SLUICE_INVALID;
    }
    return SLUICE_OK;
}

/* --- Creation ----------------------------------------------------------------------------------------------------- */

static enum sluice_status add_fd(struct gateway *self, int fd, void *mark)
{
    struct epoll_event event = {.events = EPOLLIN, .data.ptr = mark};
    return epoll_ctl(self->epoll_fd, EPOLL_CTL_ADD, fd, &event) == 0 ? SLUICE_OK : SLUICE_IO;
}

static enum sluice_status start_loop(struct gateway *self, char *error, size_t error_size)
{
    self->epoll_fd = epoll_create1(EPOLL_CLOEXEC);
    self->stop_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (self->epoll_fd < 0 || self->stop_fd < 0 || add_fd(self, sluice_fd(self->service.client), self) != SLUICE_OK ||
        add_fd(self, queue_fd(self->service.jobs), self) != SLUICE_OK ||
        add_fd(self, self->stop_fd, self) != SLUICE_OK) {
        snprintf(error, error_size, "cannot set up the loop: %s", strerror(errno));
        return SLUICE_IO;
    }
    return SLUICE_OK;
}

static void transport_metrics(void *arg, struct emit *out)
{
    const struct gateway *self = arg;
    if (self->grpc != NULL)
        gateway_grpc_metrics(self->grpc, out);
}

static enum sluice_status start(struct gateway *self, char *error, size_t error_size)
{
    const struct gateway_options *options = &self->options;
    enum sluice_status status;
    if (options->tokens_path != NULL) {
        status = auth_create_from_file(options->tokens_path, &self->auth, error, error_size);
    } else {
        self->auth = auth_create_open();
        status = self->auth != NULL ? SLUICE_OK : SLUICE_MEMORY;
    }
    if (status == SLUICE_OK)
        status = service_init(&self->service, options, self->object_bytes_max, self->auth, error, error_size);
    self->service.transport_metrics = transport_metrics;
    self->service.transport_arg = self;
    if (status == SLUICE_OK)
        status = start_loop(self, error, error_size);
    if (status == SLUICE_OK)
        status = http_start(&self->service, self->epoll_fd, &self->http, error, error_size);
    if (status == SLUICE_OK && options->grpc_listen != NULL)
        status = gateway_grpc_start(&self->service, http_tls_certificate(self->http), http_tls_key(self->http),
                                    &self->grpc, error, error_size);
    return status;
}

enum sluice_status gateway_create(const struct gateway_options *options, struct gateway **out, char *error,
                                  size_t error_size)
{
    struct gateway *self = calloc(1, sizeof(*self));
    if (self == NULL) {
        snprintf(error, error_size, "no memory");
        return SLUICE_MEMORY;
    }
    self->epoll_fd = self->stop_fd = -1;
    /* A client that goes away while it is written to is an error of that write, not of this process. */
    signal(SIGPIPE, SIG_IGN);
    enum sluice_status status = take_options(self, options, error, error_size);
    if (status == SLUICE_OK)
        status = start(self, error, error_size);
    if (status != SLUICE_OK) {
        gateway_destroy(self);
        return status;
    }
    LOG_INFO("gateway", "serving HTTP%s on %s port=%u nodes=%zu tokens=%s",
             self->options.tls_key_path != NULL ? "S" : "", self->options.listen, http_port(self->http),
             self->options.node_count, auth_is_open(self->auth) ? "no" : "yes");
    *out = self;
    return SLUICE_OK;
}

uint16_t gateway_port(const struct gateway *self)
{
    return http_port(self->http);
}

uint16_t gateway_grpc_listen_port(const struct gateway *self)
{
    return self->grpc != NULL ? gateway_grpc_port(self->grpc) : 0;
}

/* --- The loop ----------------------------------------------------------------------------------------------------- */

static int sleep_ms(struct gateway *self)
{
    uint64_t http = http_timeout_ns(self->http), service = service_timeout_ns(&self->service), ns = MIN(http, service);
    if (ns == UINT64_MAX)
        return -1;
    uint64_t ms = (ns + NS_PER_MS - 1) / NS_PER_MS;
    return ms < INT32_MAX ? (int)ms : INT32_MAX;
}

/* Answers come in bundles: all requests that are there are read, then all answers that are there are written. */
static void turn(struct gateway *self, bool http)
{
    service_run_due(&self->service);
    if (http)
        http_receive(self->http);
    sluice_process(self->service.client);
    http_respond(self->http);
}

static bool wait_for_events(struct gateway *self, int timeout_ms)
{
    enum { EVENTS_MAX = 64 };
    struct epoll_event events[EVENTS_MAX];
    int count = epoll_wait(self->epoll_fd, events, EVENTS_MAX, timeout_ms);
    bool http = false;
    for (int i = 0; i < count; i++) {
        void *mark = events[i].data.ptr;
        if (mark != self)
            http |= http_on_event(self->http, mark);
    }
    return http;
}

/* True: libmicrohttpd has something to do. */
static bool doze(struct gateway *self)
{
    if (http_has_work(self->http)) {
        (void)wait_for_events(self, 0);
        return true;
    }
    bool idle = queue_prepare_sleep(self->service.jobs);
    int timeout = idle && sluice_arm(self->service.client) ? sleep_ms(self) : 0;
    bool http = wait_for_events(self, timeout);
    queue_awake(self->service.jobs);
    /* Its timeouts show nowhere else. */
    return http || http_timeout_ns(self->http) == 0;
}

static void stay_awake(struct service_timer *timer)
{
    (void)timer;
}

static unsigned grpc_calls(const struct gateway *self)
{
    return self->grpc != NULL ? gateway_grpc_calls(self->grpc) : 0;
}

static void drain(struct gateway *self)
{
    self->service.draining = true;
    (void)epoll_ctl(self->epoll_fd, EPOLL_CTL_DEL, self->stop_fd, NULL);
    http_quiesce(self->http);
    if (self->grpc != NULL)
        gateway_grpc_drain(self->grpc);
    LOG_INFO("gateway", "shutting down: draining %llu HTTP requests and %u gRPC calls for up to %u ms",
             (unsigned long long)http_requests(self->http), grpc_calls(self), self->options.drain_ms);
    uint64_t until = clock_monotonic_ns() + self->options.drain_ms * NS_PER_MS;
    /* gRPC's thread ends calls without waking the loop, so a timer bounds each sleep. */
    struct service_timer tick = {.run = stay_awake};
    for (;;) {
        http_end_events(self->http); /* also those that have opened meanwhile */
        turn(self, true);
        if (http_requests(self->http) == 0 && grpc_calls(self) == 0)
            break;
        bool stalled = http_requests(self->http) == 0 && !gateway_grpc_transferring(self->grpc);
        if (stalled || self->service.now_ns >= until || atomic_load(&self->stops) > 1) {
            LOG_WARN("gateway", "the drain is over: cutting off %llu HTTP requests and %u gRPC calls",
                     (unsigned long long)http_requests(self->http), grpc_calls(self));
            http_log_cut(self->http);
            if (self->grpc != NULL)
                gateway_grpc_log_cut(self->grpc);
            break;
        }
        service_timer_set(&self->service, &tick, self->service.now_ns + DRAIN_TICK_NS);
        (void)doze(self);
    }
    service_timer_clear(&self->service, &tick);
}

void gateway_run(struct gateway *self)
{
    bool http = true;
    while (atomic_load_explicit(&self->stops, memory_order_acquire) == 0) {
        turn(self, http);
        http = doze(self);
    }
    drain(self);
}

void gateway_stop(struct gateway *self)
{
    int saved = errno;
    atomic_fetch_add_explicit(&self->stops, 1, memory_order_release);
    uint64_t one = 1;
    ssize_t written = write(self->stop_fd, &one, sizeof(one));
    (void)written; /* fails only where the counter is full, and then it wakes as well */
    errno = saved;
}

void gateway_destroy(struct gateway *self)
{
    if (self == NULL)
        return;
    self->service.now_ns = clock_monotonic_ns();
    if (self->grpc != NULL)
        gateway_grpc_cut(self->grpc);
    if (self->http != NULL)
        http_cut(self->http);
    /* Whatever still waits for the store is answered here, so that no connection is left suspended. */
    service_close(&self->service);
    if (self->grpc != NULL)
        gateway_grpc_stop(self->grpc);
    http_destroy(self->http);
    service_deinit(&self->service);
    if (self->epoll_fd >= 0)
        close(self->epoll_fd);
    if (self->stop_fd >= 0)
        close(self->stop_fd);
    auth_destroy(self->auth);
    free((char *)(uintptr_t)self->options.listen);
    free((char *)(uintptr_t)self->options.grpc_listen);
    free((char *)(uintptr_t)self->options.tokens_path);
    free((char *)(uintptr_t)self->options.tls_certificate_path);
    free((char *)(uintptr_t)self->options.core_tls_ca);
    free((char *)(uintptr_t)self->options.core_tls_certificate);
    free((char *)(uintptr_t)self->options.core_tls_key);
    free((char *)(uintptr_t)self->options.tls_key_path);
    free_list(self->options.nodes);
    free_list(self->options.hosts);
    free_list(self->options.origins);
    free(self);
}
