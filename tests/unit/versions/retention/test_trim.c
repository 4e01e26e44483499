/* What expires frees its bytes, whatever its size and whatever shares its entry. */
#include <string.h>
#include <sys/param.h>

#include "core/versions/cold/store__.h"
#include "core/versions/replication/trimmed_log.h"
#include "tests/unit/versions/packed.h"

#define SAMPLE_BYTES 24u
#define HEAD_BYTES   120u /* of an entry, before its only value */

TestSuite(trim, .timeout = 240);

/* The largest even sizes below the limits of pages, tables, bundles, blocks, value files and pieces. */
static const uint32_t edges[] = {64,
                                 256,
                                 COLD_TABLE_BYTES_MAX - 7 - 64 - HEAD_BYTES,
                                 VALUE_BUNDLED_BYTES_MIN - 2,
                                 STORE_SMALL_BYTES - HEAD_BYTES,
                                 VALUE_BUNDLE_BYTES_MIN - 2,
                                 SPAN_BODY_BYTES_MAX - HEAD_BYTES,
                                 VALUE_ALONE_BYTES_MIN - 2,
                                 VALUE_BYTES_MIN - 2,
                                 COLD_LONG_BYTES - 2};
#define EDGES (sizeof(edges) / sizeof(*edges))

static void put_run(uint64_t key, uint32_t count, uint32_t size, uint32_t outbox)
{
    packed.outbox = outbox;
    packed_put(key, count, size);
    packed.outbox = 0;
}

static void keep_newest(void)
{
    versions_retention_rule(&packed.retention, packed.time, 1);
    packed_compare_entries();
}

/* All that RocksDB has, and all blocks of the value files that are not zero. */
static struct bytes dump(void)
{
    static const uint8_t zeros[VALUE_BLOCK_BYTES];
    const struct value_device *device = &packed.device;
    struct bytes all = {0}, files = {0};
    struct cold_range range = {.end = "Z", .end_size = 1};
    struct slice name, stored;
    uint64_t freed = 0;
    cr_assert_eq(values_collect(packed.stored.store, &freed), SLUICE_OK);
    cold__range_open(&range, &packed.stored.store->cold, false);
    for (rocksdb_iter_seek_to_first(range.iterator); cold__range_at(&range, &name, &stored);
         rocksdb_iter_next(range.iterator))
        CHECK(bytes_append(&all, stored.data, stored.size) == SLUICE_OK);
    cr_assert_eq(cold__range_close(&range, &packed.stored.store->cold), SLUICE_OK);
    cr_assert_eq(device->list(device->context, &files), 0);
    for (size_t i = 0; i < files.size / sizeof(uint32_t); i++) {
        uint8_t block[VALUE_BLOCK_BYTES];
        int handle = -1;
        CHECK(device->open(device->context, ((const uint32_t *)(void *)files.data)[i], false, &handle) == 0);
        for (uint64_t at = 0; device->read(device->context, handle, at, block, sizeof(block), true) == 0;
             at += sizeof(block))
            CHECK(memcmp(block, zeros, sizeof(block)) == 0 || bytes_append(&all, block, sizeof(block)) == SLUICE_OK);
        device->close(device->context, handle);
    }
    bytes_free(&files);
    return all;
}

/* Values of an odd size repeat each other. */
static bool lingers(const struct bytes *all, const void *value, uint32_t size)
{
    return size >= SAMPLE_BYTES && size % 2 == 0 && memmem(all->data, all->size, value, SAMPLE_BYTES) != NULL;
}

static void check_value(const struct version *made, const struct versions_manner *part)
{
    struct cold cold = packed.stored.store->cold;
    struct version got;
    cold.part_offset = part->offset;
    cold.part_size = part->size;
    CHECK(cold_by_version(&cold, packed.stored.versions->group, (struct slice){made->key, made->key_size},
                          made->version, true, &got) == SLUICE_OK);
    CHECK(memcmp(got.value, (const uint8_t *)made->value + got.value_from,
                 (got.flags & VERSION_PART) != 0 ? part->size : made->value_size) == 0);
    version_release(&got);
}

/* The store has what is kept, none of the other values, and little more in all. */
static void check_bytes(void)
{
    struct bytes all = dump();
    uint64_t allowed = 0;
    for (const struct logged *logged = packed.log + 1; logged <= packed.log + packed.last; logged++) {
        const struct wire_run *run = wire_run_of((const void *)logged->entry.body->data);
        CHECK(run == NULL || !lingers(&all, wire_run_outbox(run), run->outbox_size));
        for (const struct version *made = logged->made; made < logged->made + logged->count; made++) {
            if (!packed_is_kept(made)) {
                CHECK(!lingers(&all, made->value, made->value_size));
                continue;
            }
            allowed += made->value_size + MIN(made->value_size / 4, VALUE_BLOCK_BYTES) + KIB;
            check_value(made, &versions_patient);
            check_value(made, &(struct versions_manner){made->value_size / 2, 100});
        }
    }
    cr_assert_leq(all.size, allowed, "%zu bytes are stored, and %llu allowed", all.size, (unsigned long long)allowed);
    bytes_free(&all);
}

/* Of each way of writing, keys below 4 expire and the others stay. */
static void write_every_way(uint32_t size)
{
    for (uint32_t i = 0; i < (size < VALUE_BYTES_MIN ? 8 : 1); i++)
        packed_put(i % 4, 1, size);
    packed_put(3, 3, size);
    put_run(10, 1, 5, size);
    put_run(11, 1, size, size);
    put_run(KEYS - 1, 2, size, 40);
    put_run(0, 0, 0, size);
    packed_put(0, 4, 5);
}

Test(trim, every_size_and_way_of_writing_frees_its_bytes)
{
    packed_begin(0);
    for (size_t edge = 0; edge < EDGES; edge++)
        for (uint32_t size = edges[edge]; size <= edges[edge] + 3; size += size == edges[edge] ? 2 : 1) {
            write_every_way(size);
            if (packed_below(2) == 0)
                packed_deliver_in_part();
            keep_newest();
            check_bytes();
        }
    packed_end();
}

Test(trim, sections_are_repaired_and_trimmed_and_go_with_their_last_version)
{
    packed_begin(0);
    packed_put(0, 40, 5001);
    packed_tidy();
    const uint64_t sections = packed_take_census(slice_of(TYPE)).records['B'];
    cr_assert_gt(sections, 6);
    for (uint32_t piece = 0; piece < 3; piece++) { /* the directory, the head, and the first values */
        struct store *store = packed.stored.store;
        struct entry entry;
        cold_key key;
        char *failure = NULL;
        const uint32_t group = packed.stored.versions->group;
        rocksdb_put(store->cold.db, store->write_options, (const char *)key,
                    cold__piece_key(key, group, 1, 0x80000000u + piece), "garbage!", 8, &failure);
        cr_assert_eq(cold_entry(&store->cold, group, 1, &entry), SLUICE_CORRUPT);
        cr_assert_eq(versions_repair(packed.stored.versions, &packed.log[1].entry), SLUICE_OK);
        cr_assert_eq(packed_take_census(slice_of(TYPE)).records['B'], sections);
        check_bytes();
    }
    packed_put(5, 15, 5);
    keep_newest();
    check_bytes();
    packed_put(0, 40, 5);
    keep_newest();
    cr_assert_eq(packed_take_census(slice_of(TYPE)).records['B'], 0);
    packed_end();
}

static void upgrade_from(const char *name)
{
    packed_begin_old(name, 0);
    packed_allow_conversion();
    packed_compare_entries();
    check_bytes();
    packed_end();
}

Test(trim, a_store_of_format_4_gets_its_space_back)
{
    upgrade_from("expired-4");
}

Test(trim, a_store_of_format_5_gets_its_space_back)
{
    upgrade_from("expired-5");
}

Test(trim, random_work_with_crashes_and_snapshots_agrees_with_the_reference)
{
    packed_begin_old("crashed-5", 1);
    packed_put(0, KEYS, 5);
    for (uint32_t round = 0; round < 60 / FEWER_WITH_TSAN; round++) {
        const uint64_t first = packed.last + 1;
        if (round == 5)
            packed_allow_conversion();
        for (int i = 0; i < 6; i++)
            put_run(packed_below(12), 1 + (uint32_t)packed_below(4),
                    edges[packed_below(EDGES - 1)] + (uint32_t)packed_below(4),
                    packed_below(2) == 0 ? 0 : edges[packed_below(EDGES - 1)]);
        packed_work(1);
        for (uint64_t revision = first; revision < first + 6; revision++) {
            twin_drain(&packed.stored);
            CHECK(packed_read_entry(revision) == SLUICE_OK || revision <= versions_gaps(packed.stored.versions));
        }
    }
    packed_put(0, KEYS, 5);
    packed.retention.hold_count = 0;
    keep_newest();
    const struct census left = packed_take_census((struct slice){0});
    cr_assert_eq(left.records['B'] + left.records['G'] + left.records['L'] + left.records['W'], 0);
    packed_end();
}

static uint32_t stored_size(uint64_t revision)
{
    struct entry entry;
    uint32_t size = 0;
    cr_assert_eq(cold_entry_header(&packed.stored.store->cold, packed.stored.versions->group, revision, &entry, &size),
                 SLUICE_OK);
    return size;
}

Test(trim, outboxes_stay_until_the_log_is_compacted_as_the_store_asks)
{
    packed_begin(0);
    for (uint32_t key = 0; key < 20; key++)
        put_run(key, 1, 5, KIB * KIB + 1);
    packed_tidy();
    const uint64_t upto = trim_compact_upto(packed.stored.versions);
    cr_assert(upto >= 1 && upto <= 4, "followers keep a tail of 16 MiB");
    cr_assert_gt(stored_size(upto), KIB * KIB);
    cr_assert_eq(versions_compact(packed.stored.versions, upto), SLUICE_OK);
    packed_tidy();
    cr_assert(stored_size(upto) < KIB && stored_size(upto + 1) > KIB * KIB);
    cr_assert_eq(trim_untrimmed_entry(packed.stored.versions, upto, &(struct entry){0}), SLUICE_GONE);
    packed_end();
}

Test(trim, a_small_loss_rewrites_a_long_batch_only_at_a_purge_even_after_a_crash)
{
    packed_begin(0);
    packed_put(0, KEYS, 2000);
    packed_put(7, 1, 5);
    keep_newest();
    cr_assert_eq(stored_size(1), packed.log[1].entry.body->size);
    store__flush_now(packed.stored.store);
    packed_crash();
    packed_purge(7);
    packed_tidy();
    check_bytes();
    packed_end();
}

Test(trim, long_values_that_stay_are_not_copied)
{
    struct value_extent before, after;
    packed_begin(0);
    const struct cold *cold = &packed.stored.store->cold;
    packed_put(0, 3, 20 * KIB);
    packed_put(0, 1, 5);
    packed_tidy();
    cr_assert_eq(values_extent_find(cold, packed.stored.versions->group, 1, &before), SLUICE_OK);
    keep_newest();
    cr_assert_eq(values_extent_find(cold, packed.stored.versions->group, 1, &after), SLUICE_OK);
    cr_assert(after.place.file == before.place.file && after.place.offset == before.place.offset + 20 * KIB);
    packed_end();
}

Test(trim, a_repair_takes_either_form_but_none_that_lacks_what_the_replica_needs)
{
    struct entry trimmed;
    packed_begin(0);
    struct versions *versions = packed.stored.versions;
    put_run(0, 2, 6000, 30000);
    packed_put(0, 1, 5);
    packed_tidy();
    cr_assert_eq(trim_entry(&packed.log[1].entry, (const bool[]){false, true}, &trimmed), SLUICE_OK);
    cr_assert_eq(versions_repair(versions, &trimmed), SLUICE_BUSY, "a follower may need the outbox");
    cr_assert_eq(trim_compact_upto(versions), 1);
    packed_enforce_both();
    cr_assert_eq(versions_repair(versions, &trimmed), SLUICE_BUSY, "the first version is still kept");
    keep_newest();
    cr_assert_eq(versions_repair(versions, &trimmed), SLUICE_OK);
    cr_assert_eq(versions_repair(versions, &packed.log[1].entry), SLUICE_OK);
    check_value(&packed.log[1].made[1], &versions_patient);
    packed_tidy();
    check_bytes();
    buf_unref(trimmed.body);
    packed_end();
}

Test(trim, a_volatile_shard_frees_outboxes_and_expired_values_too)
{
    packed_begin(0);
    put_run(0, 1, 6, 100 * KIB);
    packed_put(1, 4, 10 * KIB);
    packed_put(1, 3, 5);
    const uint64_t before = versions_hot_bytes(packed.memory.versions);
    keep_newest();
    cr_assert_leq(versions_hot_bytes(packed.memory.versions), before - 120ull * KIB);
    for (uint64_t revision = 1; revision <= 2; revision++) {
        const struct version *made = &packed.log[revision].made[packed.log[revision].count - 1];
        struct version got;
        cr_assert_eq(versions_latest(packed.memory.versions, (struct slice){made->key, made->key_size}, true, &got),
                     SLUICE_OK);
        cr_assert_leq(got.owner->size, 3 * made->value_size + KIB);
        cr_assert_arr_eq(got.value, made->value, made->value_size);
        version_release(&got);
    }
    packed_end();
}
