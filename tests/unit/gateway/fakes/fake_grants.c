/* The in-memory store has no owners. tests/cluster/lambdas/teams has real ones. */
#include "api/sluice_grants.h"

enum sluice_status sluice_act_for(struct sluice_client *client, const char *grants_json)
{
    (void)client;
    (void)grants_json;
    return SLUICE_OK;
}
