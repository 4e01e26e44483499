/* A stage is a branch of a fan-in if its edges lead there, and nowhere else. A stage with further readers keeps its own
 * pace, because they may need every result that it can give. */
#include "core/lambda/fan_ins.h"

#include <stdlib.h>
#include <string.h>
#include <sys/param.h>

#include "core/lambda/lambda__.h"
#include "protocol/lambda/graph/stages.h"

#define BIT(vertex) (UINT64_C(1) << (vertex))

static const struct map_lambda *stage_of(const struct map *map, const char *graph, const struct graph_vertex *vertex)
{
    char name[GRAPH_STAGE_BYTES_MAX + 1];
    graph_stage_name(graph, vertex->name, name);
    return vertex->lambda == NULL ? NULL : map_lambda_find(map, name);
}

/* The longest of its fan-ins; 0: it has none. A registration is "fan-in TIMEOUT INPUTS". */
static uint64_t timeout_of(const struct map_lambda *stage)
{
    uint64_t timeout_ns = 0;
    for (size_t i = 0; stage != NULL && i < stage->watch_count; i++)
        if (map_watch_is_fan_in(stage->watches[i].kind, stage->watches[i].pattern))
            timeout_ns = MAX(timeout_ns, strtoull(stage->watches[i].pattern + strlen("fan-in"), NULL, 10));
    return timeout_ns;
}

/* Do the edges from `writers` end only where the stages of `path` read? */
static bool stays_on(const struct graph *graph, uint64_t writers, uint64_t path)
{
    for (const struct graph_edge *edge = graph->edges; edge < graph->edges + graph->edge_count; edge++) {
        const char *target = graph->vertices[edge->to].prefix;
        bool is_read = (writers & BIT(edge->from)) == 0;
        for (size_t i = 0; !is_read && i < graph->vertex_count; i++) {
            const char *prefix = graph->vertices[i].prefix;
            is_read = (path & BIT(i)) != 0 && strncmp(prefix, target, MIN(strlen(prefix), strlen(target))) == 0;
        }
        if (!is_read)
            return false;
    }
    return true;
}

/* The vertices that lead to this one, and to no other than those before and behind it. */
static uint64_t branches_of(const struct graph *graph, size_t fan_in)
{
    uint64_t before = 0, branches = 0;
    for (size_t i = 0; i < graph->vertex_count; i++)
        before |= i != fan_in && (graph_downstream(graph, i) & BIT(fan_in)) != 0 ? BIT(i) : 0;
    const uint64_t path = before | BIT(fan_in) | graph_downstream(graph, fan_in);
    for (size_t i = 0; i < graph->vertex_count; i++) {
        const uint64_t woken = graph_downstream(graph, i);
        if ((before & BIT(i)) != 0 && (woken & ~path) == 0 && stays_on(graph, BIT(i) | (woken & before), path))
            branches |= BIT(i);
    }
    return branches;
}

static bool skips(const struct map_lambda *stage)
{
    return stage != NULL && strcmp(map_lambda_order(stage), "latest") == 0;
}

/* A stage that has never written may turn out to write what a join reads. */
static bool may_be_joined(const struct map *map, const char *name, const struct graph *graph, uint64_t branches,
                          const struct map_lambda *stage)
{
    for (size_t i = 0; i < graph->vertex_count; i++) {
        const struct map_lambda *each = (branches & BIT(i)) == 0 ? NULL : stage_of(map, name, &graph->vertices[i]);
        if (each != NULL && (each->outputs == NULL || (skips(each) && stages_awaits(map, each, stage))))
            return true;
    }
    return false;
}

static bool has_other_join(const struct map *map, const char *name, const struct graph *graph, uint64_t branches,
                           const struct map_lambda *stage)
{
    for (size_t i = 0; i < graph->vertex_count; i++) {
        const struct map_lambda *each = (branches & BIT(i)) == 0 ? NULL : stage_of(map, name, &graph->vertices[i]);
        if (skips(each) && each->options.wait_for[0] != '\0' &&
            !lambda_options_join_alike(&each->options, &stage->options))
            return true;
    }
    return false;
}

static void add_branches(struct lambda_host *self, const struct map *map, const char *name, const struct graph *graph)
{
    struct delivery *delivery = &self->delivery;
    size_t groups[GRAPH_VERTICES_MAX] = {0};
    uint64_t added = 0;
    for (size_t fan_in = 0; fan_in < graph->vertex_count; fan_in++) {
        const uint64_t timeout_ns = timeout_of(stage_of(map, name, &graph->vertices[fan_in]));
        const uint64_t branches = timeout_ns == 0 ? 0 : branches_of(graph, fan_in);
        size_t group = delivery->branch_count;
        for (size_t i = 0; i < graph->vertex_count; i++) /* an earlier fan-in that leads to this one, or follows it */
            group = (branches & added & BIT(i)) != 0 ? groups[i] : group;
        for (size_t i = 0; i < graph->vertex_count; i++) {
            const struct map_lambda *stage = (branches & BIT(i)) == 0 ? NULL : stage_of(map, name, &graph->vertices[i]);
            struct lambda__slot *slot = skips(stage) ? lambda__slot_find(self, stage->name) : NULL;
            if (slot == NULL || (added & BIT(i)) != 0)
                continue;
            added |= BIT(i);
            groups[i] = group;
            atomic_store(&slot->branch_wait_ns, has_other_join(map, name, graph, branches, stage) ? timeout_ns : 0);
            delivery->branches[delivery->branch_count++] =
                (struct delivery_branch){.slot = slot,
                                         .group = group,
                                         .timeout_ns = timeout_ns,
                                         .may_be_joined = may_be_joined(map, name, graph, branches, stage)};
        }
    }
}

void lambda__fan_ins_follow(struct lambda_host *self, const struct map *map)
{
    struct delivery *delivery = &self->delivery;
    free(delivery->branches);
    delivery->branch_count = 0;
    /* Without memory, stages skip by themselves until the next map. */
    delivery->branches = calloc(map->lambda_count + 1, sizeof(*delivery->branches));
    for (size_t i = 0; delivery->branches != NULL && i < map->graph_count; i++) {
        const struct map_graph *entry = &map->graphs[i];
        size_t skipping = 0;
        for (size_t k = 0; k < map->lambda_count; k++)
            skipping += skips(&map->lambdas[k]) && graph_stage_of(entry->name, map->lambdas[k].name);
        struct graph *graph = NULL;
        char error[GRAPH_ERROR_BYTES];
        if (skipping > 1 &&
            graph_parse(entry->name, entry->document, strlen(entry->document), &graph, error) == SLUICE_OK)
            add_branches(self, map, entry->name, graph);
        graph_destroy(graph);
    }
    for (struct lambda__slot *slot = delivery->slots; slot != NULL; slot = slot->next) {
        bool is_branch = false;
        for (size_t i = 0; delivery->branches != NULL && i < delivery->branch_count; i++)
            is_branch |= delivery->branches[i].slot == slot;
        if (!is_branch)
            atomic_store(&slot->branch_wait_ns, 0);
    }
}
