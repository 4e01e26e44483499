/* Finds dead nodes (docs/design/membership.md, "Dead nodes"). On each tick, a storage node:
 *
 * 1. tells the others which nodes it hears and how much space it has;
 * 2. counts how long no node has heard each peer, but only while it hears a majority itself;
 * 3. marks nodes as dead, recovered or low on space, if it is the map's leader;
 * 4. requests the moves of the shards that it leads (replace.c).
 *
 * Invariant: a node marks no peer as dead that it hears, and none at all while it is in a minority. */
#include "core/cluster/healing/monitor.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/base/panic.h"
#include "core/cluster/healing/healing__.h"
#include "core/cluster/participant__.h"
#include "core/cluster/placement.h"
#include "protocol/map/barrier.h"

#define DEFAULT_AFTER_NS (900 * NS_PER_S)
#define TICK_NS_MAX      (2 * NS_PER_S) /* a longer gap means that this node was paused */
#define MINORITY_TICKS   3u             /* without a majority, until all measurements restart */
/* Hosts that vanish together are more likely cut off than broken, so they get more time. */
#define TOGETHER_NS    (10 * NS_PER_S)
#define TOGETHER_TIMES 6u
#define REPORT_SHARE   64u /* a change of the free space by this part is worth a report */
#define SPACE_EVERY_NS (5 * NS_PER_S)
#define SPACE_NOISE    (UINT64_C(64) << 20)

void monitor_set_space(struct participant *self, struct node_space space)
{
    self->monitor.space = space;
}

static const struct monitor__report *own_report(const struct participant *self)
{
    return &self->monitor.nodes[self->options.node].report;
}

uint64_t monitor_replace_after_ns(const struct participant *self)
{
    const struct map *map = participant_map(self);
    if (map == NULL || barrier_holds(map))
        return REPLACE_NEVER;
    uint64_t longest = self->options.replace_after_ns;
    for (size_t i = 0; i < map->node_count; i++) {
        const struct map_node *node = &map->nodes[i];
        if (node->id < TOPOLOGY_NODES_MAX && node->state == MAP_NODE_UP && node->absence != MAP_NODE_DEAD)
            longest = MAX(longest, self->monitor.nodes[node->id].report.replace_after_ns);
    }
    return longest != 0 ? longest : map->heals_by_default ? DEFAULT_AFTER_NS : REPLACE_NEVER;
}

/* The storage nodes that are expected to run. */
static uint64_t expected_nodes(const struct map *map)
{
    uint64_t nodes = 0;
    for (size_t i = 0; i < map->node_count; i++)
        if (!map->nodes[i].compute && map->nodes[i].state == MAP_NODE_UP && map->nodes[i].absence != MAP_NODE_DEAD)
            nodes |= healing__bit(map->nodes[i].id);
    return nodes;
}

/* ---- Reports ---- */

void monitor__message(struct participant *self, uint16_t from, const void *data, size_t size)
{
    if (size == sizeof(struct monitor__report))
        memcpy(&self->monitor.nodes[from].report, data, size);
    else
        LOG_WARN("cluster", "node %u sent a malformed health report", from);
}

static void report(struct participant *self)
{
    struct monitor__report *last = &self->monitor.nodes[self->options.node].report;
    struct monitor__report next = {.replace_after_ns = self->options.replace_after_ns, .space = self->monitor.space};
    for (uint16_t node = 1; node < TOPOLOGY_NODES_MAX; node++)
        if (node == self->options.node || host_peer_alive(self->host, node))
            next.hears |= healing__bit(node);
    if (self->disk != PARTICIPANT_SOUND)
        next.space.room_bytes = 0;
    if (self->disk == PARTICIPANT_DAMAGED)
        next.space.total_bytes = 0;
    const uint64_t less = MIN(next.space.room_bytes, last->space.room_bytes);
    const bool changed = next.hears != last->hears || next.space.total_bytes != last->space.total_bytes ||
                         MAX(next.space.room_bytes, last->space.room_bytes) - less > less / REPORT_SHARE;
    if (changed)
        *last = next;
    for (uint16_t node = 1; node < TOPOLOGY_NODES_MAX; node++) {
        const bool listens = self->peers[node].up && self->peers[node].greeted;
        if (listens && (changed || !self->monitor.nodes[node].told))
            participant_send(self, node, EXCHANGE_HEALTH, last, sizeof(*last));
        self->monitor.nodes[node].told = listens;
    }
}

void monitor__targets(const struct participant *self, struct targets *out)
{
    *out = (struct targets){0};
    for (uint64_t rest = own_report(self)->hears; rest != 0; rest &= rest - 1) {
        const uint16_t node = healing__first(rest);
        out->space[node] = self->monitor.nodes[node].report.space;
        if (out->space[node].total_bytes != 0)
            out->healthy |= healing__bit(node);
    }
}

/* ---- Absence ---- */

static void measure(struct participant *self, const struct map *map, uint64_t elapsed_ns)
{
    struct monitor *monitor = &self->monitor;
    const uint64_t expected = expected_nodes(map), direct = own_report(self)->hears;
    const bool majority = 2 * paxos_mask_count(direct & expected) > paxos_mask_count(expected);
    uint64_t heard = direct;
    for (uint64_t rest = direct & expected; rest != 0; rest &= rest - 1)
        heard |= monitor->nodes[healing__first(rest)].report.hears;
    monitor->minority_ticks = majority ? 0 : MIN(monitor->minority_ticks + 1, MINORITY_TICKS);
    if (!majority)
        elapsed_ns = 0;
    for (uint16_t id = 1; id < TOPOLOGY_NODES_MAX; id++) {
        struct monitor__node *node = &monitor->nodes[id];
        const bool counts = (expected & healing__bit(id)) != 0 && monitor->minority_ticks < MINORITY_TICKS;
        const bool present = counts && (heard & healing__bit(id)) != 0;
        const bool returned = present && map_node_find(map, id)->absence == MAP_NODE_RETURNED;
        /* The first tick of an absence counts for next to nothing: the node may have stopped just now. */
        node->absent_ns = !counts || present ? 0 : node->absent_ns == 0 ? 1 : node->absent_ns + elapsed_ns;
        node->returned_ns = returned ? node->returned_ns + elapsed_ns : 0;
        node->full_ns = present && node->report.space.room_bytes == 0 ? node->full_ns + elapsed_ns : 0;
    }
}

static uint64_t silent_nodes(const struct participant *self)
{
    uint64_t nodes = 0;
    for (uint16_t node = 1; node < TOPOLOGY_NODES_MAX; node++)
        if (self->monitor.nodes[node].absent_ns != 0)
            nodes |= healing__bit(node);
    return nodes;
}

/* The absence after which this silent node counts as dead. */
static uint64_t patience_ns(const struct participant *self, const struct topology *topology, uint16_t node)
{
    const uint64_t after_ns = monitor_replace_after_ns(self), own = self->monitor.nodes[node].absent_ns;
    const uint64_t elsewhere = silent_nodes(self) & ~healing__bit(node) & ~topology->host[node];
    for (uint64_t rest = elsewhere; rest != 0 && after_ns != REPLACE_NEVER; rest &= rest - 1) {
        const uint64_t other = self->monitor.nodes[healing__first(rest)].absent_ns;
        if (MAX(own, other) - MIN(own, other) <= TOGETHER_NS)
            return TOGETHER_TIMES * after_ns;
    }
    return after_ns;
}

/* ---- Free space ---- */

static int by_size(const void *left, const void *right)
{
    const uint64_t a = *(const uint64_t *)left, b = *(const uint64_t *)right;
    return (a > b) - (a < b);
}

/* A node is low on space if it has far less than most nodes, or is nearly full while another one is not. */
static uint64_t low_on_space(const struct participant *self, const struct map *map, uint64_t before)
{
    struct targets targets;
    uint64_t rooms[TOPOLOGY_NODES_MAX] = {0};
    size_t count = 0;
    monitor__targets(self, &targets);
    const uint64_t known = targets.healthy & expected_nodes(map);
    for (uint64_t rest = known; rest != 0; rest &= rest - 1)
        rooms[count++] = targets.space[healing__first(rest)].room_bytes;
    qsort(rooms, count, sizeof(rooms[0]), by_size);
    uint64_t low = before & ~known & expected_nodes(map);
    for (uint64_t rest = known; rest != 0; rest &= rest - 1) {
        const struct node_space space = targets.space[healing__first(rest)];
        const uint64_t normal = MAX(rooms[count / 2], MIN(rooms[count - 1], space.total_bytes / 4));
        const bool was_low = (before & rest & -rest) != 0;
        if (normal > SPACE_NOISE && space.room_bytes < normal / (was_low ? 2 : 4))
            low |= rest & -rest;
    }
    return low;
}

/* ---- The map's leader ---- */

void monitor__propose(struct participant *self, json_t *change)
{
    char *text = change == NULL ? NULL : json_dumps(change, JSON_COMPACT);
    if (text != NULL)
        participant_change(self, text, strlen(text));
    free(text);
    json_decref(change);
}

static void decide(struct participant *self, const struct map *map, uint64_t now)
{
    const uint64_t after_ns = monitor_replace_after_ns(self), silent = silent_nodes(self);
    const bool calm = silent == 0 && !arrival__anything_moves(map);
    uint64_t dead = 0, recovered = 0;
    struct topology topology;
    struct placement_shard group;
    topology_init(&topology, map, replicas__usable(map));
    for (uint64_t rest = expected_nodes(map); rest != 0; rest &= rest - 1) {
        const uint16_t id = healing__first(rest);
        const struct monitor__node *node = &self->monitor.nodes[id];
        if (node->absent_ns != 0 && node->absent_ns >= patience_ns(self, &topology, id))
            dead |= healing__bit(id);
        if (calm && node->returned_ns >= (after_ns == REPLACE_NEVER ? DEFAULT_AFTER_NS : after_ns))
            recovered |= healing__bit(id);
    }
    ASSERT(self->monitor.leads_map && self->monitor.minority_ticks == 0);
    ASSERT((dead & (own_report(self)->hears | recovered)) == 0);
    const uint64_t low = low_on_space(self, map, topology.low_space);
    const bool space_news = low != topology.low_space && now >= self->monitor.space_due_ns;
    if (dead == 0 && recovered == 0 && !space_news && !replicas__heal_group(map, silent, &group))
        return;
    self->monitor.space_due_ns = now + SPACE_EVERY_NS;
    monitor__propose(self, json_pack("{s:s, s:o, s:o, s:o, s:o, s:o}", "change", "nodes_observed", "epoch",
                                     healing__decimal(map->epoch), "dead", healing__decimal(dead), "recovered",
                                     healing__decimal(recovered), "low_space", healing__decimal(low), "silent",
                                     healing__decimal(silent)));
}

static void log_absences(struct participant *self, const struct map *map)
{
    for (size_t i = 0; i < map->node_count; i++) {
        const struct map_node *node = &map->nodes[i];
        if (node->id >= TOPOLOGY_NODES_MAX || self->monitor.nodes[node->id].logged == node->absence)
            continue;
        self->monitor.nodes[node->id].logged = node->absence;
        if (node->absence == MAP_NODE_DEAD)
            LOG_WARN("cluster", "node %u was absent for longer than --replace-after, and counts as dead", node->id);
        else if (node->absence == MAP_NODE_RETURNED)
            LOG_INFO("cluster", "node %u has returned; it gets its share of the replicas if it stays up", node->id);
    }
}

static void note_map_leader(void *arg, const struct host_group_status *status)
{
    *(bool *)arg |= status->group == MAP_GROUP && strcmp(status->role, "leader") == 0;
}

void monitor__tick(struct participant *self, const struct map *map, uint64_t now)
{
    const uint64_t elapsed_ns = MIN(now - self->monitor.ticked_ns, TICK_NS_MAX);
    self->monitor.ticked_ns = now;
    if (barrier_holds(map) || self->options.compute)
        return;
    self->monitor.leads_map = false;
    host_each_group(self->host, note_map_leader, &self->monitor.leads_map);
    log_absences(self, map);
    report(self);
    measure(self, map, elapsed_ns);
    if (self->monitor.minority_ticks != 0)
        return;
    if (self->monitor.leads_map)
        decide(self, map, now);
    replace__look(self, map, NULL);
}

static void sample_absences(const struct participant *self, const struct map *map, struct activities *out)
{
    struct activity_sample sample = {
        .kind = ACTIVITY_REPLACEMENT, .shard = ACTIVITY_NO_SHARD, .patience_ns = ACTIVITY_PATIENT};
    struct topology topology;
    if (self->monitor.minority_ticks == MINORITY_TICKS)
        activities_note(out, sample, "more than half of the storage nodes to be reachable");
    if (silent_nodes(self) == 0)
        return;
    topology_init(&topology, map, replicas__usable(map));
    for (uint64_t rest = silent_nodes(self); rest != 0; rest &= rest - 1) {
        const uint16_t node = healing__first(rest);
        const uint64_t limit_ns = patience_ns(self, &topology, node);
        const uint64_t left_ns = limit_ns - MIN(limit_ns, self->monitor.nodes[node].absent_ns);
        sample.part = node;
        activities_note(out, sample, "node %u to return, for another %llu s", node,
                        (unsigned long long)((left_ns + NS_PER_S - 1) / NS_PER_S));
    }
}

void monitor_sample_activities(struct participant *self, struct activities *out)
{
    if (monitor_replace_after_ns(self) == REPLACE_NEVER)
        return;
    if (self->monitor.leads_map)
        sample_absences(self, participant_map(self), out);
    replace__look(self, participant_map(self), out);
}
