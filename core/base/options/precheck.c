#include "core/base/options/precheck.h"

#include <errno.h>
#include <libgen.h>
#include <limits.h>
#include <netdb.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <unistd.h>

struct cause {
    const char *text; /* NULL: none */
    bool only_here;   /* another host or user may succeed */
};

void precheck_warn(const char *text)
{
    (void)fprintf(stderr, "warning: this command would not start here: %s\n", text);
}

static bool report(const char *option, const char *value, struct cause cause, char *error, size_t error_size)
{
    if (cause.text == NULL)
        return true;
    (void)snprintf(error, error_size, "%s: cannot use %s: %s", option, value, cause.text);
    if (cause.only_here)
        precheck_warn(error);
    return cause.only_here;
}

/* Returns 0 or an errno. */
static int write_error(const char *path, bool directory)
{
    struct stat status;
    if (stat(path, &status) != 0)
        return errno;
    if (S_ISDIR(status.st_mode) != directory)
        return directory ? ENOTDIR : EISDIR;
    return access(path, directory ? W_OK | X_OK : W_OK) == 0 ? 0 : errno;
}

static struct cause path_error(const char *path, bool directory)
{
    char copy[PATH_MAX], *parent = copy;
    (void)snprintf(copy, sizeof(copy), "%s", path);
    int cause = write_error(path, directory);
    for (bool climbs = *path != '\0'; cause == ENOENT && climbs; climbs = directory && strcmp(parent, ".") != 0) {
        parent = dirname(parent);
        cause = write_error(parent, true);
    }
    return (struct cause){cause != 0 ? strerror(cause) : NULL, cause == EACCES || cause == EROFS};
}

bool precheck_directory(const char *option, const char *path, char *error, size_t error_size)
{
    return path == NULL || report(option, path, path_error(path, true), error, error_size);
}

bool precheck_output(const char *option, const char *path, char *error, size_t error_size)
{
    return path == NULL || report(option, path, path_error(path, false), error, error_size);
}

/* Binds port 0, which only shows that the address is one of this host. */
static const char *host_error(const char *host)
{
    const struct addrinfo hints = {.ai_socktype = SOCK_STREAM, .ai_flags = AI_PASSIVE};
    struct addrinfo *found = NULL;
    int cause = getaddrinfo(strcmp(host, "*") == 0 ? NULL : host, "0", &hints, &found);
    if (cause != 0)
        return gai_strerror(cause);
    cause = EADDRNOTAVAIL;
    for (const struct addrinfo *each = found; each != NULL && cause != 0; each = each->ai_next) {
        const int fd = socket(each->ai_family, SOCK_STREAM | SOCK_CLOEXEC, 0);
        cause = fd >= 0 && bind(fd, each->ai_addr, each->ai_addrlen) == 0 ? 0 : errno;
        if (fd >= 0)
            (void)close(fd);
    }
    freeaddrinfo(found);
    return cause != 0 ? strerror(cause) : NULL;
}

static struct cause listen_error(const char *address)
{
    char host[NI_MAXHOST];
    const char *colon = strrchr(address, ':');
    if (colon == NULL || colon == address || colon[1] == '\0' || colon[1 + strspn(colon + 1, "0123456789")] != '\0' ||
        strtoul(colon + 1, NULL, 10) > UINT16_MAX)
        return (struct cause){.text = "expected HOST:PORT"};
    const int bracket = address[0] == '[' && colon[-1] == ']';
    (void)snprintf(host, sizeof(host), "%.*s", (int)(colon - address) - 2 * bracket, address + bracket);
    if (!bracket && strchr(host, ':') != NULL)
        return (struct cause){.text = "an IPv6 address needs brackets"};
    return (struct cause){.text = host_error(host), .only_here = true};
}

bool precheck_listen(const char *option, const char *address, char *error, size_t error_size)
{
    return address == NULL || report(option, address, listen_error(address), error, error_size);
}
