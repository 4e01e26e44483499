/* Messages between nodes. */
#include <string.h>

#include "core/base/crc.h"
#include "core/base/log/repeat.h"
#include "core/shard/bodies/bodies.h"
#include "core/shard/replication/replication__.h"
#include "core/shard/retention/retention__.h"
#include "core/shard/scrub/scrub.h"
#include "core/shard/write/quota.h"

static void persist_ceiling(struct host *self, const struct pairs_effect *effect)
{
    const struct wal_record record = {.type = WAL_CEILING, .group = effect->node, .ballot = effect->ceiling};
    enum sluice_status status = self->env.persist(self->env.arg, &record);
    if (status != SLUICE_OK)
        self->env.fatal(self->env.arg, status, "cannot write a timestamp ceiling to the WAL");
    self->ceiling_sequence = effect->sequence;
    self->ceilings_dirty = true;
}

void peers__carry_out(struct host *self)
{
    for (uint32_t i = 0; i < self->pairs_effects.count; i++) {
        const struct pairs_effect *effect = &self->pairs_effects.items[i];
        if (effect->type == PAIRS_EFFECT_PERSIST_CEILING) {
            persist_ceiling(self, effect);
            continue;
        }
        struct peer_header header = {
            .magic = PEER_MAGIC, .version = PEER_VERSION_MIN, .kind = PEER_PAIRS, .time = self->clock.last};
        struct {
            struct peer_pairs pairs;
            struct peer_clock clock;
        } body;
        peer_pairs_write(&effect->message, &body.pairs);
        size_t size = sizeof(body.pairs) + clock__write(self, effect->node, &body.clock);
        peer_header_seal(&header, &body, size);
        const struct slice parts[2] = {{&header, sizeof(header)}, {&body, size}};
        self->env.send_peer(self->env.arg, effect->node, parts, 2);
    }
    self->pairs_effects.count = 0;
}

void host_peer_add(struct host *self, uint16_t node)
{
    ASSERT(self->started);
    if (node != self->options.pairs.node && !self->peer_added[node]) {
        self->peer_added[node] = true;
        pairs_set_member(&self->pairs, node, true);
        clock__peer_added(self, node);
    }
}

static void look_at_relays(struct host *self, uint16_t node)
{
    self->pairs.peers[node].relays =
        !self->options.relays_off && self->peer_elsewhere[node] && host_peer_version(self, node) >= PEER_VERSION_RELAY;
}

void host_peer_up(struct host *self, uint16_t node, bool elsewhere)
{
    self->peer_elsewhere[node] = elsewhere;
    look_at_relays(self, node);
    self->pairs.peers[node].next_beat_ns = 0; /* the clocks are compared before the first election */
    self->next_tick_ns = 0;
}

void host_peer_down(struct host *self, uint16_t node, uint64_t incarnation, bool proof)
{
    pairs_peer_down(&self->pairs, node, incarnation, proof);
    group__tick_all(self);
}

void peers__seal(struct host *self, uint16_t node, struct peer_header *header, struct slice *parts)
{
    header->magic = PEER_MAGIC;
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

uint8_t host_peer_version(const struct host *self, uint16_t node)
{
    return node >= PAIRS_NODES_MAX || self->peer_version[node] == PEER_SPEECHLESS ? 0 : self->peer_version[node];
}

uint64_t host_peer_incarnation(const struct host *self, uint16_t node)
{
    return self->pairs.peers[node].incarnation;
}

/* A beat says what its sender understands. */
static void agree_on_version(struct host *self, uint16_t from, const struct peer_header *header, const uint8_t *body,
                             size_t size)
{
    uint8_t min, max;
    peer_pairs_versions(body, size, header->version, &min, &max);
    uint8_t agreed = peer_version_agreed(min, max);
    if (agreed == 0 && self->peer_version[from] != PEER_SPEECHLESS)
        LOG_ERROR("shard",
                  "node %u supports peer protocol versions %u to %u, and this node %u to %u; upgrade the older node, "
                  "one release at a time",
                  from, min, max, PEER_VERSION_MIN, PEER_VERSION);
    self->peer_version[from] = agreed == 0 ? PEER_SPEECHLESS : agreed;
    look_at_relays(self, from);
}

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

static void receive_pairs(struct host *self, uint16_t from, const struct peer_header *header, const uint8_t *body,
                          size_t size)
{
    struct pairs_message message;
    agree_on_version(self, from, header, body, size);
    if (self->peer_version[from] == PEER_SPEECHLESS)
        return;
    struct peer_clock clock;
    size_t clock_size = size > sizeof(struct peer_pairs) ? size - sizeof(struct peer_pairs) : 0;
    enum sluice_status status = peer_pairs_read(body, size - clock_size, header->time, &message);
    if (status == SLUICE_OK && clock_size > 0)
        status = peer_clock_read(body + sizeof(struct peer_pairs), clock_size, &clock);
    uint64_t incarnation = self->pairs.peers[from].incarnation;
    if (status == SLUICE_OK)
        status = pairs_receive(&self->pairs, from, &message, host__now(self), host_time(self), &self->pairs_effects);
    if (status != SLUICE_OK) {
        LOG_WARN("shard", "node %u sent a heartbeat that was dropped: %s", from, sluice_status_text(status));
        return;
    }
    clock__hear(self, from, &message, clock_size > 0 ? &clock : NULL);
    peers__carry_out(self);
    host__beats_sent(self);
    if (self->pairs.peers[from].incarnation != incarnation)
        group__tick_all(self);
}

static void receive_for_group(struct host *self, uint16_t from, const struct peer_header *header, const uint8_t *body,
                              size_t size, struct buf *payload)
{
    struct replica *replica = host__replica(self, header->group);
    struct peer_snapshot_ack ack;
    if (replica == NULL)
        return;
    if (header->kind == PEER_REPAIR_ASK || header->kind == PEER_REPAIR)
        repair__message(replica, from, header->kind, body, size, payload);
    else if (header->kind == PEER_BODY)
        bodies__message(replica, from, body, size, payload);
    else if (header->kind == PEER_SCRUB)
        scrub__message(replica, from, body, size);
    else if (header->kind == PEER_SNAPSHOT)
        install__message(replica, from, body, size);
    else if (peer_snapshot_ack_read(body, size, &ack) == SLUICE_OK)
        snapshot__acknowledged(replica, from, &ack);
    else
        LOG_WARN("shard", "group=%u node %u sent a malformed snapshot message", header->group, from);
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

static void receive(struct host *self, uint16_t from, const void *data, size_t size, struct buf *payload, bool direct)
{
    const uint8_t *bytes = (const uint8_t *)data + sizeof(struct peer_header);
    struct peer_header header;
    if (size < sizeof(header) || from == 0 || from >= PAIRS_NODES_MAX || !self->peer_added[from]) {
        LOG_WARN("shard", "a peer message of %zu bytes from node %u was dropped", size, from);
        if (direct)
            damaged(self, from);
        return;
    }
    memcpy(&header, data, sizeof(header));
    if (header.magic != PEER_MAGIC || header.version < PEER_VERSION_MIN || header.version > PEER_VERSION) {
        /* Damage on the way looks the same, so nothing but a beat changes what is known of the peer. */
        LOG_WARN_ONCE("shard",
                      "node %u sent a message of peer protocol version %u, but this node supports %u to %u; if this "
                      "continues, upgrade the older node, one release at a time",
                      from, header.version, PEER_VERSION_MIN, PEER_VERSION);
        if (direct)
            damaged(self, from);
        return;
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
        return;
    }
    hlc_merge(&self->clock, header.time);
    if (direct && header.kind != PEER_PAXOS)
        LOG_WARN("shard", "node %u sent a message of kind %u, which the direct path does not allow", from, header.kind);
    else if (header.kind == PEER_PAXOS)
        receive_paxos(self, from, &header, bytes, size, payload, direct);
    else if (header.kind == PEER_RELAY)
        relay__message(self, from, header.group, bytes, size, payload);
    else if (header.kind == PEER_PAIRS)
        receive_pairs(self, from, &header, bytes, size);
    else if ((header.kind >= PEER_SNAPSHOT && header.kind <= PEER_REPAIR) || header.kind == PEER_BODY ||
             header.kind == PEER_SCRUB)
        receive_for_group(self, from, &header, bytes, size, payload);
    else if (header.kind == PEER_MEMORY)
        budget__heard(self, from, bytes, size);
    else if (header.kind == PEER_DISK)
        disk__heard(self, from, bytes, size);
    else if (header.kind == PEER_BACKLOG)
        backlog__heard(self, from, bytes, size);
    else if (header.kind == PEER_QUOTA)
        quota__heard(self, from, bytes, size);
    else if (header.kind == PEER_MAP_CHANGE)
        host_map_change(self, (const char *)bytes, size);
    else
        LOG_WARN_ONCE("shard", "node %u sent a message of an unknown kind %u", from, header.kind);
}

void host_peer_message(struct host *self, uint16_t from, const void *data, size_t size)
{
    receive(self, from, data, size, NULL, false);
}

void host_peer_payload(struct host *self, uint16_t from, const void *data, size_t size, struct buf *payload)
{
    receive(self, from, data, size, payload, false);
}

void peers__direct_message(struct host *self, uint16_t from, const void *data, size_t size)
{
    receive(self, from, data, size, NULL, true);
}

void host_map_change(struct host *self, const char *json, size_t size)
{
    struct replica *replica = host__replica(self, MAP_GROUP);
    if (replica == NULL || size == 0 || size > WIRE_BODY_BYTES_MAX)
        return;
    if (replica->paxos.role == PAXOS_LEADER) {
        if (replica__takes_writes(replica))
            (void)replica__queue_own(replica, json, size, ENTRY_MAP);
        return;
    }
    uint16_t leader = replica->paxos.leader;
    if (leader == 0 || leader == self->options.pairs.node)
        return;
    struct peer_header header = {.kind = PEER_MAP_CHANGE};
    struct slice parts[2] = {[1] = {json, size}};
    peers__send(self, leader, &header, parts, 2);
}
