/* Appends to value files. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>
#include <zstd.h>

#include "core/base/clock.h"
#include "core/base/files.h"
#include "core/base/log/log.h"
#include "core/versions/cold/store__.h"

/* The most that is sent to the disk at a time. The WAL's writes queue behind it. */
#define WRITE_BACK_BYTES (256u << 10)
#define RETRY_NS         (10 * NS_PER_S)
#define SAMPLE_BYTES     (16u << 10)
#define SAMPLES_MAX      8u
#define SAMPLE_LEVEL     (-1) /* like LZ4, it finds repetitions and does no entropy coding */

void values_init(struct value_writer *self, const char *directory)
{
    struct store_files files;
    store__files(directory, VALUE_FILE_SUFFIX, &files);
    self->fd = -1;
    self->next.file = files.count == 0 ? 1 : (uint32_t)files.items[files.count - 1].number + 1;
    free(files.items);
    values_publish(self);
}

void values_deinit(struct value_writer *self)
{
    if (self->fd >= 0)
        (void)close(self->fd);
    (void)ZSTD_freeCCtx(self->compressor);
}

void values_publish(struct value_writer *self)
{
    atomic_store(&self->published, self->next);
}

/* Would RocksDB's compression save an eighth? Judged by samples. */
static bool compresses(struct value_writer *self, const struct buf *body)
{
    uint8_t packed[ZSTD_COMPRESSBOUND(SAMPLE_BYTES)];
    const size_t samples = MIN(howmany(body->size, COLD_PIECE_BYTES), SAMPLES_MAX), stride = body->size / samples;
    size_t total = 0;
    if (self->compressor == NULL)
        self->compressor = ZSTD_createCCtx();
    if (self->compressor == NULL)
        return true;
    for (size_t i = 0; i < samples; i++) {
        const uint8_t *sample = body->data + i * stride + (stride - SAMPLE_BYTES) / 2;
        size_t size = ZSTD_compressCCtx(self->compressor, packed, sizeof(packed), sample, SAMPLE_BYTES, SAMPLE_LEVEL);
        total += ZSTD_isError(size) ? SAMPLE_BYTES : size;
    }
    return total <= samples * SAMPLE_BYTES / 8 * 7;
}

static void end_file(struct value_writer *self)
{
    if (self->fd >= 0)
        (void)close(self->fd);
    self->fd = -1;
    self->next = (struct value_place){.file = self->next.file + 1};
    self->synced = self->written_back = 0;
}

/* The file is never written again: after a failed sync, nobody knows which of its new pages are on the disk. */
static bool give_up(struct store *store, const char *step)
{
    struct value_writer *self = &store->values;
    LOG_WARN("store", "%s value file %u in %s failed: %s; RocksDB takes the large values meanwhile", step,
             self->next.file, store->path, strerror(errno));
    end_file(self);
    self->retry_ns = clock_monotonic_ns() + RETRY_NS;
    return false;
}

static bool begin_file(struct store *store)
{
    struct value_writer *self = &store->values;
    char path[PATH_MAX];
    values_path(path, store->path, self->next.file);
    self->fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (self->fd < 0)
        return give_up(store, "creating");
    if (fallocate(self->fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, 0, VALUE_BLOCK_BYTES) != 0) {
        if (errno != EOPNOTSUPP && errno != ENOSYS)
            return give_up(store, "probing");
        LOG_INFO("store", "the file system of %s cannot punch holes, so RocksDB takes all values", store->path);
        (void)unlink(path);
        end_file(self);
        self->retry_ns = UINT64_MAX;
        return false;
    }
    return files_sync_directory(store->path) || give_up(store, "creating");
}

static bool usable(struct store *store)
{
    return atomic_load(&store->format) >= COLD_FORMAT_VALUES && store->cold.env == NULL &&
           atomic_load(&store->error) == SLUICE_OK &&
           (store->values.fd >= 0 || clock_monotonic_ns() >= store->values.retry_ns);
}

/* Without room beside the reserve, the bodies go to RocksDB, whose flush thread waits for room. */
static bool prepare(struct store *store, uint64_t bytes)
{
    uint64_t total = 0;
    if (store__room(store, &total) < atomic_load(&store->reserve_bytes) + bytes)
        return false;
    if (store->values.next.offset >= VALUE_FILE_BYTES)
        end_file(&store->values);
    return store->values.fd >= 0 || begin_file(store);
}

static bool write_back(struct value_writer *self, uint32_t end)
{
    const uint32_t from = self->written_back;
    if (end - from < WRITE_BACK_BYTES)
        return true;
    self->written_back = end / VALUE_BLOCK_BYTES * VALUE_BLOCK_BYTES;
    return sync_file_range(self->fd, from, self->written_back - from, SYNC_FILE_RANGE_WRITE_AND_WAIT) == 0 ||
           errno == ENOSYS;
}

static bool append(struct store *store, const struct buf *body, struct value_place *out)
{
    struct value_writer *self = &store->values;
    for (uint32_t done = 0; done < body->size;) {
        ssize_t written = pwrite(self->fd, body->data + done, MIN(body->size - done, WRITE_BACK_BYTES),
                                 (off_t)self->next.offset + done);
        if (written < 0 && errno == EINTR)
            continue;
        done += written > 0 ? (uint32_t)written : 0;
        if (written <= 0 || !write_back(self, self->next.offset + done))
            return give_up(store, "writing");
    }
    *out = self->next;
    self->next.offset += roundup(body->size, VALUE_BLOCK_BYTES);
    return true;
}

static bool finish(struct store *store)
{
    struct value_writer *self = &store->values;
    if (fdatasync(self->fd) != 0)
        return give_up(store, "syncing");
    (void)atomic_fetch_add(&self->bytes, self->next.offset - self->synced);
    self->synced = self->written_back = self->next.offset;
    return true;
}

/* Only an entry with one version, so that its extent goes with that version: see store__entry_delete. */
static bool belongs(struct store *store, const struct store_item *item)
{
    return !item->entry.lost && item->made_count == 1 && item->made[0].record.value_size >= VALUE_BYTES_MIN &&
           item->entry.body->size >= VALUE_BYTES_MIN && usable(store) && !compresses(&store->values, item->entry.body);
}

uint64_t values_write_batch(struct store *store)
{
    struct store_item *chosen[STORE_BATCH_BYTES_MAX / VALUE_BYTES_MIN + 1]; /* no batch has more */
    size_t count = 0;
    uint64_t bytes = 0;
    for (const struct store_group *group = store->touched; group != NULL; group = group->next_touched)
        for (struct store_item *item = group->first; item != NULL; item = item->next)
            if (count < sizeof(chosen) / sizeof(chosen[0]) && belongs(store, item)) {
                chosen[count++] = item;
                bytes += item->entry.body->size;
            }
    bool written = count > 0 && prepare(store, bytes);
    for (size_t i = 0; i < count && written; i++)
        written = append(store, chosen[i]->entry.body, &chosen[i]->place);
    if (written && finish(store))
        return bytes;
    for (size_t i = 0; i < count; i++)
        chosen[i]->place = (struct value_place){0};
    return 0;
}

struct value_place values_write_one(struct store *store, const struct buf *body)
{
    struct value_place place = {0};
    bool written = usable(store) && prepare(store, body->size) && append(store, body, &place) && finish(store);
    return written ? place : (struct value_place){0};
}
