/* Preloaded by slow_disk.py: delays each sync and synchronous write. SLOW_SYNC_LINK names a symbolic link whose target
 * is the delay in milliseconds. A waiting call rereads it, so a shorter delay also ends a pause. */
#include <dlfcn.h>
#include <fcntl.h>
#include <stdlib.h>
#include <sys/param.h>
#include <sys/uio.h>
#include <time.h>
#include <unistd.h>

#define POLL_US    20000
#define NEXT(name) ((__typeof__(name) *)dlsym(RTLD_NEXT, #name))

static long long delay_us(void)
{
    char text[32] = "";
    const char *link = getenv("SLOW_SYNC_LINK");
    return link != NULL && readlink(link, text, sizeof(text) - 1) > 0 ? strtoll(text, NULL, 10) * 1000 : 0;
}

static long long now_us(void)
{
    struct timespec now;
    (void)clock_gettime(CLOCK_MONOTONIC, &now);
    return now.tv_sec * 1000000LL + now.tv_nsec / 1000;
}

static void delay(void)
{
    const long long began = now_us();
    for (long long left = delay_us(); left > 0; left = began + delay_us() - now_us())
        (void)usleep((useconds_t)MIN(left, POLL_US));
}

static void delay_if_synchronous(int fd)
{
    const int flags = fcntl(fd, F_GETFL);
    if (flags >= 0 && (flags & O_DSYNC) != 0)
        delay();
}

int fsync(int fd)
{
    delay();
    return NEXT(fsync)(fd);
}

int fdatasync(int fildes)
{
    delay();
    return NEXT(fdatasync)(fildes);
}

ssize_t pwrite(int fd, const void *buf, size_t n, off_t offset)
{
    delay_if_synchronous(fd);
    return NEXT(pwrite)(fd, buf, n, offset);
}

ssize_t pwritev(int fd, const struct iovec *iovec, int count, off_t offset)
{
    delay_if_synchronous(fd);
    return NEXT(pwritev)(fd, iovec, count, offset);
}
