/* Sending messages to other nodes. */
#include "core/shard/common/common__.h"

void peers__seal(struct host *self, uint16_t node, struct peer_header *header, struct slice *parts)
{
    header->magic = peer_magic(header->group, self->restores);
    header->version = self->peer_version[node] == 0 ? PEER_VERSION_MIN : self->peer_version[node];
    header->time = self->clock.last;
    peer_header_seal(header, parts[1].data, parts[1].size);
    parts[0] = (struct slice){header, sizeof(*header)};
    self->figures.peer_messages++;
}

void peers__send(struct host *self, uint16_t node, struct peer_header *header, struct slice *parts, unsigned count)
{
    if (self->peer_version[node] == PEER_SPEECHLESS)
        return;
    peers__seal(self, node, header, parts);
    self->env.send_peer(self->env.arg, node, parts, count);
}

void peers__send_stream(struct host *self, uint16_t node, uint64_t stream, struct peer_header *header,
                        struct slice *parts, unsigned count, struct buf *payload)
{
    if (self->peer_version[node] == PEER_SPEECHLESS)
        return;
    peers__seal(self, node, header, parts);
    if (self->env.send_peer_stream != NULL) {
        self->env.send_peer_stream(self->env.arg, node, stream, parts, count, payload);
        return;
    }
    if (payload != NULL)
        parts[count++] = (struct slice){payload->data, payload->size};
    self->env.send_peer(self->env.arg, node, parts, count);
}

bool peers__send_direct(struct host *self, uint16_t node, struct peer_header *header, struct slice *parts,
                        unsigned count)
{
    if (self->peer_version[node] == PEER_SPEECHLESS || self->env.send_direct == NULL)
        return false;
    peers__seal(self, node, header, parts);
    return self->env.send_direct(self->env.arg, node, parts, count);
}
