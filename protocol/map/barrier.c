#include "protocol/map/barrier.h"

#include <jansson.h>
#include <stdio.h>
#include <string.h>

constexpr unsigned NODES_MAX = 64;

bool barrier_allows_change(const char *change)
{
    return change != NULL && (strcmp(change, "node_add") == 0 || strcmp(change, "node_remove") == 0 ||
                              strcmp(change, "node_replace") == 0);
}

static void describe(uint32_t level, uint64_t nodes, char out[BARRIER_TEXT_BYTES])
{
    char list[NODES_MAX * sizeof("63,")] = "";
    size_t size = 0;
    for (uint64_t rest = nodes; rest != 0; rest &= rest - 1)
        size += (size_t)snprintf(list + size, sizeof(list) - size, size == 0 ? "%d" : ", %d", __builtin_ctzll(rest));
    if (nodes == 0) {
        (void)snprintf(out, BARRIER_TEXT_BYTES, "the cluster is finishing its upgrade; try again");
        return;
    }
    const bool several = (nodes & (nodes - 1)) != 0;
    /* The members of a cluster at level 1 cannot change. */
    (void)snprintf(out, BARRIER_TEXT_BYTES,
                   "the cluster serves no data until its upgrade is finished: node%s %s %s not registered with "
                   "release " BARRIER_RELEASE " or later; stop all nodes, upgrade them and start them all; %s",
                   several ? "s" : "", list, several ? "have" : "has",
                   level > 1 ? "remove a lost node with `sluice cluster remove ID`"
                             : "start a lost node with its ID and an empty data directory");
}

void barrier_explain(const struct map *map, char out[BARRIER_TEXT_BYTES])
{
    if (map_image_closes(&map->image)) {
        (void)snprintf(out, BARRIER_TEXT_BYTES, "%s", map_image_explain(&map->image));
        return;
    }
    uint64_t nodes = 0;
    for (size_t i = 0; i < map->node_count; i++) {
        const struct map_node *node = &map->nodes[i];
        if ((node->state == MAP_NODE_UP || node->state == MAP_NODE_DRAINING) && node->level_max < BARRIER_LEVEL &&
            node->id < NODES_MAX)
            nodes |= UINT64_C(1) << node->id;
    }
    describe(map->level, nodes, out);
}

bool barrier_explain_status(const json_t *status, char out[BARRIER_TEXT_BYTES])
{
    const json_int_t level = json_integer_value(json_object_get(status, "level"));
    if (level <= 0 || level >= BARRIER_LEVEL)
        return false;
    const json_t *list = json_object_get(status, "nodes");
    uint64_t nodes = 0;
    for (size_t i = 0; i < json_array_size(list); i++) {
        json_int_t id = 0;
        json_int_t lowest = 0;
        json_int_t highest = 0;
        const char *state = "";
        if (json_unpack(json_array_get(list, i), "{s:I, s:s, s:[I, I]}", "id", &id, "membership", &state, "levels",
                        &lowest, &highest) == 0 &&
            (strcmp(state, "up") == 0 || strcmp(state, "draining") == 0) && highest < BARRIER_LEVEL && id > 0 &&
            id < NODES_MAX)
            nodes |= UINT64_C(1) << id;
    }
    describe((uint32_t)level, nodes, out);
    return true;
}
