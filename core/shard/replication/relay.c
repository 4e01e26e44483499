/* Messages that reach a follower by way of another: consensus says which (core/consensus/relay.c), here they are put
 * together, passed on and taken in. What is passed on is the leader's own message, byte for byte, sealed by it for its
 * receiver; only a value that both lack travels beside them, once. */
#include <string.h>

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

/* To its receiver, if that one understands it and this node has it from the leader itself. */
static void pass_on(struct host *self, uint16_t from, uint32_t group, const struct peer_relay *relay,
                    const uint8_t *message, struct buf *value)
{
    if (from != relay->from || !self->peer_added[relay->node] ||
        host_peer_version(self, relay->node) < PEER_VERSION_RELAY) {
        LOG_DEBUG("shard", "group=%u a message of node %u for node %u was not passed on", group, relay->from,
                  relay->node);
        return;
    }
    struct peer_header header = {.kind = PEER_RELAY, .group = group};
    struct peer_relay last = {.from = relay->from, .node = relay->node, .size = relay->size};
    struct slice parts[4] = {[1] = {&last, sizeof(last)}, [2] = {message, relay->size}};
    peers__send_stream(self, relay->node, PEER_STREAM_ACCEPTS(group), &header, parts, 3, value);
    self->figures.passed_on++;
}

void relay__message(struct host *self, uint16_t from, uint32_t group, const uint8_t *data, size_t size,
                    struct buf *payload)
{
    struct peer_relay relay;
    size_t rest;
    if (peer_relay_read(data, size, &relay, &rest) != SLUICE_OK || (payload != NULL && rest != 0) ||
        relay.from == self->options.pairs.node) {
        LOG_WARN("shard", "node %u sent a malformed relay message", from);
        return;
    }
    /* Who is not heard here itself is not heard by way of others either. */
    if (self->pairs.peers[relay.from].silent)
        return;
    const uint8_t *message = data + sizeof(relay), *own = message + relay.size;
    struct buf *value = payload != NULL ? buf_ref(payload)
                        : rest != 0     ? buf_dup(data + size - rest, (uint32_t)rest)
                                        : NULL;
    if (value == NULL && rest != 0)
        return;
    if (relay.node == self->options.pairs.node) {
        host_peer_payload(self, relay.from, message, relay.size, value);
    } else {
        pass_on(self, from, group, &relay, message, value);
        if (relay.own_size != 0)
            host_peer_payload(self, relay.from, own, relay.own_size, value);
    }
    buf_unref(value);
}
