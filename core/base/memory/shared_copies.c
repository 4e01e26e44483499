#include "core/base/memory/shared_copies.h"

#include <fcntl.h>
#include <pthread.h>
#include <stdlib.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <unistd.h>

#include "core/base/memory/shared__.h"

/* In an entry of /proc/PID/pagemap. */
#define PAGE_PRESENT (UINT64_C(1) << 63)
#define PAGE_SWAPPED (UINT64_C(1) << 62)
#define PAGE_OF_FILE (UINT64_C(1) << 61)

#define PAGES_PER_READ 512U
#define COPIES_MAX     8192U /* of the 65,530 mappings that Linux allows by default */

struct copy {
    struct buf *value;
    uint8_t *bytes; /* the value's own address if it fills a file of another process */
    enum { COPY_FILLING, COPY_PRIVATE, COPY_FAILED /* it could not be made private */ } state;
    struct buf buf;
};

static pthread_once_t opened = PTHREAD_ONCE_INIT;
static int page_table = -1;
static atomic_uint copy_count;

static void open_page_table(void)
{
    page_table = open("/proc/self/pagemap", O_RDONLY | O_CLOEXEC);
}

void shared_copies_init(void)
{
    pthread_once(&opened, open_page_table);
}

/* A page of a private mapping stops being the file's at its first write, whichever thread or system call makes that. */
static bool is_clean(const uint8_t *mapping, size_t bytes)
{
    const size_t page = (size_t)sysconf(_SC_PAGESIZE), end = ((uintptr_t)mapping + bytes + page - 1) / page;
    uint64_t entries[PAGES_PER_READ];
    shared_copies_init();
    for (size_t first = (uintptr_t)mapping / page; first < end; first += PAGES_PER_READ) {
        const size_t count = MIN(end - first, PAGES_PER_READ), size = count * sizeof(entries[0]);
        if (pread(page_table, entries, size, (off_t)(first * sizeof(entries[0]))) != (ssize_t)size)
            return false;
        for (size_t i = 0; i < count; i++)
            if ((entries[i] & (PAGE_PRESENT | PAGE_SWAPPED)) != 0 && (entries[i] & PAGE_OF_FILE) == 0)
                return false;
    }
    return true;
}

static uint8_t *take_private(struct shared__backing file)
{
    uint8_t *spare = atomic_exchange(&file.spares->copy, NULL);
    return spare != NULL || file.fd < 0 ? spare : shared__map(file.fd, 0, file.bytes, SHARED__COPY_ON_WRITE);
}

/* The node's own mapping of a value must stay shared, so it cannot be the one that becomes private. */
static uint8_t *take_to_fill(struct shared__backing file, struct buf *value)
{
    if (file.fd < 0)
        return value->data;
    uint8_t *mapping = atomic_exchange(&file.spares->fill, NULL);
    if (mapping == NULL && (mapping = shared__map(file.fd, 0, file.bytes, SHARED__WRITE)) != NULL)
        (void)madvise(mapping, value->size, MADV_POPULATE_READ); /* as in shared_map */
    return mapping;
}

static void keep(_Atomic(uint8_t *) *spare, uint8_t *mapping, size_t bytes)
{
    uint8_t *none = NULL;
    if (!atomic_compare_exchange_strong(spare, &none, mapping))
        shared__unmap(mapping, 0, bytes);
}

void shared_copy_prepare(struct buf *mapped, int fd)
{
    const struct shared__backing file = shared__backing_of(mapped);
    ASSERT(file.spares != NULL && file.fd < 0);
    if (atomic_load(&file.spares->copy) == NULL)
        keep(&file.spares->copy, shared__map(fd, 0, file.bytes, SHARED__COPY_ON_WRITE), file.bytes);
}

static struct copy *copy_of(struct buf *buf)
{
    return (struct copy *)(void *)((uint8_t *)buf - offsetof(struct copy, buf));
}

static void copy_free(struct buf *buf)
{
    struct copy *self = copy_of(buf);
    const struct shared__backing file = shared__backing_of(self->value);
    uint8_t *own = self->bytes == self->value->data ? NULL : self->bytes;
    if (own != NULL && self->state == COPY_PRIVATE && is_clean(own, file.bytes))
        keep(&file.spares->copy, own, file.bytes);
    else if (own != NULL && self->state == COPY_FILLING)
        keep(&file.spares->fill, own, file.bytes);
    else
        shared__unmap(own, 0, file.bytes);
    buf_unref(self->value);
    free(self);
    atomic_fetch_sub(&copy_count, 1);
}

struct buf *shared_copy_create(struct buf *value, bool fills, void **bytes)
{
    const struct shared__backing file = shared__backing_of(value);
    if (file.spares == NULL)
        return NULL;
    struct copy *self = atomic_fetch_add(&copy_count, 1) < COPIES_MAX ? malloc(sizeof(*self)) : NULL;
    uint8_t *mapping = self == NULL ? NULL : fills ? take_to_fill(file, value) : take_private(file);
    if (mapping == NULL) {
        free(self);
        atomic_fetch_sub(&copy_count, 1);
        return NULL;
    }
    self->value = buf_ref(value);
    *bytes = self->bytes = mapping;
    self->state = fills ? COPY_FILLING : COPY_PRIVATE;
    atomic_init(&self->buf.refs, 1);
    self->buf.size = 0;
    self->buf.free = copy_free;
    return &self->buf;
}

/* Keeps the page table of a mapping that is about to be replaced. The mapping stays valid. Needs Linux 5.13. */
static void save_to_fill(struct shared__backing file, uint8_t *mapping)
{
    uint8_t *spare = shared__map(file.fd, 0, file.bytes, SHARED__WRITE);
    if (spare != NULL &&
        mremap(mapping, file.bytes, file.bytes, MREMAP_MAYMOVE | MREMAP_FIXED | MREMAP_DONTUNMAP, spare) != MAP_FAILED)
        keep(&file.spares->fill, spare, file.bytes);
    else
        shared__unmap(spare, 0, file.bytes);
}

/* Moves a private mapping over the shared one in one step, so that other threads can go on using the address. */
static bool make_private(const struct copy *self)
{
    const struct shared__backing file = shared__backing_of(self->value);
    uint8_t *mapping = take_private(file);
    if (file.fd >= 0)
        save_to_fill(file, self->bytes);
    if (mapping != NULL &&
        mremap(mapping, file.bytes, file.bytes, MREMAP_MAYMOVE | MREMAP_FIXED, self->bytes) != MAP_FAILED)
        return true;
    shared__unmap(mapping, 0, file.bytes);
    return false;
}

bool shared_copy_equals_value(struct buf *copy)
{
    struct copy *self = copy_of(copy);
    ASSERT(copy->free == copy_free);
    if (self->state != COPY_FILLING)
        return self->state == COPY_PRIVATE && is_clean(self->bytes, self->value->size);
    self->state = make_private(self) ? COPY_PRIVATE : COPY_FAILED;
    return self->state == COPY_PRIVATE;
}
