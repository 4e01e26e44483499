#include "gateway/http/common/send_ring.h"

#include <errno.h>
#include <linux/io_uring.h>
#include <stdbool.h>
#include <stdint.h>
#include <stdlib.h>
#include <string.h>
#include <sys/mman.h>
#include <sys/param.h>
#include <sys/socket.h>
#include <sys/syscall.h>
#include <unistd.h>

#include "core/base/log/log.h"
#include "core/base/panic.h"

#define SEND_FLAGS    (MSG_DONTWAIT | MSG_NOSIGNAL)
#define ENTRIES_BYTES (SEND_RING_ITEMS_MAX * sizeof(struct io_uring_sqe))

/* Both queues are empty between two runs. */
struct send_ring {
    bool tried; /* the ring is opened when it is first needed */
    int fd;     /* -1: there is none */
    struct io_uring_params layout;
    char *queues;
    size_t queues_bytes;
    struct io_uring_sqe *entries;
};

struct send_ring *send_ring_create(void)
{
    struct send_ring *self = malloc(sizeof(*self));
    if (self != NULL)
        *self = (struct send_ring){.fd = -1, .queues = MAP_FAILED, .entries = MAP_FAILED};
    return self;
}

static void ring_close(struct send_ring *self)
{
    if (self->entries != MAP_FAILED)
        munmap(self->entries, ENTRIES_BYTES);
    if (self->queues != MAP_FAILED)
        munmap(self->queues, self->queues_bytes);
    if (self->fd >= 0)
        close(self->fd);
    *self = (struct send_ring){.tried = true, .fd = -1, .queues = MAP_FAILED, .entries = MAP_FAILED};
}

void send_ring_destroy(struct send_ring *self)
{
    if (self != NULL)
        ring_close(self);
    free(self);
}

static bool ring_open(struct send_ring *self)
{
    /* This flag needs Linux 5.18, which also has everything else that is used here. */
    struct io_uring_params *layout = &self->layout;
    layout->flags = IORING_SETUP_SUBMIT_ALL;
    self->fd = (int)syscall(SYS_io_uring_setup, SEND_RING_ITEMS_MAX, layout);
    if (self->fd < 0)
        return false;
    self->queues_bytes = MAX(layout->sq_off.array + layout->sq_entries * sizeof(uint32_t),
                             layout->cq_off.cqes + layout->cq_entries * sizeof(struct io_uring_cqe));
    self->queues = mmap(NULL, self->queues_bytes, PROT_READ | PROT_WRITE, MAP_SHARED, self->fd, IORING_OFF_SQ_RING);
    self->entries = mmap(NULL, ENTRIES_BYTES, PROT_READ | PROT_WRITE, MAP_SHARED, self->fd, IORING_OFF_SQES);
    return self->queues != MAP_FAILED && self->entries != MAP_FAILED;
}

static void give_up(struct send_ring *self)
{
    LOG_DEBUG("http", "io_uring is not available, so each watcher costs a system call: %s", strerror(errno));
    ring_close(self);
}

static uint32_t *field(const struct send_ring *self, uint32_t offset)
{
    return (uint32_t *)(void *)(self->queues + offset);
}

static ssize_t failure(int error)
{
    return error == EAGAIN || error == EINTR ? 0 : -1;
}

/* Returns how many of the first items the kernel has taken. */
static unsigned submit(struct send_ring *self, const struct send_item *items, unsigned count)
{
    uint32_t *tail = field(self, self->layout.sq_off.tail), *array = field(self, self->layout.sq_off.array);
    for (unsigned i = 0; i < count; i++) {
        self->entries[i] = (struct io_uring_sqe){.opcode = IORING_OP_SEND,
                                                 .fd = items[i].fd,
                                                 .addr = (uintptr_t)items[i].data,
                                                 .len = (uint32_t)items[i].size,
                                                 .msg_flags = SEND_FLAGS,
                                                 .user_data = i};
        array[(*tail + i) % SEND_RING_ITEMS_MAX] = i;
    }
    __atomic_store_n(tail, *tail + count, __ATOMIC_RELEASE);
    long taken = syscall(SYS_io_uring_enter, self->fd, count, 0, 0, NULL, 0);
    return taken > 0 ? (unsigned)taken : 0;
}

static void reap(struct send_ring *self, struct send_item *items, unsigned count)
{
    const struct io_cqring_offsets *offsets = &self->layout.cq_off;
    const struct io_uring_cqe *completions = (const void *)(self->queues + offsets->cqes);
    uint32_t *head = field(self, offsets->head);
    /* MSG_DONTWAIT completes a send during its submission, though the interface does not promise it. */
    while (__atomic_load_n(field(self, offsets->tail), __ATOMIC_ACQUIRE) - *head < count)
        (void)syscall(SYS_io_uring_enter, self->fd, 0, count, IORING_ENTER_GETEVENTS, NULL, 0);
    for (unsigned i = 0; i < count; i++) {
        const struct io_uring_cqe *each = &completions[(*head + i) & (self->layout.cq_entries - 1)];
        ASSERT(each->user_data < count);
        items[each->user_data].sent = each->res >= 0 ? each->res : failure(-each->res);
    }
    __atomic_store_n(head, *head + count, __ATOMIC_RELEASE);
}

ssize_t send_now(int fd, const void *data, size_t size)
{
    ssize_t sent = send(fd, data, size, SEND_FLAGS);
    return sent >= 0 ? sent : failure(errno);
}

void send_ring_run(struct send_ring *self, struct send_item *items, unsigned count)
{
    ASSERT(count <= SEND_RING_ITEMS_MAX);
    unsigned done = 0;
    if (count > 1 && !self->tried) {
        self->tried = true;
        if (!ring_open(self))
            give_up(self);
    }
    if (count > 1 && self->fd >= 0) {
        done = submit(self, items, count);
        reap(self, items, done);
        if (done < count)
            give_up(self); /* closing the ring withdraws the other entries */
    }
    for (; done < count; done++)
        items[done].sent = send_now(items[done].fd, items[done].data, items[done].size);
}
