#include <criterion/criterion.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/cluster/changes.h"
#include "core/cluster/cluster.h"

static struct map *map;
static uint64_t now = 1000;

__attribute__((format(printf, 1, 2))) static enum sluice_status apply(const char *format, ...)
{
    char json[4096];
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(json, sizeof(json), format, arguments);
    va_end(arguments);
    struct change change = {.map = map, .time = ++now};
    cr_assert_eq(change_apply(&change, json, strlen(json)), SLUICE_OK);
    if (change.text != NULL) {
        map_destroy(map);
        map = change.result;
    }
    free(change.text);
    free(change.reply);
    return change.outcome;
}

static void start_release(unsigned level)
{
    cr_assert_eq(apply("{\"change\":\"node_register\",\"node\":1,\"incarnation\":\"%u\",\"addresses\":[\"shm:n\"],"
                       "\"levels\":[1,%u]}",
                       level, level),
                 SLUICE_OK);
    cr_assert_eq(map->level, level);
}

static void bootstrap(void)
{
    char *change = cluster_bootstrap((const uint8_t[16]){1}, (const uint16_t[]){1}, 1, CLUSTER_ROOT_SHARDS, 1, 0);
    cr_assert_eq(apply("%s", change), SLUICE_OK);
    free(change);
}

static void destroy(void)
{
    map_destroy(map);
}

static void put_pool(const char *prefix, const char *policy)
{
    cr_assert_eq(apply("{\"change\":\"pool_begin\",\"prefix\":\"%s\",\"policy\":%s}", prefix, policy), SLUICE_OK);
    cr_assert_eq(apply("{\"change\":\"pool_live\",\"prefix\":\"%s\"}", prefix), SLUICE_OK);
}

static void remove_pool(const char *prefix)
{
    cr_assert_eq(apply("{\"change\":\"pool_delete\",\"prefix\":\"%s\"}", prefix), SLUICE_OK);
}

static uint64_t of_key(const char *key)
{
    return map_history_of_key(map, key, strlen(key));
}

static bool removed(uint64_t after, const char *prefix)
{
    const char *pool;
    return map_history_removed(map, after, prefix, strlen(prefix), &pool);
}

TestSuite(history, .init = bootstrap, .fini = destroy);

Test(history, a_new_store_has_an_identity_and_plain_tags)
{
    start_release(4);
    cr_assert_eq(map->history.cause, MAP_HISTORY_FOUNDED);
    cr_assert_eq(map->history.id, now);
    cr_assert_eq(of_key("a/b"), 0);
    cr_assert(map_history_owns(map, now, 1));
    cr_assert(map_history_owns(map, 0, now + 1));
    cr_assert_not(map_history_owns(map, 0, now - 1));
    cr_assert_not(map_history_owns(map, now - 1, now + 1));
}

Test(history, nothing_is_recorded_at_level_3_and_an_upgrade_keeps_the_original_history)
{
    start_release(3);
    put_pool("a", "{\"retention\":{\"count\":1}}");
    put_pool("a", "{}");
    put_pool("a/b", "{}");
    remove_pool("a/b");
    cr_assert_eq(apply("{\"change\":\"history_recovered\"}"), SLUICE_INVALID);
    start_release(4);
    char *text = map_format(map);
    cr_assert(strstr(text, "history") == NULL && strstr(text, "live_ns") == NULL && strstr(text, "had_") == NULL);
    free(text);
    cr_assert_eq(map->history.cause, MAP_HISTORY_ORIGINAL);
    cr_assert(map_history_owns(map, 0, 1));
    cr_assert_not(map_history_owns(map, 7, now));
}

Test(history, a_recovery_changes_every_key_even_if_the_clock_is_behind)
{
    start_release(4);
    put_pool("a", "{}");
    remove_pool("a");
    uint64_t before = of_key("a/x");
    now = 5;
    cr_assert_eq(apply("{\"change\":\"history_recovered\"}"), SLUICE_OK);
    cr_assert_eq(map->history.cause, MAP_HISTORY_RECOVERED);
    cr_assert_gt(of_key("a/x"), before);
    cr_assert_eq(of_key("b"), map->history.id);
}

Test(history, a_removal_affects_only_the_keys_that_the_pool_held)
{
    start_release(4);
    put_pool("a", "{}");
    put_pool("a/kept", "{}");
    uint64_t before = map_history_changed(map);
    remove_pool("a");
    uint64_t removal = now;
    put_pool("a/new", "{}");
    cr_assert(of_key("a/x") == removal && of_key("a/new/x") == removal && of_key("a/kept") == removal);
    cr_assert(of_key("a") == 0 && of_key("ab/x") == 0 && of_key("a/kept/x") == 0);
    cr_assert(removed(before, "") && removed(before, "a") && removed(before, "a/") && removed(before, "a/new/"));
    cr_assert_not(removed(before, "ab") || removed(before, "a/kept/") || removed(map_history_changed(map), ""));
    put_pool("a", "{}");
    cr_assert_eq(of_key("a/x"), removal);
    remove_pool("a");
    cr_assert_eq(of_key("a/x"), now);
    cr_assert_eq(of_key("a/new/x"), removal);
    cr_assert(removed(before, "a/new/") && !removed(removal, "a/new/"));
}

Test(history, of_two_racing_restores_the_second_is_refused)
{
    static const char change[] = "{\"change\":\"history_restored\",\"first\":\"%s\",\"current\":\"c\",\"last\":\"\","
                                 "\"until_ns\":\"9\",\"after\":\"%llu\"}";
    start_release(4);
    unsigned long long founded = map->history.id;
    cr_assert_eq(apply(change, "one", founded), SLUICE_OK);
    cr_assert(map->history.cause == MAP_HISTORY_RESTORED && of_key("k") == now && map->history.restore.until_ns == 9);
    cr_assert_eq(apply(change, "other", founded), SLUICE_CONFLICT);
    cr_assert_eq(apply(change, "one", founded), SLUICE_OK, "a retry of the first");
    cr_assert_str_eq(map->history.restore.first, "one");
}

Test(history, pools_that_stored_nothing_leave_no_record)
{
    start_release(4);
    put_pool("events", "{\"kind\":\"trigger\"}");
    remove_pool("events");
    cr_assert_eq(apply("{\"change\":\"pool_begin\",\"prefix\":\"half\"}"), SLUICE_OK);
    remove_pool("half");
    cr_assert_eq(map->history.removal_count, 0);
}

Test(history, a_pool_made_where_retention_may_have_purged_keys_starts_a_history)
{
    start_release(4);
    put_pool("a", "{\"retention\":{\"count\":1}}");
    put_pool("a", "{}");
    put_pool("a/b", "{}");
    uint64_t made = now;
    put_pool("a/b", "{}");
    put_pool("a/b/c", "{}");
    cr_assert(of_key("a/x") == 0 && of_key("a/b/x") == made && of_key("a/b/c/x") == made);
    cr_assert_not(removed(0, ""));
}

Test(history, a_full_list_of_removals_still_invalidates_old_tokens)
{
    char prefix[16];
    start_release(4);
    uint64_t before = map_history_changed(map);
    map->history.removals = reallocarray(map->history.removals, MAP_REMOVALS_MAX, sizeof(struct map_removal));
    for (unsigned i = 0; i < MAP_REMOVALS_MAX; i++) {
        snprintf(prefix, sizeof(prefix), "p%04u", i);
        map->history.removals[map->history.removal_count++] = (struct map_removal){strdup(prefix), ++now};
    }
    put_pool("last", "{}");
    remove_pool("last");
    cr_assert_eq(map->history.removal_count, MAP_REMOVALS_MAX / 2 + 1);
    cr_assert(of_key("p0000/x") > before && removed(before, "p0000/"));
    cr_assert_eq(of_key("p1023/x"), before + MAP_REMOVALS_MAX);
    cr_assert_not(removed(now - 1, "p0000/"));
}
