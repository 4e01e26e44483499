/* Imported versions do not count toward a count limit, on every replica and however far it has swept. */
#include <sys/param.h>

#include "core/base/random.h"
#include "core/versions/readings/backdated.h"
#include "core/versions/rules/counted.h"
#include "tests/unit/versions/twin.h"

#define STEPS    500U
#define REPLICAS 4U /* the last two sweep */

/* Version n has the commit timestamp n. */
struct shard {
    struct twin replicas[REPLICAS];
    struct versions_retention retention;
    uint64_t latest, first;
    uint32_t flags;
    bool live[STEPS + 1];
};

static void append(struct shard *self, bool live)
{
    static const char labels[] = BACKDATED_LABEL "=\n";
    char field[128] = "";
    const uint64_t number = ++self->latest;
    const struct stored_type type = {.type = "", .labels = labels, .labels_size = sizeof(labels) - 1};
    stored_type_put(&type, field);
    self->live[number] = live;
    self->flags |= live ? VERSION_OBJECT_TIME : VERSION_IMPORTED;
    const struct twin_put put = {.key = "a",
                                 .type = live ? "" : field,
                                 .type_size = live ? 0 : (uint32_t)stored_type_size(&type),
                                 .value = &number,
                                 .value_size = sizeof(number),
                                 .version = number,
                                 .flags = self->flags};
    for (size_t i = 0; i < REPLICAS; i++)
        cr_assert_eq(twin_apply(&self->replicas[i], number, &put, 1, NULL, 0), SLUICE_OK);
}

static void add_rule(struct shard *self, uint64_t cutoff, uint64_t keep)
{
    uint64_t first = cutoff;
    for (uint64_t live = self->live[first]; keep > 1 && live < keep && first > 1 && cutoff - first + 1 < 2 * keep;)
        live += self->live[--first];
    self->first = MAX(self->first, first);
    versions_retention_rule(&self->retention, cutoff, keep);
}

static void expect_first(struct shard *self, struct twin *twin, bool sweeps)
{
    struct version found;
    twin_drain(twin);
    versions_retain(twin->versions, &self->retention);
    cr_assert_eq(versions_compact(twin->versions, UINT64_MAX), SLUICE_OK);
    for (bool more = sweeps; more; twin_drain(twin))
        cr_assert_eq(versions_sweep(twin->versions, &more), SLUICE_OK);
    twin_settle(twin);
    cr_assert_eq(versions_by_version(twin->versions, slice_of("a"), self->first, true, &found), SLUICE_OK);
    version_release(&found);
    if (self->first == 1)
        return;
    cr_assert_eq(versions_by_version(twin->versions, slice_of("a"), self->first - 1, false, &found), SLUICE_GONE);
    if (sweeps)
        cr_assert_eq(versions_here(twin->versions, slice_of("a"), self->first - 1, 0, &found), SLUICE_NOT_FOUND);
}

Test(counted, a_limit_keeps_as_many_live_versions_within_twice_as_many_in_all, .timeout = 120)
{
    static struct shard shard;
    struct random random;
    random_seed(&random, test_seed("counted"));
    for (size_t i = 0; i < REPLICAS; i++)
        twin_open(&shard.replicas[i], i % 2 == 0 ? TWIN_MEMORY : TWIN_EVICTED);
    for (uint64_t step = 1, run = 0; step <= STEPS; step++) {
        append(&shard, run == 0);
        run = run > 0 ? run - 1 : step > 40 && random_below(&random, 12) == 0 ? random_below(&random, 25) : 0;
        if (!shard.live[step] || random_below(&random, 6) != 0)
            continue;
        add_rule(&shard, step, step / 130 % 2 == 0 ? 17 : 30);
        if (step > 20 && random_below(&random, 10) == 0)
            add_rule(&shard, step - 20, 1);
        for (size_t i = 0; i < REPLICAS; i++)
            if (random_below(&random, 3) != 0)
                expect_first(&shard, &shard.replicas[i], i >= 2);
    }
    for (size_t i = 0; i < REPLICAS; i++)
        twin_close(&shard.replicas[i]);
}

/* An endless history with one run of withdrawals. */
struct history {
    uint64_t withdrawal, more;
    uint64_t reads, fails_at;
};

static enum sluice_status walk(void *arg, uint64_t from, uint64_t to, versions_visit visit, void *visit_arg)
{
    struct history *self = arg;
    for (uint64_t number = from; number <= to; number++) {
        if (++self->reads == self->fails_at)
            return SLUICE_AGAIN;
        const bool withdraws = number >= self->withdrawal && number <= self->withdrawal + self->more;
        const uint32_t flags =
            (number >= self->withdrawal ? VERSION_IMPORTED : 0) | (withdraws ? VERSION_TOMBSTONE : 0);
        (void)visit(visit_arg,
                    &(struct version){.version = number, .time = number, .object_time = withdraws, .flags = flags});
    }
    return SLUICE_OK;
}

static uint64_t first_at(const struct counted_key *key, uint64_t keep, uint64_t number)
{
    uint64_t first = 0;
    return counted_first(key, keep, number, number, &first) == SLUICE_OK ? first : 0;
}

Test(counted, later_reads_continue_the_count)
{
    struct history history = {.withdrawal = 5000, .fails_at = 1500};
    struct counted_cache *cache = NULL;
    const struct counted_key key = {&cache, 0, slice_of("a"), walk, &history};
    cr_assert_eq(first_at(&key, 1000, 5500), 0);
    for (uint64_t number = 5500; number < 6500; number += 10)
        for (int repeat = 0; repeat < 10; repeat++)
            cr_assert_eq(first_at(&key, 1000, number), number - 1000 + (number >= 6000));
    cr_assert_leq(history.reads, 3100);
    counted_cache_destroy(cache);
}

Test(counted, a_high_limit_doubles_from_the_import_on_without_counting)
{
    const uint64_t keep = COUNTED_KEEP_MAX + 1;
    struct history history = {.withdrawal = 3 * keep};
    struct counted_cache *cache = NULL;
    const struct counted_key key = {&cache, 0, slice_of("a"), walk, &history};
    cr_assert_eq(first_at(&key, keep, 3 * keep), 2 * keep);
    cr_assert_eq(first_at(&key, keep, 4 * keep - 2), 2 * keep);
    cr_assert_leq(history.reads, 40);
    cr_assert_eq(first_at(&key, keep, 4 * keep), 2 * keep + 1);
    cr_assert_leq(history.reads, 40 + 256); /* at twice the limit, it draws one sample */
    counted_cache_destroy(cache);
}

Test(counted, no_number_of_withdrawals_displaces_a_live_version)
{
    const uint64_t limits[] = {2, 1000, COUNTED_KEEP_MAX + 1};
    for (size_t i = 0; i < 3; i++) {
        const uint64_t keep = limits[i];
        struct history history = {.withdrawal = 3 * keep, .more = 5 * keep, .fails_at = 5 * keep};
        struct counted_cache *cache = NULL;
        const struct counted_key key = {&cache, 0, slice_of("a"), walk, &history};
        cr_assert_eq(first_at(&key, keep, 8 * keep), 0);
        cr_assert_eq(first_at(&key, keep, 8 * keep), 2 * keep);
        cr_assert_eq(first_at(&key, keep, 9 * keep - 1), 3 * keep - 1);
        cr_assert_leq(history.reads, 16 * keep + 1);
        cr_assert_gt(first_at(&key, keep, 9 * keep), 7 * keep);
        counted_cache_destroy(cache);
    }
}
