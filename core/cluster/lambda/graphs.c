/* Graphs: a document and the lambdas that are its stages, which come, change and go in one change of the map. */
#include <stdlib.h>
#include <string.h>

#include "core/cluster/changes__.h"
#include "protocol/lambda/graph/graph.h"

static const json_t *stage_named(const json_t *stages, const char *name)
{
    size_t i;
    const json_t *stage;
    json_array_foreach((json_t *)(uintptr_t)stages, i, stage)
    {
        const char *its = json_string_value(json_object_get(stage, "name"));
        if (its != NULL && strcmp(its, name) == 0)
            return stage;
    }
    return NULL;
}

/* Is it there as the change wants it? One without a digest is to stay as it is; one with the same version is this very
 * change, which came twice. */
static bool stage_stays(struct edit *edit, const json_t *stage, const char *name)
{
    const struct map_lambda *lambda = map_lambda_find(edit->next, name);
    const char *sha256 = json_string_value(json_object_get(stage, "sha256"));
    uint64_t version = 0;
    bool same = lambda != NULL && lambda->image != NULL &&
                change__number(json_object_get(stage, "version"), &version) && version == lambda->version;
    if (sha256 != NULL)
        return same && strcmp(sha256, lambda->sha256) == 0;
    if (!same)
        change__refuse(edit, SLUICE_CONFLICT, "%s was changed by another client meanwhile; apply the graph again",
                       name);
    return same;
}

static enum sluice_status put_stage(struct edit *edit, const json_t *stages, const char *name, const char *lambda)
{
    json_t *change = edit->document;
    const json_t *stage = stage_named(stages, name);
    const char *image = json_string_value(json_object_get(stage, "image"));
    if (map_lambda_find(edit->next, lambda) == NULL) {
        change__refuse(edit, SLUICE_CONFLICT, "the lambda %s was removed meanwhile; %s needs it", lambda, name);
        return SLUICE_OK;
    }
    if (image == NULL || strcmp(image, lambda) != 0) {
        change__refuse(edit, SLUICE_INVALID, "graph_put does not say how %s becomes the stage %s", lambda, name);
        return SLUICE_OK;
    }
    if (stage_stays(edit, stage, name) || edit->change->outcome != SLUICE_OK)
        return SLUICE_OK;
    edit->document = (json_t *)(uintptr_t)stage;
    enum sluice_status status = change__lambda_put(edit);
    edit->document = change;
    return status;
}

static bool has_stage(const struct graph *graph, const char *name, const char *lambda)
{
    char stage[GRAPH_STAGE_BYTES_MAX + 1];
    for (size_t i = 0; graph != NULL && i < graph->vertex_count; i++) {
        graph_stage_name(name, graph->vertices[i].name, stage);
        if (graph->vertices[i].lambda != NULL && strcmp(stage, lambda) == 0)
            return true;
    }
    return false;
}

/* Stages that the document has no more. `graph` NULL: all. */
static void remove_stages(struct map *map, const char *name, const struct graph *graph)
{
    for (size_t i = map->lambda_count; i > 0; i--) {
        struct map_lambda *lambda = &map->lambdas[i - 1];
        if (lambda->image != NULL && graph_stage_of(name, lambda->name) && !has_stage(graph, name, lambda->name))
            change__lambda_remove(map, lambda);
    }
}

static enum sluice_status put_document(struct edit *edit, const char *name, const struct graph *graph)
{
    struct map *map = edit->next;
    struct map_graph *entry = map_graph_find(map, name);
    if (entry == NULL && map->graph_count >= MAP_GRAPHS_MAX) {
        change__refuse(edit, SLUICE_CONFLICT, "a cluster has at most %u graphs; remove one", MAP_GRAPHS_MAX);
        return SLUICE_OK;
    }
    if (entry == NULL) {
        struct map_graph *graphs = reallocarray(map->graphs, map->graph_count + 1, sizeof(*graphs));
        if (graphs == NULL)
            return SLUICE_MEMORY;
        map->graphs = graphs;
        entry = &graphs[map->graph_count];
        *entry = (struct map_graph){.name = strdup(name)};
        if (entry->name == NULL)
            return SLUICE_MEMORY;
        map->graph_count++;
    }
    free(entry->document);
    entry->document = graph_text(graph);
    return entry->document == NULL ? SLUICE_MEMORY : SLUICE_OK;
}

enum sluice_status change__graph_put(struct edit *edit)
{
    char error[GRAPH_ERROR_BYTES], stage[GRAPH_STAGE_BYTES_MAX + 1];
    const char *name = json_string_value(json_object_get(edit->document, "name"));
    const char *document = json_string_value(json_object_get(edit->document, "document"));
    const json_t *stages = json_object_get(edit->document, "stages");
    struct graph *graph = NULL;
    if (name == NULL || document == NULL) {
        change__refuse(edit, SLUICE_INVALID, "graph_put needs a name and a document");
        return SLUICE_OK;
    }
    enum sluice_status status = graph_parse(name, document, strlen(document), &graph, error);
    if (status == SLUICE_OK && map_option_admit(edit->next, graph->needs_options, error, sizeof(error)) != SLUICE_OK) {
        graph_destroy(graph);
        status = SLUICE_INVALID; /* as in releases that do not know the member */
    }
    if (status != SLUICE_OK) {
        change__refuse(edit, status, "%s", error);
        return status == SLUICE_MEMORY ? status : SLUICE_OK;
    }
    remove_stages(edit->next, name, graph);
    for (size_t i = 0; i < graph->vertex_count && status == SLUICE_OK && edit->change->outcome == SLUICE_OK; i++) {
        graph_stage_name(name, graph->vertices[i].name, stage);
        if (graph->vertices[i].lambda != NULL)
            status = put_stage(edit, stages, stage, graph->vertices[i].lambda);
    }
    if (status == SLUICE_OK && edit->change->outcome == SLUICE_OK)
        status = put_document(edit, name, graph);
    graph_destroy(graph);
    return status;
}

enum sluice_status change__graph_delete(struct edit *edit)
{
    const char *name = json_string_value(json_object_get(edit->document, "name"));
    struct map *map = edit->next;
    struct map_graph *graph = name == NULL ? NULL : map_graph_find(map, name);
    if (graph == NULL) {
        change__refuse(edit, SLUICE_NOT_FOUND, "there is no such graph");
        return SLUICE_OK;
    }
    remove_stages(map, name, NULL);
    free(graph->name);
    free(graph->document);
    memmove(graph, graph + 1, (map->graph_count - (size_t)(graph - map->graphs) - 1) * sizeof(*graph));
    map->graph_count--;
    return SLUICE_OK;
}
