/* The gateway's unit tests have no shards that could take a bulk write. tests/cluster/objects/bulk has real ones. */
#include "api/sluice_bulk.h"

void sluice_import(struct sluice_client *client, const struct sluice_put_many *request, uint32_t flags,
                   struct sluice_bulk_losses *losses, sluice_done done, void *arg)
{
    (void)client;
    (void)flags;
    *losses = (struct sluice_bulk_losses){0};
    *request->result = (struct sluice_bulk_result){0};
    done(arg, &(struct sluice_answer){.status = SLUICE_INVALID, .detail = "bulk writes need cluster level 5"});
}
