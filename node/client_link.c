/* Sending to a client, whose link is closed if it takes no more. */
#include "node/node__.h"

/* One gateway asks for the values of many clients. If its link were closed, it would ask for all of them again. */
static enum sluice_status refuse_value(struct fabric_link *link, struct wire_header reply)
{
    static const char text[] = "this client has reached its limit of 256 MiB of values in flight; try again";
    reply.status = SLUICE_BUSY;
    reply.flags = 0;
    reply.body_size = sizeof(text) - 1;
    const struct slice parts[2] = {{&reply, sizeof(reply)}, {text, reply.body_size}};
    return fabric_send(link, parts, 2, NULL, 0, 0);
}

static void mark_closing(struct node *self, struct fabric_link *link)
{
    for (unsigned i = 0; i < self->closing_count; i++)
        if (self->closing[i] == link)
            return;
    if (self->closing_count < sizeof(self->closing) / sizeof(self->closing[0]))
        self->closing[self->closing_count++] = link;
}

void links__send_client(void *arg, void *link, const struct slice *parts, unsigned count, struct buf *payload,
                        uint32_t offset, uint32_t size)
{
    struct node *self = arg;
    /* A value is for one request alone, so others need not wait for it. */
    enum sluice_status status =
        fabric_send_stream(link, 0, (uint32_t)parts[0].size, parts, count, payload, offset, size);
    const struct wire_header *header = parts[0].data;
    if (status == SLUICE_AGAIN && payload != NULL && header->type == WIRE_REPLY) /* to a get */
        status = refuse_value(link, *header);
    if (status != SLUICE_OK && status != SLUICE_CLOSED)
        mark_closing(self, link);
}
