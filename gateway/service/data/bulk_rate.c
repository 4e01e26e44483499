#include "gateway/service/data/bulk_rate.h"

#include <string.h>
#include <sys/param.h>

#include "gateway/service/quota_rates.h"

void bulk_rate_add(struct bulk_rate *self, const struct sluice_client *client, const char *key, size_t key_size)
{
    struct sluice_quota_rate found[SLUICE_QUOTA_DEPTH_MAX];
    const size_t count = sluice_quota_rates(client, key, key_size, found);
    for (const struct sluice_quota_rate *quota = found; quota < found + count; quota++) {
        if (strlen(quota->prefix) == key_size)
            continue;
        if (self->quotas[quota->index].id != quota->id)
            self->quotas[quota->index].records = 0;
        self->quotas[quota->index].id = quota->id;
        self->quotas[quota->index].rate = quota->rate;
        self->quotas[quota->index].records++;
        self->end = MAX(self->end, quota->index + 1);
    }
}

bool bulk_rate_pay(struct bulk_rate *self, uint64_t now_ns)
{
    bool settled = true;
    for (size_t i = 0; i < self->end; i++) {
        if (self->quotas[i].records <= BULK_RECORDS_PER_REQUEST) /* the request itself has paid for these */
            continue;
        const struct sluice_quota_rate quota = {.id = self->quotas[i].id, .rate = self->quotas[i].rate};
        const uint64_t owed = (self->quotas[i].records - 1) / BULK_RECORDS_PER_REQUEST;
        const uint64_t taken = quotas__take_spare(&quota, owed, now_ns);
        self->quotas[i].records -= taken * BULK_RECORDS_PER_REQUEST;
        self->paid += taken;
        settled &= taken == owed;
    }
    return settled;
}
