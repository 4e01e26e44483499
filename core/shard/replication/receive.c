/* Validates the messages of peers, and steps a group with those of Paxos. */
#include <string.h>

#include "core/base/log/repeat.h"
#include "core/shard/bodies/bodies.h"
#include "core/shard/common/common__.h"
#include "core/shard/replication/replication__.h"

bool peers__take_paxos(struct replica *replica, uint16_t from, const uint8_t *body, size_t size, struct buf *payload,
                       enum peers__manner manner)
{
    struct host *self = replica->host;
    const bool direct = manner == PEERS__DIRECT;
    uint32_t count = 0;
    enum sluice_status status =
        peer_paxos_resolve(body, size, payload, replica->group, from, direct ? NULL : source__resolve, replica,
                           &self->message, self->received, &count);
    if (status == SLUICE_NOT_FOUND && manner == PEERS__PARTLY) {
        defer__cut_short(replica, &self->message, count);
        status = SLUICE_OK;
    }
    if (status == SLUICE_OK && manner == PEERS__WHOLE && defer__awaits_disk(replica, &self->message, self->received))
        status = SLUICE_NOT_FOUND;
    if (direct && status == SLUICE_OK && self->message.type != PAXOS_ACCEPT) {
        /* Nothing else comes that way: what might end the path can't come by it. */
        LOG_WARN("shard", "group=%u node %u sent a message of type %u, which the direct path does not allow",
                 replica->group, from, self->message.type);
    } else if (status == SLUICE_OK) {
        struct paxos_event event = {.type = PAXOS_EVENT_MESSAGE, .message = &self->message, .direct = direct};
        self->figures.peer_messages++;
        if (direct || self->message.type != PAXOS_ACCEPT || disk__trim_accept(replica, &self->message, self->received))
            replica__step(replica, &event, self->received, NULL);
    } else if (direct && replica->paxos.granted == from) {
        /* Its sender counts on it. A process that can't take it in has lost what it accepted, so it ends. */
        self->env.fatal(self->env.arg, status, "cannot accept entries from the direct path");
    } else if (status != SLUICE_NOT_FOUND) {
        LOG_WARN("shard", "group=%u node %u sent a message that was dropped: %s", replica->group, from,
                 sluice_status_text(status));
    }
    for (uint32_t i = 0; i < count; i++) {
        buf_unref(self->received[i].body);
        self->received[i].body = NULL;
    }
    return status != SLUICE_NOT_FOUND;
}

/* A follower trusts its leader for as long as that node's heartbeats arrive. A node without the replica leads under
 * none of its earlier ballots again, and says so as leader__accepted does. */
static void disclaim(struct host *self, uint16_t from, uint32_t group, const uint8_t *body, size_t size)
{
    struct peer_paxos asked;
    if (size != sizeof(asked))
        return;
    memcpy(&asked, body, sizeof(asked));
    if (asked.type != PAXOS_ACCEPTED || paxos_ballot_node(asked.ballot) != self->options.pairs.node)
        return;
    const struct peer_paxos reply = {.type = PAXOS_REJECT,
                                     .epoch = asked.epoch,
                                     .ballot = asked.ballot,
                                     .incarnation = self->options.pairs.incarnation,
                                     .peer_incarnation = asked.incarnation,
                                     .instance = self->options.pairs.incarnation << PAXOS_INSTANCE_BITS,
                                     .transfer = asked.ballot};
    struct peer_header header = {.kind = PEER_PAXOS, .group = group};
    struct slice parts[2] = {[1] = {&reply, sizeof(reply)}};
    peers__send(self, from, &header, parts, 2);
}

static void receive_paxos(struct host *self, uint16_t from, const struct peer_header *header, const uint8_t *body,
                          size_t size, struct buf *payload, bool direct)
{
    struct replica *replica = host__replica(self, header->group);
    if (replica == NULL)
        disclaim(self, from, header->group, body, size);
    else if (direct)
        (void)peers__take_paxos(replica, from, body, size, payload, PEERS__DIRECT);
    else
        defer__receive(replica, from, body, size, payload);
}

/* A frame that was placed by a direct path can't be told from rubbish. If a group has granted the path, its sender may
 * count on just this one. */
static void damaged(const struct host *self, uint16_t from)
{
    for (const struct replica *replica = self->replicas; replica != NULL; replica = replica->next)
        if (replica->paxos.granted == from) {
            self->env.fatal(self->env.arg, SLUICE_CORRUPT, "a message from the direct path is corrupt");
            return;
        }
}

/* Without `out`, the message has come by the direct path. */
bool peers__receive(struct host *self, uint16_t from, const void *data, size_t size, struct buf *payload,
                    struct peers__message *out)
{
    const bool direct = out == NULL;
    const uint8_t *bytes = (const uint8_t *)data + sizeof(struct peer_header);
    struct peer_header header;
    if (size < sizeof(header) || from == 0 || from >= PAIRS_NODES_MAX || !self->peer_added[from]) {
        LOG_WARN("shard", "a peer message of %zu bytes from node %u was dropped", size, from);
        if (direct)
            damaged(self, from);
        return false;
    }
    memcpy(&header, data, sizeof(header));
    if (header.version < PEER_HEADER_VERSION_MIN || header.version > PEER_VERSION) {
        /* Damage on the way looks the same, so nothing but a beat changes what is known of the peer. */
        LOG_WARN_ONCE("shard",
                      "node %u sent a message of peer protocol version %u, but this node supports %u to %u; if this "
                      "continues, upgrade the older node",
                      from, header.version, PEER_VERSION_MIN, PEER_VERSION);
        if (direct)
            damaged(self, from);
        return false;
    }
    size -= sizeof(header);
    if (size == 0 && payload != NULL) {
        bytes = payload->data;
        size = payload->size;
        payload = NULL;
    }
    if (peer_header_check(&header, bytes, size) != SLUICE_OK) {
        LOG_WARN("shard", "dropped a message from node %u that was corrupted in transit", from);
        if (direct)
            damaged(self, from);
        return false;
    }
    if (header.magic != peer_magic(header.group, self->restores))
        return false;
    hlc_merge(&self->clock, header.time);
    if (header.kind == PEER_PAXOS) {
        receive_paxos(self, from, &header, bytes, size, payload, direct);
        return false;
    }
    if (direct) {
        LOG_WARN("shard", "node %u sent a message of kind %u, which the direct path does not allow", from, header.kind);
        return false;
    }
    *out = (struct peers__message){header, bytes, size, payload};
    return true;
}

void peers__direct_message(struct host *self, uint16_t from, const void *data, size_t size)
{
    (void)peers__receive(self, from, data, size, NULL, NULL);
}
