/* What a bulk write owes to the request rates of its quotas. It pays by waiting, and leaves half of each bucket to
 * other requests. For the loop's thread. */
#ifndef GATEWAY_SERVICE_BULK_RATE_H
#define GATEWAY_SERVICE_BULK_RATE_H

#include "api/sluice_quota.h"
#include "protocol/map/quota.h"

#define BULK_RECORDS_PER_REQUEST 250U

struct bulk_rate {
    struct {
        uint64_t id, rate, records;
    } quotas[QUOTAS_MAX]; /* by their index in the cluster map */
    size_t end;
    uint64_t paid; /* requests */
};

void bulk_rate_add(struct bulk_rate *self, const struct sluice_client *client, const char *key, size_t key_size);
/* Takes the tokens that are free. False: more are owed. */
bool bulk_rate_pay(struct bulk_rate *self, uint64_t now_ns);

#endif
