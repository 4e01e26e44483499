/* Pages and blocks on a disk that is slow, corrupt or full. */
#include <errno.h>
#include <glob.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/uio.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/versions/step.h"
#include "core/versions/usage/space.h"
#include "packed.h"

TestSuite(packed_faults, .timeout = 240);

static _Thread_local unsigned reads_that_waited;

static int read_uncached(void *context, int handle, uint64_t offset, void *data, uint32_t size, bool waits)
{
    reads_that_waited += waits;
    return waits ? value_disk_device(packed.disk, 1u << 20).read(context, handle, offset, data, size, true) : EAGAIN;
}

Test(packed_faults, another_thread_waits_for_the_disk)
{
    packed_begin(0);
    packed_put_row(40, KIB);
    packed.device.read = read_uncached;
    twin_settle(&packed.stored);
    versions_read_as(packed.stored.versions, &versions_patient);
    cr_assert_eq(packed_read_entry(7), SLUICE_AGAIN);
    struct versions_fetch *fetch = versions_awaited(packed.stored.versions);
    while (!versions_fetch_done(fetch))
        twin_drain(&packed.stored);
    cr_assert(packed_read_entry(7) == SLUICE_OK && reads_that_waited == 0);
    versions_fetch_release(fetch);
    packed_end();
}

static uint64_t miss_factor; /* chooses the blocks; 0: none */
static struct {
    bool on;
    uint32_t count;
} blob_misses;

static bool is_blob_file(int fd)
{
    char link[32], path[PATH_MAX] = "";
    (void)snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    return readlink(link, path, sizeof(path) - 1) > 0 && strstr(path, ".blob") != NULL;
}

/* Replaces the C library's, so that the kernel's cache lacks a quarter of the blocks. */
ssize_t preadv2(int fp, const struct iovec *iovec, int count, off_t offset, int flags)
{
    (void)flags;
    if (blob_misses.on && is_blob_file(fp))
        blob_misses.count++;
    else if (((uint64_t)offset + 1) * miss_factor >> 62 != 1)
        return preadv(fp, iovec, count, offset);
    errno = EAGAIN;
    return -1;
}

/* Returns how often the read was deferred. */
static uint32_t compare_in_steps(enum question question)
{
    struct versions *versions = packed.stored.versions;
    struct versions_fetch *fetch = NULL;
    miss_factor = random_next(&packed.random);
    packed_trail.mode = TRAIL_WRITES;
    packed_trail.count = 0;
    const uint64_t wanted = packed_answer(packed.memory.versions, question, packed.random);
    packed_trail.mode = TRAIL_CHECKS;
    for (uint32_t deferred = 0;; deferred++) {
        CHECK(deferred < 5000);
        while (!versions_step_begin(versions, fetch))
            (void)usleep(20);
        packed_trail.at = 0;
        const uint64_t got = packed_answer(versions, question, packed.random);
        CHECK(!versions->fetches.waits);
        const bool complete = versions_step_end(versions, &fetch);
        CHECK(got == wanted || (!complete && got >> 32 == SLUICE_AGAIN));
        if (got == wanted) {
            versions_fetch_release(fetch);
            packed_trail.mode = TRAIL_OFF;
            return deferred;
        }
    }
}

/* RocksDB opens 16 tables at its start, and the others when they are read. */
static void reopen_with_many_tables(void)
{
    rocksdb_t *db = packed.stored.store->cold.db;
    char *failure = NULL;
    rocksdb_set_options(db, 2, (const char *[]){"target_file_size_base", "block_based_table_factory"},
                        (const char *[]){"1000", "{block_size=256}"}, &failure);
    cr_assert_null(failure, "%s", failure);
    rocksdb_compact_range(db, NULL, 0, NULL, 0);
    const rocksdb_livefiles_t *files = rocksdb_livefiles(db);
    cr_assert_gt(rocksdb_livefiles_count(files), 20, "%d", rocksdb_livefiles_count(files));
    rocksdb_livefiles_destroy(files);
    packed_crash();
}

static void compare_with_misses(void)
{
    uint32_t deferred = 0;
    packed_begin_old("crashed-4", 1);
    packed.disorder = true;
    for (uint32_t round = 0; round < 6; round++) {
        if (round == 2)
            packed_allow_conversion();
        packed_work(4);
        packed_tidy();
        store__flush_now(packed.stored.store);
        if (round == 5)
            reopen_with_many_tables();
        packed_put(packed_below(8), 2, 5);
        packed_catch_up();
        for (uint32_t i = 0; i < 60; i++)
            deferred += compare_in_steps((enum question)packed_below(QUESTIONS));
    }
    cr_assert(deferred > 100 && !store_damaged(packed.stored.store), "%u", deferred);
    packed_end();
}

Test(packed_faults, a_miss_at_any_read_defers_the_step_and_never_changes_its_result)
{
    compare_with_misses();
}

/* With this seed, a block that one attempt finds in RocksDB's cache is missing in the next. */
Test(packed_faults, a_miss_at_any_read_lets_the_step_advance)
{
    cr_assert_eq(setenv("SLUICE_SEED", "892592375", 1), 0);
    compare_with_misses();
}

Test(packed_faults, a_deferred_blob_starts_no_search_for_a_corrupt_one)
{
    struct versions_fetch *fetch = NULL;
    uint64_t next = 0;
    packed_begin(1);
    packed_put(0, 10, 5);
    packed_catch_up();
    packed_tidy();
    store__flush_now(packed.stored.store);
    struct cold cold = *packed.stored.versions->cold;
    cold.gaps = UINT64_MAX;
    blob_misses.on = true;
    cr_assert(versions_step_begin(packed.stored.versions, NULL));
    cr_assert_eq(cold_next(&cold, packed.stored.versions->group, 1, 50, &next), SLUICE_AGAIN);
    cr_assert_not(versions_step_end(packed.stored.versions, &fetch));
    cr_assert_eq(blob_misses.count, 1, "%u", blob_misses.count);
    versions_fetch_release(fetch);
    packed_end();
}

static void corrupt_in_file(uint64_t revision, uint32_t at)
{
    struct span span;
    struct value_extent extent;
    const struct cold *cold = &packed.stored.store->cold;
    cr_assert_eq(span_read(cold, packed.stored.versions->group, revision, &span), SLUICE_OK);
    cr_assert_eq(values_extent_find(cold, span.group, span_head(&span, revision), &extent), SLUICE_OK);
    extent.place.offset += span_file_offset(&span, span_head(&span, revision), revision) + at;
    cr_assert(value_disk_flip(packed.disk, extent.place));
}

static void expect_corrupt(uint64_t mask)
{
    for (uint64_t revision = 1; revision <= 40; revision++)
        cr_assert_eq(packed_read_entry(revision), mask >> revision & 1 ? SLUICE_CORRUPT : SLUICE_OK, "%d",
                     (int)revision);
}

static void corrupt_and_repair(uint32_t size)
{
    packed_begin(0);
    packed_put_row(40, size);
    corrupt_in_file(1, 0);
    corrupt_in_file(7, 30);
    corrupt_in_file(20, size == KIB ? 1000 : 20);
    expect_corrupt(1u << 1 | 1u << 7 | 1u << 20);
    cr_assert_eq(versions_repair(packed.stored.versions, &packed.log[1].entry), SLUICE_OK);
    packed_tidy();
    expect_corrupt(1u << 7 | 1u << 20);
    cr_assert_eq(versions_repair(packed.stored.versions, &packed.log[7].entry), SLUICE_OK);
    expect_corrupt(1u << 20);
    /* A repair that comes after a purge revives nothing. */
    packed_purge(19);
    cr_assert_eq(versions_repair(packed.stored.versions, &packed.log[20].entry), SLUICE_OK);
    packed_compare_entries();
    packed_end();
}

Test(packed_faults, a_flipped_bit_in_a_file_block_costs_one_entry)
{
    corrupt_and_repair(KIB);
}

Test(packed_faults, the_same_with_compressed_entries)
{
    corrupt_and_repair(KIB + 1);
}

Test(packed_faults, a_flipped_bit_in_a_batch_of_readings_costs_one_entry)
{
    char pattern[96];
    glob_t blobs;
    packed_begin(0);
    for (uint32_t i = 0; i < 40; i++)
        packed_put(0, i == 0 ? 10 : 1, 5);
    packed_tidy();
    expect_corrupt(0);
    twin_settle(&packed.stored);
    (void)snprintf(pattern, sizeof(pattern), "%s/*.blob", packed.stored.path);
    cr_assert_eq(glob(pattern, 0, NULL, &blobs), 0);
    FILE *file = fopen(blobs.gl_pathv[0], "r+be");
    cr_assert(file != NULL && fseek(file, 150, SEEK_SET) == 0);
    const int byte = fgetc(file);
    cr_assert(fseek(file, 150, SEEK_SET) == 0 && fputc(byte ^ 1, file) != EOF && fclose(file) == 0);
    globfree(&blobs);
    expect_corrupt(1u << 1);
    cr_assert(!store_damaged(packed.stored.store));
    cr_assert_eq(versions_repair(packed.stored.versions, &packed.log[1].entry), SLUICE_OK);
    packed_compare_entries();
    packed_end();
}

/* ---- Purges, full disks and unreadable records ---- */

struct record {
    cold_key name;
    uint8_t value[COLD_TABLE_BYTES_MAX];
    size_t name_size, size;
};

static struct record last_record(char kind)
{
    struct record record = {0};
    struct cold_range range = {.from = {(uint8_t)kind}, .from_size = 1, .end = {(uint8_t)(kind + 1)}, .end_size = 1};
    struct slice name, stored;
    cold__range_open(&range, &packed.stored.store->cold, false);
    rocksdb_iter_seek_to_last(range.iterator);
    if (cold__range_at(&range, &name, &stored)) {
        memcpy(record.name, name.data, record.name_size = name.size);
        memcpy(record.value, stored.data, record.size = stored.size);
    }
    cr_assert_eq(cold__range_close(&range, &packed.stored.store->cold), SLUICE_OK);
    return record;
}

/* A second call ends the fault. */
static void flip_record(struct record *record)
{
    char *failure = NULL;
    record->value[0] ^= 1;
    rocksdb_put(packed.stored.store->cold.db, packed.stored.store->write_options, (const char *)record->name,
                record->name_size, (const char *)record->value, record->size, &failure);
    cr_assert(failure == NULL && record->size > 0);
}

static void retain_from(uint64_t revision)
{
    versions_retention_rule(&packed.retention, packed.log[revision].entry.time, 1);
    packed_enforce_both();
}

/* A purge cannot find what retention has removed from the index. */
Test(packed_faults, further_changes_do_not_postpone_the_rewrite_of_a_block_with_a_removed_value)
{
    packed_begin(0);
    packed_put_row(10, 16);
    packed_put_row(10, 16);
    retain_from(11);
    const struct record first = last_record('H');
    packed_put(0, 1, 16);
    retain_from(12);
    const struct record later = last_record('H');
    cr_assert(memcmp(first.value, later.value, sizeof(uint64_t)) == 0 || packed_copies_of(1) == 0);
    packed_end();
}

static uint64_t nearly_nothing(const char *path, uint64_t *total)
{
    (void)path;
    *total = 1u << 30;
    return 12u << 20;
}

Test(packed_faults, a_purge_rewrites_its_blocks_on_a_full_disk_and_adds_nothing)
{
    packed_begin(0);
    packed_put_row(10, 16);
    for (int i = 0; i < 12; i++) /* more than may be rewritten between two compactions */
        packed_put_row(50, 4 * KIB);
    const uint64_t before = value_disk_figures(packed.disk).allocated_bytes,
                   records = packed_take_census((struct slice){0}).records['E'];
    packed.stored.free_bytes = nearly_nothing;
    twin_settle(&packed.stored);
    store_want_space(packed.stored.store, true);
    packed_purge(0);
    for (const uint64_t until_ns = clock_monotonic_ns() + 30 * NS_PER_S; last_record('H').size > 0; usleep(20000))
        CHECK(clock_monotonic_ns() < until_ns);
    cr_assert(packed_copies_of(1) == 0 && packed_take_census((struct slice){0}).records['E'] <= records);
    twin_settle(&packed.stored);
    while (value_disk_figures(packed.disk).allocated_bytes > before - (uint64_t)12 * 4 * KIB)
        usleep(1000);
    packed_compare_entries();
    packed_end();
}

static void drop_behind_unreadable(char kind)
{
    packed_begin(0);
    packed_put(0, 2, 20001); /* too long for a block, and too repetitive for a value file */
    packed_put_row(10, 16);
    packed_put_row(40, KIB);
    packed_put_row(40, 20001);
    struct record record = last_record(kind);
    flip_record(&record);
    twin_settle(&packed.stored);
    retain_from(packed.last);
    packed_tidy();
    flip_record(&record);
    twin_settle(&packed.stored);
    packed_compare_entries();
    const struct census left = packed_take_census((struct slice){0});
    cr_assert_eq(left.records['C'] + left.records['L'] + left.records['T'] + left.records['U'], 0);
    packed_end();
}

Test(packed_faults, entries_go_once_their_directory_is_readable_again)
{
    drop_behind_unreadable('G');
}

Test(packed_faults, a_batch_goes_once_its_count_is_readable_again)
{
    drop_behind_unreadable('T');
}

Test(packed_faults, a_block_whose_extent_is_unreadable_is_freed_without_a_restart)
{
    uint64_t freed = 0;
    packed_begin(0);
    packed_put_row(40, KIB);
    packed_put_row(40, 5);
    twin_settle(&packed.stored);
    cr_assert_eq(values_collect(packed.stored.store, &freed), SLUICE_OK);
    struct record extent = last_record('L');
    flip_record(&extent);
    retain_from(packed.last);
    cr_assert_eq(values_collect(packed.stored.store, &freed), SLUICE_OK);
    cr_assert_eq(value_disk_figures(packed.disk).allocated_bytes, 0);
    packed_end();
}

Test(packed_faults, an_unreadable_pack_of_idempotency_records_costs_no_later_record)
{
    struct dedup_record records[10], got[10];
    struct record pack = {0};
    packed_begin(0);
    struct versions *versions = packed.stored.versions;
    cr_assert_eq(dedup_advance(versions, 1), SLUICE_OK);
    for (uint8_t i = 0; i < 10; i++) {
        records[i] = (struct dedup_record){.key = {i, 1}, .revision = i + 1u, .version = i, .second = 1};
        cr_assert_eq(dedup_add(versions, &records[i]), SLUICE_OK);
        packed_put_row(1, 5);
        cr_assert_eq(store__dedup_find(versions->stored, 1, records[i].key, packed.last, got), SLUICE_OK);
        if (i == 1)
            pack = last_record('K');
        if (i == 1 || i == 3)
            flip_record(&pack);
    }
    for (uint32_t i = 0; i < 8; i++) {
        uint32_t count = 3;
        cr_assert(dedup_find(versions, records[i].key, got) == SLUICE_OK && got[0].version == i);
        cr_assert_eq(dedup_read(versions, i + 1, 10, got, &count), SLUICE_OK);
        cr_assert(count == 3 && memcmp(got, records + i, count * sizeof(*got)) == 0);
    }
    packed_end();
}

/* In a blob file, one flipped bit would end every collection and not count as a corrupt index. */
Test(packed_faults, the_extents_of_a_scattered_batch_stay_in_the_tables_and_go_with_it)
{
    uint64_t freed = 0;
    packed_begin(0);
    packed_put_row(1, 5);
    struct store *store = packed.stored.store;
    packed_put(0, KEYS, VALUE_BYTES_MIN);
    struct value_set *set = value_set_queue(store->cold.values, packed.log[2].entry.body, false);
    value_set_await(set);
    for (uint32_t i = 0; i < KEYS; i += 2) { /* as if it shared the values of other entries */
        const struct value_span span = set->parts[i].span;
        set->parts[i].span = set->parts[i + 1].span;
        set->parts[i + 1].span = span;
    }
    packed_tidy();
    value_set_release(set);
    cr_assert_eq(packed_take_census((struct slice){0}).records['L'], 3);
    cr_assert(values_collect(store, &freed) == SLUICE_OK && freed == 0);
    packed_put_row(KEYS, 5);
    retain_from(packed.last);
    cr_assert(values_collect(store, &freed) == SLUICE_OK && value_disk_figures(packed.disk).allocated_bytes == 0);
    packed_end();
}
