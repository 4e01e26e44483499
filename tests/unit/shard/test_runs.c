/* Commits of runs in a shard's state machine: fences, checks and outboxes. */
#include <criterion/criterion.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/shard/machine/machine_ledger.h"
#include "protocol/lambda/checkpoint.h"
#include "protocol/lambda/refusals.h"
#include "protocol/lambda/trigger_stamp.h"

#define FEED   1000u
#define SECOND UINT64_C(1000000000)

static struct versions *versions;
static struct machine *machine;
static uint64_t now;

static void start(void)
{
    const struct versions_options options = {.group = 1, .epoch = 1};
    now = 1700000000 * SECOND;
    cr_assert_eq(versions_create(&options, &versions), SLUICE_OK);
    cr_assert_eq(machine_create(versions, &machine), SLUICE_OK);
}

static void stop(void)
{
    machine_destroy(machine);
    versions_destroy(versions);
}

TestSuite(runs, .init = start, .fini = stop);

/* As after a restart or a snapshot: the machine knows only its facts. */
static void reload(void)
{
    machine_destroy(machine);
    cr_assert_eq(machine_create(versions, &machine), SLUICE_OK);
}

struct asked {
    enum wire_command_kind kind;
    uint64_t generation, settled, revision; /* of the event; 0: no commit */
    uint64_t number;                        /* the operation's if_version */
    uint32_t outbox_size;
    uint32_t other; /* added to FEED */
    bool checks;    /* that the key "k" is at `version` */
    uint64_t version;
    uint64_t stamp; /* 0: no ledger */
    uint64_t origin;
    bool oldest, covers;
    bool plain; /* an effect that is no commit */
};

static uint8_t outbox_byte(size_t offset)
{
    return (uint8_t)(offset % 251);
}

/* A command whose one operation names the key "k". */
static struct buf *command_of(struct asked asked)
{
    size_t checks = asked.checks ? sizeof(struct wire_check) + 8 : 0;
    size_t stamp = asked.stamp != 0 ? sizeof(asked.stamp) : 0;
    size_t head = sizeof(struct wire_run) + stamp + checks + wire_pad(asked.outbox_size);
    size_t operation = wire_operation_bytes(1, 0, 0);
    struct buf *body = buf_create((uint32_t)(sizeof(struct wire_command) + head + operation));
    memset(body->data, 0, body->size);
    struct wire_command *command = (void *)body->data;
    struct wire_run *run = (void *)(command + 1);
    *command = (struct wire_command){.version = RUN_COMMAND_VERSION,
                                     .kind = (uint8_t)asked.kind,
                                     .operation_count = 1,
                                     .size = body->size,
                                     .client = asked.revision != 0 ? FEED + asked.other : 0,
                                     .sequence = run_sequence(run_event(asked.revision, 0), 0)};
    *run = (struct wire_run){.size = (uint32_t)head,
                             .outbox_size = asked.outbox_size,
                             .flags = asked.revision != 0 && !asked.plain ? WIRE_RUN_COMMITS : 0,
                             .check_count = asked.checks,
                             .feed = FEED + asked.other,
                             .generation = asked.generation,
                             .origin = {.time = asked.origin},
                             .settled = asked.settled};
    if (asked.stamp != 0) {
        run->flags |= WIRE_RUN_LEDGER | (asked.oldest ? WIRE_RUN_OLDEST : 0) | (asked.covers ? WIRE_RUN_COVERS : 0);
        command->watermark = asked.revision != 0 ? run_sequence(run_event(asked.settled + 1, 0), 0) : 0;
        memcpy(run + 1, &asked.stamp, stamp);
    }
    uint8_t *at = (uint8_t *)(run + 1) + stamp;
    if (asked.checks) {
        *(struct wire_check *)(void *)at = (struct wire_check){.version = asked.version, .key_size = 1};
        at[sizeof(struct wire_check)] = 'k';
    }
    for (size_t i = 0; i < asked.outbox_size; i++)
        at[checks + i] = outbox_byte(i);
    at = (uint8_t *)run + head;
    *(struct wire_operation *)(void *)at = (struct wire_operation){
        .kind = WIRE_PUT, .key_size = 1, .size = (uint32_t)operation, .if_version = asked.number};
    at[sizeof(struct wire_operation)] = 'k';
    return body;
}

static uint64_t applied(void)
{
    return versions_applied(versions, NULL);
}

static struct machine_outcome apply_body(struct buf *body)
{
    const struct entry entry = {.index = applied() + 1,
                                .time = ++now,
                                .epoch = 1,
                                .group = 1,
                                .kind = ENTRY_COMMAND,
                                .body_crc = crc32c(body->data, body->size),
                                .body = body};
    struct machine_outcome outcome;
    cr_assert_eq(machine_apply(machine, &entry, &outcome), SLUICE_OK);
    buf_unref(body);
    return outcome;
}

static enum sluice_status apply(struct asked asked)
{
    return apply_body(command_of(asked)).status;
}

static struct wire_fenced fenced(uint64_t generation, struct wire_commit commits[4])
{
    const struct asked asked = {.kind = WIRE_COMMAND_FENCE, .generation = generation};
    struct bytes reply = {0};
    struct wire_fenced head;
    struct buf *body = command_of(asked);
    cr_assert_eq(apply(asked), SLUICE_OK);
    cr_assert_eq(machine_fenced(machine, (const void *)body->data, &reply), SLUICE_OK);
    memcpy(&head, reply.data, sizeof(head));
    cr_assert_leq(head.commit_count, 4);
    memcpy(commits, reply.data + sizeof(head), head.commit_count * sizeof(*commits));
    bytes_free(&reply);
    buf_unref(body);
    return head;
}

Test(runs, a_fence_refuses_the_commits_and_cursors_of_earlier_generations)
{
    struct wire_commit commits[4];
    cr_assert_eq(apply((struct asked){.kind = WIRE_COMMAND_WRITE, .generation = 5, .revision = 7}), SLUICE_OK);
    cr_assert_eq(apply((struct asked){.kind = WIRE_COMMAND_FENCE, .generation = 6, .number = 9}), SLUICE_OK);
    reload();
    cr_assert_eq(apply((struct asked){.kind = WIRE_COMMAND_WRITE, .generation = 5, .revision = 8}), SLUICE_EPOCH_LOST);
    cr_assert_eq(apply((struct asked){.kind = WIRE_COMMAND_CURSOR, .generation = 5, .number = 8}), SLUICE_EPOCH_LOST);
    cr_assert_eq(apply((struct asked){.kind = WIRE_COMMAND_FENCE, .generation = 5, .number = 3}), SLUICE_EPOCH_LOST);
    const struct wire_fenced head = fenced(6, commits);
    cr_assert(head.cursor == 0 && head.target_count == 1 && head.commit_count == 1);
    cr_assert(commits[0].event == run_event(7, 0) && commits[0].outbox == 0);
    cr_assert_eq(apply((struct asked){.kind = WIRE_COMMAND_WRITE, .generation = 6, .revision = 8}), SLUICE_OK);
}

Test(runs, a_deposed_leader_does_not_take_the_commit_of_its_successor_for_its_own)
{
    struct asked commit = {.kind = WIRE_COMMAND_WRITE, .generation = 6, .revision = 8, .outbox_size = 9};
    cr_assert_eq(apply((struct asked){.kind = WIRE_COMMAND_FENCE, .generation = 6}), SLUICE_OK);
    cr_assert_eq(apply(commit), SLUICE_OK);
    commit.generation = 5;
    cr_assert_eq(apply(commit), SLUICE_EPOCH_LOST);
    commit.generation = 6;
    cr_assert_eq(apply(commit), SLUICE_OK);
}

Test(runs, a_failed_check_leaves_nothing_so_that_the_next_run_can_commit)
{
    struct asked asked = {.kind = WIRE_COMMAND_WRITE, .revision = 1, .checks = true, .outbox_size = 9};
    cr_assert_eq(apply(asked), SLUICE_OK);
    asked.revision = 2;
    cr_assert_eq(apply(asked), SLUICE_CONFLICT);
    cr_assert_eq(machine_outbox(machine, applied(), 0).size, 0);
    asked.version = 1;
    cr_assert_eq(apply(asked), SLUICE_OK);
    cr_assert_eq(machine_outbox(machine, applied(), 0).size, 9);
}

Test(runs, a_large_outbox_is_kept_whole_until_its_event_is_settled)
{
    enum { SIZE = 3 * 1024 * 1024 + 5 };
    uint64_t empty = versions_hot_bytes(versions);
    cr_assert_eq(apply((struct asked){.kind = WIRE_COMMAND_COMMIT, .revision = 7, .outbox_size = SIZE}), SLUICE_OK);
    cr_assert_eq(apply((struct asked){.kind = WIRE_COMMAND_FENCE, .settled = 6}), SLUICE_OK);
    reload();
    const struct slice outbox = machine_outbox(machine, 1, 0);
    size_t same = 0;
    while (same < outbox.size && ((const uint8_t *)outbox.data)[same] == outbox_byte(same))
        same++;
    cr_assert(outbox.size == SIZE && same == SIZE);

    cr_assert_eq(apply((struct asked){.kind = WIRE_COMMAND_FENCE, .settled = 7}), SLUICE_OK);
    reload();
    cr_assert_eq(machine_outbox(machine, 1, 0).size, 0);
    cr_assert_eq(versions_compact(versions, applied()), SLUICE_OK);
    cr_assert_lt(versions_hot_bytes(versions), empty + 4096);
}

Test(runs, the_commit_of_refusals_replaces_the_outbox_of_its_event_alone)
{
    struct wire_commit commits[4];
    struct asked asked = {.kind = WIRE_COMMAND_COMMIT, .revision = 6, .outbox_size = 8, .stamp = 1};
    cr_assert_eq(apply(asked), SLUICE_OK);
    asked.revision = 7;
    cr_assert_eq(apply(asked), SLUICE_OK);
    struct buf *body = command_of(asked);
    struct wire_command *command = (void *)body->data;
    command->client = run_own_client(FEED);
    command->sequence += REFUSALS_COMMIT_INDEX;
    cr_assert_eq(apply_body(body).status, SLUICE_OK);
    reload();
    cr_assert_eq(machine_outbox(machine, 1, 0).size, 8);
    cr_assert_eq(machine_outbox(machine, 2, 0).size, 0);
    cr_assert_eq(machine_outbox(machine, 3, 0).size, 8);
    cr_assert_eq(apply((struct asked){.kind = WIRE_COMMAND_FENCE, .settled = 6, .stamp = 1}), SLUICE_OK);
    cr_assert_eq(fenced(1, commits).commit_count, 4);
    cr_assert(commits[2].event == run_event(7, 0) && commits[2].outbox == REFUSALS_REPLACED);
}

static enum sluice_status log_refusal(uint64_t revision, uint64_t status)
{
    struct buf *body = command_of(
        (struct asked){.kind = WIRE_COMMAND_COMMIT, .revision = revision, .number = status, .stamp = 1, .plain = true});
    ((struct wire_run *)(void *)(body->data + sizeof(struct wire_command)))->flags |= WIRE_RUN_REFUSES;
    return apply_body(body).status;
}

Test(runs, an_effect_is_either_applied_or_refused_for_good)
{
    struct asked effect = {.kind = WIRE_COMMAND_WRITE, .revision = 6, .stamp = 1, .plain = true};
    cr_assert_eq(log_refusal(6, REFUSAL_NONE), REFUSAL_NONE);
    cr_assert_eq(apply(effect), SLUICE_OK);
    cr_assert_eq(log_refusal(6, SLUICE_FORBIDDEN), SLUICE_OK);
    cr_assert_eq(log_refusal(7, SLUICE_FORBIDDEN), SLUICE_FORBIDDEN);
    reload();
    effect.revision = 7;
    cr_assert_eq(apply(effect), SLUICE_FORBIDDEN);
    cr_assert_eq(log_refusal(7, REFUSAL_NONE), SLUICE_FORBIDDEN);
    cr_assert_eq(log_refusal(8, SLUICE_OK), SLUICE_INVALID, "no command can pass for the effect");
}

Test(runs, an_unsent_outbox_outlives_the_answer_to_its_commit)
{
    struct wire_commit commits[4];
    cr_assert_eq(apply((struct asked){.kind = WIRE_COMMAND_COMMIT, .revision = 7, .outbox_size = 8}), SLUICE_OK);
    now += 2 * MACHINE_ANSWER_KEPT_NS;
    cr_assert_eq(fenced(1, commits).commit_count, 1);
    cr_assert(commits[0].event == run_event(7, 0) && commits[0].outbox == 1);
    now += RUNS_OUTBOX_KEPT_NS;
    cr_assert_eq(fenced(1, commits).commit_count, 0);
}

Test(runs, a_shard_that_is_full_of_outboxes_still_takes_that_of_the_oldest_event)
{
    struct asked asked = {
        .kind = WIRE_COMMAND_COMMIT, .settled = 4, .revision = 6, .outbox_size = RUNS_OUTBOX_BYTES_MAX};
    cr_assert_eq(apply(asked), SLUICE_OK);
    asked.outbox_size = 8;
    asked.revision = 7;
    cr_assert_eq(apply(asked), SLUICE_BUSY);
    asked.revision = 5;
    cr_assert_eq(apply(asked), SLUICE_OK);
}

static bool waits(struct asked asked)
{
    struct buf *body = command_of(asked);
    bool result = machine_outbox_waits(machine, (const void *)body->data);
    buf_unref(body);
    return result;
}

Test(runs, a_feed_leaves_as_much_room_as_it_takes)
{
    struct asked asked = {.kind = WIRE_COMMAND_COMMIT, .revision = 2, .outbox_size = RUNS_OUTBOX_BYTES_MAX / 2};
    cr_assert_not(waits(asked));
    cr_assert_eq(apply(asked), SLUICE_OK);
    cr_assert_not(waits(asked), "a retry gets its first answer");
    reload();
    asked.revision = 3;
    asked.outbox_size = 8;
    cr_assert(waits(asked));
    cr_assert_eq(apply(asked), SLUICE_BUSY);
    cr_assert_eq(apply((struct asked){.kind = WIRE_COMMAND_COMMIT, .other = 2, .revision = 2, .outbox_size = 4u << 20}),
                 SLUICE_OK);
    cr_assert_eq(apply((struct asked){.kind = WIRE_COMMAND_FENCE, .settled = 2}), SLUICE_OK);
    asked.revision = 4;
    cr_assert_eq(apply(asked), SLUICE_OK);
}

Test(runs, a_full_shard_gives_each_feed_its_share_until_the_reserve_is_used_up)
{
    struct asked asked = {.kind = WIRE_COMMAND_COMMIT, .revision = 1, .outbox_size = RUNS_OUTBOX_BYTES_MAX};
    cr_assert_eq(apply(asked), SLUICE_OK);
    for (uint32_t i = 1; i < RUNS_RESERVE_BYTES / RUNS_SHARE_BYTES; i++) {
        asked =
            (struct asked){.kind = WIRE_COMMAND_COMMIT, .other = 2 * i, .revision = 2, .outbox_size = RUNS_SHARE_BYTES};
        cr_assert_eq(apply(asked), SLUICE_OK);
        asked.revision = 3;
        asked.outbox_size = 8;
        cr_assert_eq(apply(asked), SLUICE_BUSY);
    }
    asked.other += 2;
    cr_assert(waits(asked));
    reload();
    cr_assert_eq(apply(asked), SLUICE_BUSY);
    cr_assert_eq(apply((struct asked){.kind = WIRE_COMMAND_FENCE, .other = 2, .settled = 2}), SLUICE_OK);
    cr_assert_eq(apply(asked), SLUICE_OK);
}

/* ---- With a ledger ---- */

static bool repeats(struct asked asked)
{
    const struct machine_outcome outcome = apply_body(command_of(asked));
    cr_assert_eq(outcome.status, SLUICE_OK);
    return outcome.replayed;
}

static void forget(uint64_t stamp)
{
    const struct {
        struct wire_command command;
        struct wire_operation operation;
        uint64_t id;
    } body = {{.version = 1, .kind = WIRE_COMMAND_FORGET, .operation_count = 1, .size = sizeof(body)},
              {.kind = WIRE_PUT, .key_size = 8, .size = sizeof(body.operation) + 8, .if_version = stamp},
              FEED};
    cr_assert_eq(apply_body(buf_dup(&body, sizeof(body))).status, SLUICE_OK);
}

static void count_id(void *count, uint64_t id)
{
    *(unsigned *)count += id == FEED;
}

static unsigned forgettable(uint64_t stamp)
{
    unsigned count = 0;
    machine_each_forgettable(machine, stamp, now, count_id, &count);
    return count;
}

Test(runs, a_ledger_keeps_commits_outboxes_and_its_watermark_for_years)
{
    struct wire_commit commits[4];
    const struct asked finished = {.kind = WIRE_COMMAND_WRITE, .stamp = 1, .revision = 3};
    const struct asked plain = {.kind = WIRE_COMMAND_WRITE, .stamp = 1, .settled = 4, .revision = 7};
    cr_assert_not(repeats(finished));
    cr_assert_not(repeats(plain));
    cr_assert_not(repeats((struct asked){.kind = WIRE_COMMAND_COMMIT, .stamp = 1, .revision = 6, .outbox_size = 8}));
    for (int i = 0; i < 3; i++) {
        now += 12 * RUNS_OUTBOX_KEPT_NS;
        cr_assert_eq(fenced(0, commits).commit_count, 3);
        cr_assert(commits[0].event == run_event(7, 0) && commits[1].event == run_event(6, 0) && commits[2].outbox == 3);
        cr_assert(repeats(plain) && repeats(finished));
        reload();
    }
}

Test(runs, a_write_is_applied_once_on_both_sides_of_an_upgrade)
{
    for (uint64_t stamp = 0; stamp < 2; stamp++) {
        cr_assert_not(repeats((struct asked){.kind = WIRE_COMMAND_WRITE, .stamp = stamp, .revision = 5 + stamp}));
        cr_assert(repeats((struct asked){.kind = WIRE_COMMAND_WRITE, .stamp = 1 - stamp, .revision = 5 + stamp}));
    }
}

Test(runs, a_full_ledger_holds_up_only_the_later_events_of_its_own_feed)
{
    struct asked asked = {.kind = WIRE_COMMAND_COMMIT, .stamp = 1, .revision = 2};
    machine_hold_answers(machine);
    while (asked.revision < LEDGER_RECORDS_MAX && apply(asked) == SLUICE_OK)
        asked.revision++;
    cr_assert_eq(asked.revision - 2, LEDGER_RECORDS_MAX / 2);
    cr_assert(waits(asked));
    cr_assert_not(repeats((struct asked){.kind = WIRE_COMMAND_WRITE, .stamp = 1, .other = 2, .revision = 9}));
    cr_assert_not(repeats((struct asked){.kind = WIRE_COMMAND_WRITE, .stamp = 1, .oldest = true, .revision = 1}));
    asked.settled = asked.revision - 1;
    cr_assert_not(waits(asked));
    cr_assert_not(repeats(asked));
}

Test(runs, the_oldest_event_always_commits_and_releases_the_outboxes_before_it)
{
    struct asked asked = {.kind = WIRE_COMMAND_COMMIT, .stamp = 1, .revision = 99, .outbox_size = 8};
    cr_assert_eq(apply(asked), SLUICE_OK);
    asked.revision = 50;
    asked.outbox_size = RUNS_OUTBOX_BYTES_MAX;
    cr_assert(waits(asked));
    asked.oldest = true;
    cr_assert_eq(apply(asked), SLUICE_OK);
    asked.revision = 60;
    asked.outbox_size = 16;
    cr_assert_eq(apply(asked), SLUICE_OK);
    reload();
    cr_assert_eq(machine_outbox(machine, 1, 0).size, 8);
    cr_assert_eq(machine_outbox(machine, 2, 0).size, 0);
    cr_assert_eq(machine_outbox(machine, 3, 0).size, 16);
}

Test(runs, a_feed_is_forgotten_only_by_a_map_that_could_know_it)
{
    const struct asked asked = {.kind = WIRE_COMMAND_COMMIT, .stamp = 9, .revision = 7, .outbox_size = 8};
    cr_assert_not(repeats(asked));
    forget(8);
    cr_assert(machine_outbox(machine, 1, 0).size == 8 && forgettable(8) == 0 && forgettable(10) == 1);
    forget(10);
    reload();
    cr_assert(machine_outbox(machine, 1, 0).size == 0 && machine_answer_bytes(machine) == 0 && forgettable(10) == 0);
    cr_assert(repeats(asked), "a node that still runs the lambda retries");
    forget(10);
    now += LEDGER_CLOSED_KEPT_NS + SECOND;
    cr_assert_eq(forgettable(10), 1);
    forget(10);
    reload();
    cr_assert_eq(machine_ledgers_opened(machine), 0);
}

Test(runs, the_outbox_of_a_feed_without_a_ledger_can_be_forgotten)
{
    cr_assert_not(repeats((struct asked){.kind = WIRE_COMMAND_COMMIT, .revision = 7, .outbox_size = 8}));
    cr_assert_eq(forgettable(1), 1);
    forget(1);
    cr_assert(machine_outbox(machine, 1, 0).size == 0 && forgettable(1) == 0);
}

Test(runs, the_ledger_of_a_trigger_feed_stays_until_it_has_been_unused_for_a_month)
{
    const struct asked asked = {.kind = WIRE_COMMAND_WRITE, .stamp = RUN_TRIGGER_STAMP, .revision = 7};
    const uint64_t stamp = run_map_stamp(1, 6);
    cr_assert_not(repeats(asked));
    for (int i = 0; i < 3; i++) {
        now += LEDGER_CLOSED_KEPT_NS - SECOND;
        cr_assert_eq(forgettable(stamp), 0);
        forget(stamp);
        reload();
        cr_assert(repeats(asked));
    }
    cr_assert_not(repeats((struct asked){.kind = WIRE_COMMAND_WRITE, .stamp = RUN_TRIGGER_STAMP, .revision = 6}));
    now += LEDGER_CLOSED_KEPT_NS + 86401 * SECOND;
    for (int i = 0; i < 2; i++) {
        cr_assert_eq(forgettable(1), 1);
        forget(1);
    }
    reload();
    cr_assert_eq(machine_ledgers_opened(machine), 0);
}

Test(runs, a_record_does_not_hide_the_event_that_gets_its_revision_after_a_forced_recovery)
{
    struct asked asked = {.kind = WIRE_COMMAND_WRITE, .stamp = 5, .origin = now};
    for (asked.revision = 1; asked.revision <= 3; asked.revision++)
        cr_assert_not(repeats(asked));
    const uint64_t bytes = machine_answer_bytes(machine);
    asked.stamp = run_map_stamp(1, 6);
    asked.revision = 1;
    cr_assert(repeats(asked), "this event has survived");
    asked.origin = now += SECOND;
    for (asked.revision = 3; asked.revision > 1; asked.revision--) {
        cr_assert_not(repeats(asked));
        cr_assert(repeats(asked));
        reload();
        cr_assert(repeats(asked));
    }
    cr_assert_eq(machine_answer_bytes(machine), bytes);
}

Test(runs, a_ledger_recognizes_an_effect_that_comes_again_without_a_run_header)
{
    const struct asked asked = {.kind = WIRE_COMMAND_WRITE, .plain = true, .stamp = 5, .revision = 31};
    cr_assert_not(repeats(asked));
    struct buf *whole = command_of(asked);
    const uint32_t head = wire_run_of((const void *)whole->data)->size;
    struct buf *bare = buf_create(whole->size - head);
    struct wire_command *command = memcpy(bare->data, whole->data, sizeof(*command));
    memcpy(command + 1, whole->data + sizeof(*command) + head, bare->size - sizeof(*command));
    command->version = 1;
    command->size = bare->size;
    buf_unref(whole);
    cr_assert(apply_body(bare).replayed);
}

Test(runs, a_former_leaders_effect_cannot_follow_one_of_its_successor)
{
    struct asked asked = {.kind = WIRE_COMMAND_WRITE, .plain = true, .stamp = 5, .generation = 6, .revision = 454};
    cr_assert_eq(apply(asked), SLUICE_OK);
    reload();
    asked.generation = 5;
    asked.revision = 289;
    cr_assert_eq(apply(asked), SLUICE_EPOCH_LOST);
    asked.generation = 6;
    cr_assert_not(repeats(asked), "the refusal leaves no record");
    asked.generation = 0;
    asked.revision++;
    cr_assert_not(repeats(asked), "another feed finishes a run");
    asked.generation = 4;
    asked.stamp = run_map_stamp(1, 6);
    for (asked.revision = 500; asked.revision < 502; asked.revision++)
        cr_assert_not(repeats(asked), "a forced recovery can lower the generation");
}

Test(runs, a_watermark_does_not_hide_revisions_that_a_forced_recovery_uses_again)
{
    cr_assert_not(repeats((struct asked){.kind = WIRE_COMMAND_WRITE, .stamp = 5, .settled = 90, .revision = 91}));
    for (uint64_t revision = 41; revision < 43; revision++)
        cr_assert_not(repeats((struct asked){
            .kind = WIRE_COMMAND_WRITE, .stamp = run_map_stamp(1, 6), .settled = 40, .revision = revision}));
}

Test(runs, a_lost_batch_does_not_cover_revisions_that_a_forced_recovery_uses_again)
{
    struct wire_commit commits[4];
    struct asked asked = {.kind = WIRE_COMMAND_WRITE, .generation = 1, .stamp = 5, .revision = 91, .covers = true};
    cr_assert_not(repeats(asked));
    asked.stamp = run_map_stamp(1, 6);
    cr_assert(repeats(asked));
    cr_assert_eq(fenced(1, commits).covered, run_event(91, 0), "the batch may have survived");
    asked.revision = 41;
    asked.covers = false;
    cr_assert_not(repeats(asked));
    reload();
    cr_assert_eq(fenced(1, commits).covered, 0);
    asked.revision = 45;
    asked.covers = true;
    cr_assert_not(repeats(asked));
    cr_assert_eq(fenced(1, commits).covered, run_event(45, 0));
}

#define SLOW 0x11110000U /* hashes of keys */
#define FAST 0x22220000U

static struct asked effect_of(uint32_t hash, uint64_t revision)
{
    return (struct asked){.kind = WIRE_COMMAND_WRITE,
                          .generation = 6,
                          .revision = revision,
                          .stamp = 5 | (uint64_t)run_key_tag(hash) << RUN_TAG_SHIFT};
}

static enum sluice_status checkpoint(uint32_t flags, uint64_t revision, struct run_lag lag)
{
    const size_t head = sizeof(struct wire_command) + sizeof(struct wire_run) + sizeof(uint64_t);
    const size_t size = wire_operation_bytes(RUN_CHECKPOINT_NAME_BYTES - 1, 0, sizeof(lag));
    struct buf *bare = command_of((struct asked){.kind = WIRE_COMMAND_CURSOR, .generation = 6, .stamp = 5});
    struct buf *body = buf_create((uint32_t)(head + size));
    struct wire_command *command = memcpy(memset(body->data, 0, body->size), bare->data, head);
    struct wire_operation *operation = (void *)(body->data + head);
    buf_unref(bare);
    command->size = body->size;
    ((struct wire_run *)(void *)(command + 1))->flags |= flags;
    *operation = (struct wire_operation){.kind = WIRE_PUT,
                                         .key_size = RUN_CHECKPOINT_NAME_BYTES - 1,
                                         .value_size = sizeof(lag),
                                         .size = (uint32_t)size,
                                         .if_version = revision};
    run_checkpoint_name(FEED, (char *)(operation + 1));
    memcpy(body->data + body->size - wire_pad(sizeof(lag)), &lag, sizeof(lag));
    return apply_body(body).status;
}

static void count_mark(void *count, const struct machine_mark *mark)
{
    (void)mark;
    ++*(size_t *)count;
}

Test(runs, a_checkpoint_takes_the_place_of_the_records_that_it_covers)
{
    size_t records = 0;
    cr_assert_not(repeats(effect_of(SLOW, 2)));
    cr_assert_not(repeats(effect_of(SLOW + 1, 4)));
    for (uint64_t revision = 10; revision <= 100; revision++)
        cr_assert_not(repeats(effect_of(FAST, revision)));
    cr_assert_eq(checkpoint(WIRE_RUN_PRUNES, 100, (struct run_lag){SLOW, 3}), SLUICE_OK);
    cr_assert_not(repeats(effect_of(FAST, 101)));
    /* Late ones take nothing back. */
    cr_assert_eq(checkpoint(WIRE_RUN_PRUNES, 50, (struct run_lag){SLOW, 3}), SLUICE_OK);
    cr_assert_eq(checkpoint(WIRE_RUN_PRUNES, 100, (struct run_lag){SLOW, 1}), SLUICE_OK);
    reload();
    machine_each_mark(machine, count_mark, &records);
    cr_assert_eq(records, 2, "the key that shares the slow key's tag, and the newest event");
    for (uint64_t revision = 10; revision <= 101; revision++)
        cr_assert(repeats(effect_of(FAST, revision)));
    cr_assert(repeats(effect_of(SLOW, 2)) && repeats(effect_of(SLOW + 1, 4)));
    cr_assert_not(repeats(effect_of(SLOW, 3)));
    struct asked asked = effect_of(FAST, 60);
    asked.generation = 5;
    cr_assert_eq(apply(asked), SLUICE_EPOCH_LOST, "a deposed leader");
    asked.generation = 0;
    asked.plain = true;
    cr_assert(repeats(asked), "another feed finishes the run");
    cr_assert_not(repeats((struct asked){.kind = WIRE_COMMAND_WRITE, .stamp = 5, .revision = 5}), "a timer has no tag");
    asked.stamp |= run_map_stamp(1, 0);
    cr_assert_not(repeats(asked), "a forced recovery uses the revision again");
}

Test(runs, a_fence_reports_the_last_checkpoint_that_an_earlier_generation_can_commit)
{
    const struct asked fence = {.kind = WIRE_COMMAND_FENCE, .generation = 7};
    struct bytes reply = {0};
    struct buf *body = command_of(fence);
    cr_assert_eq(checkpoint(0, 100, (struct run_lag){SLOW, 3}), SLUICE_OK);
    cr_assert_eq(checkpoint(0, 90, (struct run_lag){SLOW, 9}), SLUICE_CONFLICT);
    cr_assert_eq(apply(fence), SLUICE_OK);
    cr_assert_eq(checkpoint(0, 200, (struct run_lag){SLOW, 9}), SLUICE_EPOCH_LOST);
    reload();
    cr_assert_eq(machine_fenced(machine, (const void *)body->data, &reply), SLUICE_OK);
    const struct run_checkpoint found =
        run_checkpoint_read(reply.data + sizeof(struct wire_fenced), reply.size - sizeof(struct wire_fenced));
    cr_assert(found.revision == 100 && found.lag_count == 1 && found.lags[0].revision == 3);
    bytes_free(&reply);
    buf_unref(body);
}
