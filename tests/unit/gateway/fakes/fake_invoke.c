/* The call of api/sluice_invoke.h for the gateway's unit tests, which have no lambdas. tests/cluster/lambdas/calls has
 * real ones. */
#include "api/sluice_invoke.h"

void sluice_invoke_for(struct sluice_client *client, const struct sluice_write *write, const char *result,
                       size_t result_size, bool (*has_gone)(void *caller), void *caller, sluice_done done, void *arg)
{
    (void)client;
    (void)write;
    (void)result;
    (void)result_size;
    (void)has_gone;
    (void)caller;
    done(arg, &(struct sluice_answer){.status = SLUICE_UNPROCESSABLE, .detail = "this store has no lambdas"});
}
