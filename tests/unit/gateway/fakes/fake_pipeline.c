/* The gateway's unit tests have no shards that could take a pipeline. tests/cluster/api/contract has real ones. */
#include "api/sluice_pipeline.h"

void sluice_pipeline(struct sluice_client *client, const struct sluice_pipeline *request, sluice_done done, void *arg)
{
    (void)client, (void)request;
    done(arg, &(struct sluice_answer){.status = SLUICE_UNAVAILABLE, .detail = "there are no shards"});
}
