#include "core/base/memory/shared__.h"

#include <fcntl.h>
#include <string.h>
#include <sys/mman.h>
#include <unistd.h>

#include "core/base/crc.h"
#include "core/base/panic.h"

#define VIEWS_MAX 8192u /* two mappings each, of the 65,530 that Linux allows by default */

/* A buffer that ends with a mapping of a value's file. Its head, if any, lies between this struct and the mapping. */
struct view {
    struct buf *value; /* NULL: the file belongs to another process */
    size_t head_size;
    struct shared__spare_mappings mappings; /* only of another process's file */
    struct buf buf;
};

static atomic_uint view_count;

static struct shared__file *file_of(const struct buf *value)
{
    return (struct shared__file *)((uintptr_t)value - offsetof(struct shared__file, buf));
}

static struct view *view_of(const struct buf *buf)
{
    return (struct view *)((uintptr_t)buf - offsetof(struct view, buf));
}

static uint64_t padded(uint64_t size)
{
    return (size + 7) & ~UINT64_C(7);
}

static void value_free(struct buf *value)
{
    shared__give_back(file_of(value));
}

bool shared_is_value(const struct buf *buf)
{
    return buf != NULL && buf->free == value_free;
}

struct buf *shared_create(uint64_t size, uint64_t writer)
{
    struct shared__file *self = size < SHARED_BYTES_MIN || size > INT32_MAX ? NULL : shared__take(size, writer);
    if (self == NULL)
        return NULL;
    /* A reader can map the whole file, so nothing of an earlier value may remain behind this one. */
    size_t kept = writer == 0 || writer == self->writer ? size : 0;
    if (self->writer != SHARED__UNUSED)
        memset(self->buf.data + kept, 0, self->bytes - kept);
    self->writer = writer == SHARED__UNUSED ? 0 : writer;
    self->checked = self->crc = 0;
    atomic_init(&self->buf.refs, 1);
    self->buf.size = (uint32_t)padded(size);
    self->buf.free = value_free;
    return &self->buf;
}

void shared_filled(struct buf *value, uint32_t size)
{
    struct shared__file *self = file_of(value);
    ASSERT(shared_is_value(value) && size >= self->checked && size <= value->size);
    self->crc = crc32c_extend(self->crc, value->data + self->checked, size - self->checked);
    self->checked = size;
}

/* ---- Views ---- */

static void view_free(struct buf *buf)
{
    struct view *self = view_of(buf);
    struct buf *value = self->value;
    shared__spare_mappings_deinit(&self->mappings, buf->size);
    shared__unmap(buf->data + self->head_size, sizeof(*self) + self->head_size, buf->size - self->head_size);
    buf_unref(value);
    atomic_fetch_sub(&view_count, 1);
}

static struct view *view_create(int fd, uint32_t head_size, uint32_t size, enum shared__access access)
{
    uint8_t *start = NULL;
    if (atomic_fetch_add(&view_count, 1) < VIEWS_MAX)
        start = shared__map(fd, sizeof(struct view) + head_size, size, access);
    if (start == NULL) {
        atomic_fetch_sub(&view_count, 1);
        return NULL;
    }
    struct view *self = (struct view *)(void *)(start - head_size - sizeof(*self));
    self->head_size = head_size;
    atomic_init(&self->buf.refs, 1);
    self->buf.size = head_size + size;
    self->buf.free = view_free;
    return self;
}

struct buf *shared_join(const void *head, uint32_t head_size, struct buf *value)
{
    ASSERT(shared_is_value(value) && head_size % 8 == 0);
    struct view *self = view_create(file_of(value)->fd, head_size, value->size, SHARED__READ);
    if (self == NULL)
        return NULL;
    self->value = buf_ref(value);
    memcpy(self->buf.data, head, head_size);
    return &self->buf;
}

bool shared_is_joined(const struct buf *buf)
{
    return buf != NULL && buf->free == view_free && view_of(buf)->value != NULL;
}

struct buf *shared_tail(const struct buf *buf)
{
    return shared_is_joined(buf) ? view_of(buf)->value : NULL;
}

struct buf *shared_map(int fd, uint32_t size, bool writable)
{
    struct view *self = view_create(fd, 0, size, writable ? SHARED__WRITE : SHARED__READ);
    if (self == NULL)
        return NULL;
    /* Write faults map one page each. Read faults map many, and those of a memory file are writable at once. */
    if (writable)
        (void)madvise(self->buf.data, size, MADV_POPULATE_READ);
    return &self->buf;
}

struct shared__backing shared__backing_of(const struct buf *buf)
{
    if (shared_is_value(buf))
        return (struct shared__backing){&file_of(buf)->mappings, file_of(buf)->bytes, file_of(buf)->fd};
    const bool mapped = buf->free == view_free && view_of(buf)->value == NULL;
    return (struct shared__backing){mapped ? &view_of(buf)->mappings : NULL, buf->size, -1};
}

/* The value that the buffer is or ends with; NULL: none. */
static const struct buf *value_in(const struct buf *buf)
{
    return buf == NULL ? NULL : shared_is_value(buf) ? buf : buf->free == view_free ? view_of(buf)->value : NULL;
}

struct buf *shared_find(struct buf *owner, const void *data, uint64_t size)
{
    const struct buf *value = value_in(owner);
    if (value == NULL || padded(size) != value->size || data != owner->data + owner->size - value->size)
        return NULL;
    for (uint64_t i = size; i < value->size; i++)
        if (value->data[i] != 0)
            return NULL;
    return &file_of(value)->buf;
}

uint32_t shared_crc_extend(uint32_t crc, const struct buf *buf, uint32_t size)
{
    const struct buf *value = value_in(buf);
    if (value == NULL || size != buf->size)
        return crc32c_extend(crc, buf->data, size);
    const struct shared__file *file = file_of(value);
    crc = crc32c_combine(crc32c_extend(crc, buf->data, size - value->size), file->crc, file->checked);
    return crc32c_extend(crc, value->data + file->checked, value->size - file->checked);
}

/* ---- Other processes ---- */

int shared_read_fd(struct buf *value)
{
    struct shared__file *self = file_of(value);
    int fd = atomic_load(&self->read_fd);
    if (fd >= 0)
        return fd;
    int opened = shared__open(self, O_RDONLY);
    if (opened < 0 || atomic_compare_exchange_strong(&self->read_fd, &fd, opened))
        return opened;
    close(opened);
    return fd;
}

int shared_open_to_write(struct buf *value)
{
    return shared__open(file_of(value), O_RDWR);
}

bool shared_is_private(struct buf *value)
{
    return shared__reclaim(file_of(value));
}
