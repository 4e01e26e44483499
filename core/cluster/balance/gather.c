/* The map's leader puts the nodes' reports together: sizes and loads of shards, and capacities of nodes. */
#include <stdlib.h>
#include <sys/param.h>

#include "core/cluster/balance/balance__.h"
#include "core/cluster/participant__.h"

#define WINDOW_NS      (25 * NS_PER_S)
#define PATIENCE_TICKS 60u /* then a node that sends no report counts as absent */

/* Gives each shard of the map an entry, and keeps what is remembered of it. */
static bool align_shards(struct balance *self, const struct map *map)
{
    struct shard_usage *shards = calloc(map->shard_count + 1, sizeof(*shards));
    if (shards == NULL)
        return false;
    for (size_t i = 0, old = 0; i < map->shard_count; i++) {
        while (old < self->shard_count && self->shards[old].id < map->shards[i].id)
            old++;
        if (old < self->shard_count && self->shards[old].id == map->shards[i].id)
            shards[i] = self->shards[old];
        shards[i].id = map->shards[i].id;
        shards[i].bytes = shards[i].voting = shards[i].catching_up = 0;
    }
    free(self->shards);
    self->shards = shards;
    self->shard_count = map->shard_count;
    return true;
}

static void measure_load(struct shard_usage *self, uint16_t leader, uint64_t time_ns, uint64_t work)
{
    if (leader == self->leader && time_ns >= self->window_ns && work >= self->window_work) {
        if (time_ns - self->window_ns < WINDOW_NS)
            return;
        const uint64_t rate = (work - self->window_work) / ((time_ns - self->window_ns) / NS_PER_MS) * 1000;
        self->load = MIN(rate, self->last_rate);
        self->last_rate = rate;
        self->windows++;
    }
    self->leader = leader;
    self->window_ns = time_ns;
    self->window_work = work;
}

static void read_report(struct balance *self, const struct map *map, uint16_t node)
{
    const struct usage_report *report = self->reports[node];
    for (size_t i = 0; i < report->count; i++) {
        const struct usage_replica *replica = &report->replicas[i];
        const struct map_shard *shard = map_shard_find(map, replica->shard);
        if (shard == NULL || map_replica_find(shard, node) == NULL)
            continue;
        struct shard_usage *usage = &self->shards[shard - map->shards];
        usage->bytes = MAX(usage->bytes, replica->bytes);
        usage->voting |= (replica->flags & USAGE_VOTES) != 0 ? healing__bit(node) : 0;
        usage->catching_up |= (replica->flags & USAGE_CATCHES_UP) != 0 ? healing__bit(node) : 0;
        if ((replica->flags & USAGE_LEADS) != 0)
            measure_load(usage, node, report->time_ns, replica->work);
    }
}

/* A capacity is the replicas' bytes plus the free space, so it leaves out what other programs use. Nodes that share a
 * file system get equal parts of it. */
static void set_capacities(const struct balance *self, struct cluster_usage *out)
{
    for (uint64_t rest = out->targets.healthy; rest != 0; rest &= rest - 1) {
        const uint16_t id = healing__first(rest);
        struct plan_node *node = &out->nodes[id];
        uint64_t load = 0, room = 0;
        for (uint64_t others = out->targets.healthy; others != 0; others &= others - 1) {
            const uint16_t other = healing__first(others);
            if (self->reports[other]->file_system != self->reports[id]->file_system)
                continue;
            node->siblings |= other != id ? healing__bit(other) : 0;
            load += out->nodes[other].load;
            room = MAX(room, self->reports[other]->room_bytes);
        }
        node->room = self->reports[id]->room_bytes;
        node->capacity = MAX(1, (load + room) / (1 + paxos_mask_count(node->siblings)));
    }
}

/* Returns the healthy nodes whose report is missing or outdated. */
static uint64_t find_reporters(const struct participant *self, const struct map *map, struct cluster_usage *out)
{
    uint64_t missing = 0;
    monitor__targets(self, &out->targets);
    out->targets.healthy &= replicas__usable(map);
    for (uint64_t rest = out->targets.healthy; rest != 0; rest &= rest - 1) {
        const struct usage_report *report = self->balance.reports[healing__first(rest)];
        if (report == NULL || report->map_epoch != map->epoch)
            missing |= rest & -rest;
        else if (report->room_bytes == 0)
            out->full |= rest & -rest;
    }
    out->targets.healthy &= ~missing;
    return missing;
}

bool gather__usage(struct participant *self, const struct map *map, struct cluster_usage *out)
{
    struct balance *balance = &self->balance;
    *out = (struct cluster_usage){.degraded = map->group.moving != 0};
    const bool complete = find_reporters(self, map, out) == 0;
    balance->incomplete_ticks = complete ? 0 : MIN(balance->incomplete_ticks + 1, PATIENCE_TICKS);
    if ((!complete && balance->incomplete_ticks < PATIENCE_TICKS) || !align_shards(balance, map))
        return false;
    for (uint64_t rest = out->targets.healthy; rest != 0; rest &= rest - 1)
        read_report(balance, map, healing__first(rest));
    for (size_t i = 0; i < map->shard_count; i++) {
        struct shard_usage *usage = &balance->shards[i];
        const uint64_t wanted = map_wanted(&map->shards[i]);
        if (usage->voting == 0)
            usage->bytes = map->shards[i].bytes;
        for (uint64_t rest = wanted; rest != 0; rest &= rest - 1)
            out->nodes[healing__first(rest)].load += usage->bytes;
        out->copying |= (usage->catching_up & wanted & ~out->full) != 0;
        out->degraded |= map->shards[i].moving != 0 || (wanted & ~usage->voting) != 0;
    }
    set_capacities(balance, out);
    return true;
}
