#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/cluster/changes.h"
#include "core/cluster/cluster.h"
#include "tests/unit/cluster/applied.h"

static void found(size_t nodes)
{
    static const uint8_t cluster[16] = {1, 2, 3};
    static const uint16_t ids[] = {1, 2, 3, 4, 5};
    char *change = cluster_bootstrap(cluster, ids, nodes, CLUSTER_ROOT_SHARDS, 1, 0), text[128];
    map = NULL;
    memset(&last, 0, sizeof(last));
    cr_assert_eq(apply(change), SLUICE_OK, "%s", last.words);
    free(change);
    for (size_t i = 1; i <= nodes; i++) {
        snprintf(text, sizeof(text),
                 "{\"change\":\"node_register\",\"node\":%zu,\"incarnation\":\"1\",\"addresses\":[\"shm:n%zu\"]}", i,
                 i);
        cr_assert_eq(apply(text), SLUICE_OK, "%s", last.words);
    }
}

static void open_three(void)
{
    found(3);
}

static void close_map(void)
{
    free(last.reply);
    if (map != NULL)
        map_destroy(map);
}

static const struct map_pool *pool(const char *prefix)
{
    return map_pool_find(map, prefix, strlen(prefix));
}

TestSuite(changes, .init = open_three, .fini = close_map);

Test(changes, a_fresh_cluster_has_a_root_pool_of_eight_shards_on_three_nodes_with_leaders_spread)
{
    cr_assert_eq(map->shard_count, CLUSTER_ROOT_SHARDS);
    size_t preferred[4] = {0};
    for (size_t i = 0; i < map->shard_count; i++) {
        cr_assert_eq(map->shards[i].replica_count, 3);
        preferred[map->shards[i].replicas[0].node]++;
    }
    for (size_t node = 1; node <= 3; node++)
        cr_assert_geq(preferred[node], 2);
}

Test(changes, bootstrap_happens_once)
{
    static const uint8_t other[16] = {9};
    static const uint16_t ids[] = {1};
    char *change = cluster_bootstrap(other, ids, 1, CLUSTER_ROOT_SHARDS, 1, 0);
    uint64_t epoch = map->epoch;
    cr_assert_eq(apply(change), SLUICE_OK);
    cr_assert_eq(map->epoch, epoch);
    cr_assert_eq(map->node_count, 3);
    free(change);
}

Test(changes, each_change_raises_the_epoch_by_one)
{
    uint64_t epoch = map->epoch;
    cr_assert_eq(apply("{\"change\":\"pool_begin\",\"prefix\":\"farm\",\"policy\":{\"shards\":2}}"), SLUICE_OK);
    cr_assert_eq(map->epoch, epoch + 1);
}

Test(changes, a_pool_is_routed_to_only_once_it_is_live_and_aborting_leaves_no_trace)
{
    cr_assert_eq(apply("{\"change\":\"pool_begin\",\"prefix\":\"farm\",\"policy\":{\"shards\":2}}"), SLUICE_OK, "%s",
                 last.words);
    cr_assert_eq(map_pool_of(map, "farm/cow", 8), pool(""));
    cr_assert_eq(apply("{\"change\":\"pool_live\",\"prefix\":\"farm\"}"), SLUICE_OK);
    cr_assert_eq(map_pool_of(map, "farm/cow", 8), pool("farm"));
    cr_assert_eq(map_pool_of(map, "farmland/x", 10), pool(""));
    cr_assert_eq(apply("{\"change\":\"pool_abort\",\"prefix\":\"farm\"}"), SLUICE_CONFLICT);
    cr_assert_eq(apply("{\"change\":\"pool_begin\",\"prefix\":\"ranch\"}"), SLUICE_OK);
    cr_assert_eq(apply("{\"change\":\"pool_abort\",\"prefix\":\"ranch\"}"), SLUICE_OK);
    cr_assert_null(pool("ranch"));
}

Test(changes, shard_numbers_are_never_reused)
{
    cr_assert_eq(apply("{\"change\":\"pool_begin\",\"prefix\":\"a\",\"policy\":{\"shards\":2}}"), SLUICE_OK);
    uint32_t first = pool("a")->shards[0];
    cr_assert_eq(apply("{\"change\":\"pool_delete\",\"prefix\":\"a\"}"), SLUICE_OK);
    cr_assert_eq(apply("{\"change\":\"pool_begin\",\"prefix\":\"a\",\"policy\":{\"shards\":2}}"), SLUICE_OK);
    cr_assert_gt(pool("a")->shards[0], first + 1);
}

Test(changes, what_a_pool_is_cannot_be_changed)
{
    cr_assert_eq(apply("{\"change\":\"pool_begin\",\"prefix\":\"a\",\"policy\":{\"kind\":\"volatile\",\"shards\":2}}"),
                 SLUICE_OK);
    cr_assert_eq(apply("{\"change\":\"pool_begin\",\"prefix\":\"a\",\"policy\":{\"kind\":\"persistent\"}}"),
                 SLUICE_CONFLICT);
    cr_assert_eq(apply("{\"change\":\"pool_begin\",\"prefix\":\"a\",\"policy\":{\"shards\":3}}"), SLUICE_CONFLICT);
    cr_assert_eq(apply("{\"change\":\"pool_begin\",\"prefix\":\"a\",\"policy\":{\"kind\":\"volatile\",\"shards\":2}}"),
                 SLUICE_OK);
}

Test(changes, a_trigger_pool_has_no_policy_for_what_is_kept)
{
    static const char begin[] = "{\"change\":\"pool_begin\",\"prefix\":\"bell\",\"policy\":{\"kind\":\"trigger\",";
    static const char *const kept[] = {"\"retention\":{\"count\":3}", "\"lateness\":\"5\"",
                                       "\"deltas\":{\"codecs\":[\"append\"]}"};
    char text[256];
    for (size_t i = 0; i < sizeof(kept) / sizeof(kept[0]); i++) {
        snprintf(text, sizeof(text), "%s%s}}", begin, kept[i]);
        cr_assert_eq(apply(text), SLUICE_INVALID, "%s", text);
    }
    snprintf(text, sizeof(text), "%s\"shards\":2,\"retention\":{},\"lateness\":\"0\"}}", begin);
    cr_assert_eq(apply(text), SLUICE_OK, "what GET answers with can be put");
    cr_assert_eq(pool("bell")->kind, MAP_POOL_TRIGGER);
    cr_assert_eq(pool("bell")->shard_count, 2);
    cr_assert_eq(apply("{\"change\":\"pool_begin\",\"prefix\":\"bell\",\"policy\":{\"lateness\":5}}"), SLUICE_INVALID);
}

Test(changes, nonsense_is_refused_with_words_and_changes_nothing)
{
    static const char *const bad[] = {"",
                                      "[]",
                                      "{}",
                                      "{\"change\":7}",
                                      "{\"change\":\"fly\"}",
                                      "{\"change\":\"pool_begin\"}",
                                      "{\"change\":\"pool_begin\",\"prefix\":\"a//b\"}",
                                      "{\"change\":\"pool_begin\",\"prefix\":\"a\",\"policy\":7}",
                                      "{\"change\":\"pool_begin\",\"prefix\":\"a\",\"policy\":{\"kind\":\"gas\"}}",
                                      "{\"change\":\"pool_begin\",\"prefix\":\"a\",\"policy\":{\"shards\":0}}",
                                      "{\"change\":\"pool_begin\",\"prefix\":\"a\",\"policy\":{\"colour\":1}}",
                                      "{\"change\":\"pool_begin\",\"prefix\":\"a\",\"policy\":{\"affinity\":\"(\"}}",
                                      "{\"change\":\"pool_begin\",\"prefix\":\"_sluice/x\"}",
                                      "{\"change\":\"pool_delete\",\"prefix\":\"\"}",
                                      "{\"change\":\"pool_live\",\"prefix\":\"none\"}",
                                      "{\"change\":\"node_register\",\"node\":9,\"incarnation\":\"1\"}",
                                      "{\"change\":\"node_register\",\"node\":1,\"incarnation\":\"x\"}",
                                      "{\"change\":\"lambda_put\",\"name\":\"../x\",\"version\":1}",
                                      "{\"change\":\"lambda_put\",\"name\":\"x\",\"version\":1,\"sha256\":\"short\"}",
                                      "{\"change\":\"lambda_delete\",\"name\":\"none\"}",
                                      "{\"change\":\"shard_admit\",\"shard\":1,\"node\":1,\"incarnation\":\"55\"}"};
    uint64_t epoch = map->epoch;
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        cr_assert_neq(apply(bad[i]), SLUICE_OK, "%s", bad[i]);
        cr_assert_gt(strlen(last.words), 5, "%s", bad[i]);
        cr_assert_eq(map->epoch, epoch);
    }
}

static const char *const lambda = "{\"change\":\"lambda_put\",\"name\":\"thumb\",\"version\":%d,\"sha256\":"
                                  "\"0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef\","
                                  "\"config\":{},\"placement\":\"leader\",\"isolation\":\"inprocess\",\"size\":5,"
                                  "\"watches\":[{\"kind\":2,\"pattern\":\"farm/\"}]}";

Test(changes, a_lambda_is_put_upgraded_disabled_and_deleted)
{
    char text[512];
    snprintf(text, sizeof(text), lambda, 1);
    cr_assert_eq(apply(text), SLUICE_OK, "%s", last.words);
    cr_assert_eq(map_lambda_find(map, "thumb")->registered_ns, 77);
    cr_assert_eq(apply(text), SLUICE_CONFLICT, "the same version again");
    snprintf(text, sizeof(text), lambda, 2);
    cr_assert_eq(apply(text), SLUICE_OK, "%s", last.words);
    cr_assert_eq(map->lambda_count, 1);
    cr_assert_eq(map_lambda_find(map, "thumb")->version, 2);
    const char *before = map_lambda_find(map, "thumb")->before;
    cr_assert(strncmp(before, "{\"version\":1,", 13) == 0 || strncmp(before, "{\"version\": 1,", 14) == 0, "%s",
              before);
    cr_assert_eq(apply("{\"change\":\"lambda_enable\",\"name\":\"thumb\",\"enabled\":false}"), SLUICE_OK);
    cr_assert_not(map_lambda_find(map, "thumb")->enabled);
    cr_assert_eq(apply("{\"change\":\"lambda_delete\",\"name\":\"thumb\"}"), SLUICE_OK);
    cr_assert_eq(map->lambda_count, 0);
}

Test(changes, a_lambda_runs_where_this_release_can_run_it)
{
    static const struct {
        const char *isolation;
        enum sluice_status status;
    } cases[] = {{"process", SLUICE_OK}, {"inprocess", SLUICE_OK}, {"elsewhere", SLUICE_UNPROCESSABLE}};
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        char text[512];
        snprintf(text, sizeof(text),
                 "{\"change\":\"lambda_put\",\"name\":\"thumb\",\"version\":%zu,\"sha256\":"
                 "\"0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef\",\"isolation\":\"%s\"}",
                 i + 1, cases[i].isolation);
        cr_expect_eq(apply(text), cases[i].status, "%s: %s", cases[i].isolation, last.words);
    }
    cr_assert_str_eq(map_lambda_find(map, "thumb")->isolation, "inprocess");
}

Test(changes, a_lambda_leaves_the_leader_once_every_node_knows_how)
{
    static const struct {
        uint32_t level;
        const char *placement;
        enum sluice_status status;
        uint64_t registered;
    } cases[] = {
        {MAP_LEVEL_PLACEMENT, "leader", SLUICE_OK, 77},
        {MAP_LEVEL_PLACEMENT - 1, "all", SLUICE_UNPROCESSABLE, 77},
        {MAP_LEVEL_PLACEMENT, "moon", SLUICE_UNPROCESSABLE, 77},
        {MAP_LEVEL_PLACEMENT, "leader", SLUICE_OK, 5},
        {MAP_LEVEL_PLACEMENT - 1, "spread", SLUICE_UNPROCESSABLE, 5},
        {MAP_LEVEL_PLACEMENT, "spread", SLUICE_OK, 5}, /* it goes on where the leader was */
        {MAP_LEVEL_PLACEMENT, "all", SLUICE_OK, 77},   /* the cursors in the shards are not its */
        {MAP_LEVEL_PLACEMENT, "all", SLUICE_OK, 5},
        {MAP_LEVEL_PLACEMENT, "leader", SLUICE_OK, 77},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        char text[512];
        struct map_lambda *before = map_lambda_find(map, "thumb");
        if (before != NULL)
            before->registered_ns = cases[i].registered == 77 && cases[i].status == SLUICE_OK ? 5 : cases[i].registered;
        map->level = cases[i].level;
        snprintf(text, sizeof(text),
                 "{\"change\":\"lambda_put\",\"name\":\"thumb\",\"version\":%zu,\"sha256\":"
                 "\"0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef\",\"placement\":\"%s\"}",
                 i + 1, cases[i].placement);
        cr_expect_eq(apply(text), cases[i].status, "%zu: %s", i, last.words);
        cr_expect_eq(map_lambda_find(map, "thumb")->registered_ns, cases[i].registered, "%zu", i);
    }
}

/* Below that level the entry makes the map that older releases make of it. */
Test(changes, a_lambda_has_another_order_of_events_once_every_node_knows_it)
{
    static const struct {
        uint32_t level;
        const char *order;
        enum sluice_status status;
        const char *kept;
    } cases[] = {
        {MAP_LEVEL_ORDER - 1, "shard", SLUICE_OK, "key"}, {MAP_LEVEL_ORDER - 1, "moon", SLUICE_OK, "key"},
        {MAP_LEVEL_ORDER, "shard", SLUICE_OK, "shard"},   {MAP_LEVEL_ORDER, "moon", SLUICE_UNPROCESSABLE, "shard"},
        {MAP_LEVEL_ORDER, "free", SLUICE_OK, "free"},     {MAP_LEVEL_ORDER, "key", SLUICE_OK, "key"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        char text[512];
        map->level = cases[i].level;
        snprintf(text, sizeof(text),
                 "{\"change\":\"lambda_put\",\"name\":\"thumb\",\"version\":%zu,\"sha256\":"
                 "\"0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef\",\"order\":\"%s\"}",
                 i + 1, cases[i].order);
        cr_expect_eq(apply(text), cases[i].status, "%zu: %s", i, last.words);
        cr_expect_str_eq(map_lambda_order(map_lambda_find(map, "thumb")), cases[i].kept, "%zu", i);
    }
    cr_expect_not_null(strstr(map_lambda_find(map, "thumb")->before, "\"order\":\"free\""), "it can be gone back to");
}

#define DIGIT(digit) digit digit digit digit digit digit digit digit
#define SHA256(digit)                                                                                                  \
    DIGIT(digit) DIGIT(digit) DIGIT(digit) DIGIT(digit) DIGIT(digit) DIGIT(digit) DIGIT(digit) DIGIT(digit)
#define STAGE(vertex, version, digit)                                                                                  \
    "{\"name\":\"dairy." vertex "\",\"image\":\"thumb\",\"version\":" version                                          \
    ",\"sha256\":\"" SHA256(digit) "\",\"config\":\"{}\",\"size\":5,\"watches\":[{\"kind\":2,\"pattern\":\"" vertex    \
                                   "/\"}]}"
#define STAYS(vertex, version) "{\"name\":\"dairy." vertex "\",\"image\":\"thumb\",\"version\":" version "}"
#define VERTEX(name)           "{\\\"name\\\":\\\"" name "\\\",\\\"prefix\\\":\\\"" name "/\\\",\\\"lambda\\\":\\\"thumb\\\"}"
#define GRAPH(vertices, stages)                                                                                        \
    "{\"change\":\"graph_put\",\"name\":\"dairy\",\"document\":\"{\\\"vertices\\\":[" vertices                         \
    "]}\",\"stages\":[" stages "]}"

static void put_thumb(int version)
{
    char text[512];
    snprintf(text, sizeof(text), lambda, version);
    cr_assert_eq(apply(text), SLUICE_OK, "%s", last.words);
}

Test(changes, a_graph_comes_with_all_its_stages_or_not_at_all)
{
    uint64_t epoch = map->epoch;
    static const char *const both = GRAPH(VERTEX("a") "," VERTEX("b"), STAGE("a", "1", "a") "," STAGE("b", "1", "b"));
    cr_assert_eq(apply(both), SLUICE_CONFLICT, "there is no thumb yet");
    put_thumb(1);
    cr_assert_eq(apply(GRAPH(VERTEX("a") "," VERTEX("b"), STAGE("a", "1", "a"))), SLUICE_INVALID, "b is missing");
    cr_assert_eq(apply(GRAPH(VERTEX("a") "," VERTEX("a"), STAGE("a", "1", "a"))), SLUICE_INVALID);
    cr_assert(strstr(last.words, "vertices[1].name") != NULL, "%s", last.words);
    cr_assert(map->epoch == epoch + 1 && map->graph_count == 0 && map->lambda_count == 1, "nothing was changed");
    cr_assert_eq(apply(both), SLUICE_OK, "%s", last.words);
    cr_assert_eq(map->epoch, epoch + 2, "all of it is one change");
    cr_assert_eq(map->lambda_count, 3);
    cr_assert_str_eq(map_lambda_find(map, "dairy.b")->image, "thumb");
    cr_assert_eq(map_lambda_find(map, "dairy.b")->registered_ns, 77);
    cr_assert_not_null(map_graph_find(map, "dairy"));
    cr_assert_eq(apply(both), SLUICE_OK, "its answer was lost, and it comes again: %s", last.words);
    cr_assert(map->lambda_count == 3 && map->graph_count == 1);
}

Test(changes, replacing_a_graph_changes_what_differs_and_deleting_it_leaves_nothing)
{
    put_thumb(1);
    cr_assert_eq(apply(GRAPH(VERTEX("a") "," VERTEX("b"), STAGE("a", "1", "a") "," STAGE("b", "1", "b"))), SLUICE_OK);
    cr_assert_eq(apply("{\"change\":\"lambda_enable\",\"name\":\"dairy.a\",\"enabled\":false}"), SLUICE_OK);
    cr_assert_eq(apply(GRAPH(VERTEX("a") "," VERTEX("c"), STAYS("a", "2") "," STAGE("c", "1", "c"))), SLUICE_CONFLICT,
                 "somebody else changed a");
    cr_assert_not_null(map_lambda_find(map, "dairy.b"));
    cr_assert_eq(apply(GRAPH(VERTEX("a") "," VERTEX("c"), STAYS("a", "1") "," STAGE("c", "1", "c"))), SLUICE_OK, "%s",
                 last.words);
    cr_assert_not(map_lambda_find(map, "dairy.a")->enabled, "it is as it was");
    cr_assert_null(map_lambda_find(map, "dairy.b"));
    cr_assert_not_null(map_lambda_find(map, "dairy.c"));
    cr_assert_eq(apply("{\"change\":\"graph_delete\",\"name\":\"other\"}"), SLUICE_NOT_FOUND);
    cr_assert_eq(apply("{\"change\":\"graph_delete\",\"name\":\"dairy\"}"), SLUICE_OK);
    cr_assert(map->graph_count == 0 && map->lambda_count == 1, "the lambda that it was made of stays");
}

Test(changes, a_lambda_that_a_graph_runs_goes_by_force_alone_and_with_its_stages)
{
    static const char *const forced = "{\"change\":\"lambda_delete\",\"name\":\"thumb\",\"force\":true}";
    static const char *const graph = GRAPH(VERTEX("a") "," VERTEX("b"), STAGE("a", "1", "a") "," STAGE("b", "1", "b"));
    char text[512];
    put_thumb(1);
    snprintf(text, sizeof(text),
             "{\"change\":\"lambda_put\",\"name\":\"other\",\"version\":1,\"sha256\":\"%s\",\"watches\":[]}",
             SHA256("b"));
    cr_assert_eq(apply(text), SLUICE_OK);
    cr_assert_eq(apply(graph), SLUICE_OK, "%s", last.words);
    map->level = MAP_LEVEL_FORCE - 1;
    uint64_t epoch = map->epoch;
    cr_assert_eq(apply(forced), SLUICE_CONFLICT, "an older release would leave the map as it is");
    cr_assert_eq(map->epoch, epoch);
    map->level = MAP_LEVEL_FORCE;
    cr_assert_eq(apply("{\"change\":\"lambda_delete\",\"name\":\"dairy.a\",\"force\":true}"), SLUICE_CONFLICT,
                 "a stage goes with its lambda or its graph");
    cr_assert_eq(apply("{\"change\":\"lambda_delete\",\"name\":\"thumb\",\"force\":false}"), SLUICE_CONFLICT);
    cr_assert_eq(apply(forced), SLUICE_OK, "%s", last.words);
    cr_assert(map->lambda_count == 1 && map_lambda_find(map, "other") != NULL, "what has nothing to do with it stays");
    cr_assert_not_null(map_graph_find(map, "dairy"), "it can be applied again");
    cr_assert_eq(apply(graph), SLUICE_CONFLICT, "not without a lambda");
    put_thumb(2);
    cr_assert_eq(apply(graph), SLUICE_OK, "%s", last.words);
    cr_assert_eq(map->lambda_count, 4);
    cr_assert_eq(apply("{\"change\":\"graph_delete\",\"name\":\"dairy\"}"), SLUICE_OK);
    map->level = MAP_LEVEL_FORCE - 1;
    cr_assert_eq(apply(forced), SLUICE_OK, "in use nowhere, it needs no force in any release");
}

Test(changes, what_a_graph_runs_is_changed_there_alone)
{
    char text[512];
    put_thumb(1);
    cr_assert_eq(apply(GRAPH(VERTEX("a"), STAGE("a", "1", "a"))), SLUICE_OK);
    cr_assert_eq(apply("{\"change\":\"lambda_delete\",\"name\":\"thumb\"}"), SLUICE_CONFLICT);
    cr_assert(strstr(last.words, "dairy.a") != NULL, "%s", last.words);
    cr_assert_eq(apply("{\"change\":\"lambda_delete\",\"name\":\"dairy.a\"}"), SLUICE_CONFLICT);
    snprintf(text, sizeof(text),
             "{\"change\":\"lambda_put\",\"name\":\"dairy.a\",\"version\":7,\"sha256\":\"%s\",\"watches\":[]}",
             SHA256("a"));
    cr_assert_eq(apply(text), SLUICE_CONFLICT);
    /* A lambda that is called so already is no stage. */
    snprintf(text, sizeof(text),
             "{\"change\":\"lambda_put\",\"name\":\"dairy.b\",\"version\":1,\"sha256\":\"%s\",\"watches\":[]}",
             SHA256("b"));
    cr_assert_eq(apply(text), SLUICE_OK);
    cr_assert_eq(apply(GRAPH(VERTEX("a") "," VERTEX("b"), STAYS("a", "1") "," STAGE("b", "2", "b"))), SLUICE_CONFLICT);
    cr_assert_eq(apply("{\"change\":\"graph_delete\",\"name\":\"dairy\"}"), SLUICE_OK);
    cr_assert_not_null(map_lambda_find(map, "dairy.b"));
}

Test(changes, a_lambda_that_is_kept_for_graphs_is_not_put_to_work)
{
    char text[512];
    snprintf(text, sizeof(text),
             "{\"change\":\"lambda_put\",\"name\":\"kept\",\"version\":1,\"sha256\":\"%s\",\"enabled\":false,"
             "\"watches\":[]}",
             SHA256("a"));
    cr_assert_eq(apply(text), SLUICE_OK, "%s", last.words);
    cr_assert_not(map_lambda_find(map, "kept")->enabled);
    cr_assert_eq(apply("{\"change\":\"lambda_enable\",\"name\":\"kept\",\"enabled\":true}"), SLUICE_CONFLICT);
    cr_assert(strstr(last.words, "configuration") != NULL, "%s", last.words);
}

static void restart(unsigned node, unsigned incarnation)
{
    char text[128];
    snprintf(text, sizeof(text), "{\"change\":\"node_register\",\"node\":%u,\"incarnation\":\"%u\",\"addresses\":[]}",
             node, incarnation);
    cr_assert_eq(apply(text), SLUICE_OK, "%s", last.words);
}

Test(changes, a_volatile_shard_keeps_its_epoch_while_a_quorum_remembers_and_begins_the_next_without)
{
    cr_assert_eq(
        apply("{\"change\":\"pool_begin\",\"prefix\":\"fast\",\"policy\":{\"kind\":\"volatile\",\"shards\":1}}"),
        SLUICE_OK);
    uint32_t shard = pool("fast")->shards[0];
    char admit[128];
    restart(1, 2);
    cr_assert_eq(map_shard_find(map, shard)->epoch, 1);
    snprintf(admit, sizeof(admit), "{\"change\":\"shard_admit\",\"shard\":%u,\"node\":1,\"incarnation\":\"2\"}", shard);
    cr_assert_eq(apply(admit), SLUICE_OK, "%s", last.words);
    restart(2, 2);
    cr_assert_eq(map_shard_find(map, shard)->epoch, 1, "nodes 1 and 3 remember");
    restart(3, 2);
    cr_assert_eq(map_shard_find(map, shard)->epoch, 2, "only node 1 remembers");
    for (size_t i = 0; i < 3; i++)
        cr_assert_eq(map_shard_find(map, shard)->replicas[i].incarnation, 2);
}

Test(changes, a_persistent_shard_knows_no_epochs)
{
    for (unsigned node = 1; node <= 3; node++)
        restart(node, 2);
    cr_assert_eq(map->shards[0].epoch, 1);
}

/* --- Keys --- */

#define KEY   "MCowBQYDK2VwAyEAhLGKpBb45xtcW7/rnk1u6ULxJAizcMU5b7zlJ5uq3HA="
#define OTHER "MCowBQYDK2VwAyEA/G3HkZTy4mXL7Sg2/t+j8mzUgbBjtn20z/VVoBq+BwU="
/* Of "thumb" with the digest that it has here, by each of them. */
#define BY_KEY         "R7jsmKuN3NWqU4VPMQyTV445B0efODZGo7khq5aOzkOPGEnOzX2oxhL3WUWjxBTbGsacxVFZN0J/hft68QnQCQ=="
#define BY_OTHER       "Os8YKz37Xbrnhgu4c+TkJtKFM0jC/fFS8Q+MLw3oGjJA0dxv/2yC0tJKFuVukJKJDMZc1flD+r7yPImrfBf9Aw=="
#define ADD(name, key) "{\"change\":\"lambda_key_put\",\"name\":\"" name "\",\"public_key\":\"" key "\"}"
#define REMOVE(name)   "{\"change\":\"lambda_key_delete\",\"name\":\"" name "\"}"

static enum sluice_status put_signed(int version, const char *signature)
{
    char text[768], plain[512];
    snprintf(plain, sizeof(plain), lambda, version);
    snprintf(text, sizeof(text), "{\"signature\":\"%s\",%s", signature, plain + 1);
    return apply(text);
}

Test(changes, while_there_is_a_key_a_lambda_is_signed_or_refused)
{
    char text[512];
    snprintf(text, sizeof(text), lambda, 1);
    cr_assert_eq(apply(ADD("release", KEY)), SLUICE_OK, "%s", last.words);
    cr_assert_eq(apply(text), SLUICE_UNPROCESSABLE);
    cr_assert(strstr(last.words, "not signed") != NULL, "%s", last.words);
    cr_assert_eq(put_signed(1, BY_OTHER), SLUICE_UNPROCESSABLE);
    cr_assert_eq(put_signed(1, "short"), SLUICE_INVALID);
    cr_assert_eq(map->lambda_count, 0);
    cr_assert_eq(put_signed(1, BY_KEY), SLUICE_OK, "%s", last.words);
    cr_assert_str_eq(map_lambda_find(map, "thumb")->signed_by, "release");
    cr_assert_eq(put_signed(2, BY_KEY), SLUICE_OK, "%s", last.words);
    cr_assert(strstr(map_lambda_find(map, "thumb")->before, BY_KEY) != NULL, "to go back needs it");
}

Test(changes, a_stage_is_signed_as_the_lambda_that_it_was_made_of)
{
    static const char stage[] = "{\"name\":\"dairy.a\",\"image\":\"thumb\",\"version\":1,\"sha256\":"
                                "\"0123456789abcdef0123456789abcdef0123456789abcdef0123456789abcdef\","
                                "\"config\":\"{}\",\"size\":5,\"watches\":[{\"kind\":2,\"pattern\":\"a/\"}]%s}";
    char text[1024], whole[2048];
    cr_assert_eq(apply(ADD("release", KEY)), SLUICE_OK, "%s", last.words);
    cr_assert_eq(put_signed(1, BY_KEY), SLUICE_OK, "%s", last.words);
    snprintf(text, sizeof(text), stage, "");
    snprintf(whole, sizeof(whole), GRAPH(VERTEX("a"), "%s"), text);
    cr_assert_eq(apply(whole), SLUICE_UNPROCESSABLE);
    snprintf(text, sizeof(text), stage, ",\"signature\":\"" BY_KEY "\"");
    snprintf(whole, sizeof(whole), GRAPH(VERTEX("a"), "%s"), text);
    cr_assert_eq(apply(whole), SLUICE_OK, "%s", last.words);
    cr_assert_str_eq(map_lambda_find(map, "dairy.a")->signed_by, "release");
}

Test(changes, the_first_key_comes_when_all_that_is_there_is_signed_with_it)
{
    put_thumb(1);
    cr_assert_eq(apply(ADD("release", KEY)), SLUICE_CONFLICT);
    cr_assert(strstr(last.words, "thumb is not signed") != NULL, "%s", last.words);
    cr_assert_eq(map->key_count, 0);
    cr_assert_eq(put_signed(2, BY_KEY), SLUICE_OK, "a signature is kept before there are keys: %s", last.words);
    cr_assert_null(map_lambda_find(map, "thumb")->signed_by);
    cr_assert_eq(apply(ADD("other", OTHER)), SLUICE_CONFLICT);
    cr_assert_eq(apply(ADD("release", KEY)), SLUICE_OK, "%s", last.words);
    cr_assert_str_eq(map_lambda_find(map, "thumb")->signed_by, "release");
}

Test(changes, a_key_goes_when_nothing_needs_it)
{
    cr_assert_eq(apply(REMOVE("release")), SLUICE_NOT_FOUND);
    cr_assert_eq(apply(ADD("release", KEY)), SLUICE_OK);
    cr_assert_eq(apply(ADD("release", KEY)), SLUICE_OK, "its answer was lost, and it comes again");
    cr_assert_eq(apply(ADD("release", OTHER)), SLUICE_CONFLICT);
    cr_assert_eq(apply(ADD("again", KEY)), SLUICE_CONFLICT);
    cr_assert_eq(apply(ADD("../x", OTHER)), SLUICE_INVALID);
    cr_assert_eq(apply(ADD("x", "none")), SLUICE_INVALID);
    cr_assert_eq(apply(ADD("other", OTHER)), SLUICE_OK, "%s", last.words);
    cr_assert_eq(put_signed(1, BY_KEY), SLUICE_OK);
    cr_assert_eq(apply(REMOVE("release")), SLUICE_CONFLICT);
    cr_assert(strstr(last.words, "thumb is signed with this key") != NULL, "%s", last.words);
    cr_assert_eq(put_signed(2, BY_OTHER), SLUICE_OK);
    cr_assert_eq(apply(REMOVE("release")), SLUICE_OK, "%s", last.words);
    cr_assert_eq(put_signed(3, BY_KEY), SLUICE_UNPROCESSABLE, "it signs no more");
    cr_assert_eq(apply(REMOVE("other")), SLUICE_OK, "the last one: nobody asks any more");
    cr_assert_null(map_lambda_find(map, "thumb")->signed_by);
    put_thumb(3);
}
