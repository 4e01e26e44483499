/* The copies that pages have of values: what a scan reads, and when their bytes go. */
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "core/versions/verify/verify.h"
#include "packed.h"

#define SENSORS 4u
#define ROUNDS  64u

TestSuite(copies, .timeout = 240);

static void begin(void)
{
    packed_begin(0);
    packed.json = true;
}

static uint64_t records_of(uint8_t kind)
{
    return packed_take_census((struct slice){0}).records[kind];
}

/* The sensors report in turn, and a window ends after so many rounds. */
static void report(uint32_t size, bool batched, uint32_t window)
{
    for (uint32_t round = 1; round <= ROUNDS; round++) {
        for (uint32_t key = 0; key < (batched ? 1 : SENSORS); key++)
            packed_put(key, batched ? SENSORS : 1, size);
        packed_catch_up();
        if (round % window == 0)
            twin_drain(&packed.stored);
    }
    packed_tidy();
}

struct survey {
    uint64_t pages, uncopied, dead_bytes;
};

/* Also checks that each copy has the logged values, and that none is without a page. */
static struct survey survey(void)
{
    const struct cold *cold = packed.stored.versions->cold;
    struct survey found = {0};
    struct cursor cursor;
    const struct page *page = &cursor.page;
    uint64_t parts = 0;
    cursor_init(&cursor, cold, packed.stored.versions->group, cold->walk);
    for (cursor_seek_past(&cursor, slice_of("")); cursor.valid; cursor_next_page(&cursor)) {
        CHECK(cursor_load(&cursor) == SLUICE_OK);
        found.pages++;
        found.dead_bytes += page->copy.size - page_copied_bytes(page->rows, page->count);
        parts += copy_parts(page->copy);
        for (const struct page_row *row = page->rows; row < page->rows + page->count; row++) {
            const struct version *made = &packed.log[row->record.revision].made[row->record.operation];
            CHECK(row->value == NULL || memcmp(row->value, made->value, made->value_size) == 0);
            found.uncopied += row->value == NULL;
        }
    }
    cursor_deinit(&cursor);
    cr_assert_eq(records_of('A'), parts);
    return found;
}

static void delete_kinds(const char *kinds)
{
    packed_tidy();
    for (; *kinds != '\0'; kinds++)
        store__delete_kind(packed.stored.store, *kinds, packed.stored.versions->group);
    cr_assert(store__write_now(packed.stored.store, "a test"));
}

static const uint32_t row_sizes[] = {24, 65, 256, 257, 511, 512, KIB, 5000, 8 * KIB};

static void read_without_entries(void)
{
    uint64_t pages = 0;
    for (size_t i = 0; i < sizeof(row_sizes) / sizeof(row_sizes[0]); i++)
        pages += (uint64_t)SENSORS * (2 + 2 * ROUNDS * row_sizes[i] / COPY_BYTES);
    packed_tidy();
    twin_settle(&packed.stored); /* a record that was cached before its conversion still leads to its entry */
    const struct survey found = survey();
    cr_assert_eq(found.uncopied, 0);
    cr_assert_leq(found.pages, pages);
    delete_kinds("CEG");
    packed_compare_reads(60);
    packed_end();
}

static void sweep_sizes(bool batched, uint32_t window)
{
    begin();
    for (size_t i = 0; i < sizeof(row_sizes) / sizeof(row_sizes[0]); i++)
        report(row_sizes[i], batched, window);
    cr_assert_gt(records_of('A'), 0);
    twin_settle(&packed.stored);
    read_without_entries();
}

/* The conversion leaves the last free space to writes. */
static void convert(const char *name)
{
    packed_begin_old(name, 0);
    packed_tidy();
    cr_assert_eq(records_of('A'), 0);
    cr_assert_eq(store_conversion(packed.stored.store).state, CONVERSION_PAUSED);
    packed_allow_conversion();
}

Test(copies, imported_rows_of_any_size_are_read_without_their_entries)
{
    sweep_sizes(true, ROUNDS / 2);
}

Test(copies, so_are_those_of_slow_batches)
{
    sweep_sizes(true, 1);
}

Test(copies, so_are_those_of_slow_puts)
{
    sweep_sizes(false, 1);
}

Test(copies, so_are_batches_of_the_previous_format)
{
    convert("batches-5");
    read_without_entries();
}

Test(copies, so_are_puts_of_the_previous_format)
{
    convert("puts-5");
    read_without_entries();
}

Test(copies, they_take_the_longest_value_that_a_scan_reads_but_no_binary_one)
{
    begin();
    packed_put(0, 2, 300);
    packed_put(0, 2, PAGE_COPY_BYTES_MAX);
    packed_put(0, 2, PAGE_COPY_BYTES_MAX + 1);
    packed.json = false;
    packed_put(0, 3, 601);
    packed_tidy();
    cr_assert_eq(survey().uncopied, 2 + 3);
    packed_compare_reads(60);
    packed_end();
}

static void check_binary_rows(void)
{
    packed_tidy();
    cr_assert_eq(survey().uncopied, 0);
    packed_put(0, 20, 2000); /* each has an extent, and the outline is short */
    packed_tidy();
    cr_assert_eq(survey().uncopied, 20);
    packed_compare_reads(60);
    packed_end();
}

Test(copies, binary_values_get_one_if_their_neighbors_would_cost_much_more)
{
    static const uint32_t sizes[] = {258, 510, 513, 2001, COPY_ANY_BYTES_MAX - 1};
    packed_begin(0);
    report(300, false, 4);
    for (size_t i = 0; i < 4 * sizeof(sizes) / sizeof(sizes[0]); i++)
        packed_put(0, 20, sizes[i / 4]);
    packed_tidy();
    check_binary_rows();
}

Test(copies, so_do_those_of_the_previous_format)
{
    convert("binary-5");
    check_binary_rows();
}

Test(copies, entries_stand_in_for_a_missing_copy)
{
    begin();
    report(300, true, ROUNDS);
    delete_kinds("A");
    packed_compare_reads(60);
    versions_retention_rule(&packed.retention, packed.log[ROUNDS / 2].entry.time, 1);
    packed_compare_entries();
    packed_compare_reads(60);
    packed_end();
}

/* Below the checksums of the tables. */
static void flip_bits(void)
{
    struct store *store = packed.stored.store;
    struct cold_range range = {.from = "A", .from_size = 1, .end = "B", .end_size = 1};
    struct slice name, stored;
    size_t count = 0;
    packed_tidy();
    cold__range_open(&range, &store->cold, false);
    for (rocksdb_iter_seek_to_first(range.iterator); cold__range_at(&range, &name, &stored);
         rocksdb_iter_next(range.iterator)) {
        uint8_t part[COLD_TABLE_BYTES_MAX];
        if (((const uint8_t *)name.data)[name.size - 1] != count % 2)
            continue;
        memcpy(part, stored.data, stored.size);
        part[count * 37 % stored.size] ^= (uint8_t)(1U << count % 8);
        rocksdb_writebatch_put(store->batch, name.data, name.size, (const char *)part, stored.size);
        count++;
    }
    cr_assert_eq(cold__range_close(&range, &store->cold), SLUICE_OK);
    cr_assert(count > 0 && store__write_now(store, "a test"));
}

static void scrub(void)
{
    struct verifier *verifier = verifier_create(packed.stored.store);
    cr_assert_not_null(verifier);
    verifier_job(verifier)->kind = VERIFY_STATE;
    verifier_start(verifier, packed.stored.versions);
    while (verifier_job(verifier) == NULL)
        usleep(1000);
    cr_assert_eq(verifier_job(verifier)->status, SLUICE_OK);
    verifier_destroy(verifier);
    packed_tidy();
}

Test(copies, flipped_bits_change_no_read_and_a_scrub_rebuilds_the_copies)
{
    begin();
    report(30, true, ROUNDS);
    report(300, false, ROUNDS);
    report(5000, true, ROUNDS);
    flip_bits();
    twin_settle(&packed.stored);
    packed_compare_reads(60);
    scrub();
    cr_assert_eq(survey().uncopied, 0);
    packed_compare_reads(60);
    packed_end();
}

static uint64_t dead_bytes_after_expiry(uint64_t rounds)
{
    versions_retention_rule(&packed.retention, packed.log[rounds + 1].entry.time, 1);
    packed_enforce_both();
    packed_compare_reads(30);
    return survey().dead_bytes;
}

Test(copies, purged_values_leave_at_once_and_so_does_an_expired_quarter)
{
    begin();
    report(300, true, ROUNDS);
    cr_assert_eq(dead_bytes_after_expiry(2), (uint64_t)SENSORS * 2 * 300);
    packed.floors[0] = (struct floor_mark){.number = 4, .revision = packed.last, .time = packed.time};
    packed_enforce_both();
    cr_assert_eq(survey().dead_bytes, (uint64_t)(SENSORS - 1) * 2 * 300);
    cr_assert_eq(dead_bytes_after_expiry(ROUNDS / 3), 0);
    packed_compare_entries();
    packed_end();
}

Test(copies, a_few_expired_values_leave_in_the_next_lap_or_after_a_restart)
{
    begin();
    report(300, true, ROUNDS);
    for (uint64_t round = 1; round <= 3; round++) {
        cr_assert_eq(dead_bytes_after_expiry(round), (uint64_t)SENSORS * 300);
        if (round == 2) {
            twin_settle(&packed.stored);
            while (records_of('Q') > 0)
                usleep(1000);
        }
        packed_compare_entries();
        const struct survey found = survey();
        cr_assert(found.dead_bytes == 0 && found.uncopied == 0 && records_of('Q') == 0);
    }
    packed_compare_reads(30);
    packed_end();
}

static void work_across_an_upgrade(uint64_t cache_bytes)
{
    packed_begin_old("crashed-5", cache_bytes);
    packed.json = true;
    packed.disorder = true;
    packed_put(0, KEYS, 5);
    packed_allow_conversion();
    for (uint32_t lap = 0; lap < 4; lap++) {
        packed_work(16 / FEWER_WITH_TSAN);
        packed_compare_entries();
        cr_assert_eq(survey().dead_bytes, 0);
    }
    packed.disorder = false;
    packed_put(0, KEYS, 5);
    packed.retention.hold_count = 0;
    versions_retention_rule(&packed.retention, packed.time, 1);
    packed_compare_entries();
    cr_assert(records_of('A') == 0 && records_of('I') == KEYS && records_of('O') == KEYS);
    packed_end();
}

Test(copies, random_work_with_crashes_agrees_across_an_upgrade)
{
    work_across_an_upgrade(0);
}

Test(copies, the_same_with_a_conversion_of_many_stretches)
{
    work_across_an_upgrade((uint64_t)16 * KIB);
}

Test(copies, a_walk_reads_one_member_of_rows_with_one_shape)
{
    begin();
    report(256, true, ROUNDS / 2);
    twin_settle(&packed.stored);
    packed_compare_reads(600);
    cr_assert_gt(packed.lone_members, 0);
    packed_end();
}

Test(copies, a_long_walk_reads_members_from_the_store_although_memory_has_the_versions)
{
    begin();
    packed.stored.hot_bytes_max = 1u << 30;
    twin_settle(&packed.stored);
    for (uint32_t round = 1; round <= 700; round++) {
        packed.disorder = round > 680; /* versions that the store lacks can belong before those that it has */
        packed_put(0, SENSORS, 256);
        packed_catch_up();
        if (round == 690 || round == 300)
            twin_drain(&packed.stored);
    }
    cr_assert_eq(hot_find(&packed.stored.versions->hot, packed_key_of(0))->first, 1);
    packed_compare_reads(1500);
    cr_assert_gt(packed.lone_members, 0);
    packed_end();
}
