/* Sends to many sockets with one system call, through io_uring. Where the kernel or a container refuses io_uring, each
 * socket gets a call of its own. One thread. */
#ifndef GATEWAY_HTTP_SEND_RING_H
#define GATEWAY_HTTP_SEND_RING_H

#include <stddef.h>
#include <sys/types.h>

#define SEND_RING_ITEMS_MAX 128u

struct send_item {
    int fd;
    const char *data;
    size_t size;
    ssize_t sent; /* the bytes that the socket took; negative: the connection is broken */
};

struct send_ring;

/* NULL: no memory. */
struct send_ring *send_ring_create(void);
void send_ring_destroy(struct send_ring *self);
/* Sets `sent` of every item. It never waits for a socket, and keeps no pointer. */
void send_ring_run(struct send_ring *self, struct send_item *items, unsigned count);
/* The same for one socket. Returns `sent`. */
ssize_t send_now(int fd, const void *data, size_t size);

#endif
