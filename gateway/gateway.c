/* The process: its options, its loops and their threads, and the order of a shutdown. The first loop runs in the
 * caller's thread. It also accepts connections, reloads files, and decides when a drain is over. */
#include "gateway/gateway.h"

#include <errno.h>
#include <pthread.h>
#include <signal.h>
#include <stdatomic.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/eventfd.h>
#include <sys/param.h>
#include <unistd.h>

#include "api/sluice_group.h"
#include "api/sluice_large.h"
#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/base/options/precheck.h"
#include "core/base/options/reload.h"
#include "core/base/system/files.h"
#include "gateway/alerts/alerts.h"
#include "gateway/grpc/grpc.h"
#include "gateway/http/http.h"
#include "gateway/http/listener.h"
#include "gateway/loop.h"
#include "gateway/mirror/mirror.h"
#include "gateway/service/auth/audit.h"
#include "gateway/service/auth/certificate.h"
#include "gateway/service/auth/token_feed.h"
#include "gateway/service/inputs/monitor.h"
#include "gateway/service/inputs/table.h"

#define CONNECTIONS_DEFAULT 20000u
#define MEMORY_DEFAULT      (UINT64_C(1) << 30)
#define DRAIN_MS_DEFAULT    5000u
#define FILES_PER_THREAD    32u /* its loop, and its links to the nodes */
#define DRAIN_TICK_NS       (10 * NS_PER_MS)

struct worker {
    struct loop loop;
    struct gateway *gateway;
    pthread_t thread;
    bool has_thread;
};

struct gateway {
    struct gateway_options options; /* its value_bytes_max is that of one write: at most SERVICE_VALUE_BYTES_MAX */
    uint64_t object_bytes_max;      /* of a value that goes in chunks */
    struct auth *auth;
    struct audit *audit;
    struct token_feed *token_feed;
    struct input_monitor *input_monitor;
    struct alerts *alerts;
    struct service_shared shared;
    struct worker *workers;
    size_t worker_count; /* that were begun */
    struct listener *listener;
    struct service_timer reload_timer, mirror_timer;
    struct service_job reload_job; /* may wait in the queue several times */
    struct gateway_grpc *grpc;
    int stop_fd;
    atomic_uint draining; /* loops that have noticed the stop */
    atomic_bool drained;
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
    room -= MIN(room / 2, (options->threads - 1) * FILES_PER_THREAD);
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
    options->audit_log_path = copy(from->audit_log_path, &failed);
    options->access_log_path = copy(from->access_log_path, &failed);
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
    if (options->threads == 0)
        options->threads = 1;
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
    if (options->threads > GATEWAY_THREADS_MAX) {
        snprintf(error, error_size, "a gateway has at most %u threads", GATEWAY_THREADS_MAX);
        return SLUICE_INVALID;
    }
    if (self->object_bytes_max > SLUICE_LARGE_BYTES_MAX) {
        snprintf(error, error_size, "the value limit must be at most %llu bytes",
                 (unsigned long long)SLUICE_LARGE_BYTES_MAX);
        return SLUICE_INVALID;
    }
    return SLUICE_OK;
}

/* --- Creation ----------------------------------------------------------------------------------------------------- */

static const char *route_name(size_t route)
{
    return route < operation_count ? operation_table[route].path : "other";
}

static void transport_metrics(void *arg, struct emit *out)
{
    const struct gateway *self = arg;
    if (self->grpc != NULL)
        gateway_grpc_metrics(self->grpc, out);
}

static enum sluice_status start_shared(struct gateway *self, char *error, size_t error_size)
{
    const struct gateway_options *options = &self->options;
    const struct sluice_options client = service_client_options(options);
    self->shared.mirrors = mirrors_create(&client, self->object_bytes_max);
    self->shared.inputs = input_table_create();
    self->alerts = alerts_create(&client);
    self->shared.memory.limit = options->memory_max;
    self->shared.clients = options->threads > 1 ? sluice_group_create() : NULL;
    self->workers = calloc(options->threads, sizeof(*self->workers));
    self->stop_fd = eventfd(0, EFD_CLOEXEC | EFD_NONBLOCK);
    if (options->tokens_path == NULL)
        self->auth = auth_create_open();
    if (self->workers == NULL || self->shared.mirrors == NULL || self->shared.inputs == NULL || self->alerts == NULL ||
        self->stop_fd < 0 || (options->threads > 1 && self->shared.clients == NULL) ||
        (options->tokens_path == NULL && self->auth == NULL)) {
        snprintf(error, error_size, "cannot set up the gateway: %s", strerror(errno));
        return SLUICE_MEMORY;
    }
    enum sluice_status status = SLUICE_OK;
    if (options->tokens_path != NULL)
        status = auth_create_from_file(options->tokens_path, &self->auth, error, error_size);
    if (status == SLUICE_OK)
        status = audit_create(options, &self->audit, error, error_size);
    if (status == SLUICE_OK)
        status = certificate_create(options->tls_certificate_path, options->tls_key_path, &self->shared.certificate,
                                    error, error_size);
    return status;
}

static enum sluice_status add_worker(struct gateway *self, char *error, size_t error_size)
{
    struct worker *worker = &self->workers[self->worker_count++];
    struct loop *loop = &worker->loop;
    struct service *service = &loop->service;
    worker->gateway = self;
    loop->epoll_fd = -1;
    enum sluice_status status =
        service_init(service, &self->options, self->object_bytes_max, self->auth, error, error_size);
    if (status != SLUICE_OK)
        return status;
    service->route_name = route_name;
    service->transport_metrics = transport_metrics;
    service->transport_arg = self;
    service_join(service, &self->shared);
    service->audit = self->audit;
    if (service->index == 0 && ((self->token_feed = token_feed_create(service)) == NULL ||
                                (self->input_monitor = input_monitor_create(service)) == NULL)) {
        snprintf(error, error_size, "no memory");
        return SLUICE_MEMORY;
    }
    status = loop_init(loop, self->stop_fd, error, error_size);
    if (status == SLUICE_OK && service->index == 0) {
        status = listener_create(service, loop->epoll_fd, &self->listener, error, error_size);
        loop->listener = self->listener;
    }
    if (status == SLUICE_OK)
        status = http_start(service, self->listener, loop->epoll_fd, &loop->http, error, error_size);
    return status;
}

static void *work(void *arg);
static void reload_now(struct service_job *job);

/* Signals stay with the program's own threads. */
static enum sluice_status start_threads(struct gateway *self, char *error, size_t error_size)
{
    sigset_t all, before;
    int failure = 0;
    sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    for (size_t i = 1; i < self->worker_count && failure == 0; i++) {
        failure = pthread_create(&self->workers[i].thread, NULL, work, &self->workers[i]);
        self->workers[i].has_thread = failure == 0;
    }
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    if (failure != 0)
        snprintf(error, error_size, "cannot start %zu threads: %s", self->worker_count, strerror(failure));
    return failure == 0 ? SLUICE_OK : SLUICE_IO;
}

static enum sluice_status start(struct gateway *self, char *error, size_t error_size)
{
    enum sluice_status status = start_shared(self, error, error_size);
    while (status == SLUICE_OK && self->worker_count < self->options.threads)
        status = add_worker(self, error, error_size);
    if (status == SLUICE_OK && self->options.grpc_listen != NULL)
        status = gateway_grpc_start(&self->shared, &self->grpc, error, error_size);
    return status == SLUICE_OK ? start_threads(self, error, error_size) : status;
}

enum sluice_status gateway_create(const struct gateway_options *options, struct gateway **out, char *error,
                                  size_t error_size)
{
    struct gateway *self = calloc(1, sizeof(*self));
    if (self == NULL) {
        snprintf(error, error_size, "no memory");
        return SLUICE_MEMORY;
    }
    self->stop_fd = -1;
    self->reload_job.run = reload_now;
    /* A client that goes away while it is written to is an error of that write, not of this process. */
    signal(SIGPIPE, SIG_IGN);
    enum sluice_status status = take_options(self, options, error, error_size);
    if (status == SLUICE_OK)
        status = start(self, error, error_size);
    if (status != SLUICE_OK) {
        gateway_destroy(self);
        return status;
    }
    LOG_INFO("gateway", "serving HTTP%s on %s port=%u nodes=%zu tokens=%s threads=%u",
             self->options.tls_key_path != NULL ? "S" : "", self->options.listen, gateway_port(self),
             self->options.node_count, auth_is_open(self->auth) ? "no" : "yes", self->options.threads);
    *out = self;
    return SLUICE_OK;
}

static bool check_log(const char *option, const char *path, char *error, size_t error_size)
{
    return (path != NULL && strcmp(path, "-") == 0) || precheck_output(option, path, error, error_size);
}

static bool check_service(struct gateway *self, char *error, size_t error_size)
{
    struct service *service = &self->workers[0].loop.service;
    bool good =
        service_init(service, &self->options, self->object_bytes_max, self->auth, error, error_size) == SLUICE_OK;
    service->shared = &self->shared;
    good = good && listener_check(service, error, error_size) && gateway_grpc_check(service, error, error_size);
    service_close(service);
    service_deinit(service);
    return good;
}

bool gateway_check(const struct gateway_options *options, char *error, size_t error_size)
{
    struct gateway_options without_logs = *options;
    without_logs.audit_log_path = without_logs.access_log_path = NULL;
    struct gateway *self = calloc(1, sizeof(*self));
    snprintf(error, error_size, "no memory");
    if (self == NULL)
        return false;
    self->stop_fd = -1;
    bool good = take_options(self, &without_logs, error, error_size) == SLUICE_OK &&
                start_shared(self, error, error_size) == SLUICE_OK && check_service(self, error, error_size) &&
                precheck_listen("--listen", self->options.listen, error, error_size) &&
                precheck_listen("--grpc", options->grpc_listen, error, error_size) &&
                check_log("--audit-log", options->audit_log_path, error, error_size) &&
                check_log("--access-log", options->access_log_path, error, error_size);
    gateway_destroy(self);
    return good;
}

uint16_t gateway_port(const struct gateway *self)
{
    return listener_port(self->listener);
}

uint16_t gateway_grpc_listen_port(const struct gateway *self)
{
    return self->grpc != NULL ? gateway_grpc_port(self->grpc) : 0;
}

/* --- Running ------------------------------------------------------------------------------------------------------ */

static void drain_turn(struct loop *loop)
{
    http_end_events(loop->http); /* also those that have opened meanwhile */
    loop->http_due = true;
    loop_turn(loop);
}

/* Until gateway_stop. Then it begins the loop's drain. */
static void serve(struct gateway *self, struct loop *loop)
{
    while (atomic_load_explicit(&self->stops, memory_order_acquire) == 0) {
        loop_turn(loop);
        loop_wait(loop, UINT64_MAX);
    }
    loop->service.draining = true;
    loop_ignore(loop, self->stop_fd);
    if (loop->listener != NULL)
        listener_close(loop->listener);
    if (self->grpc != NULL)
        gateway_grpc_drain(self->grpc, &loop->service);
    drain_turn(loop);
    atomic_fetch_add(&self->draining, 1);
}

static void *work(void *arg)
{
    struct worker *self = arg;
    pthread_setname_np(pthread_self(), "gateway");
    serve(self->gateway, &self->loop);
    while (!atomic_load(&self->gateway->drained)) {
        loop_wait(&self->loop, DRAIN_TICK_NS);
        drain_turn(&self->loop);
    }
    return NULL;
}

/* After gateway_stop. */
static void join_threads(struct gateway *self)
{
    atomic_store(&self->drained, true);
    for (size_t i = 0; i < self->worker_count; i++) {
        if (self->workers[i].has_thread)
            pthread_join(self->workers[i].thread, NULL);
        self->workers[i].has_thread = false;
    }
}

static unsigned long long all_http_requests(const struct gateway *self)
{
    uint64_t count = 0;
    for (size_t i = 0; i < self->worker_count; i++)
        count += http_requests(self->workers[i].loop.http);
    return count;
}

static unsigned grpc_calls(const struct gateway *self)
{
    return self->grpc != NULL ? gateway_grpc_calls(self->grpc) : 0;
}

static bool worth_waiting(const struct gateway *self)
{
    return atomic_load(&self->draining) < self->worker_count || all_http_requests(self) > 0 ||
           (grpc_calls(self) > 0 && gateway_grpc_transferring(self->grpc));
}

static void drain(struct gateway *self, struct loop *loop)
{
    LOG_INFO("gateway", "shutting down: draining %llu HTTP requests and %u gRPC calls for up to %u ms",
             all_http_requests(self), grpc_calls(self), self->options.drain_ms);
    uint64_t until = clock_monotonic_ns() + self->options.drain_ms * NS_PER_MS;
    /* Other threads end requests without waking this loop, so each sleep is short. */
    while (worth_waiting(self) && loop->service.now_ns < until && atomic_load(&self->stops) == 1) {
        loop_wait(loop, DRAIN_TICK_NS);
        drain_turn(loop);
    }
    join_threads(self);
    if (all_http_requests(self) == 0 && grpc_calls(self) == 0)
        return;
    LOG_WARN("gateway", "the drain timeout has passed: cutting off %llu HTTP requests and %u gRPC calls",
             all_http_requests(self), grpc_calls(self));
    for (size_t i = 0; i < self->worker_count; i++)
        http_log_cut(self->workers[i].loop.http);
    if (self->grpc != NULL)
        gateway_grpc_log_cut(self->grpc);
}

static void on_reload_timer(struct service_timer *timer)
{
    struct gateway *self = (struct gateway *)(void *)((char *)timer - offsetof(struct gateway, reload_timer));
    if (reload_poll())
        service_timer_set(&self->workers[0].loop.service, timer, clock_monotonic_ns() + RELOAD_POLL_MS * NS_PER_MS);
}

static void on_mirror_timer(struct service_timer *timer)
{
    struct gateway *self = (struct gateway *)(void *)((char *)timer - offsetof(struct gateway, mirror_timer));
    struct service *service = &self->workers[0].loop.service;
    mirrors_notice(self->shared.mirrors, service->client);
    alerts_notice(self->alerts, service->client);
    input_monitor_tick(self->input_monitor);
    service_timer_set(service, timer, clock_monotonic_ns() + NS_PER_S);
}

static void reload_now(struct service_job *job)
{
    (void)job;
    LOG_INFO("gateway", "SIGHUP: reloading certificates and token files, if there are any");
    reload_poll();
}

void gateway_reload(struct gateway *self)
{
    int saved = errno;
    reload_request();
    bool posted = service_post(&self->workers[0].loop.service, &self->reload_job);
    (void)posted; /* otherwise the timer finds the request */
    errno = saved;
}

void gateway_run(struct gateway *self)
{
    struct loop *first = &self->workers[0].loop;
    self->reload_timer.run = on_reload_timer;
    on_reload_timer(&self->reload_timer);
    self->mirror_timer.run = on_mirror_timer;
    on_mirror_timer(&self->mirror_timer);
    serve(self, first);
    drain(self, first);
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

/* Each step is taken for all loops before the next, because they post jobs to each other. */
static void destroy_loops(struct gateway *self)
{
    struct worker *end = self->workers + self->worker_count;
    if (self->grpc != NULL)
        gateway_grpc_cut(self->grpc);
    for (struct worker *each = self->workers; each < end; each++) {
        each->loop.service.now_ns = clock_monotonic_ns();
        if (each->loop.http != NULL)
            http_cut(each->loop.http);
        /* Whatever still waits for the store is answered here, so that no connection is left suspended. */
        service_close(&each->loop.service);
    }
    token_feed_destroy(self->token_feed);
    input_monitor_destroy(self->input_monitor);
    if (self->grpc != NULL)
        gateway_grpc_stop(self->grpc);
    for (struct worker *each = self->workers; each < end; each++)
        http_destroy(each->loop.http);
    listener_destroy(self->listener);
    for (struct worker *each = self->workers; each < end; each++) {
        service_deinit(&each->loop.service);
        loop_deinit(&each->loop);
    }
}

void gateway_destroy(struct gateway *self)
{
    if (self == NULL)
        return;
    if (self->worker_count > 0) {
        gateway_stop(self);
        join_threads(self);
        mirrors_stop(self->shared.mirrors);
        destroy_loops(self);
    }
    alerts_destroy(self->alerts);
    mirrors_destroy(self->shared.mirrors);
    input_table_destroy(self->shared.inputs);
    free(self->workers);
    sluice_group_destroy(self->shared.clients);
    certificate_destroy(self->shared.certificate);
    if (self->stop_fd >= 0)
        close(self->stop_fd);
    audit_destroy(self->audit);
    auth_destroy(self->auth);
    free((char *)(uintptr_t)self->options.listen);
    free((char *)(uintptr_t)self->options.grpc_listen);
    free((char *)(uintptr_t)self->options.tokens_path);
    free((char *)(uintptr_t)self->options.audit_log_path);
    free((char *)(uintptr_t)self->options.access_log_path);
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
