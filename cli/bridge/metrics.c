#include "cli/bridge/metrics.h"

#include <errno.h>
#include <microhttpd.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>

#include "cli/common/cli.h"
#include "core/base/options/option.h"
#include "core/base/prometheus.h"

#define IDLE_S          10u
#define CONNECTIONS_MAX 64u

static const struct {
    const char *name, *help;
} families[BRIDGE_METRICS] = {
    [BRIDGE_SUBSCRIBED] = {"subscribed", "1 while the bridge is connected and subscribed."},
    [BRIDGE_STORE_WAITING] = {"store_waiting",
                              "Requests that the bridge is retrying because the store is unavailable."},
    [BRIDGE_BROKER_WAITING] = {"broker_waiting", "Connections that the bridge is trying to establish."},
    [BRIDGE_STORED] = {"stored_total", "Messages stored."},
    [BRIDGE_STORED_BYTES] = {"stored_bytes_total", "Payload bytes of the messages stored."},
    [BRIDGE_WITHOUT_TIME] = {"without_time_total", "Messages stored whose event time was missing or invalid."},
    [BRIDGE_RETAINED_SKIPPED] = {"retained_skipped_total", "Retained messages that were not known to be new."},
    [BRIDGE_PUBLISHED] = {"published_total", "Changes that the broker has accepted."},
    [BRIDGE_THROTTLED] = {"throttled_total", "Attempts to publish that met the broker's rate limit or quota."},
    [BRIDGE_DEAD_LETTERS] = {"dead_letters_total", "Dead letters, including those that are only in the log."},
    [BRIDGE_DISCONNECTS] = {"disconnects_total", "Connections to the broker that were lost."},
    [BRIDGE_SESSIONS_LOST] = {"sessions_lost_total", "Times that the broker had lost the session and its queue."},
};

static void write_page(const struct bridge_metrics *self, struct bytes *out)
{
    bool failed = false;
    struct prometheus page = {
        .out = out, .failed = &failed, .common = PROMETHEUS_LABELS({"bridge", .text = self->bridge_name})};
    for (size_t i = 0; i < BRIDGE_METRICS; i++) {
        char name[64];
        (void)snprintf(name, sizeof(name), "sluice_bridge_%s", families[i].name);
        prometheus_single(&page, name, self->values[i], families[i].help);
    }
    cli_must_status(failed ? SLUICE_MEMORY : SLUICE_OK);
}

static enum MHD_Result on_request(void *arg, struct MHD_Connection *connection, const char *path, const char *method,
                                  const char *version, const char *body, size_t *body_size, void **context)
{
    (void)version, (void)body, (void)context;
    *body_size = 0;
    struct bytes page = {0};
    const bool found = strcmp(path, "/metrics") == 0 && (strcmp(method, "GET") == 0 || strcmp(method, "HEAD") == 0);
    if (found)
        write_page(arg, &page);
    else
        cli_must_status(bytes_printf(&page, "this port serves only GET /metrics\n"));
    struct MHD_Response *response =
        cli_must(MHD_create_response_from_buffer(page.size, page.data, MHD_RESPMEM_MUST_COPY));
    (void)MHD_add_response_header(response, "Content-Type", "text/plain; version=0.0.4; charset=utf-8");
    const enum MHD_Result result = MHD_queue_response(connection, found ? MHD_HTTP_OK : MHD_HTTP_NOT_FOUND, response);
    MHD_destroy_response(response);
    bytes_free(&page);
    return result;
}

const char *bridge_metrics_serve(struct bridge_metrics *self, const char *bridge_name, const char *address)
{
    const char *colon = strrchr(address, ':');
    char unused[OPTION_ERROR_BYTES];
    uint64_t port;
    if (colon == NULL || colon == address || !option_parse_number(colon + 1, 1, UINT16_MAX, &port, unused))
        return "expected HOST:PORT, such as 127.0.0.1:9883";
    const size_t bracket = address[0] == '[' && colon[-1] == ']';
    char *host = cli_must(strndup(address + bracket, (size_t)(colon - address) - 2 * bracket));
    const struct addrinfo hints = {.ai_family = bracket ? AF_INET6 : AF_INET, .ai_socktype = SOCK_STREAM};
    struct addrinfo *found = NULL;
    const int failure = getaddrinfo(host, colon + 1, &hints, &found);
    free(host);
    if (failure != 0)
        return gai_strerror(failure);
    self->bridge_name = bridge_name;
    self->server =
        MHD_start_daemon(MHD_USE_EPOLL_INTERNAL_THREAD | (bracket ? MHD_USE_DUAL_STACK : 0), 0, NULL, NULL, on_request,
                         self, MHD_OPTION_SOCK_ADDR, found->ai_addr, MHD_OPTION_CONNECTION_TIMEOUT, IDLE_S,
                         MHD_OPTION_CONNECTION_LIMIT, CONNECTIONS_MAX, MHD_OPTION_END);
    const char *error = self->server == NULL ? strerror(errno) : NULL;
    freeaddrinfo(found);
    return error;
}

void bridge_metrics_stop(struct bridge_metrics *self)
{
    if (self->server != NULL)
        MHD_stop_daemon(self->server);
}
