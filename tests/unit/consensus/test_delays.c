/* The peer timeout: how it follows delays, and that it never lengthens a lease beyond what a restarted voter waits. */
#include <criterion/criterion.h>

#include "core/consensus/pairs.h"

#define MS UINT64_C(1000000)

static struct pairs pairs;
static struct pairs_effects effects;
static uint64_t now;
static uint64_t lease_asked;

static void open_pairs(uint64_t timeout_ms, uint64_t timeout_max_ms)
{
    const struct pairs_options options = {.node = 1,
                                          .incarnation = 5,
                                          .lease_ns = 60 * MS,
                                          .beat_ns = 20 * MS,
                                          .idle_lease_ns = 300 * MS,
                                          .idle_beat_ns = 100 * MS,
                                          .idle_after_ns = 1000 * MS,
                                          .drift_ppm = 1000,
                                          .timeout_ns = timeout_ms * MS,
                                          .timeout_max_ns = timeout_max_ms * MS};
    now = 1000 * MS;
    pairs_init(&pairs, &options, now, 0);
    pairs_set_member(&pairs, 2, true);
}

static void receive(uint8_t type, uint64_t sent_ns, uint64_t lease_ns)
{
    const struct pairs_message message = {
        .type = type, .incarnation = 3, .peer_incarnation = 5, .sent_ns = sent_ns, .lease_ns = lease_ns};
    effects.count = 0;
    cr_assert_eq(pairs_receive(&pairs, 2, &message, now, 0, &effects), SLUICE_OK);
}

static void tick(bool busy)
{
    uint64_t next;
    if (busy)
        pairs_work(&pairs, now);
    effects.count = 0;
    pairs_tick(&pairs, now, 0, &effects, &next);
    cr_assert_gt(effects.count, 0U);
    lease_asked = effects.items[effects.count - 1].message.lease_ns;
}

/* A busy node sends a heartbeat every 20 ms. The peer stalls, and then acknowledges all of them. */
static void peer_stalls(uint64_t ms)
{
    uint64_t began = now;
    for (; now <= began + ms * MS; now += 20 * MS)
        tick(true);
    uint64_t next = now;
    now = began + ms * MS;
    for (uint64_t sent = began; sent < next; sent += 20 * MS)
        receive(PAIRS_BEAT_ACK, sent, 60 * MS);
    now = next;
}

static void run_healthy(uint64_t ms)
{
    for (uint64_t until = now + ms * MS; now < until;)
        peer_stalls(5);
}

static void starve(uint64_t stall_ms, int times)
{
    for (int i = 0; i < times; i++) {
        run_healthy(100);
        peer_stalls(stall_ms);
    }
}

Test(delays, two_stalls_change_nothing_and_the_third_raises_the_timeout_until_it_is_old)
{
    open_pairs(0, 3000);
    starve(200, 2);
    cr_assert_eq(pairs.timeout_ns, 60 * MS);
    starve(100, 1);
    cr_assert_eq(pairs.timeout_ns, 800 * MS);
    run_healthy(30000);
    cr_assert_eq(pairs.timeout_ns, 800 * MS);
    run_healthy(30000);
    cr_assert_eq(pairs.timeout_ns, 60 * MS);
    cr_assert_eq(lease_asked, 60 * MS);
}

Test(delays, a_slow_compute_node_does_not_slow_down_the_next_failover)
{
    open_pairs(0, 3000);
    pairs.bystanders = UINT64_C(1) << 2;
    starve(100, 10);
    cr_assert_eq(pairs.timeout_ns, 60 * MS);
}

Test(delays, outages_do_not_slow_down_the_next_failover)
{
    open_pairs(0, 3000);
    starve(600, 10);
    cr_assert_eq(pairs.timeout_ns, 60 * MS);
}

Test(delays, a_node_that_runs_late_itself_raises_its_timeout_up_to_the_limit)
{
    open_pairs(0, 1000);
    for (int i = 0; i < 4; i++, now += 320 * MS)
        tick(true);
    cr_assert_eq(pairs.timeout_ns, 1000 * MS);
}

Test(delays, acknowledgements_that_an_idle_voter_holds_back_are_no_delay)
{
    open_pairs(0, 3000);
    for (int i = 0; i < 20; i++) {
        tick(false);
        now += 110 * MS;
        receive(PAIRS_BEAT_ACK, now - 110 * MS, lease_asked);
    }
    cr_assert_eq(pairs.timeout_ns, 60 * MS);
}

Test(delays, a_long_timeout_keeps_a_peer_alive_but_extends_no_lease)
{
    open_pairs(2000, 0);
    tick(true);
    cr_assert_eq(lease_asked, 300 * MS, "a restarted voter of any release waits this long");
    receive(PAIRS_BEAT_ACK, now, 300 * MS);
    receive(PAIRS_BEAT, now, 60 * MS);
    cr_assert_leq(pairs.peers[2].lease_until_ns, now + 300 * MS);
    cr_assert_not(pairs_grant_runs(&pairs, 2, now + 60 * MS));
    cr_assert(pairs_alive(&pairs, 2, 3, now + 1999 * MS) && pairs_answers(&pairs, 2, now + 1999 * MS));
    cr_assert_not(pairs_alive(&pairs, 2, 3, now + 2000 * MS) || pairs_answers(&pairs, 2, now + 2000 * MS));
    pairs_peer_down(&pairs, 2, 3, false);
    cr_assert_not(pairs_alive(&pairs, 2, 3, now), "a closed connection starts an election at once");
}
