/* Writes frames past the page cache, where each would cost fresh pages, their write-back and their release. The node's
 * own cache serves the readers that follow the writer. Values are gathered in an aligned buffer, so that the disk gets
 * one request for all that share a sync. */
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>

#include "core/versions/values/files__.h"

#define GATHER_BYTES (1u << 20)
/* In a huge page, the buffer is one segment for the disk instead of 256. */
#define HUGE_BYTES   ((size_t)2 << 20)
#define MAPPED_BYTES (2 * HUGE_BYTES)

static uint8_t *buffer_of(const struct value_direct *self)
{
    return self->mapping + -(uintptr_t)self->mapping % HUGE_BYTES;
}

void value__direct_begin(struct value_lane *lane)
{
    const struct value_device *device = &lane->files->options.device;
    int handle = -1;
    if (device->open_direct == NULL || device->open_direct(device->context, lane->next.file, &handle) != 0)
        return;
    void *mapping = mmap(NULL, MAPPED_BYTES, PROT_READ | PROT_WRITE, MAP_PRIVATE | MAP_ANONYMOUS, -1, 0);
    if (mapping == MAP_FAILED) {
        device->close(device->context, handle);
        return;
    }
    device->close(device->context, lane->handle);
    lane->handle = handle;
    lane->direct = (struct value_direct){.mapping = mapping};
    (void)madvise(buffer_of(&lane->direct), HUGE_BYTES, MADV_HUGEPAGE);
}

void value__direct_end(struct value_lane *lane)
{
    if (lane->direct.mapping != NULL)
        (void)munmap(lane->direct.mapping, MAPPED_BYTES);
    lane->direct = (struct value_direct){0};
}

int value__direct_flush(struct value_lane *lane)
{
    const struct value_device *device = &lane->files->options.device;
    struct value_direct *self = &lane->direct;
    if (self->size == 0)
        return 0;
    const int error = device->write_direct(device->context, lane->handle, self->offset, buffer_of(self), self->size);
    self->offset += self->size;
    self->size = 0;
    return error;
}

int value__direct_append(struct value_lane *lane, uint32_t offset, const uint8_t *data, uint32_t size)
{
    struct value_direct *self = &lane->direct;
    int error = 0;
    ASSERT(offset == self->offset + self->size);
    for (uint32_t done = 0; done < size && error == 0;) {
        const uint32_t piece = MIN(size - done, GATHER_BYTES - self->size), padded = roundup(piece, VALUE_BLOCK_BYTES);
        memset(mempcpy(buffer_of(self) + self->size, data + done, piece), 0, padded - piece);
        self->size += padded;
        done += piece;
        if (self->size == GATHER_BYTES)
            error = value__direct_flush(lane);
    }
    return error;
}
