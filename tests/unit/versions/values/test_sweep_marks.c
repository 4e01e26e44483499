/* A sweep starts at the oldest version that the one before it left. It must still drop everything older, whole. */
#include "core/versions/cold/store__.h"
#include "tests/unit/versions/twin.h"

#define STEP 50u

static void put_more(struct twin *twin, uint64_t *count)
{
    for (unsigned i = 0; i < STEP; i++)
        (void)twin_put(twin, "sensor", ++*count, "reading");
    twin_drain(twin);
}

/* Keeps the newest version, and that of the time `hold` unless it is 0. Returns the number of entries left. */
static uint64_t sweep(struct twin *twin, uint64_t hold, uint64_t count)
{
    struct versions_retention retention = {.hold_count = hold != 0, .holds = {hold}};
    versions_retention_rule(&retention, twin->time, 1);
    versions_retain(twin->versions, &retention);
    cr_assert_eq(versions_compact(twin->versions, UINT64_MAX), SLUICE_OK);
    for (bool more = true; more; twin_drain(twin))
        cr_assert_eq(versions_sweep(twin->versions, &more), SLUICE_OK);
    twin_settle(twin);
    uint64_t left = 0;
    for (uint64_t revision = 1; revision <= count; revision++) {
        struct entry entry;
        if (versions_entry(twin->versions, revision, &entry) == SLUICE_OK) {
            buf_unref(entry.body);
            left++;
        }
    }
    return left;
}

Test(sweep_marks, versions_behind_a_released_hold_are_dropped)
{
    struct twin twin;
    uint64_t count = 0;
    twin_open(&twin, TWIN_EVICTED);
    for (unsigned round = 0; round < 3; round++) {
        put_more(&twin, &count);
        cr_assert_eq(sweep(&twin, 0, count), 1);
    }
    put_more(&twin, &count);
    uint64_t hold = twin.time;
    for (unsigned round = 0; round < 2; round++) {
        put_more(&twin, &count);
        cr_assert_eq(sweep(&twin, hold, count), 3, "the held version, its successor and the newest");
    }
    put_more(&twin, &count);
    cr_assert_eq(sweep(&twin, 0, count), 1);
    twin_close(&twin);
}

Test(sweep_marks, versions_that_come_back_after_an_erasure_are_dropped)
{
    struct twin twin;
    uint64_t count = 0;
    twin_open(&twin, TWIN_EVICTED);
    uint64_t began = twin.time;
    put_more(&twin, &count);
    cr_assert_eq(sweep(&twin, 0, count), 1);
    cr_assert_eq(versions_erase(twin.versions), SLUICE_OK);
    twin.time = began; /* the same history, as a replica gets it from a peer */
    count = 0;
    put_more(&twin, &count);
    put_more(&twin, &count);
    cr_assert_eq(sweep(&twin, 0, count), 1);
    twin_close(&twin);
}

static uint64_t keys_in_store(const struct twin *twin)
{
    uint64_t count = 0;
    rocksdb_iterator_t *iterator = rocksdb_create_iterator(twin->store->cold.db, twin->store->cold.walk);
    for (rocksdb_iter_seek_to_first(iterator); rocksdb_iter_valid(iterator); rocksdb_iter_next(iterator))
        count++;
    rocksdb_iter_destroy(iterator);
    return count;
}

Test(sweep_marks, a_stream_under_retention_leaves_no_key_behind, .timeout = 60)
{
    static const uint8_t frame[COLD_MARK_BYTES];
    struct twin twin;
    uint64_t count = 0, first_keys = 0;
    twin_open(&twin, TWIN_REOPENED);
    const uint64_t pinned = twin_put(&twin, "settings", 1, "stays");
    for (uint64_t round = 0; round < 6; round++) {
        put_more(&twin, &count);
        put_more(&twin, &count);
        for (uint64_t i = 1; i <= 3; i++) {
            const struct twin_put put = {
                .key = "camera", .value = frame, .value_size = sizeof(frame), .version = 3 * round + i};
            cr_assert_eq(twin_apply(&twin, twin.time + 10, &put, 1, NULL, 0), SLUICE_OK);
        }
        twin_drain(&twin);
        twin_keep_newest(&twin, 1);
        twin_settle(&twin);
        const uint64_t keys = keys_in_store(&twin);
        first_keys = round == 0 ? keys : first_keys;
        /* The last entries can lie in one more span, which has a directory and a block. */
        cr_assert_leq(keys, first_keys + 2, "%d keys in round %d", (int)keys, (int)round);
    }
    /* A search by time still finds the entries that are left: the last reading, and the last frame. */
    const uint64_t last = versions_applied(twin.versions, NULL);
    const uint64_t cases[][2] = {
        {0, pinned}, {twin.time / 2, last - 3}, {twin.time - 30, last}, {twin.time - 1, last}, {twin.time, last + 1}};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        uint64_t found = 0;
        cr_assert_eq(versions_revision_after(twin.versions, cases[i][0], &found), SLUICE_OK);
        cr_assert_eq(found, cases[i][1], "case %zu: %d", i, (int)found);
    }
    twin_close(&twin);
}
