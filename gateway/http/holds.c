/* Holds: instants that retention keeps. */
#include <jansson.h>

#include "gateway/http/http__.h"

bool hold__check_read(struct request *request)
{
    const char *why;
    enum sluice_status status = auth_everything(request->subject, AUTH_READ, &why);
    if (status != SLUICE_OK)
        reply__problem(request, status, "%s", why);
    return status == SLUICE_OK;
}

void hold__get(struct request *request)
{
    sluice_hold_get(request->service->client, &request->call, request->key, reply__done, request);
}

/* NULL: it has replied. */
static json_t *read_hold(struct request *request, const char *expected)
{
    json_error_t where;
    if (!request__takes_json(request, "a hold"))
        return NULL;
    json_t *json = request->body.size == 0
                       ? json_object()
                       : json_loadb(collect__data(&request->body), request->body.size, JSON_REJECT_DUPLICATES, &where);
    if (json_is_object(json))
        return json;
    reply__problem(request, SLUICE_INVALID, "a hold is a JSON object: %s", expected);
    json_decref(json);
    return NULL;
}

/* {"at": TIME}; an empty object, or no body: now. */
void hold__put(struct request *request)
{
    uint64_t at = 0;
    json_t *json = read_hold(request, "{\"at\": TIME}, or {} for now");
    if (json != NULL && request__json_time(request, "at", json_object_get(json, "at"), &at))
        sluice_hold_put(request->service->client, &request->call, request->key, at, reply__done, request);
    json_decref(json);
}

/* The same with its name in the document. */
void hold__post(struct request *request)
{
    uint64_t at = 0;
    json_t *json = read_hold(request, "{\"name\": NAME, \"at\": TIME}, without \"at\" for now");
    const json_t *name = json_object_get(json, "name");
    if (json == NULL)
        return;
    if (!json_is_string(name) || !request__is_name(json_string_value(name), json_string_length(name)))
        reply__problem(request, SLUICE_INVALID,
                       "\"name\" must be 1 to 64 of the characters a-z A-Z 0-9 _ - . : and not start with a dot");
    else if (request__json_time(request, "at", json_object_get(json, "at"), &at))
        sluice_hold_put(request->service->client, &request->call, json_string_value(name), at, reply__created, request);
    json_decref(json);
}

void hold__delete(struct request *request)
{
    sluice_hold_delete(request->service->client, &request->call, request->key, reply__done, request);
}
