#include "core/base/http_client.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>

#define WHITE_SPACE     " \t\r\n\v\f"
#define BYTE_ORDER_MARK "\xef\xbb\xbf"
#define OBJECT_ROUTE    "/v1/objects/"

struct slice http_client_trim(const char *text)
{
    if (strncmp(text, BYTE_ORDER_MARK, strlen(BYTE_ORDER_MARK)) == 0)
        text += strlen(BYTE_ORDER_MARK);
    text += strspn(text, WHITE_SPACE);
    size_t size = strlen(text);
    while (size > 0 && strchr(WHITE_SPACE, text[size - 1]) != NULL)
        size--;
    return (struct slice){text, size};
}

static enum sluice_status make_line(const char *name, const char *separator, const char *value, size_t size, char **out)
{
    char *line = NULL;
    *out = NULL;
    for (size_t i = 0; i < size; i++)
        if (((unsigned char)value[i] < ' ' && value[i] != '\t') || value[i] == '\x7f')
            return SLUICE_INVALID;
    if (asprintf(&line, "%s%s%.*s", name, separator, (int)size, value) < 0)
        return SLUICE_MEMORY;
    *out = line;
    return SLUICE_OK;
}

enum sluice_status http_client_header(const char *name, const char *value, char **out)
{
    return value != NULL ? make_line(name, ": ", value, strlen(value), out) : make_line(name, ";", "", 0, out);
}

enum sluice_status http_client_bearer(const char *token, char **out)
{
    const struct slice trimmed = http_client_trim(token);
    return make_line("Authorization", trimmed.size > 0 ? ": Bearer " : ": ", trimmed.data, trimmed.size, out);
}

static bool has_type(const struct http_client_response *response, const char *type)
{
    const char *given = response->content_type;
    return given != NULL && strcspn(given, "; \t") == strlen(type) && strncasecmp(given, type, strlen(type)) == 0;
}

static bool is_from_gateway(const struct http_client_response *response)
{
    static const char *const types[] = {"application/json", "application/x-ndjson", "application/vnd.sluice.backup",
                                        "multipart/mixed", "text/event-stream"};
    if (response->has_time)
        return true;
    if (response->status >= 400)
        return has_type(response, "application/problem+json");
    /* A value can have any type, but each read or write of one reports its time. */
    if (response->status >= 300 || strncmp(response->path, OBJECT_ROUTE, strlen(OBJECT_ROUTE)) == 0)
        return false;
    for (size_t i = 0; i < sizeof(types) / sizeof(types[0]); i++)
        if (has_type(response, types[i]))
            return true;
    return strncmp(response->path, "/v1/mirror-", strlen("/v1/mirror-")) == 0 &&
           has_type(response, "application/octet-stream");
}

enum http_client_sender http_client_sender(struct http_client_response response)
{
    static const long refusals[] = {400, 401, 403, 408, 413, 414, 429, 431};
    if (is_from_gateway(&response))
        return HTTP_FROM_GATEWAY;
    for (size_t i = 0; i < sizeof(refusals) / sizeof(refusals[0]); i++)
        if (response.status == refusals[i])
            return HTTP_FROM_PROXY;
    return response.status >= 500 ? HTTP_FROM_PROXY : HTTP_FROM_STRANGER;
}
