/* The calls of api/sluice_reservation.h for the gateway's unit tests, which reserve nothing.
 * tests/cluster/api/reservations has real ones. */
#include "api/sluice_reservation.h"

void sluice_reserve(struct sluice_client *client, const struct sluice_reservation *request, sluice_done done, void *arg)
{
    (void)client;
    (void)request;
    done(arg, &(struct sluice_answer){.status = SLUICE_CONFLICT, .detail = "another holder has reserved this key"});
}

void sluice_unreserve(struct sluice_client *client, const struct sluice_reservation *request, sluice_done done,
                      void *arg)
{
    (void)client;
    (void)request;
    done(arg, &(struct sluice_answer){.status = SLUICE_OK, .detail = "", .json = "{\"released\":false}"});
}
