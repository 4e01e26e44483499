/* Token buckets, in simulated time. */
#include <criterion/criterion.h>
#include <pthread.h>

#include "core/base/clock.h"
#include "gateway/service/rates.h"

#define START_NS (100 * NS_PER_S)

static unsigned admitted(struct rates *rates, const struct sluice_quota_rate *quotas, size_t count, unsigned requests,
                         uint64_t now_ns)
{
    unsigned taken = 0;
    for (unsigned i = 0; i < requests; i++)
        taken += rates_take(rates, quotas, count, now_ns) == NULL;
    return taken;
}

Test(rates, a_bucket_holds_one_second_and_refills_at_the_rate)
{
    struct rates *rates = &(struct rates)RATES_INITIALIZER;
    struct sluice_quota_rate farm = {.id = 1, .rate = 300};
    unsigned taken = 0;
    cr_assert_eq(admitted(rates, &farm, 1, 1000, START_NS), 300);
    cr_assert_eq(rates_refused(rates, 1), 700);
    for (uint64_t ms = 1; ms <= 2000; ms++)
        taken += admitted(rates, &farm, 1, 2, START_NS + ms * NS_PER_MS);
    cr_assert_eq(taken, 600);
    cr_assert_eq(admitted(rates, &farm, 1, 1, START_NS), 0, "an earlier time earns nothing");
    cr_assert_eq(admitted(rates, &farm, 1, 1000, 2 * START_NS), 300);
    farm.rate = 2;
    cr_assert_eq(admitted(rates, &farm, 1, 10, 2 * START_NS + NS_PER_S), 2, "a lower rate inherits no debt");
}

Test(rates, a_refused_request_takes_nothing_from_the_enclosing_quota)
{
    struct rates *rates = &(struct rates)RATES_INITIALIZER;
    const struct sluice_quota_rate nested[] = {{.id = 1, .rate = 10}, {.id = 2, .rate = 3}};
    cr_assert_eq(admitted(rates, nested, 2, 100, START_NS), 3);
    cr_assert_eq(rates_take(rates, nested, 2, START_NS), &nested[1]);
    cr_assert_eq(admitted(rates, nested, 1, 100, START_NS), 7);
}

Test(rates, a_bucket_in_use_outlasts_any_number_of_removed_quotas)
{
    struct rates *rates = &(struct rates)RATES_INITIALIZER;
    const struct sluice_quota_rate farm = {.id = 1, .rate = 1};
    unsigned taken = 0;
    for (uint64_t id = 2; id < 2000; id++) {
        taken += admitted(rates, &farm, 1, 1, START_NS + 2 * id);
        cr_assert_eq(admitted(rates, &(struct sluice_quota_rate){.id = id, .rate = 1}, 1, 2, START_NS + 2 * id + 1), 1);
    }
    cr_assert_eq(taken, 1);
}

static const struct sluice_quota_rate shared = {.id = 1, .rate = 5000};

static void *take_many(void *rates)
{
    (void)admitted(rates, &shared, 1, 2000, START_NS);
    return NULL;
}

Test(rates, threads_share_a_bucket)
{
    struct rates *rates = &(struct rates)RATES_INITIALIZER;
    pthread_t threads[4];
    for (size_t i = 0; i < 4; i++)
        cr_assert_eq(pthread_create(&threads[i], NULL, take_many, rates), 0);
    for (size_t i = 0; i < 4; i++)
        cr_assert_eq(pthread_join(threads[i], NULL), 0);
    cr_assert_eq(rates_refused(rates, shared.id), 3000);
}
