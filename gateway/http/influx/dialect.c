#include <string.h>
#include <strings.h>

#include "api/sluice_version.h"
#include "gateway/http/influx/influx.h"
#include "protocol/text/base64.h"

#define BEARER "Bearer "

/* --- Credentials --- */

static bool log_in(struct service_call *call, struct slice token)
{
    char header[sizeof(BEARER) + HTTP_HEADER_BYTES_MAX];
    if (token.size > HTTP_HEADER_BYTES_MAX || token.size == 0)
        return service_admit(call, NULL, 0);
    memcpy(stpcpy(header, BEARER), token.data, token.size);
    return service_admit(call, header, strlen(BEARER) + token.size);
}

/* What follows the first colon of USER:TOKEN. The user's name is ignored, because a token names its own subject. */
static struct slice password_of(const char *text, size_t size)
{
    const char *colon = memchr(text, ':', size);
    return colon == NULL ? (struct slice){0} : (struct slice){colon + 1, size - (size_t)(colon + 1 - text)};
}

/* NULL: the header has another scheme. */
static const char *after_scheme(const char *header, const char *scheme)
{
    const size_t size = strlen(scheme);
    return header != NULL && strncasecmp(header, scheme, size) == 0 ? header + size + strspn(header + size, " ") : NULL;
}

static bool admit_header(struct service_call *call, const char *header)
{
    char decoded[HTTP_HEADER_BYTES_MAX];
    size_t size = 0;
    const char *basic = after_scheme(header, "Basic "), *token = after_scheme(header, "Token ");
    if (basic != NULL && base64_decode(BASE64_LENIENT, basic, strlen(basic), decoded, &size))
        return log_in(call, password_of(decoded, size));
    if (token == NULL)
        return service_admit(call, header, header != NULL ? strlen(header) : 0);
    if (log_in(call, (struct slice){token, strlen(token)}))
        return true;
    const struct slice password = password_of(token, strlen(token));
    if (password.size == 0 || call->status != SLUICE_UNAUTHENTICATED)
        return false;
    call->status = SLUICE_OK;
    return log_in(call, password);
}

/* The request owns the bytes of its target. */
static char *writable(struct request *request, const char *in_target)
{
    return request->storage + (in_target - request->storage);
}

/* Decodes the parameter p into `out`, and overwrites it in the target. Returns 0 if it is missing or malformed. */
static size_t take_password(struct request *request, char out[HTTP_TARGET_BYTES_MAX])
{
    struct slice query = {request->target.query, request->target.query_size}, value;
    size_t size = 0;
    while (parse_query_next(&query, "p", &value)) {
        if (!parse_percent(value.data, value.size, out, &size))
            size = 0;
        char *text = writable(request, value.data);
        const size_t name_size = text[-1] == '=' ? 2 : 1;
        memset(text - name_size, '&', name_size + value.size);
    }
    return size;
}

bool influx__admit(struct request *request)
{
    char password[HTTP_TARGET_BYTES_MAX];
    /* These clients encode a query as a form, in which a plus is a space. */
    for (size_t i = 0; i < request->target.query_size; i++)
        if (request->target.query[i] == '+')
            *writable(request, request->target.query + i) = ' ';
    const size_t size = take_password(request, password);
    return size > 0 ? log_in(&request->call, (struct slice){password, size})
                    : admit_header(&request->call, request->headers.authorization);
}

/* --- Responses --- */

/* Takes the document. NULL: the response has no body. */
static void reply_success(struct request *request, struct emit *json, uint64_t time_ns)
{
    struct MHD_Response *response = json != NULL ? reply__json_response(json, "application/json")
                                                 : MHD_create_response_from_buffer(0, NULL, MHD_RESPMEM_PERSISTENT);
    if (response != NULL) {
        reply__header(response, "X-Influxdb-Build", "Sluice");
        reply__header(response, "X-Influxdb-Version", SLUICE_RELEASE);
    }
    if (response != NULL && time_ns != 0)
        reply__time(response, time_ns);
    reply__response(request, json != NULL ? 200 : 204, response);
}

void influx__reply_no_content(struct request *request, uint64_t time_ns)
{
    reply_success(request, NULL, time_ns);
}

/* Devices send no point until one of these two checks has got the status 200. */
void influx__ping(struct request *request)
{
    const char *verbose = service_text(&request->call, "verbose");
    if (verbose == NULL || verbose[0] == '\0' || strcmp(verbose, "0") == 0 || strcmp(verbose, "false") == 0)
        influx__reply_no_content(request, 0);
    else
        influx__health(request);
}

void influx__health(struct request *request)
{
    struct emit json = {0};
    emit_text(&json, "{\"name\":\"sluice\",\"message\":\"the gateway is running\",\"status\":\"pass\",\"checks\":[],"
                     "\"version\":\"" SLUICE_RELEASE "\"}");
    reply_success(request, &json, 0);
}
