#include <jansson.h>

#include "api/sluice_grants.h"
#include "client/control__.h"
#include "client/grants__.h"

enum sluice_status sluice_act_for(struct sluice_client *client, const char *grants_json)
{
    json_t *grants = grants_json == NULL ? NULL : json_loads(grants_json, 0, NULL);
    if (grants_json != NULL && !json_is_object(grants)) {
        json_decref(grants);
        return SLUICE_INVALID;
    }
    json_decref(client->grants);
    client->grants = grants;
    return SLUICE_OK;
}

const struct map_lambda *grants__lambda(const struct job *job, const char *name)
{
    const struct map_lambda *lambda = map_lambda_find(job->client->map, name);
    return lambda != NULL && grants_own_lambda(job->grants, lambda) ? lambda : NULL;
}

const struct map_graph *grants__graph(const struct job *job, const char *name)
{
    const struct map *map = job->client->map;
    return grants_own_graph(job->grants, map, name) ? map_graph_find(map, name) : NULL;
}

bool grants__admit(struct job *job, struct change *change, void (*go)(struct job *job))
{
    if (job->grants == NULL || grants__lambda(job, job->name) != NULL)
        return true;
    if (!change__renew(change, job, go))
        job__fail(job, SLUICE_NOT_FOUND, "there is no such lambda");
    return false;
}
