/* The record cache: by itself, and as the store fills it. */
#include <stdio.h>
#include <string.h>
#include <unistd.h>

#include "core/base/random.h"
#include "core/versions/cold/store__.h"
#include "core/versions/versions__.h"
#include "twin.h"

TestSuite(records, .timeout = 120);

/* Valid until the next call. */
static struct slice name_of(uint32_t group, const char *key, uint64_t number)
{
    static cold_key name;
    return (struct slice){name, cold__index_key(name, group, slice_of(key), number)};
}

static bool same(const struct cold_found *a, const struct cold_found *b)
{
    struct cold_record record = a->record;
    record.crc = b->record.crc;
    return memcmp(&record, &b->record, sizeof(record)) == 0 && memcmp(a->type, b->type, record.type_size) == 0;
}

/* Versions of a sensor that writes 25 times a second. */
static void put_row(struct records *records, uint32_t group, const char *key, uint64_t first, uint64_t last)
{
    for (uint64_t number = first; number <= last; number++) {
        uint64_t time = UINT64_C(1700000000000000000) + number * 40000000;
        const struct cold_record record = {
            .revision = number * 1000, .time = time, .object_time = time, .value_size = 1024, .type_size = 10};
        records_put(records, name_of(group, key, number), &record, "image/jpeg");
    }
}

static uint64_t count_kept(struct records *records, uint32_t group, const char *key, uint64_t first, uint64_t last)
{
    struct cold_found found;
    uint64_t count = 0;
    for (uint64_t number = first; number <= last; number++)
        count += records_get(records, name_of(group, key, number), &found);
    return count;
}

Test(records, any_record_comes_back_as_it_was_put)
{
    enum { COUNT = 20000 };
    static struct cold_found put[COUNT];
    struct cold_found next = {0}, got;
    struct random random;
    struct records *records = records_create(UINT64_MAX);
    random_seed(&random, test_seed("records"));
    for (uint64_t i = 0; i < COUNT; i++) {
        /* Rows in which next to nothing changes, a little, and everything. */
        for (uint64_t changes = random_below(&random, 2u << (i / 300 % 8)); changes > 0; changes--)
            ((uint8_t *)&next.record)[random_below(&random, sizeof(next.record))] = (uint8_t)random_below(&random, 256);
        next.record.type_size &= random_below(&random, 50) == 0 ? 0 : 1023;
        next.type[random_below(&random, sizeof(next.type))] = (char)random_below(&random, 2);
        put[i] = next;
        records_put(records, name_of(1, "a", i), &next.record, next.type);
    }
    uint64_t right = 0;
    while (right < COUNT && records_get(records, name_of(1, "a", right), &got) && same(&got, &put[right]))
        right++;
    cr_assert_eq(right, COUNT, "record %llu", (unsigned long long)right);
    cr_assert_eq(count_kept(records, 1, "a", COUNT, COUNT + 200), 0);
    cr_assert_eq(count_kept(records, 1, "b", 1, 200) + count_kept(records, 2, "a", 1, 200), 0);
    records_destroy(records);
}

Test(records, a_record_out_of_turn_begins_its_page_anew)
{
    struct cold_found got;
    struct records *records = records_create(UINT64_MAX);
    put_row(records, 1, "a", 1, 10);
    put_row(records, 1, "a", 20, 30);
    cr_assert_eq(count_kept(records, 1, "a", 1, 19), 0);
    cr_assert_eq(count_kept(records, 1, "a", 20, 40), 11);
    records_put(records, name_of(1, "a", 25), &(struct cold_record){.revision = 7}, "");
    cr_assert(records_get(records, name_of(1, "a", 25), &got));
    cr_assert_eq(got.record.revision, 7);
    records_destroy(records);
}

Test(records, what_is_forgotten_stays_so_and_gives_its_memory_back)
{
    struct records *records = records_create(UINT64_MAX);
    put_row(records, 1, "a", 1, 100);
    put_row(records, 257, "a", 1, 300);
    records_forget_group(records, 257);
    records_forget(records, name_of(1, "a", 50));
    records_forget(records, name_of(1, "a", 10));
    cr_assert_eq(count_kept(records, 257, "a", 1, 300) + count_kept(records, 1, "a", 1, 50), 0);
    cr_assert_eq(count_kept(records, 1, "a", 51, 100), 50);
    records_forget(records, name_of(1, "a", 100));
    cr_assert_eq(records_figures(records).index_bytes, 0);
    records_destroy(records);
}

Test(records, within_its_bound_it_keeps_the_newest_at_ten_bytes_each_and_what_is_read)
{
    struct records *records = records_create(100000);
    put_row(records, 1, "read", 1, 100);
    put_row(records, 1, "unread", 1, 100);
    for (uint64_t done = 0; done < 50000; done += 1000) {
        put_row(records, 1, "a", done + 1, done + 1000);
        cr_assert_leq(records_figures(records).index_bytes, 100000);
        cr_assert_eq(count_kept(records, 1, "read", 5, 5), 1);
    }
    cr_assert_eq(count_kept(records, 1, "a", 40001, 50000), 10000);
    cr_assert_eq(count_kept(records, 1, "a", 1, 30000) + count_kept(records, 1, "unread", 1, 100), 0);
    records_destroy(records);
}

static const char *const keys[] = {"a", "ab", "b"};
#define KEYS 3u

static void write_all(struct twin *twin, uint64_t first, uint64_t last)
{
    for (uint64_t number = first; number <= last; number++) {
        struct twin_put puts[KEYS];
        for (uint32_t i = 0; i < KEYS; i++)
            puts[i] = (struct twin_put){.key = keys[i],
                                        .type = number % 7 == i ? "application/vnd.farm.cow.v1+json"
                                                                : "application/vnd.farm.cow.v2+json",
                                        .value = "value",
                                        .value_size = 1 + (number % 50 == 0),
                                        .version = number};
        cr_assert_eq(twin_apply(twin, 1000 * number, puts, KEYS, NULL, 0), SLUICE_OK);
    }
}

/* The index thread has nothing left to do. */
static void rest(struct twin *twin)
{
    while (!twin->store->loaded)
        usleep(1000);
    twin_drain(twin);
}

static void restart(struct twin *twin, uint64_t cache_bytes)
{
    twin->cache_bytes = cache_bytes;
    twin_settle(twin);
}

/* How many of these versions of all keys the cache has. Each must be what RocksDB says. */
static uint64_t count_cached(struct twin *twin, uint64_t first, uint64_t last)
{
    struct cold bare = twin->store->cold;
    struct cold_found cached, stored;
    uint32_t group = twin->versions->group;
    uint64_t count = 0;
    rest(twin);
    bare.records = records_create(0);
    for (uint32_t i = 0; i < KEYS; i++)
        for (uint64_t number = first; number <= last; number++) {
            if (!records_get(twin->store->cold.records, name_of(group, keys[i], number), &cached))
                continue;
            if (cold__find(&bare, group, slice_of(keys[i]), number, &stored) != SLUICE_OK || !same(&cached, &stored))
                cr_assert_fail("version %llu of %s is not so in the index", (unsigned long long)number, keys[i]);
            count++;
        }
    records_destroy(bare.records);
    return count;
}

Test(records, the_cache_follows_writes_retention_and_erasing)
{
    struct twin twin;
    twin_open(&twin, TWIN_EVICTED);
    write_all(&twin, 1, 300);
    cr_assert_eq(count_cached(&twin, 2, 400), KEYS * 299);
    twin_keep_newest(&twin, 100);
    cr_assert_eq(count_cached(&twin, 1, 400), KEYS * 100);
    cr_assert_eq(versions_erase(twin.versions), SLUICE_OK);
    cr_assert_eq(count_cached(&twin, 1, 400), 0);
    twin_close(&twin);
}

Test(records, after_a_start_old_versions_are_found_without_the_tables)
{
    struct twin twin;
    struct version version;
    twin_open(&twin, TWIN_REOPENED);
    write_all(&twin, 1, 3000);
    restart(&twin, 0);
    write_all(&twin, 3001, 3300); /* while the rest is read */
    rest(&twin);
    for (uint64_t number = 1; number <= 3000; number += 10) {
        cr_assert_eq(versions_by_time(twin.versions, slice_of("ab"), 1000 * number + 999, true, &version), SLUICE_OK);
        cr_assert(version.version == number && version.revision == number);
        version_release(&version);
    }
    cr_assert_geq(store_figures(twin.store).index_hits, 300);
    cr_assert_eq(store_figures(twin.store).index_misses, 0);
    cr_assert_eq(count_cached(&twin, 1, 3400), KEYS * 3300);
    twin_close(&twin);
}

Test(records, where_not_all_fits_a_start_takes_the_newest_of_each_object)
{
    struct twin twin;
    twin_open(&twin, TWIN_REOPENED);
    write_all(&twin, 1, 10000);
    restart(&twin, 128u << 10); /* too little for what the store reckons: the content types keep changing */
    cr_assert_eq(count_cached(&twin, 9001, 10000), KEYS * 1000);
    cr_assert_geq(count_cached(&twin, 4001, 10000), 6000);
    cr_assert_eq(count_cached(&twin, 1, 4000), 0);
    twin_close(&twin);
}

Test(records, a_start_passes_over_long_rows_of_dropped_versions)
{
    struct twin twin;
    twin_open(&twin, TWIN_REOPENED);
    restart(&twin, 0);
    write_all(&twin, 1, 4500);
    restart(&twin, 0); /* records and their deletions lie in tables of their own, so both are stepped over */
    twin_keep_newest(&twin, 10);
    restart(&twin, 0);
    cr_assert_eq(count_cached(&twin, 1, 4500), KEYS * 10);
    twin_close(&twin);
}

Test(records, objects_of_one_version_take_no_room)
{
    struct twin twin;
    twin_open(&twin, TWIN_REOPENED);
    restart(&twin, 0);
    write_all(&twin, 1, 1);
    cr_assert_eq(count_cached(&twin, 1, 1), 0);
    restart(&twin, 0);
    cr_assert_eq(count_cached(&twin, 1, 1), 0);
    twin_close(&twin);
}
