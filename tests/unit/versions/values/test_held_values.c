/* A version that a hold keeps can have lost its value from memory while it was still the latest one. */
#include <string.h>

#include "core/versions/versions__.h"
#include "tests/unit/versions/twin.h"

#define HELD_AT 15

static char held[4000];

static bool expect_held(void *arg, const struct version *version)
{
    ++*(int *)arg;
    cr_assert(version->version == 1 && version->value_size == sizeof(held));
    cr_assert(version->value != NULL && memcmp(version->value, held, sizeof(held)) == 0);
    return true;
}

Test(held_values, are_read_from_the_store_after_they_left_memory)
{
    struct twin twin;
    struct version version;
    int seen = 0;
    memset(held, 'x', sizeof(held));
    twin_open(&twin, TWIN_STORED);
    struct versions *versions = twin.versions;
    const struct twin_put first = {.key = "a", .value = held, .value_size = sizeof(held), .version = 1};
    cr_assert_eq(twin_apply(&twin, 10, &first, 1, NULL, 0), SLUICE_OK);
    twin_drain(&twin);
    const struct hot_object *object = hot_find(&versions->hot, slice_of("a"));
    const uint64_t room = versions->hot_bytes_max;
    for (int i = 0; i < 64 && !hot_is_bare(object, 1); i++) {
        versions->hot_bytes_max = versions_hot_bytes(versions) - 1;
        versions__evict(versions, 1);
    }
    versions->hot_bytes_max = room;
    cr_assert(hot_is_bare(object, 1));

    /* As in a restore, which brings a held version and then a much later one. */
    versions->hot.jumps = true;
    const struct twin_put later = {.key = "a", .value = "y", .value_size = 1, .version = 5};
    cr_assert_eq(twin_apply(&twin, 20, &later, 1, NULL, 0), SLUICE_OK);
    cr_assert_not_null(hot_aside_find(object, 1));

    cr_assert_eq(versions_by_version(versions, slice_of("a"), 1, true, &version), SLUICE_OK);
    (void)expect_held(&seen, &version);
    version_release(&version);
    cr_assert_eq(versions_by_time(versions, slice_of("a"), HELD_AT, true, &version), SLUICE_OK);
    (void)expect_held(&seen, &version);
    version_release(&version);
    const struct versions_range range = {.prefix = slice_of("a"), .at = HELD_AT, .values = true};
    cr_assert_eq(versions_list(versions, &range, expect_held, &seen), SLUICE_OK);
    cr_assert_eq(seen, 3);
    twin_close(&twin);
}
