#include "core/lambda/process/loans__.h"

#include <errno.h>
#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "core/base/memory/shared_copies.h"
#include "core/lambda/process/child__.h"
#include "core/lambda/run/run__.h"
#include "core/lambda/run/values__.h"

#define EXIT_NO_VALUE 3 /* user code has closed the socket, or has used up all descriptors */

static bool prepares_copies;

/* The descriptor with this serial number; -1: none. Earlier ones are of runs that never began. */
static int receive(uint64_t wanted)
{
    for (;;) {
        union {
            char bytes[CMSG_SPACE(sizeof(int))];
            struct cmsghdr align;
        } control;
        uint64_t serial = 0;
        int fd = -1;
        struct iovec part = {&serial, sizeof(serial)};
        struct msghdr message = {
            .msg_iov = &part, .msg_iovlen = 1, .msg_control = control.bytes, .msg_controllen = sizeof(control.bytes)};
        if (recvmsg(CHILD_FD, &message, MSG_DONTWAIT | MSG_CMSG_CLOEXEC) != sizeof(serial) ||
            CMSG_FIRSTHDR(&message) == NULL)
            return -1;
        memcpy(&fd, CMSG_DATA(CMSG_FIRSTHDR(&message)), sizeof(fd));
        if (serial == wanted)
            return fd;
        close(fd);
    }
}

int child__loans_open(bool copies)
{
    prepares_copies = copies;
    return receive(1);
}

static struct lambda__value *map(struct sluice_context *context, const struct channel_loan *loan, int fd)
{
    bool output = loan->pointer == 0;
    struct lambda__value *value = lambda__value_of_loan(context, loan->number);
    if (value == NULL)
        value = lambda__value_add(context, shared_map(fd, loan->size, output), loan->size,
                                  output ? LAMBDA__VALUE_OUTPUT : LAMBDA__VALUE_FINAL);
    if (value != NULL) {
        value->loan = loan->number;
        value->borrowed = true;
        if (prepares_copies)
            shared_copy_prepare(value->buf, fd);
    }
    return value;
}

static void read_whole(int fd, uint8_t *into, size_t size)
{
    for (size_t at = 0; at < size;) {
        ssize_t got = pread(fd, into + at, size - at, (off_t)at);
        if (got <= 0 && (got == 0 || errno != EINTR))
            _exit(EXIT_NO_VALUE);
        at += got > 0 ? (size_t)got : 0;
    }
}

struct lambda__value *child__loans_take(struct channel *channel, struct sluice_context *context)
{
    struct lambda__value *value = NULL;
    for (uint32_t i = 0; i < channel->loan_count; i++) {
        const struct channel_loan *loan = &channel->loans[i];
        void **pointer = (void **)(uintptr_t)loan->pointer;
        int fd = receive(loan->serial);
        if (fd < 0 && pointer != NULL)
            _exit(EXIT_NO_VALUE);
        value = fd < 0 ? NULL : map(context, loan, fd);
        if (pointer != NULL && value != NULL)
            *pointer = value->buf->data;
        else if (pointer != NULL) /* no address space is left */
            read_whole(fd, *pointer, loan->size);
        if (fd >= 0)
            close(fd);
    }
    channel->loan_count = 0;
    return value;
}
