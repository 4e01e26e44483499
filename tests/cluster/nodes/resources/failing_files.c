/* Preloaded by tests. Writes to RocksDB's tables find no space while the file NO_SPACE_FILE exists, and reads of its
 * blob files fail while UNREADABLE_FILE exists. */
#undef _FORTIFY_SOURCE
#include <errno.h>
#include <limits.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <unistd.h>

static bool fails(int fd, const char *variable, const char *suffix, int error)
{
    char link[64], path[PATH_MAX] = "";
    const char *trigger = getenv(variable);
    (void)snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    if (trigger == NULL || access(trigger, F_OK) != 0 || readlink(link, path, sizeof(path) - 1) < 0 ||
        strstr(path, suffix) == NULL)
        return false;
    errno = error;
    return true;
}

ssize_t write(int fd, const void *buf, size_t n)
{
    return fails(fd, "NO_SPACE_FILE", ".sst", ENOSPC) ? -1 : syscall(SYS_write, fd, buf, n);
}

ssize_t pread(int fd, void *buf, size_t nbytes, off_t offset)
{
    return fails(fd, "UNREADABLE_FILE", ".blob", EIO) ? -1 : syscall(SYS_pread64, fd, buf, nbytes, offset);
}

ssize_t preadv2(int fp, const struct iovec *iovec, int count, off_t offset, int flags)
{
    return fails(fp, "UNREADABLE_FILE", ".blob", EAGAIN) ? -1
                                                         : syscall(SYS_preadv2, fp, iovec, count, offset, 0L, flags);
}
