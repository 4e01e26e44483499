#include "gateway/service/rates.h"

#include "core/base/clock.h"

static struct rates_bucket *find(struct rates *self, uint64_t id)
{
    for (size_t i = 0; i < self->count; i++)
        if (self->buckets[i].id == id)
            return &self->buckets[i];
    return NULL;
}

static struct rates_bucket *add(struct rates *self, uint64_t id)
{
    struct rates_bucket *place = &self->buckets[self->count < RATES_BUCKETS_MAX ? self->count++ : 0];
    for (size_t i = 0; place->id != 0 && i < self->count; i++)
        if (self->buckets[i].used_ns < place->used_ns)
            place = &self->buckets[i];
    *place = (struct rates_bucket){.id = id};
    return place;
}

/* Threads read the clock before they take the lock, so `now_ns` can be earlier than the last use. */
static struct rates_bucket *refill(struct rates *self, const struct sluice_quota_rate *quota, uint64_t now_ns)
{
    struct rates_bucket *bucket = find(self, quota->id);
    if (bucket == NULL)
        bucket = add(self, quota->id);
    uint64_t passed_ns = now_ns > bucket->used_ns ? now_ns - bucket->used_ns : 0;
    uint64_t earned = (passed_ns < NS_PER_S ? passed_ns : NS_PER_S) * quota->rate;
    if (bucket->debt > quota->rate * NS_PER_S) /* the rate was lowered */
        bucket->debt = quota->rate * NS_PER_S;
    bucket->debt -= earned < bucket->debt ? earned : bucket->debt;
    bucket->used_ns += passed_ns;
    return bucket;
}

const struct sluice_quota_rate *rates_take(struct rates *self, const struct sluice_quota_rate *quotas, size_t count,
                                           uint64_t now_ns)
{
    struct rates_bucket *buckets[SLUICE_QUOTA_DEPTH_MAX];
    const struct sluice_quota_rate *empty = NULL;
    pthread_mutex_lock(&self->lock);
    for (size_t i = 0; empty == NULL && i < count; i++) {
        buckets[i] = refill(self, &quotas[i], now_ns);
        if (buckets[i]->debt + NS_PER_S > quotas[i].rate * NS_PER_S) {
            buckets[i]->refused++;
            empty = &quotas[i];
        }
    }
    for (size_t i = 0; empty == NULL && i < count; i++)
        buckets[i]->debt += NS_PER_S;
    pthread_mutex_unlock(&self->lock);
    return empty;
}

uint64_t rates_take_spare(struct rates *self, const struct sluice_quota_rate *quota, uint64_t wanted, uint64_t now_ns)
{
    pthread_mutex_lock(&self->lock);
    struct rates_bucket *bucket = refill(self, quota, now_ns);
    const uint64_t half = (quota->rate + 1) / 2 * NS_PER_S;
    const uint64_t spare = bucket->debt < half ? (half - bucket->debt) / NS_PER_S : 0;
    const uint64_t taken = spare < wanted ? spare : wanted;
    bucket->debt += taken * NS_PER_S;
    pthread_mutex_unlock(&self->lock);
    return taken;
}

uint64_t rates_refused(struct rates *self, uint64_t id)
{
    pthread_mutex_lock(&self->lock);
    const struct rates_bucket *bucket = find(self, id);
    uint64_t refused = bucket == NULL ? 0 : bucket->refused;
    pthread_mutex_unlock(&self->lock);
    return refused;
}
