/* Pages and blocks under random work, and what they promise about space and removal. */
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "core/versions/cold/key_filter.h"
#include "core/versions/step.h"
#include "packed.h"

TestSuite(packed, .timeout = 240);

static void work_at_random(uint64_t cache_bytes)
{
    packed_begin(cache_bytes);
    packed.disorder = true;
    packed_put(0, KEYS, 5);
    packed_work(90 / FEWER_WITH_TSAN);
    packed_compare_entries();
    /* When one entry has replaced everything, no other record is left. */
    packed.disorder = false;
    packed_put(0, KEYS, 5);
    packed.retention.hold_count = 0;
    versions_retention_rule(&packed.retention, packed.time, 1);
    packed_compare_entries();
    const struct census left = packed_take_census((struct slice){0});
    cr_assert(left.records['I'] == KEYS && left.records['O'] == KEYS && left.records['E'] == 1 &&
              left.records['T'] == 1);
    cr_assert_eq(left.records['C'] + left.records['G'] + left.records['H'] + left.records['L'], 0);
    packed_end();
}

Test(packed, random_work_with_crashes_agrees_with_the_reference)
{
    work_at_random(0);
}

Test(packed, the_same_without_caches)
{
    work_at_random(1);
}

/* ---- Single promises ---- */

Test(packed, readings_of_slow_sensors_settle_at_24_bytes)
{
    packed_begin(0);
    for (uint64_t reading = 1; reading <= (uint64_t)100 * KEYS; reading++) {
        packed_put(reading, 1, 5);
        packed_catch_up();
        if (reading % 50 == 0)
            twin_drain(&packed.stored);
    }
    packed_tidy();
    rocksdb_compact_range(packed.stored.store->cold.db, NULL, 0, NULL, 0);
    const uint64_t bytes = store__property(packed.stored.store, "rocksdb.live-sst-files-size");
    cr_assert_leq(bytes, 24 * packed.last, "%.1f bytes each", (double)bytes / (double)packed.last);
    cr_assert_eq(store__property(packed.stored.store, "rocksdb.live-blob-file-size"), 0);
    packed_compare_reads(100);
    packed_end();
}

Test(packed, removed_values_leave_their_pages_and_blocks)
{
    packed_begin(0);
    packed_put_row(10, 16);
    packed_put_row(40, KIB);
    cr_assert(packed_copies_of(3) == 2 && packed_copies_of(4) == 2 &&
              value_disk_figures(packed.disk).allocated_bytes > 0);
    packed_purge(2); /* rewrites without being asked to */
    while (packed_take_census((struct slice){0}).records['H'] > 0)
        twin_drain(&packed.stored);
    cr_assert(packed_copies_of(3) == 0 && packed_copies_of(13) == 0 && packed_copies_of(4) == 2);
    twin_settle(&packed.stored);
    while (value_disk_figures(packed.disk).allocated_bytes > 0)
        twin_drain(&packed.stored);
    /* Retention's rewrite waits, but survives a restart. */
    versions_retention_rule(&packed.retention, packed.log[14].entry.time, 1);
    packed_enforce_both();
    twin_settle(&packed.stored);
    packed_compare_entries();
    cr_assert(packed_copies_of(4) == 0 && packed_copies_of(5) == 2);
    packed_end();
}

Test(packed, a_crash_leaves_no_sweep_without_the_entry_that_allowed_it)
{
    struct cold_state state;
    packed_begin(0);
    struct versions *versions = packed.stored.versions;
    packed_put_row(1, 16);
    packed_put_row(1, 16);
    cr_assert_eq(versions_compact(versions, 2), SLUICE_OK);
    versions_retention_rule(&packed.retention, packed.time, 1);
    packed_put(0, 0, 0); /* stands for the entry with that rule */
    packed_catch_up();
    versions_retain(versions, &packed.retention);
    for (bool more = true; more; usleep(1000)) /* a drain would end the window */
        cr_assert_eq(versions_sweep(versions, &more), SLUICE_OK);
    /* A flush can make this state durable at any time. */
    cr_assert_eq(cold_state(versions->cold, versions->group, &state), SLUICE_OK);
    cr_assert(packed_read_entry(1) == SLUICE_GONE && state.applied == 3);
    packed_end();
}

/* Forgets the log beyond this revision, as a forced recovery can. */
static void lose_log(uint64_t kept)
{
    for (; packed.last > kept; packed.last--) {
        buf_unref(packed.log[packed.last].entry.body);
        free(packed.log[packed.last].made);
    }
    cr_assert_eq(versions_erase(packed.memory.versions), SLUICE_OK);
    for (const struct logged *logged = &packed.log[1]; logged <= &packed.log[kept]; logged++)
        CHECK(versions_apply(packed.memory.versions, &logged->entry, logged->made, logged->count, NULL, 0) ==
              SLUICE_OK);
}

Test(packed, an_unfinished_snapshot_of_a_lost_history_replaces_no_later_write)
{
    struct dedup_record records[] = {{.key = {1}, .revision = 10, .second = 1},
                                     {.key = {2}, .revision = 12, .second = 1}};
    struct dedup_record got;
    packed_begin(0);
    packed_put(0, KEYS, 5);
    while (packed.last < 300)
        packed_write_burst();
    packed_deliver_in_part();
    cr_assert_eq(dedup_ingest(packed.stored.versions, records, 2), SLUICE_OK);
    twin_settle(&packed.stored);
    lose_log(10);
    while (packed.last < 300)
        packed_write_burst();
    packed_catch_up();
    twin_settle(&packed.stored);
    packed_compare_reads(200);
    packed_compare_entries();
    cr_assert_eq(dedup_advance(packed.stored.versions, 1), SLUICE_OK);
    cr_assert_eq(dedup_find(packed.stored.versions, records[0].key, &got), SLUICE_OK);
    cr_assert_eq(dedup_find(packed.stored.versions, records[1].key, &got), SLUICE_NOT_FOUND);
    packed_end();
}

Test(packed, rewritten_table_blocks_count_toward_the_next_compaction)
{
    packed_begin(0);
    packed_put_row(KEYS, 40);
    packed_purge(0);
    packed_tidy();
    cr_assert_geq(atomic_load(&packed.stored.store->dropped_bytes), (uint64_t)KEYS * 40);
    packed_end();
}

/* Such a search would also step over all deleted marks. */
Test(packed, only_a_start_searches_for_untidy_spans)
{
    cold_key key;
    char *failure = NULL;
    packed_begin(0);
    packed_put_row(10, 16);
    rocksdb_put(packed.stored.store->cold.db, packed.stored.store->write_options, (const char *)key,
                span_key(key, 'H', packed.stored.versions->group, ENTRIES_MAX), "", 1, &failure);
    cr_assert_null(failure);
    packed_purge(2);
    packed_tidy();
    cr_assert(packed_copies_of(3) == 0 && packed_take_census((struct slice){0}).records['H'] == 1);
    twin_settle(&packed.stored);
    packed_tidy();
    cr_assert_eq(packed_take_census((struct slice){0}).records['H'], 0);
    packed_end();
}

Test(packed, idempotency_records_are_found_in_both_formats_and_after_a_second_delivery)
{
    struct dedup_record records[40] = {0}, got[40];
    packed_begin_old("idempotency-4", 0); /* has the first ten */
    struct versions *versions = packed.stored.versions;
    cr_assert_eq(dedup_advance(versions, 1), SLUICE_OK);
    for (uint8_t i = 0; i < 40; i++)
        records[i] = (struct dedup_record){.key = {i, 1}, .revision = i + 1u, .version = i, .second = 1};
    cr_assert_eq(dedup_ingest(versions, records + 10, 20), SLUICE_OK);
    for (uint32_t i = 10; i < 40; i++) {
        cr_assert_eq(dedup_add(versions, &records[i]), SLUICE_OK);
        packed_put(0, 1, 5);
        packed_catch_up();
        if (i % 3 == 0)
            twin_drain(&packed.stored);
    }
    for (uint32_t i = 0; i < 40; i++) {
        uint32_t count = 40;
        cr_assert(dedup_find(versions, records[i].key, got) == SLUICE_OK && got[0].version == i);
        cr_assert_eq(dedup_read(versions, i + 1, i + 11, got, &count), SLUICE_OK);
        cr_assert(count == MIN(11, 40 - i) && memcmp(got, records + i, count * sizeof(*got)) == 0);
    }
    cr_assert_leq(packed_take_census((struct slice){0}).records['K'], 40 + 10 + 5);
    packed_end();
}

Test(packed, a_key_that_is_written_while_idempotency_records_expire_passes_the_key_filter)
{
    cold_key prefix;
    packed_begin(0);
    struct versions *versions = packed.stored.versions;
    struct key_filter *filter = packed.stored.store->cold.filter;
    const struct slice name = {prefix, cold__index_prefix(prefix, versions->group, packed_key_of(1))};
    for (uint32_t i = 0; i < KEY_FILTER_MISSES; i++)
        key_filter_missed(filter);
    packed_put_row(1, 5);
    while (!key_filter_excludes(filter, name))
        twin_drain(&packed.stored);
    cr_assert(dedup_advance(versions, 1) == SLUICE_OK && dedup_advance(versions, 2 * DEDUP_WINDOW_S) == SLUICE_OK);
    packed_put_row(2, 5);
    cr_assert(!key_filter_excludes(filter, name));
    packed_end();
}
