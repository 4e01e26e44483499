#include "tests/sim/platform/value_disk.h"

#include <errno.h>
#include <pthread.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/random.h"

#define SECTOR_BYTES 512u

enum state { UNSYNCED, NEVER_SYNCED, DURABLE };

struct block {
    enum state state;
    bool punched;
    uint32_t size; /* zeros follow */
    uint8_t *data;
};

struct file {
    bool exists, removed;
    size_t count;
    struct block *blocks;
};

struct value_disk {
    pthread_mutex_t mutex;
    struct random random;
    struct file *files; /* by number, which is also the handle */
    uint32_t count;
    uint64_t successes, failures;
    int error;
    bool failed;
    struct value_disk_figures figures;
};

static void *resized(void *old, size_t size)
{
    void *grown = realloc(old, size + 1);
    ASSERT(grown != NULL);
    return grown;
}

static void *copy_of(const void *data, size_t size)
{
    return size == 0 ? NULL : memcpy(resized(NULL, size), data, size);
}

static void truncate_file(struct file *file, size_t count)
{
    while (file->count > count)
        free(file->blocks[--file->count].data);
}

static void erase_file(struct file *file)
{
    truncate_file(file, 0);
    free(file->blocks);
    *file = (struct file){0};
}

static struct value_disk *lock(void *context)
{
    struct value_disk *self = context;
    pthread_mutex_lock(&self->mutex);
    return self;
}

static int unlock(struct value_disk *self, int result)
{
    pthread_mutex_unlock(&self->mutex);
    return result;
}

static bool exists(const struct value_disk *self, uint32_t file)
{
    return file < self->count && self->files[file].exists && !self->files[file].removed;
}

/* Counts a change, and returns its error. */
static int change(struct value_disk *self)
{
    if (self->successes > 0 || self->failures == 0) {
        self->successes -= self->successes > 0;
        return 0;
    }
    self->failures--;
    self->failed = true;
    return self->error;
}

static uint64_t allocated_in(const struct file *file)
{
    uint64_t bytes = 0;
    for (size_t i = 0; i < file->count && !file->removed; i++)
        bytes += file->blocks[i].punched ? 0 : VALUE_BLOCK_BYTES;
    return bytes;
}

static int disk_list(void *context, struct bytes *numbers)
{
    struct value_disk *self = lock(context);
    for (uint32_t file = 0; file < self->count; file++)
        if (exists(self, file) && bytes_append(numbers, &file, sizeof(file)) != SLUICE_OK)
            return unlock(self, ENOMEM);
    return unlock(self, 0);
}

static int disk_measure(void *context, uint32_t file, uint64_t *size, uint64_t *allocated)
{
    struct value_disk *self = lock(context);
    if (!exists(self, file))
        return unlock(self, ENOENT);
    *size = self->files[file].count * VALUE_BLOCK_BYTES;
    *allocated = allocated_in(&self->files[file]);
    return unlock(self, 0);
}

static int disk_create(void *context, uint32_t file, int *handle)
{
    struct value_disk *self = lock(context);
    const int error = change(self);
    ASSERT(!exists(self, file));
    if (error != 0)
        return unlock(self, error);
    self->files = resized(self->files, MAX(self->count, file + 1) * sizeof(*self->files));
    while (self->count <= file)
        self->files[self->count++] = (struct file){0};
    erase_file(&self->files[file]);
    self->files[file].exists = true;
    *handle = (int)file;
    return unlock(self, 0);
}

static int disk_open(void *context, uint32_t file, bool writable, int *handle)
{
    struct value_disk *self = lock(context);
    (void)writable;
    *handle = (int)file;
    return unlock(self, exists(self, file) ? 0 : ENOENT);
}

static void disk_close(void *context, int handle)
{
    (void)context;
    (void)handle;
}

static int disk_read(void *context, int handle, uint64_t offset, void *data, uint32_t size, bool waits)
{
    struct value_disk *self = lock(context);
    const struct file *file = &self->files[handle];
    if (!waits || offset + size > file->count * VALUE_BLOCK_BYTES)
        return unlock(self, waits ? ENODATA : EAGAIN);
    memset(data, 0, size);
    for (uint64_t at = offset; at < offset + size; at += VALUE_BLOCK_BYTES - at % VALUE_BLOCK_BYTES) {
        const struct block *block = &file->blocks[at / VALUE_BLOCK_BYTES];
        const size_t within = at % VALUE_BLOCK_BYTES;
        if (!block->punched && within < block->size)
            memcpy((uint8_t *)data + (at - offset), block->data + within,
                   MIN(block->size - within, offset + size - at));
    }
    self->figures.read_bytes += size;
    return unlock(self, 0);
}

static int disk_write(void *context, int handle, uint64_t offset, const void *data, uint32_t size)
{
    struct value_disk *self = lock(context);
    struct file *file = &self->files[handle];
    const int error = change(self);
    ASSERT(offset == file->count * VALUE_BLOCK_BYTES && !file->removed);
    if (error != 0)
        size = (uint32_t)random_below(&self->random, size);
    file->blocks = resized(file->blocks, (file->count + howmany(size, VALUE_BLOCK_BYTES)) * sizeof(*file->blocks));
    for (uint32_t at = 0; at < size; at += VALUE_BLOCK_BYTES) {
        const uint32_t here = MIN(size - at, VALUE_BLOCK_BYTES);
        file->blocks[file->count++] = (struct block){.size = here, .data = copy_of((const uint8_t *)data + at, here)};
    }
    self->figures.written_bytes += size;
    return unlock(self, error);
}

static int disk_sync(void *context, int handle)
{
    struct value_disk *self = lock(context);
    const struct file *file = &self->files[handle];
    const int error = change(self);
    for (size_t i = file->count; i > 0 && file->blocks[i - 1].state == UNSYNCED; i--)
        file->blocks[i - 1].state = error == 0 ? DURABLE : NEVER_SYNCED;
    self->figures.syncs++;
    return unlock(self, error);
}

static int disk_punch(void *context, int handle, uint64_t offset, uint64_t size)
{
    struct value_disk *self = lock(context);
    const struct file *file = &self->files[handle];
    const int error = change(self);
    const size_t end = MIN((offset + size) / VALUE_BLOCK_BYTES, file->count);
    for (size_t i = offset / VALUE_BLOCK_BYTES; i < end && error == 0; i++)
        file->blocks[i].punched = true;
    return unlock(self, error);
}

static int disk_remove(void *context, uint32_t file)
{
    struct value_disk *self = lock(context);
    const int error = exists(self, file) ? change(self) : ENOENT;
    if (error == 0)
        self->files[file].removed = true;
    return unlock(self, error);
}

struct value_device value_disk_device(struct value_disk *self, uint32_t file_bytes)
{
    return (struct value_device){.context = self,
                                 .name = "memory",
                                 .file_bytes = file_bytes,
                                 .list = disk_list,
                                 .measure = disk_measure,
                                 .create = disk_create,
                                 .open = disk_open,
                                 .close = disk_close,
                                 .read = disk_read,
                                 .write = disk_write,
                                 .sync = disk_sync,
                                 .punch = disk_punch,
                                 .remove = disk_remove};
}

struct value_disk *value_disk_create(uint64_t seed)
{
    struct value_disk *self = resized(NULL, sizeof(*self));
    *self = (struct value_disk){.mutex = PTHREAD_MUTEX_INITIALIZER};
    random_seed(&self->random, seed);
    return self;
}

void value_disk_destroy(struct value_disk *self)
{
    if (self == NULL)
        return;
    for (uint32_t file = 0; file < self->count; file++)
        erase_file(&self->files[file]);
    free(self->files);
    free(self);
}

struct value_disk *value_disk_dup(const struct value_disk *self)
{
    if (self == NULL)
        return NULL;
    struct value_disk *copy = value_disk_create(self->count);
    copy->count = self->count;
    copy->files = copy_of(self->files, self->count * sizeof(*self->files));
    for (uint32_t number = 0; copy->files != NULL && number < copy->count; number++) {
        struct file *file = &copy->files[number];
        file->blocks = copy_of(file->blocks, file->count * sizeof(*file->blocks));
        for (size_t i = 0; file->blocks != NULL && i < file->count; i++)
            file->blocks[i].data = copy_of(file->blocks[i].data, file->blocks[i].size);
    }
    return copy;
}

void value_disk_fail(struct value_disk *self, uint64_t changes, uint64_t count, int error)
{
    lock(self)->successes = changes;
    self->failures = count;
    self->error = error;
    self->failed = false;
    (void)unlock(self, 0);
}

bool value_disk_failed(struct value_disk *self)
{
    return unlock(self, lock(self)->failed) != 0;
}

static void tear(struct value_disk *self, struct file *file)
{
    size_t synced = file->count;
    while (synced > 0 && file->blocks[synced - 1].state != DURABLE)
        synced--;
    if (random_below(&self->random, 2) == 0)
        truncate_file(file, synced + random_below(&self->random, file->count - synced + 1));
    const bool holes_close = random_below(&self->random, 4) == 0;
    for (size_t i = 0; i < file->count; i++) {
        struct block *block = &file->blocks[i];
        for (uint32_t at = 0; block->state != DURABLE && at < block->size; at += SECTOR_BYTES)
            if (random_below(&self->random, 2) == 0)
                memset(block->data + at, 0, MIN(block->size - at, SECTOR_BYTES));
        block->state = DURABLE;
        block->punched = block->punched && !(holes_close && block->size > 0);
        block->size = block->punched ? 0 : block->size;
    }
}

void value_disk_cut_power(struct value_disk *self)
{
    lock(self)->failures = 0;
    for (uint32_t number = 0; number < self->count; number++) {
        struct file *file = &self->files[number];
        if (file->removed && random_below(&self->random, 4) != 0)
            erase_file(file);
        else if (file->exists)
            tear(self, file);
        file->removed = false;
    }
    (void)unlock(self, 0);
}

bool value_disk_flip(struct value_disk *self, struct value_place place)
{
    const size_t index = place.offset / VALUE_BLOCK_BYTES, within = place.offset % VALUE_BLOCK_BYTES;
    if (!exists(lock(self), place.file) || index >= self->files[place.file].count)
        return unlock(self, 0) != 0;
    struct block *block = &self->files[place.file].blocks[index];
    const bool there = !block->punched && within < block->size;
    if (there)
        block->data[within] ^= 1;
    return unlock(self, there) != 0;
}

uint32_t value_disk_rot(struct value_disk *self, uint32_t every)
{
    uint32_t flipped = 0;
    for (uint32_t file = 0; file < self->count; file++)
        for (uint32_t block = 0; block < self->files[file].count; block++)
            if (random_below(&self->random, every) == 0)
                flipped += value_disk_flip(self, (struct value_place){file, block * VALUE_BLOCK_BYTES});
    return flipped;
}

struct value_disk_figures value_disk_figures(struct value_disk *self)
{
    struct value_disk_figures figures = lock(self)->figures;
    for (uint32_t file = 0; file < self->count; file++)
        figures.allocated_bytes += allocated_in(&self->files[file]);
    (void)unlock(self, 0);
    return figures;
}
