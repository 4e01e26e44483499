/* What the handlers read from a request. */
#include <string.h>

#include "gateway/http/http__.h"

const char *request__parameter(const struct request *request, const char *name, size_t *size)
{
    const struct parse_parameter *parameter = parse_query_find(&request->query, name);
    if (size != NULL)
        *size = parameter != NULL ? parameter->value_size : 0;
    return parameter != NULL ? parameter->value : NULL;
}

bool request__passed(struct request *request, bool passed)
{
    if (!passed)
        service_fail(&request->call, reply__done, request);
    return passed;
}

bool request__time(struct request *request, const char *name, const char *text, size_t size, uint64_t *out)
{
    return request__passed(request, service_time_text(&request->call, name, text, size, out));
}

const struct sluice_trace *request__trace(const struct request *request, struct sluice_trace *out)
{
    const char *text = request->headers.traceparent;
    return text != NULL && sluice_trace_read(text, strlen(text), out) ? out : NULL;
}

bool request__takes_json(struct request *request, const char *what)
{
    const char *type = request->headers.content_type;
    if (type == NULL || type[0] == '\0' || parse_media_type_is(type, "application/json") ||
        (request->method == METHOD_PATCH && parse_media_type_is(type, "application/merge-patch+json")))
        return true;
    reply__problem(request, SLUICE_UNSUPPORTED_MEDIA, "%s must be a JSON document: Content-Type: application/json",
                   what);
    return false;
}

json_t *request__json(struct request *request)
{
    if (!request__takes_json(request, "the body"))
        return NULL;
    json_t *json = service_object(&request->call, "the body", collect__data(&request->body), request->body.size);
    return request__passed(request, json != NULL) ? json : NULL;
}

static bool take_member(struct service_call *call, const char *name, json_t *value)
{
    const struct parameter *parameter = operation_parameter(call->operation, name);
    if (parameter != NULL && parameter->place == IN_MEMBER)
        return service_argument(call, parameter, json_incref(value));
    return call->operation->ignores_members ||
           service_refuse(call, SLUICE_INVALID, "the member \"%.60s\" is not known here", name);
}

bool request__members(struct request *request)
{
    json_t *json = request__json(request), *value;
    const char *name;
    bool good = json != NULL;
    json_object_foreach(json, name, value) good =
        good && request__passed(request, take_member(&request->call, name, value));
    json_decref(json);
    return good;
}
