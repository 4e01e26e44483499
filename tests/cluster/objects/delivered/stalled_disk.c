/* Preloaded by tests: synchronous writes, which are those of the WAL, wait while the file STALL_FILE exists. */
#include <fcntl.h>
#include <stdlib.h>
#include <sys/syscall.h>
#include <unistd.h>

#define POLL_US 2000

ssize_t pwrite(int fd, const void *buf, size_t n, off_t offset)
{
    const char *path = getenv("STALL_FILE");
    while (path != NULL && (fcntl(fd, F_GETFL) & O_DSYNC) != 0 && access(path, F_OK) == 0)
        (void)usleep(POLL_US);
    return syscall(SYS_pwrite64, fd, buf, n, offset);
}
