/* Retention visits only the keys that are due, and still leaves nothing behind. */
#include <stdio.h>

#include "core/base/random.h"
#include "core/versions/cold/store__.h"
#include "core/versions/versions__.h"
#include "tests/unit/versions/twin.h"

#define KEYS  2000U /* more than the smallest schedule holds */
#define BATCH 4U

struct shard {
    struct twin *twin;
    struct versions_retention retention;
    uint64_t numbers[KEYS];
};

static struct schedule *schedule_of(const struct shard *self)
{
    struct versions *versions = self->twin->versions;
    return versions->stored != NULL ? &versions->stored->schedule : &versions->hot.schedule;
}

static void write_keys(struct shard *self, uint32_t from, uint32_t count, bool tombstone, uint32_t flags)
{
    char keys[BATCH][16];
    struct twin_put puts[BATCH];
    for (uint32_t i = 0; i < count; i++) {
        (void)snprintf(keys[i], sizeof(keys[i]), "k/%u", from + i);
        puts[i] = (struct twin_put){.key = keys[i],
                                    .type = "",
                                    .value = "v",
                                    .value_size = !tombstone,
                                    .version = ++self->numbers[from + i],
                                    .tombstone = tombstone,
                                    .flags = flags};
    }
    self->twin->time += 10;
    cr_assert_eq(twin_apply(self->twin, self->twin->time, puts, count, NULL, 0), SLUICE_OK);
}

static void write_all(struct shard *self)
{
    for (uint32_t key = 0; key < KEYS; key += BATCH)
        write_keys(self, key, BATCH, false, 0);
}

/* Returns the number of visits. */
static uint64_t sweep(struct shard *self, uint64_t upto)
{
    twin_drain(self->twin);
    const uint64_t before = schedule_of(self)->visits;
    versions_retain(self->twin->versions, &self->retention);
    cr_assert_eq(versions_compact(self->twin->versions, upto), SLUICE_OK);
    for (bool more = true; more; twin_drain(self->twin))
        cr_assert_eq(versions_sweep(self->twin->versions, &more), SLUICE_OK);
    return schedule_of(self)->visits - before;
}

static uint64_t cut(struct shard *self, uint64_t time, uint64_t keep)
{
    versions_retention_rule(&self->retention, time, keep);
    return sweep(self, UINT64_MAX);
}

/* The versions in the tier that is swept. */
static uint64_t stored(const struct shard *self)
{
    const struct versions *versions = self->twin->versions;
    uint64_t total = 0, count;
    if (versions->cold == NULL) {
        for (const struct hot_object *object = versions->hot.head[0]; object != NULL; object = hot_next(object))
            total += object->count + object->aside_count;
        return total;
    }
    struct cold_keys *keys;
    struct slice key;
    cr_assert_eq(cold_keys_open(versions->cold, versions->group, slice_of(""), slice_of(""), &keys), SLUICE_OK);
    for (; cold_keys_current(keys, &key); total += count)
        cr_assert_eq(cold_keys_count(keys, UINT64_MAX, UINT64_MAX, &count), SLUICE_OK);
    cold_keys_close(keys);
    return total;
}

TWIN_TEST(schedule, a_count_limit_visits_only_the_written_key_while_pins_come_and_go)
{
    struct shard shard = {.twin = twin};
    write_all(&shard);
    shard.retention.holds[shard.retention.hold_count++] = twin->time;
    write_all(&shard);
    write_all(&shard);
    cr_assert_geq(cut(&shard, twin->time, 2), KEYS);
    for (uint32_t round = 0; round < 40; round++) {
        write_keys(&shard, 7, 1, false, 0);
        if (round % 10 == 0)
            shard.retention.holds[shard.retention.hold_count++] = twin->time;
        shard.retention.hold_count -= round % 10 == 5;
        cr_assert_eq(cut(&shard, twin->time, 2), 1);
    }
    cr_assert_eq(stored(&shard), 3 * KEYS + 1);
    shard.retention.hold_count = 0;
    (void)sweep(&shard, UINT64_MAX);
    cr_assert_eq(stored(&shard), 2 * KEYS);
    cr_assert_eq(schedule_of(&shard)->keys, 0);
}

TWIN_TEST(schedule, an_age_limit_costs_a_few_visits_for_each_version_also_when_keys_do_not_fit)
{
    struct shard shard = {.twin = twin};
    write_all(&shard);
    uint64_t time = twin->time, visits = 0;
    (void)cut(&shard, time, 1);
    write_all(&shard);
    for (uint32_t round = 1; round <= 100; round++) {
        visits += cut(&shard, time += 50, 1);
        cr_assert_leq(schedule_of(&shard)->bytes, schedule_of(&shard)->bytes_max / 4 * 5);
        if (round % 20 == 0)
            cr_assert_eq(stored(&shard), 2 * KEYS - round * 5 * BATCH);
        if (round == 50 && twin->kind == TWIN_REOPENED)
            twin_settle(twin);
    }
    cr_assert_leq(visits, twin->kind == TWIN_STORED ? KEYS : 10 * KEYS);
}

static void change_retention(struct shard *self, struct random *random, uint64_t count)
{
    struct versions_retention *retention = &self->retention;
    const uint64_t now = self->twin->time, what = random_below(random, 8);
    if (what < 3) {
        versions_retention_rule(retention, now - random_below(random, 100), count);
    } else if (what < 5) {
        versions_retention_rule(retention, now - random_below(random, 1500), 1);
    } else if (what == 5) {
        retention->purged_time = retention->rules[0].keep == 1 ? retention->rules[0].time : 0;
    } else if (retention->hold_count > random_below(random, 2)) {
        retention->holds[0] = retention->holds[random_below(random, retention->hold_count)];
        retention->hold_count--;
    } else {
        retention->holds[retention->hold_count++] = now;
    }
}

TWIN_TEST(schedule, a_scan_of_all_keys_finds_nothing_left_to_drop)
{
    struct shard shard = {.twin = twin};
    struct random random;
    random_seed(&random, 1 + twin->kind);
    twin->time = 10000;
    for (uint32_t round = 1; round <= 600 / FEWER_WITH_TSAN; round++) {
        for (uint32_t i = 0; i < 3; i++)
            write_keys(&shard, (uint32_t)random_below(&random, i == 0 ? 200 : 12),
                       1 + (uint32_t)random_below(&random, 2), random_below(&random, 3) == 0,
                       (uint32_t)random_below(&random, 10) << VERSION_AHEAD_SHIFT);
        change_retention(&shard, &random, 2 + round / 70 % 3);
        survivors_keep_tombstones(twin->versions, random_below(&random, 8) == 0);
        (void)sweep(&shard, round % 7 == 0 ? 3 * round - random_below(&random, 20) : 0);
        if (round % 15 == 0) {
            const uint64_t left = stored(&shard);
            schedule_rescan(schedule_of(&shard));
            cr_assert_gt(sweep(&shard, 0), 0);
            cr_assert_eq(stored(&shard), left, "round %u", round);
        }
        if (round % 200 == 100 && twin->kind == TWIN_REOPENED)
            twin_settle(twin);
    }
}
