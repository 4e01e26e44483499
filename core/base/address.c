#include "core/base/address.h"

#include <arpa/inet.h>
#include <stdio.h>
#include <string.h>
#include <strings.h>

static bool begins(const char *text, const char *scheme)
{
    return strncmp(text, scheme, strlen(scheme)) == 0;
}

bool address_is_shm(const char *text)
{
    return begins(text, "shm:");
}

bool address_is_verbs(const char *text)
{
    return begins(text, "verbs:");
}

bool address_known(const char *text)
{
    return address_is_shm(text) || begins(text, "tcp:") || address_is_verbs(text);
}

bool address_is_wildcard(const char *text)
{
    return strstr(text, ":0.0.0.0:") != NULL || strstr(text, ":[::]:") != NULL;
}

bool address_is_exposed_tcp(const char *text)
{
    if (!begins(text, "tcp:"))
        return false;
    const char *start = text + strlen("tcp:"), *port = strrchr(start, ':');
    if (port == NULL)
        return false; /* the fabric refuses its form */
    const int bracket = start[0] == '[' && port[-1] == ']';
    char host[INET6_ADDRSTRLEN + 1];
    (void)snprintf(host, sizeof(host), "%.*s", (int)(port - start) - 2 * bracket, start + bracket);
    struct in_addr four;
    struct in6_addr six;
    if (inet_pton(AF_INET, host, &four) == 1)
        return ntohl(four.s_addr) >> IN_CLASSA_NSHIFT != IN_LOOPBACKNET;
    if (inet_pton(AF_INET6, host, &six) == 1)
        return !IN6_IS_ADDR_LOOPBACK(&six);
    return strcasecmp(host, "localhost") != 0;
}
