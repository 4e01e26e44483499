/* A replica that starts empty serves follower reads only once it has caught up, and one with a corrupt index leaves
 * them to others. */
#include <criterion/criterion.h>

#include "core/shard/read/read__.h"
#include "tests/unit/shard/small.h"

#define VALUE_BYTES 100000u /* so that catching up takes several messages */
#define VALUES      40

TestSuite(follower_reads, .fini = small_close);

static uint16_t empty;

static uint32_t read_last(void)
{
    struct small_link link = {0};
    small_send_get(empty, &link, "last", WIRE_FLAG_STABLE);
    cr_assert_eq(link.replies, 1);
    cr_assert_neq(link.header.status, SLUICE_NOT_FOUND, "a stored object is reported as missing");
    return link.header.status;
}

static bool read_between_frames(struct small_frame *frame)
{
    (void)frame;
    (void)read_last();
    return true;
}

static void fill(uint32_t nodes, bool memory_only)
{
    static const uint8_t value[VALUE_BYTES];
    small_open(nodes);
    small.founders = 0xe;
    small.memory_only = memory_only;
    for (uint16_t id = 1; id <= 3; id++)
        small_start(id);
    for (int i = 0; i < VALUES; i++)
        small_put("earlier", value, sizeof(value));
    small_put("last", "moo", 3);
}

static void wipe_a_follower(void)
{
    empty = small_wait_leader() == 3 ? 2 : 3;
    small_stop(empty);
    struct small_node *node = &small.nodes[empty];
    while (node->record_count > 0)
        buf_unref(node->records[--node->record_count].entry.body);
}

static void read_during_the_refill(void)
{
    const struct host_wanted wanted[] = {{.node = 1}, {.node = 2}, {.node = 3}, {.node = 4, .since = 1}};
    small_start(empty);
    cr_assert_neq(read_last(), SLUICE_OK);
    for (uint32_t id = 1; id <= small.count; id++)
        host_group_want(small.nodes[id].host, 1, wanted, small.count, 0, 0);
    small.filter = read_between_frames;
    small_run(3000 * SMALL_MS);
    small_cut_off(empty);
    small_run(1000 * SMALL_MS);
    cr_assert_eq(read_last(), SLUICE_OK, "it needs no quorum afterward");
}

Test(follower_reads, wait_for_the_refill_of_a_lost_disk)
{
    fill(3, false);
    wipe_a_follower();
    small.lost = paxos_mask(empty);
    read_during_the_refill();
}

Test(follower_reads, wait_for_the_refill_of_a_volatile_replica)
{
    fill(3, true);
    wipe_a_follower();
    read_during_the_refill();
}

Test(follower_reads, wait_for_a_new_replica_to_catch_up)
{
    fill(4, false);
    empty = 4;
    small.joined = paxos_mask(empty);
    read_during_the_refill();
}

static uint32_t read_corrupt_index(uint16_t id)
{
    struct small_link link = {0};
    read__leave_it(small_replica(id), &link, &(struct wire_header){.type = WIRE_GET, .request_id = 1, .shard = 1},
                   &(struct query){.kind = QUERY_GET}, false);
    cr_assert_eq(link.replies, 1);
    return link.header.status;
}

Test(follower_reads, leave_a_corrupt_index_to_peers_that_were_not_heard_yet)
{
    fill(3, false);
    const uint16_t restarted = (uint16_t)(small_wait_leader() % 3 + 1);
    small_stop(restarted);
    small_cut_off(restarted);
    small_start(restarted);
    cr_assert_eq(read_corrupt_index(restarted), SLUICE_UNAVAILABLE, "a client tries the other replicas");
    small_run(5000 * SMALL_MS);
    cr_assert_eq(read_corrupt_index(restarted), SLUICE_CORRUPT, "no other replica is left");
}

Test(follower_reads, leave_a_corrupt_index_to_peers_whose_heartbeats_are_late)
{
    fill(3, false);
    small_run(5000 * SMALL_MS);
    const uint16_t paused = (uint16_t)(small_wait_leader() % 3 + 1);
    small_cut_off(paused);
    small_run(1500 * SMALL_MS);
    cr_assert_eq(read_corrupt_index(paused), SLUICE_UNAVAILABLE, "a client tries the other replicas");
    small_run(5000 * SMALL_MS);
    cr_assert_eq(read_corrupt_index(paused), SLUICE_CORRUPT, "no other replica is left");
}
