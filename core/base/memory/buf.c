#include "core/base/memory/buf.h"

#include <stdarg.h>
#include <stdbool.h>
#include <stddef.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "core/base/memory/arena.h"
#include "core/base/panic.h"

static void buf_free(struct buf *self)
{
    free(self);
}

/* What a large buffer costs is mostly its pages, as they are touched first and as they are given back: writing one that
 * was in use a moment ago costs a fraction of writing one of new memory. So the last that were let go of are kept for
 * whoever comes next, and of the largest ones each page is of 2 MiB, where the system has them, in place of 512 small
 * ones. A sanitizer sees more of what malloc gives. */
#if defined(__SANITIZE_ADDRESS__)
#define KEEPS_LARGE 0
#else
#define KEEPS_LARGE 1
#endif
#define LARGE_BYTES_MIN  ((size_t)256 << 10)
#define MAPPED_BYTES_MIN ((size_t)4 << 20)
#define HUGE_PAGE        ((size_t)2 << 20)
#define SPARE_BYTES_MAX  ((size_t)32 << 20) /* of all threads together */
#define SPARES_MAX       64u
#define SLACK_SHARE      8u /* one that is larger than asked for by more than this part of it is left for others */

struct large {
    size_t bytes; /* from here on */
    struct buf buf __attribute__((aligned(16)));
};

static struct {
    atomic_flag busy; /* nobody waits for it: who finds it set asks the system */
    unsigned count;
    size_t bytes;
    struct large *items[SPARES_MAX]; /* the oldest first */
} spare = {.busy = ATOMIC_FLAG_INIT};

static bool spare_begin(void)
{
    return !atomic_flag_test_and_set_explicit(&spare.busy, memory_order_acquire);
}

static void spare_end(void)
{
    atomic_flag_clear_explicit(&spare.busy, memory_order_release);
}

static struct large *spare_remove(unsigned at)
{
    struct large *self = spare.items[at];
    spare.count--;
    spare.bytes -= self->bytes;
    memmove(spare.items + at, spare.items + at + 1, (spare.count - at) * sizeof(spare.items[0]));
    return self;
}

/* The last one that fits, since the processor's caches may still hold it. */
static struct large *spare_take(size_t bytes)
{
    struct large *found = NULL;
    if (!spare_begin())
        return NULL;
    for (unsigned i = spare.count; i > 0 && !found; i--) {
        size_t has = spare.items[i - 1]->bytes;
        if (has >= bytes && has - bytes <= has / SLACK_SHARE)
            found = spare_remove(i - 1);
    }
    spare_end();
    return found;
}

static void large_destroy(struct large *self)
{
    if (self->bytes >= MAPPED_BYTES_MIN)
        (void)munmap(self, self->bytes);
    else
        free(self);
}

static void large_free(struct buf *buf)
{
    struct large *self = (struct large *)(void *)((char *)buf - offsetof(struct large, buf));
    if (self->bytes > SPARE_BYTES_MAX || !spare_begin()) {
        large_destroy(self);
        return;
    }
    while (spare.count == SPARES_MAX || spare.bytes + self->bytes > SPARE_BYTES_MAX)
        large_destroy(spare_remove(0));
    spare.items[spare.count++] = self;
    spare.bytes += self->bytes;
    spare_end();
}

static struct large *map(size_t bytes)
{
    uint8_t *mapped = mmap(NULL, bytes + HUGE_PAGE, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (mapped == MAP_FAILED)
        return NULL;
    size_t before = (HUGE_PAGE - ((uintptr_t)mapped & (HUGE_PAGE - 1))) & (HUGE_PAGE - 1);
    if (before > 0)
        (void)munmap(mapped, before);
    (void)munmap(mapped + before + bytes, HUGE_PAGE - before);
    /* Whole ones alone: the rest would take up more than it needs. */
    (void)madvise(mapped + before, bytes & ~(HUGE_PAGE - 1), MADV_HUGEPAGE);
    return (struct large *)(void *)(mapped + before);
}

static struct buf *large_create(size_t size)
{
    size_t page = (size_t)sysconf(_SC_PAGESIZE);
    size_t bytes = (sizeof(struct large) + size + page - 1) & ~(page - 1);
    struct large *self = spare_take(bytes);
    if (self == NULL) {
        self = bytes >= MAPPED_BYTES_MIN ? map(bytes) : malloc(bytes);
        if (self == NULL)
            return NULL;
        self->bytes = bytes;
    }
    self->buf.free = large_free;
    return &self->buf;
}

static struct buf *small_create(size_t size)
{
    struct buf *self = malloc(sizeof(*self) + size);
    if (self != NULL)
        self->free = buf_free;
    return self;
}

static void free_in_arena(struct buf *self)
{
    arena_free(self);
}

struct buf *buf_create(uint32_t size)
{
    struct buf *self = KEEPS_LARGE ? arena_allocate(sizeof(*self) + size) : NULL;
    if (self != NULL)
        self->free = free_in_arena;
    else
        self = KEEPS_LARGE && size >= LARGE_BYTES_MIN ? large_create(size) : small_create(size);
    if (self == NULL)
        return NULL;
    atomic_init(&self->refs, 1);
    self->size = size;
    return self;
}

struct buf *buf_dup(const void *data, uint32_t size)
{
    struct buf *self = buf_create(size);
    if (self != NULL && size > 0)
        memcpy(self->data, data, size);
    return self;
}

#define BYTES_CAPACITY_MIN 64

enum sluice_status bytes_reserve(struct bytes *self, size_t extra)
{
    ASSERT(self->size <= self->capacity);
    if (extra <= self->capacity - self->size)
        return SLUICE_OK;
    if (extra > PTRDIFF_MAX - self->size)
        return SLUICE_MEMORY;

    size_t needed = self->size + extra;
    size_t capacity = self->capacity > PTRDIFF_MAX / 2 ? needed : self->capacity * 2;
    if (capacity < needed)
        capacity = needed;
    if (capacity < BYTES_CAPACITY_MIN)
        capacity = BYTES_CAPACITY_MIN;
    uint8_t *data = realloc(self->data, capacity);
    if (data == NULL)
        return SLUICE_MEMORY;
    self->data = data;
    self->capacity = capacity;
    return SLUICE_OK;
}

enum sluice_status bytes_append(struct bytes *self, const void *data, size_t size)
{
    enum sluice_status status = bytes_reserve(self, size);
    if (status != SLUICE_OK)
        return status;
    if (size > 0)
        memcpy(self->data + self->size, data, size);
    self->size += size;
    return SLUICE_OK;
}

enum sluice_status bytes_printf(struct bytes *self, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    int length = vsnprintf(NULL, 0, format, arguments);
    va_end(arguments);
    if (length < 0)
        return SLUICE_INVALID;

    enum sluice_status status = bytes_reserve(self, (size_t)length + 1);
    if (status != SLUICE_OK)
        return status;
    va_start(arguments, format);
    int written = vsnprintf((char *)self->data + self->size, (size_t)length + 1, format, arguments);
    va_end(arguments);
    ASSERT(written == length);
    self->size += (size_t)length;
    return SLUICE_OK;
}

void bytes_free(struct bytes *self)
{
    free(self->data);
    *self = (struct bytes){0};
}
