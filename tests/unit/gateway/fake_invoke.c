/* The call of api/sluice_invoke.h for the gateway's unit tests, which have no lambdas. tests/cluster/lambdas/calls has
 * real ones. */
#include "api/sluice_invoke.h"

void sluice_invoke(struct sluice_client *client, const struct sluice_write *write, const char *result,
                   size_t result_size, sluice_done done, void *arg)
{
    (void)client;
    (void)write;
    (void)result;
    (void)result_size;
    done(arg, &(struct sluice_answer){.status = SLUICE_UNPROCESSABLE, .detail = "this store has no lambdas"});
}
