/* Steady clocks of a few nodes that exchange readings every 100 ms, as heartbeats do. */
#include <criterion/criterion.h>
#include <string.h>

#include "core/clock/steady.h"

#define S     NS_PER_S
#define MS    NS_PER_MS
#define YEAR  ((int64_t)(31536000 * S))
#define EPOCH (1700000000 * S)
#define NODES 5

static struct {
    unsigned count;
    uint64_t now;
    struct steady clocks[NODES + 1];
    int64_t error[NODES + 1];
    bool cut[NODES + 1];
    uint64_t stored; /* the newest timestamp on each disk */
} world;

static uint64_t true_time(void)
{
    return EPOCH + world.now;
}

static uint64_t wall(unsigned node)
{
    return true_time() + (uint64_t)world.error[node];
}

static uint64_t read_clock(unsigned node)
{
    return steady_read(&world.clocks[node], world.now, wall(node), world.stored);
}

static void start(unsigned node)
{
    world.clocks[node] = (struct steady){0};
    steady_set_peers(&world.clocks[node], ((2U << world.count) - 2) & ~(1U << node));
}

static void open_world(unsigned count)
{
    memset(&world, 0, sizeof(world));
    world.count = count;
    world.now = S;
    for (unsigned node = 1; node <= count; node++)
        start(node);
}

static void run(uint64_t span)
{
    for (uint64_t end = world.now + span; world.now < end; world.now += 100 * MS)
        for (unsigned node = 1; node <= world.count; node++) {
            uint64_t before = world.clocks[node].time;
            cr_assert_geq(read_clock(node), before);
            for (unsigned peer = 1; peer <= world.count && !world.cut[node]; peer++) {
                if (peer == node || world.cut[peer])
                    continue;
                steady_hear(&world.clocks[node], (uint16_t)peer, wall(peer), world.now - MS, world.now);
                if (world.clocks[peer].state != STEADY_UNCONFIRMED)
                    steady_adopt(&world.clocks[node], world.clocks[peer].time);
                (void)read_clock(node);
            }
        }
}

static void expect_time(int64_t error)
{
    for (unsigned node = 1; node <= world.count; node++) {
        int64_t off = (int64_t)(read_clock(node) - true_time()) - error;
        cr_assert(off > -(int64_t)S && off < (int64_t)S, "node %u is off by %ld ms", node, off / (int64_t)MS);
    }
}

static void expect_skewed(unsigned skewed)
{
    for (unsigned node = 1; node <= world.count; node++)
        cr_assert_eq(world.clocks[node].state, node == skewed ? STEADY_SKEWED : STEADY_OK, "node %u", node);
}

Test(steady, it_is_the_wall_clock_while_all_is_well)
{
    open_world(3);
    run(10 * S);
    cr_assert_eq(read_clock(2), wall(2));
    cr_assert_eq(timeline_gap_end(&world.clocks[2].timeline), 0);
}

Test(steady, one_clock_that_steps_is_named_and_not_followed)
{
    const int64_t steps[] = {YEAR, -YEAR, 2 * (int64_t)S, -2 * (int64_t)S};
    for (unsigned count = 2; count <= NODES; count++)
        for (size_t i = 0; i < sizeof(steps) / sizeof(steps[0]); i++) {
            open_world(count);
            run(2 * S);
            world.error[2] = steps[i];
            run(600 * S);
            expect_time(0);
            expect_skewed(2);
            world.error[2] = 0;
            run(S);
            expect_skewed(0);
        }
}

Test(steady, a_clock_that_is_wrong_from_the_start_is_not_followed)
{
    for (unsigned count = 2; count <= NODES; count++) {
        open_world(count);
        world.error[1] = YEAR;
        run(60 * S);
        expect_time(0);
        expect_skewed(1);
    }
    open_world(3);
    world.error[1] = -YEAR;
    run(10 * S);
    expect_time(0);
    expect_skewed(1);
}

Test(steady, a_clock_that_creeps_away_takes_the_cluster_no_further_than_the_tolerance)
{
    open_world(3);
    for (unsigned i = 0; i < 600; i++) {
        world.error[3] += 30 * (int64_t)MS;
        run(100 * MS);
        expect_time(0);
    }
    expect_skewed(3);
}

Test(steady, a_node_that_is_cut_off_does_not_follow_its_own_step)
{
    open_world(3);
    run(2 * S);
    world.cut[1] = true;
    run(5 * S);
    world.error[1] = YEAR;
    run(60 * S);
    expect_time(0);
}

Test(steady, a_step_of_the_majority_is_followed_once_it_has_lasted_and_is_no_age)
{
    for (unsigned count = 1; count <= 3; count++) {
        open_world(count);
        run(20 * S);
        for (unsigned node = 1; node <= count; node++)
            world.error[node] = YEAR;
        run(STEADY_SETTLE_NS - S);
        expect_time(0);
        run(3 * S);
        expect_time(YEAR);
        expect_skewed(0);
        cr_assert_lt(timeline_before(&world.clocks[1].timeline, read_clock(1), 20 * S), EPOCH + 10 * S);
    }
}

Test(steady, downtime_is_no_age_with_or_without_a_stored_timeline)
{
    for (int restores = 0; restores < 2; restores++) {
        open_world(1);
        run(20 * S);
        const struct timeline before = world.clocks[1].timeline;
        world.stored = read_clock(1);
        world.error[1] = YEAR;
        start(1);
        steady_restore(&world.clocks[1], before.spans, restores ? before.count : 0);
        run(5 * S);
        expect_time(YEAR);
        uint64_t cutoff = timeline_before(&world.clocks[1].timeline, read_clock(1), 15 * S);
        cr_assert(cutoff > world.stored - 11 * S && cutoff < world.stored - 9 * S);
    }
}

Test(steady, it_slows_down_until_a_clock_that_went_back_has_caught_up)
{
    open_world(1);
    run(S);
    world.error[1] = -10 * (int64_t)S;
    run(21 * S);
    cr_assert_eq(read_clock(1), wall(1));
}

Test(steady, it_keeps_running_in_a_store_that_is_a_year_ahead)
{
    open_world(3);
    world.stored = true_time() + (uint64_t)YEAR;
    run(S);
    uint64_t before = read_clock(1);
    run(160 * S);
    cr_assert(read_clock(1) > before + 149 * S && read_clock(1) < before + 151 * S);
    expect_skewed(0);
}

Test(steady, a_slow_round_trip_is_no_disagreement)
{
    struct steady clock = {0};
    steady_set_peers(&clock, 1U << 2 | 1U << 3);
    for (uint64_t now = 10 * S; now < 20 * S; now += 100 * MS) {
        steady_hear(&clock, 2, EPOCH + now - 2 * S, now - 2 * S, now);
        steady_hear(&clock, 3, EPOCH + now - 2 * S, now - 2 * S, now);
        (void)steady_read(&clock, now, EPOCH + now, 0);
        cr_assert_eq(clock.state, STEADY_OK);
    }
}
