/* Canaries of lambdas: their share of the keys, and what becomes of them. */
#include <jansson.h>

#include "gateway/http/http__.h"

void canary__share(struct request *request)
{
    json_error_t where;
    if (!request__takes_json(request, "the share"))
        return;
    json_t *json = json_loadb(collect__data(&request->body), request->body.size, JSON_REJECT_DUPLICATES, &where);
    const json_t *share = json_object_get(json, "share");
    double value = json_number_value(share);
    bool good = json_object_size(json) == 1 && value > 0 && value < 1;
    json_decref(json);
    if (good)
        sluice_lambda_canary(request->service->client, &request->call, request->key, value, reply__done, request);
    else
        reply__problem(request, SLUICE_INVALID,
                       "the body is {\"share\": 0.25}: the part of the keys that the canary has, more than 0 and less "
                       "than 1; promote it to give it all, or delete it");
}

void canary__promote(struct request *request)
{
    sluice_lambda_promote(request->service->client, &request->call, request->key, reply__done, request);
}

void canary__drop(struct request *request)
{
    sluice_lambda_canary_drop(request->service->client, &request->call, request->key, reply__done, request);
}
