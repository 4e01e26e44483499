#include "node/disk/disk_probe.h"

#include <fcntl.h>
#include <stdio.h>
#include <unistd.h>

#include "core/base/clock.h"

/* A full or read-only disk also responds, so errors do not matter. */
static void *run(void *arg)
{
    struct disk_probe *self = arg;
    pthread_setname_np(pthread_self(), "disk-probe");
    const uint64_t began_ns = clock_monotonic_ns();
    const int fd = open(self->path, O_WRONLY | O_DSYNC | O_CLOEXEC);
    if (fd >= 0) {
        const ssize_t written = pwrite(fd, "\n", 1, 0);
        (void)written;
        (void)close(fd);
    }
    latency_add(&self->times, clock_monotonic_ns() - began_ns);
    return NULL;
}

void disk_probe_tick(struct disk_probe *self, const char *data_path, bool due)
{
    if (self->began_ns != 0) {
        if (pthread_tryjoin_np(self->thread, NULL) == 0)
            self->began_ns = 0;
    } else if (atomic_exchange(&self->asked, false) && due) {
        (void)snprintf(self->path, sizeof(self->path), "%s/lock", data_path);
        if (pthread_create(&self->thread, NULL, run, self) == 0)
            self->began_ns = clock_monotonic_ns();
    }
}

void disk_probe_deinit(struct disk_probe *self)
{
    if (self->began_ns != 0)
        pthread_join(self->thread, NULL);
}
