/* The planner of moves, on examples and on random clusters. */
#include <criterion/criterion.h>
#include <sys/param.h>

#include "core/base/random.h"
#include "core/cluster/balance/plan.h"
#include "tests/unit/seed.h"

#define BIT(node)  (UINT64_C(1) << (node))
#define NODES_MAX  12u
#define SHARDS_MAX 40u
#define MARGIN     0.92

struct site {
    struct topology topology;
    unsigned nodes, count;
    uint64_t capacity[NODES_MAX + 1], siblings[NODES_MAX + 1];
    struct plan_item shards[SHARDS_MAX];
};

static void add(struct site *self, uint64_t weight, uint64_t holders)
{
    self->shards[self->count] = (struct plan_item){self->count, weight, holders, UINT64_MAX};
    self->count++;
}

static uint64_t load_of(const struct site *self, uint64_t nodes)
{
    uint64_t load = 0;
    for (unsigned i = 0; i < self->count; i++)
        load += self->shards[i].weight * (uint64_t)__builtin_popcountll(self->shards[i].holders & nodes);
    return load;
}

static uint64_t disk_of(const struct site *self, unsigned node)
{
    return self->siblings[node] | BIT(node);
}

static uint64_t disk_bytes(const struct site *self, unsigned node)
{
    return self->capacity[node] * (uint64_t)__builtin_popcountll(disk_of(self, node));
}

static double fullest_disk(const struct site *self)
{
    double most = 0;
    for (unsigned node = 1; node <= self->nodes; node++)
        most = MAX(most, (double)load_of(self, disk_of(self, node)) / (double)disk_bytes(self, node));
    return most;
}

static uint64_t room_of(const struct site *self, unsigned node)
{
    return disk_bytes(self, node) - MIN(disk_bytes(self, node), load_of(self, disk_of(self, node)));
}

/* Plans one round, checks its moves and carries them out. */
static size_t run_round(struct site *self)
{
    const struct site before = *self;
    struct site scratch = *self;
    struct plan_move moves[PLAN_MOVES_MAX];
    struct plan_model model = {
        .topology = &self->topology, .items = scratch.shards, .item_count = self->count, .margin = MARGIN};
    for (unsigned node = 1; node <= self->nodes; node++)
        model.nodes[node] = (struct plan_node){load_of(self, BIT(node)), self->capacity[node], room_of(self, node),
                                               self->siblings[node]};
    const size_t count = plan_round(&model, moves);
    for (size_t i = 0; i < count; i++) {
        struct plan_item *shard = &self->shards[moves[i].shard];
        const uint64_t others = shard->holders & ~BIT(moves[i].from);
        uint64_t arriving = 0;
        for (size_t k = 0; k < count; k++)
            arriving += (disk_of(self, moves[i].to) & BIT(moves[k].to)) != 0 ? self->shards[moves[k].shard].weight : 0;
        cr_assert_lt(arriving, room_of(&before, moves[i].to));
        cr_assert_eq(shard->holders, before.shards[moves[i].shard].holders, "a shard moves twice in a round");
        cr_assert(others != shard->holders && (shard->allowed & ~shard->holders & BIT(moves[i].to)) != 0);
        cr_assert_leq(topology_crowding(&self->topology, moves[i].to, others),
                      topology_crowding(&self->topology, moves[i].from, others));
        shard->holders = others | BIT(moves[i].to);
    }
    cr_assert_leq(fullest_disk(self), fullest_disk(&before));
    return count;
}

static size_t settle(struct site *self)
{
    size_t moves = 0;
    for (size_t count; (count = run_round(self)) != 0; moves += count)
        cr_assert_lt(moves, (size_t)6 * self->count, "the moves do not end");
    return moves;
}

static void draw_site(struct site *self, struct random *random)
{
    *self = (struct site){.nodes = 4 + (unsigned)random_below(random, NODES_MAX - 3)};
    const uint64_t zones = random_below(random, 5), selector = random_below(random, BIT(NODES_MAX + 1));
    for (unsigned node = 1; node <= self->nodes; node++) {
        self->capacity[node] = 2000 + random_below(random, 20000);
        if (node % 2 == 0 && random_below(random, 4) == 0) {
            self->capacity[node] = self->capacity[node - 1];
            self->siblings[node] = BIT(node - 1);
            self->siblings[node - 1] = BIT(node);
        }
        for (unsigned other = 1; zones > 1 && other <= self->nodes; other++)
            self->topology.zone[node] |= other != node && other % zones == node % zones ? BIT(other) : 0;
    }
    for (uint64_t left = 1 + random_below(random, SHARDS_MAX); left > 0; left--) {
        uint64_t holders = 0;
        for (unsigned k = 0; k < 3; k++)
            holders |= BIT(1 + random_below(random, self->nodes / 2 + 1));
        add(self, 100 + random_below(random, 900), holders);
        if (left % 3 == 0)
            self->shards[self->count - 1].allowed = selector;
    }
}

Test(balance_plan, moves_keep_the_rules_and_come_to_an_end)
{
    size_t moves = 0;
    for (unsigned run = 0; run < 200; run++) {
        struct random random;
        struct site site;
        random_seed(&random, next_seed());
        draw_site(&site, &random);
        moves += settle(&site);
    }
    cr_assert_gt(moves, 1000);
}

Test(balance_plan, errors_of_measurement_do_not_keep_replicas_moving)
{
    for (unsigned run = 0; run < 20; run++) {
        struct random random;
        struct site site = {.nodes = 4, .capacity = {0, 20000, 20000, 20000, 20000}};
        random_seed(&random, next_seed());
        for (unsigned i = 0; i < 9; i++)
            add(&site, 1000, 0xe);
        (void)settle(&site);
        for (unsigned i = 0; i < site.count; i++)
            site.shards[i].weight = 970 + random_below(&random, 60);
        cr_assert_eq(settle(&site), 0);
    }
}

Test(balance_plan, sixteen_cameras_in_eight_shards_fill_six_disks_evenly)
{
    for (unsigned run = 0; run < 300; run++) {
        struct random random;
        struct site site = {.nodes = 6, .capacity = {0, 100, 100, 100, 100, 100, 100}};
        uint64_t largest = 0;
        random_seed(&random, next_seed());
        for (unsigned i = 0; i < 8; i++)
            add(&site, 0, 0xe);
        for (unsigned camera = 0; camera < 16; camera++) {
            const uint64_t weight = ++site.shards[random_below(&random, 8)].weight;
            largest = MAX(largest, weight);
        }
        (void)settle(&site);
        for (unsigned node = 1; node <= 6 && largest <= 4; node++)
            cr_assert_leq(load_of(&site, BIT(node)), 9, "the mean is 8");
    }
}

Test(balance_plan, two_nodes_swap_shards_if_no_single_move_helps)
{
    struct site site = {.nodes = 2, .capacity = {0, 100, 100}};
    for (unsigned i = 0; i < 2; i++) {
        add(&site, 30, BIT(1));
        add(&site, 20, BIT(2));
    }
    cr_assert_eq(settle(&site), 2);
    cr_assert_eq(load_of(&site, BIT(1)), 50);
}

Test(balance_plan, an_empty_node_on_a_fuller_file_system_gets_nothing)
{
    struct site site = {.nodes = 3, .capacity = {0, 100, 100, 100}, .siblings = {0, BIT(2), BIT(1)}};
    add(&site, 140, BIT(1));
    add(&site, 20, BIT(3));
    add(&site, 20, BIT(3));
    cr_assert_eq(settle(&site), 0);
}
