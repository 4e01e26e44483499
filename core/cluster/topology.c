#include "core/cluster/topology.h"

#include <string.h>

struct location {
    char zone[LABEL_WORD_BYTES_MAX + 1], host[LABEL_WORD_BYTES_MAX + 1];
};

static bool same_zone(const struct location *a, const struct location *b)
{
    return a->zone[0] != '\0' && strcmp(a->zone, b->zone) == 0;
}

/* Host names need to be unique only within a zone. */
static bool same_host(const struct location *a, const struct location *b)
{
    return a->host[0] != '\0' && strcmp(a->host, b->host) == 0 &&
           (a->zone[0] == '\0' || b->zone[0] == '\0' || same_zone(a, b));
}

/* A node that has not been measured yet counts as an average one. */
static void add_sizes(struct topology *self, const struct map *map, uint64_t nodes)
{
    uint64_t sum = 0, known = 0;
    for (uint16_t id = 1; id < TOPOLOGY_NODES_MAX; id++) {
        const struct map_node *node = (nodes >> id & 1) != 0 ? map_node_find(map, id) : NULL;
        self->capacity[id] = node == NULL ? 0 : node->capacity_bytes;
        sum += self->capacity[id];
        known += self->capacity[id] != 0;
    }
    for (unsigned id = 1; known != 0 && id < TOPOLOGY_NODES_MAX; id++)
        if (self->capacity[id] == 0)
            self->capacity[id] = sum / known;
    for (size_t i = 0; i < map->shard_count; i++)
        for (uint64_t rest = map_wanted(&map->shards[i]); rest != 0; rest &= rest - 1)
            self->bytes[__builtin_ctzll(rest)] += map->shards[i].bytes;
}

void topology_init(struct topology *self, const struct map *map, uint64_t nodes)
{
    struct location locations[TOPOLOGY_NODES_MAX] = {0};
    *self = (struct topology){0};
    for (size_t i = 0; i < map->node_count; i++) {
        const struct map_node *node = &map->nodes[i];
        if (node->id >= TOPOLOGY_NODES_MAX || (nodes >> node->id & 1) == 0)
            continue;
        labels_get(node->labels, LABEL_ZONE, locations[node->id].zone);
        labels_get(node->labels, LABEL_HOST, locations[node->id].host);
        self->dead |= (uint64_t)(node->absence == MAP_NODE_DEAD) << node->id;
        self->low_space |= (uint64_t)node->low_space << node->id;
    }
    if (map->balancing)
        add_sizes(self, map, nodes);
    for (unsigned a = 1; a < TOPOLOGY_NODES_MAX; a++)
        for (unsigned b = 1; b < TOPOLOGY_NODES_MAX; b++) {
            bool host = a != b && same_host(&locations[a], &locations[b]);
            bool zone = a != b && same_zone(&locations[a], &locations[b]);
            self->host[a] |= (uint64_t)host << b;
            self->zone[a] |= (uint64_t)(host || zone) << b;
        }
}

static unsigned count(uint64_t nodes)
{
    return (unsigned)__builtin_popcountll(nodes);
}

unsigned topology_crowding(const struct topology *self, unsigned node, uint64_t others)
{
    uint64_t neighbors = self->zone[node] & others;
    return neighbors == 0 ? 0 : count(neighbors) * (MAP_REPLICAS_MAX + 1) + count(self->host[node] & others);
}

uint64_t topology_destinations(const struct topology *self, uint64_t replicas, unsigned from, uint64_t candidates)
{
    uint64_t others = replicas & ~(UINT64_C(1) << from), found = 0;
    if (replicas == others)
        return 0;
    unsigned crowding = topology_crowding(self, from, others);
    for (uint64_t rest = candidates & ~replicas; rest != 0; rest &= rest - 1)
        if (topology_crowding(self, (unsigned)__builtin_ctzll(rest), others) <= crowding)
            found |= rest & -rest;
    return found;
}

uint32_t topology_fullness(const struct topology *self, unsigned node, uint64_t more)
{
    const uint64_t parts = (self->bytes[node] + more) / (self->capacity[node] / 1000000 + 1);
    return self->capacity[node] == 0 ? 0 : parts < UINT32_MAX ? (uint32_t)parts : UINT32_MAX;
}

static bool keeps_majority(const uint64_t domains[TOPOLOGY_NODES_MAX], uint64_t replicas)
{
    for (uint64_t rest = replicas; rest != 0; rest &= rest - 1)
        if (2 * (1 + count(domains[__builtin_ctzll(rest)] & replicas)) >= count(replicas))
            return false;
    return true;
}

enum topology_tolerance topology_tolerance(const struct topology *self, uint64_t replicas)
{
    if (keeps_majority(self->zone, replicas))
        return TOPOLOGY_TOLERATES_ZONE;
    return keeps_majority(self->host, replicas) ? TOPOLOGY_TOLERATES_HOST : TOPOLOGY_TOLERATES_NONE;
}
