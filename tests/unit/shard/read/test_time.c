/* Reads at a time: who may answer them, and what they wait for. */
#include <criterion/criterion.h>
#include <string.h>

#include "protocol/query/layout__.h"
#include "tests/unit/shard/small.h"

static void start(void)
{
    small_open(3);
    for (uint16_t id = 1; id <= 3; id++)
        small_start(id);
    small_put("key", "old", 3);
}

TestSuite(shard_time, .init = start, .fini = small_close);

static void ask(uint16_t id, struct small_link *link, uint64_t at, uint64_t after, uint32_t flags)
{
    uint8_t data[sizeof(struct wire_header) + sizeof(struct wire_query) + 8] __attribute__((aligned(8))) = {0};
    const struct wire_query query = {
        .version = 1, .key_size = 3, .flags = at == 0 ? 0 : WIRE_QUERY_AT, .at = at, .length = UINT64_MAX};
    const struct wire_header header = {.magic = WIRE_MAGIC,
                                       .version = WIRE_VERSION,
                                       .type = WIRE_GET,
                                       .body_size = sizeof(query) + 3,
                                       .request_id = 7,
                                       .shard = 1,
                                       .flags = flags,
                                       .after = after};
    memset(link, 0, sizeof(*link));
    memcpy(data, &header, sizeof(header));
    memcpy(data + sizeof(header), &query, sizeof(query));
    memcpy(data + sizeof(header) + sizeof(query), "key", 3);
    host_client_message(small.nodes[id].host, link, data, sizeof(header) + header.body_size);
}

static struct small_link first;

static bool answered(void)
{
    return first.replies > 0;
}

static uint64_t now_at(uint16_t id)
{
    return host_time(small.nodes[id].host);
}

Test(shard_time, only_the_first_read_of_now_after_a_while_waits)
{
    small_run(2000 * SMALL_MS);
    uint16_t leader = small_wait_leader();
    ask(leader, &first, now_at(leader), 0, 0);
    cr_assert_not(answered(), "nobody had been asked to hold a ceiling");
    cr_assert(small_until(answered, 100 * SMALL_MS) && first.header.status == SLUICE_OK);
    for (int i = 0; i < 200; i++) {
        struct small_link link;
        small_run(7 * SMALL_MS);
        ask(leader, &link, now_at(leader), 0, 0);
        cr_assert_eq(link.replies, 1, "read %d waited", i);
        cr_assert_eq(link.header.status, SLUICE_OK);
    }
}

Test(shard_time, where_there_are_writes_not_even_the_first_read_of_now_waits)
{
    small_run(2000 * SMALL_MS);
    small_put("key", "new", 3);
    small_run(5 * SMALL_MS);
    ask(small_wait_leader(), &first, now_at(small_wait_leader()), 0, 0);
    cr_assert(answered() && first.header.status == SLUICE_OK);
}

Test(shard_time, a_time_that_was_read_once_is_served_by_each_replica_without_a_leader)
{
    small_run(2000 * SMALL_MS);
    uint16_t leader = small_wait_leader();
    uint64_t at = now_at(leader);
    ask(leader, &first, at, 0, 0);
    cr_assert(small_until(answered, 100 * SMALL_MS));
    small_run(200 * SMALL_MS);
    memset(small.cut, true, sizeof(small.cut));
    small_run(2000 * SMALL_MS);
    for (uint16_t id = 1; id <= 3; id++) {
        struct small_link link;
        ask(id, &link, at, 0, 0);
        cr_assert(link.replies == 1 && link.header.status == SLUICE_OK, "node %u: %u", id, link.header.status);
        ask(id, &link, now_at(id), 0, 0);
        cr_assert(link.replies == 1 && link.header.status == SLUICE_UNAVAILABLE, "nobody can close this time");
    }
}

Test(shard_time, a_read_of_a_distant_time_costs_no_disk_anything)
{
    small_run(2000 * SMALL_MS);
    uint16_t leader = small_wait_leader();
    uint64_t before = small.nodes[leader].tickets;
    ask(leader, &first, now_at(leader) + 3600 * NS_PER_S, 0, 0);
    small_run(1000 * SMALL_MS);
    cr_assert_not(answered());
    cr_assert_eq(small.nodes[leader].tickets, before);
}

/* A former leader that has not heard of the next one holds no lease, but leads as far as it knows. */
Test(shard_time, a_stable_read_with_a_token_is_never_answered_from_before_it)
{
    uint16_t former = small_wait_leader();
    small_replica(former)->paxos.options.election_ns = 3600 * NS_PER_S;
    small_cut_off(former);
    small_run(1500 * SMALL_MS);
    uint16_t next = 0;
    for (uint16_t id = 1; id <= 3; id++)
        next = id != former && small_replica(id)->leading ? id : next;
    cr_assert(next != 0 && small_replica(former)->leading);
    static struct small_link link;
    small_send_write(next, &link, "key", "new", 3, 0);
    small_run(20 * SMALL_MS);
    cr_assert(link.replies == 1 && link.header.status == SLUICE_OK);
    uint64_t token = now_at(next);
    ask(former, &first, 0, 0, WIRE_FLAG_STABLE);
    cr_assert(answered(), "without a token it may be old");
    ask(former, &first, 0, token, WIRE_FLAG_STABLE);
    small_run(100 * SMALL_MS);
    cr_assert_not(answered() && first.header.status == SLUICE_OK, "an answer from before the token");
}

Test(shard_time, a_process_that_was_halted_within_a_round_takes_nobody_for_one_whose_clock_is_ahead)
{
    uint16_t leader = small_wait_leader();
    host_begin(small.nodes[leader].host);
    small.now += 3000 * SMALL_MS;
    ask(leader, &first, 0, small.wall + small.now, WIRE_FLAG_STABLE);
    cr_assert_not(answered() && first.header.status == SLUICE_INVALID);
    ask(leader, &first, 0, small.wall + small.now + NS_PER_S, WIRE_FLAG_STABLE);
    cr_assert(answered() && first.header.status == SLUICE_INVALID, "this one's is");
}

static uint32_t status_at(uint64_t at)
{
    ask(small_wait_leader(), &first, at, 0, 0);
    cr_assert(small_until(answered, 1000 * SMALL_MS));
    return first.header.status;
}

static uint32_t watch_status(uint64_t from)
{
    uint8_t data[sizeof(struct wire_header) + sizeof(struct wire_query) + 8] __attribute__((aligned(8))) = {0};
    const struct wire_query query = {
        .version = 1, .kind = WIRE_PATTERN_KEY, .key_size = 3, .flags = WIRE_QUERY_FROM_TIME, .from = from};
    const struct wire_header header = {.magic = WIRE_MAGIC,
                                       .version = WIRE_VERSION,
                                       .type = WIRE_WATCH,
                                       .body_size = sizeof(query) + 3,
                                       .request_id = 8,
                                       .shard = 1};
    memset(&first, 0, sizeof(first));
    memcpy(data, &header, sizeof(header));
    memcpy(data + sizeof(header), &query, sizeof(query));
    memcpy(data + sizeof(header) + sizeof(query), "key", 3);
    host_client_message(small.nodes[small_wait_leader()].host, &first, data, sizeof(header) + header.body_size);
    small_run(5 * SMALL_MS);
    return first.replies > 0 ? first.header.status : SLUICE_OK;
}

Test(shard_time, what_was_before_a_lost_memory_is_never_told_as_if_nothing_had_been)
{
    uint64_t before = now_at(small_wait_leader());
    small_close();
    small_open(3);
    small.now += 5000 * SMALL_MS;
    small.memory_only = true;
    small.epoch = 2;
    for (uint16_t id = 1; id <= 3; id++)
        small_start(id);
    small_wait_leader();
    small_run(10 * SMALL_MS);
    uint64_t since = now_at(small_wait_leader());
    cr_assert_eq(status_at(since), SLUICE_NOT_FOUND);
    cr_assert_eq(status_at(before), SLUICE_EPOCH_LOST);
    cr_assert_eq(watch_status(before), SLUICE_EPOCH_LOST);
    cr_assert_eq(watch_status(since), SLUICE_OK);
    small_put("key", "new", 3);
    cr_assert_eq(status_at(before), SLUICE_EPOCH_LOST);
    cr_assert_eq(status_at(now_at(small_wait_leader())), SLUICE_OK);
}

static enum sluice_status status_for_a_client_ahead(void)
{
    uint16_t leader = small_wait_leader();
    const struct wire_header header = {.magic = WIRE_MAGIC,
                                       .version = WIRE_VERSION,
                                       .type = WIRE_GET,
                                       .request_id = 7,
                                       .shard = 1,
                                       .time = now_at(leader) + NS_PER_S};
    memset(&first, 0, sizeof(first));
    host_client_message(small.nodes[leader].host, &first, (const uint8_t *)&header, sizeof(header));
    cr_assert(answered());
    return (enum sluice_status)first.header.status;
}

Test(shard_time, a_client_that_has_seen_a_later_time_is_told_to_retry)
{
    small_run(2000 * SMALL_MS);
    cr_assert_eq(status_for_a_client_ahead(), SLUICE_AGAIN, "also by a node that trusts its clock");
    small.wall -= 3600 * NS_PER_S;
    small_run(5000 * SMALL_MS);
    cr_assert_eq(status_for_a_client_ahead(), SLUICE_AGAIN);
}
