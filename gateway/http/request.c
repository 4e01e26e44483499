/* From bytes to a request: target, headers, query, key, rights. */
#include <netdb.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "core/base/memory/shared.h"
#include "core/base/panic.h"
#include "core/base/text.h"
#include "gateway/http/common/labels.h"
#include "gateway/http/handlers/large.h"
#include "gateway/http/influx/influx.h"
#include "gateway/http/integrity.h"
#include "gateway/text/media.h"

#define TICKET_PARAMETER "ticket="

struct request *request__create(struct http_server *server, struct MHD_Connection *connection, const char *target)
{
    /* The target itself, its path decoded, its query decoded, each with a zero byte. */
    size_t size = strlen(target), storage = 2 * size + 4;
    struct request *request = malloc(sizeof(*request) + storage);
    if (request == NULL)
        return NULL;
    memset(request, 0, sizeof(*request));
    request->call.service = server->service;
    request->server = server;
    request->connection = connection;
    request->started_ns = clock_monotonic_ns();
    request->storage_size = size;
    memcpy(request->storage, target, size + 1);
    request->next = server->in_flight;
    if (request->next != NULL)
        request->next->previous = request;
    server->in_flight = request;
    server->service->metrics.in_flight++;
    return request;
}

static void note_facts(struct request *request)
{
    struct audit_facts *facts = &request->call.facts;
    char host[INET6_ADDRSTRLEN + 16], port[8];
    const struct sockaddr *address =
        MHD_get_connection_info(request->connection, MHD_CONNECTION_INFO_CLIENT_ADDRESS)->client_addr;
    bool six = address->sa_family == AF_INET6;
    if (getnameinfo(address, six ? sizeof(struct sockaddr_in6) : sizeof(struct sockaddr_in), host, sizeof(host), port,
                    sizeof(port), NI_NUMERICHOST | NI_NUMERICSERV) != 0 ||
        asprintf(&facts->peer, six ? "[%s]:%s" : "%s:%s", host, port) < 0)
        facts->peer = NULL;
    facts->transport = "http";
    facts->started_ns = request->started_ns;
    facts->path = request->target.path;
    facts->path_size = request->target.path_size;
    facts->http_status = request->status;
    facts->aborted = !request->replied;
}

void request__destroy(struct request *request)
{
    struct http_server *server = request->server;
    if (request->release != NULL)
        request->release(request);
    upload__close(request);
    download__close(request);
    if (server->service->audit != NULL)
        note_facts(request);
    service_end(&request->call);
    if (request->held != NULL)
        MHD_destroy_response(request->held);
    digest_destroy(request->digest);
    free(request->labels);
    collect__free(&request->body);
    ASSERT(server->service->metrics.in_flight > 0);
    service_refund(server->service, request->memory);
    server->service->metrics.in_flight--;
    *(request->previous != NULL ? &request->previous->next : &server->in_flight) = request->next;
    if (request->next != NULL)
        request->next->previous = request->previous;
    free(request);
}

/* --- Headers ------------------------------------------------------------------------------------------------------ */

#define H(text, member)                                                                                                \
    {                                                                                                                  \
        text, sizeof(text) - 1, offsetof(struct headers, member)                                                       \
    }
static const struct known_header {
    const char *name;
    size_t size, offset;
} known_headers[] = {
    H("Host", host),
    H("Origin", origin),
    H("Authorization", authorization),
    H("Content-Type", content_type),
    H("Content-Length", content_length),
    H("Content-Encoding", content_encoding),
    H("Content-Range", content_range),
    H("Transfer-Encoding", transfer_encoding),
    H("Expect", expect),
    H("Accept", accept),
    H("Range", range),
    H("If-Range", if_range),
    H("If-Match", if_match),
    H("If-None-Match", if_none_match),
    H("If-Modified-Since", if_modified_since),
    H("If-Unmodified-Since", if_unmodified_since),
    H("Accept-Datetime", accept_datetime),
    H("Last-Event-ID", last_event_id),
    H("Idempotency-Key", idempotency_key),
    H("Sluice-Object-Time", object_time),
    H("Sluice-Timeout", timeout),
    H("Sluice-Processing-Timeout", processing_timeout),
    H("Sluice-After", after),
    H("traceparent", traceparent),
    H(LABELS_HEADER, labels),
    H("Content-MD5", digest),
    H("Content-Digest", digest),
    H("Trailer", digest),
    H("Access-Control-Request-Method", request_method),
};
#undef H

struct header_pass {
    struct headers *out;
    size_t bytes;
    const char *twice; /* a header that may be given once */
    bool zero;         /* a value with a zero byte in it */
    bool malformed;    /* a name that is no token, a folded line, or a bare carriage return */
};

static bool may_repeat(const struct known_header *known)
{
    return known->offset == offsetof(struct headers, accept) || known->offset == offsetof(struct headers, labels) ||
           known->offset == offsetof(struct headers, digest);
}

static enum MHD_Result on_header(void *arg, enum MHD_ValueKind kind, const char *name, size_t name_size,
                                 const char *value, size_t value_size)
{
    (void)kind;
    struct header_pass *pass = arg;
    pass->bytes += name_size + value_size + 4;
    if (value == NULL)
        return MHD_YES;
    if (strlen(value) != value_size || strlen(name) != name_size)
        pass->zero = true;
    /* libmicrohttpd 0.9.75 appends a folded line to a copy of the name, which then lies behind its value. */
    bool folded = MHD_VERSION < 0x01000000 && (uintptr_t)value < (uintptr_t)name;
    if (folded || !parse_is_token(name, name_size) || memchr(value, '\r', value_size) != NULL)
        pass->malformed = true;
    for (size_t i = 0; i < sizeof(known_headers) / sizeof(known_headers[0]); i++) {
        const struct known_header *known = &known_headers[i];
        if (known->size != name_size || strncasecmp(known->name, name, name_size) != 0)
            continue;
        const char **slot = (const char **)((char *)pass->out + known->offset);
        /* Lists may be given in parts (RFC 9110, 5.3); of those, Accept alone is of use without the rest. A trace
         * context that came twice says nothing, and is no error. */
        if (*slot != NULL && known->offset == offsetof(struct headers, traceparent))
            *slot = "";
        else if (*slot != NULL && !may_repeat(known))
            pass->twice = known->name;
        else if (*slot == NULL)
            *slot = value;
        break;
    }
    return MHD_YES;
}

static bool read_headers(struct request *request)
{
    struct header_pass pass = {.out = &request->headers};
    MHD_get_connection_values_n(request->connection, MHD_HEADER_KIND, on_header, &pass);
    const struct headers *headers = &request->headers;
    if (pass.bytes > HTTP_HEADER_BYTES_MAX) {
        reply__problem_as(request, SLUICE_INVALID, 431, "the headers are %zu bytes long; the limit is %u", pass.bytes,
                          HTTP_HEADER_BYTES_MAX);
        return false;
    }
    if (pass.twice != NULL) {
        reply__problem(request, SLUICE_INVALID, "the header %s is given more than once", pass.twice);
        return false;
    }
    if (pass.zero) {
        reply__problem(request, SLUICE_INVALID, "a header has a zero byte in it");
        return false;
    }
    if (pass.malformed) {
        reply__problem(request, SLUICE_INVALID, "a header is malformed: expected \"Name: value\" on one line");
        return false;
    }
    uint64_t size;
    if (headers->content_length != NULL &&
        !parse_u64(headers->content_length, strlen(headers->content_length), &size)) {
        reply__problem(request, SLUICE_INVALID, "Content-Length must be a decimal number");
        return false;
    }
    if (headers->transfer_encoding != NULL && request->http_1_0) {
        reply__problem(request, SLUICE_INVALID, "HTTP/1.0 has no Transfer-Encoding; send a Content-Length");
        return false;
    }
    /* Where two readers could disagree on where a body ends, a second request could hide in it (RFC 9112, 11.2). */
    if (headers->transfer_encoding != NULL &&
        (headers->content_length != NULL || strcasecmp(headers->transfer_encoding, "chunked") != 0)) {
        reply__problem(
            request, SLUICE_INVALID,
            "a body must have either a Content-Length or \"Transfer-Encoding: chunked\", and no other encoding");
        return false;
    }
    return true;
}

static bool read_timing(struct request *request)
{
    const struct headers *headers = &request->headers;
    const char *timeout = headers->processing_timeout != NULL ? headers->processing_timeout : headers->timeout;
    if (timeout != NULL && !parse_timeout(timeout, &request->call.store.timeout_ms)) {
        reply__problem(request, SLUICE_INVALID,
                       "%s must be a duration from 1ms to 60s, for example 250ms or 2s, not \"%.40s\"",
                       timeout == headers->timeout ? "Sluice-Timeout" : "Sluice-Processing-Timeout", timeout);
        return false;
    }
    /* The nodes refuse a time in the future; this machine's clock may be wrong. */
    return headers->after == NULL || request__time(request, "Sluice-After", headers->after, strlen(headers->after),
                                                   &request->call.store.after_ns);
}

/* --- Paths -------------------------------------------------------------------------------------------------------- */

/* What follows the route's path, decoded once. A key may begin with one slash, which is dropped. */
static bool read_tail(struct request *request, const char *tail, size_t size)
{
    const struct parameter *parameter = request->route->tail;
    if (parameter == NULL)
        return true;
    /* A proxy that normalizes paths drops the root's %2F. Without the header, an empty prefix is a client's mistake. */
    const char *root = size == 0 && parameter->type == PARAMETER_POOL
                           ? MHD_lookup_connection_value(request->connection, MHD_HEADER_KIND, "Sluice-Root")
                           : NULL;
    if (root != NULL && strcmp(root, "true") == 0)
        return request__passed(request, service_argument_text(&request->call, parameter, "/", 1) &&
                                            service_authorize_target(&request->call));
    char *decoded = request->storage + request->storage_size + 1;
    size_t length;
    if (!parse_percent(tail, size, decoded, &length)) {
        reply__problem(request, SLUICE_INVALID,
                       "the path is badly encoded: a percent sign must be followed by two hex digits other than 00");
        return false;
    }
    decoded[length] = '\0';
    bool slash = parameter->type == PARAMETER_KEY && decoded[0] == '/';
    request->key = decoded + slash;
    request->key_size = length - slash;
    /* The key of a data operation stays where it is, so that a plain put or get allocates no arguments. */
    if (parameter->type == PARAMETER_KEY && request->call.operation->run == NULL)
        return request__passed(request, service_allow_key(&request->call, request->key, request->key_size));
    return request__passed(request, service_argument_text(&request->call, parameter, decoded, length) &&
                                        service_authorize_target(&request->call));
}

static bool read_query(struct request *request, char *storage)
{
    struct service_call *call = &request->call;
    char error[160];
    if (parse_query(request->target.query, request->target.query_size, request->endpoint->query, storage,
                    &request->query, error, sizeof(error)) != SLUICE_OK) {
        reply__problem(request, SLUICE_INVALID, "%s", error);
        return false;
    }
    for (size_t i = 0; i < request->query.count; i++) {
        const struct parse_parameter *given = &request->query.parameters[i];
        const struct parameter *parameter = operation_parameter(call->operation, given->name);
        if (strcmp(given->name, PARSE_REPEATABLE) == 0
                ? !labels__read_filter(request)
                : !request__passed(request, service_argument_text(call, parameter, given->value, given->value_size)))
            return false;
    }
    request->object_clock = service_chose(call, "clock", "object");
    return true;
}

static void reply_method(struct request *request)
{
    /* The name of the method is the client's bytes, so it is not quoted. */
    reply__problem(request, SLUICE_METHOD_NOT_ALLOWED, "this method is not allowed here; see the header Allow");
    char allow[64] = "";
    for (size_t i = 0; i < request->route->endpoint_count; i++) {
        const struct endpoint *endpoint = &request->route->endpoints[i];
        size_t used = strlen(allow);
        snprintf(allow + used, sizeof(allow) - used, "%s%s%s", used > 0 ? ", " : "", route__methods[endpoint->method],
                 endpoint->method == METHOD_GET && !endpoint->no_head ? ", HEAD" : "");
    }
    if (request->held != NULL)
        reply__header(request->held, "Allow", allow);
}

/* A 404 would tell a client with a wrong URL that the object does not exist. */
static bool has_prefix(const struct parse_target *target)
{
    const char *api = memmem(target->path, target->path_size, "/v1/", 4);
    return api != NULL && (api != target->path || (target->path_size >= 7 && memcmp(api, "/v1/v1/", 7) == 0));
}

static bool find_operation(struct request *request, const char **tail, size_t *tail_size)
{
    const struct parse_target *target = &request->target;
    request->route = route__match(target->path, target->path_size, tail, tail_size);
    if (request->route == NULL && has_prefix(target)) {
        reply__problem(request, SLUICE_INVALID,
                       "the path has a prefix before /v1/: give the client the gateway's URL without a path, or let "
                       "the proxy remove it");
        return false;
    }
    if (request->route == NULL) {
        reply__problem(request, SLUICE_NOT_FOUND,
                       "there is nothing at this path; GET /openapi.yaml describes what is there");
        return false;
    }
    for (size_t i = 0; i < request->route->endpoint_count; i++) {
        const struct endpoint *endpoint = &request->route->endpoints[i];
        if (endpoint->method == request->method ||
            (request->method == METHOD_HEAD && endpoint->method == METHOD_GET && !endpoint->no_head)) {
            request->endpoint = endpoint;
            request->call.operation = endpoint->operation;
            return true;
        }
    }
    reply_method(request);
    return false;
}

/* A page of another origin that is allowed to call asks first what it may send (the Fetch standard's preflight). */
static bool is_preflight(const struct request *request)
{
    return request->method == METHOD_OPTIONS && request->headers.origin != NULL &&
           request->headers.request_method != NULL && origin__allowed(request->server, request->headers.origin);
}

static bool reply_preflight(struct request *request)
{
    struct MHD_Response *response = MHD_create_response_from_buffer(0, (void *)(uintptr_t) "", MHD_RESPMEM_PERSISTENT);
    if (response != NULL) {
        reply__header(response, "Access-Control-Allow-Methods", "GET, HEAD, PUT, PATCH, POST, DELETE");
        reply__header(
            response, "Access-Control-Allow-Headers",
            "Authorization, Content-Type, If-Match, If-None-Match, Idempotency-Key, Range, Last-Event-ID, "
            "Accept-Datetime, Sluice-Object-Time, Sluice-Timeout, Sluice-After, traceparent, "
            "Content-Encoding, If-Range, Sluice-Processing-Timeout, Sluice-Labels, Content-MD5, Content-Digest");
        reply__header(response, "Access-Control-Max-Age", "600");
    }
    reply__response(request, 204, response);
    return false;
}

static bool may_upload(const struct request *request)
{
    enum body_kind body = request->endpoint->body;
    return body == BODY_CHUNKS || (body == BODY_VALUE && request->method == METHOD_PUT);
}

static uint64_t body_limit(const struct request *request)
{
    uint64_t values = request->call.service->options->value_bytes_max;
    switch (request->endpoint->body) {
    case BODY_VALUE:
    case BODY_CHUNKS:
        return may_upload(request) ? request->call.service->object_bytes_max - upload__offset(request) : values;
    case BODY_LAMBDA:
        return values + HTTP_JSON_BYTES_MAX;
    case BODY_BATCH: /* values in base64 */
        return values / 3 * 4 + HTTP_JSON_BYTES_MAX;
    case BODY_BACKUP: /* a block: a page of versions, the last one perhaps of the largest size */
        return values + HTTP_BACKUP_BYTES_MAX;
    case BODY_LINES:
    case BODY_POINTS:
        return INT64_MAX;
    case BODY_JSON:
    case BODY_SNAPPY:
    case BODY_NONE:
        break;
    }
    return HTTP_JSON_BYTES_MAX;
}

#define SHARED_BODIES_BYTES_MAX (128u << 20)

/* A node in this process takes a shared value as it is. Its pages exist before the body has come, so only a few bodies
 * at a time get one. */
static void collect_shared(struct request *request, uint64_t size)
{
    uint64_t reserved = size;
    if (size < SHARED_BYTES_MIN)
        return;
    for (const struct peer *peer = request->server->uploading; peer != NULL; peer = peer->next)
        if (shared_is_value((struct buf *)(void *)peer->request->body.value))
            reserved += peer->request->body.capacity;
    if (reserved > SHARED_BODIES_BYTES_MAX)
        return;
    request->body.value = (struct sluice_value *)(void *)shared_create(size, 0);
    request->body.capacity = request->body.value == NULL ? 0 : (uint32_t)size;
}

static bool check_length(struct request *request)
{
    uint64_t size = 0;
    request->body_limit = body_limit(request);
    const char *text = request->headers.content_length;
    if (text != NULL && !parse_u64(text, strlen(text), &size))
        return true;
    if (size > request->body_limit && request__parameter(request, "upload", NULL) != NULL) {
        reply__problem(request, SLUICE_TOO_LARGE, HTTP_UPLOAD_LIMIT_FORMAT,
                       (unsigned long long)request->call.service->object_bytes_max);
        return false;
    }
    if (size > request->body_limit) {
        reply__problem(request, SLUICE_TOO_LARGE, "the body is %llu bytes long; the limit is %llu bytes",
                       (unsigned long long)size, (unsigned long long)request->body_limit);
        return false;
    }
    if (may_upload(request) &&
        (size > SERVICE_VALUE_BYTES_MAX || request__parameter(request, "upload", NULL) != NULL)) {
        if (!upload__open(request))
            reply__problem(request, SLUICE_BUSY, "there is no memory for an upload now; try again");
        return request->upload != NULL;
    }
    bool gathered = request->endpoint->body != BODY_NONE && request->endpoint->body != BODY_LAMBDA &&
                    !body__is_bulk(request->endpoint->body);
    if (request->endpoint->body == BODY_VALUE)
        collect_shared(request, size);
    if (gathered && size > 0 && !collect__reserve(&request->body, size, size)) {
        reply__problem(request, SLUICE_BUSY, "there is no memory for a body of this size now; try again");
        return false;
    }
    return true;
}

/* A body that is a part of something, or encoded, must not be taken for the plain whole. */
static bool check_representation(struct request *request)
{
    enum body_kind body = request->endpoint->body;
    if (body == BODY_NONE)
        return true;
    if (request->headers.content_range != NULL) {
        reply__problem(request, SLUICE_INVALID,
                       "Content-Range is not supported in a request, and nothing was written; send the whole body, or "
                       "append with PATCH and Content-Type: application/vnd.sluice.append");
        return false;
    }
    bool stored_as_sent = body == BODY_VALUE && request->method != METHOD_PATCH;
    if (stored_as_sent || body == BODY_POINTS || body == BODY_SNAPPY ||
        media_is_identity(request->headers.content_encoding))
        return true;
    reply__problem(request, SLUICE_UNSUPPORTED_MEDIA,
                   "only the value of a put can have a Content-Encoding; send this body unencoded");
    if (request->held != NULL)
        reply__header(request->held, "Accept-Encoding", "identity");
    return false;
}

/* A CLI from before 0.7.0 would back up, restore, export and deploy by rules that have changed. It keeps only what its
 * bridges need, because a running camera cannot wait for its upgrade. They read histories as JSON pages, and an export
 * as a stream. */
static bool check_cli_release(struct request *request)
{
    static const char *const of_bridges[] = {"getObject", "listObjects", "pipeline", "putMany", "putObject", "watch"};
    const char *agent = MHD_lookup_connection_value(request->connection, MHD_HEADER_KIND, "User-Agent");
    if (agent == NULL || (strcmp(agent, "sluice/0.1.0") != 0 && strcmp(agent, "sluice/0.6.0") != 0))
        return true;
    const char *name = request->call.operation->name, *accept = request->headers.accept;
    bool allowed = strcmp(name, "getHistory") == 0 &&
                   (accept == NULL || (strstr(accept, "ndjson") == NULL && strstr(accept, "multipart") == NULL));
    for (size_t i = 0; i < sizeof(of_bridges) / sizeof(of_bridges[0]); i++)
        allowed |= strcmp(name, of_bridges[i]) == 0;
    if (!allowed)
        reply__problem(request, SLUICE_INVALID, "this sluice command is from before 0.7.0: upgrade it");
    return allowed;
}

/* The value of `ticket=` in the query, or NULL. A ticket needs no percent-encoding. */
static const char *find_ticket(const struct parse_target *target, size_t *size)
{
    for (size_t at = 0, part; at < target->query_size; at += part + 1) {
        const char *start = target->query + at, *ampersand = memchr(start, '&', target->query_size - at);
        part = ampersand != NULL ? (size_t)(ampersand - start) : target->query_size - at;
        if (part >= strlen(TICKET_PARAMETER) && memcmp(start, TICKET_PARAMETER, strlen(TICKET_PARAMETER)) == 0) {
            *size = part - strlen(TICKET_PARAMETER);
            return start + strlen(TICKET_PARAMETER);
        }
    }
    return NULL;
}

static bool admit(struct request *request)
{
    struct service_call *call = &request->call;
    size_t size = 0;
    const char *authorization = request->headers.authorization, *ticket = find_ticket(&request->target, &size);
    bool admitted = ticket != NULL ? service_admit_ticket(call, ticket, size)
                    : influx__takes_password(request)
                        ? influx__admit(request)
                        : service_admit(call, authorization, authorization != NULL ? strlen(authorization) : 0);
    /* What reads the target from here on sees only separators. */
    if (ticket != NULL)
        memset(request->storage + (ticket - request->storage) - strlen(TICKET_PARAMETER), '&',
               strlen(TICKET_PARAMETER) + size);
    if (admitted)
        lapse__watch(request->server);
    return request__passed(request, admitted);
}

bool request__open(struct request *request)
{
    const char *tail = NULL;
    size_t tail_size = 0;
    request->unframed = !read_headers(request);
    if (request->unframed)
        return false;
    if (request->storage_size > HTTP_TARGET_BYTES_MAX) {
        reply__problem_as(request, SLUICE_INVALID, 414, "the request's target is %zu bytes long; the limit is %u",
                          request->storage_size, HTTP_TARGET_BYTES_MAX);
        return false;
    }
    if (!parse_target(request->storage, request->storage_size, &request->target)) {
        reply__problem(request, SLUICE_INVALID, "the request's target must be a path that begins with a slash");
        return false;
    }
    const char *foreign = origin__error(request->server, request);
    if (foreign != NULL) {
        reply__problem(request, SLUICE_FORBIDDEN, "%s", foreign);
        return false;
    }
    if (is_preflight(request))
        return reply_preflight(request);
    if (!find_operation(request, &tail, &tail_size) || !check_cli_release(request))
        return false;
    return admit(request) && read_tail(request, tail, tail_size) &&
           read_query(request, request->storage + request->storage_size + 1 + tail_size + 1) && read_timing(request) &&
           check_representation(request) && labels__read_header(request) && integrity__open(request) &&
           (request->endpoint->check == NULL || request->endpoint->check(request)) && check_length(request);
}
