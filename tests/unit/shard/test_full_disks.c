/* When a full follower may erase its replica, and which readers yield to a full disk. */
#include <criterion/criterion.h>

#include "core/shard/common/common__.h"
#include "protocol/retained.h"
#include "tests/unit/shard/small.h"

#define FRAMES 40u

static uint64_t full; /* a mask of nodes */

static void run_for(unsigned seconds)
{
    for (unsigned i = 0; i < 2 * seconds; i++) {
        for (uint16_t id = 1; id <= SMALL_NODES_MAX; id++)
            if (small.nodes[id].up)
                disk_report(small.nodes[id].host, (full & paxos_mask(id)) != 0 ? DISK_NO_REPLICATION : DISK_FREE, 0);
        small_run(500 * SMALL_MS);
    }
}

static void start(uint16_t count, const struct host_mirror *mirror)
{
    const struct host_retention wanted = {
        .count = 1, .map_epoch = 1, .mirrors = mirror, .mirror_count = mirror != NULL};
    small_open(count);
    small.options.retain_kept_ns = 200 * SMALL_MS;
    small.options.retain_lambda_ns = 3600 * NS_PER_S;
    small.options.retain_lambda_bytes = 1 << 30;
    for (uint16_t id = 1; id <= count; id++) {
        small_start(id);
        host_group_retain(small.nodes[id].host, 1, &wanted);
    }
    run_for(1);
    cr_assert_eq(small_wait_leader(), 1);
}

static void put_frames(void)
{
    static char frame[100000];
    for (unsigned i = 0; i < FRAMES; i++) {
        small_put("frame", frame, sizeof(frame));
        small_run(20 * SMALL_MS);
    }
}

static bool may_erase(uint16_t id)
{
    return disk__outdated_before(small_replica(1), id) != 0;
}

static void leave_behind(void)
{
    start(3, NULL);
    full = paxos_mask(2);
    run_for(1);
    put_frames();
    run_for(3);
    cr_assert(may_erase(2));
}

TestSuite(erasing, .fini = small_close);

Test(erasing, two_full_followers_both_keep_their_replicas)
{
    leave_behind();
    full |= paxos_mask(3);
    run_for(1);
    cr_assert(!may_erase(2) && !may_erase(3));
}

Test(erasing, waits_for_a_voter_that_is_down)
{
    leave_behind();
    small_stop(3);
    run_for(1);
    cr_assert(!may_erase(2));
}

Test(erasing, keeps_the_promise_and_gives_up_the_vote_across_a_restart)
{
    leave_behind();
    const uint64_t promised = small_replica(2)->paxos.promised;
    host_group_remove(small.nodes[2].host, 1, true);
    small_stop(2);
    small_start(2);
    cr_assert(small_replica(2)->paxos.options.amnesiac);
    cr_assert_eq(small_replica(2)->paxos.promised, promised);
}

TestSuite(yielding, .fini = small_close);

static uint64_t whole_from(void)
{
    return versions_whole_from(small_replica(1)->versions);
}

Test(yielding, a_stalled_mirror_gives_up_half_of_its_backlog_at_a_time)
{
    start(1, &(const struct host_mirror){.id = 1, .age_ns = 3600 * NS_PER_S, .bytes = 1 << 30});
    const uint64_t first = small_replica(1)->paxos.stable;
    put_frames();
    const uint64_t third = (small_replica(1)->paxos.stable - first) / 3;
    run_for(35);
    full = paxos_mask(1);
    run_for(28);
    cr_assert_leq(whole_from(), first);
    run_for(4);
    full = 0;
    run_for(20);
    const uint64_t half = whole_from();
    cr_assert(half > first + third && half < first + 2 * third, "%llu", (unsigned long long)half);
    full = paxos_mask(1);
    run_for(1);
    cr_assert_gt(whole_from(), half, "the writers wait a second time");
}

Test(yielding, a_backlog_that_advances_never_yields)
{
    struct disk__backlog backlog = {0};
    start(1, NULL);
    full = paxos_mask(1);
    for (uint64_t second = 0; second < 100; second++) {
        run_for(1);
        cr_assert(!disk__shortens(small_replica(1), &backlog, second / 25));
    }
}

static void pin_for(uint64_t time, unsigned seconds)
{
    const struct wire_retain head = {.version = 1, .kind = WIRE_RETAIN_PIN, .flags = WIRE_PIN_HISTORY, .hold_count = 1};
    struct wire_command *command = wire_retain_command(&head, NULL, &time);
    for (unsigned i = 0; i < seconds; i++) {
        (void)replica__queue_own(small_replica(1), command, command->size, ENTRY_COMMAND);
        run_for(1);
    }
    free(command);
}

Test(yielding, a_backup_gives_up_history_and_keeps_its_pin)
{
    struct machine_pin pins[VERSIONS_HOLDS_MAX];
    start(1, NULL);
    const uint64_t time = host_time(small.nodes[1].host);
    pin_for(time, 1);
    put_frames();
    full = paxos_mask(1);
    pin_for(time, 28);
    cr_assert_lt(whole_from(), 10);
    pin_for(time, 4);
    cr_assert_gt(whole_from(), FRAMES / 2);
    cr_assert_eq(machine_pins(small_replica(1)->machine, pins), 1);
}

static const struct pattern *pattern(void *arg, size_t number)
{
    (void)arg;
    return number == 0 ? small_key_pattern("frame") : NULL;
}

static bool offer(void *arg, const struct version *version, const struct run_origin *origin)
{
    (void)arg;
    (void)version;
    (void)origin;
    return true;
}

static uint64_t settled(void *arg, bool ask)
{
    (void)ask;
    return *(const uint64_t *)arg;
}

Test(yielding, a_stalled_lambda_costs_one_that_advances_nothing)
{
    uint64_t done[2] = {5, 10};
    struct host_feed *feeds[2];
    start(1, NULL);
    for (int i = 0; i < 2; i++) {
        const struct host_feed_options options = {
            .group = 1, .epoch = 1, .pattern = pattern, .offer = offer, .settled = settled, .arg = &done[i]};
        cr_assert_eq(host_feed_start(small.nodes[1].host, &options, &feeds[i]), SLUICE_OK);
    }
    put_frames();
    full = paxos_mask(1);
    for (; done[1] < 25; done[1]++)
        run_for(1);
    cr_assert(whole_from() > 20 && whole_from() <= 25, "%llu", (unsigned long long)whole_from());
    for (int i = 0; i < 2; i++)
        host_feed_stop(feeds[i]);
    small_run(5 * SMALL_MS);
}

TestSuite(moving, .fini = small_close);

#define ONE   UINT64_C(2)
#define TWO   UINT64_C(4)
#define THREE UINT64_C(8)

static void want(uint64_t nodes)
{
    struct host_wanted wanted[SMALL_NODES_MAX];
    uint32_t count = 0;
    for (uint16_t id = 1; id <= 3; id++)
        if ((nodes & paxos_mask(id)) != 0)
            wanted[count++] = (struct host_wanted){.node = id};
    for (uint16_t id = 1; id <= 3; id++)
        host_group_want(small.nodes[id].host, 1, wanted, count, 0, 0);
}

static void start_on(uint64_t founders, uint64_t full_nodes)
{
    small_open(3);
    small.founders = founders;
    small.options.window = 1024;
    for (uint16_t id = 1; id <= 3; id++)
        small_start(id);
    full = full_nodes;
    run_for(1);
    cr_assert_eq(small_wait_leader(), 1);
    put_frames();
}

static uint64_t voters_after_wanting(uint64_t nodes)
{
    want(nodes);
    run_for(3);
    small_put("key", "value", 5);
    return small_replica(1)->paxos.members.voters;
}

static bool copy_has_begun(void)
{
    return small_replica(1)->paxos.followers[2].match > 0;
}

Test(moving, is_taken_back_if_the_target_fills_up_during_the_copy)
{
    start_on(ONE, 0);
    want(TWO);
    cr_assert(small_until(copy_has_begun, NS_PER_S));
    full = TWO;
    run_for(2);
    cr_assert_lt(small_replica(2)->paxos.last, FRAMES);
    cr_assert_eq(voters_after_wanting(ONE), ONE);
}

Test(moving, a_full_learner_blocks_neither_writes_nor_another_learner)
{
    start_on(ONE, TWO);
    cr_assert_eq(voters_after_wanting(ONE | TWO), ONE);
    cr_assert_neq(voters_after_wanting(ONE | TWO | THREE) & THREE, 0);
}

Test(moving, a_voter_stays_until_a_full_one_has_caught_up)
{
    start_on(0, THREE);
    cr_assert_eq(voters_after_wanting(ONE | THREE), ONE | TWO | THREE);
    full = 0;
    cr_assert_eq(voters_after_wanting(ONE | THREE), ONE | THREE);
}

Test(moving, a_full_voter_is_removed_first)
{
    start_on(0, THREE);
    cr_assert_eq(voters_after_wanting(ONE), ONE);
}

Test(moving, writes_wait_for_a_learner_that_is_almost_ready_but_not_forever)
{
    static struct small_link link;
    start_on(ONE, 0);
    want(ONE | TWO);
    cr_assert(small_until(copy_has_begun, NS_PER_S));
    small.nodes[2].stalled = true;
    run_for(2);
    small_put("key", "value", 5);
    small_send_write(1, &link, "key", "value", 5, 0);
    small_run(100 * SMALL_MS);
    cr_assert_eq(link.replies, 0);
    run_for(1);
    cr_assert(link.replies == 1 && link.header.status == SLUICE_OK);
    small_send_write(1, &link, "key", "value", 5, 0);
    small.nodes[2].stalled = false;
    small_run(100 * SMALL_MS);
    cr_assert(link.replies == 2 && link.header.status == SLUICE_OK);
    cr_assert_eq(small_replica(1)->paxos.members.voters, ONE | TWO);
}
