/* Messages that reach a follower by way of another: consensus says which (core/consensus/relay.c), here they are put
 * together, passed on and taken in. What is passed on is the leader's own message, byte for byte, sealed by it for its
 * receiver; only a value that both lack travels beside them, once. */
#include <string.h>

#include "core/shard/common/common__.h"
#include "core/shard/replication/replication__.h"

/* Does the message after this one go by way of its receiver? One that had to wait for the disk is followed by none. */
static bool is_followed(const struct host *self, const struct paxos_effect *effect)
{
    const uintptr_t first = (uintptr_t)self->effects.items, at = (uintptr_t)effect;
    const struct paxos_effect *next = effect + 1;
    return at >= first && at < first + sizeof(self->effects.items) &&
           next < self->effects.items + self->effects.count && next->type == PAXOS_EFFECT_SEND &&
           next->via == effect->node;
}

/* The message but for its payload; false: no memory. */
static bool keep(struct bytes *out, const struct slice *parts, unsigned count)
{
    out->size = 0;
    for (unsigned i = 0; i < count; i++)
        if (bytes_append(out, parts[i].data, parts[i].size) != SLUICE_OK)
            return false;
    return true;
}

void relay__send(struct replica *self, const struct paxos_effect *effect, struct peer_header *header,
                 struct slice *parts, unsigned count, struct buf *payload)
{
    struct host *host = self->host;
    const struct bytes own = host->relay_with == effect ? host->relay_own : (struct bytes){0};
    uint64_t stream = PEER_STREAM_ACCEPTS(self->group);
    if (effect->via == 0) {
        if (payload != NULL && is_followed(host, effect)) {
            peers__seal(host, effect->node, header, parts);
            if (keep(&host->relay_own, parts, count)) {
                host->relay_with = effect + 1;
                return;
            }
        }
        peers__send_stream(host, effect->node, stream, header, parts, count, payload);
        return;
    }
    struct peer_header outer = {.kind = PEER_RELAY, .group = self->group};
    struct peer_relay relay = {.from = host->options.pairs.node, .node = effect->node};
    struct slice all[6 + 3 * PAXOS_MESSAGE_ENTRIES_MAX];
    peers__seal(host, effect->node, header, parts);
    for (unsigned i = 0; i < count; i++) {
        all[2 + i] = parts[i];
        relay.size += (uint32_t)parts[i].size;
    }
    relay.own_size = (uint32_t)own.size;
    all[1] = (struct slice){&relay, sizeof(relay)};
    all[2 + count] = (struct slice){own.data, own.size};
    peers__send_stream(host, effect->via, stream, &outer, all, 3 + count, payload);
    host->relay_with = NULL;
    host->figures.relayed++;
}
