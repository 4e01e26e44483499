/* Balancing as changes of the map, and what it means for placement. */
#include <stdarg.h>
#include <stdio.h>
#include <sys/param.h>

#include "core/base/random.h"
#include "core/cluster/cluster.h"
#include "tests/unit/cluster/applied.h"
#include "tests/unit/seed.h"

__attribute__((format(printf, 1, 2))) static enum sluice_status change(const char *format, ...)
{
    char text[512];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    for (char *quote = text; (quote = strchr(quote, '\'')) != NULL;)
        *quote = '"';
    return apply(text);
}

#define REBALANCE(members, ...)                                                                                        \
    change("{'change':'rebalance','epoch':%u," members "}", (unsigned)map->epoch, __VA_ARGS__)

static void start(unsigned node, unsigned level, const char *labels)
{
    if (map_node_find(map, (uint16_t)node) == NULL)
        cr_assert_eq(change("{'change':'node_add','node':%u}", node), SLUICE_OK);
    cr_assert_eq(change("{'change':'node_register','node':%u,'incarnation':%u,'levels':[1,%u],'labels':'%s'}", node,
                        level, level, labels),
                 SLUICE_OK);
}

static void found(unsigned level)
{
    char *text = cluster_bootstrap((const uint8_t[16]){1}, (const uint16_t[]){1, 2, 3}, 3, 8, 1, 0);
    cr_assert_eq(apply(text), SLUICE_OK);
    free(text);
    for (unsigned node = 1; node <= 3; node++)
        start(node, level, "");
}

static void close_map(void)
{
    free(last.reply);
    map_destroy(map);
    map = NULL;
    last.reply = NULL;
}

static void make_shards_large(void)
{
    for (unsigned shard = 1; shard <= 8; shard++)
        cr_assert_eq(REBALANCE("'shards':[{'shard':%u,'bytes':1000000000,'busy':true}]", shard), SLUICE_OK);
}

/* Of one pool, or with SIZE_MAX of all. */
static size_t replicas_on(unsigned node, size_t pool)
{
    size_t count = 0;
    for (size_t i = 0; i < map->shard_count; i++)
        count += (pool == SIZE_MAX || map->shards[i].pool == pool) && (map_wanted(&map->shards[i]) >> node & 1) != 0;
    return count;
}

static void expect_even(size_t pool)
{
    size_t least = SIZE_MAX, most = 0;
    for (unsigned node = 1; node <= map->node_count; node++) {
        least = MIN(least, replicas_on(node, pool));
        most = MAX(most, replicas_on(node, pool));
    }
    cr_assert_leq(most, least + 1, "pool %zu", pool);
}

TestSuite(rebalance, .fini = close_map);

Test(rebalance, an_upgraded_cluster_places_by_count_until_it_opts_in)
{
    found(5);
    cr_assert_eq(change("{'change':'balancing_set','enabled':true}"), SLUICE_INVALID);
    cr_assert_eq(REBALANCE("'shards':[{'shard':%u,'bytes':1}]", 1U), SLUICE_INVALID);
    for (unsigned node = 1; node <= 3; node++)
        start(node, 6, "");
    make_shards_large();
    start(4, 6, "");
    cr_assert(!map->balancing && replicas_on(4, 0) == 6);
    cr_assert_eq(change("{'change':'balancing_set','enabled':1}"), SLUICE_INVALID);
    cr_assert_eq(change("{'change':'balancing_set','enabled':true}"), SLUICE_OK);
    cr_assert(map->balancing);
}

Test(rebalance, a_join_undoes_no_move_by_bytes_or_by_load)
{
    found(6);
    make_shards_large();
    for (unsigned shard = 1; shard <= 8; shard++)
        cr_assert_eq(REBALANCE("'leaders':[{'shard':%u,'to':2}]", shard), SLUICE_OK);
    start(4, 6, "");
    for (size_t i = 0; i < 8; i++)
        cr_assert(map->shards[i].moving == 0 && map->shards[i].replicas[0].node == 2);
}

Test(rebalance, a_move_must_be_current_and_keep_the_spread_over_zones)
{
    found(6);
    make_shards_large();
    start(1, 6, "zone=a");
    start(4, 6, "zone=a");
    const unsigned refused[][3] = {{1, 2, 4}, {1, 1, 2}, {1, 1, 5}, {1, 4, 1}, {1, 99, 4}, {1, 1, 99}, {9, 1, 4}};
    for (size_t i = 0; i < sizeof(refused) / sizeof(refused[0]); i++)
        cr_assert_eq(
            REBALANCE("'replicas':[{'shard':%u,'from':%u,'to':%u}]", refused[i][0], refused[i][1], refused[i][2]),
            SLUICE_CONFLICT);
    cr_assert_eq(change("{'change':'rebalance','epoch':1,'replicas':[{'shard':1,'from':1,'to':4}]}"), SLUICE_CONFLICT);
    cr_assert_eq(REBALANCE("'replicas':[{'shard':1,'from':1,'to':4,'bytes':%u}]", 7U), SLUICE_OK);
    cr_assert(map_wanted(&map->shards[0]) == 0x1c && map_replica_find(&map->shards[0], 4)->reserved_bytes == 7);
}

Test(rebalance, a_removed_nodes_replicas_go_to_the_disks_by_capacity)
{
    found(6);
    make_shards_large();
    start(4, 6, "");
    start(5, 6, "");
    cr_assert_eq(REBALANCE("'nodes':[{'node':4,'bytes':%u000000000},{'node':5,'bytes':%u000000000}]", 2U, 14U),
                 SLUICE_OK);
    cr_assert_eq(change("{'change':'node_remove','node':1}"), SLUICE_OK);
    cr_assert(replicas_on(4, 0) == 1 && replicas_on(5, 0) == 7);
}

Test(rebalance, small_shards_are_even_within_each_pool_and_in_total)
{
    for (unsigned run = 0; run < 10; run++) {
        struct random random;
        random_seed(&random, next_seed());
        found(6);
        for (unsigned node = 4; node <= 8; node++) {
            const unsigned shards = 1 + (unsigned)random_below(&random, 9);
            cr_assert_eq(change("{'change':'pool_begin','prefix':'p%u','policy':{'shards':%u}}", node, shards),
                         SLUICE_OK);
            expect_even(map->pool_count - 1);
            start(node, 6, "");
            for (size_t pool = 0; pool < map->pool_count; pool++)
                expect_even(pool);
            expect_even(SIZE_MAX);
        }
        close_map();
    }
}
