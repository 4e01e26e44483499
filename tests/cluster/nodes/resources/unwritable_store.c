/* Preloaded by tests. After STORE_CHANGES calls that change the folder store/, all further ones fail with the error
 * number STORE_ERROR. Removing a file fails only with EROFS. */
#undef _FORTIFY_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdarg.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

static long setting(const char *name)
{
    const char *text = getenv(name);
    return text != NULL ? strtol(text, NULL, 10) : 0;
}

static bool path_fails(const char *path)
{
    static _Atomic long changes;
    static const char note[] = "the store is unwritable\n";
    const long beyond = strstr(path, "/store/") != NULL ? ++changes - setting("STORE_CHANGES") : 0;
    if (beyond == 1)
        (void)syscall(SYS_write, STDERR_FILENO, note, sizeof(note) - 1);
    if (beyond > 0)
        errno = (int)setting("STORE_ERROR");
    return beyond > 0;
}

static bool file_fails(int fd)
{
    char link[64], path[PATH_MAX] = "";
    (void)snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    return readlink(link, path, sizeof(path) - 1) > 0 && path_fails(path);
}

int open(const char *file, int oflag, ...)
{
    va_list arguments;
    va_start(arguments, oflag);
    const mode_t mode = (oflag & O_CREAT) != 0 ? va_arg(arguments, mode_t) : 0600;
    va_end(arguments);
    return (oflag & O_CREAT) != 0 && path_fails(file) ? -1 : openat(AT_FDCWD, file, oflag, mode);
}

ssize_t write(int fd, const void *buf, size_t n)
{
    return file_fails(fd) ? -1 : syscall(SYS_write, fd, buf, n);
}

int fsync(int fd)
{
    return file_fails(fd) ? -1 : (int)syscall(SYS_fsync, fd);
}

int fdatasync(int fildes)
{
    return fsync(fildes);
}

int rename(const char *old, const char *new)
{
    return path_fails(old) ? -1 : renameat(AT_FDCWD, old, AT_FDCWD, new);
}

int unlink(const char *name)
{
    return setting("STORE_ERROR") == EROFS && path_fails(name) ? -1 : unlinkat(AT_FDCWD, name, 0);
}
