/* A shard's leader requests the moves away from dead nodes. It knows the shard's size and which nodes it can reach,
 * and a shard without a quorum stays where its data is.
 *
 * 1. Count the running moves of the shards that this node leads.
 * 2. Find their replicas on dead nodes, and on targets that have stayed full.
 * 3. While fewer than MOVES_MAX run, measure each such shard and check that it has a target.
 * 4. Request those moves in one change of the map (moves.c). */
#include <string.h>

#include "core/base/panic.h"
#include "core/cluster/healing/healing__.h"
#include "core/cluster/participant__.h"

#define MOVES_MAX 4u /* at a time, of the shards that one node leads */

struct replacing {
    struct participant *participant;
    const struct map *map;
    struct activities *activities;
    struct target_loads loads;
    struct targets targets;
    uint64_t dead, full; /* masks of nodes */
    uint32_t running, queued;
    json_t *moves;
};

static const struct map_shard *led_shard(const struct replacing *self, const struct host_group_status *status)
{
    const struct map_shard *shard = map_shard_find(self->map, status->group);
    return shard != NULL && shard->epoch == status->epoch && strcmp(status->role, "leader") == 0 ? shard : NULL;
}

/* A move that cannot advance must not hold up the others. */
static void count_running(void *arg, const struct host_group_status *status)
{
    struct replacing *self = arg;
    const struct map_shard *shard = led_shard(self, status);
    self->running += shard != NULL && (map_wanted(shard) & ~status->members & self->targets.healthy & ~self->full) != 0;
}

/* Sizes are estimates and shards grow, so the target of a move can run out of space. */
static bool must_move(const struct replacing *self, const struct map_replica *replica, uint64_t members)
{
    const uint64_t stuck = replica->reserved_bytes != 0 ? self->full & ~members : 0;
    return ((self->dead | stuck) & healing__bit(replica->node)) != 0;
}

static void consider(struct replacing *self, const struct map_shard *shard, uint16_t from)
{
    const struct participant_env *env = &self->participant->env;
    char lacking[TARGET_TEXT_BYTES];
    struct target_request request = {.shard = shard, .from = from};
    const struct activity_sample sample = {.kind = ACTIVITY_REPLACEMENT, .shard = shard->id, .part = from};
    bool possible = target_choose(self->map, &self->loads, &self->targets, request, lacking) != 0;
    /* Measuring costs time, so it comes last. */
    if (possible && (self->running >= MOVES_MAX || !env->stored_bytes(env->arg, shard->id, &request.bytes))) {
        self->queued++;
        return;
    }
    if (!possible || target_choose(self->map, &self->loads, &self->targets, request, lacking) == 0) {
        if (self->activities != NULL)
            activities_note(self->activities, sample, "%s, to replace node %u", lacking, from);
        return;
    }
    self->running++;
    json_array_append_new(self->moves, json_pack("{s:I, s:o, s:i, s:o}", "shard", (json_int_t)shard->id, "moving",
                                                 healing__decimal(shard->moving), "from", (int)from, "bytes",
                                                 healing__decimal(request.bytes)));
}

static void look_at_shard(void *arg, const struct host_group_status *status)
{
    struct replacing *self = arg;
    const struct map_shard *shard = led_shard(self, status);
    for (size_t i = 0; shard != NULL && i < shard->replica_count; i++)
        if (must_move(self, &shard->replicas[i], status->members))
            consider(self, shard, shard->replicas[i].node);
}

static json_t *targets_json(const struct targets *targets)
{
    json_t *list = json_array();
    for (uint64_t rest = targets->healthy; rest != 0; rest &= rest - 1) {
        const struct node_space space = targets->space[healing__first(rest)];
        json_array_append_new(list, json_pack("{s:i, s:o, s:o}", "node", (int)healing__first(rest), "room",
                                              healing__decimal(space.room_bytes), "total",
                                              healing__decimal(space.total_bytes)));
    }
    return list;
}

void replace__look(struct participant *self, const struct map *map, struct activities *activities)
{
    const uint64_t after_ns = monitor_replace_after_ns(self);
    struct replacing look = {.participant = self, .map = map, .activities = activities};
    for (size_t i = 0; i < map->node_count && after_ns != REPLACE_NEVER; i++) {
        const struct map_node *node = &map->nodes[i];
        if (node->state != MAP_NODE_UP || node->id >= TOPOLOGY_NODES_MAX)
            continue;
        if (node->absence == MAP_NODE_DEAD && !host_peer_alive(self->host, node->id))
            look.dead |= healing__bit(node->id);
        if (self->monitor.nodes[node->id].full_ns >= after_ns)
            look.full |= healing__bit(node->id);
    }
    if ((look.dead | look.full) == 0)
        return;
    target_loads_init(&look.loads, map);
    monitor__targets(self, &look.targets);
    look.moves = json_array();
    host_each_group(self->host, count_running, &look);
    host_each_group(self->host, look_at_shard, &look);
    ASSERT(json_array_size(look.moves) <= MOVES_MAX);
    if (activities == NULL && json_array_size(look.moves) > 0)
        monitor__propose(self, json_pack("{s:s, s:o, s:O}", "change", "replicas_replace", "targets",
                                         targets_json(&look.targets), "moves", look.moves));
    const struct activity_sample queue = {
        .kind = ACTIVITY_REPLACEMENT, .shard = ACTIVITY_NO_SHARD, .part = UINT64_MAX, .patience_ns = ACTIVITY_PATIENT};
    if (activities != NULL && look.queued > 0)
        activities_note(activities, queue, "%s, before it starts %u more",
                        look.running >= MOVES_MAX ? "the end of running moves" : "the sizes of the next moves",
                        look.queued);
    json_decref(look.moves);
}
