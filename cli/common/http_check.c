#include "cli/common/http_check.h"

#include <stdlib.h>
#include <string.h>

#include "core/base/text.h"

static bool starts_with(const char *text, const char *prefix)
{
    return strncmp(text, prefix, strlen(prefix)) == 0;
}

bool http_check_path(const char *path, char error[CURL_ERROR_SIZE])
{
    const char *end = path + strcspn(path, "?");
    const char *name = starts_with(path, "/v1/") ? strchr(path + strlen("/v1/"), '/') : NULL;
    if (name == NULL || name + 1 >= end)
        return true;
    char *decoded = cli_must(curl_easy_unescape(http_handle(), name + 1, (int)(end - name - 1), NULL));
    const char *key = decoded + (decoded[0] == '/');
    struct bytes framed = {0};
    cli_must_status(bytes_printf(&framed, "/%s/", key));
    const char *text = cli_text(&framed);
    const bool collapses = strstr(decoded, "//") != NULL || strstr(text, "/./") != NULL || strstr(text, "/../") != NULL;
    if (collapses)
        (void)snprintf(error, CURL_ERROR_SIZE, "the key is malformed: %s (invalid_argument)",
                       text_key_error(key, strlen(key)));
    bytes_free(&framed);
    curl_free(decoded);
    return !collapses;
}

bool http_check_names_root(const char *path)
{
    return starts_with(path, "/v1/pools/%2F") || starts_with(path, "/v1/quotas/%2F") ||
           starts_with(path, "/v1/expectations/%2F");
}

enum http_client_sender http_check_sender(const struct http_request *request, const struct http_answer *answer)
{
    return http_client_sender((struct http_client_response){.path = request->path,
                                                            .status = answer->status,
                                                            .content_type = http_header(answer, "Content-Type"),
                                                            .has_time = http_header(answer, "Sluice-Time") != NULL});
}

bool http_check_is_unmarked(const struct http_answer *answer)
{
    const char *type = http_header(answer, "Content-Type");
    return answer->status / 100 == 2 && type != NULL && strcasestr(type, "application/json") == type &&
           http_header(answer, "Sluice-Time") == NULL && http_header(answer, "Sluice-Gateway") == NULL;
}

/* Released gateways have no code of their own for the last two cases, but all use these words. */
bool http_check_is_unknown_request(long status, const char *detail)
{
    return status == 405 || (status == 404 && starts_with(detail, "there is nothing at this path")) ||
           (status == 400 && starts_with(detail, "the query parameter") && strstr(detail, "is not known here") != NULL);
}

bool http_check_size(const struct http_request *request, const struct http_answer *answer, char error[CURL_ERROR_SIZE])
{
    /* A trigger pool responds with 202, and stores nothing. */
    if (strcmp(request->method, "PUT") != 0 || !starts_with(request->path, "/v1/objects/") || request->copies ||
        (answer->status != 200 && answer->status != 201))
        return true;
    char sent[CLI_NUMBER_BYTES], scratch[CLI_NUMBER_BYTES];
    (void)snprintf(sent, sizeof(sent), "%llu", (unsigned long long)request->uploaded + request->body_size);
    json_t *json = json_loadb((const char *)answer->body.data, answer->body.size, 0, NULL);
    const char *stored = cli_member(json, "size", scratch);
    const bool equal = strcmp(stored, sent) == 0;
    if (!equal)
        (void)snprintf(error, CURL_ERROR_SIZE,
                       "%s bytes were sent, but the store acknowledged %s, so the new version is wrong; a proxy may "
                       "have changed the request",
                       sent, stored);
    json_decref(json);
    return equal;
}
