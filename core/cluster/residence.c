/* The groups of a node: opened, closed and erased as the map wants it. */
#include <stdlib.h>
#include <string.h>

#include "core/cluster/participant__.h"
#include "core/shard/image/image.h"
#include "core/shard/scrub/shrink.h"
#include "core/shard/write/disk.h"
#include "core/shard/write/mirrored.h"
#include "core/shard/write/quota.h"
#include "protocol/large.h"
#include "protocol/map/generation.h"

#define ERASE_EVERY_NS (50 * NS_PER_MS) /* a shard at a time */

/* A group begins with its founders, the preferred leader first. Whoever joins later begins there too: it is none of
 * them any more, and the log teaches it what became of the members, one step at a time. */
static void set_founders(struct host_group *group, uint64_t founders, const struct map_shard *shard)
{
    for (size_t i = 0; shard != NULL && i < shard->replica_count; i++) {
        uint16_t node = shard->replicas[i].node;
        if (node < 64 && (founders >> node & 1) != 0)
            group->replicas[group->replica_count++] = node;
    }
    for (uint16_t node = 1; node < 64 && group->replica_count < PAXOS_REPLICAS_MAX; node++) {
        bool there = (founders >> node & 1) == 0;
        for (uint32_t i = 0; i < group->replica_count; i++)
            there = there || group->replicas[i] == node;
        if (!there)
            group->replicas[group->replica_count++] = node;
    }
}

/* What this node left of the group and has not erased yet goes before it begins anew. */
static enum sluice_status erase_before(struct participant *self, uint32_t group)
{
    uint32_t found;
    bool closed;
    if (!host_next_left(self->host, group, &found, &closed) || found != group || !closed)
        return SLUICE_OK;
    return host_erase_left(self->host, group);
}

/* Was the shard made when this process was there already? Then the log cannot have lost anything of it. */
static bool is_young(const struct participant *self, uint32_t group)
{
    const struct map *map = participant_map(self);
    bool first_since_recovery = map != NULL && map->recovery.generation != 0 &&
                                self->options.incarnation == generation_floor(map->recovery.generation) + 1;
    return (self->young_from != 0 && group >= self->young_from) ||
           (first_since_recovery && group >= map->recovery.shard);
}

/* Tells a replica which voters a forced recovery has given up. Until the map says so, only a survivor knows it, and
 * only the map group needs to. */
static void tell_lost(struct participant *self, const struct map *map, uint32_t group)
{
    uint64_t generation = generation_of(self->options.incarnation), survivors = 0;
    if (map != NULL && map->recovery.generation == generation)
        survivors = group < map->recovery.shard ? map->recovery.survivors : 0;
    else if (group == MAP_GROUP)
        survivors = self->options.survivors;
    if (survivors != 0)
        host_group_lost(self->host, group, ~survivors, generation_floor(generation));
}

/* After damage the group is told that it has lost something, which its own records then say, in the same batch that
 * ends the log's saying so. (A volatile one's do only when it is admitted.) */
static enum sluice_status add_group(struct participant *self, struct host_group *group)
{
    enum sluice_status status = erase_before(self, group->group);
    if (status == SLUICE_OK && group->versions == NULL)
        group->versions = image_take_founded(self->host, group->group, group->epoch);
    if (status == SLUICE_OK && group->versions == NULL)
        status = self->env.versions(self->env.arg, group, &group->versions);
    bool lost = self->env.lost(self->env.arg, group->group);
    group->lost = lost && !is_young(self, group->group);
    const struct map *map = participant_map(self);
    group->predates_recovery = map != NULL && (map->recovery.generation < generation_of(self->options.incarnation) ||
                                               group->group < map->recovery.shard);
    if (status == SLUICE_OK)
        status = host_group_add(self->host, group);
    tell_lost(self, participant_map(self), group->group);
    if (status == SLUICE_OK && lost && !(group->lost && group->memory_only && group->amnesiac))
        status = self->env.mend(self->env.arg, group->group, group->epoch);
    return status;
}

enum sluice_status residence__open_map(struct participant *self, uint64_t founders, bool host)
{
    struct host_group group = {.group = MAP_GROUP, .epoch = 1};
    struct cluster *cluster = NULL;
    enum sluice_status status = erase_before(self, MAP_GROUP);
    if (status == SLUICE_OK)
        status = self->env.versions(self->env.arg, &group, &group.versions);
    if (status != SLUICE_OK)
        return status;
    status = cluster_create(group.versions, &cluster);
    if (status != SLUICE_OK) {
        versions_destroy(group.versions);
        return status;
    }
    if (self->cluster != NULL)
        cluster_destroy(self->cluster);
    self->cluster = cluster;
    const struct map *map = participant_map(self);
    const struct map_replica *own = map == NULL ? NULL : map_replica_find(&map->group, self->options.node);
    group.since = own == NULL ? 0 : own->since;
    if (!host && own == NULL) {
        versions_destroy(group.versions);
        return SLUICE_OK;
    }
    set_founders(&group, founders, NULL);
    return add_group(self, &group);
}

/* What this node left while it was down is not open, and so nobody's business but this one's. Only a map that knows
 * this very process says what is left: it is later than any that the process before followed, so whatever that one came
 * to hold, this map names or has taken away again. A map from the disk, or from a peer that lags, may be from before.
 */
void residence__erase_left(struct participant *self, const struct map *map, uint64_t now)
{
    const struct map_node *own = map_node_find(map, self->options.node);
    bool known = own != NULL && own->incarnation == self->options.incarnation, closed;
    uint32_t group;
    self->erase_at_ns = now + ERASE_EVERY_NS;
    if (host_erasing(self->host))
        return;
    if (self->erasing != 0)
        LOG_INFO("cluster", "group=%u erased the local replica, which was removed while this node was down",
                 self->erasing - 1);
    self->erasing = 0;
    self->erase_at_ns = UINT64_MAX; /* until there is another map */
    if (self->vacant)
        return;
    while (host_next_left(self->host, self->erase_from, &group, &closed)) {
        const struct map_shard *shard = group == MAP_GROUP ? &map->group : map_shard_find(map, group);
        self->erase_from = group + 1;
        if ((!known && !closed) || (shard != NULL && map_replica_find(shard, self->options.node) != NULL))
            continue;
        enum sluice_status status = host_erase_left_later(self->host, group);
        if (!closed && status == SLUICE_OK)
            self->erasing = group + 1;
        if (status == SLUICE_STORAGE_FULL)
            self->erase_from = group; /* the word that it has gone finds no room */
        else if (status != SLUICE_OK)
            participant__fail(self, status, "cannot erase a removed replica");
        self->erase_at_ns = now + (status == SLUICE_OK ? ERASE_EVERY_NS : NS_PER_S);
        return;
    }
    self->erased_left = known;
}

/* Closed at once, erased one by one. */
static void leave(struct participant *self, uint32_t group)
{
    host_group_leave(self->host, group);
    self->erased_left = false;
    self->erase_from = 0;
    self->erase_at_ns = 0;
}

static void join(struct participant *self, const struct map *map, const struct map_shard *shard,
                 const struct map_replica *own)
{
    bool memory_only = map->pools[shard->pool].kind == MAP_POOL_VOLATILE;
    struct host_group group = {
        .group = shard->id,
        .epoch = shard->epoch,
        .memory_only = memory_only,
        .triggers = map->pools[shard->pool].kind == MAP_POOL_TRIGGER,
        .since = own->since,
        .amnesiac = memory_only && own->incarnation != self->options.incarnation,
    };
    set_founders(&group, shard->founders, shard);
    enum sluice_status status = add_group(self, &group);
    if (status != SLUICE_OK)
        participant__fail(self, status, "a shard could not be opened");
}

/* Tells the replica what the map wants of it. */
static void want(struct participant *self, const struct map *map, const struct map_shard *shard)
{
    struct host_wanted nodes[MAP_REPLICAS_MAX];
    for (size_t i = 0; i < shard->replica_count; i++)
        nodes[i] = (struct host_wanted){.node = shard->replicas[i].node, .since = shard->replicas[i].since};
    host_group_want(self->host, shard->id, nodes, (uint32_t)shard->replica_count, map->epoch, shard->moving);
    host_group_shrinking(self->host, shard->id, shard->shrinking);
    tell_lost(self, map, shard->id);
}

/* The promise that makes good what the log had lost is written before the log says no more that it had. */
static void admit(struct participant *self, const struct map_shard *shard)
{
    host_group_admit(self->host, shard->id);
    enum sluice_status status =
        self->env.lost(self->env.arg, shard->id) ? self->env.mend(self->env.arg, shard->id, shard->epoch) : SLUICE_OK;
    if (status != SLUICE_OK)
        participant__fail(self, status, "cannot record that a replica has been rebuilt");
}

/* Those whose cursors stand in the shards' logs. A lambda that is only kept for graphs never runs, and no chunk of a
 * large object is an event. */
static uint32_t lambdas_awaited(const struct map *map, const struct map_pool *pool)
{
    uint32_t count = 0;
    if (large_pool_replicas(pool->prefix) != 0)
        return 0;
    for (size_t i = 0; i < map->lambda_count; i++) {
        const struct map_lambda *lambda = &map->lambdas[i];
        count += lambda->watch_count > 0 && (lambda->placement == NULL || strcmp(lambda->placement, "all") != 0);
    }
    return count;
}

/* And what it is to keep of its history. A pool's bytes are spread over its shards. */
static void want_retention(struct participant *self, const struct map *map, const struct map_shard *shard)
{
    const struct map_pool *pool = &map->pools[shard->pool];
    uint64_t holds[MAP_HOLDS_MAX];
    struct host_mirror mirrors[MIRROR_ENDS_MAX];
    struct host_retention wanted = {
        .count = pool->retention_count,
        .age_ns = pool->retention_age_ns,
        .bytes = pool->retention_bytes == 0 ? 0 : pool->retention_bytes / pool->shard_count + 1,
        .ttl_ns = pool->ttl_ns,
        .max_bytes = pool->max_bytes == 0 ? 0 : (pool->max_bytes - 1) / pool->shard_count + 1,
        .map_epoch = map->epoch,
        .holds = holds,
        .mirrors = mirrors,
        .pool = pool,
        .lambdas = lambdas_awaited(map, pool)};
    for (size_t i = 0; i < map->hold_count; i++)
        if (wanted.hold_count == 0 || holds[wanted.hold_count - 1] != map->holds[i].time)
            holds[wanted.hold_count++] = map->holds[i].time;
    for (size_t i = 0; i < map->mirror_count; i++) {
        const struct map_mirror *end = &map->mirrors[i];
        if (!end->target && mirror_has_pool(map, end, pool))
            mirrors[wanted.mirror_count++] = (struct host_mirror){
                .id = end->id, .age_ns = end->hold_ns, .bytes = end->hold_bytes / pool->shard_count};
    }
    host_group_retain(self->host, shard->id, &wanted);
}

/* A restarted node can see maps from before its replica was placed. They say nothing about that replica. */
static bool predates(const struct participant *self, const struct map *map, uint32_t group)
{
    return map->epoch < host_group_since(self->host, group);
}

static void follow_shard(struct participant *self, const struct map *map, const struct map_shard *shard)
{
    const struct map_replica *own = map_replica_find(shard, self->options.node);
    uint64_t epoch = 0;
    bool here = host_group_has(self->host, shard->id, &epoch);
    if (here && own == NULL && !predates(self, map, shard->id))
        leave(self, shard->id);
    if (own == NULL)
        return;
    if (here && (epoch != shard->epoch || own->since > host_group_since(self->host, shard->id))) {
        host_group_remove(self->host, shard->id, true);
        here = false;
    }
    if (!here)
        join(self, map, shard, own);
    else if (map->pools[shard->pool].kind == MAP_POOL_VOLATILE && own->incarnation == self->options.incarnation)
        admit(self, shard);
    want(self, map, shard);
    host_group_lateness(self->host, shard->id, &map->pools[shard->pool]);
    want_retention(self, map, shard);
}

bool residence__doubted(const struct participant *self, const struct map *map)
{
    const struct map_replica *own = map_replica_find(&map->group, self->options.node);
    return host_group_has(self->host, MAP_GROUP, NULL) &&
           (own == NULL || own->since > host_group_since(self->host, MAP_GROUP));
}

static void follow_map_group(struct participant *self, const struct map *map)
{
    const struct map_replica *own = map_replica_find(&map->group, self->options.node);
    bool doubted = residence__doubted(self, map);
    /* Only on somebody else's word: the log itself may be behind. */
    bool told = self->told_map != NULL && self->told_map->epoch >= map->epoch && !predates(self, map, MAP_GROUP);
    bool leaves = doubted && told;
    self->doubt_at_ns = doubted && !told ? 0 : UINT64_MAX;
    if (leaves) {
        LOG_INFO("cluster", "this node drops its replica of the cluster map%s",
                 own == NULL ? "" : ", which is outdated");
        host_group_remove(self->host, MAP_GROUP, true);
    }
    bool joins = own != NULL && !host_group_has(self->host, MAP_GROUP, NULL);
    if (joins) {
        enum sluice_status status = residence__open_map(self, map->group.founders, true);
        if (status != SLUICE_OK)
            participant__fail(self, status, "the cluster map could not be opened");
        LOG_INFO("cluster", "this node now holds a replica of the cluster map");
    }
    if (own != NULL && !self->failed)
        want(self, map, &map->group);
    if (leaves || joins)
        exchange__greet_all(self);
}

struct leftovers {
    const struct map *map; /* NULL: every shard is one */
    uint32_t groups[CLUSTER_SHARDS_MAX];
    size_t count;
};

static void find_leftover(void *arg, const struct host_group_status *status)
{
    struct leftovers *leftovers = arg;
    if (status->group != MAP_GROUP &&
        (leftovers->map == NULL || map_shard_find(leftovers->map, status->group) == NULL) &&
        leftovers->count < CLUSTER_SHARDS_MAX)
        leftovers->groups[leftovers->count++] = status->group;
}

/* A node that was added and has never started must not keep the others from a majority of clocks, and neither
 * must a compute node. */
static uint64_t nodes_with_clocks(const struct map *map)
{
    uint64_t nodes = 0;
    for (size_t i = 0; i < map->node_count; i++) {
        const struct map_node *node = &map->nodes[i];
        if (node->id < PARTICIPANT_NODES && !node->compute &&
            (node->state == MAP_NODE_UP || node->state == MAP_NODE_DRAINING))
            nodes |= UINT64_C(1) << node->id;
    }
    return nodes;
}

/* The new replica has no vote until it has caught up, as after the loss of a disk. */
static void rebuild_outdated(struct participant *self, const struct map *map)
{
    uint32_t group;
    const struct map_shard *shard = disk_take_outdated(self->host, &group) ? map_shard_find(map, group) : NULL;
    if (shard == NULL || self->vacant || map->epoch != self->map_epoch_seen || predates(self, map, group))
        return;
    LOG_WARN("cluster", "group=%u its data is outdated; erasing this replica to rebuild it", group);
    host_group_remove(self->host, group, true);
    follow_shard(self, map, shard);
}

void participant_follow(struct participant *self)
{
    const struct map *map = participant_map(self);
    if (map != NULL && !self->failed)
        rebuild_outdated(self, map);
    if (map == NULL || self->failed || map->epoch <= self->map_epoch_seen)
        return;
    if (self->map_epoch_seen == 0 || self->register_at_ns == UINT64_MAX)
        self->register_at_ns = 0;
    self->map_epoch_seen = map->epoch;
    self->settle_at_ns = 0;
    if (!self->erased_left) {
        self->erase_at_ns = 0;
        self->erase_from = 0;
    }
    if (!self->env.map_comes(self->env.arg, map)) {
        self->failed = true;
        return;
    }
    for (size_t i = 0; i < map->node_count; i++)
        if (map->nodes[i].id < PARTICIPANT_NODES)
            host_peer_add(self->host, map->nodes[i].id);
    follow_map_group(self, map);
    map = participant_map(self);
    const struct map_node *own = map_node_find(map, self->options.node);
    if (self->young_from == 0 && own != NULL && own->incarnation == self->options.incarnation)
        self->young_from = map->next_shard;
    host_set_map_epoch(self->host, map->epoch);
    host_set_level(self->host, map->level);
    host_clock_members(self->host, nodes_with_clocks(map));
    struct leftovers *leftovers = calloc(1, sizeof(*leftovers));
    if (leftovers == NULL || quota_follow(self->host, map) != SLUICE_OK ||
        mirrored_follow(self->host, map) != SLUICE_OK) {
        free(leftovers);
        participant__fail(self, SLUICE_MEMORY, "no memory to apply the cluster map");
        return;
    }
    self->vacant = image_follow(self->host, map);
    leftovers->map = self->vacant ? NULL : map;
    host_each_group(self->host, find_leftover, leftovers);
    for (size_t i = 0; i < leftovers->count; i++)
        leave(self, leftovers->groups[i]);
    free(leftovers);
    for (size_t i = 0; i < map->shard_count && !self->failed && !self->vacant; i++)
        follow_shard(self, map, &map->shards[i]);
    if (!self->vacant)
        image_erase_loaded(self->host);
    self->env.map_came(self->env.arg, map);
    exchange__tell(self);
}
