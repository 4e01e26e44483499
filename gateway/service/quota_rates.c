#include "gateway/service/quota_rates.h"

#include <string.h>

#include "gateway/service/rates.h"
#include "protocol/map/quota.h"

/* For all threads. */
static struct rates process_rates = RATES_INITIALIZER;

_Static_assert(sizeof(((struct service_call *)NULL)->charged) * 8 >= QUOTAS_MAX, "a bit for each quota");

bool quotas__charge(struct service_call *call, enum parameter_type type, const char *name, size_t size)
{
    struct sluice_quota_rate quotas[SLUICE_QUOTA_DEPTH_MAX];
    size_t count = 0;
    size_t found = type == PARAMETER_POOL ? 0 : sluice_quota_rates(call->service->client, name, size, quotas);
    for (size_t i = 0; i < found; i++) {
        uint8_t *byte = &call->charged[quotas[i].index / 8], bit = (uint8_t)(1u << quotas[i].index % 8);
        if ((*byte & bit) != 0 || (type == PARAMETER_KEY && strlen(quotas[i].prefix) == size))
            continue;
        *byte |= bit;
        quotas[count++] = quotas[i];
    }
    const struct sluice_quota_rate *empty =
        count == 0 ? NULL : rates_take(&process_rates, quotas, count, call->service->now_ns);
    return empty == NULL ||
           service_refuse(call, SLUICE_RATE_LIMITED,
                          "the quota of %s allows %llu requests per second at each gateway, and they are used up; "
                          "nothing was applied, try again in a second",
                          empty->prefix, (unsigned long long)empty->rate);
}

uint64_t quotas__take_spare(const struct sluice_quota_rate *quota, uint64_t wanted, uint64_t now_ns)
{
    return rates_take_spare(&process_rates, quota, wanted, now_ns);
}

uint64_t quotas__refused(const struct sluice_quota_rate *quota)
{
    return rates_refused(&process_rates, quota->id);
}
