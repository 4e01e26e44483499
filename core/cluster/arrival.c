/* What a node tells the map: that it is there, and which shards have arrived where they are wanted. And whom it lets
 * lead.
 */
#include <jansson.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/cluster/participant__.h"
#include "core/shard/sync_times.h"
#include "protocol/map/barrier.h"
#include "protocol/map/generation.h"

#define REGISTER_EVERY_NS (200 * NS_PER_MS)
#define BOOTSTRAP_LOOK_NS (20 * NS_PER_MS)
#define FOUNDERS_WAIT_NS  (2 * NS_PER_S)
#define SETTLE_EVERY_NS   (50 * NS_PER_MS)
#define SETTLE_REPORT_MAX 256 /* shards in one report */
/* Each report makes a map that every node must read, so a node waits between two reports: this long for every 8 nodes.
 */
#define REPORT_PAUSE_NS    (25 * NS_PER_MS)
#define REPORT_PAUSE_NODES 8
/* The lead goes to whom the map prefers once that node has been there for a while; after each failed offer the pause
 * doubles, up to LEAD_AGAIN_NS. */
#define LEAD_EVERY_NS   NS_PER_S
#define LEAD_AFTER_NS   (3 * NS_PER_S)
#define LEAD_AGAIN_NS   (30 * NS_PER_S)
#define LEAD_OFFERS_MAX 8 /* to one node at a time */
/* A leader gives way to replicas with faster disks once its own has been this slow at several looks in a row. */
#define SLOW_SYNC_NS (500 * NS_PER_MS)
#define SLOW_LOOKS   3

/* The change carries a timestamp, and only the leader's is certain to precede the commit. The leader waits a little for
 * initial members that are still starting, so that a cluster whose nodes start together serves with all of them. */
static bool may_bootstrap(struct participant *self, uint64_t now)
{
    if (host_leads(self->host) == 0)
        return false;
    if (self->bootstrap_at_ns == 0)
        self->bootstrap_at_ns = now + FOUNDERS_WAIT_NS;
    uint64_t missing = self->options.founders & ~(UINT64_C(1) << self->options.node);
    for (uint16_t node = 1; node < PARTICIPANT_NODES; node++)
        missing &= ~((uint64_t)(self->peers[node].up && self->peers[node].greeted) << node);
    return missing == 0 || now >= self->bootstrap_at_ns;
}

static void bootstrap(struct participant *self)
{
    char *change = self->env.bootstrap(self->env.arg);
    if (change != NULL)
        participant_change(self, change, strlen(change));
    free(change);
}

static void recover(struct participant *self)
{
    char text[128];
    int size =
        snprintf(text, sizeof(text), "{\"change\":\"cluster_recover\",\"generation\":%u,\"survivors\":\"%llu\"}",
                 (unsigned)generation_of(self->options.incarnation), (unsigned long long)self->options.survivors);
    participant_change(self, text, (size_t)size);
}

static void refuse_role(struct participant *self, const struct map_node *node)
{
    char words[200];
    (void)snprintf(words, sizeof(words),
                   "node %u has the role %s: start it with --role %s. To change the role, remove the node and join "
                   "it again with an empty data directory",
                   node->id, map_role_name(node->compute), map_role_name(node->compute));
    participant__fail(self, SLUICE_CONFLICT, words);
}

/* Tells the map which process speaks for this node by now, until the map says so itself. */
void arrival__register(struct participant *self, uint64_t now)
{
    self->register_at_ns = now + REGISTER_EVERY_NS;
    const struct map *map = participant_map(self);
    if (map == NULL) {
        if (self->options.joined != 0 || self->options.founders == 0)
            return;
        if (may_bootstrap(self, now))
            bootstrap(self);
        else
            self->register_at_ns = now + BOOTSTRAP_LOOK_NS;
        return;
    }
    if (self->options.survivors != 0 && map->recovery.generation < generation_of(self->options.incarnation)) {
        recover(self);
        return;
    }
    const struct map_node *node = map_node_find(map, self->options.node);
    const bool returns = node != NULL && node->absence == MAP_NODE_DEAD;
    if (node == NULL || (node->state == MAP_NODE_GONE && !returns)) {
        self->register_at_ns = now + NS_PER_S; /* not a member yet, or not any more: only a new map can change that */
        return;
    }
    if (node->state != MAP_NODE_JOINING && node->compute != self->options.compute) {
        refuse_role(self, node);
        return;
    }
    const char *labels = self->options.labels == NULL ? "" : self->options.labels;
    if (!returns && node->state != MAP_NODE_JOINING && node->incarnation == self->options.incarnation &&
        node->level_max == MAP_LEVEL && (barrier_awaits_upgrade(map) || strcmp(node->labels, labels) == 0)) {
        self->register_at_ns = UINT64_MAX; /* until another map says otherwise */
        return;
    }
    char incarnation[24];
    const char *address;
    snprintf(incarnation, sizeof(incarnation), "%llu", (unsigned long long)self->options.incarnation);
    json_t *addresses = json_array();
    for (unsigned i = 0; (address = self->env.address(self->env.arg, i)) != NULL; i++)
        json_array_append_new(addresses, json_string(address));
    json_t *change =
        json_pack("{s:s, s:i, s:s, s:o, s:[i, i], s:s, s:s}", "change", "node_register", "node",
                  (int)self->options.node, "incarnation", incarnation, "addresses", addresses, "levels", MAP_LEVEL_MIN,
                  MAP_LEVEL, "role", map_role_name(self->options.compute), "labels", labels);
    char *text = change == NULL ? NULL : json_dumps(change, JSON_COMPACT);
    if (text != NULL)
        participant_change(self, text, strlen(text));
    free(text);
    json_decref(change);
}

void participant_caught_up(struct participant *self, uint32_t group)
{
    char text[160];
    int size =
        snprintf(text, sizeof(text),
                 "{\"change\":\"shard_admit\",\"shard\":%u,\"node\":%u,\"incarnation\":\"%llu\",\"since\":\"%llu\"}",
                 group, self->options.node, (unsigned long long)self->options.incarnation,
                 (unsigned long long)host_group_since(self->host, group));
    participant_change(self, text, (size_t)size);
}

void participant_members_changed(struct participant *self, uint32_t group, uint64_t epoch, uint64_t members)
{
    LOG_DEBUG("cluster", "group=%u epoch=%llu its members are %llx now", group, (unsigned long long)epoch,
              (unsigned long long)members);
    self->settle_at_ns = 0;
    if (group == MAP_GROUP)
        exchange__tell(self);
}

struct settling {
    struct participant *participant;
    const struct map *map;
    json_t *shards;
};

static void look_whether_settled(void *arg, const struct host_group_status *status)
{
    struct settling *settling = arg;
    const struct map *map = settling->map;
    const struct map_shard *shard = status->group == MAP_GROUP ? &map->group : map_shard_find(map, status->group);
    if (shard == NULL || shard->moving == 0 || shard->epoch != status->epoch || strcmp(status->role, "leader") != 0)
        return;
    /* Until the replica has followed the map that asks for the move, its status is of an earlier one. */
    if (shard->moving > settling->participant->map_epoch_seen)
        return;
    if (status->members != map_wanted(shard) || !status->settled ||
        json_array_size(settling->shards) >= SETTLE_REPORT_MAX)
        return;
    char moving[24], members[24];
    snprintf(moving, sizeof(moving), "%llu", (unsigned long long)shard->moving);
    snprintf(members, sizeof(members), "%llu", (unsigned long long)status->members);
    json_array_append_new(settling->shards, json_pack("{s:I, s:I, s:s, s:s}", "shard", (json_int_t)shard->id, "epoch",
                                                      (json_int_t)shard->epoch, "moving", moving, "members", members));
}

bool arrival__anything_moves(const struct map *map)
{
    bool moves = map->group.moving != 0;
    for (size_t i = 0; !moves && i < map->shard_count; i++)
        moves = map->shards[i].moving != 0;
    return moves;
}

void arrival__settle(struct participant *self, const struct map *map, uint64_t now)
{
    if (now < self->report_at_ns) {
        self->settle_at_ns = self->report_at_ns;
        return;
    }
    struct settling settling = {.participant = self, .map = map, .shards = json_array()};
    self->settle_at_ns = UINT64_MAX;
    if (!arrival__anything_moves(map)) {
        json_decref(settling.shards);
        return;
    }
    host_each_group(self->host, look_whether_settled, &settling);
    bool told = json_array_size(settling.shards) > 0;
    if (told)
        self->report_at_ns = now + map->node_count / REPORT_PAUSE_NODES * REPORT_PAUSE_NS;
    /* A report that is lost is made again; one that arrives brings a new map, which looks anew. */
    self->settle_at_ns = now + (told ? 4 * SETTLE_EVERY_NS : SETTLE_EVERY_NS);
    json_t *document = told ? json_pack("{s:s, s:O}", "change", "shards_settled", "shards", settling.shards) : NULL;
    char *text = document == NULL ? NULL : json_dumps(document, JSON_COMPACT);
    if (text != NULL)
        participant_change(self, text, strlen(text));
    free(text);
    json_decref(document);
    json_decref(settling.shards);
}

struct leading {
    struct participant *participant;
    const struct map *map;
    enum participant_disk disk;
    bool slow; /* this node leads a shard that would be faster without it */
    uint64_t now;
};

static bool has_room(const struct leading *leading, uint16_t node)
{
    return node < PARTICIPANT_NODES && leading->participant->peers[node].full_until_ns <= leading->now;
}

/* The node, unless some clients cannot reach it and there is another. */
static uint16_t prefer_reached(const struct leading *leading, uint16_t node, uint16_t other)
{
    return other != 0 && host_unreached(leading->participant->host, node) ? other : node;
}

/* Who is to lead instead of this node, whose disk is full or damaged; 0: nobody. Writes go on only where a quorum has
 * room for them: else they would fill what is left. */
static uint16_t who_has_room(const struct leading *leading, const struct map_shard *shard, uint64_t members)
{
    uint16_t found = 0;
    uint32_t count = 0;
    for (size_t i = shard->replica_count; i-- > 0;) {
        uint16_t node = shard->replicas[i].node;
        if (node == leading->participant->options.node || !has_room(leading, node) ||
            !leading->participant->peers[node].up || (members >> node & 1) == 0)
            continue;
        found = prefer_reached(leading, node, found);
        count++;
    }
    bool enough = count >= quorum_size((uint32_t)__builtin_popcountll(members));
    return enough || leading->disk == PARTICIPANT_DAMAGED ? found : 0;
}

/* A leader can be only a window ahead of its own disk, so a slow one holds back a quorum of faster ones. */
static bool leave_to_faster(struct leading *leading, const struct host_group_status *status,
                            const struct map_shard *shard)
{
    struct participant *self = leading->participant;
    const uint64_t sync_ns = sync_times_of(self->host, self->options.node);
    uint16_t found = 0;
    uint32_t count = 0;
    for (size_t i = shard->replica_count; sync_ns >= SLOW_SYNC_NS && i-- > 0;) {
        const uint16_t node = shard->replicas[i].node;
        if ((status->members >> node & 1) != 0 && has_room(leading, node) && host_peer_alive(self->host, node) &&
            sync_times_lags(self->host, self->options.node, node)) {
            found = prefer_reached(leading, node, found);
            count++;
        }
    }
    if (count < quorum_size((uint32_t)__builtin_popcountll(status->members)))
        return false;
    leading->slow = true;
    sync_times_refresh(self->host);
    if (self->slow_looks + 1 >= SLOW_LOOKS) {
        LOG_INFO("cluster",
                 "group=%u transferring leadership to node %u, because a write to the local disk takes %llu ms",
                 status->group, found, (unsigned long long)(sync_ns / NS_PER_MS));
        host_group_transfer(self->host, status->group, found);
    }
    return true;
}

/* A transfer holds writes up for three commits, which on slow disks outlast their timeouts. */
static bool worth_rebalancing(const struct participant *self, uint16_t to)
{
    return sync_times_of(self->host, to) < SLOW_SYNC_NS &&
           sync_times_of(self->host, self->options.node) < SLOW_SYNC_NS &&
           !sync_times_lags(self->host, to, self->options.node);
}

/* The map prefers another leader, who is a member, has room and has been there for a while. */
static void offer_lead(void *arg, const struct host_group_status *status)
{
    struct leading *leading = arg;
    struct participant *self = leading->participant;
    const struct map *map = leading->map;
    const struct map_shard *shard = status->group == MAP_GROUP ? &map->group : map_shard_find(map, status->group);
    if (shard == NULL || shard->moving != 0 || shard->epoch != status->epoch || strcmp(status->role, "leader") != 0)
        return;
    bool sound = leading->disk == PARTICIPANT_SOUND;
    if (sound && leave_to_faster(leading, status, shard))
        return;
    uint16_t preferred = sound ? shard->replicas[0].node : who_has_room(leading, shard, status->members);
    if (preferred == 0 || preferred == self->options.node || !has_room(leading, preferred))
        return;
    struct participant__peer *peer = &self->peers[preferred];
    if (leading->disk == PARTICIPANT_DAMAGED) {
        LOG_INFO("cluster", "group=%u transferring leadership to node %u, because the local database is corrupt",
                 status->group, preferred);
        host_group_transfer(self->host, status->group, preferred);
        return;
    }
    if (!peer->up || (status->members >> preferred & 1) == 0 || leading->now < peer->up_at_ns + LEAD_AFTER_NS ||
        host_unreached(self->host, preferred) || leading->now < peer->lead_at_ns)
        return;
    if (!host_peer_alive(self->host, preferred)) /* the shard would have no leader until an election */
        return;
    peer->lead_held++;
    if (peer->lead_offers >= LEAD_OFFERS_MAX)
        return;
    peer->lead_offers++;
    sync_times_refresh(self->host);
    if (sound && !worth_rebalancing(self, preferred))
        return; /* counts as a failed offer, so that the measurements become rare */
    LOG_DEBUG("cluster", "group=%u node %u may lead it again", status->group, preferred);
    host_group_transfer(self->host, status->group, preferred);
}

void arrival__offer_leads(struct participant *self, const struct map *map, uint64_t now)
{
    struct leading leading = {.participant = self, .map = map, .disk = self->disk, .now = now};
    self->lead_at_ns = now + LEAD_EVERY_NS;
    if (self->disk != PARTICIPANT_SOUND || host_steady(self->host)->state == STEADY_SKEWED)
        exchange__tell_full(self);
    host_each_group(self->host, offer_lead, &leading);
    self->slow_looks = leading.slow ? self->slow_looks + 1 : 0;
    for (uint16_t node = 1; node < PARTICIPANT_NODES; node++) {
        struct participant__peer *peer = &self->peers[node];
        /* It has taken none of those that were offered a moment ago. */
        if (peer->lead_offered && peer->lead_held >= peer->lead_held_before) {
            uint64_t pause = 2 * (peer->lead_pause_ns == 0 ? LEAD_EVERY_NS : peer->lead_pause_ns);
            peer->lead_pause_ns = pause < LEAD_AGAIN_NS ? pause : LEAD_AGAIN_NS;
            peer->lead_at_ns = now + peer->lead_pause_ns;
        } else if (peer->lead_offered && now >= peer->lead_at_ns) {
            peer->lead_pause_ns = 0;
        }
        peer->lead_offered = peer->lead_offers > 0;
        peer->lead_held_before = peer->lead_held;
        peer->lead_held = peer->lead_offers = 0;
    }
}
