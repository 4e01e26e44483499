#include "core/cluster/placement.h"

#include <string.h>

#include "core/base/panic.h"

struct loads {
    const struct topology *topology;
    size_t replicas[PLACEMENT_NODES_MAX];
    size_t leaders[PLACEMENT_NODES_MAX];
};

static bool in(uint64_t mask, unsigned node)
{
    return node < PLACEMENT_NODES_MAX && (mask >> node & 1) != 0;
}

static uint64_t mask_of(const struct placement_shard *shard)
{
    uint64_t mask = 0;
    for (uint32_t i = 0; i < shard->count; i++)
        mask |= UINT64_C(1) << shard->nodes[i];
    return mask;
}

uint64_t placement_nodes(const struct placement_shard *shard)
{
    return mask_of(shard);
}

/* Is node `a` a worse place than `b` for a replica beside those on `others`? */
static bool worse(const struct loads *loads, uint64_t others, unsigned a, unsigned b)
{
    unsigned at_a = topology_crowding(loads->topology, a, others), at_b = topology_crowding(loads->topology, b, others);
    const uint64_t dead = loads->topology->dead, low = loads->topology->low_space;
    if (in(dead, a) != in(dead, b))
        return in(dead, a);
    if (at_a == at_b && in(low, a) != in(low, b))
        return in(low, a);
    return at_a != at_b ? at_a > at_b : loads->replicas[a] > loads->replicas[b];
}

/* Strikes the nodes that may not be used and those that are too many: of these the worst one, the leader last. */
static void strike(uint64_t usable, uint32_t wanted, struct placement_shard *shard, struct loads *loads)
{
    uint32_t kept = 0;
    for (uint32_t i = 0; i < shard->count; i++) {
        if (in(usable, shard->nodes[i]))
            shard->nodes[kept++] = shard->nodes[i];
        else
            loads->replicas[shard->nodes[i]]--;
    }
    shard->count = kept;
    while (shard->count > wanted) {
        uint32_t worst = shard->count - 1;
        for (uint32_t i = 1; i < shard->count; i++)
            if (worse(loads, mask_of(shard), shard->nodes[i], shard->nodes[worst]))
                worst = i;
        loads->replicas[shard->nodes[worst]]--;
        memmove(&shard->nodes[worst], &shard->nodes[worst + 1], (shard->count - worst - 1) * sizeof(shard->nodes[0]));
        shard->count--;
    }
}

/* The best usable node outside of `taken`; among equals the first one from `turn` on, so that ties do not all
 * fall on the same pair of nodes. 0: none. */
static uint16_t least(uint64_t usable, uint64_t taken, const struct loads *loads, size_t turn)
{
    uint16_t found = 0;
    for (unsigned i = 0; i < PLACEMENT_NODES_MAX; i++) {
        unsigned node = (unsigned)((turn + i) % PLACEMENT_NODES_MAX);
        if (in(usable, node) && !in(taken, node) && (found == 0 || worse(loads, taken, found, node)))
            found = (uint16_t)node;
    }
    return found;
}

static void fill(uint64_t usable, uint32_t wanted, struct placement_shard *shard, struct loads *loads, size_t turn)
{
    while (shard->count < wanted) {
        uint16_t node = least(usable, mask_of(shard), loads, turn);
        ASSERT(node != 0);
        shard->nodes[shard->count++] = node;
        loads->replicas[node]++;
    }
}

static void move(struct placement_shard *shard, unsigned from, unsigned to, struct loads *loads)
{
    for (uint32_t i = 0; i < shard->count; i++)
        if (shard->nodes[i] == from)
            shard->nodes[i] = (uint16_t)to;
    loads->replicas[from]--;
    loads->replicas[to]++;
}

/* Moves the worst replica that has a less crowded node to go to. False: there is none. Each move lowers the number of
 * pairs of replicas that share a zone, or else a host, so repeating this ends. */
static bool separate(uint64_t usable, struct placement_shard *shard, struct loads *loads, size_t turn)
{
    const uint64_t all = mask_of(shard);
    unsigned from = 0, to = 0;
    for (uint32_t i = shard->count; i-- > 0;) {
        unsigned node = shard->nodes[i], crowding = topology_crowding(loads->topology, node, all);
        if (crowding == 0 || (from != 0 && !worse(loads, all, node, from)))
            continue;
        uint64_t others = all & ~(UINT64_C(1) << node);
        unsigned best = least(usable, others, loads, turn);
        if (!in(loads->topology->dead, best) && topology_crowding(loads->topology, best, others) < crowding) {
            from = node;
            to = best;
        }
    }
    if (from != 0)
        move(shard, from, to, loads);
    return from != 0;
}

static void extremes(uint64_t usable, const size_t *load, unsigned *low, unsigned *high)
{
    *low = *high = 0;
    for (unsigned node = 1; node < PLACEMENT_NODES_MAX; node++) {
        if (!in(usable, node))
            continue;
        if (*low == 0 || load[node] < load[*low])
            *low = node;
        if (*high == 0 || load[node] > load[*high])
            *high = node;
    }
}

/* Those of `candidates` to which the shard's replica on `from` can move without becoming more crowded. */
static uint64_t destinations(const struct topology *topology, const struct placement_shard *shard, unsigned from,
                             uint64_t candidates)
{
    uint64_t all = mask_of(shard), others = all & ~(UINT64_C(1) << from), found = 0;
    if (all == others || (all & topology->dead) != 0)
        return 0;
    unsigned crowding = topology_crowding(topology, from, others);
    for (uint64_t rest = candidates & ~all; rest != 0; rest &= rest - 1)
        if (topology_crowding(topology, (unsigned)__builtin_ctzll(rest), others) <= crowding)
            found |= rest & -rest;
    return found;
}

/* The shards that may move. */
struct movable {
    struct placement_shard *shards;
    size_t count;
    size_t next; /* goes on where the last move ended, so that one shard does not move twice where another can */
};

static bool move_any(struct movable *movable, unsigned from, unsigned to, struct loads *loads)
{
    for (size_t i = 0; i < movable->count; i++) {
        struct placement_shard *shard = &movable->shards[(movable->next + i) % movable->count];
        if (destinations(loads->topology, shard, from, UINT64_C(1) << to) != 0) {
            move(shard, from, to, loads);
            movable->next = (movable->next + i + 1) % movable->count;
            return true;
        }
    }
    return false;
}

static bool shares_domains(const struct topology *topology, uint64_t usable)
{
    for (unsigned node = 1; node < PLACEMENT_NODES_MAX; node++)
        if (in(usable, node) && (topology->zone[node] & usable) != 0)
            return true;
    return false;
}

/* The most loaded node gives a replica to the least loaded one that can take it, while they differ by two or more.
 * Returns whether another pass may move more. Without shared domains it ends at the first pair that has no shard to
 * move: nodes of earlier releases do, and must compute the same map. */
static bool even_out(uint64_t usable, struct movable *movable, struct loads *loads)
{
    uint64_t barred[PLACEMENT_NODES_MAX] = {0}; /* for each node, those that can take none of its replicas */
    const uint64_t avoided = loads->topology->dead | loads->topology->low_space;
    bool moved = false;
    for (uint64_t donors = usable; donors != 0;) {
        unsigned low, high, unused;
        extremes(donors, loads->replicas, &unused, &high);
        extremes(usable & ~avoided & ~barred[high], loads->replicas, &low, &unused);
        if (low == 0 || loads->replicas[high] <= loads->replicas[low] + 1) {
            donors &= ~(UINT64_C(1) << high);
        } else if (move_any(movable, high, low, loads)) {
            moved = true;
        } else if (avoided != 0 || shares_domains(loads->topology, usable)) {
            barred[high] = usable;
            for (size_t i = 0; i < movable->count; i++)
                barred[high] &= ~destinations(loads->topology, &movable->shards[i], high, barred[high]);
        } else {
            return false;
        }
    }
    return moved;
}

static void lead(struct placement_shard *shard, uint16_t node)
{
    for (uint32_t i = 1; i < shard->count; i++)
        if (shard->nodes[i] == node) {
            shard->nodes[i] = shard->nodes[0];
            shard->nodes[0] = node;
        }
}

/* From an overloaded leader along shards whose lead can pass on, to a node that leads at least two fewer: a shortest
 * augmenting path. Without one the spread is as even as the replicas allow. */
static bool pass_lead(uint64_t usable, struct placement_shard *shards, size_t count, size_t first, struct loads *loads,
                      unsigned source)
{
    size_t via[PLACEMENT_NODES_MAX] = {0}; /* shard + 1 whose lead passes to the node */
    uint16_t queue[PLACEMENT_NODES_MAX] = {(uint16_t)source};
    uint64_t seen = UINT64_C(1) << source;
    unsigned target = 0;
    for (size_t at = 0, end = 1; at < end && target == 0; at++)
        for (size_t i = first; i < count && target == 0; i++) {
            const struct placement_shard *shard = &shards[i];
            if (shard->count == 0 || shard->nodes[0] != queue[at])
                continue;
            for (uint32_t k = 1; k < shard->count && target == 0; k++) {
                uint16_t node = shard->nodes[k];
                if (in(seen, node) || !in(usable, node))
                    continue;
                seen |= UINT64_C(1) << node;
                via[node] = i + 1;
                queue[end++] = node;
                if (loads->leaders[node] + 2 <= loads->leaders[source])
                    target = node;
            }
        }
    if (target == 0)
        return false;
    loads->leaders[target]++;
    loads->leaders[source]--;
    while (target != source) {
        struct placement_shard *shard = &shards[via[target] - 1];
        uint16_t before = shard->nodes[0];
        lead(shard, (uint16_t)target);
        target = before;
    }
    return true;
}

static void spread_leaders(uint64_t usable, struct placement_shard *shards, size_t count, size_t first,
                           struct loads *loads)
{
    for (size_t i = 0; i < count; i++)
        if (shards[i].count > 0)
            loads->leaders[shards[i].nodes[0]]++;
    for (bool moved = true; moved;) {
        moved = false;
        for (unsigned node = 1; node < PLACEMENT_NODES_MAX; node++)
            while (in(usable, node) && pass_lead(usable, shards, count, first, loads, node))
                moved = true;
    }
}

void placement_solve(const struct topology *topology, uint64_t usable, struct placement_shard *shards, size_t count,
                     size_t first)
{
    struct loads loads = {.topology = topology};
    usable &= ~UINT64_C(1);
    ASSERT(usable != 0 && first <= count);
    uint32_t nodes = (uint32_t)__builtin_popcountll(usable);
    for (size_t i = 0; i < count; i++)
        for (uint32_t k = 0; k < shards[i].count; k++)
            loads.replicas[shards[i].nodes[k]]++;
    for (size_t i = first; i < count; i++)
        strike(usable, shards[i].wanted < nodes ? shards[i].wanted : nodes, &shards[i], &loads);
    for (size_t i = first; i < count; i++)
        fill(usable, shards[i].wanted < nodes ? shards[i].wanted : nodes, &shards[i], &loads, i + 1);
    for (size_t i = first; i < count; i++)
        while (separate(usable, &shards[i], &loads, i + 1))
            continue;
    struct movable movable = {.shards = shards + first, .count = count - first};
    while (even_out(usable, &movable, &loads))
        continue;
    spread_leaders(usable & ~topology->dead, shards, count, first, &loads);
}
