/* Exchanges heartbeats, and hands each message of a peer to the layer that serves it. */
#include "core/base/log/repeat.h"
#include "core/shard/bodies/bodies.h"
#include "core/shard/common/common__.h"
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

void host_peer_up(struct host *self, uint16_t node, bool elsewhere)
{
    self->pairs.peers[node].relays = !self->options.relays_off && elsewhere;
    self->pairs.peers[node].next_beat_ns = 0; /* the clocks are compared before the first election */
    self->next_tick_ns = 0;
}

void host_peer_down(struct host *self, uint16_t node, uint64_t incarnation, bool proof)
{
    pairs_peer_down(&self->pairs, node, incarnation, proof);
    group__tick_all(self);
}

/* A beat says what its sender understands. */
static void agree_on_version(struct host *self, uint16_t from, const uint8_t *body, size_t size)
{
    uint8_t min, max;
    peer_pairs_versions(body, size, &min, &max);
    uint8_t agreed = peer_version_agreed(min, max);
    if (agreed == 0 && self->peer_version[from] != PEER_SPEECHLESS)
        LOG_ERROR("shard",
                  "node %u supports peer protocol versions %u to %u, and this node %u to %u; upgrade the older node",
                  from, min, max, PEER_VERSION_MIN, PEER_VERSION);
    self->peer_version[from] = agreed == 0 ? PEER_SPEECHLESS : agreed;
}

static void receive_pairs(struct host *self, uint16_t from, const struct peer_header *header, const uint8_t *body,
                          size_t size)
{
    struct pairs_message message;
    agree_on_version(self, from, body, size);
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
    if (clock_size > 0) /* 0.7.0 sends its clock only once it has heard this node */
        clock__hear(self, from, &message, &clock);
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

/* To its receiver, if this node has it from the leader itself. */
static void pass_on(struct host *self, uint16_t from, uint32_t group, const struct peer_relay *relay,
                    const uint8_t *message, struct buf *value)
{
    if (from != relay->from || !self->peer_added[relay->node]) {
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

static void receive_relay(struct host *self, uint16_t from, uint32_t group, const uint8_t *data, size_t size,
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

static void dispatch(struct host *self, uint16_t from, const struct peer_header *header, const uint8_t *bytes,
                     size_t size, struct buf *payload)
{
    if (header->kind == PEER_RELAY)
        receive_relay(self, from, header->group, bytes, size, payload);
    else if (header->kind == PEER_PAIRS)
        receive_pairs(self, from, header, bytes, size);
    else if ((header->kind >= PEER_SNAPSHOT && header->kind <= PEER_REPAIR) || header->kind == PEER_BODY ||
             header->kind == PEER_SCRUB)
        receive_for_group(self, from, header, bytes, size, payload);
    else if (header->kind == PEER_MEMORY)
        budget__heard(self, from, bytes, size);
    else if (header->kind == PEER_DISK)
        disk__heard(self, from, bytes, size);
    else if (header->kind == PEER_BACKLOG)
        backlog__heard(self, from, bytes, size);
    else if (header->kind == PEER_QUOTA)
        quota__heard(self, from, bytes, size);
    else if (header->kind == PEER_MAP_CHANGE)
        host_map_change(self, (const char *)bytes, size);
    else
        LOG_WARN_ONCE("shard", "node %u sent a message of an unknown kind %u", from, header->kind);
}

void host_peer_message(struct host *self, uint16_t from, const void *data, size_t size)
{
    host_peer_payload(self, from, data, size, NULL);
}

void host_peer_payload(struct host *self, uint16_t from, const void *data, size_t size, struct buf *payload)
{
    struct peers__message message;
    if (peers__receive(self, from, data, size, payload, &message))
        dispatch(self, from, &message.header, message.body, message.size, message.payload);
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
