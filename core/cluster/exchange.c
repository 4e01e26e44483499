/* What nodes tell each other: who they are, and the map, for nodes that are not fed by its log. */
#include <stdlib.h>
#include <string.h>

#include "core/base/log/repeat.h"
#include "core/cluster/participant__.h"
#include "core/shard/replication/peer.h"
#include "protocol/map/barrier.h"

/* Kinds of peer messages that are between nodes, above those of the shards. */
enum exchange_kind {
    EXCHANGE_GREETING = PEER_KIND_NODE,
    EXCHANGE_MAP,
    EXCHANGE_FULL, /* the sender's disk is, or it is damaged: it is to lead nothing. Without a body; repeated while that
                      is so */
};

#define FULL_LASTS_NS (5 * NS_PER_S)
#define RELAYS_MAX    4u

/* Sent when a link comes up, and again when what it says has changed. Frozen layout, little-endian. */
struct exchange_greeting {
    uint64_t map_epoch; /* 0: none */
    uint32_t level_min, level_max;
    uint32_t holds_map; /* is fed by the map group's log */
    uint32_t level;     /* at which the cluster works as far as is known there; 0: not said */
};
_Static_assert(sizeof(struct exchange_greeting) == 24, "frozen layout");

/* The header's `group` carries the epoch of the map in the message, or 0. Earlier releases send 0 and ignore it. */
static void send_message(struct participant *self, uint16_t node, uint8_t kind, uint32_t epoch, const void *head,
                         size_t size)
{
    struct peer_header header = {
        .magic = PEER_MAGIC, .version = PEER_VERSION_MIN, .kind = kind, .group = epoch, .time = host_time(self->host)};
    peer_header_seal(&header, head, size);
    const struct slice parts[2] = {{&header, sizeof(header)}, {head, size}};
    self->env.send(self->env.arg, node, parts, 2);
}

void participant_send(struct participant *self, uint16_t node, uint8_t kind, const void *head, size_t size)
{
    send_message(self, node, kind, 0, head, size);
}

static void greet(struct participant *self, uint16_t node)
{
    const struct map *map = participant_map(self);
    /* Who doubts that it is fed any more asks for the map, whichever it has. */
    bool doubted = map != NULL && residence__doubted(self, map);
    const struct exchange_greeting greeting = {
        .map_epoch = map == NULL || doubted ? 0 : map->epoch,
        .level_min = MAP_LEVEL_MIN,
        .level_max = MAP_LEVEL,
        .holds_map = host_group_has(self->host, MAP_GROUP, NULL) && !doubted,
        .level = map == NULL ? 0 : map->level,
    };
    if (self->peers[node].up)
        participant_send(self, node, EXCHANGE_GREETING, &greeting, sizeof(greeting));
}

void exchange__greet_all(struct participant *self)
{
    for (uint16_t node = 1; node < PARTICIPANT_NODES; node++)
        greet(self, node);
}

void exchange__tell_full(struct participant *self)
{
    for (uint16_t node = 1; node < PARTICIPANT_NODES; node++)
        if (self->peers[node].up)
            participant_send(self, node, EXCHANGE_FULL, "", 0);
}

void participant_link_up(struct participant *self, uint16_t node)
{
    ASSERT(node < PARTICIPANT_NODES);
    struct participant__peer *peer = &self->peers[node];
    peer->up = true;
    peer->standing = PARTICIPANT_UNASKED;
    peer->greeted = false;
    peer->lead_at_ns = peer->lead_pause_ns = 0;
    peer->up_at_ns = self->env.monotonic_ns(self->env.arg);
    greet(self, node);
}

void participant_link_up_checked(struct participant *self, uint16_t node)
{
    ASSERT(node < PARTICIPANT_NODES);
    directory__report(self, node);
    participant_link_up(self, node);
    self->peers[node].standing = PARTICIPANT_UNCHECKED;
}

void participant_link_down(struct participant *self, uint16_t node)
{
    ASSERT(node < PARTICIPANT_NODES);
    self->peers[node].up = false;
    self->peers[node].standing = PARTICIPANT_UNASKED;
}

bool participant_refuses(const struct participant *self, uint16_t node)
{
    const struct map *map = participant_map(self);
    const struct participant__peer *peer = &self->peers[node];
    return peer->standing >= PARTICIPANT_UNCHECKED || (peer->greeted && map != NULL && peer->level_max < map->level);
}

bool participant_withholds(const struct participant *self, uint16_t node)
{
    const struct participant__peer *peer = &self->peers[node];
    /* Beyond the barrier, an older peer stops at this node's greeting, which precedes everything else. */
    return peer->greeted ? peer->level_max < BARRIER_LEVEL : barrier_awaits_upgrade(participant_map(self));
}

static void tell(struct participant *self, uint16_t node)
{
    const struct map *map = participant_map(self);
    struct participant__peer *peer = &self->peers[node];
    if (map == NULL || !peer->up || !peer->greeted)
        return;
    const char *text = participant_map_text(self);
    peer->map_epoch = map->epoch;
    send_message(self, node, EXCHANGE_MAP, map->epoch <= UINT32_MAX ? (uint32_t)map->epoch : 0, text, strlen(text));
}

/* Does the map group's log feed this node, as far as it is known here? Not each one does that keeps a replica: it may
 * have been removed, or removed and placed anew, and learns only from the map that what it keeps is of before. */
static bool is_fed(const struct participant *self, const struct map *map, uint16_t node)
{
    uint64_t members = host_group_members(self->host, MAP_GROUP);
    return self->peers[node].holds_map && map_replica_find(&map->group, node) != NULL &&
           (members == 0 || (members >> node & 1) != 0);
}

/* A replica of the map group sends a new map to all nodes. Any other node relays it only to the next few that it
 * reaches, which covers broken links without sending every map between every two nodes. */
static uint64_t audience(const struct participant *self)
{
    uint64_t nodes = 0;
    if (host_group_has(self->host, MAP_GROUP, NULL))
        return UINT64_MAX;
    for (unsigned i = 1; i < PARTICIPANT_NODES && paxos_mask_count(nodes) < RELAYS_MAX; i++) {
        unsigned node = (self->options.node + i) % PARTICIPANT_NODES;
        nodes |= (uint64_t)(self->peers[node].up && self->peers[node].greeted) << node;
    }
    return nodes;
}

void exchange__tell(struct participant *self)
{
    const uint64_t nodes = audience(self);
    const struct map *map = participant_map(self);
    for (uint16_t node = 1; map != NULL && node < PARTICIPANT_NODES; node++)
        if ((nodes >> node & 1) != 0 && self->peers[node].map_epoch < map->epoch && !is_fed(self, map, node))
            tell(self, node);
}

static void on_greeting(struct participant *self, uint16_t from, const void *data, size_t size)
{
    struct exchange_greeting greeting;
    struct participant__peer *peer = &self->peers[from];
    const struct map *map = participant_map(self);
    char words[240];
    if (size != sizeof(greeting)) {
        LOG_WARN("cluster", "node %u sent a greeting of %zu bytes; %zu were expected", from, size, sizeof(greeting));
        return;
    }
    memcpy(&greeting, data, sizeof(greeting));
    if (greeting.level_max < BARRIER_LEVEL) {
        LOG_WARN_ONCE("cluster", "node %u " PARTICIPANT_TOO_OLD, from);
        peer->greeted = true;
        peer->level_max = greeting.level_max;
        peer->holds_map = false;
        peer->standing = PARTICIPANT_REFUSED;
        return;
    }
    uint32_t level = map == NULL ? MAP_LEVEL_MIN : map->level;
    if (greeting.level_max < level || greeting.level_min > MAP_LEVEL)
        LOG_WARN_ONCE("cluster",
                      "node %u supports levels %u to %u, but the cluster works at level %u; ignoring the node until "
                      "you upgrade it",
                      from, greeting.level_min, greeting.level_max, level);
    if (greeting.level != 0 && !self->failed && !participant_understands(greeting.level, words, sizeof(words))) {
        LOG_ERROR("cluster", "node %u says that %s", from, words);
        participant__fail(self, SLUICE_VERSION, words);
    }
    peer->greeted = true;
    self->monitor.nodes[from].told = false;
    peer->level_max = greeting.level_max;
    peer->holds_map = greeting.holds_map != 0;
    peer->map_epoch = greeting.map_epoch;
    /* Even if it believes that the log feeds it: it may hold an earlier placement's replica, which nobody feeds. */
    if (map != NULL && greeting.map_epoch < map->epoch)
        tell(self, from);
}

static void on_map(struct participant *self, uint16_t from, uint64_t epoch, const void *data, size_t size)
{
    if (epoch != 0 && self->told_map != NULL && self->told_map->epoch >= epoch)
        return; /* several nodes send each map, and parsing a large one takes milliseconds */
    char error[256];
    struct map *map = NULL;
    enum sluice_status status = map_parse(data, size, &map, error);
    if (status != SLUICE_OK) {
        LOG_WARN("cluster", "node %u sent a cluster map that cannot be read: %s", from, error);
        return;
    }
    const struct map *known = participant_map(self);
    char *text = strndup(data, size);
    /* The same as the log's is heard too: it is somebody else's word for it. */
    if (text == NULL || map->epoch < self->options.joined || (known != NULL && known->epoch > map->epoch) ||
        (self->told_map != NULL && self->told_map->epoch >= map->epoch) ||
        memcmp(map->cluster, self->options.cluster, sizeof(map->cluster)) != 0) {
        free(text);
        map_destroy(map);
        return;
    }
    map_destroy(self->told_map);
    free(self->told_text);
    self->told_map = map;
    self->told_text = text;
    if (self->map_epoch_seen == map->epoch)
        self->map_epoch_seen--; /* to be followed once more */
    if (self->peers[from].map_epoch < map->epoch)
        self->peers[from].map_epoch = map->epoch;
}

bool participant_message(struct participant *self, uint16_t from, const void *data, size_t size)
{
    struct peer_header header;
    if (size < sizeof(header) || from >= PARTICIPANT_NODES)
        return false;
    memcpy(&header, data, sizeof(header));
    const uint8_t *body = (const uint8_t *)data + sizeof(header);
    size -= sizeof(header);
    if (header.magic != PEER_MAGIC || header.version < PEER_HEADER_VERSION_MIN || header.version > PEER_VERSION ||
        header.kind < PEER_KIND_NODE)
        return false;
    if (peer_header_check(&header, body, size) != SLUICE_OK || header.head_size != size) {
        LOG_WARN("cluster", "node %u sent a corrupt message; it was dropped", from);
        return true;
    }
    if (header.kind == EXCHANGE_DIRECTORY)
        directory__message(self, from, body, size);
    else if (self->peers[from].standing >= PARTICIPANT_UNCHECKED)
        return true;
    else if (header.kind == EXCHANGE_GREETING)
        on_greeting(self, from, body, size);
    else if (header.kind == EXCHANGE_MAP)
        on_map(self, from, header.group, body, size);
    else if (header.kind == EXCHANGE_HEALTH)
        monitor__message(self, from, body, size);
    else if (header.kind == EXCHANGE_USAGE)
        usage__message(self, from, body, size);
    else if (header.kind == EXCHANGE_FULL)
        self->peers[from].full_until_ns = self->env.monotonic_ns(self->env.arg) + FULL_LASTS_NS;
    /* Another kind is of a later release, whose nodes use it among themselves. */
    return true;
}

void participant_change(struct participant *self, const char *json, size_t size)
{
    if (host_group_has(self->host, MAP_GROUP, NULL)) {
        host_map_change(self->host, json, size);
        return;
    }
    /* Somebody who holds the map passes it on to its leader. */
    for (uint16_t i = 1; i <= PARTICIPANT_NODES; i++) {
        uint16_t node = (uint16_t)((self->change_turn + i) % PARTICIPANT_NODES);
        const struct participant__peer *peer = &self->peers[node];
        if (!peer->up || !peer->greeted || !peer->holds_map)
            continue;
        self->change_turn = node;
        participant_send(self, node, PEER_MAP_CHANGE, json, size);
        return;
    }
}
