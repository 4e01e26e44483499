/* Measures the store's files against the free space, pauses compactions that could not finish, and reports RocksDB's
 * background errors. */
#include <dirent.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>

#include "core/base/log/log.h"
#include "core/versions/cold/store__.h"
#include "core/versions/usage/footprint.h"
#include "core/versions/usage/space.h"
#include "core/versions/versions__.h"

#define FLUSH_RESERVE_BYTES (4 * (uint64_t)STORE_FLUSH_BYTES) /* what the flush thread waits for */
#define VERSION_COST        256u /* of a version's entry and index record, beside its key and value */

struct store_space store_space(const struct store *self)
{
    return (struct store_space){.reserve_bytes = atomic_load(&self->reserve_bytes),
                                .background_errors = atomic_load(&self->background_errors),
                                .compacting_bytes = atomic_load(&self->compacting_bytes),
                                .queued_bytes = atomic_load(&self->behind_bytes) + atomic_load(&self->window_bytes),
                                .low = atomic_load(&self->space_low)};
}

void store_want_space(struct store *self, bool wanted)
{
    atomic_store(&self->space_wanted, wanted);
}

bool versions_stores_at_least(const struct versions *self, uint64_t bytes)
{
    if (self->cold == NULL)
        return false;
    cold_key from;
    struct cursor cursor;
    uint64_t sum = 0;
    cursor_init(&cursor, self->cold, self->group, self->cold->walk);
    cursor_seek_name(&cursor, from, cold__head(from, 'I', self->group));
    for (; sum < bytes && cursor.valid && cursor_row(&cursor) != NULL; cursor_next(&cursor))
        sum += VERSION_COST + cursor.key.size + cursor_row(&cursor)->record.value_size;
    cursor_deinit(&cursor);
    return sum >= bytes;
}

uint64_t store__property(const struct store *self, const char *name)
{
    uint64_t value = 0;
    return rocksdb_property_int(self->cold.db, name, &value) == 0 ? value : 0;
}

uint64_t store__room(const struct store *self, uint64_t *total)
{
    *total = 0;
    uint64_t free_bytes = self->cold.env != NULL ? 0 : self->free_bytes(self->path, total);
    return *total == 0 ? UINT64_MAX : free_bytes;
}

static int by_number(const void *left, const void *right)
{
    const struct store_file *a = left, *b = right;
    return (a->number > b->number) - (a->number < b->number);
}

void store__files(const char *path, const char *suffix, struct store_files *out)
{
    struct bytes list = {0};
    *out = (struct store_files){0};
    DIR *directory = opendir(path);
    if (directory == NULL)
        return;
    for (const struct dirent *entry; (entry = readdir(directory)) != NULL;) {
        char *end = NULL;
        struct stat info;
        struct store_file file = {.number = strtoull(entry->d_name, &end, 10)};
        /* NOLINTNEXTLINE(clang-analyzer-unix.StdCLibraryFunctions): dirfd does not fail for an open folder */
        if (strcmp(end, suffix) != 0 || fstatat(dirfd(directory), entry->d_name, &info, 0) != 0)
            continue;
        file.bytes = (uint64_t)info.st_size;
        out->bytes += file.bytes;
        out->largest_bytes = file.bytes > out->largest_bytes ? file.bytes : out->largest_bytes;
        out->count += bytes_append(&list, &file, sizeof(file)) == SLUICE_OK;
    }
    (void)closedir(directory);
    out->items = (struct store_file *)(void *)list.data;
    if (out->items != NULL)
        qsort(out->items, out->count, sizeof(*out->items), by_number);
}

static struct store_files sizes_of(const char *path, const char *suffix)
{
    struct store_files files;
    store__files(path, suffix, &files);
    free(files.items);
    files.items = NULL;
    return files;
}

bool store__tables_fit(const struct store *self)
{
    const char *path = self->path;
    uint64_t total = 0, free_bytes = self->free_bytes(path, &total);
    return total == 0 || sizes_of(path, ".sst").bytes <= free_bytes;
}

/* A compaction that runs out of space fills the disk, and RocksDB then refuses others until twice their size is free.
 */
static void pause_compactions(struct store *self, bool pause)
{
    const bool only_values = atomic_load(&self->values_lost) && !atomic_load(&self->damaged);
    const bool rests = atomic_load(&self->rests) && !only_values;
    pause = pause || rests;
    if (pause == self->compactions_paused)
        return;
    const char *const key[] = {"disable_auto_compactions"}, *const value[] = {pause ? "true" : "false"};
    char *failure = NULL;
    rocksdb_set_options(self->cold.db, 1, key, value, &failure);
    if (failure != NULL)
        (void)cold__error(&self->cold, "pausing or resuming compactions", failure);
    self->compactions_paused = pause;
    LOG_WARN("store", "%s",
             rests   ? "compactions are paused: a table is corrupt"
             : pause ? "compactions are paused: the tables are larger than the free space"
                     : "compactions resume");
}

static void report_errors(struct store *self, uint64_t free_bytes)
{
    uint64_t errors = store__property(self, "rocksdb.background-errors");
    if (errors > atomic_exchange(&self->background_errors, errors))
        LOG_ERROR("store", "a background flush or compaction failed (%llu so far, %llu MiB free); %s/LOG has the cause",
                  (unsigned long long)errors, (unsigned long long)(free_bytes >> 20), self->path);
}

void store__measure_space(struct store *self)
{
    pthread_mutex_lock(&self->space_mutex);
    uint64_t total = 0, room = store__room(self, &total);
    uint64_t tables = store__property(self, "rocksdb.live-sst-files-size");
    uint64_t blob = store__property(self, "rocksdb.live-blob-file-size");
    blob = blob < COLD_BLOB_FILE_BYTES ? blob : COLD_BLOB_FILE_BYTES;
    uint64_t compacting = 0;
    if (room < tables + blob + FLUSH_RESERVE_BYTES) {
        /* The output of a running compaction is what the reserve is for: it counts as free. */
        uint64_t on_disk = sizes_of(self->path, ".sst").bytes;
        compacting = on_disk > tables ? on_disk - tables : 0;
        room = store__room(self, &total) + compacting;
        blob = sizes_of(self->path, ".blob").largest_bytes;
    }
    uint64_t reserve = tables + blob + FLUSH_RESERVE_BYTES;
    atomic_store(&self->reserve_bytes, reserve);
    atomic_store(&self->compacting_bytes, compacting);
    if (atomic_exchange(&self->space_low, room < reserve) != (room < reserve))
        store__ring_news(self);
    pause_compactions(self, room < tables + store__property(self, "rocksdb.cur-size-all-mem-tables"));
    report_errors(self, room);
    pthread_mutex_unlock(&self->space_mutex);
}

bool store__flush_fits(const struct store *self)
{
    uint64_t total = 0;
    return store__room(self, &total) > store__property(self, "rocksdb.cur-size-all-mem-tables") + (1u << 20);
}

bool store__has_upkeep_room(const struct store *self)
{
    uint64_t total = 0;
    return store__room(self, &total) > store__property(self, "rocksdb.live-sst-files-size") +
                                           store__property(self, "rocksdb.cur-size-all-mem-tables") +
                                           FLUSH_RESERVE_BYTES / 2;
}

uint64_t store_table_bytes(const struct store *self, uint32_t group)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < COLD_KINDS; i++) {
        cold_key from, to;
        const size_t size = cold__head(from, cold_kinds[i], group);
        (void)cold__head(to, cold_kinds[i], group + 1);
        const char *const first = (const char *)from, *const last = (const char *)to;
        uint64_t part = 0;
        char *failure = NULL;
        rocksdb_approximate_sizes(self->cold.db, 1, &first, &size, &last, &size, &part, &failure);
        rocksdb_free(failure);
        bytes += part;
    }
    return bytes;
}

uint64_t store__live_table_bytes(const struct store *self)
{
    uint64_t bytes = 0;
    for (uint32_t group = 0; store_next_group(self, group, &group) && group < UINT32_MAX; group++)
        bytes += store_table_bytes(self, group);
    return bytes;
}
