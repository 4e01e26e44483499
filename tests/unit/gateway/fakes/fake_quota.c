/* libsluice's quotas for the gateway's unit tests: there are none. tests/cluster/objects/quotas has real ones. */
#include "api/sluice_quota.h"

void sluice_quota_get(struct sluice_client *client, const struct sluice_call *call, const char *prefix,
                      sluice_done done, void *arg)
{
    const struct sluice_answer none = {.status = SLUICE_OK, .detail = "", .json = "{\"quotas\":[]}"};
    const struct sluice_answer missing = {.status = SLUICE_NOT_FOUND, .detail = "this prefix has no quota"};
    (void)client;
    (void)call;
    done(arg, prefix == NULL ? &none : &missing);
}

void sluice_quota_put(struct sluice_client *client, const struct sluice_call *call, const char *prefix,
                      const char *limits, sluice_done done, void *arg)
{
    (void)limits;
    sluice_quota_get(client, call, prefix, done, arg);
}

void sluice_quota_delete(struct sluice_client *client, const struct sluice_call *call, const char *prefix,
                         sluice_done done, void *arg)
{
    sluice_quota_get(client, call, prefix, done, arg);
}

size_t sluice_quota_rates(const struct sluice_client *client, const char *path, size_t size,
                          struct sluice_quota_rate out[SLUICE_QUOTA_DEPTH_MAX])
{
    (void)client;
    (void)path;
    (void)size;
    (void)out;
    return 0;
}
