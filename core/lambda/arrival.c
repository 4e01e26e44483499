/* How long events of a pipeline take from its first put to where they get: to a stage, once it has done with them, and
 * to the places that it alone writes to, where nothing runs that could tell. And how many go over each edge, and how
 * long one step takes. */
#include <jansson.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/crc.h"
#include "core/lambda/delivery/feed__.h"
#include "core/lambda/fan_ins.h"
#include "protocol/lambda/graph/graph.h"

void lambda__arrivals_free(struct lambda__slot *slot)
{
    for (size_t i = 0; i < slot->arrival_count; i++)
        free(slot->arrivals[i].prefix);
    free(slot->arrivals);
    slot->arrivals = NULL;
    slot->arrival_count = 0;
}

/* What was counted of a vertex stays where the graph still has it. The stage's own one may be at the end of an edge
 * too. */
static struct lambda__arrival arrival_of(const struct lambda__slot *slot, const struct graph_vertex *vertex,
                                         const char *prefix)
{
    struct lambda__arrival arrival = {.prefix = prefix == NULL ? NULL : strdup(prefix), .ends = vertex->lambda == NULL};
    for (size_t i = 0; i < slot->arrival_count; i++) {
        const struct lambda__arrival *former = &slot->arrivals[i];
        if (strcmp(former->vertex, vertex->name) != 0 || (former->prefix == NULL) != (prefix == NULL))
            continue;
        arrival.step = former->step;
        if (former->ends == arrival.ends)
            arrival.time = former->time;
    }
    memcpy(arrival.vertex, vertex->name, strlen(vertex->name) + 1);
    return arrival;
}

/* The stage's own vertex comes first, then those that it writes to. */
static void slot_follow(struct lambda__slot *slot, const struct graph *graph, uint32_t crc)
{
    const char *own = strchr(slot->name, '.') + 1;
    struct lambda__slot fresh = {.arrivals = calloc(graph->edge_count + 1, sizeof(*fresh.arrivals))};
    if (fresh.arrivals == NULL)
        return; /* figures alone are at stake; the next map tries again */
    for (size_t i = 0; i < graph->vertex_count; i++) {
        if (graph->vertices[i].lambda == NULL || strcmp(graph->vertices[i].name, own) != 0)
            continue;
        fresh.arrivals[fresh.arrival_count++] = arrival_of(slot, &graph->vertices[i], NULL);
        atomic_store(&slot->cycles, graph_in_cycle(graph, i));
    }
    for (size_t i = 0; i < graph->edge_count && fresh.arrival_count > 0; i++) {
        const struct graph_vertex *to = &graph->vertices[graph->edges[i].to];
        if (strcmp(graph->vertices[graph->edges[i].from].name, own) != 0)
            continue;
        fresh.arrivals[fresh.arrival_count] = arrival_of(slot, to, to->prefix);
        fresh.arrival_count += fresh.arrivals[fresh.arrival_count].prefix != NULL;
    }
    lambda__arrivals_free(slot);
    slot->arrivals = fresh.arrivals;
    slot->arrival_count = fresh.arrival_count;
    slot->graph_crc = crc;
}

void lambda__arrivals_follow(struct lambda_host *self, const struct map *map)
{
    lambda__fan_ins_follow(self, map);
    for (size_t i = 0; i < map->graph_count; i++) {
        const struct map_graph *entry = &map->graphs[i];
        size_t size = strlen(entry->document);
        uint32_t crc = crc32c(entry->document, size);
        struct graph *graph = NULL;
        char error[GRAPH_ERROR_BYTES];
        for (struct lambda__slot *slot = self->delivery.slots; slot != NULL; slot = slot->next) {
            if (!slot->present || !graph_stage_of(entry->name, slot->name) ||
                (slot->arrivals != NULL && slot->graph_crc == crc))
                continue;
            if (graph == NULL && graph_parse(entry->name, entry->document, size, &graph, error) != SLUICE_OK)
                break; /* of a later release, or no memory */
            slot_follow(slot, graph, crc);
        }
        graph_destroy(graph);
    }
}

json_t *lambda__arrivals_json(const struct lambda__slot *slot, bool steps)
{
    json_t *out = json_object();
    for (size_t i = 0; i < slot->arrival_count; i++) {
        const struct lambda__arrival *arrival = &slot->arrivals[i];
        const struct graph_time *time = steps ? &arrival->step : &arrival->time;
        if (graph_time_count(time) > 0)
            json_object_set_new(out, arrival->vertex, graph_time_json(time));
    }
    return out;
}
