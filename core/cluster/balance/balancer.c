/* The map's leader decides when to balance, and proposes the planner's moves together with the sizes to record. */
#include <stdlib.h>
#include <sys/param.h>

#include "core/cluster/balance/balance__.h"
#include "core/cluster/participant__.h"
#include "protocol/map/barrier.h"

#define REPLICA_MARGIN 0.92
#define LEADER_MARGIN  0.88
#define URGENT         0.8 /* from this utilization on, a disk cannot wait for an absent node */
#define NEARLY_FULL    0.95
#define BUSY_SHARD     (2 * USAGE_WRITE_COST)
#define BUSY_NODE      (20 * USAGE_WRITE_COST)

/* A shard is placed by its bytes once it takes this part of the smallest node, within these bounds. */
#define LARGE_SHARE     1024u
#define LARGE_BYTES_MIN (UINT64_C(4) << 20)
#define LARGE_BYTES_MAX (UINT64_C(64) << 20)
#define RECORD_SHARE    8u /* a size that has changed by less is not worth a new map */
#define RECORD_EVERY_NS (120 * NS_PER_S)
#define RECORD_SOON_NS  (10 * NS_PER_S) /* if a shard has doubled */

/* After moves, the sources need time to free the space. */
#define PAUSE_NS       (2 * NS_PER_S)
#define PAUSE_SHARE    4u /* of the time that the moves took, in addition */
#define PAUSE_NS_MAX   (300 * NS_PER_S)
#define RETURN_NS      (3600 * NS_PER_S) /* until a shard may return to a node */
#define FULL_RETURN_NS (60 * NS_PER_S)   /* if it is on a nearly full one */
#define STUCK_NS       (10 * NS_PER_S)   /* a move waits for so long for its target to get space */
#define ABSENT_NS      (60 * NS_PER_S)   /* and for it to return */
#define SHARDS_PER_S   256u              /* planning holds up the reactor, so a large map is planned less often */

struct round {
    struct participant *participant;
    const struct map *map;
    uint64_t now, large_bytes;
    struct shard_usage *shards;
    struct cluster_usage usage;
    struct target_loads loads;
    struct plan_item *items;
    json_t *replicas, *leaders;
};

static uint64_t large_bytes(const struct cluster_usage *usage)
{
    uint64_t bytes = LARGE_BYTES_MAX;
    for (uint64_t rest = usage->targets.healthy; rest != 0; rest &= rest - 1)
        bytes = MIN(bytes, usage->nodes[healing__first(rest)].capacity / LARGE_SHARE);
    return MAX(bytes, LARGE_BYTES_MIN);
}

static bool is_large(const struct round *self, size_t index)
{
    return self->shards[index].bytes >= self->large_bytes / (self->map->shards[index].bytes != 0 ? 2 : 1);
}

/* ---- Moves ---- */

static uint64_t left_within(const struct round *self, const struct departures *departures, uint64_t span_ns)
{
    return self->now - departures->latest_ns < span_ns ? departures->nodes : 0;
}

static void add_move(struct round *self, json_t *list, struct plan_move move)
{
    struct shard_usage *usage = &self->shards[map_shard_find(self->map, move.shard) - self->map->shards];
    struct departures *departures = list == self->replicas ? &usage->replicas : &usage->leaders;
    *departures = (struct departures){left_within(self, departures, RETURN_NS) | healing__bit(move.from), self->now};
    json_array_append_new(list, json_pack("{s:I, s:i, s:i, s:o}", "shard", (json_int_t)move.shard, "from",
                                          (int)move.from, "to", (int)move.to, "bytes", healing__decimal(usage->bytes)));
    LOG_INFO("cluster", "balancing: moving %s of shard %u (%llu MiB) from node %u to node %u",
             list == self->replicas ? "a replica" : "the leadership", move.shard,
             (unsigned long long)(usage->bytes >> 20), move.from, move.to);
}

static bool add_planned(struct round *self, json_t *list, struct plan_model *model)
{
    struct plan_move moves[PLAN_MOVES_MAX];
    const size_t count = plan_round(model, moves);
    for (size_t i = 0; i < count; i++)
        add_move(self, list, moves[i]);
    return count > 0;
}

/* Where the new replica should go instead, if its move cannot finish; otherwise 0. */
static uint16_t way_out(const struct round *self, size_t index, const struct map_replica *replica)
{
    char lacking[TARGET_TEXT_BYTES];
    const struct map_shard *shard = &self->map->shards[index];
    const struct shard_usage *usage = &self->shards[index];
    const struct monitor__node *node = &self->participant->monitor.nodes[replica->node];
    const bool planned = replica->reserved_bytes != 0, full = node->full_ns >= STUCK_NS;
    const bool learns = replica->since != 0 && (self->usage.full & ~usage->voting & healing__bit(replica->node)) != 0;
    if (!(full && (planned || learns)) && !(planned && node->absent_ns >= ABSENT_NS))
        return 0;
    struct targets targets = self->usage.targets;
    targets.healthy &= rebalance__eligible(self->map, &self->map->pools[shard->pool]);
    const uint64_t sources =
        topology_destinations(&self->loads.topology, map_wanted(shard), replica->node, usage->voting & targets.healthy);
    if (sources != 0)
        return healing__first(sources);
    const struct target_request request = {.shard = shard, .from = replica->node, .bytes = usage->bytes};
    targets.healthy &= ~left_within(self, &usage->replicas, FULL_RETURN_NS);
    return learns ? target_choose(self->map, &self->loads, &targets, request, lacking) : 0;
}

static bool redirect_stuck_move(struct round *self)
{
    for (size_t i = 0; i < self->map->shard_count; i++) {
        const struct map_shard *shard = &self->map->shards[i];
        const bool copies = shard->moving != 0 && self->map->pools[shard->pool].kind == MAP_POOL_PERSISTENT;
        for (size_t k = 0; copies && k < shard->replica_count; k++) {
            const uint16_t to = way_out(self, i, &shard->replicas[k]);
            if (to == 0)
                continue;
            add_move(self, self->replicas, (struct plan_move){shard->id, shard->replicas[k].node, to, 0});
            return true;
        }
    }
    return false;
}

static bool plan_replicas(struct round *self)
{
    struct plan_model model = {.topology = &self->loads.topology,
                               .items = self->items,
                               .utilization_min = self->usage.degraded ? URGENT : 0,
                               .margin = REPLICA_MARGIN};
    uint64_t nearly_full = 0;
    for (size_t node = 0; node < TOPOLOGY_NODES_MAX; node++) {
        model.nodes[node] = self->usage.nodes[node];
        model.nodes[node].room -= MIN(model.nodes[node].room, self->loads.reserved_bytes[node]);
        if ((double)model.nodes[node].load > NEARLY_FULL * (double)model.nodes[node].capacity)
            nearly_full |= healing__bit(node);
    }
    uint64_t eligible = 0;
    for (size_t i = 0; i < self->map->shard_count; i++) {
        const struct map_shard *shard = &self->map->shards[i];
        const struct shard_usage *usage = &self->shards[i];
        const uint64_t holders = map_wanted(shard), full = holders & self->usage.full;
        if (i == 0 || shard->pool != shard[-1].pool)
            eligible = rebalance__eligible(self->map, &self->map->pools[shard->pool]);
        if (!is_large(self, i) || shard->moving != 0 || (holders & ~usage->voting & ~full) != 0)
            continue;
        const uint64_t barred =
            left_within(self, &usage->replicas, (holders & nearly_full) != 0 ? FULL_RETURN_NS : RETURN_NS);
        model.items[model.item_count++] = (struct plan_item){shard->id, usage->bytes, holders, eligible & ~barred};
    }
    return add_planned(self, self->replicas, &model);
}

static bool plan_leaders(struct round *self)
{
    struct plan_model model = {
        .topology = &self->loads.topology, .items = self->items, .utilization_min = 1, .margin = LEADER_MARGIN};
    for (uint64_t rest = self->usage.targets.healthy & ~self->usage.full; rest != 0; rest &= rest - 1)
        model.nodes[healing__first(rest)] = (struct plan_node){.capacity = BUSY_NODE, .room = UINT64_MAX};
    for (size_t i = 0; i < self->map->shard_count; i++) {
        const struct map_shard *shard = &self->map->shards[i];
        const struct shard_usage *usage = &self->shards[i];
        const uint16_t leader = shard->replicas[0].node;
        if (usage->windows < 2 && (usage->last_rate >= BUSY_SHARD || shard->busy))
            return false; /* its leader would seem idle */
        model.nodes[leader].load += usage->load;
        if (usage->load < BUSY_SHARD)
            continue;
        const uint64_t allowed = map_wanted(shard) & ~left_within(self, &usage->leaders, RETURN_NS) &
                                 rebalance__eligible(self->map, &self->map->pools[shard->pool]);
        model.items[model.item_count++] = (struct plan_item){shard->id, usage->load, healing__bit(leader), allowed};
    }
    return add_planned(self, self->leaders, &model);
}

static bool plan(struct round *self)
{
    struct balance *balance = &self->participant->balance;
    if (!self->map->balancing || self->now < balance->plan_due_ns)
        return false;
    if (redirect_stuck_move(self))
        return true;
    /* A move that has just begun, or is about to end, shows in no report as a copy. */
    if (self->usage.copying || (balance->moving_ns != 0 && self->now < balance->copied_ns + STUCK_NS))
        return false;
    balance->plan_due_ns = self->now + self->map->shard_count / SHARDS_PER_S * NS_PER_S;
    return plan_replicas(self) || (!self->usage.degraded && plan_leaders(self));
}

/* ---- What the map records ---- */

static bool differs(uint64_t recorded, uint64_t measured)
{
    return MAX(recorded, measured) - MIN(recorded, measured) > recorded / RECORD_SHARE;
}

static bool any_has_doubled(const struct round *self)
{
    for (size_t i = 0; i < self->map->shard_count; i++)
        if (is_large(self, i) && self->shards[i].bytes / 2 > self->map->shards[i].bytes)
            return true;
    return false;
}

static json_t *changed_shards(const struct round *self)
{
    json_t *list = json_array();
    for (size_t i = 0; i < self->map->shard_count; i++) {
        const struct map_shard *shard = &self->map->shards[i];
        const struct shard_usage *usage = &self->shards[i];
        const uint64_t bytes = is_large(self, i) ? usage->bytes : 0;
        const bool busy = shard->busy ? usage->windows < 2 || usage->load >= BUSY_SHARD / 2
                                      : self->map->balancing && usage->load >= BUSY_SHARD;
        if (differs(shard->bytes, bytes) || busy != shard->busy)
            json_array_append_new(list, json_pack("{s:I, s:o, s:b}", "shard", (json_int_t)shard->id, "bytes",
                                                  healing__decimal(bytes), "busy", busy));
    }
    return list;
}

static json_t *changed_nodes(const struct round *self)
{
    json_t *list = json_array();
    bool needed = false;
    for (size_t i = 0; i < self->map->shard_count && !self->usage.degraded; i++)
        needed |= is_large(self, i);
    for (uint64_t rest = needed ? self->usage.targets.healthy : 0; rest != 0; rest &= rest - 1) {
        const uint16_t node = healing__first(rest);
        const uint64_t bytes = self->usage.nodes[node].capacity;
        if (differs(map_node_find(self->map, node)->capacity_bytes, bytes))
            json_array_append_new(list, json_pack("{s:i, s:o}", "node", (int)node, "bytes", healing__decimal(bytes)));
    }
    return list;
}

/* ---- Rounds ---- */

static void decide(struct round *self)
{
    struct balance *balance = &self->participant->balance;
    const bool moves = plan(self);
    json_t *shards = changed_shards(self), *nodes = changed_nodes(self);
    const bool records = json_array_size(shards) + json_array_size(nodes) > 0;
    const bool soon = any_has_doubled(self);
    if (moves)
        balance->plan_due_ns = self->now + PAUSE_NS;
    balance->has_news = soon || self->now < balance->plan_due_ns;
    if (moves || (records && self->now >= balance->recorded_ns + (soon ? RECORD_SOON_NS : RECORD_EVERY_NS))) {
        balance->recorded_ns = self->now;
        monitor__propose(self->participant, json_pack("{s:s, s:o, s:O, s:O, s:O, s:O}", "change", "rebalance", "epoch",
                                                      healing__decimal(self->map->epoch), "nodes", nodes, "shards",
                                                      shards, "replicas", self->replicas, "leaders", self->leaders));
    }
    json_decref(shards);
    json_decref(nodes);
}

static void follow_map(struct balance *self, const struct map *map, uint64_t now)
{
    uint64_t newest = 0;
    for (size_t i = 0; i < map->shard_count; i++)
        newest = MAX(newest, map->shards[i].moving);
    if (newest > self->moving_epoch) {
        self->moving_epoch = newest;
        self->moving_ns = self->copied_ns = now;
    } else if (newest == 0 && self->moving_ns != 0) {
        self->plan_due_ns = now + MIN(PAUSE_NS + (now - self->moving_ns) / PAUSE_SHARE, PAUSE_NS_MAX);
        self->moving_ns = 0;
    }
    /* With other nodes, the best place for a shard can be one that it has just left. */
    const uint64_t nodes = replicas__usable(map);
    for (size_t i = 0; nodes != self->nodes && i < self->shard_count; i++)
        self->shards[i].replicas = self->shards[i].leaders = (struct departures){0};
    self->nodes = nodes;
}

void balancer__tick(struct participant *self, const struct map *map, uint64_t now)
{
    struct balance *balance = &self->balance;
    struct round round = {.participant = self, .map = map, .now = now};
    follow_map(balance, map, now);
    if (barrier_holds(map) || !self->monitor.leads_map || self->monitor.minority_ticks != 0 || !balance->has_news ||
        !gather__usage(self, map, &round.usage))
        return;
    if (round.usage.copying)
        balance->copied_ns = now;
    if (round.usage.full != 0)
        balance->plan_due_ns = MIN(balance->plan_due_ns, now + PAUSE_NS);
    round.shards = balance->shards;
    round.large_bytes = large_bytes(&round.usage);
    round.items = calloc(map->shard_count + 1, sizeof(*round.items));
    round.replicas = json_array();
    round.leaders = json_array();
    target_loads_init(&round.loads, map);
    if (round.items != NULL && round.replicas != NULL && round.leaders != NULL)
        decide(&round);
    json_decref(round.leaders);
    json_decref(round.replicas);
    free(round.items);
}
