/* Large values that reach followers by way of others. */
#include <criterion/criterion.h>
#include <string.h>

#include "tests/unit/shard/small.h"

#define LARGE 2000u

static uint8_t value[LARGE];
static struct {
    uint16_t leader, lost;   /* lost: what it passes on is lost */
    uint32_t copies, passed; /* of the value: from the leader, and from others */
} seen;

static bool watch(struct small_frame *frame)
{
    struct peer_header header;
    memcpy(&header, frame->data, sizeof(header));
    if (frame->size < LARGE || (header.kind != PEER_PAXOS && header.kind != PEER_RELAY))
        return true;
    if (frame->from == seen.leader)
        seen.copies++;
    else
        seen.passed++;
    return frame->from != seen.lost;
}

static void open_five(void)
{
    memset(&seen, 0, sizeof(seen));
    memset(value, 'v', sizeof(value));
    small_open(5);
    small.options.large_bytes = LARGE / 2;
    small.filter = watch;
    for (uint16_t id = 1; id <= 5; id++)
        small_start(id);
    for (uint16_t id = 1; id <= 5; id++)
        for (uint16_t other = 1; other <= 5; other++)
            host_peer_up(small.nodes[id].host, other, true);
}

static bool all_hold_it(void)
{
    uint64_t applied = versions_applied(small_replica(seen.leader)->versions, NULL);
    for (uint16_t id = 1; id <= 5; id++)
        if (versions_applied(small_replica(id)->versions, NULL) < applied)
            return false;
    return true;
}

static void settle(void)
{
    small_put("a", "small", 5);
    small_run(300 * SMALL_MS);
    seen.leader = small_wait_leader();
    small_replica(seen.leader)->small_write_ns = 0; /* beside small writes, a large value is staged instead */
}

TestSuite(relay, .init = open_five, .fini = small_close);

Test(relay, the_leader_sends_two_copies_of_a_large_value_for_four_followers)
{
    settle();
    small_put("a", value, sizeof(value));
    cr_assert(small_until(all_hold_it, 100 * SMALL_MS));
    cr_assert_eq(seen.copies, 2);
    cr_assert_eq(seen.passed, 2);
}

Test(relay, what_is_not_passed_on_comes_from_the_leader)
{
    settle();
    seen.lost = seen.leader == 1 ? 2 : 1; /* the first follower */
    small_put("a", value, sizeof(value));
    cr_assert(small_until(all_hold_it, 1000 * SMALL_MS));
    cr_assert_eq(seen.copies, 3);
    small_put("a", value, sizeof(value));
    small_run(100 * SMALL_MS);
    cr_assert(all_hold_it(), "nothing goes by way of that one now");
}

Test(relay, without_relays_the_leader_sends_it_to_all)
{
    settle();
    for (uint16_t id = 1; id <= 5; id++)
        host_peer_up(small.nodes[seen.leader].host, id, false);
    small_put("a", value, sizeof(value));
    cr_assert(small_until(all_hold_it, 100 * SMALL_MS));
    cr_assert_eq(seen.copies, 4);
    cr_assert_eq(seen.passed, 0);
}

Test(relay, a_message_to_be_passed_on_is_refused_unless_it_is_whole)
{
    struct {
        struct peer_relay relay;
        struct peer_header first, second;
        uint8_t value[5];
    } wire = {.relay = {.from = 1, .node = 3, .size = sizeof(wire.first), .own_size = sizeof(wire.second)},
              .first = {.kind = PEER_PAXOS},
              .second = {.kind = PEER_PAXOS}};
    const size_t size = offsetof(__typeof__(wire), value) + sizeof(wire.value);
    struct peer_relay out;
    size_t rest = 0;
    cr_assert_eq(peer_relay_read(&wire, size, &out, &rest), SLUICE_OK);
    cr_assert_eq(rest, 5);
    for (size_t cut = 0; cut < size - rest; cut++)
        cr_assert_eq(peer_relay_read(&wire, cut, &out, &rest), SLUICE_INVALID);
    wire.second.kind = PEER_RELAY;
    cr_assert_eq(peer_relay_read(&wire, size, &out, &rest), SLUICE_INVALID, "it is passed on once");
    wire.second.kind = PEER_PAXOS;
    wire.relay.node = PAIRS_NODES_MAX;
    cr_assert_eq(peer_relay_read(&wire, size, &out, &rest), SLUICE_INVALID);
    wire.relay.node = wire.relay.from;
    cr_assert_eq(peer_relay_read(&wire, size, &out, &rest), SLUICE_INVALID);
}
