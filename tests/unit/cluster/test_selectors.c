/* Labels, roles and the selectors of pools, as changes of the map. */
#include <criterion/criterion.h>
#include <stdarg.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/random.h"
#include "core/cluster/changes.h"
#include "core/cluster/cluster.h"
#include "tests/unit/seed.h"

#define NODES(a, b, c) ((UINT64_C(1) << (a) | UINT64_C(1) << (b) | UINT64_C(1) << (c)) & ~UINT64_C(1))

static struct map *map;
static struct change last;
static unsigned starts, level = 4;

__attribute__((format(printf, 1, 2))) static enum sluice_status change(const char *format, ...)
{
    char text[4096];
    va_list arguments;
    va_start(arguments, format);
    (void)vsnprintf(text, sizeof(text), format, arguments);
    va_end(arguments);
    free(last.reply);
    last = (struct change){.map = map, .time = 77};
    cr_assert_eq(change_apply(&last, text, strlen(text)), SLUICE_OK);
    if (last.text != NULL) {
        map_destroy(map);
        map = last.result;
        free(last.text);
    }
    return last.outcome;
}

static enum sluice_status start(unsigned node, const char *role, const char *labels)
{
    return change("{\"change\":\"node_register\",\"node\":%u,\"incarnation\":\"%u\",\"addresses\":[\"shm:n\"],"
                  "\"levels\":[1,%u],\"role\":\"%s\",\"labels\":\"%s\"}",
                  node, ++starts, level, role, labels);
}

static void join(unsigned node, const char *role, const char *labels)
{
    cr_assert_eq(change("{\"change\":\"node_add\",\"node\":%u}", node), SLUICE_OK, "%s", last.words);
    cr_assert_eq(start(node, role, labels), SLUICE_OK, "%s", last.words);
}

/* Nodes 1 and 2 have disk=ssd. A node repeats its labels once the cluster has reached their level. */
static void found(void)
{
    char *text = cluster_bootstrap((const uint8_t[16]){1}, (const uint16_t[]){1, 2, 3}, 3, CLUSTER_ROOT_SHARDS, 1, 0);
    map = NULL;
    memset(&last, 0, sizeof(last));
    cr_assert_eq(change("%s", text), SLUICE_OK);
    free(text);
    for (unsigned i = 0; i < 6; i++)
        cr_assert_eq(start(1 + i % 3, "storage", i % 3 < 2 ? "disk=ssd" : "disk=hdd"), SLUICE_OK);
}

static void close_map(void)
{
    free(last.reply);
    map_destroy(map);
}

static enum sluice_status put_pool(const char *selector, unsigned replicas)
{
    return change("{\"change\":\"pool_begin\",\"prefix\":\"p\",\"policy\":{\"selector\":\"%s\",\"replicas\":%u}}",
                  selector, replicas);
}

static enum sluice_status take_out(unsigned node, bool force)
{
    return change("{\"change\":\"node_remove\",\"node\":%u,\"force\":%s}", node, force ? "true" : "false");
}

/* The nodes that the pool is wanted on. Each of its shards must have so many replicas. */
static uint64_t nodes_of(const char *prefix, size_t replicas)
{
    const struct map_pool *pool = map_pool_find(map, prefix, strlen(prefix));
    uint64_t mask = 0;
    for (size_t i = 0; i < pool->shard_count; i++) {
        cr_assert_eq(map_shard_find(map, pool->shards[i])->replica_count, replicas);
        mask |= map_wanted(map_shard_find(map, pool->shards[i]));
    }
    return mask;
}

TestSuite(selectors, .init = found, .fini = close_map);

Test(selectors, a_pool_is_placed_on_matching_nodes_or_refused)
{
    cr_assert_eq(put_pool("disk=ssd", 3), SLUICE_CONFLICT);
    cr_assert_not_null(strstr(last.words, "3 replicas, but 2 storage nodes match"), "%s", last.words);
    cr_assert_eq(put_pool("disk=", 1), SLUICE_INVALID);
    cr_assert_eq(put_pool("disk = ssd", 2), SLUICE_OK, "%s", last.words);
    cr_assert_eq(nodes_of("p", 2), NODES(1, 2, 0));
    join(4, "storage", "");
    cr_assert_eq(nodes_of("p", 2), NODES(1, 2, 0));
    join(5, "storage", "disk=ssd");
    cr_assert_eq(nodes_of("p", 2), NODES(1, 2, 5));
}

Test(selectors, a_new_selector_moves_the_replicas_and_a_policy_without_one_keeps_it)
{
    cr_assert_eq(put_pool("disk=ssd", 1), SLUICE_OK);
    cr_assert_eq(change("{\"change\":\"pool_begin\",\"prefix\":\"p\",\"policy\":{\"lateness\":5}}"), SLUICE_OK);
    cr_assert_eq(nodes_of("p", 1), NODES(1, 2, 0));
    cr_assert_eq(put_pool("disk=tape", 1), SLUICE_CONFLICT);
    cr_assert_eq(put_pool("disk=hdd", 1), SLUICE_OK);
    cr_assert_eq(nodes_of("p", 1), NODES(3, 0, 0));
    cr_assert_eq(put_pool("", 1), SLUICE_OK);
    cr_assert_str_empty(map_pool_find(map, "p", 1)->selector);
}

Test(selectors, a_relabelled_node_keeps_its_replicas_until_another_node_matches)
{
    cr_assert_eq(put_pool("disk=ssd", 2), SLUICE_OK);
    cr_assert_eq(start(2, "storage", ""), SLUICE_OK);
    cr_assert_eq(start(1, "storage", "disk=hdd"), SLUICE_OK);
    cr_assert_eq(nodes_of("p", 2), NODES(1, 2, 0));
    cr_assert_eq(start(1, "storage", "disk=ssd"), SLUICE_OK);
    cr_assert_eq(start(3, "storage", "disk=ssd"), SLUICE_OK);
    cr_assert_eq(nodes_of("p", 2), NODES(1, 3, 0));
}

Test(selectors, a_removal_that_costs_replicas_needs_force_and_never_takes_the_last)
{
    join(4, "storage", "");
    join(5, "storage", "");
    cr_assert_eq(put_pool("disk=ssd", 2), SLUICE_OK);
    cr_assert_eq(take_out(2, false), SLUICE_CONFLICT);
    cr_assert_not_null(strstr(last.words, "would keep 1 of its 2 replicas"), "%s", last.words);
    cr_assert_eq(change("{\"change\":\"node_replace\",\"old\":2,\"new\":4}"), SLUICE_CONFLICT);
    cr_assert_eq(take_out(2, true), SLUICE_OK);
    cr_assert_eq(nodes_of("p", 1), NODES(1, 0, 0));
    cr_assert_eq(take_out(1, true), SLUICE_CONFLICT);
    join(6, "storage", "disk=ssd");
    cr_assert_eq(nodes_of("p", 2), NODES(1, 6, 0));
}

Test(selectors, a_replacement_takes_the_places_of_a_selected_node_but_not_as_a_compute_node)
{
    cr_assert_eq(put_pool("disk=ssd", 2), SLUICE_OK);
    cr_assert_eq(change("{\"change\":\"node_replace\",\"old\":2,\"new\":4}"), SLUICE_OK, "%s", last.words);
    cr_assert_eq(nodes_of("p", 2), NODES(1, 4, 0));
    cr_assert_eq(start(4, "compute", "disk=ssd"), SLUICE_INVALID);
    cr_assert_eq(start(4, "storage", "disk=ssd"), SLUICE_OK);
    cr_assert_eq(nodes_of("p", 2), NODES(1, 4, 0));
}

Test(selectors, compute_nodes_get_no_replica_and_count_for_nothing)
{
    join(4, "compute", "disk=ssd");
    join(5, "compute", "disk=ssd");
    cr_assert_eq(map_wanted(&map->group), NODES(1, 2, 3));
    cr_assert_eq(nodes_of("", 3), NODES(1, 2, 3));
    cr_assert_eq(put_pool("disk=ssd", 3), SLUICE_CONFLICT);
    cr_assert_eq(put_pool("", 5), SLUICE_OK);
    cr_assert_eq(nodes_of("p", 3), NODES(1, 2, 3));
    cr_assert_eq(take_out(3, false), SLUICE_CONFLICT);
    cr_assert_eq(change("{\"change\":\"node_replace\",\"old\":3,\"new\":4}"), SLUICE_CONFLICT);
    cr_assert_eq(start(4, "storage", ""), SLUICE_OK);
    cr_assert(map_node_find(map, 4)->compute, "a role is fixed");
    cr_assert_eq(take_out(4, false), SLUICE_OK);
    cr_assert_eq(map_node_find(map, 4)->state, MAP_NODE_GONE);
    join(4, "storage", "");
    cr_assert_neq(nodes_of("p", 4), NODES(1, 2, 3));
}

Test(selectors, a_forced_recovery_places_a_pool_that_no_survivor_matches)
{
    join(4, "compute", "disk=ssd");
    cr_assert_eq(put_pool("disk=ssd", 2), SLUICE_OK);
    cr_assert_eq(change("{\"change\":\"cluster_recover\",\"generation\":1,\"survivors\":\"16\"}"), SLUICE_CONFLICT);
    cr_assert_eq(change("{\"change\":\"cluster_recover\",\"generation\":1,\"survivors\":\"24\"}"), SLUICE_OK);
    cr_assert_eq(nodes_of("p", 1), NODES(3, 0, 0));
    cr_assert_eq(nodes_of("", 1), NODES(3, 0, 0));
}

Test(selectors, below_level_4_the_map_is_what_the_released_version_makes)
{
    close_map();
    level = 3;
    found();
    join(4, "compute", "gpu=a100");
    char *text = map_format(map);
    cr_assert(strstr(text, "labels") == NULL && strstr(text, "role") == NULL, "%s", text);
    free(text);
    cr_assert_eq(put_pool("disk=ssd", 1), SLUICE_INVALID);
    level = 4;
}

Test(selectors, relabelling_never_costs_a_replica_or_leaves_a_matching_node_unused)
{
    struct random dice;
    uint64_t seed = next_seed();
    random_seed(&dice, seed);
    join(4, "storage", "disk=ssd");
    join(5, "storage", "");
    join(6, "compute", "");
    cr_assert_eq(put_pool("disk=ssd", 3), SLUICE_OK);
    for (unsigned round = 0; round < 100; round++) {
        unsigned node = 1 + (unsigned)random_below(&dice, 6);
        cr_assert_eq(start(node, "storage", random_below(&dice, 2) == 0 ? "disk=ssd" : ""), SLUICE_OK);
        uint64_t matching = map_selected(map, "disk=ssd") & ~NODES(6, 0, 0), used = nodes_of("p", 3);
        cr_assert_eq(used & NODES(6, 0, 0), 0, "seed %llu", (unsigned long long)seed);
        cr_assert_eq(__builtin_popcountll(matching) >= 3 ? used : used & matching, matching, "seed %llu",
                     (unsigned long long)seed);
    }
}

Test(selectors, the_map_has_five_replicas_only_if_they_tolerate_the_loss_of_a_zone)
{
    for (unsigned node = 1; node <= 3; node++)
        cr_assert_eq(start(node, "storage", "zone=a"), SLUICE_OK);
    join(4, "storage", "zone=b");
    join(5, "storage", "zone=c");
    cr_assert_eq(map->group.replica_count, 3);
    cr_assert_eq(map_wanted(&map->group) & ~NODES(1, 2, 3), NODES(4, 5, 0));
    cr_assert_eq(start(3, "storage", "zone=b"), SLUICE_OK);
    cr_assert_eq(map->group.replica_count, 5);
}

Test(selectors, a_pool_is_spread_over_the_zones_of_the_nodes_that_it_selects)
{
    for (unsigned node = 1; node <= 3; node++)
        cr_assert_eq(start(node, "storage", "disk=ssd,zone=a"), SLUICE_OK);
    join(4, "storage", "disk=ssd,zone=b");
    join(5, "storage", "disk=hdd,zone=c");
    cr_assert_eq(put_pool("disk=ssd", 3), SLUICE_OK);
    for (size_t i = CLUSTER_ROOT_SHARDS; i < map->shard_count; i++)
        cr_assert_eq(map_wanted(&map->shards[i]) & ~NODES(1, 2, 3), NODES(4, 0, 0));
}

Test(selectors, compute_nodes_count_toward_the_limit_of_63)
{
    for (unsigned node = 4; node <= 63; node++)
        join(node, "compute", "");
    cr_assert_eq(change("{\"change\":\"node_add\"}"), SLUICE_CONFLICT);
    cr_assert_not_null(strstr(last.words, "at most 63 nodes"));
}

Test(selectors, a_host_or_a_zone_is_removed_in_one_change_if_enough_nodes_are_left)
{
    for (unsigned node = 1; node <= 3; node++)
        cr_assert_eq(start(node, "storage", node < 3 ? "host=x,zone=a" : "host=y,zone=a"), SLUICE_OK);
    join(4, "storage", "host=x,zone=b");
    join(5, "storage", "zone=c");
    cr_assert_eq(change("{\"change\":\"node_remove\",\"node\":1,\"domain\":\"zone\"}"), SLUICE_CONFLICT);
    cr_assert_eq(change("{\"change\":\"node_remove\",\"node\":1,\"domain\":\"host\"}"), SLUICE_OK);
    for (size_t i = 0; i < map->shard_count; i++)
        cr_assert_eq(map_wanted(&map->shards[i]), NODES(3, 4, 5));
}
