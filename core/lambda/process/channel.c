#include "core/lambda/lambda__.h"

#include <errno.h>
#include <fcntl.h>
#include <limits.h>
#include <linux/futex.h>
#include <sys/mman.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "core/lambda/process/channel__.h"

#define LOOKS 64 /* about a microsecond */

struct channel *channel_create(int *fd)
{
    *fd = memfd_create("lambda", MFD_CLOEXEC | MFD_ALLOW_SEALING);
    if (*fd < 0)
        return NULL;
    /* A file that the process could cut short would end the node with SIGBUS. */
    if (ftruncate(*fd, (off_t)CHANNEL_BYTES) != 0 ||
        fcntl(*fd, F_ADD_SEALS, F_SEAL_SHRINK | F_SEAL_GROW | F_SEAL_SEAL) != 0)
        goto fail;
    void *memory = mmap(NULL, CHANNEL_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED | MAP_NORESERVE, *fd, 0);
    if (memory == MAP_FAILED)
        goto fail;
    return memory;

fail:
    close(*fd);
    return NULL;
}

void channel_destroy(struct channel *self)
{
    (void)munmap(self, CHANNEL_BYTES);
}

static _Atomic uint32_t *sleeps(struct channel *self, enum channel_turn side)
{
    return side == CHANNEL_NODE ? &self->node_sleeps : &self->process_sleeps;
}

void channel_pass(struct channel *self, enum channel_turn to)
{
    atomic_store(&self->turn, to);
    if (atomic_load(sleeps(self, to)) != 0)
        (void)syscall(SYS_futex, &self->turn, FUTEX_WAKE, INT_MAX, NULL, NULL, 0);
}

/* Not for longer: both may be on one processor, and then who looks on keeps the other one from answering. */
static bool look(struct channel *self, enum channel_turn own)
{
    for (int i = 0; i < LOOKS; i++) {
        if (atomic_load_explicit(&self->turn, memory_order_acquire) == own)
            return true;
#if defined(__x86_64__)
        __builtin_ia32_pause();
#endif
    }
    return false;
}

bool channel_wait(struct channel *self, enum channel_turn own, uint64_t timeout_ns)
{
    if (look(self, own))
        return true;
    const struct timespec timeout = {.tv_sec = (time_t)(timeout_ns / NS_PER_S),
                                     .tv_nsec = (long)(timeout_ns % NS_PER_S)};
    uint32_t other = own == CHANNEL_NODE ? CHANNEL_PROCESS : CHANNEL_NODE;
    /* Announced before the last look, which the kernel takes: who passes on sees the one or the other. */
    atomic_store(sleeps(self, own), 1);
    while (atomic_load(&self->turn) != own) {
        long result =
            syscall(SYS_futex, &self->turn, FUTEX_WAIT, other, timeout_ns == UINT64_MAX ? NULL : &timeout, NULL, 0);
        if (result != 0 && errno == ETIMEDOUT)
            break;
        /* The word may be neither: the process writes what it likes. */
        if (result != 0 && errno == EAGAIN && timeout_ns != UINT64_MAX)
            break;
    }
    atomic_store(sleeps(self, own), 0);
    return atomic_load(&self->turn) == own;
}

void channel_trim(uint8_t *area, uint64_t area_size, uint64_t used)
{
    if (used > CHANNEL_KEPT_BYTES)
        (void)madvise(area, area_size, MADV_REMOVE);
}
