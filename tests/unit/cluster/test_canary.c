#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/cluster/changes.h"
#include "core/cluster/cluster.h"
#include "tests/unit/cluster/applied.h"

static enum sluice_status refused(const char *json, const char *words)
{
    uint64_t epoch = map->epoch;
    enum sluice_status status = apply(json);
    cr_assert_not_null(strstr(last.words, words), "%s: %s", json, last.words);
    cr_assert_eq(map->epoch, epoch, "nothing is changed");
    return status;
}

static enum sluice_status come(unsigned level)
{
    char text[160];
    snprintf(text, sizeof(text),
             "{\"change\":\"node_register\",\"node\":1,\"incarnation\":\"%u\",\"addresses\":[],\"levels\":[1,%u]}",
             level, level);
    return apply(text);
}

static void found(unsigned level)
{
    static const uint8_t cluster[16] = {1};
    static const uint16_t node = 1;
    char *change = cluster_bootstrap(cluster, &node, 1, CLUSTER_ROOT_SHARDS, 1, 0);
    map = NULL;
    memset(&last, 0, sizeof(last));
    cr_assert_eq(apply(change), SLUICE_OK);
    free(change);
    cr_assert_eq(come(level), SLUICE_OK, "%s", last.words);
}

static void open_one(void)
{
    found(MAP_LEVEL_CANARY);
}

static void close_map(void)
{
    free(last.reply);
    map_destroy(map);
}

static const char *upload(const char *change, unsigned version, const char *more)
{
    static char text[512];
    snprintf(text, sizeof(text),
             "{\"change\":\"%s\",\"name\":\"thumb\",\"version\":%u,\"sha256\":"
             "\"0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcd%02u\",\"config\":{\"v\":%u},\"size\":5,"
             "\"watches\":[{\"kind\":2,\"pattern\":\"farm/\"}]%s}",
             change, version, version, version, more);
    return text;
}

static const struct map_lambda *thumb(void)
{
    return map_lambda_find(map, "thumb");
}

#define CANARY(version, share) upload("lambda_canary_put", version, ",\"share\":" share)

Test(canary, the_map_has_a_share_of_the_keys_for_it_until_it_is_promoted, .init = open_one, .fini = close_map)
{
    cr_assert_eq(refused(CANARY(1, "50000"), "thumb has no current version"), SLUICE_CONFLICT);
    cr_assert_eq(apply(upload("lambda_put", 1, "")), SLUICE_OK, "%s", last.words);
    cr_assert_eq(refused(CANARY(2, "0"), "more than 0"), SLUICE_INVALID);
    cr_assert_eq(refused(CANARY(2, "1000000"), "less than 1"), SLUICE_INVALID);
    cr_assert_eq(refused(CANARY(1, "50000"), "uploaded meanwhile"), SLUICE_CONFLICT);
    cr_assert_eq(apply(CANARY(2, "50000")), SLUICE_OK, "%s", last.words);
    cr_assert(thumb()->version == 1 && thumb()->canary->version == 2 && thumb()->canary->share == 50000);
    cr_assert_str_eq(thumb()->canary->placement, thumb()->placement);

    cr_assert_eq(
        refused("{\"change\":\"lambda_canary_share\",\"name\":\"thumb\",\"version\":9,\"share\":5}", "version 2"),
        SLUICE_NOT_FOUND);
    cr_assert_eq(apply("{\"change\":\"lambda_canary_share\",\"name\":\"thumb\",\"version\":2,\"share\":250000}"),
                 SLUICE_OK, "%s", last.words);
    cr_assert_eq(thumb()->canary->share, 250000u);
    cr_assert_eq(apply("{\"change\":\"lambda_enable\",\"name\":\"thumb\",\"enabled\":false}"), SLUICE_OK);
    cr_assert_eq(thumb()->canary->share, 250000u, "it is there when the lambda is enabled again");
    cr_assert_eq(apply("{\"change\":\"lambda_enable\",\"name\":\"thumb\",\"enabled\":true}"), SLUICE_OK);

    cr_assert_eq(apply("{\"change\":\"lambda_canary_promote\",\"name\":\"thumb\",\"version\":2}"), SLUICE_OK, "%s",
                 last.words);
    cr_assert(thumb()->version == 2 && thumb()->canary == NULL && thumb()->share == 0 && thumb()->enabled);
    cr_assert_not_null(strstr(thumb()->before, "\\\"v\\\":1"), "what was before can be gone back to: %s",
                       thumb()->before);
    cr_assert_eq(refused("{\"change\":\"lambda_canary_promote\",\"name\":\"thumb\",\"version\":2}", "has no canary"),
                 SLUICE_NOT_FOUND);
}

#define CRASHED(version)                                                                                               \
    "{\"change\":\"lambda_enable\",\"name\":\"thumb\",\"enabled\":false,\"version\":" version ",\"crashed\":"          \
    "\"SIGBUS\"}"

Test(canary, what_has_crashed_a_node_is_taken_out_of_service_and_nothing_else, .init = open_one, .fini = close_map)
{
    cr_assert_eq(apply(upload("lambda_put", 1, "")), SLUICE_OK);
    cr_assert_eq(apply(CANARY(2, "50000")), SLUICE_OK, "%s", last.words);
    cr_assert_eq(apply(CRASHED("3")), SLUICE_OK, "it has gone already");
    cr_assert(thumb()->enabled && thumb()->canary != NULL && thumb()->crashed == NULL);
    cr_assert_eq(apply(CRASHED("2")), SLUICE_OK);
    cr_assert(thumb()->enabled && thumb()->canary == NULL);
    cr_assert_str_eq(thumb()->crashed, "SIGBUS");
    cr_assert_eq(apply(upload("lambda_put", 4, "")), SLUICE_OK);
    cr_assert_null(thumb()->crashed, "another version has not");
    cr_assert_eq(apply(CRASHED("4")), SLUICE_OK);
    cr_assert(!thumb()->enabled && thumb()->crashed != NULL);
    cr_assert_eq(apply("{\"change\":\"lambda_enable\",\"name\":\"thumb\",\"enabled\":true}"), SLUICE_OK);
    cr_assert(thumb()->enabled && thumb()->crashed == NULL);
}

Test(canary, why_it_was_disabled_is_not_said_before_all_nodes_know_that_word, .fini = close_map)
{
    found(MAP_LEVEL_CRASHED - 1);
    cr_assert_eq(apply(upload("lambda_put", 1, "")), SLUICE_OK);
    cr_assert_eq(apply(CRASHED("1")), SLUICE_OK);
    cr_assert(!thumb()->enabled && thumb()->crashed == NULL);
}

Test(canary, nothing_else_comes_while_it_is_on_trial, .init = open_one, .fini = close_map)
{
    cr_assert_eq(apply(upload("lambda_put", 1, "")), SLUICE_OK);
    cr_assert_eq(apply(CANARY(2, "50000")), SLUICE_OK);
    cr_assert_eq(refused(upload("lambda_put", 3, ""), "promote or drop it first"), SLUICE_CONFLICT);
    cr_assert_eq(apply(CANARY(3, "70000")), SLUICE_OK, "the next canary takes its place");
    cr_assert(thumb()->version == 1 && thumb()->canary->version == 3 && thumb()->canary->share == 70000);
    cr_assert_eq(apply("{\"change\":\"lambda_canary_drop\",\"name\":\"thumb\",\"version\":3}"), SLUICE_OK);
    cr_assert(thumb()->version == 1 && thumb()->canary == NULL);
    cr_assert_eq(apply(upload("lambda_put", 4, "")), SLUICE_OK);
    cr_assert_eq(apply(CANARY(5, "70000")), SLUICE_OK);
    cr_assert_eq(apply("{\"change\":\"lambda_delete\",\"name\":\"thumb\"}"), SLUICE_OK, "both go");
    cr_assert_eq(map->lambda_count, 0u);
}

Test(canary, its_events_come_in_the_order_of_the_version_in_service, .init = open_one, .fini = close_map)
{
    cr_assert_eq(apply(upload("lambda_put", 1, ",\"order\":\"shard\"")), SLUICE_OK);
    cr_assert_eq(refused(upload("lambda_canary_put", 2, ",\"share\":5,\"order\":\"free\""), "\"shard\""),
                 SLUICE_CONFLICT);
    cr_assert_eq(apply(CANARY(2, "50000")), SLUICE_OK, "%s", last.words);
    cr_assert_eq(apply("{\"change\":\"lambda_canary_promote\",\"name\":\"thumb\",\"version\":2}"), SLUICE_OK);
    cr_assert_str_eq(map_lambda_order(thumb()), "shard");
}

Test(canary, it_waits_until_all_nodes_know_what_it_is)
{
    found(MAP_LEVEL_CANARY - 1);
    cr_assert_eq(apply(upload("lambda_put", 1, "")), SLUICE_OK);
    cr_assert_eq(refused(CANARY(2, "50000"), "upgrade all nodes"), SLUICE_CONFLICT);
    cr_assert_eq(come(MAP_LEVEL_CANARY), SLUICE_OK);
    cr_assert_eq(apply(CANARY(2, "50000")), SLUICE_OK, "%s", last.words);
    close_map();
}

Test(canary, keys_have_a_place_that_never_changes)
{
    /* Nodes of different releases must agree. */
    cr_assert_eq(map_key_place("farm/cow2716", 12), 343527u);
    unsigned below = 0;
    for (unsigned i = 0; i < 100000; i++) {
        char key[32];
        int size = snprintf(key, sizeof(key), "farm/cow%u", i);
        below += map_key_place(key, (size_t)size) < 50000;
    }
    cr_assert(below > 4700 && below < 5300, "%u of 100,000 keys are in a canary of 0.05", below);
}

Test(canary, the_map_records_each_change_of_the_events_that_a_lambda_runs_from_level_6_on, .fini = close_map)
{
    static const struct {
        const char *change, *more;
        unsigned version;
        bool stamps;
    } steps[] = {
        {"lambda_put", "", 3, false},
        {"lambda_put", ",\"order\":\"latest\"", 4, true},
        {"lambda_put", "", 5, true},
        {"lambda_canary_put", ",\"share\":5", 6, false},
        {"lambda_canary_promote", "", 6, false},
        {"lambda_canary_put", ",\"share\":5,\"label\":\"a\"", 7, true},
        {"lambda_enable", ",\"enabled\":false", 7, false},
        {"lambda_canary_share", ",\"share\":6", 7, true},
        {"lambda_canary_drop", "", 7, true},
        {"lambda_put", ",\"label\":\"a\"", 8, true},
    };
    found(5);
    cr_assert_eq(apply(upload("lambda_put", 1, ",\"order\":\"free\"")), SLUICE_OK, "%s", last.words);
    cr_assert_eq(apply(upload("lambda_put", 2, "")), SLUICE_OK, "%s", last.words);
    cr_assert_eq(come(6), SLUICE_OK);
    cr_assert_eq(thumb()->selection_ns, 0);
    for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        map->lambdas[0].selection_ns = 1;
        cr_assert_eq(apply(upload(steps[i].change, steps[i].version, steps[i].more)), SLUICE_OK, "%s", last.words);
        cr_expect_eq(thumb()->selection_ns, steps[i].stamps ? last.time : 1, "step %zu", i);
    }
}

Test(canary, the_map_records_each_change_that_ends_a_subscription_from_level_8_on, .fini = close_map)
{
    static const struct {
        const char *change, *more;
        unsigned version;
        bool stamps;
    } steps[] = {
        {"lambda_enable", ",\"enabled\":false", 2, false},
        {"lambda_put", ",\"deletes\":true", 3, false},
        {"lambda_canary_put", ",\"deletes\":true,\"share\":5", 4, false},
        {"lambda_canary_promote", "", 4, false},
        {"lambda_put", ",\"label\":\"a\"", 5, true},
        {"lambda_put", ",\"label\":\"a\",\"from\":2,\"to\":3", 6, false},
        {"lambda_cancel_backfill", "", 6, true},
        {"lambda_put", ",\"label\":\"a\",\"from\":2", 7, true},
        {"lambda_cancel_backfill", "", 7, true},
        {"lambda_delete", "", 7, true},
    };
    found(7);
    cr_assert_eq(apply(upload("lambda_put", 1, ",\"order\":\"free\"")), SLUICE_OK, "%s", last.words);
    cr_assert_eq(apply(upload("lambda_put", 2, "")), SLUICE_OK, "%s", last.words);
    cr_assert_eq(come(8), SLUICE_OK);
    cr_assert_eq(map->unsubscribed.time_ns, 0);
    for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        map->unsubscribed.time_ns = map->lambdas[0].selection_ns = 1;
        cr_assert_eq(apply(upload(steps[i].change, steps[i].version, steps[i].more)), SLUICE_OK, "%s", last.words);
        cr_expect_eq(map->unsubscribed.time_ns, steps[i].stamps ? last.time : 1, "step %zu", i);
    }
    cr_expect_str_eq(map->unsubscribed.lambda, "thumb");
}
