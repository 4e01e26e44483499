/* Preloaded by tests: a model of the kernel's cache for the storage engine's files, controlled by files in the folder
 * SLOW_DISK. While `reads` exists, a page is cached only after a read has waited for it, and each such read appends its
 * thread's name and the file's suffix there. It waits while `blocked` exists. With `forgetful`, nothing is cached.
 * With `slow`, each such read takes SLOW_READ_US.
 *
 * Only the fetch threads fill the cache. Otherwise a background scan, such as the one after a start, would decide by
 * its timing whether a test finds any cold page. */
#undef _FORTIFY_SOURCE
#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <stdatomic.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/prctl.h>
#include <sys/stat.h>
#include <sys/syscall.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define PAGE_BYTES 4096u
#define SLOT_BITS  22u

#define SLOW_READ_US 50000u

static atomic_bool cached[1u << SLOT_BITS];
static struct timespec started;

__attribute__((constructor)) static void start(void)
{
    (void)clock_gettime(CLOCK_REALTIME, &started);
}

static bool exists(const char *name, char path[PATH_MAX])
{
    (void)snprintf(path, PATH_MAX, "%s/%s", getenv("SLOW_DISK"), name);
    return access(path, F_OK) == 0;
}

/* NULL: the file is not modelled. */
static const char *suffix_of(int fd, char path[PATH_MAX])
{
    char link[64];
    (void)snprintf(link, sizeof(link), "/proc/self/fd/%d", fd);
    const ssize_t size = exists("reads", path) ? readlink(link, path, PATH_MAX - 1) : 0;
    path[size > 0 ? size : 0] = '\0';
    return strstr(path, "/store/") == NULL ? NULL : strrchr(path, '.');
}

static bool is_cached(int fd, off_t offset, size_t size, bool fill)
{
    char path[PATH_MAX];
    struct stat file;
    if (exists("forgetful", path) || fstat(fd, &file) != 0)
        return false;
    if (file.st_mtime == started.tv_sec ? file.st_mtim.tv_nsec > started.tv_nsec : file.st_mtime > started.tv_sec)
        return true; /* this process has written it */
    for (uint64_t page = (uint64_t)offset / PAGE_BYTES; page * PAGE_BYTES < (uint64_t)offset + size; page++) {
        atomic_bool *slot = &cached[((file.st_ino << 20) + page) * UINT64_C(0x9e3779b97f4a7c15) >> (64 - SLOT_BITS)];
        if (fill)
            *slot = true;
        if (!*slot)
            return false;
    }
    return true;
}

ssize_t pread(int fd, void *buf, size_t nbytes, off_t offset)
{
    char file[PATH_MAX], path[PATH_MAX], thread[16] = "";
    const char *suffix = suffix_of(fd, file);
    if (suffix != NULL && !is_cached(fd, offset, nbytes, false) && exists("reads", path)) {
        const int log = open(path, O_WRONLY | O_APPEND | O_CLOEXEC);
        (void)prctl(PR_GET_NAME, thread);
        (void)dprintf(log, "%s %s\n", thread, suffix);
        (void)close(log);
        while (exists("blocked", path))
            (void)usleep(10000);
        if (exists("slow", path))
            (void)usleep(SLOW_READ_US);
        if (strcmp(thread, "fetch") == 0)
            (void)is_cached(fd, offset, nbytes, true);
    }
    return syscall(SYS_pread64, fd, buf, nbytes, offset);
}

/* The node calls it with one buffer and RWF_NOWAIT. */
ssize_t preadv2(int fp, const struct iovec *iovec, int count, off_t offset, int flags)
{
    char file[PATH_MAX];
    (void)flags;
    if (suffix_of(fp, file) == NULL || is_cached(fp, offset, iovec->iov_len, false))
        return preadv(fp, iovec, count, offset);
    errno = EAGAIN;
    return -1;
}
