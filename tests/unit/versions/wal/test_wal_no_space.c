/* On a copy-on-write file system, any write of the WAL can fail for lack of space. A write can also hang. */
#include <criterion/criterion.h>
#include <poll.h>
#include <stdatomic.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/base/log/log.h"
#include "tests/unit/versions/disk.h"

#define ENTRIES 40u

static struct wal_device real;
static unsigned writes;

/* Every first attempt fails after one block. */
static enum sluice_status write_reluctantly(void *context, uint64_t number, uint64_t offset, const void *data,
                                            uint32_t size)
{
    const bool fails = writes++ % 2 == 0;
    cr_assert_eq(real.write(context, number, offset, data, fails ? 4096 : size), SLUICE_OK);
    return fails ? SLUICE_STORAGE_FULL : SLUICE_OK;
}

static void count(void *arg, const struct wal_record *record)
{
    uint64_t *seen = arg;
    if (record->type != WAL_ENTRY)
        return;
    ++*seen;
    cr_assert_eq(record->entry.index, *seen);
}

Test(wal_no_space, writes_are_retried_within_and_between_segments)
{
    struct disk disk;
    struct wal *wal = NULL;
    char error[256];
    uint64_t seen = 0;
    log_set_level(LOG_LEVEL_NONE);
    disk_init(&disk, WAL_SEGMENT_BYTES_MIN, NULL);
    real = disk_device(&disk);
    struct wal_options options = {.device = real};
    options.device.write = write_reluctantly;
    cr_assert_eq(wal_open(&options, count, &seen, &wal, error, sizeof(error)), SLUICE_OK);
    struct buf *body = buf_create(6000);
    memset(body->data, 1, body->size);
    for (uint64_t i = 1; i <= ENTRIES; i++) {
        const struct entry entry = {
            .index = i, .ballot = 1, .epoch = 1, .group = 1, .body_crc = crc32c(body->data, body->size), .body = body};
        const struct wal_record record = {.type = WAL_ENTRY, .group = 1, .epoch = 1, .ballot = 1, .entry = entry};
        enum sluice_status status = wal_append(wal, &record);
        cr_assert_eq(status, SLUICE_OK);
        const uint64_t ticket = wal_submit(wal);
        for (int attempt = 0; attempt < 4; attempt++)
            wal_flush(wal);
        cr_assert(wal_completed(wal, &status) == ticket && status == SLUICE_OK);
    }
    buf_unref(body);
    wal_close(wal);
    options.device = real;
    cr_assert_eq(wal_open(&options, count, &seen, &wal, error, sizeof(error)), SLUICE_OK, "%s", error);
    cr_assert_eq(seen, ENTRIES);
    wal_close(wal);
    disk_deinit(&disk);
}

static atomic_bool hangs;

static enum sluice_status write_after_hang(void *context, uint64_t number, uint64_t offset, const void *data,
                                           uint32_t size)
{
    while (atomic_load(&hangs))
        (void)poll(NULL, 0, 1);
    return real.write(context, number, offset, data, size);
}

Test(wal_no_space, submissions_do_not_wait_for_a_hung_disk_and_complete_after_it, .timeout = 60)
{
    enum { SUBMISSIONS = 10000 }; /* more than the queue holds */
    struct disk disk;
    struct wal *wal = NULL;
    char error[256];
    uint64_t seen = 0, ticket = 0;
    enum sluice_status status = SLUICE_OK;
    disk_init(&disk, 4U << 20, NULL);
    real = disk_device(&disk);
    struct wal_options options = {.device = real, .thread = true};
    options.device.write = write_after_hang;
    cr_assert_eq(wal_open(&options, count, &seen, &wal, error, sizeof(error)), SLUICE_OK);
    atomic_store(&hangs, true);
    for (uint64_t i = 1; i <= SUBMISSIONS; i++) {
        const struct entry entry = {.index = i, .ballot = 1, .epoch = 1, .group = 1};
        const struct wal_record record = {.type = WAL_ENTRY, .group = 1, .epoch = 1, .ballot = 1, .entry = entry};
        status = wal_append(wal, &record);
        cr_assert_eq(status, SLUICE_OK);
        ticket = wal_submit(wal);
    }
    cr_assert_eq(wal_completed(wal, &status), 0);
    atomic_store(&hangs, false);
    while (wal_completed(wal, &status) < ticket && status == SLUICE_OK)
        (void)poll(&(struct pollfd){.fd = wal_fd(wal), .events = POLLIN}, 1, -1);
    wal_close(wal);
    options = (struct wal_options){.device = real};
    cr_assert_eq(wal_open(&options, count, &seen, &wal, error, sizeof(error)), SLUICE_OK, "%s", error);
    cr_assert_eq(seen, SUBMISSIONS);
    wal_close(wal);
    disk_deinit(&disk);
}
