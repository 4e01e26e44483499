/* Volatile replicas share one memory budget per node. */
#include <criterion/criterion.h>
#include <stdio.h>

#include "tests/unit/shard/small.h"

#define BUDGET (1u << 20)

static const char value[10000];
static struct small_link link;

static void start(void)
{
    small_open(3);
    small.memory_only = true;
    small.options.retain_kept_ns = 500 * SMALL_MS;
}

TestSuite(budget, .init = start, .fini = small_close);

static void start_node(uint16_t id, uint64_t budget)
{
    small.options.volatile_bytes_max = budget;
    small_start(id);
}

/* Node 1 leads shards 1 to `shards`, each on all three nodes. */
static void start_shards(uint32_t shards)
{
    for (uint16_t id = 1; id <= 3; id++) {
        start_node(id, BUDGET);
        for (uint32_t shard = 2; shard <= shards; shard++) {
            const struct host_group group = {
                .group = shard, .epoch = 1, .memory_only = true, .replicas = {1, 2, 3}, .replica_count = 3};
            cr_assert_eq(host_group_add(small.nodes[id].host, &group), SLUICE_OK);
        }
    }
    small_run(1000 * SMALL_MS);
    cr_assert_eq(small_leader(), 1);
}

static bool answered(void)
{
    return link.replies > 0;
}

/* Retries while the node says BUSY, as a client does. */
static enum sluice_status write_key(uint32_t shard, unsigned number, enum wire_operation_kind kind)
{
    char key[16];
    (void)snprintf(key, sizeof(key), "key%u", number);
    small.shard = shard;
    for (int attempt = 0; attempt < 400; attempt++) {
        link = (struct small_link){0};
        small_send_operation(1, &link, key, (struct wire_operation){.kind = (uint8_t)kind}, value,
                             kind == WIRE_PUT ? sizeof(value) : 0, 0);
        cr_assert(small_until(answered, 1000 * SMALL_MS));
        if (link.header.status != SLUICE_BUSY)
            break;
        small_run(5 * SMALL_MS);
    }
    return (enum sluice_status)link.header.status;
}

static uint64_t used(uint16_t id)
{
    struct host_figures figures;
    host_figures(small.nodes[id].host, &figures);
    return figures.volatile_bytes;
}

static unsigned fill(uint32_t shards)
{
    unsigned count = 0;
    enum sluice_status status;
    while ((status = write_key(count % shards + 1, count, WIRE_PUT)) == SLUICE_OK)
        cr_assert_lt(++count, 2 * BUDGET / sizeof(value));
    cr_assert_eq(status, SLUICE_STORAGE_FULL);
    return count;
}

Test(budget, one_shard_may_use_all_of_it)
{
    start_shards(1);
    cr_assert_gt(fill(1) * sizeof(value), BUDGET / 10 * 9);
}

Test(budget, many_shards_share_it_and_removing_one_frees_its_part)
{
    start_shards(4);
    cr_assert_gt(fill(4) * sizeof(value), BUDGET / 4 * 3);
    for (uint16_t id = 1; id <= 3; id++) {
        cr_assert_leq(used(id), BUDGET + BUDGET / 64);
        host_group_remove(small.nodes[id].host, 4, true);
    }
    small_run(1500 * SMALL_MS);
    cr_assert_eq(write_key(1, 9999, WIRE_PUT), SLUICE_OK);
}

Test(budget, a_follower_with_less_room_stops_the_leader)
{
    start_node(1, UINT64_C(8) * BUDGET);
    start_node(2, UINT64_C(8) * BUDGET);
    start_node(3, BUDGET);
    cr_assert_eq(small_wait_leader(), 1);
    (void)fill(1);
    small_run(200 * SMALL_MS);
    cr_assert(used(3) > BUDGET / 10 * 9 && used(3) < BUDGET / 10 * 11, "%lu", used(3));
}

Test(budget, deletes_are_taken_when_it_is_used_up_and_make_room)
{
    start_shards(2);
    unsigned count = fill(1);
    for (unsigned number = 0; number < count; number++)
        cr_assert_eq(write_key(1, number, WIRE_DELETE), SLUICE_OK);
    for (unsigned number = 0; number < count / 2; number++)
        cr_assert_eq(write_key(2, number, WIRE_PUT), SLUICE_OK, "put %u", number);
}

Test(budget, history_of_all_shards_gives_way_to_new_versions)
{
    start_shards(8);
    for (unsigned number = 0; number < 1000; number++) {
        cr_assert_eq(write_key(number % 8 + 1, 0, WIRE_PUT), SLUICE_OK, "put %u", number);
        cr_assert_leq(used(1), BUDGET + BUDGET / 16);
    }
}

static bool node_1_leads(void)
{
    return small_leader() == 1;
}

Test(budget, history_that_came_with_a_snapshot_gives_way_too)
{
    small.options.behind_max = 8;
    start_shards(1);
    for (unsigned i = 0; i < 35; i++)
        cr_assert_eq(write_key(1, 9999, WIRE_PUT), SLUICE_OK);
    small_stop(1);
    small_start(1);
    small_run(2000 * SMALL_MS);
    cr_assert_gt(small.nodes[1].installed, 0);
    cr_assert_gt(versions_hot_bytes(small_replica(1)->versions), 35 * sizeof(value));
    host_group_transfer(small.nodes[small_wait_leader()].host, 1, 1);
    cr_assert(small_until(node_1_leads, 5000 * SMALL_MS));
    cr_assert_gt(fill(1) * sizeof(value), BUDGET / 10 * 8);
}

Test(budget, writes_that_fail_their_condition_do_not_use_it_up)
{
    start_shards(1);
    const struct wire_operation refused = {.kind = WIRE_PUT, .flags = WIRE_IF_PRESENT};
    for (unsigned i = 0; i < 3 * BUDGET / sizeof(value); i++) {
        small_send_operation(1, &link, "absent", refused, value, sizeof(value), 0);
        small_run(3 * SMALL_MS);
    }
    small_run(1500 * SMALL_MS);
    cr_assert_gt(fill(1) * sizeof(value), BUDGET / 4 * 3);
}
