#include "core/cluster/placement.h"

#include <string.h>

#include "core/base/panic.h"

struct loads {
    const struct topology *topology;
    size_t replicas[PLACEMENT_NODES_MAX];
    size_t leaders[PLACEMENT_NODES_MAX];
    size_t elsewhere[PLACEMENT_NODES_MAX]; /* replicas of other pools, while one pool is placed */
    uint64_t added_bytes[PLACEMENT_NODES_MAX];
    uint64_t placing_bytes; /* of the shard that is looking for a node */
    bool across_pools;      /* each pool has even leaders, and must keep them */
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

/* The shards of one pool, and how many of their replicas and leaders each node has. */
struct pool_counts {
    size_t begin, end;
    size_t replicas[PLACEMENT_NODES_MAX], leaders[PLACEMENT_NODES_MAX];
};

/* Counts the pool of shard `at`, unless `self` has it already. */
static const struct pool_counts *count_pool(struct pool_counts *self, const struct placement_shard *shards,
                                            size_t count, size_t at)
{
    if (at >= self->begin && at < self->end)
        return self;
    *self = (struct pool_counts){.begin = at};
    while (self->begin > 0 && shards[self->begin - 1].pool == shards[at].pool)
        self->begin--;
    for (self->end = self->begin; self->end < count && shards[self->end].pool == shards[at].pool; self->end++)
        for (uint32_t k = 0; k < shards[self->end].count; k++) {
            self->replicas[shards[self->end].nodes[k]]++;
            self->leaders[shards[self->end].nodes[k]] += k == 0;
        }
    return self;
}

static bool has_more(const struct loads *loads, unsigned a, unsigned b)
{
    return loads->replicas[a] != loads->replicas[b] ? loads->replicas[a] > loads->replicas[b]
                                                    : loads->elsewhere[a] > loads->elsewhere[b];
}

static uint32_t fullness(const struct loads *loads, unsigned node)
{
    return loads->placing_bytes == 0
               ? 0
               : topology_fullness(loads->topology, node, loads->added_bytes[node] + loads->placing_bytes);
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
    if (at_a == at_b && fullness(loads, a) != fullness(loads, b))
        return fullness(loads, a) > fullness(loads, b);
    return at_a != at_b ? at_a > at_b : has_more(loads, a, b);
}

/* Strikes the nodes that may not be used and those that are too many: of these the worst one, the leader last. */
static void strike(uint64_t usable, uint32_t wanted, struct placement_shard *shard, struct loads *loads)
{
    uint32_t kept = 0;
    loads->placing_bytes = shard->bytes;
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
    loads->placing_bytes = shard->bytes;
    while (shard->count < wanted) {
        uint16_t node = least(usable, mask_of(shard), loads, turn);
        ASSERT(node != 0);
        shard->nodes[shard->count++] = node;
        loads->replicas[node]++;
        loads->added_bytes[node] += shard->bytes;
    }
}

static void move(struct placement_shard *shard, unsigned from, unsigned to, struct loads *loads)
{
    for (uint32_t i = 0; i < shard->count; i++)
        if (shard->nodes[i] == from)
            shard->nodes[i] = (uint16_t)to;
    loads->replicas[from]--;
    loads->replicas[to]++;
    loads->added_bytes[to] += shard->bytes;
}

/* Moves the worst replica that has a less crowded node to go to. False: there is none. Each move lowers the number of
 * pairs of replicas that share a zone, or else a host, so repeating this ends. */
static bool separate(uint64_t usable, struct placement_shard *shard, struct loads *loads, size_t turn)
{
    const uint64_t all = mask_of(shard);
    unsigned from = 0, to = 0;
    loads->placing_bytes = shard->bytes;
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

static void extremes(uint64_t usable, const struct loads *loads, unsigned *low, unsigned *high)
{
    *low = *high = 0;
    for (unsigned node = 1; node < PLACEMENT_NODES_MAX; node++) {
        if (!in(usable, node))
            continue;
        if (*low == 0 || has_more(loads, *low, node))
            *low = node;
        if (*high == 0 || has_more(loads, node, *high))
            *high = node;
    }
}

/* The shards that may move. */
struct movable {
    struct placement_shard *shards;
    size_t count;
    size_t next; /* goes on where the last move ended, so that one shard does not move twice where another can */
    struct pool_counts pool;
};

/* Those of `candidates` to which a shard's replica on `from` can move without becoming more crowded, and without making
 * its pool less even. */
static uint64_t destinations(const struct topology *topology, struct movable *movable, size_t at, unsigned from,
                             uint64_t candidates)
{
    const struct placement_shard *shard = &movable->shards[at];
    if (shard->bytes != 0 || (mask_of(shard) & topology->dead) != 0 ||
        (shard->busy && shard->count > 1 && shard->nodes[0] == from))
        return 0;
    uint64_t found = topology_destinations(topology, mask_of(shard), from, candidates);
    for (uint64_t rest = shard->pool != 0 ? found : 0; rest != 0; rest &= rest - 1) {
        const size_t *replicas = count_pool(&movable->pool, movable->shards, movable->count, at)->replicas;
        if (replicas[__builtin_ctzll(rest)] >= replicas[from])
            found &= ~(rest & -rest);
    }
    return found;
}

static bool move_any(struct movable *movable, unsigned from, unsigned to, struct loads *loads)
{
    for (size_t i = 0; i < movable->count; i++) {
        const size_t at = (movable->next + i) % movable->count;
        if (destinations(loads->topology, movable, at, from, UINT64_C(1) << to) != 0) {
            move(&movable->shards[at], from, to, loads);
            movable->pool.end = 0;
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
        extremes(donors, loads, &unused, &high);
        extremes(usable & ~avoided & ~barred[high], loads, &low, &unused);
        if (low == 0 || loads->replicas[high] <= loads->replicas[low] + 1) {
            donors &= ~(UINT64_C(1) << high);
        } else if (move_any(movable, high, low, loads)) {
            moved = true;
        } else if (avoided != 0 || (movable->count > 0 && movable->shards[0].pool != 0) ||
                   shares_domains(loads->topology, usable)) {
            barred[high] = usable;
            for (size_t i = 0; i < movable->count; i++)
                barred[high] &= ~destinations(loads->topology, movable, i, high, barred[high]);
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
    struct pool_counts pool = {0};
    for (size_t at = 0, end = 1; at < end && target == 0; at++)
        for (size_t i = first; i < count && target == 0; i++) {
            const struct placement_shard *shard = &shards[i];
            if (shard->count == 0 || shard->busy || shard->nodes[0] != queue[at])
                continue;
            for (uint32_t k = 1; k < shard->count && target == 0; k++) {
                uint16_t node = shard->nodes[k];
                if (in(seen, node) || !in(usable, node))
                    continue;
                if (loads->across_pools && count_pool(&pool, shards, count, i)->leaders[node] >=
                                               count_pool(&pool, shards, count, i)->leaders[queue[at]])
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

static bool names_pools(const struct placement_shard *shards, size_t count, size_t first)
{
    return first < count && shards[first].pool != 0;
}

void placement_lead(const struct topology *topology, uint64_t usable, struct placement_shard *shards, size_t count,
                    size_t first)
{
    struct loads loads = {.across_pools = names_pools(shards, count, first)};
    struct pool_counts pool = {0};
    usable &= ~topology->dead;
    for (size_t at = first; loads.across_pools && at < count; at = pool.end)
        spread_leaders(usable, shards + at, count_pool(&pool, shards, count, at)->end - at, 0, &(struct loads){0});
    spread_leaders(usable, shards, count, first, &loads);
}

static void place(uint64_t usable, struct placement_shard *shards, size_t count, size_t first, struct loads *loads)
{
    uint32_t nodes = (uint32_t)__builtin_popcountll(usable);
    for (size_t i = first; i < count; i++)
        strike(usable, shards[i].wanted < nodes ? shards[i].wanted : nodes, &shards[i], loads);
    for (size_t i = first; i < count; i++)
        fill(usable, shards[i].wanted < nodes ? shards[i].wanted : nodes, &shards[i], loads, i + 1);
    for (size_t i = first; i < count; i++)
        while (separate(usable, &shards[i], loads, i + 1))
            continue;
    struct movable movable = {.shards = shards + first, .count = count - first};
    while (even_out(usable, &movable, loads))
        continue;
}

static void place_each_pool(uint64_t usable, struct placement_shard *shards, size_t count, size_t first,
                            struct loads *loads)
{
    struct pool_counts pool = {0};
    for (size_t at = first; at < count; at = pool.end) {
        (void)count_pool(&pool, shards, count, at);
        for (unsigned node = 0; node < PLACEMENT_NODES_MAX; node++) {
            loads->elsewhere[node] = loads->replicas[node] - pool.replicas[node];
            loads->replicas[node] = pool.replicas[node];
        }
        place(usable, shards, pool.end, at, loads);
        for (unsigned node = 0; node < PLACEMENT_NODES_MAX; node++) {
            loads->replicas[node] += loads->elsewhere[node];
            loads->elsewhere[node] = 0;
        }
    }
}

void placement_solve(const struct topology *topology, uint64_t usable, struct placement_shard *shards, size_t count,
                     size_t first)
{
    struct loads loads = {.topology = topology};
    usable &= ~UINT64_C(1);
    ASSERT(usable != 0 && first <= count);
    for (size_t i = 0; i < count; i++)
        for (uint32_t k = 0; k < shards[i].count; k++)
            loads.replicas[shards[i].nodes[k]]++;
    if (names_pools(shards, count, first))
        place_each_pool(usable, shards, count, first, &loads);
    place(usable, shards, count, first, &loads);
    placement_lead(topology, usable, shards, count, first);
}
