/* The changes that take the map through the restore of an image. */
#include <stdarg.h>
#include <stdio.h>

#include "core/cluster/cluster.h"
#include "tests/unit/cluster/applied.h"

#define FULL  "\"00000000000000000000000000000001\""
#define LATER "\"00000000000000000000000000000002\""

static char *original; /* the image's map */
static uint64_t original_epoch;

[[gnu::format(printf, 1, 2)]] static enum sluice_status change(const char *format, ...)
{
    char *text = nullptr;
    va_list arguments;
    va_start(arguments);
    cr_assert_gt(vasprintf(&text, format, arguments), 0);
    va_end(arguments);
    const enum sluice_status outcome = apply(text);
    free(text);
    return outcome;
}

#define OK(call) cr_assert_eq(call, SLUICE_OK, "%s", last.words)
/* A step of the running restore; `members` is empty or begins with a comma. */
#define STEP(name, members, ...)                                                                                       \
    change("{\"change\":\"image_" name "\",\"since\":\"%lu\"" members "}", map->image.since __VA_OPT__(, ) __VA_ARGS__)

static void start_node(unsigned node, unsigned incarnation)
{
    OK(change("{\"change\":\"node_register\",\"node\":%u,\"incarnation\":\"%u\",\"addresses\":[\"shm:n\"],"
              "\"levels\":[1,%u]}",
              node, incarnation, MAP_LEVEL));
}

static void found(uint8_t cluster, unsigned nodes)
{
    char *text = cluster_bootstrap((const uint8_t[16]){cluster}, (const uint16_t[]){1, 2, 3}, nodes,
                                   CLUSTER_ROOT_SHARDS, MAP_LEVEL, cluster);
    map_destroy(map);
    map = nullptr;
    OK(apply(text));
    free(text);
    for (unsigned node = 1; node <= nodes; node++)
        start_node(node, 1);
}

static void put_pool(const char *prefix, unsigned shards)
{
    OK(change("{\"change\":\"pool_begin\",\"prefix\":\"%s\",\"policy\":{\"shards\":%u}}", prefix, shards));
    OK(change("{\"change\":\"pool_live\",\"prefix\":\"%s\"}", prefix));
}

/* The original has one node and a pool. The store has three nodes, and an earlier epoch. */
static void set_up(void)
{
    found(1, 1);
    put_pool("cam", 2);
    for (unsigned incarnation = 2; incarnation < 20; incarnation++)
        start_node(1, incarnation);
    original = map_format(map);
    original_epoch = map->epoch;
    found(2, 3);
}

static void tear_down(void)
{
    map_destroy(map);
    map = nullptr;
    free(original);
    free(last.reply);
    last.reply = nullptr;
}

TestSuite(image_changes, .init = set_up, .fini = tear_down);

static enum sluice_status close_store(void)
{
    return STEP("close", ",\"first\":" FULL ",\"map\":%s", original);
}

static void discard(void)
{
    OK(STEP("discard", ",\"first\":" FULL ",\"map\":%s", original));
}

static void load_full_image(void)
{
    OK(STEP("begin", ",\"id\":" FULL));
    OK(STEP("map", ",\"at_ns\":\"50\",\"spans\":[[\"10\",\"50\"]],\"map\":%s", original));
    OK(STEP("end", ",\"at_ns\":\"50\""));
}

static void settle(void)
{
    for (size_t i = 0; i < map->shard_count; i++)
        OK(change("{\"change\":\"shards_settled\",\"shards\":[{\"shard\":%u,\"epoch\":%lu,\"moving\":\"%lu\","
                  "\"members\":\"%lu\"}]}",
                  map->shards[i].id, map->shards[i].epoch, map->shards[i].moving, map_wanted(&map->shards[i])));
}

Test(image_changes, a_restored_map_has_the_images_pools_on_the_stores_own_nodes)
{
    const uint64_t history = map->history.id;
    OK(close_store());
    discard();
    load_full_image();
    OK(STEP("found", ""));
    cr_assert_eq(STEP("open", ""), SLUICE_CONFLICT, "the replicas are not filled yet");
    settle();
    OK(STEP("open", ",\"paused\":true"));
    cr_assert(map->image.phase == MAP_IMAGE_PAUSED && map->image.resumed_ns == 0);
    OK(STEP("open", ""));
    cr_assert(map->image.phase == MAP_IMAGE_NONE && map->image.at_ns == 50 && map->image.resumed_ns == last.time);
    cr_assert(map->cluster[0] == 2 && map->node_count == 3 && map->history.id != history);
    cr_assert_gt(map->image.since, original_epoch);
    cr_assert_eq(map_pool_find(map, "cam", 3)->shard_count, 2);
    for (const struct map_shard *shard = map->shards; shard < map->shards + map->shard_count; shard++)
        cr_assert(shard->replica_count == 3 && __builtin_popcountll(shard->founders) == 1);
}

Test(image_changes, a_store_with_a_pool_that_the_image_lacks_or_has_otherwise_stays_open)
{
    put_pool("cam", 3);
    cr_assert_eq(close_store(), SLUICE_UNPROCESSABLE);
    OK(apply("{\"change\":\"pool_delete\",\"prefix\":\"cam\"}"));
    put_pool("logs", 2);
    cr_assert_eq(close_store(), SLUICE_UNPROCESSABLE);
    cr_assert_not_null(strstr(last.words, "logs"));
    cr_assert_eq(map->image.phase, MAP_IMAGE_NONE);
}

Test(image_changes, a_closed_store_refuses_other_changes_until_it_reopens)
{
    OK(close_store());
    cr_assert_eq(apply("{\"change\":\"pool_begin\",\"prefix\":\"logs\",\"policy\":{}}"), SLUICE_CONFLICT);
    OK(STEP("reopen", ""));
    put_pool("logs", 1);
}

Test(image_changes, a_change_that_is_logged_late_discards_nothing)
{
    OK(close_store());
    const uint64_t since = map->image.since;
    discard();
    load_full_image();
    cr_assert_eq(
        change("{\"change\":\"image_discard\",\"since\":\"%lu\",\"first\":" FULL ",\"map\":%s}", since, original),
        SLUICE_CONFLICT);
    OK(STEP("found", ""));
}

Test(image_changes, shards_are_founded_only_after_a_chain_without_gaps)
{
    OK(close_store());
    discard();
    cr_assert_eq(STEP("begin", ",\"id\":" LATER ",\"previous\":" FULL), SLUICE_CONFLICT);
    cr_assert_eq(STEP("found", ""), SLUICE_CONFLICT);
    load_full_image();
    OK(STEP("begin", ",\"id\":" LATER ",\"previous\":" FULL));
    cr_assert_eq(STEP("end", ",\"at_ns\":\"60\""), SLUICE_CONFLICT, "its map is missing");
    cr_assert_eq(STEP("found", ""), SLUICE_CONFLICT);
}

Test(image_changes, a_restart_interrupts_the_restore_until_it_begins_again)
{
    OK(close_store());
    discard();
    load_full_image();
    start_node(2, 2);
    cr_assert_eq(STEP("found", ""), SLUICE_CONFLICT);
    discard();
    load_full_image();
    OK(STEP("found", ""));
}

/* Makes this change to a copy of the original. */
static void change_original(const char *json)
{
    char error[256];
    struct map *store = map;
    cr_assert_eq(map_parse(original, strlen(original), &map, error), SLUICE_OK);
    OK(apply(json));
    free(original);
    original = map_format(map);
    map_destroy(map);
    map = store;
}

Test(image_changes, only_the_options_that_the_store_has_set_must_be_the_images)
{
    change_original(
        "{\"change\":\"pool_patch\",\"prefix\":\"\",\"policy\":{\"lateness\":9,\"retention\":{\"count\":3}}}");
    OK(close_store());
    OK(STEP("reopen", ""));
    OK(apply("{\"change\":\"pool_patch\",\"prefix\":\"\",\"policy\":{\"retention\":{\"count\":4}}}"));
    cr_assert_eq(close_store(), SLUICE_UNPROCESSABLE);
}

Test(image_changes, a_pool_gets_the_replica_count_of_the_chains_last_map)
{
    OK(close_store());
    discard();
    load_full_image();
    char *count = strstr(strstr(original, "\"prefix\":\"cam\""), "\"replicas\":3");
    count[strlen("\"replicas\":")] = '1';
    load_full_image();
    OK(STEP("found", ""));
    const struct map_shard *shard = map_shard_find(map, map_pool_find(map, "cam", 3)->shards[0]);
    cr_assert_eq(shard->replica_count, 1);
    cr_assert_not_null(map_replica_find(shard, (uint16_t)__builtin_ctzll(shard->founders)));
}

Test(image_changes, a_volatile_shard_keeps_its_epoch_when_its_founder_restarts)
{
    change_original("{\"change\":\"pool_begin\",\"prefix\":\"live\",\"policy\":{\"kind\":\"volatile\",\"shards\":1}}");
    OK(close_store());
    discard();
    load_full_image();
    OK(STEP("found", ""));
    start_node((unsigned)__builtin_ctzll(map->shards[map->shard_count - 1].founders), 2);
    cr_assert(map->image.interrupted);
    cr_assert_eq(map->shards[map->shard_count - 1].epoch, 1);
}
