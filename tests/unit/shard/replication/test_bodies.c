/* Values that are handed on by reference, and large writes that are staged. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/shard/replication/replication__.h"
#include "tests/unit/shard/small.h"

#define LARGE 2000U

static uint8_t value[LARGE];
static uint16_t leader, follower, other;
static struct {
    uint64_t slow; /* a mask of the nodes whose stream of bodies stands still */
    struct small_frame *held[256];
    uint32_t held_count;
    uint16_t loses;     /* bodies for this node are lost */
    uint16_t misses;    /* so are its consensus messages */
    uint16_t repeats;   /* it gets those again at the release */
    uint32_t copies[4]; /* of a value, by receiver */
} network;

static bool watch(struct small_frame *frame)
{
    struct peer_header header;
    memcpy(&header, frame->data, sizeof(header));
    const bool repeated = header.kind == PEER_PAXOS && frame->to == network.repeats;
    if (header.kind == PEER_PAXOS && frame->to == network.misses)
        return false;
    if (repeated || (header.kind == PEER_BODY && (network.slow & paxos_mask(frame->to)) != 0)) {
        struct small_frame *copy = malloc(sizeof(*frame) + frame->size);
        ASSERT(copy != NULL && network.held_count < 256);
        network.held[network.held_count++] = memcpy(copy, frame, sizeof(*frame) + frame->size);
        return repeated;
    }
    network.copies[frame->to] += (uint32_t)(frame->size / LARGE);
    return header.kind != PEER_BODY || frame->size < LARGE || frame->to != network.loses;
}

static void release(void)
{
    network.slow = network.repeats = 0;
    for (uint32_t i = 0; i < network.held_count; i++) {
        small_inject(network.held[i]->from, network.held[i]->to, network.held[i]->data, network.held[i]->size);
        free(network.held[i]);
    }
    network.held_count = 0;
    small_run(20 * SMALL_MS);
}

static void begin_with(bool memory_only)
{
    memset(&network, 0, sizeof(network));
    memset(value, 'v', sizeof(value));
    small_open(3);
    small.options.large_bytes = LARGE / 2;
    small.memory_only = memory_only;
    small.filter = watch;
    for (uint16_t id = 1; id <= 3; id++)
        small_start(id);
    small_put("small", "1", 1);
    leader = small_leader();
    follower = (uint16_t)(leader % 3 + 1);
    other = (uint16_t)(follower % 3 + 1);
}

static void begin(void)
{
    begin_with(false);
}

/* All replicas have applied the same log, and hold nothing beside it. */
static void end(void)
{
    release();
    for (uint16_t id = 1; id <= 3; id++)
        if (small.nodes[id].up) {
            cr_assert_eq(small_replica(id)->paxos.stable, small_replica(small_leader())->paxos.last);
            cr_assert_eq(small.nodes[id].host->load_bytes, 0);
        }
    small_close();
}

static bool holds(uint16_t id, const char *key, const void *expected, size_t size)
{
    struct version found;
    if (versions_latest(small_replica(id)->versions, (struct slice){key, strlen(key)}, true, &found) != SLUICE_OK)
        return false;
    const bool same = found.value_size == size && memcmp(found.value, expected, size) == 0;
    version_release(&found);
    return same;
}

static void stage(struct small_link *link, uint64_t slow)
{
    network.slow = slow;
    small_send_write(leader, link, "large", value, LARGE, 0);
    small_run(5 * SMALL_MS);
}

Test(bodies, small_writes_pass_a_large_one_that_then_crosses_each_link_once)
{
    struct small_link link = {0};
    begin();
    stage(&link, ~paxos_mask(leader));
    small_send_write(leader, &link, "small", "2", 1, 0);
    small_run(SMALL_MS);
    cr_assert(link.replies == 1 && holds(leader, "small", "2", 1));
    release();
    cr_assert(link.replies == 2 && holds(follower, "large", value, LARGE));
    cr_assert(network.copies[follower] == 1 && network.copies[other] == 1);
    end();
}

Test(bodies, a_staged_write_does_not_make_the_shard_too_busy_for_small_ones)
{
    static uint8_t huge[2 << 20];
    struct small_link large = {0}, link = {0};
    begin();
    network.slow = paxos_mask(leader);
    small_send_write(leader, &large, "large", huge, sizeof(huge), 0);
    small_run(500 * SMALL_MS);
    small_send_write(leader, &link, "small", "2", 1, 0);
    small_run(SMALL_MS);
    cr_assert(large.replies == 0 && link.replies == 1 && link.header.status == SLUICE_OK);
    end();
}

Test(bodies, writes_of_one_client_to_one_key_keep_their_order)
{
    struct small_link link = {0};
    begin();
    stage(&link, ~paxos_mask(leader));
    small_send_write(leader, &link, "large", "later", 5, 0);
    release();
    cr_assert(link.replies == 2 && holds(follower, "large", "later", 5));
    end();
}

Test(bodies, a_slow_follower_delays_no_commit_and_gets_no_second_copy)
{
    struct small_link link = {0};
    begin();
    stage(&link, paxos_mask(follower));
    cr_assert(link.replies == 1 && link.header.status == SLUICE_OK);
    small_put("small", "2", 1);
    small_run(2000 * SMALL_MS);
    release();
    cr_assert(holds(follower, "large", value, LARGE));
    cr_assert_eq(network.copies[follower], 1);
    end();
}

Test(bodies, a_follower_that_lags_gets_no_second_copy_by_the_direct_path)
{
    struct small_link link = {0};
    begin_with(true);
    small_lane_open(leader, follower);
    small_put("small", "2", 1);
    small_run(20 * SMALL_MS);
    network.misses = follower;
    stage(&link, 0);
    cr_assert(link.replies == 1 && !holds(follower, "large", value, LARGE));
    network.misses = 0;
    const uint64_t placed = small.lanes[leader][follower].sent;
    small_run(500 * SMALL_MS);
    cr_assert(holds(follower, "large", value, LARGE) && network.copies[follower] == 1);
    cr_assert_eq(small.lanes[leader][follower].sent, placed);
    small_put("small", "3", 1);
    cr_assert_gt(small.lanes[leader][follower].sent, placed);
    end();
}

Test(bodies, a_reference_that_overtakes_the_direct_path_does_not_stall_the_shard)
{
    struct small_link link = {0};
    begin_with(true);
    small_lane_open(leader, follower);
    small_put("small", "2", 1);
    small_stop(other);
    small_run(20 * SMALL_MS);
    small.blind[follower] = true;
    small_put("small", "3", 1);
    stage(&link, 0);
    small.blind[follower] = false;
    small_run(2 * SMALL_MS);
    cr_assert(link.replies == 1 && link.header.status == SLUICE_OK);
    end();
}

Test(bodies, a_repeated_accept_asks_for_no_bytes)
{
    struct small_link link = {0};
    begin();
    network.repeats = follower;
    stage(&link, 0);
    release();
    cr_assert_eq(small.nodes[follower].host->figures.references_missed, 0);
    end();
}

Test(bodies, a_write_commits_although_the_only_follower_lost_its_body)
{
    struct small_link link = {0};
    begin();
    small_stop(other);
    network.loses = follower;
    stage(&link, 0);
    small_run(1200 * SMALL_MS);
    cr_assert(link.replies == 1 && link.header.status == SLUICE_OK && holds(follower, "large", value, LARGE));
    end();
}

Test(bodies, a_change_of_leader_redirects_a_staged_write)
{
    struct small_link link = {0};
    begin();
    stage(&link, paxos_mask(leader));
    host_group_transfer(small.nodes[leader].host, 1, follower);
    small_run(200 * SMALL_MS);
    cr_assert(link.replies == 1 && link.header.status == SLUICE_NOT_LEADER && !holds(follower, "large", value, LARGE));
    end();
}

Test(bodies, a_staged_write_is_refused_if_the_disk_has_filled_meanwhile)
{
    struct small_link link = {0};
    begin();
    stage(&link, paxos_mask(leader));
    disk_report(small.nodes[leader].host, DISK_NO_PUTS, 1);
    release();
    cr_assert(link.replies == 1 && link.header.status == SLUICE_STORAGE_FULL);
    end();
}

Test(bodies, a_client_that_disconnects_leaves_nothing_behind)
{
    struct small_link link = {0};
    begin();
    stage(&link, paxos_mask(leader));
    host_client_down(small.nodes[leader].host, &link);
    end();
    cr_assert_eq(link.replies, 0);
}

static struct wire_reference put_source(void)
{
    struct entry entry;
    small_put("source", value, LARGE);
    cr_assert_eq(replica__entry(small_replica(leader), small_replica(leader)->paxos.last, &entry), SLUICE_OK);
    buf_unref(entry.body);
    return (struct wire_reference){.magic = REFERENCE_MAGIC,
                                   .group = 1,
                                   .epoch = 1,
                                   .index = entry.index,
                                   .ballot = entry.ballot,
                                   .time = entry.time,
                                   .size = LARGE};
}

static struct wire_header hand_on(struct wire_reference reference)
{
    struct small_link link = {0};
    struct {
        struct wire_header header;
        struct wire_reference reference;
        struct wire_command command;
        struct wire_operation operation;
        char key[8];
    } request = {.reference = reference, .key = "copy"};
    request.operation = (struct wire_operation){
        .kind = WIRE_PUT, .key_size = 4, .value_size = LARGE, .size = (uint32_t)wire_operation_bytes(4, 0, LARGE)};
    request.command = (struct wire_command){.version = 1,
                                            .kind = WIRE_COMMAND_WRITE,
                                            .operation_count = 1,
                                            .size = (uint32_t)sizeof(request.command) + request.operation.size};
    request.header = (struct wire_header){
        .magic = WIRE_MAGIC,
        .version = WIRE_VERSION,
        .type = WIRE_WRITE,
        .body_size = sizeof(request) - sizeof(request.header),
        .shard = 1,
        .flags = WIRE_FLAG_REFERENCE,
        .body_crc = crc32c_extend(crc32c(&request.command, request.command.size - LARGE), value, LARGE)};
    host_client_message(small.nodes[leader].host, &link, &request, sizeof(request));
    small_run(20 * SMALL_MS);
    cr_assert_eq(link.replies, 1);
    return link.header;
}

Test(bodies, a_value_that_is_handed_on_crosses_no_link_again)
{
    begin();
    cr_assert_eq(hand_on(put_source()).status, SLUICE_OK);
    cr_assert(holds(follower, "copy", value, LARGE) && network.copies[follower] == 1);
    end();
}

Test(bodies, a_follower_that_catches_up_finds_the_source_in_the_same_message)
{
    begin();
    small.nodes[leader].host->options.large_bytes = 4 * LARGE;
    small_stop(follower);
    cr_assert_eq(hand_on(put_source()).status, SLUICE_OK);
    small_start(follower);
    small_run(1000 * SMALL_MS);
    cr_assert(holds(follower, "copy", value, LARGE) && network.copies[follower] == 1);
    end();
}

Test(bodies, a_reference_must_match_in_every_field_and_in_its_checksum)
{
    begin();
    const struct wire_reference good = put_source();
    struct wire_reference bad[7] = {good, good, good, good, good, good, good};
    bad[0].group++;
    bad[1].epoch++;
    bad[2].index++;
    bad[3].ballot++;
    bad[4].time++;
    bad[5].operation++;
    bad[6].size += 8;
    for (size_t i = 0; i < 7; i++)
        cr_assert_eq(hand_on(bad[i]).flags, WIRE_FLAG_REFERENCE, "reference %zu", i);
    value[0]++;
    cr_assert_eq(hand_on(good).status, SLUICE_AGAIN);
    end();
}
