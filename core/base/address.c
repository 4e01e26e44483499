#include "core/base/address.h"

#include <string.h>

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
