/* Frees blocks by mark and sweep, so that no count of users has to survive a crash.
 *
 * 1. Cover the files that may have dead blocks, and mark the pinned extents.
 * 2. Mark the recorded extents, flush RocksDB, and wait for earlier reads (collect.c).
 * 3. Delete the files without a mark, and punch holes in the others.
 *
 * Invariants: no pinned block is freed, and no file is deleted while a lane may append to it.
 *
 * The first sweep covers all files and learns which revisions point into each. Later ones cover only the files that
 * have lost a user, and only those revisions. A set pins its blocks until its record is written, so each block in use
 * is either pinned when a sweep begins or has a record by then. A block that gains a user later is marked at that
 * moment. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <time.h>

#include "core/base/audit.h"
#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/versions/memory.h"
#include "core/versions/values/files__.h"

#define PACED_BYTES  (1u << 20)
#define PAUSE_FACTOR 4u                /* times the duration of a step */
#define STEP_NS_MIN  (100 * NS_PER_US) /* a shorter step has not used the disk */
#define PAUSE_NS_MAX (10 * NS_PER_MS)
#define PACED_NS     (2 * NS_PER_S) /* of one sweep, so that freeing keeps up with any rate of writes */

static struct value_users *users_of(const struct value_file *file, uint32_t group)
{
    struct value_users *users = (struct value_users *)(void *)file->users.data;
    for (size_t i = file->users.size / sizeof(*users); i > 0; i--)
        if (users[i - 1].group == group)
            return &users[i - 1];
    return NULL;
}

static void add_users(struct value_files *self, struct value_file *file, struct value_users users)
{
    struct value_users *known = users_of(file, users.group);
    if (known != NULL) {
        known->first = MIN(known->first, users.first);
        known->last = MAX(known->last, users.last);
    } else if (bytes_append(&file->users, &users, sizeof(users)) != SLUICE_OK) {
        self->users_known = false;
    }
}

void value_set_record(struct value_set *self, struct value_users users)
{
    pthread_mutex_lock(&self->files->mutex);
    self->recorded = true;
    for (uint32_t i = 0; i < self->count; i++) {
        struct value_file *file = value__file(self->files, self->parts[i].span.place.file);
        if (file != NULL)
            add_users(self->files, file, users);
    }
    pthread_mutex_unlock(&self->files->mutex);
}

void value_files_drop(struct value_files *self, struct value_span span)
{
    pthread_mutex_lock(&self->mutex);
    struct value_file *file = value__file(self, span.place.file);
    if (file != NULL)
        file->dirty = true;
    if (span.place.file == 0) /* the record was unreadable, so the next sweep covers all files */
        self->users_known = false;
    self->dead_bytes += span.size;
    pthread_mutex_unlock(&self->mutex);
}

void value_files_drop_group(struct value_files *self, uint32_t group)
{
    pthread_mutex_lock(&self->mutex);
    /* A sweep that is under way may have yet to learn that the group uses a file. */
    for (size_t i = 0; i < self->file_count; i++)
        if (self->files[i].live != NULL || users_of(&self->files[i], group) != NULL)
            self->files[i].dirty = true;
    pthread_mutex_unlock(&self->mutex);
}

/* ---- Marking ---- */

static bool is_live(const struct value_file *file, uint64_t block)
{
    return block >= file->blocks || (file->live[block / NBBY] & 1u << block % NBBY) != 0;
}

bool value__keep(struct value_files *self, struct value_span span)
{
    struct value_file *file = value__file(self, span.place.file);
    const uint64_t end = (uint64_t)span.place.offset + span.size;
    if (file == NULL)
        return false;
    for (uint64_t block = span.place.offset / VALUE_BLOCK_BYTES;
         file->live != NULL && block < howmany(end, VALUE_BLOCK_BYTES); block++) {
        if (is_live(file, block))
            continue;
        if (file->freeing)
            return false;
        file->live[block / NBBY] |= (uint8_t)(1u << block % NBBY);
    }
    file->kept = true;
    return end <= file->bytes;
}

static enum sluice_status cover(struct value_file *file, struct value_sweep *sweep)
{
    ASSERT(file->live == NULL && !file->freeing);
    file->blocks = howmany(file->bytes, VALUE_BLOCK_BYTES);
    file->live = memory__allocate_zeroed(file->blocks / NBBY + 1, 1);
    if (file->live == NULL)
        return SLUICE_MEMORY;
    file->dirty = false;
    file->kept = file->open;
    const enum sluice_status status = bytes_append(&sweep->files, &file->number, sizeof(file->number));
    return status != SLUICE_OK ? status : bytes_append(&sweep->users, file->users.data, file->users.size);
}

enum sluice_status value_sweep_begin(struct value_files *self, struct value_sweep *out)
{
    enum sluice_status status = SLUICE_OK;
    pthread_mutex_lock(&self->sweep_mutex);
    pthread_mutex_lock(&self->mutex);
    *out = (struct value_sweep){.all = !self->users_known, .commits = atomic_load(&self->commits)};
    self->users_known = true;
    self->dead_bytes = 0;
    for (size_t i = 0; i < self->file_count && status == SLUICE_OK; i++)
        if (out->all || self->files[i].dirty)
            status = cover(&self->files[i], out);
    for (const struct value_set *set = TAILQ_FIRST(&self->sets); set != NULL; set = TAILQ_NEXT(set, by_age))
        for (uint32_t i = 0; i < set->count; i++)
            (void)value__keep(self, set->parts[i].span);
    pthread_mutex_unlock(&self->mutex);
    return status;
}

enum sluice_status value_sweep_mark(struct value_files *self, struct value_span span, struct value_users users)
{
    enum sluice_status status = SLUICE_NOT_FOUND;
    pthread_mutex_lock(&self->mutex);
    struct value_file *file = value__file(self, span.place.file);
    self->last_number = MAX(self->last_number, span.place.file); /* no new file may pass for a missing one */
    if (file != NULL) {
        add_users(self, file, users);
        status = value__keep(self, span) ? SLUICE_OK : SLUICE_RANGE;
    }
    pthread_mutex_unlock(&self->mutex);
    return status;
}

/* ---- Freeing ---- */

/* A file system that discards freed blocks keeps the disk busy, and syncs wait behind that. */
static bool is_paced(const struct value_files *self, const struct value_sweep *sweep)
{
    const struct value_files_options *options = &self->options;
    return options->threads && atomic_load(&self->commits) != sweep->commits &&
           (options->space == NULL || options->space(options->arg, 0) == VALUE_SPACE_AMPLE);
}

static int punch(const struct value_device *device, struct value_sweep *sweep, int handle, uint64_t from, uint64_t end)
{
    while (from < end && sweep->paced_until_ns != 0) {
        const uint64_t size = MIN(end - from, PACED_BYTES - from % PACED_BYTES), began_ns = clock_monotonic_ns();
        const int error = device->punch(device->context, handle, from, size);
        if (error != 0)
            return error;
        from += size;
        const uint64_t ended_ns = clock_monotonic_ns(), took_ns = ended_ns - began_ns;
        if (ended_ns >= sweep->paced_until_ns)
            sweep->paced_until_ns = 0;
        else if (took_ns >= STEP_NS_MIN)
            (void)nanosleep(&(struct timespec){.tv_nsec = (long)MIN(PAUSE_FACTOR * took_ns, PAUSE_NS_MAX)}, NULL);
    }
    return from < end ? device->punch(device->context, handle, from, end - from) : 0;
}

static int punch_gaps(const struct value_device *device, struct value_sweep *sweep, const struct value_file *file)
{
    int handle = -1, error = device->open(device->context, file->number, true, &handle);
    if (error != 0)
        return error;
    for (uint64_t from = 0, to = 0; from < file->blocks && error == 0; from = to) {
        while (to < file->blocks && is_live(file, to) == is_live(file, from))
            to++;
        if (!is_live(file, from))
            error = punch(device, sweep, handle, from * VALUE_BLOCK_BYTES, to * VALUE_BLOCK_BYTES);
    }
    device->close(device->context, handle);
    /* A store may have been copied to a file system without holes. There, only whole files go. */
    return error == EOPNOTSUPP ? 0 : error;
}

static uint64_t allocated_bytes(const struct value_device *device, uint32_t number)
{
    uint64_t size = 0, allocated = 0;
    return device->measure(device->context, number, &size, &allocated) == 0 ? allocated : 0;
}

static void uncover(struct value_file *file, bool swept)
{
    free(file->live);
    file->live = NULL;
    file->freeing = false;
    file->dirty = file->dirty || !swept;
}

static bool has_marked_pinned(const struct value_files *self, const struct value_file *file)
{
    bool marked = true;
    for (const struct value_set *set = TAILQ_FIRST(&self->sets); set != NULL; set = TAILQ_NEXT(set, by_age))
        for (const struct value_part *part = set->parts; part < set->parts + set->count; part++)
            if (part->span.place.file == file->number)
                marked = marked && file->kept && is_live(file, part->span.place.offset / VALUE_BLOCK_BYTES);
    return marked;
}

/* Makes the file's marks final, and copies it. False: it is not its turn. */
static bool seal(struct value_files *self, uint32_t number, bool only_whole, struct value_file *out)
{
    pthread_mutex_lock(&self->mutex);
    struct value_file *file = value__file(self, number);
    const bool due = file != NULL && file->live != NULL && !(only_whole && file->kept);
    if (due) {
        ASSERT(file->kept || !file->open);
        AUDIT(has_marked_pinned(self, file));
        file->freeing = true;
        *out = *file;
    }
    pthread_mutex_unlock(&self->mutex);
    return due;
}

static bool sweep_file(struct value_files *self, struct value_sweep *sweep, const struct value_file *sealed)
{
    const struct value_device *device = &self->options.device;
    const uint64_t before = allocated_bytes(device, sealed->number);
    if (!sealed->kept && sweep->paced_until_ns != 0)
        (void)punch_gaps(device, sweep, sealed); /* a removal frees all in one step */
    const int error =
        sealed->kept ? punch_gaps(device, sweep, sealed) : device->remove(device->context, sealed->number);
    const uint64_t after = allocated_bytes(device, sealed->number);
    const bool swept = error == 0 || error == ENOENT;
    if (!swept)
        LOG_WARN("store", "the deleted values in value file %u in %s cannot be freed: %s", sealed->number, device->name,
                 strerror(error));
    sweep->freed_bytes += before - MIN(after, before);
    pthread_mutex_lock(&self->mutex);
    struct value_file *file = value__file(self, sealed->number);
    ASSERT(file != NULL && file->freeing);
    self->allocated_bytes = self->allocated_bytes - file->allocated_bytes + after;
    file->allocated_bytes = after;
    uncover(file, swept);
    if (swept && !sealed->kept) {
        bytes_free(&file->users);
        self->file_count--;
        memmove(file, file + 1, (self->file_count - (size_t)(file - self->files)) * sizeof(*file));
    }
    pthread_mutex_unlock(&self->mutex);
    return swept;
}

/* Whole files go first: on a full disk, a hole can need a block of metadata. */
enum sluice_status value_sweep_free(struct value_files *self, struct value_sweep *sweep, bool (*stops)(void *arg))
{
    const uint32_t *numbers = (const uint32_t *)(const void *)sweep->files.data;
    enum sluice_status status = SLUICE_OK;
    sweep->paced_until_ns = is_paced(self, sweep) ? clock_monotonic_ns() + PACED_NS : 0;
    for (int round = 0; round < 2; round++)
        for (size_t i = 0; i < sweep->files.size / sizeof(*numbers); i++) {
            struct value_file sealed;
            if (stops != NULL && stops(self->options.arg))
                return SLUICE_CLOSED;
            if (seal(self, numbers[i], round == 0, &sealed) && !sweep_file(self, sweep, &sealed))
                status = SLUICE_IO;
        }
    return status;
}

void value_sweep_end(struct value_files *self, struct value_sweep *sweep, bool marked)
{
    pthread_mutex_lock(&self->mutex);
    if (sweep->all && !marked)
        self->users_known = false;
    for (size_t i = 0; i < self->file_count; i++)
        if (self->files[i].live != NULL)
            uncover(&self->files[i], false);
    pthread_mutex_unlock(&self->mutex);
    pthread_mutex_unlock(&self->sweep_mutex);
    bytes_free(&sweep->users);
    bytes_free(&sweep->files);
}
