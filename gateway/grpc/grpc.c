/* gRPC's server: its port, the methods that it waits for, and the thread that takes completions. */
#include <pthread.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/base/metrics/prometheus.h"
#include "core/base/panic.h"
#include "gateway/grpc/grpc.h"
#include "gateway/grpc/grpc__core.h"
#include "gateway/grpc/grpc_accept.h"
#include "gateway/service/auth/certificate.h"

#define STREAMS_MAX        4096               /* of one connection */
#define RECEIVE_BYTES_MAX  ((int)(65u << 20)) /* a value, and some room for a clear refusal of a larger one */
#define IDLE_MS            (5 * 60 * 1000)    /* without a call; clients reconnect by themselves */
#define KEEPALIVE_MS       (5 * 60 * 1000)
#define PING_GAP_MS        (5 * 1000) /* half the shortest keepalive period of gRPC's Go and Java clients */
#define HANDSHAKE_MS       (20 * 1000)
#define QUIET_NS           (5 * NS_PER_S)
#define METADATA_BYTES_MAX (16 << 10)
#define MEMORY_BYTES_MIN   ((size_t)16 << 20) /* for what connections themselves need */

static void slot_request(struct slot *self)
{
    struct gateway_grpc *server = self->server;
    self->call = NULL;
    self->payload = NULL;
    self->metadata.count = 0;
    grpc_call_error error;
    if (self->method != NULL)
        error = grpc_server_request_registered_call(server->server, self->registered, &self->call, &self->deadline,
                                                    &self->metadata, self->method->takes_stream ? NULL : &self->payload,
                                                    server->queue, server->queue, &self->tag);
    else
        error = grpc_server_request_call(server->server, &self->call, &self->details, &self->metadata, server->queue,
                                         server->queue, &self->tag);
    if (error != GRPC_CALL_OK)
        PANIC("gRPC refused to wait for calls: %s", grpc_call_error_to_string(error));
}

static void slot_done(struct tag *tag, bool ok)
{
    struct slot *self = OWNER(tag, struct slot, tag);
    if (!ok) { /* the server stops */
        rpc__queue_unref(self->server);
        return;
    }
    if (self->method == NULL)
        self->deadline = self->details.deadline;
    rpc__call_create(self);
    if (self->method == NULL) {
        grpc_call_details_destroy(&self->details);
        grpc_call_details_init(&self->details);
    }
    slot_request(self);
}

static void stopped_done(struct tag *tag, bool ok)
{
    struct gateway_grpc *self = OWNER(tag, struct gateway_grpc, stopped);
    (void)ok;
    rpc__queue_unref(self);
}

static void *completions(void *arg)
{
    struct gateway_grpc *self = arg;
    pthread_setname_np(pthread_self(), "grpc");
    for (;;) {
        grpc_event event = grpc_completion_queue_next(self->queue, gpr_inf_future(GPR_CLOCK_REALTIME), NULL);
        if (event.type == GRPC_QUEUE_SHUTDOWN)
            return NULL;
        struct tag *tag = event.tag;
        tag->done(tag, event.success != 0);
    }
}

static grpc_arg integer(const char *key, int value)
{
    return (grpc_arg){.type = GRPC_ARG_INTEGER, .key = (char *)(uintptr_t)key, .value.integer = value};
}

static grpc_server *server_create(size_t memory_max)
{
    /* Messages of which a part has come count too: where there is no room left, gRPC gives up some that come. */
    grpc_resource_quota *quota = grpc_resource_quota_create("sluice");
    grpc_resource_quota_resize(quota, memory_max < MEMORY_BYTES_MIN ? MEMORY_BYTES_MIN : memory_max);
    grpc_arg arguments[] = {
        {.type = GRPC_ARG_POINTER,
         .key = (char *)(uintptr_t)GRPC_ARG_RESOURCE_QUOTA,
         .value.pointer = {quota, grpc_resource_quota_arg_vtable()}},
        integer(GRPC_ARG_MAX_RECEIVE_MESSAGE_LENGTH, RECEIVE_BYTES_MAX),
        integer(GRPC_ARG_MAX_SEND_MESSAGE_LENGTH, -1),
        integer(GRPC_ARG_MAX_CONCURRENT_STREAMS, STREAMS_MAX),
        integer(GRPC_ARG_MAX_METADATA_SIZE, METADATA_BYTES_MAX),
        /* Connections that are idle or dead give their place back. */
        integer(GRPC_ARG_MAX_CONNECTION_IDLE_MS, IDLE_MS),
        integer(GRPC_ARG_KEEPALIVE_TIME_MS, KEEPALIVE_MS),
        integer(GRPC_ARG_SERVER_HANDSHAKE_TIMEOUT_MS, HANDSHAKE_MS),
        /* By default a client that pings more often than every five minutes is cut off with too_many_pings. */
        integer(GRPC_ARG_HTTP2_MIN_RECV_PING_INTERVAL_WITHOUT_DATA_MS, PING_GAP_MS),
        integer(GRPC_ARG_KEEPALIVE_PERMIT_WITHOUT_CALLS, 1),
        /* A second gateway on the same port is a mistake to report, not to share calls with. */
        integer(GRPC_ARG_ALLOW_REUSEPORT, 0),
        /* Nothing bounds what a small compressed message grows to, so none is taken. */
        integer(GRPC_COMPRESSION_CHANNEL_ENABLED_ALGORITHMS_BITSET, 1 << GRPC_COMPRESS_NONE),
        integer(GRPC_ARG_ENABLE_PER_MESSAGE_DECOMPRESSION, 0),
        integer(GRPC_ARG_ENABLE_PER_MESSAGE_COMPRESSION, 0),
        /* Bookkeeping that nobody reads. */
        integer(GRPC_ARG_ENABLE_CHANNELZ, 0),
        integer(GRPC_ARG_MAX_CHANNEL_TRACE_EVENT_MEMORY_PER_NODE, 0),
    };
    grpc_channel_args all = {.num_args = sizeof(arguments) / sizeof(arguments[0]), .args = arguments};
    grpc_server *server = grpc_server_create(&all, NULL);
    grpc_resource_quota_unref(quota);
    return server;
}

static void slots_create(struct gateway_grpc *self, const struct rpc_method *method)
{
    void *registered = NULL;
    ASSERT(self->totals.figures_count < RPC_METHODS_MAX);
    struct rpc_figures *figures = &self->totals.figures[self->totals.figures_count++];
    figures->path = method != NULL ? method->path : "other";
    if (method != NULL) {
        registered = grpc_server_register_method(
            self->server, method->path, NULL,
            method->takes_stream ? GRPC_SRM_PAYLOAD_NONE : GRPC_SRM_PAYLOAD_READ_INITIAL_BYTE_BUFFER, 0);
        ASSERT(registered != NULL);
    }
    for (size_t i = 0; i < SLOTS_PER_METHOD; i++) {
        ASSERT(self->slot_count < SLOTS_MAX);
        struct slot *slot = &self->slots[self->slot_count++];
        *slot = (struct slot){
            .tag.done = slot_done, .server = self, .method = method, .figures = figures, .registered = registered};
        grpc_metadata_array_init(&slot->metadata);
        grpc_call_details_init(&slot->details);
    }
}

static void methods_create(struct gateway_grpc *self)
{
    size_t count;
    const struct rpc_method *methods = rpc__methods(&count);
    for (size_t i = 0; i < count; i++)
        slots_create(self, &methods[i]);
    slots_create(self, NULL);
}

/* gRPC's own words go where all others go. */
static void log_line(gpr_log_func_args *line)
{
    enum log_level level = line->severity == GPR_LOG_SEVERITY_ERROR  ? LOG_LEVEL_WARN
                           : line->severity == GPR_LOG_SEVERITY_INFO ? LOG_LEVEL_INFO
                                                                     : LOG_LEVEL_DEBUG;
    log_write(level, "grpc", "%s", line->message);
}

static void core_free(struct gateway_grpc *self)
{
    for (size_t i = 0; i < self->slot_count; i++) {
        grpc_metadata_array_destroy(&self->slots[i].metadata);
        grpc_call_details_destroy(&self->slots[i].details);
    }
    grpc_server_destroy(self->server);
    grpc_completion_queue_destroy(self->queue);
    /* Blocking, so that nothing of gRPC's runs while the process ends. */
    grpc_shutdown_blocking();
    accept_limit_destroy(self->limit);
    rpc__shared_unref(self->loops);
}

void gateway_grpc_drain(struct gateway_grpc *self, const struct service *service)
{
    atomic_store(&self->active_ns, clock_monotonic_ns());
    if (!atomic_exchange(&self->shut_down, true))
        grpc_server_shutdown_and_notify(self->server, self->queue, &self->stopped);
    self->loops[service->index].stopping = true;
    rpc__gone_all(&self->loops[service->index]);
}

void gateway_grpc_cut(struct gateway_grpc *self)
{
    for (size_t i = 0; i < self->loop_count; i++) {
        self->loops[i].cutting = true;
        gateway_grpc_drain(self, self->loops[i].service);
    }
}

void gateway_grpc_log_cut(const struct gateway_grpc *self)
{
    for (size_t i = 0; i < self->loop_count; i++)
        for (const struct rpc *rpc = self->loops[i].started; rpc != NULL; rpc = rpc->next)
            LOG_WARN("gateway", "shutdown cuts off the gRPC call %s", rpc->method->path);
}

void gateway_grpc_metrics(const struct gateway_grpc *self, struct emit *out)
{
    struct prometheus page = {.out = &out->out, .failed = &out->failed};
    rpc__metrics(&self->totals, atomic_load(&self->calls), out);
    prometheus_single(&page, "sluice_grpc_connections_refused_total", accept_limit_refused(self->limit),
                      "gRPC connections closed at the connection limit.");
}

bool gateway_grpc_transferring(const struct gateway_grpc *self)
{
    return atomic_load(&self->sending) > 0 || clock_monotonic_ns() < atomic_load(&self->active_ns) + QUIET_NS;
}

unsigned gateway_grpc_calls(const struct gateway_grpc *self)
{
    return atomic_load(&self->calls);
}

/* Also of one that could not start. */
void gateway_grpc_stop(struct gateway_grpc *self)
{
    gateway_grpc_cut(self);
    grpc_server_cancel_all_calls(self->server);
    if (self->has_thread)
        pthread_join(self->thread, NULL);
    else
        completions(self);
    core_free(self);
}

/* gRPC asks before each handshake. */
static grpc_ssl_certificate_config_reload_status fetch_certificate(void *arg, grpc_ssl_server_certificate_config **out)
{
    struct gateway_grpc *self = arg;
    struct certificate_pair *pair = certificate_current(self->certificate);
    bool changed = atomic_exchange(&self->generation, pair->generation) != pair->generation;
    const grpc_ssl_pem_key_cert_pair texts = {.private_key = pair->key, .cert_chain = pair->chain};
    /* gRPC aborts without root certificates here. It never uses them, because it asks clients for no certificate. */
    if (changed)
        *out = grpc_ssl_server_certificate_config_create(pair->chain, &texts, 1);
    certificate_release(pair);
    return changed ? GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_NEW : GRPC_SSL_CERTIFICATE_CONFIG_RELOAD_UNCHANGED;
}

static int listen_on(struct gateway_grpc *self, const struct rpc_listen *how)
{
    grpc_server_credentials *credentials =
        self->certificate == NULL ? grpc_insecure_server_credentials_create()
                                  : grpc_ssl_server_credentials_create_with_options(
                                        grpc_ssl_server_credentials_create_options_using_config_fetcher(
                                            GRPC_SSL_DONT_REQUEST_CLIENT_CERTIFICATE, fetch_certificate, self));
    int port = credentials != NULL ? grpc_server_add_http2_port(self->server, how->address, credentials) : 0;
    grpc_server_credentials_release(credentials);
    return port;
}

static void loops_init(struct gateway_grpc *self, struct service_shared *services)
{
    self->loop_count = services->count;
    for (size_t i = 0; i < services->count; i++) {
        struct service *service = services->services[i];
        self->loops[i] = (struct rpc_shared){.server = self,
                                             .service = service,
                                             .value_bytes_max = (size_t)service->options->value_bytes_max,
                                             .memory = &services->memory,
                                             .totals = &self->totals};
        pthread_mutex_init(&self->loops[i].lock, NULL);
    }
}

enum sluice_status gateway_grpc_start(struct service_shared *services, struct gateway_grpc **out, char *error,
                                      size_t error_size)
{
    const struct service *service = services->services[0];
    const char *address = service->options->grpc_listen;
    struct rpc_listen how;
    enum sluice_status status = rpc__listen(service, address, &how, error, error_size);
    if (status != SLUICE_OK)
        return status;
    struct gateway_grpc *self = calloc(1, sizeof(*self));
    if (self == NULL) {
        snprintf(error, error_size, "no memory for gRPC");
        return SLUICE_MEMORY;
    }
    loops_init(self, services);
    self->certificate = services->certificate;
    atomic_init(&self->refs, 1);
    atomic_init(&self->queue_refs, 1);
    self->stopped.done = stopped_done;
    gpr_set_log_function(log_line);
    grpc_init();
    self->server = server_create((size_t)service->options->memory_max);
    self->queue = grpc_completion_queue_create_for_next(NULL);
    grpc_server_register_completion_queue(self->server, self->queue, NULL);
    methods_create(self);
    self->port = listen_on(self, &how);
    self->limit =
        self->port > 0 ? accept_limit_create((uint16_t)self->port, service->options->grpc_connections_max) : NULL;
    grpc_server_start(self->server);
    if (self->port <= 0) {
        snprintf(error, error_size, "gRPC cannot listen on %s: %s", address,
                 self->certificate != NULL
                     ? "is the port taken, or is the TLS key of a kind that gRPC does not support?"
                     : "is the port taken?");
        goto fail;
    }
    if (self->limit == NULL) {
        snprintf(error, error_size, "no memory for gRPC");
        goto fail;
    }
    int failure = pthread_create(&self->thread, NULL, completions, self);
    if (failure != 0) {
        snprintf(error, error_size, "gRPC's thread cannot be started: %s", strerror(failure));
        goto fail;
    }
    self->has_thread = true;
    for (size_t i = 0; i < self->slot_count; i++) {
        rpc__queue_ref(self);
        slot_request(&self->slots[i]);
    }
    LOG_INFO("gateway", "serving gRPC%s on %s port=%d", self->certificate != NULL ? " with TLS" : "", address,
             self->port);
    *out = self;
    return SLUICE_OK;

fail:
    gateway_grpc_stop(self);
    return SLUICE_IO;
}

uint16_t gateway_grpc_port(const struct gateway_grpc *self)
{
    return (uint16_t)self->port;
}
