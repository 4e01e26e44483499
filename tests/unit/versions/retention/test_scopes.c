/* Each key follows the rules of its own scope, in reads, sweeps and lists of survivors. */
#include <string.h>

#include "core/base/random.h"
#include "core/versions/replication/survivors.h"
#include "core/versions/rules/scopes.h"
#include "core/versions/versions__.h"
#include "tests/unit/versions/twin.h"

static const char *const keys[] = {"a", "a-b/k", "a/a", "a/b/k", "a/c", "ab/k", "z/k"};
#define KEYS (sizeof(keys) / sizeof(keys[0]))

static bool is_stored(struct versions *versions, const char *key, uint64_t number)
{
    struct version version;
    const enum sluice_status status =
        versions->cold == NULL
            ? versions_here(versions, slice_of(key), number, 0, &version)
            : cold_by_version(versions->cold, versions->group, slice_of(key), number, false, &version);
    if (status == SLUICE_OK)
        version_release(&version);
    return status == SLUICE_OK;
}

static void expect_first(struct versions *versions, const char *key, uint64_t first)
{
    struct version version;
    cr_assert_eq(versions_by_version(versions, slice_of(key), first, true, &version), SLUICE_OK, "%s", key);
    version_release(&version);
    cr_assert(is_stored(versions, key, first), "%s", key);
    if (first == 1)
        return;
    cr_assert_eq(versions_by_version(versions, slice_of(key), first - 1, true, &version), SLUICE_GONE, "%s", key);
    cr_assert_not(is_stored(versions, key, first - 1), "%s", key);
}

TWIN_TEST(scopes, a_sweep_drops_exactly_what_the_rules_of_each_key_remove)
{
    static const char *const prefixes[] = {"a/b", "a", "z"};
    static const uint32_t scope_of[][KEYS] = {{0}, {0, 0, 0, 1}, {0, 0, 2, 1, 2}, {0, 0, 2, 1, 2, 0, 3}};
    uint64_t first[KEYS] = {1, 1, 1, 1, 1, 1, 1};
    struct random random;
    random_seed(&random, test_seed("scopes"));
    for (uint32_t number = 1; number < 40; number++) {
        const uint32_t added = number / 10, scope = (uint32_t)random_below(&random, added + 1);
        const uint64_t keep = 1 + random_below(&random, 4);
        if (number % 10 == 0)
            cr_assert_eq(versions_scope_add(twin->versions, slice_of(prefixes[added - 1])), SLUICE_OK);
        for (size_t i = 0; i < KEYS; i++) {
            (void)twin_put(twin, keys[i], number, "v");
            if (scope_of[added][i] == scope && number >= first[i] + keep)
                first[i] = number - keep + 1;
        }
        struct versions_retention rules = *versions_scope_rules(twin->versions, scope);
        versions_retention_rule(&rules, twin->time, keep);
        twin_drain(twin);
        versions_scope_retain(twin->versions, scope, &rules);
        cr_assert_eq(versions_compact(twin->versions, UINT64_MAX), SLUICE_OK);
        for (bool more = true; more; twin_drain(twin))
            cr_assert_eq(versions_sweep(twin->versions, &more), SLUICE_OK);
        for (size_t i = 0; i < KEYS; i++)
            expect_first(twin->versions, keys[i], first[i]);
    }
}

TWIN_TEST(scopes, a_page_of_survivors_ends_with_its_scope)
{
    static const struct {
        const char *last, *survivor;
    } pages[] = {{"a/", NULL}, {"a/b/", "a/a"}, {"a/b/\xff", NULL}, {"a/\xff", "a/c"}, {"", NULL}};
    struct survivors_key after = {0}, last;
    for (size_t i = 0; i < KEYS; i++)
        (void)twin_put(twin, keys[i], 1, "v");
    const struct versions_retention rules = {.rules = {{twin->time, 1}}, .rule_count = 1, .purged_time = twin->time};
    cr_assert_eq(versions_scope_add(twin->versions, slice_of("a")), SLUICE_OK);
    cr_assert_eq(versions_scope_add(twin->versions, slice_of("a/b")), SLUICE_OK);
    versions_scope_retain(twin->versions, 1, &rules);
    cr_assert(survivors_needed(twin->versions));
    for (size_t i = 0; i < sizeof(pages) / sizeof(pages[0]); i++, after = last) {
        struct bytes page = {0};
        struct survivors_head head;
        cr_assert_eq(survivors_list(twin->versions, &after, 0, 100, &page, &last), SLUICE_OK);
        memcpy(&head, page.data, sizeof(head));
        cr_assert(last.size == strlen(pages[i].last) && memcmp(last.data, pages[i].last, last.size) == 0);
        cr_assert_eq(head.cutoff, pages[i].survivor != NULL ? twin->time : 0);
        cr_assert_eq(page.size - sizeof(head) - after.size - last.size, pages[i].survivor != NULL ? 5 : 0);
        cr_assert(pages[i].survivor == NULL || memcmp(page.data + page.size - 3, pages[i].survivor, 3) == 0);
        bytes_free(&page);
    }
}
