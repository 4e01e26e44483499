/* libsluice's scrub for the gateway's unit tests, whose store has no nodes. */
#include "api/sluice_scrub.h"

void sluice_scrub(struct sluice_client *client, const struct sluice_call *call, bool start, sluice_done done, void *arg)
{
    (void)client;
    (void)call;
    (void)start;
    done(arg, &(const struct sluice_answer){.status = SLUICE_OK, .detail = "", .json = "{\"nodes\":[]}"});
}
