#include "cli/common/service/metrics_server.h"

#include <errno.h>
#include <microhttpd.h>
#include <netdb.h>
#include <stdlib.h>
#include <string.h>

#include "cli/common/cli.h"
#include "core/base/options/option.h"

#define IDLE_S          10u
#define CONNECTIONS_MAX 64u

static enum MHD_Result on_request(void *arg, struct MHD_Connection *connection, const char *path, const char *method,
                                  const char *version, const char *body, size_t *body_size, void **context)
{
    (void)version, (void)body, (void)context;
    const struct metrics_server *self = arg;
    *body_size = 0;
    struct bytes page = {0};
    const bool found = strcmp(path, "/metrics") == 0 && (strcmp(method, "GET") == 0 || strcmp(method, "HEAD") == 0);
    if (found)
        self->write_page(self->arg, &page);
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

const char *metrics_server_start(struct metrics_server *self, const char *address)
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
    self->daemon =
        MHD_start_daemon(MHD_USE_EPOLL_INTERNAL_THREAD | (bracket ? MHD_USE_DUAL_STACK : 0), 0, NULL, NULL, on_request,
                         self, MHD_OPTION_SOCK_ADDR, found->ai_addr, MHD_OPTION_CONNECTION_TIMEOUT, IDLE_S,
                         MHD_OPTION_CONNECTION_LIMIT, CONNECTIONS_MAX, MHD_OPTION_END);
    const char *error = self->daemon == NULL ? strerror(errno) : NULL;
    freeaddrinfo(found);
    return error;
}

void metrics_server_stop(struct metrics_server *self)
{
    if (self->daemon != NULL)
        MHD_stop_daemon(self->daemon);
}
