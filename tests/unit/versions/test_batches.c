/* What the index thread leaves out of a batch, and what the key filter leaves unread, is never missed. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/random.h"
#include "core/versions/cold/key_filter.h"
#include "core/versions/cold/store__.h"
#include "core/versions/versions__.h"
#include "twin.h"

#define NAMES 200u

static void see_fact(void *arg, struct slice name, struct slice value)
{
    uint8_t *seen = arg;
    cr_assert_eq(value.size, 1);
    seen[*(const uint8_t *)name.data] = *(const uint8_t *)value.data;
}

/* Entries of up to 40 facts, so that a batch has more than are sorted at a time. */
Test(batches, facts_that_change_within_a_batch_end_as_they_were_said_last)
{
    struct twin twin;
    struct random random;
    uint8_t model[NAMES] = {0};
    random_seed(&random, test_seed("batches"));
    twin_open(&twin, TWIN_STORED);
    for (uint32_t round = 0; round < 20; round++) {
        for (uint64_t entries = round % 2 == 0 ? 5 : 1000; entries > 0; entries--) {
            struct versions_fact facts[40];
            uint8_t names[40], values[40];
            uint32_t count = 1 + (uint32_t)random_below(&random, 40);
            for (uint32_t i = 0; i < count; i++) {
                names[i] = (uint8_t)random_below(&random, NAMES);
                values[i] = (uint8_t)(random_below(&random, 2) * random_below(&random, 256));
                facts[i] = (struct versions_fact){
                    .name = {&names[i], 1}, .value = {&values[i], values[i] != 0}, .fresh = model[names[i]] == 0};
                model[names[i]] = values[i];
            }
            cr_assert_eq(twin_apply(&twin, twin.time + 1, NULL, 0, facts, count), SLUICE_OK);
        }
        uint8_t seen[NAMES] = {0};
        cr_assert_eq(versions_facts(twin.versions, see_fact, seen), SLUICE_OK);
        cr_assert_arr_eq(seen, model, sizeof(model), "round %u", round);
    }
    twin_close(&twin);
}

Test(batches, a_fact_that_comes_and_goes_within_a_batch_leaves_no_tombstone)
{
    struct twin twin;
    const struct versions_fact facts[] = {{.name = {"f", 1}, .value = {"1", 1}, .fresh = true}, {.name = {"f", 1}}};
    twin_open(&twin, TWIN_STORED);
    cr_assert_eq(twin_apply(&twin, 1, NULL, 0, facts, 2), SLUICE_OK);
    twin_drain(&twin);
    cr_assert_eq(store__property(twin.store, "rocksdb.num-deletes-active-mem-table"), 0);
    cr_assert_eq(twin_apply(&twin, 2, NULL, 0, &facts[1], 1), SLUICE_OK);
    twin_drain(&twin);
    cr_assert_eq(store__property(twin.store, "rocksdb.num-deletes-active-mem-table"), 1);
    twin_close(&twin);
}

static struct slice key_of(char out[32], const char *prefix, uint32_t number)
{
    return (struct slice){out, (size_t)snprintf(out, 32, "%s%u", prefix, number)};
}

static enum sluice_status look_up(struct twin *twin, const char *prefix, uint32_t number)
{
    char key[32];
    struct version version;
    enum sluice_status status =
        cold_latest(twin->versions->cold, twin->versions->group, key_of(key, prefix, number), false, &version);
    if (status == SLUICE_OK)
        version_release(&version);
    return status;
}

/* Of a thousand keys that were never put. */
static uint32_t excluded(const struct twin *twin)
{
    uint32_t count = 0;
    for (uint32_t i = 0; i < 1000; i++) {
        char key[32];
        cold_key prefix;
        size_t size = cold__index_prefix(prefix, twin->versions->group, key_of(key, "absent", i));
        count += key_filter_excludes(twin->store->cold.filter, (struct slice){prefix, size});
    }
    return count;
}

/* Puts further keys, some with a history, and checks all so far. Enough lookups fail for the filter to be filled. */
static void grow(struct twin *twin, uint32_t *count, uint32_t more)
{
    for (uint32_t i = 0; i < KEY_FILTER_MISSES; i++)
        key_filter_missed(twin->store->cold.filter);
    for (; more > 0; more--, ++*count) {
        char key[32];
        (void)key_of(key, "k", *count);
        for (uint64_t version = 1; version <= (*count % 50 == 0 ? *count % 23 + 1 : 1); version++)
            (void)twin_put(twin, key, version, "v");
    }
    twin_drain(twin);
    for (uint32_t i = 0; i < *count; i++)
        cr_assert_eq(look_up(twin, "k", i), SLUICE_OK, "key %u of %u", i, *count);
}

static void await_filter(struct twin *twin, uint32_t count)
{
    for (uint64_t end = clock_monotonic_ns() + 60 * NS_PER_S; excluded(twin) < 900; (void)usleep(1000))
        cr_assert_lt(clock_monotonic_ns(), end, "the filter was not filled");
    for (uint32_t i = 0; i < count; i++)
        cr_assert_eq(look_up(twin, "k", i), SLUICE_OK, "key %u of %u", i, count);
}

Test(batches, the_key_filter_has_the_keys_from_before_a_restart_and_from_while_it_was_filled)
{
    struct twin twin;
    uint32_t count = 0;
    twin_open(&twin, TWIN_REOPENED);
    twin.cache_bytes = 1u << 20;
    grow(&twin, &count, 17000); /* more than one iterator reads */
    twin_settle(&twin);
    cr_assert_eq(excluded(&twin), 0, "it is not filled before it is needed");
    for (uint32_t i = 0; i < KEY_FILTER_MISSES; i++)
        cr_assert_eq(look_up(&twin, "absent", i), SLUICE_NOT_FOUND);
    for (uint32_t last = count + 3000; count < last; count++) {
        char key[32];
        (void)key_of(key, "k", count);
        (void)twin_put(&twin, key, 1, "v");
    }
    twin_drain(&twin);
    await_filter(&twin, count);
    twin_close(&twin);
}

Test(batches, a_full_key_filter_loses_no_key_and_is_filled_anew_once_keys_are_gone)
{
    struct twin twin;
    uint32_t count = 0;
    twin_open(&twin, TWIN_REOPENED);
    twin.cache_bytes = 4096; /* 65 words */
    twin_settle(&twin);
    while (count < 3000)
        grow(&twin, &count, 300);
    cr_assert_lt(excluded(&twin), 900);
    for (uint64_t end = clock_monotonic_ns() + 60 * NS_PER_S; excluded(&twin) < 900;) {
        cr_assert_lt(clock_monotonic_ns(), end, "the filter stays full");
        cr_assert_eq(versions_erase(twin.versions), SLUICE_OK);
        count = 0;
        grow(&twin, &count, 100);
        for (uint32_t i = 0; i < 3000; i++) /* as if keys had come and gone */
            key_filter_add(twin.store->cold.filter, (struct slice){"gone", 4}, true);
    }
    twin_close(&twin);
}
