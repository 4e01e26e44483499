/* Stands in for libcuda.so.1. cuInit makes the system calls that NVIDIA's driver is reported to make. */
#include <errno.h>
#include <fcntl.h>
#include <poll.h>
#include <stdbool.h>
#include <stdio.h>
#include <sys/mman.h>
#include <sys/socket.h>
#include <sys/un.h>
#include <unistd.h>

enum { NO_DEVICE = 100, INVALID_DEVICE = 101, OPERATING_SYSTEM = 304 };

static bool opens(const char *path, int flags)
{
    const int fd = open(path, flags, 0666);
    return fd >= 0 && close(fd) == 0;
}

static bool listens(void)
{
    struct sockaddr_un own = {.sun_family = AF_UNIX}, service = {AF_UNIX, "absent"};
    struct pollfd ready = {.fd = socket(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0), .events = POLLIN};
    (void)snprintf(own.sun_path + 1, sizeof(own.sun_path) - 1, "sluice-test-uvmfd-%d", getpid());
    const bool good = ready.fd >= 0 && connect(ready.fd, (struct sockaddr *)&service, sizeof(service)) != 0 &&
                      errno == ENOENT && bind(ready.fd, (struct sockaddr *)&own, sizeof(own)) == 0 &&
                      listen(ready.fd, 1) == 0 && poll(&ready, 1, 0) == 0;
    return close(ready.fd) == 0 && good;
}

int cuInit(unsigned flags)
{
    char name[64];
    (void)flags;
    (void)snprintf(name, sizeof(name), "/proc/self/task/%d/comm", gettid());
    if (!opens("/dev/nvidiactl", O_RDWR) || !opens("/dev/nvmap", O_RDWR) || !opens("/dev/nvgpu/igpu0/ctrl", O_RDWR))
        return NO_DEVICE;
    const bool good = opens("/proc/sys/vm/mmap_min_addr", O_RDONLY) && opens(name, O_WRONLY | O_CREAT | O_TRUNC) &&
                      close(memfd_create("cuda", MFD_CLOEXEC)) == 0 && listens();
    return good ? 0 : OPERATING_SYSTEM;
}

int cuDeviceGet(int *device, int index)
{
    *device = index;
    return index == 0 ? 0 : INVALID_DEVICE;
}

int cuDevicePrimaryCtxRetain(void **context, int device)
{
    *context = NULL;
    return device == 0 ? 0 : INVALID_DEVICE;
}
