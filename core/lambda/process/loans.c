#include "core/lambda/process/loans__.h"

#include <string.h>
#include <sys/socket.h>
#include <unistd.h>

#include "core/base/memory/shared.h"
#include "core/base/random.h"
#include "core/lambda/process/process__.h"
#include "core/lambda/run/large__.h"

/* Never waits: a process that does not read its socket gets copies. */
static bool send_fd(struct lambda__process *self, int fd)
{
    union {
        char bytes[CMSG_SPACE(sizeof(int))];
        struct cmsghdr align;
    } control = {0};
    uint64_t serial = ++self->loan_serial;
    struct iovec part = {&serial, sizeof(serial)};
    struct msghdr message = {
        .msg_iov = &part, .msg_iovlen = 1, .msg_control = control.bytes, .msg_controllen = sizeof(control.bytes)};
    struct cmsghdr *header = CMSG_FIRSTHDR(&message);
    *header = (struct cmsghdr){.cmsg_len = CMSG_LEN(sizeof(fd)), .cmsg_level = SOL_SOCKET, .cmsg_type = SCM_RIGHTS};
    memcpy(CMSG_DATA(header), &fd, sizeof(fd));
    return fd >= 0 && sendmsg(self->socket, &message, MSG_DONTWAIT | MSG_NOSIGNAL) == sizeof(serial);
}

int lambda__loans_open(struct lambda__process *self, int channel_fd)
{
    int ends[2];
    if (socketpair(AF_UNIX, SOCK_SEQPACKET | SOCK_CLOEXEC, 0, ends) != 0)
        return -1;
    self->socket = ends[0];
    self->writer = random_os() | 1;
    if (shutdown(self->socket, SHUT_RD) == 0 && send_fd(self, channel_fd))
        return ends[1];
    close(ends[1]);
    return -1;
}

static bool lend(struct lambda__process *self, struct lambda__value *value, int fd, uint64_t pointer)
{
    if (self->loan_count == CHANNEL_LOANS_MAX || !send_fd(self, fd))
        return false;
    if (value->loan == 0)
        value->loan = ++self->loan_number;
    self->channel->loans[self->loan_count++] = (struct channel_loan){
        .serial = self->loan_serial, .pointer = pointer, .size = (uint32_t)value->size, .number = value->loan};
    return true;
}

const void *lambda__lend(struct lambda__process *self, struct sluice_context *context, const void *data, uint64_t size,
                         const void **pointer)
{
    if (data == NULL || size < SHARED_BYTES_MIN)
        return NULL;
    struct lambda__value *value = lambda__large_find(context, data);
    if (value != NULL && !shared_is_value(value->buf))
        return NULL;
    if (value == NULL)
        value = lambda__value_find(context, data, size);
    if (value == NULL && context->outbox.values_given < LAMBDA__VALUES_GIVEN_MAX) {
        /* From a disk or another node. This copy takes the place of the one into the channel. */
        value = lambda__value_add(context, shared_create(size, 0), size, LAMBDA__VALUE_COPY);
        if (value != NULL)
            memcpy(value->buf->data, data, size);
    }
    uint64_t address = self->base + ((uintptr_t)pointer - (uintptr_t)self->channel);
    return value != NULL && lend(self, value, shared_read_fd(value->buf), address) ? value->buf->data : NULL;
}

int lambda__lend_output(struct lambda__process *self, struct sluice_context *context, uint64_t size)
{
    /* A driver can pin the pages and write to them after the process has unmapped them. It fills its own memory. */
    if (self->has_devices)
        return SLUICE_LAMBDA_MEMORY;
    struct buf *buf = lambda__values_charge(context, size) ? shared_create(size, self->writer) : NULL;
    struct lambda__value *value = lambda__value_add(context, buf, size, LAMBDA__VALUE_OUTPUT);
    int fd = value == NULL ? -1 : shared_open_to_write(value->buf);
    if (fd < 0)
        return SLUICE_LAMBDA_MEMORY;
    bool lent = lend(self, value, fd, 0);
    close(fd);
    return lent ? 0 : SLUICE_LAMBDA_MEMORY;
}
