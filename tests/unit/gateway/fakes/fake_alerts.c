/* The in-memory store evaluates no rules, and keeps its labels; tests/cluster/operations/alerts covers both. */
#include <stdlib.h>

#include "client/admin/mirror.h"
#include "client/bulk/relabel.h"
#include "client/level.h"
#include "gateway/alerts/alerts.h"
#include "tests/unit/gateway/fakes/fake_sluice.h"

struct alerts *alerts_create(const struct sluice_options *options)
{
    (void)options;
    return malloc(1);
}

void alerts_notice(struct alerts *self, const struct sluice_client *client)
{
    (void)self;
    (void)client;
}

void alerts_destroy(struct alerts *self)
{
    free(self);
}

void sluice__map_change(struct sluice_client *client, const struct sluice_call *call, struct json_t *change,
                        sluice_done done, void *arg)
{
    (void)call;
    (void)change;
    fake_refuse(client, SLUICE_INVALID, done, arg);
}

bool sluice__level_pending(const struct sluice_client *client)
{
    (void)client;
    return false;
}

void sluice__relabel(struct sluice_client *client, const struct relabel *request, sluice_done done, void *arg)
{
    (void)request;
    fake_refuse(client, SLUICE_INVALID, done, arg);
}
