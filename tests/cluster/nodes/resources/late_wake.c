/* Preloaded by tests: delays a thread around its use of an eventfd, as the scheduler may do at any time.
 * LATE_WAKE names the place: "before-write", "after-write", "before-read" or "after-read". */
#include <errno.h>
#include <stdbool.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/syscall.h>
#include <unistd.h>

#define WRITE_DELAY_US 5000
#define READ_DELAY_US  500 /* an event loop reads in every iteration, and must still renew its leases */

static bool is_eventfd(int fd)
{
    char path[32], target[32] = "";
    (void)snprintf(path, sizeof(path), "/proc/self/fd/%d", fd);
    return readlink(path, target, sizeof(target) - 1) > 0 && strcmp(target, "anon_inode:[eventfd]") == 0;
}

static void delay(const char *place, int fd, size_t size, useconds_t microseconds)
{
    int error = errno;
    const char *chosen = getenv("LATE_WAKE");
    if (size == 8 && chosen != NULL && strcmp(chosen, place) == 0 && is_eventfd(fd))
        (void)usleep(microseconds);
    errno = error;
}

ssize_t write(int fd, const void *buf, size_t n)
{
    delay("before-write", fd, n, WRITE_DELAY_US);
    ssize_t result = syscall(SYS_write, fd, buf, n);
    delay("after-write", fd, n, WRITE_DELAY_US);
    return result;
}

ssize_t read(int fd, void *buf, size_t nbytes)
{
    delay("before-read", fd, nbytes, READ_DELAY_US);
    ssize_t result = syscall(SYS_read, fd, buf, nbytes);
    delay("after-read", fd, nbytes, READ_DELAY_US);
    return result;
}
