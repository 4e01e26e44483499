#undef _FORTIFY_SOURCE /* it defines a `recv` of its own */
#include "gateway/http/common/read_ahead.h"

#include <sys/socket.h>

#define BODY_BYTES_MIN (16u << 10)
#define PIECE_BYTES    (256u << 10) /* a piece stays in the processor's cache until its checksum is computed */

static _Thread_local struct read_ahead_set *current;

void read_ahead_use(struct read_ahead_set *set)
{
    current = set;
}

void read_ahead_begin(struct read_ahead_set *set, struct read_ahead *self, int fd, uint8_t *body, size_t offset,
                      size_t end)
{
    if (self->end != 0 || end - offset < BODY_BYTES_MIN || set->count == READ_AHEAD_BODIES_MAX)
        return;
    *self = (struct read_ahead){.fd = fd, .reported = offset, .arrived = offset, .end = end};
    self->body = body;
    set->bodies[set->count++] = self;
}

void read_ahead_abandon(struct read_ahead *self)
{
    self->body = NULL;
    self->end = self->arrived;
}

void read_ahead_end(struct read_ahead_set *set, const struct read_ahead *self)
{
    for (size_t i = 0; i < set->count; i++)
        if (set->bodies[i] == self)
            set->bodies[i] = set->bodies[--set->count];
}

static size_t least(size_t a, size_t b)
{
    return a < b ? a : b;
}

/* After a short result, libmicrohttpd waits for the next epoll edge. So a result is short only if the socket is empty.
 */
static ssize_t receive(struct read_ahead *self, uint8_t *buffer, size_t size, int flags)
{
    if (self->arrived - self->reported < size && self->arrived < self->end) {
        size_t piece = least(self->end - self->arrived, size + PIECE_BYTES);
        ssize_t got = recvfrom(self->fd, self->body + self->arrived, piece, flags, NULL, NULL);
        if (got > 0)
            self->arrived += (size_t)got;
        else if (self->arrived == self->reported)
            return got;
    }
    size_t count = least(size, self->arrived - self->reported);
    self->reported += count;
    if (self->reported < self->end)
        return (ssize_t)count;
    read_ahead_end(current, self);
    /* A pipelined request can follow, or the rest of an abandoned body. */
    ssize_t more = count < size ? recvfrom(self->fd, buffer + count, size - count, flags, NULL, NULL) : 0;
    return count > 0 && more < 0 ? (ssize_t)count : (ssize_t)count + more;
}

/* NOLINTNEXTLINE(readability-inconsistent-declaration-parameter-name): libc's names are reserved */
__attribute__((visibility("default"))) ssize_t recv(int fd, void *buffer, size_t size, int flags)
{
    for (size_t i = 0; current != NULL && i < current->count; i++)
        if (current->bodies[i]->fd == fd)
            return receive(current->bodies[i], buffer, size, flags);
    return recvfrom(fd, buffer, size, flags, NULL, NULL);
}
