/* The token buckets of the quotas' request rates. One set serves all threads of a gateway. */
#ifndef GATEWAY_SERVICE_RATES_H
#define GATEWAY_SERVICE_RATES_H

#include <pthread.h>

#include "api/sluice_quota.h"
#include "protocol/map/quota.h"

/* More than there can be quotas, so that the bucket that was used longest ago belongs to one that was removed. */
#define RATES_BUCKETS_MAX (2 * (size_t)QUOTAS_MAX)

struct rates_bucket {
    uint64_t id;
    uint64_t used_ns;
    uint64_t debt; /* tokens missing from a full bucket at `used_ns`, in billionths */
    uint64_t refused;
};

struct rates {
    pthread_mutex_t lock;
    size_t count;
    struct rates_bucket buckets[RATES_BUCKETS_MAX];
};
#define RATES_INITIALIZER                                                                                              \
    {                                                                                                                  \
        .lock = PTHREAD_MUTEX_INITIALIZER                                                                              \
    }

/* Takes one token from the bucket of each quota and returns NULL, or takes none and returns the first quota whose
 * bucket is empty. A bucket holds one second of requests. `now_ns` is monotonic. */
const struct sluice_quota_rate *rates_take(struct rates *self, const struct sluice_quota_rate *quotas, size_t count,
                                           uint64_t now_ns);
/* Takes up to `wanted` tokens from the upper half of the quota's bucket, and returns their number. */
uint64_t rates_take_spare(struct rates *self, const struct sluice_quota_rate *quota, uint64_t wanted, uint64_t now_ns);
/* How many requests the quota with this ID has refused. */
uint64_t rates_refused(struct rates *self, uint64_t id);

#endif
