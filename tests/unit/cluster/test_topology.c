/* Placement over zones and hosts, on random clusters. A failure names its seed. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "core/base/random.h"
#include "core/cluster/placement.h"

#define SHARDS 40

static struct random dice;
static struct map_node nodes[63];
static unsigned zones[64], hosts[64];
static struct placement_shard shards[SHARDS];
static struct topology topology;

static unsigned draw(unsigned below)
{
    return (unsigned)random_below(&dice, below);
}

static uint64_t first_nodes(unsigned count)
{
    return ((UINT64_C(1) << count) - 1) << 1;
}

static void locate(unsigned node, unsigned zone, unsigned host)
{
    zones[node] = zone;
    hosts[node] = host;
    nodes[node - 1].id = (uint16_t)node;
    (void)snprintf(nodes[node - 1].labels, LABELS_BYTES, "disk=ssd,host=h%u,zone=z%u", host, zone);
}

static void solve(uint64_t usable, size_t first)
{
    topology_init(&topology, &(struct map){.nodes = nodes, .node_count = 63}, usable);
    placement_solve(&topology, usable, shards, SHARDS, first);
}

static void start(unsigned seed)
{
    random_seed(&dice, seed);
    for (size_t i = 0; i < SHARDS; i++)
        shards[i] = (struct placement_shard){.wanted = 1 + draw(MAP_REPLICAS_MAX)};
}

/* Pairs of replicas in one zone, then pairs on one host. */
static unsigned cost(uint64_t replicas)
{
    unsigned sum = 0;
    for (uint64_t left = replicas; left != 0; left &= left - 1)
        for (uint64_t right = left & (left - 1); right != 0; right &= right - 1) {
            int a = __builtin_ctzll(left), b = __builtin_ctzll(right);
            sum += zones[a] == zones[b] ? 100u + (hosts[a] == hosts[b]) : 0;
        }
    return sum;
}

static void expect_optimal(uint64_t usable, unsigned seed)
{
    unsigned best[64], available = (unsigned)__builtin_popcountll(usable);
    memset(best, 0xff, sizeof(best));
    for (uint64_t subset = usable; subset != 0; subset = (subset - 1) & usable)
        if (cost(subset) < best[__builtin_popcountll(subset)])
            best[__builtin_popcountll(subset)] = cost(subset);
    for (size_t i = 0; i < SHARDS; i++) {
        uint64_t replicas = placement_nodes(&shards[i]);
        unsigned count = shards[i].wanted < available ? shards[i].wanted : available;
        cr_assert(shards[i].count == count && __builtin_popcountll(replicas & usable) == (int)count, "seed %u", seed);
        cr_assert_eq(cost(replicas), best[count], "seed %u", seed);
    }
}

Test(topology, after_any_change_the_spread_is_that_of_an_exhaustive_search_and_stays)
{
    for (unsigned seed = 1; seed <= 100; seed++) {
        start(seed);
        unsigned zone_count = 1 + draw(5), host_count = 1 + draw(4);
        uint64_t usable = first_nodes(1 + draw(10));
        for (unsigned node = 1; node <= 10; node++)
            locate(node, draw(zone_count), draw(host_count));
        for (unsigned step = 0; step < 10; step++) {
            struct placement_shard before[SHARDS];
            if (draw(2) == 0)
                usable ^= UINT64_C(4) << draw(9);
            else
                locate(1 + step, draw(zone_count), draw(host_count));
            solve(usable, 0);
            expect_optimal(usable, seed);
            memcpy(before, shards, sizeof(before));
            solve(usable, 0);
            for (size_t i = 0; i < SHARDS; i++)
                cr_assert_arr_eq(before[i].nodes, shards[i].nodes, sizeof(before[i].nodes), "seed %u", seed);
        }
    }
}

Test(topology, the_nodes_of_each_of_three_unequal_zones_are_balanced_as_they_join)
{
    for (unsigned seed = 1; seed <= 10; seed++) {
        random_seed(&dice, seed);
        for (size_t i = 0; i < SHARDS; i++)
            shards[i] = (struct placement_shard){.wanted = 3};
        for (unsigned count = 1; count <= 63; count++) {
            unsigned load[64] = {0};
            locate(count, draw(6) % 4 % 3, count);
            solve(first_nodes(count), 0);
            for (size_t i = 0; i < SHARDS; i++)
                for (uint32_t k = 0; k < shards[i].count; k++)
                    load[shards[i].nodes[k]]++;
            bool even = true;
            for (unsigned a = 1; a <= count; a++)
                for (unsigned b = 1; b <= count; b++)
                    even = even && (zones[a] != zones[b] || load[a] <= load[b] + 1);
            cr_assert(even, "seed %u, %u nodes", seed, count);
        }
    }
}

/* The digest comes from the placement of the level 3 release, which must compute the same maps. */
Test(topology, without_labels_the_placement_is_that_of_the_previous_release)
{
    uint64_t digest = 0;
    for (unsigned seed = 1; seed <= 300; seed++) {
        start(seed);
        for (unsigned step = 0; step < 6; step++) {
            uint64_t range = first_nodes(1 + draw(63)), usable = 2 | (random_next(&dice) & range);
            solve(usable, step % 2 == 0 ? 0 : draw(SHARDS));
            for (size_t i = 0; i < SHARDS; i++)
                for (uint32_t k = 0; k < shards[i].count; k++)
                    digest = digest * 1000003 + shards[i].nodes[k];
        }
    }
    cr_assert_eq(digest, UINT64_C(0x7f57a8f4620142c4));
}

Test(topology, a_host_stays_one_domain_while_only_some_of_its_nodes_have_a_zone)
{
    struct map_node some[] = {
        {.id = 1, .labels = "host=x,zone=a"}, {.id = 2, .labels = "host=x"}, {.id = 3}, {.id = 4}};
    topology_init(&topology, &(struct map){.nodes = some, .node_count = 4}, first_nodes(4));
    cr_assert_eq(topology_tolerance(&topology, first_nodes(3)), TOPOLOGY_TOLERATES_NONE);
    cr_assert_eq(topology_tolerance(&topology, first_nodes(3) << 1), TOPOLOGY_TOLERATES_ZONE);
}
