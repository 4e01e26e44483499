/* Reads value files past the kernel's cache, which could hide a bad disk and should keep what clients read. */
#include <errno.h>
#include <fcntl.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <unistd.h>

#include "core/versions/values/files__.h"
#include "core/versions/verify/verify__.h"

#define BUFFER_BYTES VALUE_PIECE_BYTES

struct direct {
    struct value_files view;
    char path[PATH_MAX]; /* of the file that was opened last */
    uint8_t *buffer;
};

void verify__evict_file(const char *path)
{
    const int fd = open(path, O_RDONLY | O_CLOEXEC);
    if (fd < 0)
        return;
    (void)posix_fadvise(fd, 0, 0, POSIX_FADV_DONTNEED);
    (void)close(fd);
}

static int direct_open(void *context, uint32_t file, bool writable, int *handle)
{
    struct direct *self = context;
    (void)writable;
    values_path(self->path, self->view.options.device.name, file);
    *handle = open(self->path, O_RDONLY | O_CLOEXEC);
    if (*handle < 0)
        return errno;
    (void)fcntl(*handle, F_SETFL, O_DIRECT); /* not every file system has it */
    return 0;
}

static void direct_close(void *context, int handle)
{
    (void)context;
    (void)close(handle);
}

static int direct_read(void *context, int handle, uint64_t offset, void *data, uint32_t size, bool waits)
{
    const struct direct *self = context;
    (void)waits;
    for (size_t done = 0; done < size;) {
        const size_t skipped = (offset + done) % VALUE_BLOCK_BYTES;
        const size_t wanted = MIN(roundup(skipped + size - done, VALUE_BLOCK_BYTES), BUFFER_BYTES);
        const off_t from = (off_t)(offset + done - skipped);
        ssize_t got = pread(handle, self->buffer, wanted, from);
        if (got < 0 && errno == EINVAL && fcntl(handle, F_SETFL, 0) == 0) /* the device has larger blocks */
            got = pread(handle, self->buffer, wanted, from);
        if (got <= (ssize_t)skipped)
            return got < 0 ? errno : ENODATA;
        const size_t taken = MIN((size_t)got - skipped, size - done);
        memcpy((uint8_t *)data + done, self->buffer + skipped, taken);
        done += taken;
    }
    return 0;
}

struct value_files *verify__direct_create(const char *directory)
{
    struct direct *self = calloc(1, sizeof(*self));
    if (self == NULL)
        return NULL;
    self->view.options.device = (struct value_device){
        .context = self, .name = directory, .open = direct_open, .close = direct_close, .read = direct_read};
    self->buffer = aligned_alloc(VALUE_BLOCK_BYTES, BUFFER_BYTES);
    if (self->buffer != NULL)
        return &self->view;
    free(self);
    return NULL;
}

void verify__direct_destroy(struct value_files *view)
{
    struct direct *self = (struct direct *)view;
    if (self != NULL)
        free(self->buffer);
    free(self);
}

void verify__direct_evict(const struct value_files *view)
{
    verify__evict_file(((const struct direct *)view)->path);
}
