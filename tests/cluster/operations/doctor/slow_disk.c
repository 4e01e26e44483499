/* Preloaded by tests: each pwrite takes SLOW_DISK_MS longer. */
#include <poll.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

ssize_t pwrite(int fd, const void *buf, size_t n, off_t offset)
{
    const char *delay_ms = getenv("SLOW_DISK_MS");
    if (delay_ms != NULL)
        (void)poll(NULL, 0, (int)strtol(delay_ms, NULL, 10));
    return syscall(SYS_pwrite64, fd, buf, n, offset);
}
