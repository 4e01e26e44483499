/* Preloaded into a node, this keeps every unsynced write in the page cache, where a power cut loses it. It also kills
 * the node at a chosen file operation.
 *
 * POWER_TRIGGERS  a folder. A file there names the operation, such as "sync.sst", and is removed when the node dies.
 * POWER_OMIT      files whose path contains this text are never synced. */
#define _GNU_SOURCE
#include <fcntl.h>
#include <limits.h>
#include <signal.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <unistd.h>

/* NOLINTBEGIN(readability-inconsistent-declaration-parameter-name): libc's names are reserved */

static void reach(const char *operation, const char *path)
{
    const char *folder = getenv("POWER_TRIGGERS"), *kind = strstr(path, "MANIFEST") ? ".manifest" : strrchr(path, '.');
    char trigger[PATH_MAX];
    if (folder == NULL)
        return;
    (void)snprintf(trigger, sizeof(trigger), "%s/%s%s", folder, operation, kind != NULL ? kind : "");
    if (syscall(SYS_unlinkat, AT_FDCWD, trigger, 0) == 0)
        kill(getpid(), SIGKILL);
}

static const char *path_of(int fd)
{
    static _Thread_local char path[PATH_MAX];
    char link[32];
    (void)snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    ssize_t size = readlink(link, path, sizeof(path) - 1);
    path[size > 0 ? size : 0] = '\0';
    return path;
}

static bool omitted(int fd)
{
    const char *text = getenv("POWER_OMIT");
    return text != NULL && strstr(path_of(fd), text) != NULL;
}

static int sync_by(long call, int fd)
{
    reach("sync", path_of(fd));
    if (!omitted(fd) && syscall(call, fd) != 0)
        return -1;
    reach("synced", path_of(fd));
    return 0;
}

int fsync(int fd)
{
    return sync_by(SYS_fsync, fd);
}

int fdatasync(int fd)
{
    return sync_by(SYS_fdatasync, fd);
}

int fallocate(int fd, int mode, off_t offset, off_t size)
{
    if (syscall(SYS_fallocate, fd, mode, offset, size) != 0)
        return -1;
    struct stat file;
    if ((mode & FALLOC_FL_PUNCH_HOLE) && fstat(fd, &file) == 0 && offset < file.st_size)
        reach("punched", path_of(fd));
    return 0;
}

int unlinkat(int folder, const char *path, int flags)
{
    if (syscall(SYS_unlinkat, folder, path, flags) != 0)
        return -1;
    reach("removed", path);
    return 0;
}

int unlink(const char *path)
{
    return unlinkat(AT_FDCWD, path, 0);
}

int renameat(int from_folder, const char *from, int to_folder, const char *to)
{
    if (renameat2(from_folder, from, to_folder, to, 0) != 0)
        return -1;
    reach("renamed", "");
    return 0;
}

int rename(const char *from, const char *to)
{
    return renameat(AT_FDCWD, from, AT_FDCWD, to);
}

/* The rest would send data to the loop device without a sync. Unlike a disk's cache, that device loses nothing. */

int sync_file_range(int fd, off64_t offset, off64_t size, unsigned flags)
{
    (void)fd, (void)offset, (void)size, (void)flags;
    return 0;
}

int posix_fadvise(int fd, off_t offset, off_t size, int advice)
{
    (void)fd, (void)offset, (void)size, (void)advice;
    return 0;
}

static int open_buffered(int folder, const char *path, int flags, va_list rest)
{
    mode_t mode = (flags & O_CREAT) || (flags & O_TMPFILE) == O_TMPFILE ? va_arg(rest, mode_t) : 0;
    if (omitted(folder))
        flags &= ~O_SYNC;
    return (int)syscall(SYS_openat, folder, path, flags & O_DSYNC ? flags : flags & ~O_DIRECT, mode);
}

int openat(int folder, const char *path, int flags, ...)
{
    va_list rest;
    va_start(rest, flags);
    int fd = open_buffered(folder, path, flags, rest);
    va_end(rest);
    return fd;
}

int open(const char *path, int flags, ...)
{
    va_list rest;
    va_start(rest, flags);
    int fd = open_buffered(AT_FDCWD, path, flags, rest);
    va_end(rest);
    return fd;
}

/* NOLINTEND(readability-inconsistent-declaration-parameter-name) */
