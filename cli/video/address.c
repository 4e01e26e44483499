#include "cli/video/address.h"

#include <ctype.h>
#include <string.h>
#include <sys/stat.h>

#include "cli/common/cli.h"

/* FFmpeg would truncate longer ones. */
#define ADDRESS_BYTES_MAX     800
#define CREDENTIALS_BYTES_MAX 127

static bool starts_with(const char *text, const char *start)
{
    return strncasecmp(text, start, strlen(start)) == 0;
}

const char *camera_address_kind(const char *source, enum source_kind *out)
{
    const char *separator = strstr(source, "://");
    if (separator == NULL) {
        struct stat file;
        /* A camera may be unplugged at the start. */
        const bool device = starts_with(source, "/dev/video") || starts_with(source, "/dev/v4l/") ||
                            (stat(source, &file) == 0 && S_ISCHR(file.st_mode));
        *out = device ? SOURCE_DEVICE : SOURCE_FILE;
        return *source == '\0' ? "it is empty" : NULL;
    }
    if (starts_with(source, "rtsp://") || starts_with(source, "rtsps://"))
        *out = SOURCE_RTSP;
    else if (starts_with(source, "http://") || starts_with(source, "https://"))
        *out = SOURCE_HTTP;
    else
        return "expected rtsp://, rtsps://, http://, https://, or the path of a device or file";
    if (strlen(source) > ADDRESS_BYTES_MAX)
        return "the address is longer than the limit of 800 bytes";
    for (const char *at = source; *at != '\0'; at++)
        if ((unsigned char)*at <= ' ')
            return "the address contains a space or a control character; write a space as %20";
    const char *authority = separator + 3, *path = authority + strcspn(authority, "/?#");
    const char *colon = memchr(authority, ':', (size_t)(path - authority));
    if (strchr(path, '@') != NULL && *authority != '[' && colon != NULL &&
        colon + 1 + strspn(colon + 1, "0123456789") != path)
        return "the password seems to contain /, ? or #; write them as %2F, %3F and %23, or use --password-file";
    return path == authority || path[-1] == '@' ? "the address has no host" : NULL;
}

/* Returns what follows "://". `colon` and `sign` are the separators in USER:PASSWORD@, or NULL. */
static const char *split(const char *source, const char **colon, const char **sign)
{
    const char *authority = strstr(source, "://") + 3;
    *sign = memrchr(authority, '@', strcspn(authority, "/?#"));
    *colon = *sign != NULL ? memchr(authority, ':', (size_t)(*sign - authority)) : NULL;
    return authority;
}

enum address_credentials camera_address_credentials(const char *source)
{
    const char *colon, *sign;
    (void)split(source, &colon, &sign);
    if (sign == NULL)
        return ADDRESS_ANONYMOUS;
    return colon != NULL ? ADDRESS_PASSWORD : ADDRESS_USER;
}

const char *camera_address_url(const char *source, const char *username, const char *password, struct bytes *out)
{
    const char *colon, *sign, *authority = split(source, &colon, &sign);
    const char *end = sign != NULL ? sign : authority, *name_end = colon != NULL ? colon : end;
    for (const char *at = source; at < authority; at++)
        cli_must_status(bytes_printf(out, "%c", tolower((unsigned char)*at)));
    const size_t start = out->size;
    if (username != NULL)
        cli_encode(out, username, true);
    else
        cli_must_status(bytes_append(out, authority, (size_t)(name_end - authority)));
    if (password != NULL && out->size == start)
        return "--password-file needs a user name, in --username or in the address";
    if (out->size > start || colon != NULL)
        cli_must_status(bytes_append(out, ":", 1));
    if (password != NULL)
        cli_encode(out, password, true);
    else if (colon != NULL)
        cli_must_status(bytes_append(out, colon + 1, (size_t)(end - colon - 1)));
    if (out->size - start > CREDENTIALS_BYTES_MAX)
        return "the user name and password exceed the limit of 127 bytes in percent-encoding";
    cli_must_status(bytes_printf(out, "%s%s", out->size > start ? "@" : "", sign != NULL ? sign + 1 : authority));
    return NULL;
}
