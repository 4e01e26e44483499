/* Frees the blocks of value files that no extent covers, by mark and sweep. That finds deleted and rewritten entries,
 * erased groups and what a crash left behind alike, so nothing else has to keep track of them. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <time.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/versions/cold/store__.h"
#include "core/versions/memory.h"

#define STOP_LOOK_EVERY    4096u                                 /* extents */
#define FLUSH_MARGIN_BYTES (2 * (uint64_t)STORE_BATCH_BYTES_MAX) /* the index thread goes on meanwhile */
#define READERS_WAIT_NS    (10 * NS_PER_MS)

struct marked_file {
    uint64_t number;
    uint64_t bytes;
    uint64_t blocks; /* that may be freed */
    uint8_t *live;   /* a bit for each */
    bool open;       /* the index thread may append to it */
    bool used;
};

struct collection {
    struct store *store;
    struct marked_file *files; /* by number */
    size_t count;
    uint64_t sequence; /* RocksDB's, at the time of the marks or later */
    uint64_t live_bytes, freed_bytes;
};

/* Takes only what was published before the marking begins. */
static enum sluice_status list_files(struct collection *self)
{
    const struct value_place limit = atomic_load(&self->store->values.published);
    struct store_files listed;
    store__files(self->store->path, VALUE_FILE_SUFFIX, &listed);
    self->files = memory__allocate_zeroed(listed.count + 1, sizeof(*self->files));
    enum sluice_status status = self->files == NULL ? SLUICE_MEMORY : SLUICE_OK;
    for (size_t i = 0; i < listed.count && listed.items[i].number <= limit.file && status == SLUICE_OK; i++) {
        struct marked_file *file = &self->files[self->count++];
        file->number = listed.items[i].number;
        file->bytes = listed.items[i].bytes;
        file->open = file->number == limit.file;
        file->blocks = howmany(file->open ? limit.offset : file->bytes, VALUE_BLOCK_BYTES);
        file->live = memory__allocate_zeroed(file->blocks / NBBY + 1, 1);
        status = file->live == NULL ? SLUICE_MEMORY : SLUICE_OK;
    }
    free(listed.items);
    return status;
}

static int by_number(const void *number, const void *file)
{
    const uint64_t a = *(const uint32_t *)number, b = ((const struct marked_file *)file)->number;
    return (a > b) - (a < b);
}

/* A file that is missing or cut short has lost many values at once, so the node must not count as a whole replica. The
 * listing can be older than the extent. */
static void check_file(struct store *store, uint32_t number, uint64_t end)
{
    char path[PATH_MAX];
    struct stat info;
    if (atomic_load(&store->damaged))
        return;
    values_path(path, store->path, number);
    const bool found = stat(path, &info) == 0;
    if (found ? (uint64_t)info.st_size >= end : errno != ENOENT)
        return;
    LOG_ERROR("store", "%s is %s, and values are lost with it", path, found ? "too short" : "missing");
    atomic_store(&store->damaged, true);
    store__ring_news(store);
}

static void mark_extent(struct collection *self, const struct value_extent *extent)
{
    struct marked_file *file = bsearch(&extent->place.file, self->files, self->count, sizeof(*file), by_number);
    self->live_bytes += extent->size;
    const uint64_t end_byte = (uint64_t)extent->place.offset + extent->size;
    if (file == NULL || end_byte > file->bytes)
        check_file(self->store, extent->place.file, end_byte);
    if (file == NULL)
        return;
    const uint64_t end = MIN(howmany(end_byte, VALUE_BLOCK_BYTES), file->blocks);
    for (uint64_t block = extent->place.offset / VALUE_BLOCK_BYTES; block < end; block++)
        file->live[block / NBBY] |= (uint8_t)(1u << block % NBBY);
    file->used = true;
}

/* An extent that cannot be read may cover any block, so it ends the collection. */
static enum sluice_status mark(struct collection *self)
{
    const struct cold *cold = &self->store->cold;
    rocksdb_readoptions_t *options = rocksdb_readoptions_create();
    rocksdb_readoptions_set_total_order_seek(options, 1);
    rocksdb_readoptions_set_fill_cache(options, 0);
    rocksdb_readoptions_set_iterate_upper_bound(options, "M", 1);
    rocksdb_iterator_t *iterator = rocksdb_create_iterator(cold->db, options);
    self->sequence = rocksdb_get_latest_sequence_number(cold->db);
    enum sluice_status status = SLUICE_OK;
    rocksdb_iter_seek(iterator, "L", 1);
    for (uint64_t seen = 1; status == SLUICE_OK && rocksdb_iter_valid(iterator); seen++) {
        struct value_extent extent;
        struct slice key = {0}, record = {0};
        key.data = rocksdb_iter_key(iterator, &key.size);
        record.data = rocksdb_iter_value(iterator, &record.size);
        if (values_extent_parse(key, record, &extent))
            mark_extent(self, &extent);
        else
            status = SLUICE_CORRUPT;
        if (seen % STOP_LOOK_EVERY == 0 && store__stopping(self->store))
            status = SLUICE_CLOSED;
        rocksdb_iter_next(iterator);
    }
    char *failure = NULL;
    rocksdb_iter_get_error(iterator, &failure);
    rocksdb_iter_destroy(iterator);
    rocksdb_readoptions_destroy(options);
    return failure != NULL ? cold__error(cold, "listing extents", failure) : status;
}

/* Deleted extents must not come back after a crash, nor be seen by a read that began earlier. */
static enum sluice_status outlive_deleted(struct collection *self)
{
    struct store *store = self->store;
    uint64_t total = 0;
    if (store__room(store, &total) < store__property(store, "rocksdb.cur-size-all-mem-tables") + FLUSH_MARGIN_BYTES)
        return SLUICE_STORAGE_FULL;
    store__flush_now(store);
    for (;;) {
        const uint64_t oldest = store__property(store, "rocksdb.oldest-snapshot-sequence");
        if (oldest == 0 || oldest >= self->sequence)
            return (enum sluice_status)atomic_load(&store->error);
        if (store__stopping(store))
            return SLUICE_CLOSED;
        (void)nanosleep(&(const struct timespec){.tv_nsec = READERS_WAIT_NS}, NULL);
    }
}

static bool is_live(const struct marked_file *file, uint64_t block)
{
    return (file->live[block / NBBY] & 1u << block % NBBY) != 0;
}

static bool punch_gaps(const struct marked_file *file, int fd)
{
    for (uint64_t from = 0, to = 0; from < file->blocks; from = to) {
        while (to < file->blocks && is_live(file, to) == is_live(file, from))
            to++;
        const off_t begin = (off_t)(from * VALUE_BLOCK_BYTES), end = (off_t)(to * VALUE_BLOCK_BYTES);
        const off_t data = is_live(file, from) ? end : lseek(fd, begin, SEEK_DATA);
        if (data >= end || (data < 0 && errno == ENXIO))
            continue;
        /* A store may have been copied to a file system without holes. There, only whole files go. */
        if (fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, begin, end - begin) != 0)
            return errno == EOPNOTSUPP || errno == ENOSYS;
    }
    return true;
}

static uint64_t allocated_bytes(const char *path)
{
    struct stat info;
    return stat(path, &info) == 0 ? (uint64_t)info.st_blocks * DEV_BSIZE : 0;
}

static enum sluice_status sweep_file(struct collection *self, const struct marked_file *file, bool whole)
{
    char path[PATH_MAX];
    values_path(path, self->store->path, file->number);
    const uint64_t before = allocated_bytes(path);
    int fd = whole ? -1 : open(path, O_WRONLY | O_CLOEXEC);
    bool swept = whole ? unlink(path) == 0 : fd >= 0 && punch_gaps(file, fd);
    if (!swept)
        LOG_WARN("store", "the deleted values in %s cannot be freed: %s", path, strerror(errno));
    if (fd >= 0)
        (void)close(fd);
    const uint64_t after = allocated_bytes(path);
    self->freed_bytes += before - MIN(after, before);
    return swept ? SLUICE_OK : SLUICE_IO;
}

/* Whole files go first: on a full disk, a hole can need a block of metadata. */
static enum sluice_status sweep(struct collection *self)
{
    enum sluice_status status = SLUICE_OK;
    for (int round = 0; round < 2; round++)
        for (const struct marked_file *file = self->files; file < self->files + self->count; file++) {
            const bool whole = !file->used && !file->open;
            if (store__stopping(self->store))
                return SLUICE_CLOSED;
            if (whole == (round == 0) && sweep_file(self, file, whole) != SLUICE_OK)
                status = SLUICE_IO;
        }
    return status;
}

enum sluice_status values_collect(struct store *store, uint64_t *freed_bytes)
{
    struct collection self = {.store = store};
    if (store->cold.env != NULL || atomic_load(&store->format) < COLD_FORMAT_VALUES)
        return SLUICE_OK;
    enum sluice_status status = list_files(&self);
    if (status == SLUICE_OK)
        status = mark(&self);
    if (status == SLUICE_OK && self.count > 0)
        status = outlive_deleted(&self);
    if (status == SLUICE_OK) {
        atomic_store(&store->values.bytes, self.live_bytes);
        status = sweep(&self);
    }
    for (size_t i = 0; i < self.count; i++)
        free(self.files[i].live);
    free(self.files);
    *freed_bytes += self.freed_bytes;
    return status;
}
