/* Work that grows with a shard's size is done in steps of a bounded count. */
#include <stdio.h>
#include <string.h>

#include "core/base/random.h"
#include "core/versions/replication/survivors.h"
#include "core/versions/versions__.h"
#include "tests/unit/versions/twin.h"

#define STEPS 16u

static void put_at(struct twin *twin, uint64_t version, uint64_t object_time)
{
    const struct twin_put put = {.key = "cam",
                                 .type = "",
                                 .value = "x",
                                 .value_size = 1,
                                 .version = version,
                                 .object_time = object_time,
                                 .flags = VERSION_OBJECT_TIME};
    cr_assert_eq(twin_apply(twin, twin->time + 1, &put, 1, NULL, 0), SLUICE_OK);
}

/* The version's number, or 0; `*calls`: how many it took. */
static uint64_t search_for(struct twin *twin, uint64_t time, uint64_t known, uint32_t *calls)
{
    struct versions_search search = {0};
    struct version version;
    enum sluice_status status = SLUICE_AGAIN;
    versions_search_with(twin->versions, &search);
    for (*calls = 0; status == SLUICE_AGAIN; ++*calls) {
        cr_assert_lt(*calls, 1000, "the search does not advance");
        search.steps = STEPS;
        status = versions_by_object_time(twin->versions, slice_of("cam"), time, known, true, &version);
    }
    versions_search_with(twin->versions, NULL);
    if (status == SLUICE_NOT_FOUND)
        return 0;
    cr_assert_eq(status, SLUICE_OK);
    version_release(&version);
    return version.version;
}

TWIN_TEST(steps, a_search_by_object_time_stops_and_finds_the_same)
{
    enum { KNOWN = 20, ALL = 600 };
    uint64_t times[ALL + 1], known = 0;
    struct random random;
    random_seed(&random, test_seed("searches"));
    for (uint64_t version = 1; version <= ALL; version++) {
        times[version] = 1 + random_below(&random, 300);
        put_at(twin, version, times[version]);
        known = version == KNOWN ? twin->time : known;
        if (version == ALL / 2)
            twin_settle(twin);
    }
    for (uint64_t time = 1; time <= 300; time++) {
        uint64_t best = 0, skipped = 0;
        uint32_t calls = 0;
        for (uint64_t version = 1; version <= KNOWN; version++)
            if (times[version] <= time && (best == 0 || times[version] >= times[best]))
                best = version;
        for (uint64_t version = KNOWN + 1; version <= ALL; version++)
            skipped += times[version] <= time && (best == 0 || times[version] >= times[best]);
        cr_assert_eq(search_for(twin, time, known, &calls), best);
        cr_assert_geq((uint64_t)calls * (STEPS + 2), skipped, "a call skipped more than its steps");
    }
}

Test(steps, a_snapshot_in_memory_is_prepared_and_compacted_in_steps)
{
    enum { ENTRIES = 3 * HOT_COMPACT_ENTRIES };
    struct twin twin;
    twin_open(&twin, TWIN_MEMORY);
    struct versions *versions = twin.versions;
    for (uint64_t version = 1; version <= ENTRIES; version++)
        twin_put(&twin, "key", version, "value");
    enum sluice_status status = SLUICE_AGAIN;
    for (uint64_t copied = 0; status == SLUICE_AGAIN; copied = versions->next->last) {
        status = versions_ingest_prepare(versions, false, STEPS);
        cr_assert_eq(versions->next->last, copied + STEPS);
    }
    cr_assert_eq(status, SLUICE_OK);
    cr_assert_lt(versions->next->last - versions->next->first, 5000, "a gap would move all of these at once");
    uint64_t position = 0;
    cr_assert_eq(versions_ingest_begin(versions, false, &position), SLUICE_OK);
    cr_assert_eq(position, ENTRIES);
    cr_assert_eq(versions_ingest_finish(versions, ENTRIES + 10, twin.time + 1, NULL, 0), SLUICE_OK);
    for (bool more = true; more;) {
        uint64_t before = versions->compacted;
        cr_assert_eq(versions_sweep(versions, &more), SLUICE_OK);
        cr_assert_leq(versions->compacted, before + HOT_COMPACT_ENTRIES);
    }
    cr_assert_eq(versions->compacted, ENTRIES + 10);
    for (uint64_t number = 1; number <= ENTRIES; number += 97) {
        struct version version;
        cr_assert_eq(versions_by_version(versions, slice_of("key"), number, true, &version), SLUICE_OK);
        twin_expect(&version, "key", number, number, "value");
    }
    twin_close(&twin);
}

Test(steps, the_copy_loses_a_key_whose_delete_only_the_log_has_brought)
{
    struct twin twin;
    struct version version;
    uint64_t position = 0;
    twin_open(&twin, TWIN_MEMORY);
    struct versions *versions = twin.versions;
    twin_put(&twin, "key", 1, "value");
    cr_assert_eq(versions_ingest_begin(versions, false, &position), SLUICE_OK);
    const struct entry later = {
        .index = 3, .time = twin.time + 1000, .epoch = versions->epoch, .group = versions->group, .kind = ENTRY_NOOP};
    cr_assert_eq(versions_ingest_entry(versions, &later, NULL, 0), SLUICE_OK);
    twin_delete(&twin, "key", 2);
    const struct survivors_head none = {.cutoff = twin.time, .applied = later.index, .safe_time = twin.time};
    cr_assert_eq(survivors_take(versions, 1, (struct slice){&none, sizeof(none)}, STEPS), SLUICE_OK);
    cr_assert_eq(versions_ingest_finish(versions, later.index, later.time, NULL, 0), SLUICE_OK);
    cr_assert_eq(versions_latest(versions, slice_of("key"), false, &version), SLUICE_NOT_FOUND);
    twin_close(&twin);
}

Test(steps, an_entry_undoes_a_half_made_copy)
{
    struct twin twin;
    struct version version;
    uint64_t position = 0;
    twin_open(&twin, TWIN_MEMORY);
    for (uint64_t number = 1; number <= 100; number++)
        twin_put(&twin, "key", number, "old");
    cr_assert_eq(versions_ingest_prepare(twin.versions, false, STEPS), SLUICE_AGAIN);
    cr_assert_eq(versions_ingest_finish(twin.versions, 200, twin.time + 1, NULL, 0), SLUICE_CONFLICT);
    twin_put(&twin, "key", 101, "new");
    cr_assert_not(twin.versions->copying);
    cr_assert_eq(versions_ingest_begin(twin.versions, false, &position), SLUICE_OK);
    cr_assert_eq(versions_ingest_finish(twin.versions, 200, twin.time + 1, NULL, 0), SLUICE_OK);
    cr_assert_eq(versions_latest(twin.versions, slice_of("key"), true, &version), SLUICE_OK);
    twin_expect(&version, "key", 101, 101, "new");
    twin_close(&twin);
}

static struct dedup_record record_of(uint64_t revision)
{
    struct dedup_record record = {.revision = revision, .second = (uint32_t)revision};
    memcpy(record.key, &revision, sizeof(revision));
    return record;
}

Test(steps, a_snapshot_adds_its_idempotency_keys_without_copying_them)
{
    enum { EACH = 200, ALL = 3 * EACH };
    static struct dedup_record records[ALL + 1];
    struct twin twin;
    twin_open(&twin, TWIN_MEMORY);
    struct versions *versions = twin.versions;
    for (uint64_t upto = EACH, position = 0; upto <= ALL; upto += EACH) {
        cr_assert_eq(versions_ingest_begin(versions, false, &position), SLUICE_OK);
        for (uint64_t revision = position > 0 ? position - 70 : 1; revision <= upto; revision++) {
            const struct dedup_record record = record_of(revision);
            cr_assert_eq(dedup_ingest(versions, &record, 1), SLUICE_OK);
        }
        const struct dedup_record *newest = dedup_table_at(&versions->dedup.ingested, versions->dedup.ingested.end - 1);
        cr_assert_eq(versions_ingest_finish(versions, upto, ++twin.time, NULL, 0), SLUICE_OK);
        cr_assert_eq(dedup_table_find(&versions->dedup.recent, record_of(upto).key, upto), newest, "it has moved");
    }
    for (uint32_t expired = 0; expired <= ALL; expired += 150) {
        uint32_t count = ALL + 1;
        cr_assert_eq(dedup_advance(versions, DEDUP_WINDOW_S + expired), SLUICE_OK);
        cr_assert_eq(dedup_read(versions, 1, ALL, records, &count), SLUICE_OK);
        cr_assert_eq(count, ALL - expired);
        for (uint32_t i = 0; i < count; i++)
            cr_assert_eq(records[i].revision, expired + 1 + i);
        for (uint64_t revision = 1; revision <= ALL; revision++) {
            struct dedup_record found;
            cr_assert_eq(dedup_find(versions, record_of(revision).key, &found),
                         revision > expired ? SLUICE_OK : SLUICE_NOT_FOUND);
        }
    }
    cr_assert_eq(dedup_bytes(versions), 0);
    twin_close(&twin);
}

Test(steps, keys_that_are_written_in_turn_do_not_grow_their_memory_together, .timeout = 60)
{
    enum { KEYS = 200, VERSIONS = 1100, SETTLED = 500 };
    struct twin twin;
    twin_open(&twin, TWIN_MEMORY);
    for (uint64_t number = 1; number <= VERSIONS; number++) {
        const uint64_t before = versions_hot_bytes(twin.versions);
        for (int i = 0; i < KEYS; i++) {
            char key[32];
            (void)snprintf(key, sizeof(key), "readings/%d", i);
            twin_put(&twin, key, number, "x");
        }
        if (number >= SETTLED)
            cr_assert_leq(versions_hot_bytes(twin.versions), before + before / 20, "at version %d", (int)number);
    }
    twin_close(&twin);
}
