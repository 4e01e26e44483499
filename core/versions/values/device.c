/* Value files in a directory.
 *
 * Invariant: writes begin on a block and holes are whole blocks. Otherwise they would zero a part of another value. */
#include "core/versions/values/device.h"

#include <dirent.h>
#include <errno.h>
#include <fcntl.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/param.h>
#include <sys/stat.h>
#include <sys/uio.h>
#include <unistd.h>

#include "core/base/audit.h"
#include "core/base/clock.h"
#include "core/base/system/files.h"

#define FILE_BYTES (256u << 20)
#define RETRY_NS   (10 * NS_PER_S)
/* The most that is sent to the disk at a time. The WAL's writes queue behind it. */
#define WRITE_BACK_BYTES (256u << 10)
/* Punching locks the file against its writer. */
#define PUNCH_BYTES (2 << 20)

void values_path(char out[PATH_MAX], const char *directory, uint64_t file)
{
    (void)snprintf(out, PATH_MAX, "%s/%06llu" VALUE_FILE_SUFFIX, directory, (unsigned long long)file);
}

static int device_list(void *context, struct bytes *numbers)
{
    DIR *directory = opendir(context);
    if (directory == NULL)
        return errno;
    int error = 0;
    while (error == 0) {
        char *end = NULL;
        errno = 0;
        const struct dirent *entry = readdir(directory);
        if (entry == NULL) {
            error = errno;
            break;
        }
        const uint64_t number = strtoull(entry->d_name, &end, 10);
        if (strcmp(end, VALUE_FILE_SUFFIX) == 0 && number > 0 && number < UINT32_MAX &&
            bytes_append(numbers, &(uint32_t){(uint32_t)number}, sizeof(uint32_t)) != SLUICE_OK)
            error = ENOMEM;
    }
    (void)closedir(directory);
    return error;
}

static int device_measure(void *context, uint32_t file, uint64_t *size, uint64_t *allocated)
{
    char path[PATH_MAX];
    struct stat info;
    values_path(path, context, file);
    if (stat(path, &info) != 0)
        return errno;
    *size = (uint64_t)info.st_size;
    *allocated = (uint64_t)info.st_blocks * DEV_BSIZE;
    return 0;
}

static int punch_hole(int fd, off_t offset, off_t size)
{
    if (fallocate(fd, FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, offset, size) == 0)
        return 0;
    return errno == ENOSYS ? EOPNOTSUPP : errno;
}

static int device_create(void *context, uint32_t file, int *handle)
{
    char path[PATH_MAX];
    values_path(path, context, file);
    const int fd = open(path, O_WRONLY | O_CREAT | O_EXCL | O_CLOEXEC, 0600);
    if (fd < 0)
        return errno;
    int error = punch_hole(fd, 0, VALUE_BLOCK_BYTES);
    if (error == 0 && !files_sync_directory(context))
        error = errno;
    if (error == 0) {
        *handle = fd;
        return 0;
    }
    (void)close(fd);
    (void)unlink(path);
    return error;
}

static int device_open(void *context, uint32_t file, bool writable, int *handle)
{
    char path[PATH_MAX];
    values_path(path, context, file);
    *handle = open(path, (writable ? O_WRONLY : O_RDONLY) | O_CLOEXEC);
    return *handle < 0 ? errno : 0;
}

static void device_close(void *context, int handle)
{
    (void)context;
    (void)close(handle);
}

static int device_read(void *context, int handle, uint64_t offset, void *data, uint32_t size, bool waits)
{
    (void)context;
    for (size_t done = 0; done < size;) {
        const struct iovec rest = {(uint8_t *)data + done, size - done};
        const ssize_t got = waits ? pread(handle, rest.iov_base, rest.iov_len, (off_t)(offset + done))
                                  : preadv2(handle, &rest, 1, (off_t)(offset + done), RWF_NOWAIT);
        if (got < 0 && !waits && errno == EOPNOTSUPP) { /* the file system cannot tell */
            waits = true;
            continue;
        }
        if (got <= 0 && !waits)
            return EAGAIN; /* a read that waits finds the cause */
        if (got == 0 || (got < 0 && errno != EINTR))
            return got == 0 ? ENODATA : errno;
        done += got > 0 ? (size_t)got : 0;
    }
    return 0;
}

/* Without the padding, the file system would write the last block again when the file grows. */
static int write_padded(int fd, uint64_t offset, const uint8_t *data, size_t size)
{
    static uint8_t zeros[VALUE_BLOCK_BYTES];
    AUDIT(offset % VALUE_BLOCK_BYTES == 0);
    const size_t padded = roundup(size, VALUE_BLOCK_BYTES);
    for (size_t done = 0; done < padded;) {
        const size_t taken = MIN(done, size);
        const struct iovec parts[] = {{(void *)(data + taken), size - taken}, {zeros, padded - MAX(done, size)}};
        const ssize_t written = pwritev(fd, parts, padded > size ? 2 : 1, (off_t)(offset + done));
        if (written == 0 || (written < 0 && errno != EINTR))
            return written == 0 ? EIO : errno;
        done += written > 0 ? (size_t)written : 0;
    }
    return 0;
}

/* The disk writes one piece while the next one is copied. */
static int device_write(void *context, int handle, uint64_t offset, const void *data, uint32_t size)
{
    (void)context;
    for (uint32_t done = 0; done < size; done += WRITE_BACK_BYTES) {
        const uint32_t piece = MIN(size - done, WRITE_BACK_BYTES);
        const int error = write_padded(handle, offset + done, (const uint8_t *)data + done, piece);
        if (error != 0)
            return error;
        const bool due = (offset + done) % WRITE_BACK_BYTES + roundup(piece, VALUE_BLOCK_BYTES) >= WRITE_BACK_BYTES;
        if (due && !files_write_behind(handle))
            return errno;
    }
    return 0;
}

static int device_write_back(void *context, int handle)
{
    (void)context;
    const unsigned flags = SYNC_FILE_RANGE_WAIT_BEFORE | SYNC_FILE_RANGE_WRITE | SYNC_FILE_RANGE_WAIT_AFTER;
    return sync_file_range(handle, 0, 0, flags) == 0 || errno == ENOSYS ? 0 : errno;
}

/* Readers use the page cache. With larger pages or blocks, they could cache a part that has yet to be written. */
static int device_open_direct(void *context, uint32_t file, int *handle)
{
    char path[PATH_MAX];
    struct stat info;
    values_path(path, context, file);
    if (sysconf(_SC_PAGESIZE) != VALUE_BLOCK_BYTES || stat(path, &info) != 0 ||
        info.st_blksize > (blksize_t)VALUE_BLOCK_BYTES)
        return EOPNOTSUPP;
    *handle = open(path, O_WRONLY | O_DIRECT | O_CLOEXEC);
    return *handle < 0 ? errno : 0;
}

static int device_write_direct(void *context, int handle, uint64_t offset, const void *data, uint32_t size)
{
    (void)context;
    return write_padded(handle, offset, data, size);
}

static int device_sync(void *context, int handle)
{
    (void)context;
    return fdatasync(handle) == 0 ? 0 : errno;
}

static int device_punch(void *context, int handle, uint64_t offset, uint64_t size)
{
    (void)context;
    AUDIT(offset % VALUE_BLOCK_BYTES == 0 && size % VALUE_BLOCK_BYTES == 0);
    const off_t end = (off_t)(offset + size);
    int error = 0;
    for (off_t at = (off_t)offset; at < end && error == 0;) {
        const off_t data = lseek(handle, at, SEEK_DATA);
        if (data >= end || (data < 0 && errno == ENXIO))
            break;
        const off_t from = MAX(at, data);
        at = MIN(end, (from / PUNCH_BYTES + 1) * PUNCH_BYTES);
        error = punch_hole(handle, from, at - from);
    }
    return error;
}

static int device_remove(void *context, uint32_t file)
{
    char path[PATH_MAX];
    values_path(path, context, file);
    return unlink(path) == 0 ? 0 : errno;
}

struct value_device value_device_directory(char *directory)
{
    return (struct value_device){.context = directory,
                                 .name = directory,
                                 .file_bytes = FILE_BYTES,
                                 .retry_ns = RETRY_NS,
                                 .list = device_list,
                                 .measure = device_measure,
                                 .create = device_create,
                                 .open = device_open,
                                 .close = device_close,
                                 .read = device_read,
                                 .write = device_write,
                                 .write_back = device_write_back,
                                 .open_direct = device_open_direct,
                                 .write_direct = device_write_direct,
                                 .sync = device_sync,
                                 .punch = device_punch,
                                 .remove = device_remove};
}
