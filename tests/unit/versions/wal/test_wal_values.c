/* The persist thread beside the threads that write value files. */
#include <poll.h>
#include <string.h>

#include "core/base/crc.h"
#include "tests/unit/versions/stack.h"

#define FRAME  40000u
#define GROUPS (2 * WAL_BEHIND_MAX)

static struct value_device real;
static atomic_bool stalled;
static struct value_disk *disk;
static struct value_files *files;
static struct wal *wal;
static char path[64];
static uint8_t noise[2 * FRAME];
static uint64_t appended[GROUPS], replayed[GROUPS];

static int slow_sync(void *context, int handle)
{
    while (atomic_load(&stalled))
        (void)poll(NULL, 0, 1);
    return real.sync(context, handle);
}

static void replay(void *arg, const struct wal_record *record)
{
    (void)arg;
    cr_assert(record->type != WAL_ENTRY || (!record->entry.lost && record->entry.index == ++replayed[record->group]));
}

static void start(void)
{
    char error[256] = "";
    struct value_files_options values = {
        .device = real, .threads = true, .bytes_min = VALUE_BYTES_MIN, .recent_slots = 64};
    values.device.sync = slow_sync;
    cr_assert_eq(value_files_open(&values, &files), SLUICE_OK);
    struct wal_options log = {.thread = true, .values = files};
    cr_assert_eq(wal_device_open_directory(path, 1u << 20, &log.device, error, sizeof(error)), SLUICE_OK);
    cr_assert_eq(wal_open(&log, replay, NULL, &wal, error, sizeof(error)), SLUICE_OK, "%s", error);
}

static void set_up(void)
{
    struct random random;
    random_seed(&random, 1);
    for (size_t i = 0; i < sizeof(noise); i++)
        noise[i] = (uint8_t)random_next(&random);
    disk = value_disk_create(1);
    real = value_disk_device(disk, 10 * FRAME);
    twin_directory(path);
    start();
}

static void expect_all_after_a_power_cut(void)
{
    wal_close(wal);
    value_files_close(files);
    value_disk_cut_power(disk);
    start();
    cr_assert_eq(memcmp(replayed, appended, sizeof(appended)), 0);
    wal_close(wal);
    value_files_close(files);
    value_disk_destroy(disk);
    twin_remove(path);
}

TestSuite(wal_values, .init = set_up, .timeout = 60);

static uint64_t submit(uint32_t group, size_t which, size_t size)
{
    struct buf *body = stack_command(&(struct slice){noise + which, size}, 1, true);
    const struct entry entry = {.index = ++appended[group],
                                .group = group,
                                .kind = ENTRY_COMMAND,
                                .body_crc = crc32c(body->data, body->size),
                                .body = body};
    cr_assert_eq(wal_append(wal, &(struct wal_record){.type = WAL_ENTRY, .group = group, .entry = entry}), SLUICE_OK);
    buf_unref(body);
    return wal_submit(wal);
}

static struct wal_progress await_ticket(uint32_t group, uint64_t ticket)
{
    static struct wal_progress progress;
    enum sluice_status error = SLUICE_OK;
    while ((wal_is_behind(&progress, group) ? progress.all : progress.others) < ticket) {
        (void)poll(&(struct pollfd){.fd = wal_fd(wal), .events = POLLIN}, 1, -1);
        (void)wal_completed(wal, &error);
        cr_assert_eq(error, SLUICE_OK);
        (void)wal_progress(wal, &progress);
    }
    return progress;
}

Test(wal_values, other_shards_pass_an_entry_whose_value_is_not_synced_and_waiting_values_share_a_sync)
{
    atomic_store(&stalled, true);
    for (size_t i = 0; i < 8; i++)
        (void)submit(0, i, FRAME);
    const uint64_t behind = submit(0, 0, 10);
    const struct wal_progress progress = await_ticket(1, submit(1, 0, 10));
    cr_assert(wal_is_behind(&progress, 0) && progress.all == 0);
    atomic_store(&stalled, false);
    (void)await_ticket(0, behind);
    cr_assert_leq(value_disk_figures(disk).syncs, 2);
    expect_all_after_a_power_cut();
}

Test(wal_values, many_shards_promises_and_sweeps_keep_each_shards_order)
{
    struct random random;
    random_seed(&random, test_seed("wal_values"));
    for (size_t step = 0; step < 600; step++) {
        struct value_sweep sweep;
        const uint32_t group = (uint32_t)random_below(&random, GROUPS), what = (uint32_t)random_below(&random, 40);
        const uint64_t ticket = submit(group, step / 3, what % 3 == 0 ? 10 : FRAME);
        if (what == 0)
            cr_assert_eq(wal_append(wal, &(struct wal_record){.type = WAL_PROMISE, .group = group}), SLUICE_OK);
        if (what == 1)
            (void)await_ticket(group, ticket);
        if (what > 4)
            continue;
        cr_assert_eq(value_sweep_begin(files, &sweep), SLUICE_OK);
        cr_assert_eq(value_sweep_free(files, &sweep, NULL), SLUICE_OK);
        value_sweep_end(files, &sweep, true);
    }
    expect_all_after_a_power_cut();
}
