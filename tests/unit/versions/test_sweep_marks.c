/* A sweep starts at the oldest version that the one before it left. It must still drop everything older. */
#include "twin.h"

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
