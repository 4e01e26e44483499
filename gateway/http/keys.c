/* Keys: who may sign lambdas. */
#include <jansson.h>

#include "gateway/http/http__.h"

void key__get(struct request *request)
{
    sluice_lambda_key_get(request->service->client, &request->call, request->key, reply__done, request);
}

/* {"public_key": PEM}; what GET answers with can be put. */
void key__put(struct request *request)
{
    if (!request__takes_json(request, "a key"))
        return;
    json_t *json = json_loadb(collect__data(&request->body), request->body.size, JSON_REJECT_DUPLICATES, NULL);
    const char *public_key = json_string_value(json_object_get(json, "public_key"));
    if (public_key == NULL)
        reply__problem(request, SLUICE_INVALID,
                       "a key is a JSON object: {\"public_key\": what openssl pkey -in KEYFILE -pubout writes}");
    else
        sluice_lambda_key_put(request->service->client, &request->call, request->key, public_key, reply__done, request);
    json_decref(json);
}

void key__delete(struct request *request)
{
    sluice_lambda_key_delete(request->service->client, &request->call, request->key, reply__done, request);
}
