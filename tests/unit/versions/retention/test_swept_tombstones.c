/* The cache can still have a tombstone, without its entry, after retention has deleted that entry from the store. */
#include <stdio.h>

#include "tests/unit/versions/twin.h"

#define KEYS 200u

static bool visit(void *arg, const struct version *version)
{
    (void)version;
    ++*(unsigned *)arg;
    return true;
}

Test(swept_tombstones, are_not_taken_for_lost_entries)
{
    static const char head[120]; /* stands for the rest of a command, which the cache drops first */
    for (uint64_t bytes = 16u << 10; bytes <= 64u << 10; bytes += 16u << 10) {
        struct twin twin;
        char keys[KEYS][8];
        twin_open(&twin, TWIN_REOPENED);
        twin.hot_bytes_max = bytes;
        twin_settle(&twin);
        for (unsigned i = 0; i < KEYS; i++) {
            (void)snprintf(keys[i], sizeof(keys[i]), "k%u", i);
            (void)twin_put(&twin, keys[i], 1, "value");
            const struct twin_put tombstone = {
                .key = keys[i], .value = head, .value_size = sizeof(head), .version = 2, .tombstone = true};
            cr_assert_eq(twin_apply(&twin, twin.time + 10, &tombstone, 1, NULL, 0), SLUICE_OK);
        }
        twin_drain(&twin);
        for (int round = 0; round < 64; round++)
            versions_indexed(twin.versions, 0);
        struct versions_retention retention = {.purged_time = twin.time};
        versions_retention_rule(&retention, twin.time, 1);
        versions_retain(twin.versions, &retention);
        cr_assert_eq(versions_compact(twin.versions, UINT64_MAX), SLUICE_OK);
        for (bool more = true; more; twin_drain(&twin))
            cr_assert_eq(versions_sweep(twin.versions, &more), SLUICE_OK);

        unsigned listed = 0;
        const struct versions_range range = {.at = UINT64_MAX, .values = true};
        cr_assert_eq(versions_list(twin.versions, &range, visit, &listed), SLUICE_OK);
        cr_assert_eq(listed, 0);
        for (unsigned i = 0; i < KEYS; i++) {
            struct version version;
            enum sluice_status status = versions_latest(twin.versions, slice_of(keys[i]), true, &version);
            cr_assert_neq(status, SLUICE_CORRUPT);
            if (status == SLUICE_OK)
                version_release(&version);
        }
        twin_close(&twin);
    }
}
