/* Patches: settled once by the leader, in order with all other writes, and the same on every replica. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/versions/delta.h"
#include "protocol/lambda/parked_retry.h"
#include "protocol/lambda/run.h"
#include "protocol/query/layout__.h"
#include "tests/unit/shard/small.h"

static void start(void)
{
    small_open(3);
    for (uint16_t id = 1; id <= 3; id++)
        small_start(id);
    small_wait_leader();
}

TestSuite(patch, .init = start, .fini = small_close, .timeout = 60);

static void send(struct small_link *link, const char *key, enum wire_codec codec, const char *patch,
                 uint64_t if_version)
{
    memset(link, 0, sizeof(*link));
    small_send_patch(small_wait_leader(), link, key, codec, patch, strlen(patch), if_version);
}

static enum sluice_status patch(const char *key, enum wire_codec codec, const char *text, uint64_t if_version)
{
    struct small_link link;
    send(&link, key, codec, text, if_version);
    small_run(30 * SMALL_MS);
    cr_assert_eq(link.replies, 1);
    return (enum sluice_status)link.header.status;
}

static void expect(const char *key, const char *wanted)
{
    char value[4096];
    cr_assert_eq(small_get(key, value, sizeof(value)), SLUICE_OK);
    cr_assert_str_eq(value, wanted);
    /* Every replica rebuilds the same. */
    small_run(50 * SMALL_MS);
    for (uint16_t id = 1; id <= 3; id++) {
        struct version version;
        cr_assert_eq(versions_latest(small_replica(id)->versions, (struct slice){key, strlen(key)}, true, &version),
                     SLUICE_OK);
        cr_assert_eq(version.value_size, strlen(wanted));
        cr_assert_eq(memcmp(version.value, wanted, version.value_size), 0, "node %u", id);
        version_release(&version);
    }
}

Test(patch, makes_the_next_version_of_what_is_there)
{
    small_put("doc", "{\"a\":1}", 7);
    cr_assert_eq(patch("doc", WIRE_CODEC_MERGE, "{\"b\":2}", 0), SLUICE_OK);
    expect("doc", "{\"a\":1,\"b\":2}");
    cr_assert_eq(patch("doc", WIRE_CODEC_APPEND, "\n", 2), SLUICE_OK);
    expect("doc", "{\"a\":1,\"b\":2}\n");
    cr_assert_eq(patch("doc", WIRE_CODEC_APPEND, "\n", 2), SLUICE_CONDITION_FAILED);
}

Test(patch, of_nothing_or_of_a_deleted_object_is_refused)
{
    cr_assert_eq(patch("none", WIRE_CODEC_APPEND, "x", 0), SLUICE_NOT_FOUND);
}

static enum sluice_status append_as_lambda(void)
{
    struct small_link link = {};
    struct {
        struct wire_header header;
        struct wire_command command;
        struct wire_run run;
        struct wire_operation operation;
        [[gnu::nonstring]] char key[8];
        struct wire_delta delta;
        [[gnu::nonstring]] char text[8];
    } message = {
        .header = {.magic = WIRE_MAGIC, .version = WIRE_VERSION, .type = WIRE_WRITE, .request_id = 1, .shard = 1},
        .command = {.version = RUN_COMMAND_VERSION, .kind = WIRE_COMMAND_WRITE, .operation_count = 1},
        .run = {.size = sizeof(message.run), .origin.id = 1},
        .operation = {.kind = WIRE_PATCH, .key_size = 8, .value_size = sizeof(message.delta) + 8},
        .key = "new/list",
        .delta = {.codec = WIRE_CODEC_APPEND, .bytes = 8},
        .text = "an entry"};
    message.operation.size = (uint32_t)wire_operation_bytes(8, 0, message.operation.value_size);
    message.command.size = message.header.body_size = sizeof(message) - sizeof(message.header);
    message.header.body_crc = crc32c(&message.command, message.command.size);
    host_client_message(small.nodes[small_wait_leader()].host, &link, &message, sizeof(message));
    small_run(30 * SMALL_MS);
    cr_assert_eq(link.replies, 1);
    return (enum sluice_status)link.header.status;
}

Test(patch, of_a_lambda_creates_its_key_only_once_every_replica_can_apply_that)
{
    struct host *leader = small.nodes[small_wait_leader()].host;
    host_set_level(leader, PARKED_RETRY_LEVEL - 1);
    cr_assert_eq(append_as_lambda(), SLUICE_NOT_FOUND);
    host_set_level(leader, PARKED_RETRY_LEVEL);
    host_set_level(leader, 1); /* a map that is replayed after a restart */
    cr_assert_eq(append_as_lambda(), SLUICE_OK);
    expect("new/list", "an entry");
}

Test(patch, that_does_not_fit_is_refused_with_words_and_changes_nothing)
{
    struct small_link link;
    small_put("text", "plain", 5);
    send(&link, "text", WIRE_CODEC_MERGE, "{}", 0);
    small_run(30 * SMALL_MS);
    cr_assert_eq(link.header.status, SLUICE_UNPROCESSABLE);
    cr_assert_neq(memmem(link.body, link.size, "JSON", 4), NULL);
    send(&link, "text", WIRE_CODEC_MERGE, "{", 0);
    cr_assert_eq(link.header.status, SLUICE_INVALID, "malformed whatever it meets");
    cr_assert_neq(memmem(link.body, link.size, "at byte 2", 9), NULL, "%.*s", (int)link.size, (char *)link.body);
    expect("text", "plain");
}

Test(patch, many_at_once_apply_one_after_another_in_one_round)
{
    static struct small_link links[30];
    struct host_figures before, after;
    uint16_t leader = small_wait_leader();
    char text[8], wanted[200] = "0";
    small_put("log", "0", 1);
    host_figures(small.nodes[leader].host, &before);
    for (uint32_t i = 0; i < 30; i++) {
        snprintf(text, sizeof(text), " %u", i);
        strcat(wanted, text);
        send(&links[i], "log", WIRE_CODEC_APPEND, text, 0);
    }
    small_run(50 * SMALL_MS);
    for (uint32_t i = 0; i < 30; i++)
        cr_assert(links[i].replies == 1 && links[i].header.status == SLUICE_OK);
    host_figures(small.nodes[leader].host, &after);
    cr_assert_eq(after.patches - before.patches, 30, "each was settled once");
    expect("log", wanted);
}

Test(patch, meets_other_writes_of_its_key_and_is_settled_on_what_they_left)
{
    static struct small_link puts[200], patches[20];
    char text[40], value[4096];
    small_put("busy", "begin", 5);
    uint16_t leader = small_wait_leader();
    uint32_t patched = 0;
    /* In each round a put; now and then a patch, which by the time that it is applied has met some. */
    for (uint32_t i = 0; i < 200; i++) {
        snprintf(text, sizeof(text), "put %u", i);
        small_send_write(leader, &puts[i], "busy", text, strlen(text), 0);
        if (i % 10 == 5)
            small_send_patch(leader, &patches[patched++], "busy", WIRE_CODEC_APPEND, "+", 1, 0);
        if (i % 3 == 0)
            small_run(SMALL_MS);
    }
    small_run(100 * SMALL_MS);
    for (uint32_t i = 0; i < 200; i++)
        cr_assert(puts[i].replies == 1 && puts[i].header.status == SLUICE_OK);
    for (uint32_t i = 0; i < patched; i++) {
        struct wire_record_view view;
        size_t offset = 0;
        struct version before, after;
        cr_assert(patches[i].replies == 1 && patches[i].header.status == SLUICE_OK, "status %u",
                  patches[i].header.status);
        cr_assert_eq(wire_record_next(patches[i].body, patches[i].size, &offset, &view), 1);
        struct versions *versions = small_replica(leader)->versions;
        const struct slice key = {"busy", 4};
        cr_assert_eq(versions_by_version(versions, key, view.record->version, true, &after), SLUICE_OK);
        cr_assert_eq(versions_by_version(versions, key, view.record->version - 1, true, &before), SLUICE_OK);
        cr_assert_eq(after.value_size, before.value_size + 1);
        cr_assert_eq(memcmp(after.value, before.value, before.value_size), 0);
        version_release(&before);
        version_release(&after);
    }
    cr_assert_eq(small_get("busy", value, sizeof(value)), SLUICE_OK);
}

/* What the second patch builds on is the first one's outcome, not another version of the same number. */
Test(patch, several_behind_another_write_build_on_what_that_left)
{
    static struct small_link put, patches[4];
    static const char *const texts[] = {"+a", "+b", "+c", "+d"};
    char value[64];
    uint16_t leader = small_wait_leader();
    small_put("doc", "one", 3);
    small_send_write(leader, &put, "doc", "two", 3, 0);
    for (uint32_t i = 0; i < 4; i++)
        send(&patches[i], "doc", WIRE_CODEC_APPEND, texts[i], 0);
    small_run(100 * SMALL_MS);
    cr_assert_eq(put.header.status, SLUICE_OK);
    for (uint32_t i = 0; i < 4; i++)
        cr_assert(patches[i].replies == 1 && patches[i].header.status == SLUICE_OK);
    cr_assert_eq(small_get("doc", value, sizeof(value)), SLUICE_OK);
    cr_assert_eq(strlen(value), 3 + 4 * 2, "%s", value);
    cr_assert_eq(strncmp(value, "two", 3), 0, "%s", value);
    for (uint32_t i = 0; i < 4; i++)
        cr_assert_not_null(strstr(value, texts[i]), "%s", value);
}

/* Somebody who writes again with each frame that reaches the leader: there is always such a write in the log. */
static struct {
    uint16_t leader;
    uint32_t sent;
    void (*send)(struct small_link *link);
    struct small_link links[3000];
} rival;

static bool write_again(struct small_frame *frame)
{
    if (frame->to == rival.leader && rival.sent < sizeof(rival.links) / sizeof(rival.links[0]))
        rival.send(&rival.links[rival.sent++]);
    return true;
}

static void begin_writing(void (*rivals)(struct small_link *link))
{
    small_put("key0", "v", 1);
    small_put("key1", "v", 1);
    memset(&rival, 0, sizeof(rival));
    rival.leader = small_wait_leader();
    rival.send = rivals;
    small.filter = write_again;
    while (rival.sent < 20)
        small_run(SMALL_MS);
}

static void expect_through(const struct small_link *link)
{
    for (int i = 0; i < 200 && link->replies == 0; i++)
        small_run(SMALL_MS);
    small.filter = NULL;
    cr_assert(link->replies == 1 && link->header.status == SLUICE_OK, "%u replies after %u other writes", link->replies,
              rival.sent);
    small_run(100 * SMALL_MS);
    for (uint32_t i = 0; i < rival.sent; i++)
        cr_assert(rival.links[i].replies == 1 &&
                      (rival.links[i].header.status == SLUICE_OK || rival.links[i].header.status == SLUICE_BUSY),
                  "write %u: %u replies, status %u", i, rival.links[i].replies, rival.links[i].header.status);
}

static void put_one(struct small_link *link)
{
    small_send_write(rival.leader, link, "key1", "w", 1, 0);
}

static void patch_both(struct small_link *link)
{
    small_send_patches(rival.leader, link, "key", 2, WIRE_CODEC_APPEND, "w", 1);
}

Test(patch, of_a_batch_gets_through_though_one_of_its_keys_is_written_all_the_time)
{
    static struct small_link link;
    begin_writing(put_one);
    small_send_patches(rival.leader, &link, "key", 2, WIRE_CODEC_APPEND, "+", 1);
    expect_through(&link);
    expect("key0", "v+");
}

Test(patch, gets_through_though_batches_patch_its_object_all_the_time)
{
    static struct small_link link;
    begin_writing(patch_both);
    send(&link, "key1", WIRE_CODEC_APPEND, "+", 0);
    expect_through(&link);
}

/* Else each of them costs all that wait behind it a round, and an entry each. */
Test(patch, whose_condition_fails_holds_up_none_behind_it)
{
    static struct small_link links[30];
    struct host_figures before, after;
    uint16_t leader = small_wait_leader();
    char wanted[32] = "0";
    small_put("log", "0", 1);
    host_figures(small.nodes[leader].host, &before);
    for (uint32_t i = 0; i < 30; i++) {
        send(&links[i], "log", WIRE_CODEC_APPEND, "+", i % 2 == 0 ? 0 : 100);
        strcat(wanted, i % 2 == 0 ? "+" : "");
    }
    small_run(100 * SMALL_MS);
    for (uint32_t i = 0; i < 30; i++)
        cr_assert(links[i].replies == 1 &&
                  links[i].header.status == (i % 2 == 0 ? SLUICE_OK : SLUICE_CONDITION_FAILED));
    host_figures(small.nodes[leader].host, &after);
    cr_assert_eq(after.patches - before.patches, 30, "%llu were settled",
                 (unsigned long long)(after.patches - before.patches));
    expect("log", wanted);
}

/* Or a pool that keeps so many bytes of its history would keep less of it. */
Test(patch, of_a_batch_that_is_refused_takes_nobodys_place)
{
    static struct small_link link;
    uint16_t leader = small_wait_leader();
    small_put("key0", "v", 1);
    uint64_t superseded = machine_superseded(small_replica(leader)->machine);
    small_send_patches(leader, &link, "key", 2, WIRE_CODEC_APPEND, "+", 1);
    small_run(30 * SMALL_MS);
    cr_assert_eq(link.header.status, SLUICE_NOT_FOUND);
    cr_assert_eq(machine_superseded(small_replica(leader)->machine), superseded);
}

/* The entry of a repeated patch says nothing of its value, and what the first one made has gone. */
Test(patch, repeated_after_retention_has_dropped_what_it_made_is_told_so)
{
    struct small_link link;
    for (uint16_t id = 1; id <= 3; id++) {
        small.nodes[id].host->options.retain_kept_ns = 100 * SMALL_MS;
        host_group_retain(small.nodes[id].host, 1, &(struct host_retention){.age_ns = 200 * SMALL_MS, .map_epoch = 1});
    }
    small_put("log", "0", 1);
    small.client = 7;
    small.sequence = 1;
    send(&link, "log", WIRE_CODEC_APPEND, "+", 0);
    small_run(30 * SMALL_MS);
    cr_assert_eq(link.header.status, SLUICE_OK);
    small.client = 0;
    for (int i = 0; i < 20; i++) {
        small_put("log", "1", 1);
        small_run(50 * SMALL_MS);
    }
    small.client = 7;
    send(&link, "log", WIRE_CODEC_APPEND, "+", 0);
    small_run(30 * SMALL_MS);
    cr_assert_eq(link.header.status, SLUICE_GONE, "status %u", link.header.status);
    expect("log", "1");
}

/* The longest chain is bounded, and small changes of a large value cost little in the log. */
Test(patch, cuts_a_whole_value_in_when_the_chain_is_long)
{
    static char large[40000];
    uint16_t leader = small_wait_leader();
    memset(large, 'x', sizeof(large));
    small_put("large", large, sizeof(large));
    uint32_t wholes = 0, longest = 0;
    uint64_t bytes = 0;
    for (uint32_t i = 0; i < 200; i++)
        cr_assert_eq(patch("large", WIRE_CODEC_APPEND, "y", 0), SLUICE_OK);
    struct versions *versions = small_replica(leader)->versions;
    for (uint64_t revision = 1; revision <= versions_applied(versions, NULL); revision++) {
        struct entry entry;
        const struct wire_command *command;
        const char *why;
        struct wire_operation_view view;
        size_t offset = 0;
        if (versions_entry(versions, revision, &entry) != SLUICE_OK)
            continue;
        if (entry.kind == ENTRY_COMMAND &&
            wire_command_read(entry.body->data, entry.body->size, &command, &why) == SLUICE_OK &&
            wire_operation_next(command, &offset, &view) && view.operation->kind == WIRE_PATCH) {
            const struct wire_delta *delta = view.value;
            wholes += delta->state == WIRE_DELTA_WHOLE;
            longest = delta->state == WIRE_DELTA_SETTLED && delta->chain > longest ? delta->chain : longest;
            bytes += entry.body->size;
        }
        buf_unref(entry.body);
    }
    cr_assert_eq(longest, 64);
    cr_assert_eq(wholes, 3);
    cr_assert_lt(bytes, 4 * sizeof(large));
}

static void stop_leader(void)
{
    uint16_t leader = small_wait_leader();
    small_stop(leader);
    small_start(leader);
}

Test(patch, goes_on_under_another_leader)
{
    char wanted[64] = "s";
    small_put("log", "s", 1);
    for (uint32_t i = 0; i < 6; i++) {
        while (patch("log", WIRE_CODEC_APPEND, "+", i + 1) != SLUICE_OK)
            small_run(20 * SMALL_MS);
        strcat(wanted, "+");
        stop_leader();
        small_run(1000 * SMALL_MS);
    }
    expect("log", wanted);
}

Test(patch, shows_as_a_whole_value_in_the_history_of_many_keys)
{
    static struct small_link link;
    uint8_t data[sizeof(struct wire_header) + sizeof(struct wire_query)] __attribute__((aligned(8)));
    const struct wire_query query = {
        .version = 1, .flags = WIRE_QUERY_RANGE | WIRE_QUERY_VALUES, .time_to = UINT64_MAX, .to = UINT64_MAX};
    const struct wire_header header = {.magic = WIRE_MAGIC,
                                       .version = WIRE_VERSION,
                                       .type = WIRE_HISTORY,
                                       .body_size = sizeof(query),
                                       .request_id = 1,
                                       .shard = 1};
    static const char *const wanted[] = {"a long beginning of a log, longer than what follows it: its patches stay so",
                                         "other"};
    struct wire_record_view view;
    size_t offset = 0;
    char text[200];
    small_put("log", wanted[0], strlen(wanted[0]));
    cr_assert_eq(patch("log", WIRE_CODEC_APPEND, "+", 0), SLUICE_OK);
    small_put("other", wanted[1], strlen(wanted[1]));
    memcpy(data, &header, sizeof(header));
    memcpy(data + sizeof(header), &query, sizeof(query));
    host_client_message(small.nodes[small_wait_leader()].host, &link, data, sizeof(data));
    cr_assert(link.replies == 1 && link.header.status == SLUICE_OK, "status %u", link.header.status);
    for (int i = 0; i < 3; i++) {
        cr_assert_eq(wire_record_next(link.body, link.size, &offset, &view), 1);
        int size = snprintf(text, sizeof(text), "%s%s", wanted[i == 2], i == 1 ? "+" : "");
        cr_assert_eq(view.record->carried_size, size);
        cr_assert_eq(memcmp(view.value, text, (size_t)size), 0);
    }
}

/* Patches of one key that take as long as a round may: those of others are not left out for ever. */
Test(patches, that_are_slow_leave_the_others_their_turn, .timeout = 60)
{
    static struct small_link slow[400], other;
    uint32_t sent = 0;
    small_open(1);
    small.memory_only = true;
    small_start(1);
    small_wait_leader();
    small_put("slow", "s", 1);
    small_put("other", "o", 1);
    small_run(5 * SMALL_MS);
    small.reading_ns = 4 * SMALL_MS;
    for (int i = 0; i < 4; i++)
        send(&slow[sent++], "slow", WIRE_CODEC_APPEND, "+", 0);
    send(&other, "other", WIRE_CODEC_APPEND, "+", 0);
    while (other.replies == 0 && sent < 400) {
        send(&slow[sent++], "slow", WIRE_CODEC_APPEND, "+", 0);
        host_begin(small.nodes[1].host);
        host_tick(small.nodes[1].host);
        host_flush(small.nodes[1].host);
    }
    small.reading_ns = 0;
    cr_assert_eq(other.replies, 1, "%u others went before", sent);
    small_close();
}
