/* The changes of the map that replace dead nodes and alter a pool's replica count. */
#ifndef CLUSTER_HEALING_INTERNAL_H
#define CLUSTER_HEALING_INTERNAL_H

#include "core/cluster/changes__.h"
#include "core/cluster/healing/target.h"

static inline uint64_t healing__bit(uint64_t node)
{
    return node < TOPOLOGY_NODES_MAX ? UINT64_C(1) << node : 0;
}

static inline uint16_t healing__first(uint64_t nodes)
{
    return (uint16_t)__builtin_ctzll(nodes);
}

/* 0 if the member is missing. */
static inline uint64_t healing__number(const json_t *object, const char *name)
{
    uint64_t number = 0;
    return change__number(json_object_get(object, name), &number) ? number : 0;
}

static inline json_t *healing__decimal(uint64_t number)
{
    return json_sprintf("%llu", (unsigned long long)number);
}

/* moves.c */
/* "nodes_observed": {"epoch", and the masks "dead", "recovered", "low_space" and "silent"}. */
enum sluice_status healing__observed(struct edit *edit) SLUICE_MUST_CHECK;
/* "replicas_replace": {"targets", "moves": [{"shard", "moving", "from", "bytes"}]}. */
enum sluice_status healing__replace(struct edit *edit) SLUICE_MUST_CHECK;
/* Reads the change's "targets": [{"node", "room", "total"}]. */
void healing__read_targets(const struct edit *edit, struct targets *out);
/* Gives the shard a replica on the best target, and updates `loads`. False: `lacking` says what that needs. */
bool healing__place(struct map *map, struct target_loads *loads, const struct targets *targets,
                    struct target_request request, char lacking[TARGET_TEXT_BYTES]);

/* resize.c. The change has "targets", and "shards": {ID: {"sound", "bytes"}} for those that have a leader. */
void healing__resize(struct edit *edit, struct map_pool *pool, uint32_t replicas);
/* A new pool may use pools of chunks that have fewer replicas than their names say. Returns whether it raised any. */
bool healing__raise_chunks(struct map *map, const struct map_pool *pool);

#endif
