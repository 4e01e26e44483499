/* /healthz, /readyz and /metrics, on a port of their own and a thread that sleeps until somebody asks. */
#include <arpa/inet.h>
#include <microhttpd.h>
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "node/node__.h"

static enum MHD_Result respond(struct MHD_Connection *connection, unsigned status, const char *type, const void *body,
                               size_t size)
{
    struct MHD_Response *response =
        MHD_create_response_from_buffer(size, (void *)(uintptr_t)body, MHD_RESPMEM_MUST_COPY);
    if (response == NULL)
        return MHD_NO;
    MHD_add_response_header(response, "Content-Type", type);
    enum MHD_Result result = MHD_queue_response(connection, status, response);
    MHD_destroy_response(response);
    return result;
}

static enum MHD_Result respond_metrics(struct node *self, struct MHD_Connection *connection)
{
    struct bytes page = {0};
    enum MHD_Result result = MHD_NO;
    if (node_metrics_write(self, &page) == SLUICE_OK)
        result = respond(connection, MHD_HTTP_OK, "text/plain; version=0.0.4; charset=utf-8", page.data, page.size);
    bytes_free(&page);
    return result;
}

static enum MHD_Result answer(void *arg, struct MHD_Connection *connection, const char *url, const char *method,
                              const char *version, const char *upload, size_t *upload_size, void **context)
{
    struct node *self = arg;
    const char *text = "not found: this port answers /healthz, /readyz and /metrics\n";
    char unready[160];
    unsigned status = MHD_HTTP_NOT_FOUND;
    (void)version;
    (void)upload;
    (void)upload_size;
    (void)context;
    atomic_store(&self->metrics.probe.asked, true);
    if (strcmp(method, "GET") != 0 && strcmp(method, "HEAD") != 0) {
        text = "only GET and HEAD are offered here\n";
        status = MHD_HTTP_METHOD_NOT_ALLOWED;
    } else if (strcmp(url, "/metrics") == 0) {
        return respond_metrics(self, connection);
    } else if (strcmp(url, "/healthz") == 0) {
        text = "ok\n";
        status = MHD_HTTP_OK;
    } else if (strcmp(url, "/readyz") == 0) {
        const char *why = node_metrics_unready(self);
        if (why != NULL)
            snprintf(unready, sizeof(unready), "not ready: %s\n", why);
        text = why == NULL ? "ready\n" : unready;
        status = why == NULL ? MHD_HTTP_OK : MHD_HTTP_SERVICE_UNAVAILABLE;
    }
    return respond(connection, status, "text/plain", text, strlen(text));
}

enum sluice_status health__start(struct node *self, char *error, size_t error_size)
{
    const char *address = self->options.health_address;
    if (address == NULL)
        return SLUICE_OK;
    const char *colon = strrchr(address, ':');
    char host[256];
    if (colon == NULL || colon == address || (size_t)(colon - address) >= sizeof(host)) {
        snprintf(error, error_size, "the health address must be HOST:PORT, like 0.0.0.0:7080; got: %s", address);
        return SLUICE_INVALID;
    }
    const bool ipv6 = address[0] == '[' && colon[-1] == ']';
    snprintf(host, sizeof(host), "%.*s", (int)(colon - address) - 2 * ipv6, address + ipv6);
    const struct addrinfo hints = {
        .ai_family = ipv6 ? AF_INET6 : AF_INET, .ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE};
    struct addrinfo *found = NULL;
    int failed = getaddrinfo(host, colon + 1, &hints, &found);
    if (failed != 0) {
        snprintf(error, error_size, "the health address %s cannot be resolved: %s", address, gai_strerror(failed));
        return SLUICE_INVALID;
    }
    self->health = MHD_start_daemon(MHD_USE_EPOLL_INTERNAL_THREAD | (ipv6 ? MHD_USE_DUAL_STACK : 0), 0, NULL, NULL,
                                    answer, self, MHD_OPTION_SOCK_ADDR, found->ai_addr, MHD_OPTION_CONNECTION_TIMEOUT,
                                    10u, MHD_OPTION_CONNECTION_LIMIT, 64u, MHD_OPTION_END);
    freeaddrinfo(found);
    if (self->health == NULL) {
        snprintf(error, error_size, "cannot listen on the health address %s; is the port taken?", address);
        return SLUICE_IO;
    }
    return SLUICE_OK;
}

void health__stop(struct node *self)
{
    if (self->health != NULL)
        MHD_stop_daemon(self->health);
    self->health = NULL;
}
