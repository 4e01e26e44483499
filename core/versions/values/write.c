/* Appends to value files. Each lane takes these steps:
 *
 * 1. Append a set's bundle, then each value that shares no extent (share.c).
 * 2. Sync once for all the sets that have waited.
 * 3. Only then mark them as done, so that the WAL may refer to them. After a failure, they lose their new extents.
 *
 * Invariant: a lane appends only at the end of its own open file, at a block's boundary. */
#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>
#include <zstd.h>

#include "core/base/clock.h"
#include "core/base/crc.h"
#include "core/base/log/log.h"
#include "core/base/system/thread.h"
#include "core/versions/memory.h"
#include "core/versions/values/files__.h"

#define SYNC_BYTES   (4u << 20) /* a lane that has written so much syncs before it goes on */
#define LONG_BYTES   (2u << 20) /* longer bodies have their own lane, so that frames do not wait for them */
#define SAMPLE_BYTES (16u << 10)
#define SAMPLES_MAX  8u
#define SAMPLE_LEVEL (-1) /* like LZ4, it finds repetitions and does no entropy coding */

#define PACED_BYTES  (128u << 10)
#define PACED_NS     (500 * NS_PER_MS) /* of one set, so that a long one is done before its leader stops waiting */
#define PAUSE_NS_MAX (5 * NS_PER_MS)
#define COMMITS_NS   (10 * NS_PER_MS) /* for so long after a group commit, another is expected */

/* An estimate of the size after RocksDB's compression. */
static uint64_t estimate(struct value_lane *self, const uint8_t *data, size_t size)
{
    uint8_t packed[ZSTD_COMPRESSBOUND(SAMPLE_BYTES)];
    const size_t samples = MIN(1 + (size - 1) / VALUE_PIECE_BYTES, SAMPLES_MAX);
    const size_t stride = size / samples, length = MIN(size, SAMPLE_BYTES);
    size_t total = 0;
    if (size < VALUE_BUNDLE_BYTES_MIN)
        return size;
    if (self->compressor == NULL)
        self->compressor = ZSTD_createCCtx();
    for (size_t i = 0; i < samples && self->compressor != NULL; i++) {
        const uint8_t *sample = data + i * stride + (stride - length) / 2;
        size_t got = ZSTD_compressCCtx(self->compressor, packed, sizeof(packed), sample, length, SAMPLE_LEVEL);
        total += ZSTD_isError(got) ? length : got;
    }
    return total * stride / length;
}

static uint64_t packed_bytes(struct value_lane *self, const struct value_set *set, const struct value_part *part)
{
    return part->packed_size != 0 ? part->packed_size : estimate(self, set->body->data + part->at, part->span.size);
}

/* Copies the start of the set's bundle, and returns the size of all of it. */
static uint32_t gather_bundle(const struct value_set *set, uint8_t *out, uint32_t capacity)
{
    uint32_t size = 0;
    for (const struct value_part *part = set->parts; part < set->parts + set->count; part++) {
        if (!value_is_bundled(set, part))
            continue;
        if (size < capacity)
            memcpy(out + size, set->body->data + part->at, MIN(part->span.size, capacity - size));
        size += part->span.size;
    }
    return size;
}

/* The bundle as one value. Its values are sampled together, because they may only compress together. */
static struct value_part measure_bundle(struct value_lane *self, const struct value_set *set)
{
    uint8_t sample[SAMPLE_BYTES];
    const uint32_t size = gather_bundle(set, sample, sizeof(sample)), length = MIN(size, SAMPLE_BYTES);
    return (struct value_part){
        .span.size = size, .packed_size = size == 0 ? 0 : (uint32_t)(estimate(self, sample, length) * size / length)};
}

bool value_set_compresses(const struct value_set *self, uint32_t eighths)
{
    struct value_lane *lane = &self->files->lanes[VALUE_LANE_CALLER];
    const bool done = atomic_load(&self->done);
    const struct value_part bundle = done ? (struct value_part){0} : measure_bundle(lane, self);
    uint64_t packed = bundle.packed_size, bytes = bundle.span.size;
    for (const struct value_part *part = self->parts; part < self->parts + self->count; part++)
        if (done ? part->span.place.file != 0 : !value_is_bundled(self, part)) {
            packed += packed_bytes(lane, self, part);
            bytes += part->span.size;
        }
    return packed * 8 <= bytes * eighths;
}

static bool is_queued(const struct value_lane *self)
{
    return self != &self->files->lanes[VALUE_LANE_CALLER];
}

static void end_file(struct value_lane *self)
{
    struct value_files *files = self->files;
    if (self->handle >= 0)
        files->options.device.close(files->options.device.context, self->handle);
    pthread_mutex_lock(&files->mutex);
    struct value_file *file = value__file(files, self->next.file);
    if (file != NULL) {
        file->open = false;
        file->dirty = true;
    }
    pthread_mutex_unlock(&files->mutex);
    value__direct_end(self);
    self->handle = -1;
    self->next = (struct value_place){0};
}

static bool succeeded(struct value_lane *self, const char *step, int error)
{
    const struct value_device *device = &self->files->options.device;
    if (error == 0)
        return true;
    if (error != EOPNOTSUPP || self->handle >= 0)
        LOG_WARN("store", "%s value file %u in %s failed: %s; the WAL and RocksDB take the large values meanwhile",
                 step, self->next.file, device->name, strerror(error));
    else if (!atomic_exchange(&self->files->unsupported, true))
        LOG_INFO("store", "the file system of %s cannot punch holes, so RocksDB takes all values", device->name);
    self->failed = true;
    self->retry_at_ns = clock_monotonic_ns() + device->retry_ns;
    return false;
}

static bool begin_file(struct value_lane *self)
{
    struct value_files *files = self->files;
    const struct value_device *device = &files->options.device;
    if (atomic_load(&files->unsupported) || (device->retry_ns != 0 && clock_monotonic_ns() < self->retry_at_ns))
        return false;
    pthread_mutex_lock(&files->mutex);
    struct value_file *file = value__file_add(files, files->last_number + 1);
    if (file != NULL) {
        file->open = true;
        self->next.file = file->number;
    }
    pthread_mutex_unlock(&files->mutex);
    if (self->next.file == 0 ||
        !succeeded(self, "creating", device->create(device->context, self->next.file, &self->handle)))
        return false;
    if (self == &files->lanes[VALUE_LANE_SHORT])
        value__direct_begin(self);
    return true;
}

/* A value that compresses will move on to RocksDB. Until then the WAL holds a short one more cheaply, and takes no
 * further space for it. */
static bool belongs(struct value_lane *self, const struct value_set *set, struct value_part *part)
{
    const struct value_files_options *options = &self->files->options;
    const uint64_t size = part->span.size;
    const enum value_space space = options->space == NULL ? VALUE_SPACE_AMPLE : options->space(options->arg, size);
    if (space == VALUE_SPACE_NONE)
        return set->replaces;
    if (!is_queued(self) || (space == VALUE_SPACE_AMPLE && size >= VALUE_PIECE_BYTES))
        return true;
    part->packed_size = (uint32_t)packed_bytes(self, set, part);
    return (uint64_t)part->packed_size * 8 > size * 7;
}

void value_files_note_commit(struct value_files *self)
{
    atomic_fetch_add_explicit(&self->commits, 1, memory_order_relaxed);
}

/* Pacing delays only this set's own client, and so never limits the throughput of several. */
static bool may_pace(struct value_lane *self, const struct value_set *set)
{
    struct value_files *files = self->files;
    if (self != &files->lanes[VALUE_LANE_LONG] || !files->options.threads || files->options.device.write_back == NULL)
        return false;
    pthread_mutex_lock(&files->mutex);
    const bool awaited = set->logged || self->backlog || !STAILQ_EMPTY(&self->queued);
    pthread_mutex_unlock(&files->mutex);
    return !awaited && clock_monotonic_ns() < atomic_load(&self->busy_since_ns) + PACED_NS;
}

/* A sync of the WAL waits for all that the disk has been given. While the WAL is busy, a staged value therefore goes in
 * small pieces, and leaves the disk alone for two thirds of the time. */
static int write_part(struct value_lane *self, const struct value_set *set, const struct value_part *part,
                      const uint8_t *data)
{
    const struct value_device *device = &self->files->options.device;
    const uint64_t offset = part->span.place.offset;
    if (self->direct.mapping != NULL)
        return value__direct_append(self, part->span.place.offset, data, part->span.size);
    unsigned commits = atomic_load(&self->files->commits);
    uint32_t done = 0;
    for (uint64_t busy_until_ns = 0; part->span.size - done > PACED_BYTES && may_pace(self, set); done += PACED_BYTES) {
        const uint64_t began_ns = clock_monotonic_ns();
        const unsigned before = commits;
        commits = atomic_load(&self->files->commits);
        if (commits != before)
            busy_until_ns = began_ns + COMMITS_NS;
        int error = device->write(device->context, self->handle, offset + done, data + done, PACED_BYTES);
        if (error == 0 && began_ns < busy_until_ns) {
            error = device->write_back(device->context, self->handle);
            const uint64_t took_ns = clock_monotonic_ns() - began_ns;
            (void)nanosleep(&(struct timespec){.tv_nsec = (long)MIN(2 * took_ns, PAUSE_NS_MAX)}, NULL);
        }
        if (error != 0)
            return error;
    }
    return device->write(device->context, self->handle, offset + done, data + done, part->span.size - done);
}

/* Under the mutex, so that no sweep sees the blocks before their users. */
static void place_bundle(struct value_set *set, struct value_place place)
{
    for (struct value_part *part = set->parts; part < set->parts + set->count; part++)
        if (value_is_bundled(set, part)) {
            part->span.place = place;
            place.offset += part->span.size;
        }
}

/* `bundle`: the bytes of the set's bundle, for which `part` then stands; or NULL. */
static void append(struct value_lane *self, struct value_set *set, struct value_part *part, const uint8_t *bundle)
{
    struct value_files *files = self->files;
    const uint32_t padded = roundup(part->span.size, VALUE_BLOCK_BYTES);
    pthread_mutex_lock(&files->mutex);
    struct value_file *file = value__file(files, self->next.file);
    ASSERT(file != NULL && file->open && file->bytes == self->next.offset && file->bytes % VALUE_BLOCK_BYTES == 0);
    part->span.place = self->next;
    if (bundle != NULL)
        place_bundle(set, self->next);
    file->bytes += padded;
    file->allocated_bytes += padded;
    files->allocated_bytes += padded;
    pthread_mutex_unlock(&files->mutex);
    self->next.offset += padded;
    self->unsynced_bytes += padded;
    (void)succeeded(self, "writing", write_part(self, set, part, bundle != NULL ? bundle : set->body->data + part->at));
}

static void write_bundle(struct value_lane *self, struct value_set *set)
{
    struct value_part whole = measure_bundle(self, set);
    const uint32_t size = whole.span.size;
    if (size == 0 || (uint64_t)whole.packed_size * 8 <= (uint64_t)size * 7 || !belongs(self, set, &whole) ||
        (self->handle < 0 && !begin_file(self)))
        return;
    uint8_t *bundle = memory__allocate(size);
    if (bundle == NULL)
        return;
    (void)gather_bundle(set, bundle, size);
    for (struct value_part *part = set->parts; part < set->parts + set->count; part++)
        if (value_is_bundled(set, part)) {
            part->crcs[0] = crc32c(set->body->data + part->at, part->span.size);
            part->packed_size = part->span.size;
        }
    append(self, set, &whole, bundle);
    free(bundle);
}

static bool is_unsynced(const struct value_lane *self, const struct value_part *part)
{
    return self->unsynced_bytes > 0 && part->span.place.file == self->next.file &&
           part->span.place.offset >= self->next.offset - self->unsynced_bytes;
}

/* All of them are done before the listener hears of it, so that their entries share one write of the WAL. */
static void complete(struct value_lane *self, struct value_queue *sets)
{
    struct value_files *files = self->files;
    struct value_queue unwanted = STAILQ_HEAD_INITIALIZER(unwanted);
    bool staged = false;
    pthread_mutex_lock(&files->mutex);
    for (struct value_set *set; (set = STAILQ_FIRST(sets)) != NULL;) {
        STAILQ_REMOVE_HEAD(sets, in_lane);
        for (uint32_t i = 0; i < set->count; i++)
            if (self->failed && is_unsynced(self, &set->parts[i]))
                value__unplace(files, &set->parts[i]);
        value__remember(set);
        atomic_store(&set->done, true);
        staged = staged || set->staged;
        ASSERT(files->pending > 0 || !is_queued(self));
        files->pending -= is_queued(self);
        if (set->refs > 1)
            set->refs--;
        else
            STAILQ_INSERT_TAIL(&unwanted, set, in_lane);
    }
    files->dead_bytes += self->failed ? self->unsynced_bytes : 0;
    if (is_queued(self) && files->done != NULL)
        files->done(files->done_arg, staged);
    pthread_cond_broadcast(&files->progress);
    pthread_mutex_unlock(&files->mutex);
    for (struct value_set *set; (set = STAILQ_FIRST(&unwanted)) != NULL;) {
        STAILQ_REMOVE_HEAD(&unwanted, in_lane);
        value_set_release(set);
    }
}

/* After a failure the file is never written again: nobody knows which of its new pages are on the disk. */
static void sync_lane(struct value_lane *self)
{
    const struct value_device *device = &self->files->options.device;
    if (self->unsynced_bytes == 0 && !self->failed)
        return;
    if (!self->failed)
        (void)succeeded(self, "writing", value__direct_flush(self));
    if (!self->failed)
        (void)succeeded(self, "syncing", device->sync(device->context, self->handle));
    complete(self, &self->unsynced);
    if (self->failed || self->next.offset >= device->file_bytes)
        end_file(self);
    self->unsynced_bytes = 0;
    self->failed = false;
}

/* Takes a reference. */
static void write_set(struct value_lane *self, struct value_set *set)
{
    struct value_queue durable = STAILQ_HEAD_INITIALIZER(durable), *queue = &durable;
    write_bundle(self, set);
    for (struct value_part *part = set->parts; part < set->parts + set->count; part++) {
        const bool wanted = !self->failed && part->span.place.file == 0 && !value_is_bundled(set, part);
        if (wanted && !value__share(set, part) && belongs(self, set, part) && (self->handle >= 0 || begin_file(self)))
            append(self, set, part, NULL);
        if (is_unsynced(self, part))
            queue = &self->unsynced;
    }
    STAILQ_INSERT_TAIL(queue, set, in_lane);
    if (queue == &durable)
        complete(self, queue);
    if (self->failed || self->unsynced_bytes >= SYNC_BYTES)
        sync_lane(self);
}

void value_set_write(struct value_set *self)
{
    struct value_lane *lane = &self->files->lanes[VALUE_LANE_CALLER];
    pthread_mutex_lock(&self->files->mutex);
    self->lane = lane;
    self->refs++;
    pthread_mutex_unlock(&self->files->mutex);
    write_set(lane, self);
}

void value_files_sync(struct value_files *self)
{
    sync_lane(&self->lanes[VALUE_LANE_CALLER]);
}

/* ---- The queues ---- */

/* Under the mutex, which it releases meanwhile. */
static void write_queued(struct value_lane *self)
{
    struct value_queue taken = STAILQ_HEAD_INITIALIZER(taken);
    STAILQ_CONCAT(&taken, &self->queued);
    pthread_mutex_unlock(&self->files->mutex);
    while (!STAILQ_EMPTY(&taken)) {
        struct value_set *set = STAILQ_FIRST(&taken);
        STAILQ_REMOVE_HEAD(&taken, in_lane);
        self->backlog = !STAILQ_EMPTY(&taken);
        atomic_store(&self->busy_since_ns, self->files->options.threads ? clock_monotonic_ns() : 0);
        write_set(self, set);
    }
    sync_lane(self);
    atomic_store(&self->busy_since_ns, 0);
    pthread_mutex_lock(&self->files->mutex);
}

struct value_set *value_set_queue(struct value_files *files, struct buf *body, bool staged)
{
    if (body->size < value_files_bytes_min(files) || atomic_load(&files->unsupported))
        return NULL;
    struct value_lane *lane = &files->lanes[body->size > LONG_BYTES ? VALUE_LANE_LONG : VALUE_LANE_SHORT];
    struct value_set *found = value_set_find(files, body);
    struct value_set *set = found != NULL ? found : value_set_of_command(files, body);
    if (set == NULL)
        return NULL;
    pthread_mutex_lock(&files->mutex);
    set->staged = set->staged || staged;
    set->logged = set->logged || !staged;
    if (found == NULL) {
        value__set_make_findable(set);
        set->lane = lane;
        set->refs++;
        files->pending++;
        STAILQ_INSERT_TAIL(&lane->queued, set, in_lane);
    }
    pthread_mutex_unlock(&files->mutex);
    if (found == NULL)
        pthread_cond_signal(&lane->work);
    return set;
}

/* Under the mutex. */
static void make_progress(struct value_files *self)
{
    if (self->options.threads) {
        pthread_cond_wait(&self->progress, &self->mutex);
        return;
    }
    for (size_t i = 0; i < VALUE_LANE_CALLER; i++)
        write_queued(&self->lanes[i]);
}

void value_set_await(struct value_set *self)
{
    pthread_mutex_lock(&self->files->mutex);
    while (!atomic_load(&self->done))
        make_progress(self->files);
    pthread_mutex_unlock(&self->files->mutex);
}

bool value_files_drain(struct value_files *self)
{
    pthread_mutex_lock(&self->mutex);
    const bool any = self->pending > 0;
    while (self->pending > 0)
        make_progress(self);
    pthread_mutex_unlock(&self->mutex);
    return any;
}

static void *lane_run(void *arg)
{
    struct value_lane *self = arg;
    struct value_files *files = self->files;
    pthread_setname_np(pthread_self(), "values");
    if (self == &files->lanes[VALUE_LANE_SHORT])
        thread_prompt();
    pthread_mutex_lock(&files->mutex);
    while (!files->stop)
        if (STAILQ_EMPTY(&self->queued))
            pthread_cond_wait(&self->work, &files->mutex);
        else
            write_queued(self);
    pthread_mutex_unlock(&files->mutex);
    return NULL;
}

bool value__lanes_start(struct value_files *self)
{
    sigset_t all, before;
    bool started = true;
    (void)sigfillset(&all);
    pthread_sigmask(SIG_SETMASK, &all, &before);
    for (struct value_lane *lane = self->lanes; lane < self->lanes + VALUE_LANES; lane++) {
        lane->files = self;
        lane->handle = -1;
        pthread_cond_init(&lane->work, NULL);
        STAILQ_INIT(&lane->queued);
        STAILQ_INIT(&lane->unsynced);
        if (started && self->options.threads && is_queued(lane))
            started = lane->started = pthread_create(&lane->thread, NULL, lane_run, lane) == 0;
    }
    pthread_sigmask(SIG_SETMASK, &before, NULL);
    return started;
}

void value__lanes_stop(struct value_files *self)
{
    pthread_mutex_lock(&self->mutex);
    self->stop = true;
    pthread_mutex_unlock(&self->mutex);
    for (struct value_lane *lane = self->lanes; lane < self->lanes + VALUE_LANES; lane++) {
        pthread_cond_signal(&lane->work);
        if (lane->started)
            pthread_join(lane->thread, NULL);
        end_file(lane);
        (void)ZSTD_freeCCtx(lane->compressor);
        pthread_cond_destroy(&lane->work);
    }
}
