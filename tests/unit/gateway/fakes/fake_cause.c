/* The call of api/sluice_cause.h for the gateway's unit tests, which have no lambdas. tests/cluster/lambdas/cause has
 * real ones. */
#include "api/sluice_cause.h"

void sluice_cause(struct sluice_client *client, const struct sluice_call *call, const char *key, size_t key_size,
                  uint64_t version, sluice_done done, void *arg)
{
    (void)client;
    (void)call;
    (void)key;
    (void)key_size;
    (void)version;
    done(arg, &(struct sluice_answer){.status = SLUICE_NOT_FOUND, .detail = "there is no such object"});
}
