/* How gRPC may be reached: the same rule as HTTP's for its own address, and the same certificate. */
#include <stdio.h>
#include <string.h>

#include "gateway/grpc/grpc.h"
#include "gateway/grpc/grpc__.h"
#include "gateway/text/parse.h"

/* gRPC itself also takes paths, names and ranges of ports: here an address is an address. */
static bool address_of(const char *text, struct rpc_listen *out, bool *loopback)
{
    const char *host;
    size_t size;
    uint16_t port;
    if (!parse_host(text, strlen(text), &host, &size, &port))
        return false;
    const char *end = host + size + (host[size] == ']');
    if (end[0] != ':' || end[1] == '\0')
        return false;
    if (size == strlen("localhost") && strncasecmp(host, "localhost", size) == 0) {
        host = "127.0.0.1"; /* whatever the host's tables make of the name */
        size = strlen(host);
    }
    *loopback = parse_host_is_loopback(host, size);
    const char *format = memchr(host, ':', size) != NULL ? "[%.*s]:%u" : "%.*s:%u";
    int length = snprintf(out->address, sizeof(out->address), format, (int)size, host, port);
    return parse_host_is_address(host, size) && length > 0 && (size_t)length < sizeof(out->address);
}

enum sluice_status rpc__listen(const struct service *service, const char *address, struct rpc_listen *out, char *error,
                               size_t error_size)
{
    bool loopback;
    if (!address_of(address, out, &loopback)) {
        snprintf(error, error_size,
                 "\"%s\" is not an address for gRPC: expected HOST:PORT, HOST an IP address or localhost", address);
        return SLUICE_INVALID;
    }
    if (loopback || service->options->insecure ||
        (!auth_is_open(service->auth) && service->shared->certificate != NULL))
        return SLUICE_OK;
    snprintf(error, error_size,
             "gRPC on %s can be reached from other machines: give %s, or listen on 127.0.0.1, or take the risk with "
             "--insecure",
             address, auth_is_open(service->auth) ? "--tokens FILE" : "--tls-certificate and --tls-key");
    return SLUICE_INVALID;
}

bool gateway_grpc_check(const struct service *service, char *error, size_t error_size)
{
    const char *address = service->options->grpc_listen;
    struct rpc_listen how;
    if (address == NULL)
        return true;
    if (rpc__listen(service, address, &how, error, error_size) != SLUICE_OK)
        return false;
    if (strcmp(address, service->options->listen) != 0 || strcmp(strrchr(how.address, ':'), ":0") == 0)
        return true;
    snprintf(error, error_size, "HTTP and gRPC cannot both listen on %s", address);
    return false;
}
