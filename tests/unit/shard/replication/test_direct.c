/* The direct path between hosts: what was placed counts, and outlives the leader that placed it. */
#include <criterion/criterion.h>
#include <string.h>

#include "tests/unit/shard/small.h"

TestSuite(direct, .fini = small_close);

/* Volatile groups on three nodes; node 1 leads group 1, and may place entries with both others. */
static void start(void)
{
    small_open(3);
    small.memory_only = true;
    for (uint16_t id = 1; id <= 3; id++)
        small_start(id);
    cr_assert_eq(small_wait_leader(), 1);
    small_lane_open(1, 2);
    small_lane_open(1, 3);
    for (int i = 0; i < 3; i++)
        small_put("key", "first", 5);
    small_run(20 * SMALL_MS);
    cr_assert_eq(small_replica(2)->paxos.granted, 1);
    cr_assert_eq(small_replica(3)->paxos.granted, 1);
}

static void cut(uint16_t a, uint16_t b, bool apart)
{
    small.cut[a][b] = small.cut[b][a] = apart;
}

/* Group 2, which node 2 leads. */
static void start_second(void)
{
    for (uint16_t id = 1; id <= 3; id++) {
        const struct host_group group = {
            .group = 2, .epoch = 1, .memory_only = true, .replicas = {2, 1, 3}, .replica_count = 3};
        cr_assert_eq(host_group_add(small.nodes[id].host, &group), SLUICE_OK);
    }
    small_run(200 * SMALL_MS);
    cr_assert(host__replica(small.nodes[2].host, 2)->leading);
}

static struct paxos *second(uint16_t id)
{
    return &host__replica(small.nodes[id].host, 2)->paxos;
}

/* A message of node `from` without entries, as its process would send it. */
static size_t word(uint16_t from, uint32_t group, const struct paxos_message *facts, void *out)
{
    struct paxos_message message = *facts;
    struct peer_header header = {.magic = PEER_MAGIC,
                                 .version = PEER_VERSION,
                                 .kind = PEER_PAXOS,
                                 .group = group,
                                 .time = host_clock(small.nodes[from].host)->last};
    struct peer_paxos body;
    message.epoch = 1;
    message.incarnation = small.nodes[from].incarnation;
    message.instance = host__replica(small.nodes[from].host, group)->paxos.options.instance;
    peer_paxos_write(&message, &body);
    peer_header_seal(&header, &body, sizeof(body));
    memcpy(out, &header, sizeof(header));
    memcpy((uint8_t *)out + sizeof(header), &body, sizeof(body));
    return sizeof(header) + sizeof(body);
}

/* Node `from` asks node 3 for its vote in `group`, and names the leader's own word that its lease has ended. */
static void ask_for_vote(uint16_t from, uint32_t group, uint64_t round)
{
    uint64_t data[64];
    const struct paxos *voter = &host__replica(small.nodes[3].host, group)->paxos;
    const struct paxos_message message = {.type = PAXOS_PREPARE,
                                          .ballot = round << 16 | from,
                                          .first = voter->stable + 1,
                                          .stable = voter->stable,
                                          .last = voter->stable,
                                          .transfer = voter->promised};
    host_peer_message(small.nodes[3].host, from, data, word(from, group, &message, data));
}

/* A write that only node 1 and the memory of node 3 have, which has not looked there. */
static void write_unseen(struct small_link *link, const char *value)
{
    memset(link, 0, sizeof(*link));
    cut(1, 2, true);
    small.lanes[1][2].open = false;
    small.blind[3] = true;
    small_send_write(1, link, "key", value, strlen(value), 0);
    small_run(5 * SMALL_MS);
    cr_assert_eq(link->replies, 1);
    cr_assert_eq(link->header.status, SLUICE_OK);
    cr_assert_lt(small_replica(2)->paxos.last, small_replica(1)->paxos.stable);
    cr_assert_lt(small_replica(3)->paxos.last, small_replica(1)->paxos.stable);
}

static void expect(const char *value)
{
    char got[16] = "";
    cr_assert_eq(small_get("key", got, sizeof(got)), SLUICE_OK);
    cr_assert_str_eq(got, value);
}

Test(direct, what_was_acknowledged_from_memory_that_nobody_has_looked_at_outlives_the_leader)
{
    static struct small_link link;
    start();
    write_unseen(&link, "unseen");
    small_stop(1);
    cr_assert(small_wait_leader() != 1);
    cr_assert_eq(small_replica(3)->paxos.granted, 0);
    expect("unseen");
}

static bool no_promise_to_1(struct small_frame *frame)
{
    struct peer_header header;
    struct peer_paxos body;
    memcpy(&header, frame->data, sizeof(header));
    if (header.kind != PEER_PAXOS)
        return true;
    memcpy(&body, frame->data + sizeof(header), sizeof(body));
    return frame->to != 1 || body.type != PAXOS_PROMISE;
}

static uint64_t promised_before;

static bool promised_anew(void)
{
    return small_replica(3)->paxos.promised > promised_before;
}

Test(direct, and_a_leader_that_stood_again_before_it_ended)
{
    static struct small_link link;
    uint64_t data[64];
    start();
    write_unseen(&link, "unseen");
    /* It hears of a higher ballot, stands again, and has the vote of node 3, of which it never learns. */
    promised_before = small_replica(3)->paxos.promised;
    small.filter = no_promise_to_1;
    const struct paxos_message reject = {.type = PAXOS_REJECT, .ballot = 5 << 16 | 3};
    small_inject(3, 1, data, word(3, 1, &reject, data));
    cr_assert(small_until(promised_anew, 2000 * SMALL_MS));
    cr_assert_eq(paxos_ballot_node(small_replica(3)->paxos.promised), 1);
    small_stop(1);
    cr_assert(small_wait_leader() != 1);
    expect("unseen");
}

Test(direct, what_lies_in_the_memory_of_a_dead_process_is_made_good_before_its_next_one_votes)
{
    start();
    small.cut[1][2] = small.cut[2][1] = true;
    small.lanes[1][2].open = false;
    small_stop(3);
    small_start(3); /* and the path to the dead one lives on for a while */
    for (int i = 0; i < 10; i++)
        small_put("key", "second", 6);
    small_put("key", "last", 4);
    cr_assert_not(small_replica(3)->paxos.options.amnesiac);
    small_stop(1);
    cr_assert(small_wait_leader() != 1);
    expect("last");
}

Test(direct, a_group_that_leaves_takes_in_its_own_at_once_and_the_others_do_so_later)
{
    static struct small_link link;
    start();
    start_second();
    /* Node 1 leads both. */
    host_group_transfer(small.nodes[2].host, 2, 1);
    small_run(300 * SMALL_MS);
    cr_assert(host__replica(small.nodes[1].host, 2)->leading);
    small.shard = 2;
    for (int i = 0; i < 3; i++) {
        small_send_write(1, &link, "key", "other", 5, 0);
        small_run(5 * SMALL_MS);
    }
    cr_assert_eq(second(3)->granted, 1);
    small.blind[3] = true;
    for (int i = 0; i < 5; i++) {
        small.shard = i % 2 == 0 ? 1 : 2;
        small_send_write(1, &link, "key", "unseen", 6, 0);
        small_run(5 * SMALL_MS);
    }
    uint64_t last = small_replica(1)->paxos.last, other = second(1)->last;
    cr_assert_eq(small_replica(3)->paxos.last, last - 3);
    cr_assert_eq(second(3)->last, other - 2);
    ask_for_vote(2, 1, 7);
    cr_assert_eq(small_replica(3)->paxos.last, last);
    cr_assert_eq(small_replica(3)->paxos.promised, 7 << 16 | 2);
    cr_assert_eq(small_replica(3)->paxos.granted, 0);
    cr_assert_eq(second(3)->last, other - 2);
    cr_assert_eq(second(3)->granted, 1);
    cr_assert_eq(small.sealed, 1);
    host_flush(small.nodes[3].host);
    cr_assert_eq(second(3)->last, other);
    cr_assert_eq(second(3)->granted, 0);
    cr_assert_eq(second(3)->promised, second(1)->ballot, "it follows on");
}

Test(direct, a_second_group_that_leaves_in_the_same_round_has_its_own_first)
{
    static struct small_link link;
    start();
    start_second();
    host_group_transfer(small.nodes[2].host, 2, 1);
    small_run(300 * SMALL_MS);
    small.shard = 2;
    for (int i = 0; i < 3; i++) {
        small_send_write(1, &link, "key", "other", 5, 0);
        small_run(5 * SMALL_MS);
    }
    small.blind[3] = true;
    small_send_write(1, &link, "key", "unseen", 6, 0);
    small_run(5 * SMALL_MS);
    cr_assert_eq(second(3)->last, second(1)->last - 1);
    ask_for_vote(2, 1, 7);
    ask_for_vote(2, 2, 7);
    cr_assert_eq(second(3)->last, second(1)->last);
    cr_assert_eq(second(3)->promised, 7 << 16 | 2);
    cr_assert_eq(small.sealed, 1, "the path was sealed already");
}

Test(direct, paths_of_two_leaders_are_fenced_one_within_the_other)
{
    static struct small_link link;
    uint64_t data[64];
    start();
    start_second();
    small_lane_open(2, 3);
    small.shard = 2;
    for (int i = 0; i < 3; i++) {
        small_send_write(2, &link, "key", "other", 5, 0);
        small_run(5 * SMALL_MS);
    }
    cr_assert_eq(second(3)->granted, 2);
    small.blind[3] = true;
    small_send_write(2, &link, "key", "unseen", 6, 0);
    small.shard = 1;
    small_send_write(1, &link, "key", "unseen", 6, 0);
    small_run(5 * SMALL_MS);
    uint64_t last = small_replica(1)->paxos.last, other = second(2)->last;
    cr_assert_eq(small_replica(3)->paxos.last, last - 1);
    cr_assert_eq(second(3)->last, other - 1);
    /* Node 1 leads group 2 as well by now, and says so by its path. */
    const struct paxos_message first_word = {.type = PAXOS_ACCEPT, .ballot = 9 << 16 | 1, .first = other + 1};
    small_lane_place(1, 3, data, word(1, 2, &first_word, data));
    ask_for_vote(2, 1, 7);
    cr_assert_eq(small_replica(3)->paxos.last, last);
    cr_assert_eq(second(3)->promised, second(2)->ballot);
    host_flush(small.nodes[3].host);
    cr_assert_eq(small.sealed, 2);
    cr_assert_eq(second(3)->promised, 9 << 16 | 1);
    cr_assert_eq(second(3)->last, other, "what the former leader had placed is kept");
    cr_assert_eq(second(3)->granted, 0);
}

Test(direct, a_new_path_seals_the_former_one_and_takes_in_what_lies_there)
{
    static struct small_link link;
    start();
    small.blind[3] = true;
    small_send_write(1, &link, "key", "unseen", 6, 0);
    small_run(2 * SMALL_MS);
    cr_assert_lt(small_replica(3)->paxos.last, small_replica(1)->paxos.last);
    host_direct_in(small.nodes[3].host, 1, small.nodes[1].incarnation, 99);
    cr_assert_eq(small.sealed, 1);
    cr_assert_eq(small_replica(3)->paxos.last, small_replica(1)->paxos.last);
    cr_assert_eq(small_replica(3)->paxos.granted, 0);
    /* Of the new one the sender does not know: nothing counts by it. */
    small.blind[3] = false;
    small_put("key", "after", 5);
    small_run(20 * SMALL_MS);
    expect("after");
}

Test(direct, a_path_that_goes_down_has_told_everything)
{
    static struct small_link link;
    start();
    small.blind[3] = true;
    small_send_write(1, &link, "key", "unseen", 6, 0);
    small_run(2 * SMALL_MS);
    small.lanes[1][3].open = false;
    small_lane_look(1, 3);
    cr_assert_eq(small_replica(3)->paxos.last, small_replica(1)->paxos.last);
    host_direct_in_down(small.nodes[3].host, 1);
    cr_assert_eq(small_replica(3)->paxos.granted, 0);
    host_direct_in_down(small.nodes[3].host, 1);
    ask_for_vote(2, 1, 7);
    cr_assert_eq(small_replica(3)->paxos.promised, 7 << 16 | 2, "nothing is left to fence");
    cr_assert_eq(small.sealed, 0);
}

Test(direct, where_the_path_has_ended_messages_go_otherwise)
{
    start();
    small.lanes[1][2].open = small.lanes[1][3].open = false;
    for (int i = 0; i < 100; i++)
        small_put("key", "value", 5);
    cr_assert_eq(small.nodes[1].host->pairs.peers[2].direct_out, 0);
    cr_assert_not(host_direct_placing(small.nodes[1].host, 2));
    expect("value");
    small_lane_open(1, 2);
    for (int i = 0; i < 100; i++)
        small_put("key", "again", 5);
    cr_assert_gt(small.lanes[1][2].sent, 50);
    expect("again");
}

Test(direct, what_is_no_entry_is_not_taken_from_a_path)
{
    uint64_t data[64];
    start();
    const struct paxos_message vote = {.type = PAXOS_PREPARE, .ballot = 9 << 16 | 1, .first = 1};
    uint64_t promised = small_replica(3)->paxos.promised;
    host_direct_message(small.nodes[3].host, 1, data, word(1, 1, &vote, data));
    cr_assert_eq(small_replica(3)->paxos.promised, promised);
    cr_assert_eq(small.sealed, 0);
}

Test(direct, a_node_wants_a_path_where_it_leads_a_group_that_is_held_in_memory)
{
    start();
    cr_assert(host_direct_wanted(small.nodes[1].host, 2));
    cr_assert(host_direct_wanted(small.nodes[1].host, 3));
    cr_assert_not(host_direct_wanted(small.nodes[1].host, 4));
    cr_assert_not(host_direct_wanted(small.nodes[2].host, 3));
}
