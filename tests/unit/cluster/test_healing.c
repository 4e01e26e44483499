/* Dead nodes, free space and replica counts, as changes of the map. */
#include <stdarg.h>
#include <stdio.h>

#include "core/cluster/cluster.h"
#include "core/cluster/healing/target.h"
#include "protocol/large.h"
#include "tests/unit/cluster/applied.h"

#define BIT(node) (1U << (node))
#define ALL       0x3eU
#define CHUNKS    LARGE_POOL_PREFIX "20000000"

__attribute__((format(printf, 1, 2))) static enum sluice_status change(const char *format, ...)
{
    char text[4096];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    for (char *quote = text; (quote = strchr(quote, '\'')) != NULL;)
        *quote = '"';
    return apply(text);
}

static enum sluice_status start(unsigned node, unsigned level)
{
    return change("{'change':'node_register','node':%u,'incarnation':%u,'levels':[1,%u]}", node, level, level);
}

static void found(unsigned level)
{
    char *text = cluster_bootstrap((const uint8_t[16]){1}, (const uint16_t[]){1, 2, 3, 4, 5}, 5, 5, 1, 0);
    cr_assert_eq(apply(text), SLUICE_OK);
    free(text);
    for (unsigned node = 1; node <= 5; node++)
        cr_assert_eq(start(node, level), SLUICE_OK);
}

static void close_map(void)
{
    free(last.reply);
    map_destroy(map);
    map = NULL;
    last.reply = NULL;
}

static enum sluice_status observe(const char *what, unsigned nodes)
{
    return change("{'change':'nodes_observed','epoch':%u,'%s':%u}", (unsigned)map->epoch, what, nodes);
}

static const struct map_pool *pool(const char *prefix)
{
    return map_pool_find(map, prefix, strlen(prefix));
}

static uint64_t nodes_of(const char *prefix)
{
    uint64_t nodes = 0;
    for (size_t i = 0; i < pool(prefix)->shard_count; i++)
        nodes |= map_wanted(map_shard_find(map, pool(prefix)->shards[i]));
    return nodes;
}

static void put_pool(const char *prefix, unsigned replicas, unsigned shards)
{
    cr_assert_eq(change("{'change':'pool_begin','prefix':'%s','policy':{'replicas':%u,'shards':%u,'affinity':'%s'}}",
                        prefix, replicas, shards, LARGE_POOL_AFFINITY),
                 SLUICE_OK, "%s", last.words);
}

static enum sluice_status resize(const char *prefix, unsigned replicas, unsigned sound)
{
    char shards[1024] = "";
    for (size_t i = 0, size = 0; i < map->shard_count; i++)
        size += (size_t)snprintf(shards + size, sizeof(shards) - size, ",'%u':{'sound':%u}", map->shards[i].id, sound);
    return change("{'change':'pool_patch','prefix':'%s','policy':{'replicas':%u},'shards':{%s},'targets':["
                  "{'node':1,'room':9},{'node':2,'room':9},{'node':3,'room':9},{'node':4,'room':9},"
                  "{'node':5,'room':9}]}",
                  prefix, replicas, shards + 1);
}

/* A replica of 100 bytes, to a node that has room for one. */
static enum sluice_status replace(uint32_t shard, unsigned from, unsigned to)
{
    return change("{'change':'replicas_replace','targets':[{'node':%u,'room':250,'total':1000}],"
                  "'moves':[{'shard':%u,'moving':%u,'from':%u,'bytes':100}]}",
                  to, shard, (unsigned)map_shard_find(map, shard)->moving, from);
}

TestSuite(healing, .fini = close_map);

Test(healing, only_a_cluster_founded_at_its_level_heals_by_default)
{
    found(4);
    cr_assert_eq(observe("dead", BIT(1)), SLUICE_INVALID);
    for (unsigned node = 1; node <= 5; node++)
        cr_assert_eq(start(node, 5), SLUICE_OK);
    cr_assert(map->level == 5 && !map->heals_by_default);
    close_map();
    found(5);
    cr_assert(map->heals_by_default);
}

Test(healing, new_pools_avoid_dead_and_full_nodes_while_there_are_others)
{
    found(5);
    cr_assert_eq(observe("dead", BIT(1)), SLUICE_OK);
    cr_assert_eq(observe("low_space", BIT(2)), SLUICE_OK);
    cr_assert(map->group.replica_count == 3 && (map_wanted(&map->group) & BIT(1)) == 0);
    put_pool("three", 3, 8);
    put_pool("four", 4, 8);
    cr_assert_eq(nodes_of("three"), BIT(3) | BIT(4) | BIT(5));
    cr_assert_eq(nodes_of("four"), ALL & ~BIT(1));
}

Test(healing, moves_reserve_their_space_and_stop_when_the_node_returns)
{
    found(5);
    cr_assert_eq(observe("low_space", BIT(4) | BIT(5)), SLUICE_OK);
    put_pool("p", 3, 3);
    const uint32_t first = pool("p")->shards[0];
    cr_assert_eq(replace(first, 1, 4), SLUICE_CONFLICT);
    cr_assert_eq(observe("dead", BIT(1)), SLUICE_OK);
    cr_assert_eq(replace(first, 1, 4), SLUICE_OK);
    cr_assert_eq(replace(first + 1, 1, 4), SLUICE_CONFLICT);
    cr_assert_eq(replace(first, 4, 5), SLUICE_OK, "a target that has filled up can be replaced");
    cr_assert_eq(start(1, 5), SLUICE_OK);
    cr_assert_eq(map_node_find(map, 1)->absence, MAP_NODE_RETURNED);
    cr_assert_eq(replace(first + 1, 1, 4), SLUICE_CONFLICT);
    cr_assert_eq(change("{'change':'nodes_observed','epoch':%u,'dead':2}", (unsigned)map->epoch - 1), SLUICE_CONFLICT);
}

Test(healing, a_shard_with_too_many_leaving_replicas_can_only_take_one_of_them_back)
{
    char lacking[TARGET_TEXT_BYTES];
    struct target_loads loads;
    const struct targets targets = {.healthy = BIT(2), .space[2] = {.room_bytes = 9}};
    struct map_shard shard = {.replica_count = 1, .replicas = {{.node = 1}}, .leaving_count = MAP_REPLICAS_MAX};
    const struct target_request request = {.shard = &shard, .from = 1};
    found(5);
    target_loads_init(&loads, map);
    cr_assert_eq(target_choose(map, &loads, &targets, request, lacking), 0);
    cr_assert_not_null(strstr(lacking, "still leaving"), "%s", lacking);
    shard.leaving[0].node = 2;
    cr_assert_eq(target_choose(map, &loads, &targets, request, lacking), 2);
}

Test(healing, a_lower_count_keeps_the_sound_replicas_or_is_refused)
{
    found(5);
    put_pool("p", 5, 5);
    cr_assert_eq(resize("p", 1, 0), SLUICE_CONFLICT);
    cr_assert_eq(resize("p", 3, BIT(2)), SLUICE_CONFLICT);
    cr_assert_not_null(strstr(last.words, "only good copy"), "%s", last.words);
    cr_assert_eq(resize("p", 2, BIT(2) | BIT(5)), SLUICE_OK);
    cr_assert_eq(nodes_of("p"), BIT(2) | BIT(5));
    for (size_t i = 0; i < map->shard_count; i++)
        cr_assert_eq(map->shards[i].moving != 0, &map->pools[map->shards[i].pool] == pool("p"));
}

Test(healing, shared_chunks_keep_the_highest_count_of_their_pools)
{
    found(5);
    put_pool("a", 2, 1);
    put_pool("b", 2, 1);
    put_pool(CHUNKS, 2, 1);
    static const struct {
        const char *prefix;
        unsigned replicas, chunks;
    } steps[] = {{"a", 4, 4}, {"a", 5, 5}, {"a", 1, 2}, {"b", 1, 1}};
    for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
        cr_assert_eq(resize(steps[i].prefix, steps[i].replicas, ALL), SLUICE_OK, "%s", last.words);
        put_pool(CHUNKS, 2, 1);
        cr_assert_eq((unsigned)__builtin_popcountll(nodes_of(CHUNKS)), steps[i].chunks);
    }
    put_pool("c", 2, 1);
    cr_assert_eq(__builtin_popcountll(nodes_of(CHUNKS)), 2);
    cr_assert_eq(resize(CHUNKS, 1, ALL), SLUICE_FORBIDDEN);
}
