/* Large values between the WAL, the value files and the store: written once, shared, and kept through crashes. */
#include <errno.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "core/base/crc.h"
#include "core/versions/values/files__.h"
#include "core/versions/versions__.h"
#include "tests/unit/versions/stack.h"

#define FRAME       UINT64_C(100000)
#define FRAME_SPACE roundup(FRAME, VALUE_BLOCK_BYTES)
#define LONG        (2 * COLD_LONG_BYTES + 999u)

static struct stack stack;
static uint8_t noise[LONG + 4096], zeros[LONG];

static void set_up(void)
{
    stack_open(&stack, test_seed("written_once"));
    for (size_t i = 0; i + sizeof(uint64_t) <= sizeof(noise); i += sizeof(uint64_t))
        memcpy(noise + i, &(uint64_t){random_next(&stack.random)}, sizeof(uint64_t));
}

static void tear_down(void)
{
    stack_close(&stack);
}

TestSuite(written_once, .init = set_up, .fini = tear_down, .timeout = 120);

static struct slice frame(size_t number)
{
    return (struct slice){noise + number, FRAME};
}

static void append(uint32_t group, struct slice value, bool lambda)
{
    stack_append(&stack, group, stack_command(&value, 1, lambda));
}

static void commit(void)
{
    cr_assert(stack_persist(&stack));
    for (uint32_t group = 0; group < STACK_GROUPS; group++)
        stack_apply(&stack, group);
    stack_index(&stack);
}

static uint64_t written(void)
{
    return value_disk_figures(stack.value_disk).written_bytes;
}

Test(written_once, a_batch_is_readable_however_much_of_it_is_outside_the_value_files)
{
    struct slice values[STACK_KEYS] = {frame(0)};
    for (size_t i = 1; i < STACK_KEYS; i++)
        values[i] = (struct slice){noise + i, VALUE_PIECE_BYTES};
    append(0, frame(0), false);
    commit();
    value_disk_fail(stack.value_disk, 0, UINT64_MAX, ENOSPC);
    stack_append(&stack, 1, stack_command(values, STACK_KEYS, true));
    commit();
    cr_assert_eq(stack_read(&stack, 1, 1), SLUICE_OK);
}

Test(written_once, a_frame_that_lambdas_hand_on_is_written_once_and_stays_until_its_last_user_goes)
{
    append(0, frame(0), false);
    append(1, frame(0), true);
    commit();
    stack_append(&stack, 2, stack_command((struct slice[]){frame(0), frame(0), slice_of("small")}, 3, true));
    commit();
    cr_assert_eq(written(), FRAME);
    cr_assert_leq(stack.log_disk.bytes_written, 3ULL * VALUE_BLOCK_BYTES);
    for (uint32_t group = 0; group < STACK_GROUPS; group++) {
        cr_assert_eq(stack_collect(&stack), FRAME_SPACE);
        stack_verify(&stack);
        stack_append(&stack, group, stack_command((struct slice[]){{"a", 1}, {"b", 1}, {"c", 1}}, 3, false));
        commit();
        stack_keep_newest(&stack, group);
    }
    cr_assert_eq(stack_collect(&stack), 0);
    append(0, frame(0), true);
    commit();
    cr_assert_eq(written(), 2 * FRAME, "freed blocks are not shared");
    stack_verify(&stack);
}

Test(written_once, a_source_that_comes_late_shares_and_two_puts_of_clients_do_not)
{
    for (uint32_t group = 0; group < STACK_GROUPS; group++) {
        append(group, frame(0), group == 0);
        commit();
        cr_assert_eq(written(), group < 2 ? FRAME : 2 * FRAME);
    }
}

Test(written_once, values_with_equal_checksums_are_not_shared)
{
    static const uint8_t polynomial[] = {0xf1, 0x76, 0xec, 0x05, 0x01};
    static uint8_t other[FRAME];
    memcpy(other, noise, FRAME);
    for (size_t i = 0; i < sizeof(polynomial); i++)
        other[1000 + i] ^= polynomial[i];
    cr_assert_eq(crc32c(other, FRAME), crc32c(noise, FRAME));
    append(0, frame(0), false);
    cr_assert(stack_persist(&stack));
    append(1, (struct slice){other, FRAME}, true);
    commit();
    stack_verify(&stack);
    cr_assert_eq(written(), 2 * FRAME);
}

Test(written_once, a_value_that_only_the_wal_knows_outlives_collections_and_starts)
{
    append(0, frame(0), false);
    commit();
    append(1, frame(0), true);
    append(1, frame(1), false);
    append(0, frame(2), false);
    stack_erase(&stack, 0);
    for (int i = 0; i < 2; i++) {
        cr_assert_eq(stack_collect(&stack), 2 * FRAME_SPACE);
        stack_crash(&stack);
    }
    commit();
    stack_verify(&stack);
    cr_assert_eq(written(), 3 * FRAME, "the store adopts what the start has found");
}

Test(written_once, a_start_reads_only_the_values_that_the_store_lacks_and_reports_a_corrupt_one)
{
    append(0, frame(0), false);
    append(0, frame(1), false);
    cr_assert(stack_persist(&stack));
    append(1, frame(2), false);
    append(2, frame(3), false);
    cr_assert(stack_persist(&stack));
    stack_apply(&stack, 1);
    stack_index(&stack);
    stack_erase(&stack, 2);
    cr_assert(value_disk_flip(stack.value_disk, (struct value_place){1, 5}));
    stack_crash(&stack);
    cr_assert_eq(value_disk_figures(stack.value_disk).read_bytes, 2 * FRAME);
    cr_assert_eq(stack.groups[0].lost, 1);
}

Test(written_once, the_repairs_of_a_shared_value_share_again)
{
    append(0, frame(0), false);
    append(1, frame(0), true);
    commit();
    cr_assert(value_disk_flip(stack.value_disk, (struct value_place){1, 5}));
    for (uint32_t group = 2; group-- > 0;) {
        const struct entry entry = stack_entry(&stack, group, 1);
        cr_assert_eq(stack_read(&stack, group, 1), SLUICE_CORRUPT);
        cr_assert_eq(versions_repair(stack.groups[group].versions, &entry), SLUICE_OK);
    }
    cr_assert_eq(stack_collect(&stack), FRAME_SPACE);
    stack_crash(&stack);
    stack_verify(&stack);
}

Test(written_once, a_repair_does_not_return_to_corrupt_blocks_that_a_logged_entry_shares)
{
    append(0, frame(0), true);
    commit();
    append(1, frame(0), true);
    cr_assert(stack_persist(&stack));
    cr_assert(value_disk_flip(stack.value_disk, (struct value_place){1, 5}));
    const struct entry entry = stack_entry(&stack, 0, 1);
    cr_assert_eq(versions_repair(stack.groups[0].versions, &entry), SLUICE_OK);
    cr_assert_eq(stack_read(&stack, 0, 1), SLUICE_OK);
}

Test(written_once, a_staged_value_is_not_written_again_and_an_abandoned_one_is_freed)
{
    for (size_t i = 0; i < 2; i++) {
        struct buf *body = stack_command(&(struct slice){noise + i, LONG}, 1, false);
        struct value_set *staged = wal_stage(stack.wal, body);
        value_set_await(staged);
        cr_assert(wal_staged(staged));
        cr_assert_eq(stack_collect(&stack), (i + 1) * roundup(LONG, VALUE_BLOCK_BYTES));
        if (i == 0)
            stack_append(&stack, 0, buf_ref(body));
        wal_unstage(staged);
        buf_unref(body);
    }
    commit();
    cr_assert_eq(written(), 2ULL * LONG);
    cr_assert_eq(stack_collect(&stack), roundup(LONG, VALUE_BLOCK_BYTES));
    for (int i = 0; i < 20; i++) {
        static uint8_t part[FRAME];
        const struct buf *body = stack.groups[0].log[1];
        const uint64_t last = body->size - FRAME, from = i < 2 ? (uint64_t)i * last : random_below(&stack.random, last);
        cr_assert_eq(cold__pieces_read(&stack.store->cold, 0, 1, from, FRAME, part), SLUICE_OK);
        cr_assert_eq(memcmp(part, body->data + from, FRAME), 0);
    }
}

Test(written_once, values_that_compress_end_up_in_rocksdb)
{
    append(0, (struct slice){zeros, FRAME}, false);
    commit();
    cr_assert_eq(written(), 0);
    append(0, (struct slice){zeros, LONG}, false);
    commit();
    cr_assert_eq(stack_collect(&stack), 0);
    stack_crash(&stack);
    stack_verify(&stack);
}

/* Other threads change which files a sweep covers: the reclaim thread collects once after the start, and a lane
 * closes a full file only after it has reported the write. */
static void await_other_threads(struct value_files *files)
{
    for (bool idle = false; !idle; usleep(1000)) {
        pthread_mutex_lock(&files->mutex);
        idle = files->users_known && TAILQ_EMPTY(&files->sets);
        for (size_t i = 0; i < files->file_count; i++)
            idle = idle && !files->files[i].open;
        pthread_mutex_unlock(&files->mutex);
    }
}

Test(written_once, a_collection_looks_only_at_the_files_that_have_lost_a_user)
{
    struct value_sweep sweep;
    for (size_t i = 0; i < 20; i++) {
        append(i == 9 || i == 10, frame(i), false);
        commit();
    }
    await_other_threads(stack.store->cold.values);
    cr_assert_eq(stack_collect(&stack), 20 * FRAME_SPACE);
    stack_keep_newest(&stack, 1);
    cr_assert_eq(value_sweep_begin(stack.store->cold.values, &sweep), SLUICE_OK);
    cr_assert(!sweep.all && sweep.files.size == sizeof(uint32_t));
    value_sweep_end(stack.store->cold.values, &sweep, false);
    cr_assert_eq(stack_collect(&stack), 19 * FRAME_SPACE);
    stack_verify(&stack);
}

Test(written_once, a_dead_value_that_gains_a_user_during_a_sweep_stays)
{
    struct value_sweep sweep;
    append(0, frame(0), false);
    append(0, slice_of("small"), false);
    commit();
    (void)stack_collect(&stack);
    stack_keep_newest(&stack, 0);
    cr_assert_eq(value_sweep_begin(stack.store->cold.values, &sweep), SLUICE_OK);
    append(1, frame(0), true);
    commit();
    cr_assert_eq(value_sweep_free(stack.store->cold.values, &sweep, NULL), SLUICE_OK);
    value_sweep_end(stack.store->cold.values, &sweep, true);
    stack_verify(&stack);
}

static bool log_holds(struct slice bytes)
{
    for (uint32_t i = 0; i < stack.log_disk.count; i++)
        if (memmem(stack.log_disk.segments[i].data, stack.log_disk.segments[i].size, bytes.data, bytes.size) != NULL)
            return true;
    return false;
}

Test(written_once, frames_push_purged_bytes_out_of_the_wal_also_after_a_start)
{
    for (int restarts = 0; restarts < 2; restarts++) {
        const struct slice secret = slice_of("Ada, 555-0100");
        append(0, secret, false);
        commit();
        value_files_note_purge(stack.store->cold.values);
        if (restarts)
            stack_crash(&stack);
        cr_assert(log_holds(secret));
        for (size_t i = 0; i < 6 * stack.log_disk.segment_bytes / FRAME; i++) {
            append(0, frame(i), false);
            commit();
            wal_release(stack.wal, 0, stack.groups[0].last);
        }
        cr_assert_not(log_holds(secret));
        store__flush_now(stack.store);
    }
}

static uint32_t below(uint32_t bound)
{
    return (uint32_t)random_below(&stack.random, bound);
}

/* Few different values, so that many are shared, and some come back after they have died. */
static void append_any(uint32_t group, uint32_t step)
{
    struct slice values[STACK_KEYS];
    const uint32_t count = below(3) == 0 ? 1 + below(STACK_KEYS) : 1;
    for (uint32_t i = 0; i < count; i++) {
        const uint32_t which = step / 16 + below(4);
        const size_t sizes[] = {VALUE_BYTES_MIN, 50, 40001, 11001, 6000, 17000, VALUE_PIECE_BYTES + 1};
        values[i] = (struct slice){below(12) == 0 ? zeros : noise + which, sizes[which % 7]};
    }
    stack_append(&stack, group, stack_command(values, count, below(3) != 0));
}

static void take_step(uint32_t step)
{
    const uint32_t group = below(STACK_GROUPS), what = below(100);
    if (what < 40)
        append_any(group, step);
    else if (what < 60)
        (void)stack_persist(&stack);
    else if (what < 64)
        cr_assert_eq(store__tidy(stack.groups[group].versions->stored), SLUICE_OK);
    else if (what < 75)
        stack_apply(&stack, group);
    else if (what < 81)
        stack_keep_newest(&stack, group);
    else if (what < 86)
        (void)stack_collect(&stack);
    else if (what < 88)
        store__reclaim(stack.store);
    else if (what < 90)
        store_flush(stack.store);
    else if (what < 91)
        stack_erase(&stack, group);
    else if (what < 96)
        value_disk_fail(stack.value_disk, below(6), 1 + below(3), step % 2 == 0 ? EIO : ENOSPC);
    else
        stack.log_disk.power_lost_at = stack.log_disk.operations + 1 + below(3);
}

Test(written_once, failures_and_power_cuts_lose_no_acknowledged_entry_and_leak_no_block)
{
    for (uint32_t step = 0; step < 1500 / FEWER_WITH_TSAN; step++) {
        take_step(step);
        if (!stack.log_disk.powerless)
            continue;
        stack_crash(&stack);
        stack_verify(&stack);
    }
    stack_crash(&stack);
    commit();
    stack_verify(&stack);
    for (uint32_t group = 0; group < STACK_GROUPS; group++)
        stack_erase(&stack, group);
    cr_assert_eq(stack_collect(&stack), 0);
}
