/* Value files: which values go there, what a read verifies, and when their blocks are freed. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/resource.h>
#include <sys/stat.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/base/random.h"
#include "core/versions/cold/store__.h"
#include "core/versions/values/files__.h"
#include "core/versions/versions__.h"
#include "tests/sim/platform/value_disk.h"
#include "tests/unit/versions/twin.h"

#define GROUP 7u
#define FRAME 100000u
#define LONG  (COLD_LONG_BYTES + COLD_PIECE_BYTES + 999u)
#define SLACK (4u * VALUE_BLOCK_BYTES) /* for padding and the file system's own blocks */

TestSuite(value_files, .timeout = 60);

static uint8_t *noise(uint64_t seed, uint32_t size)
{
    struct random random;
    random_seed(&random, seed);
    uint8_t *value = malloc(size + sizeof(uint64_t));
    cr_assert_not_null(value);
    for (size_t i = 0; i < size; i += sizeof(uint64_t))
        memcpy(value + i, &(uint64_t){random_next(&random)}, sizeof(uint64_t));
    return value;
}

static void put_bytes(struct twin *twin, const char *key, uint64_t number, const void *value, uint32_t size)
{
    const struct twin_put put = {.key = key, .value = value, .value_size = size, .version = number};
    cr_assert_eq(twin_apply(twin, twin->time + 10, &put, 1, NULL, 0), SLUICE_OK);
}

static void put_noise(struct twin *twin, const char *key, uint64_t number, uint32_t size)
{
    uint8_t *value = noise(number + (uint8_t)key[0], size);
    put_bytes(twin, key, number, value, size);
    free(value);
}

/* From the store, whatever is in memory. An error unless the value is the one that was put. */
static enum sluice_status read_noise(const struct store *store, const char *key, uint64_t number, uint32_t size)
{
    struct version version;
    enum sluice_status status = cold_by_version(&store->cold, GROUP, slice_of(key), number, true, &version);
    if (status != SLUICE_OK)
        return status;
    uint8_t *value = noise(number + (uint8_t)key[0], size);
    cr_assert_eq(version.value_size, size);
    cr_assert_eq(memcmp(version.value, value, size), 0, "%s, version %d", key, (int)number);
    version_release(&version);
    free(value);
    return SLUICE_OK;
}

static bool has_extent(const struct twin *twin, uint64_t revision)
{
    struct value_extent extent;
    return values_extent_find(&twin->store->cold, GROUP, revision, &extent) == SLUICE_OK;
}

static size_t file_count(const char *directory)
{
    struct store_files files;
    store__files(directory, VALUE_FILE_SUFFIX, &files);
    free(files.items);
    return files.count;
}

static uint64_t disk_bytes(const char *directory)
{
    struct store_files files;
    uint64_t bytes = 0;
    store__files(directory, VALUE_FILE_SUFFIX, &files);
    for (size_t i = 0; i < files.count; i++) {
        char path[PATH_MAX];
        struct stat info;
        values_path(path, directory, files.items[i].number);
        bytes += stat(path, &info) == 0 ? (uint64_t)info.st_blocks * DEV_BSIZE : 0;
    }
    free(files.items);
    return bytes;
}

static void await_frames_left(const char *directory, uint64_t count)
{
    while (disk_bytes(directory) > count * roundup(FRAME, VALUE_BLOCK_BYTES) + SLACK)
        (void)poll(NULL, 0, 5);
}

/* Opens what a crash at this moment would leave. */
static struct store *open_after_crash(const struct twin *twin, char path[64])
{
    char command[256], error[256] = "";
    struct store *store = NULL;
    twin_directory(path);
    (void)snprintf(command, sizeof(command), "cp --sparse=never %s/* %s", twin->path, path);
    cr_assert_eq(system(command), 0); /* NOLINT(bugprone-command-processor): the paths are the test's own */
    cr_assert_eq(store_open(&(struct store_options){.path = path}, &store, error, sizeof(error)), SLUICE_OK, "%s",
                 error);
    return store;
}

Test(value_files, take_only_large_values_that_do_not_compress)
{
    static uint8_t text[FRAME];
    struct twin twin;
    twin_open(&twin, TWIN_REOPENED);
    const uint32_t sizes[] = {0, 100, VALUE_BUNDLE_BYTES_MIN - 100, VALUE_ALONE_BYTES_MIN, COLD_PIECE_BYTES - 9, LONG};
    for (uint64_t number = 1; number <= 5; number++)
        put_noise(&twin, "camera", number, sizes[number]);
    for (size_t i = 0; i < sizeof(text); i++)
        text[i] = (uint8_t)('a' + i % 23);
    put_bytes(&twin, "log", 1, text, sizeof(text));
    twin_settle(&twin);
    for (uint64_t revision = 1; revision <= 6; revision++)
        cr_assert_eq(has_extent(&twin, revision), revision >= 3 && revision <= 5, "revision %d", (int)revision);
    for (uint64_t number = 1; number <= 5; number++)
        cr_assert_eq(read_noise(twin.store, "camera", number, sizes[number]), SLUICE_OK);
    twin_close(&twin);
}

Test(value_files, any_range_of_a_long_value_is_read_and_a_frame_needs_no_thread)
{
    struct twin twin;
    struct random random;
    struct version version;
    random_seed(&random, test_seed("value_files"));
    twin_open(&twin, TWIN_REOPENED);
    put_noise(&twin, "film", 1, LONG);
    put_noise(&twin, "camera", 1, FRAME);
    twin_settle(&twin);
    uint8_t *value = noise(1 + 'f', LONG);
    for (int i = 0; i < 100; i++) {
        const uint64_t offset = random_next(&random) % LONG,
                       size = 1 + random_next(&random) % (3ULL * COLD_PIECE_BYTES);
        versions_read_as(twin.versions, &(struct versions_manner){.offset = offset, .size = size});
        cr_assert_eq(versions_by_version(twin.versions, slice_of("film"), 1, true, &version), SLUICE_OK);
        cr_assert((version.flags & VERSION_PART) != 0 && version.value_from == offset);
        cr_assert_eq(memcmp(version.value, value + offset, MIN(size, LONG - offset)), 0);
        version_release(&version);
    }
    versions_read_as(twin.versions, &versions_patient);
    cr_assert_eq(versions_latest(twin.versions, slice_of("camera"), true, &version), SLUICE_OK);
    version_release(&version);
    cr_assert_eq(versions_latest(twin.versions, slice_of("film"), true, &version), SLUICE_AGAIN);
    versions_read_as(twin.versions, NULL);
    twin_close(&twin);
    free(value);
}

Test(value_files, a_flipped_bit_a_short_file_and_a_missing_file_are_corrupt_until_the_repair)
{
    struct twin twin;
    struct entry entry;
    twin_open(&twin, TWIN_REOPENED);
    put_noise(&twin, "camera", 1, FRAME);
    cr_assert_eq(versions_entry(twin.versions, 1, &entry), SLUICE_OK);
    for (int kind = 0; kind < 3; kind++) {
        char path[PATH_MAX];
        struct value_extent extent;
        twin_settle(&twin);
        log_set_level(LOG_LEVEL_NONE);
        cr_assert_eq(values_extent_find(&twin.store->cold, GROUP, 1, &extent), SLUICE_OK);
        values_path(path, twin.path, extent.place.file);
        int fd = open(path, O_WRONLY);
        const off_t last = (off_t)extent.place.offset + extent.size - 1;
        const uint8_t flipped = entry.body->data[extent.size - 1] ^ 1;
        cr_assert(kind == 0   ? pwrite(fd, &flipped, 1, last) == 1
                  : kind == 1 ? ftruncate(fd, last) == 0
                              : unlink(path) == 0);
        cr_assert_eq(close(fd), 0);
        cr_assert_eq(read_noise(twin.store, "camera", 1, FRAME), SLUICE_CORRUPT, "kind %d", kind);
        cr_assert(kind > 0 || !store_damaged(twin.store), "one value is no reason to rebuild the node");
        cr_assert_eq(versions_repair(twin.versions, &entry), SLUICE_OK);
        cr_assert_eq(read_noise(twin.store, "camera", 1, FRAME), SLUICE_OK);
    }
    /* Without a value file to write to, the repair goes to RocksDB, and the old extent must not hide it. */
    twin_settle(&twin);
    atomic_store(&twin.store->cold.values->unsupported, true);
    cr_assert_eq(versions_repair(twin.versions, &entry), SLUICE_OK);
    cr_assert_not(has_extent(&twin, 1));
    twin_settle(&twin);
    await_frames_left(twin.path, 0);
    cr_assert_eq(read_noise(twin.store, "camera", 1, FRAME), SLUICE_OK);
    buf_unref(entry.body);
    twin_close(&twin);
}

Test(value_files, retention_frees_blocks_between_live_values_and_a_crash_brings_no_freed_value_back)
{
    struct twin twin;
    char crashed[64];
    uint64_t freed = 0;
    twin_open(&twin, TWIN_REOPENED);
    for (uint64_t number = 1; number <= 10; number++) {
        put_noise(&twin, "camera", number, FRAME);
        if (number == 4)
            put_noise(&twin, "model", 1, FRAME);
    }
    twin_drain(&twin);
    store__flush_now(twin.store);
    twin_keep_newest(&twin, 1);
    cr_assert_eq(values_collect(twin.store, &freed), SLUICE_OK);
    await_frames_left(twin.path, 2);
    struct store *after = open_after_crash(&twin, crashed);
    await_frames_left(crashed, 2); /* the copy has filled the holes */
    for (int i = 0; i < 2; i++) {
        const struct store *store = i == 0 ? twin.store : after;
        cr_assert_eq(read_noise(store, "camera", 9, FRAME), SLUICE_NOT_FOUND);
        cr_assert_eq(read_noise(store, "camera", 10, FRAME), SLUICE_OK);
        cr_assert_eq(read_noise(store, "model", 1, FRAME), SLUICE_OK);
    }
    store_close(after);
    twin_remove(crashed);
    twin_close(&twin);
}

Test(value_files, dropped_frames_bring_no_compaction_of_the_tables_closer)
{
    static const uint8_t text[FRAME];
    struct twin twin;
    twin_open(&twin, TWIN_REOPENED);
    for (uint64_t number = 1; number <= 10; number++)
        put_noise(&twin, "camera", number, FRAME);
    put_bytes(&twin, "text", 1, text, FRAME);
    put_bytes(&twin, "text", 2, text, FRAME);
    twin_drain(&twin);
    twin_keep_newest(&twin, 1);
    cr_assert_eq(read_noise(twin.store, "camera", 9, FRAME), SLUICE_NOT_FOUND);
    cr_assert_eq(atomic_load(&twin.store->dropped_bytes) / FRAME, 1, "only the text was in RocksDB");
    twin_close(&twin);
}

Test(value_files, frames_do_not_end_the_window_of_another_shard)
{
    struct twin twin;
    struct versions *sensors;
    twin_open(&twin, TWIN_STORED);
    const struct versions_options options = {
        .group = GROUP + 1, .epoch = 3, .store = twin.store, .hot_bytes_max = 1u << 30};
    const struct entry entry = {.group = GROUP + 1, .epoch = 3, .index = 1, .time = 1, .kind = ENTRY_NOOP};
    cr_assert_eq(versions_create(&options, &sensors), SLUICE_OK);
    const uint64_t began_ns = clock_monotonic_ns();
    cr_assert_eq(versions_apply(sensors, &entry, NULL, 0, NULL, 0), SLUICE_OK);
    for (uint64_t number = 1; number <= STORE_BATCH_BYTES_MAX / FRAME + 2; number++)
        put_noise(&twin, "camera", number, FRAME);
    cr_assert_eq(store__drain(twin.versions->stored), SLUICE_OK);
    cr_assert(store__indexed(sensors->stored) == 0 || clock_monotonic_ns() - began_ns >= STORE_WINDOW_NS);
    versions_destroy(sensors);
    twin_close(&twin);
}

Test(value_files, what_a_crash_cut_off_and_an_erased_group_leave_the_disk)
{
    struct twin twin;
    char crashed[64];
    twin_open(&twin, TWIN_REOPENED);
    put_noise(&twin, "camera", 1, FRAME);
    twin_drain(&twin);
    store__flush_now(twin.store);
    for (uint64_t number = 2; number <= 6; number++)
        put_noise(&twin, "camera", number, FRAME);
    twin_drain(&twin);
    cr_assert_geq(disk_bytes(twin.path), 6ULL * FRAME);
    struct store *after = open_after_crash(&twin, crashed);
    await_frames_left(crashed, 1);
    cr_assert_eq(read_noise(after, "camera", 1, FRAME), SLUICE_OK);
    cr_assert_eq(store_erase(after, GROUP), SLUICE_OK);
    while (file_count(crashed) > 0)
        (void)poll(NULL, 0, 5);
    store_close(after);
    twin_remove(crashed);
    twin_close(&twin);
}

Test(value_files, a_read_that_began_before_the_deletion_keeps_its_value)
{
    struct twin twin;
    twin_open(&twin, TWIN_REOPENED);
    put_noise(&twin, "camera", 1, FRAME);
    put_noise(&twin, "camera", 2, FRAME);
    twin_drain(&twin);
    const rocksdb_snapshot_t *snapshot = rocksdb_create_snapshot(twin.store->cold.db);
    twin_keep_newest(&twin, 1);
    store__reclaim(twin.store);
    (void)poll(NULL, 0, 300);
    cr_assert_geq(disk_bytes(twin.path), 2ULL * FRAME);
    rocksdb_release_snapshot(twin.store->cold.db, snapshot);
    await_frames_left(twin.path, 1);
    twin_close(&twin);
}

Test(value_files, a_corrupt_extent_frees_nothing)
{
    struct twin twin;
    cold_key key;
    char *failure = NULL;
    uint64_t freed = 0;
    twin_open(&twin, TWIN_REOPENED);
    put_noise(&twin, "camera", 1, FRAME);
    twin_drain(&twin);
    log_set_level(LOG_LEVEL_NONE);
    const char wrong[20] = {1};
    size_t size = cold__extent_key(key, GROUP, 1);
    rocksdb_put(twin.store->cold.db, twin.store->write_options, (const char *)key, size, wrong, sizeof(wrong),
                &failure);
    cr_assert_null(failure);
    cr_assert_eq(values_collect(twin.store, &freed), SLUICE_CORRUPT);
    cr_assert_geq(disk_bytes(twin.path), FRAME);
    cr_assert_eq(read_noise(twin.store, "camera", 1, FRAME), SLUICE_OK, "the entry's layout still finds it");
    twin_close(&twin);
}

Test(value_files, a_start_notices_a_file_that_is_missing_or_short)
{
    for (int missing = 0; missing < 2; missing++) {
        struct twin twin;
        char path[PATH_MAX];
        twin_open(&twin, TWIN_REOPENED);
        put_noise(&twin, "camera", 1, FRAME);
        twin_drain(&twin);
        log_set_level(LOG_LEVEL_NONE);
        values_path(path, twin.path, 1);
        cr_assert_eq(missing ? unlink(path) : truncate(path, FRAME), 0);
        twin_settle(&twin);
        while (!store_damaged(twin.store))
            (void)poll(NULL, 0, 5);
        twin_close(&twin);
    }
}

Test(value_files, a_write_that_fails_goes_to_rocksdb_and_nothing_is_lost)
{
    struct twin twin;
    struct rlimit before;
    twin_open(&twin, TWIN_REOPENED);
    log_set_level(LOG_LEVEL_NONE);
    put_noise(&twin, "camera", 1, FRAME);
    twin_drain(&twin);
    cr_assert_neq(signal(SIGXFSZ, SIG_IGN), SIG_ERR);
    cr_assert_eq(getrlimit(RLIMIT_FSIZE, &before), 0);
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &(struct rlimit){FRAME * 5 / 2, before.rlim_max}), 0);
    for (uint64_t number = 2; number <= 5; number++)
        put_noise(&twin, "camera", number, FRAME);
    twin_drain(&twin);
    cr_assert_eq(setrlimit(RLIMIT_FSIZE, &before), 0);
    twin_settle(&twin);
    cr_assert(has_extent(&twin, 1) && !has_extent(&twin, 3));
    await_frames_left(twin.path, 1U + has_extent(&twin, 2));
    for (uint64_t number = 1; number <= 5; number++)
        cr_assert_eq(read_noise(twin.store, "camera", number, FRAME), SLUICE_OK);
    twin_close(&twin);
}

Test(value_files, collections_beside_writes_free_no_live_block)
{
    struct twin twin;
    struct random random;
    uint64_t latest[4] = {0};
    uint32_t sizes[4] = {0};
    random_seed(&random, test_seed("value_files"));
    twin_open(&twin, TWIN_REOPENED);
    for (int step = 0; step < 300 / FEWER_WITH_TSAN; step++) {
        const uint64_t which = random_next(&random) % 4, what = random_next(&random) % 100;
        const char key[] = {(char)('a' + which), 0};
        sizes[which] =
            VALUE_BYTES_MIN + (uint32_t)(random_next(&random) % 3 * VALUE_BLOCK_BYTES - random_next(&random) % 9);
        put_noise(&twin, key, ++latest[which], sizes[which]);
        if (what < 30)
            store__reclaim(twin.store);
        if (what % 10 == 0)
            twin_keep_newest(&twin, 1);
        if (what == 1)
            twin_settle(&twin);
        twin_drain(&twin);
        cr_assert_not(store_damaged(twin.store));
        for (int i = 0; i < 4; i++)
            if (latest[i] > 0)
                cr_assert_eq(read_noise(twin.store, (char[]){(char)('a' + i), 0}, latest[i], sizes[i]), SLUICE_OK);
    }
    twin_close(&twin);
}

/* Two writes to each of two files, and a collection that removes one file and punches the other. */
static void write_and_collect(struct twin *twin)
{
    uint64_t freed = 0;
    for (uint64_t number = 1; number <= 4; number++) {
        put_noise(twin, "camera", number, FRAME);
        twin_drain(twin);
        cr_assert_eq(read_noise(twin->store, "camera", number, FRAME), SLUICE_OK);
    }
    twin_keep_newest(twin, 1);
    const enum sluice_status status = values_collect(twin->store, &freed);
    cr_assert(status == SLUICE_OK || status == SLUICE_IO);
}

/* False: the run has fewer steps. */
static bool survive_failure(uint64_t seed, uint64_t step, uint64_t failures, int error)
{
    struct twin twin = {.kind = TWIN_REOPENED, .cache_bytes = 1};
    struct value_disk *disk = value_disk_create(seed + step);
    const struct value_device device = value_disk_device(disk, 2 * FRAME);
    uint64_t freed = 0;
    twin.value_device = &device;
    twin_directory(twin.path);
    twin_reopen(&twin);
    value_disk_fail(disk, step, failures, error);
    write_and_collect(&twin);
    const bool failed = value_disk_failed(disk);
    store__flush_now(twin.store);
    value_disk_fail(disk, 0, UINT64_MAX, EIO);
    versions_destroy(twin.versions);
    twin_abandon(twin.store, twin.path);
    value_disk_cut_power(disk);
    twin_reopen(&twin);
    cr_assert_eq(values_collect(twin.store, &freed), SLUICE_OK);
    cr_assert_eq(read_noise(twin.store, "camera", 4, FRAME), SLUICE_OK, "step %d", (int)step);
    cr_assert_eq(read_noise(twin.store, "camera", 3, FRAME), SLUICE_NOT_FOUND);
    cr_assert_not(store_damaged(twin.store));
    cr_assert_leq(value_disk_figures(disk).allocated_bytes, roundup(FRAME, VALUE_BLOCK_BYTES));
    twin_close(&twin);
    value_disk_destroy(disk);
    return failed;
}

Test(value_files, a_failure_at_any_step_and_a_power_cut_after_it_lose_nothing)
{
    const uint64_t seed = test_seed("value_files");
    uint64_t step = 0;
    log_set_level(LOG_LEVEL_NONE);
    while (survive_failure(seed, step, 1, ENOSPC) && survive_failure(seed, step, UINT64_MAX, EIO))
        step++;
    cr_assert_geq(step, 12);
    cr_assert(survive_failure(seed, 0, 1, EOPNOTSUPP));
}
