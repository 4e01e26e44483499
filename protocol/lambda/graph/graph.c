#include "protocol/lambda/graph/graph.h"

#include <jansson.h>
#include <stdarg.h>
#include <stdint.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "protocol/lambda/backfill/lambda_pins.h"
#include "protocol/text/bom.h"
#include "protocol/wire.h"

struct reading {
    struct graph *graph;
    char *error;
};

__attribute__((format(printf, 2, 3))) static enum sluice_status refuse(const struct reading *reading,
                                                                       const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    vsnprintf(reading->error, GRAPH_ERROR_BYTES, format, arguments);
    va_end(arguments);
    return SLUICE_INVALID;
}

static enum sluice_status no_memory(const struct reading *reading)
{
    snprintf(reading->error, GRAPH_ERROR_BYTES, "no memory for the graph");
    return SLUICE_MEMORY;
}

/* One dot parts a graph from its vertex in a stage's name, so neither has one. */
static bool name_good(const char *name)
{
    size_t size = name == NULL ? 0 : strlen(name);
    return size > 0 && size <= GRAPH_NAME_BYTES_MAX &&
           strspn(name, "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789_-") == size;
}

/* Is it a member of a vertex that overrides or adds to the manifest of its lambda? */
static bool is_stage_member(const char *name)
{
    return lambda_option_find(name) != NULL || strcmp(name, "order") == 0 || strcmp(name, "from") == 0 ||
           strcmp(name, LAMBDA_PINS) == 0;
}

static void note_option(struct graph *graph, const char *name)
{
    if (lambda_option_level(name) >= lambda_option_level(graph->needs_options))
        graph->needs_options = name;
}

/* Says which member nobody knows: a typing mistake must not go unseen. `known` ends with NULL. */
static enum sluice_status members_known(const struct reading *reading, const char *place, const json_t *object,
                                        const char *const *known, bool stage, const char *words)
{
    const char *name;
    json_t *value;
    json_object_foreach((json_t *)(uintptr_t)object, name, value)
    {
        size_t i = 0;
        while (known[i] != NULL && strcmp(known[i], name) != 0)
            i++;
        if (stage && is_stage_member(name))
            note_option(reading->graph, name);
        else if (known[i] == NULL)
            return refuse(reading, "%s has no \"%.32s\"; known are %s", place, name, words);
    }
    return SLUICE_OK;
}

/* ---- Vertices ---- */

/* Plain bytes that keys may begin with. JSON is UTF-8 already. */
static enum sluice_status read_prefix(const struct reading *reading, const char *place, const json_t *value,
                                      struct graph_vertex *vertex)
{
    const char *text = json_string_value(value);
    if (text != NULL && text[0] == '/')
        text++; /* as in keys */
    if (text == NULL || text[0] == '\0')
        return refuse(reading, "%s.prefix must be a key prefix, such as \"farm/\"", place);
    if (strlen(text) > WIRE_KEY_BYTES_MAX)
        return refuse(reading, "%s.prefix is longer than the limit of %u bytes for a key", place, WIRE_KEY_BYTES_MAX);
    for (const char *at = text; *at != '\0'; at++)
        if ((unsigned char)*at < 0x20 || *at == 0x7f)
            return refuse(reading, "%s.prefix has a control character, which no key has", place);
    if (strncmp(text, "_sluice/", 8) == 0 || strcmp(text, "_sluice") == 0)
        return refuse(reading, "%s.prefix: keys below _sluice/ are reserved for the store", place);
    vertex->prefix = text;
    return SLUICE_OK;
}

static enum sluice_status read_lambda(const struct reading *reading, const char *place, const json_t *item,
                                      struct graph_vertex *vertex)
{
    const json_t *lambda = json_object_get(item, "lambda"), *config = json_object_get(item, "config");
    if (lambda != NULL && (!json_is_string(lambda) || json_string_length(lambda) == 0))
        return refuse(reading, "%s.lambda must be the name of an uploaded lambda; leave it out where nothing runs",
                      place);
    if (config != NULL && !json_is_object(config))
        return refuse(reading, "%s.config must be a JSON object, given to the lambda's initialize", place);
    if (config != NULL && lambda == NULL)
        return refuse(reading, "%s.config is for a lambda, and the vertex names none", place);
    const char *name;
    json_t *value;
    json_object_foreach((json_t *)(uintptr_t)item, name, value)
    {
        if (lambda == NULL && is_stage_member(name))
            return refuse(reading, "%s.%s is for a lambda, and the vertex names none", place, name);
    }
    char error[LAMBDA_OPTION_ERROR_BYTES];
    if (!lambda_options_read(&(struct lambda_options){0}, item, error, sizeof(error)))
        return refuse(reading, "%s.%s", place, error);
    vertex->json = item;
    vertex->lambda = json_string_value(lambda);
    vertex->config = config == NULL ? strdup("{}") : json_dumps(config, JSON_COMPACT);
    return vertex->config == NULL ? no_memory(reading) : SLUICE_OK;
}

static enum sluice_status read_vertex(const struct reading *reading, const json_t *item, size_t index)
{
    static const char *const known[] = {"name", "prefix", "lambda", "config", "description", NULL};
    struct graph *graph = reading->graph;
    struct graph_vertex *vertex = &graph->vertices[index];
    char place[32];
    snprintf(place, sizeof(place), "vertices[%zu]", index);
    if (!json_is_object(item))
        return refuse(reading, "%s must be a JSON object such as {\"name\": \"small\", \"prefix\": \"farm/\"}", place);
    enum sluice_status status =
        members_known(reading, place, item, known, true,
                      "name, prefix, lambda, config, description, order, from, pins" LAMBDA_OPTION_NAMES);
    if (status != SLUICE_OK)
        return status;
    vertex->name = json_string_value(json_object_get(item, "name"));
    if (!name_good(vertex->name))
        return refuse(reading, "%s.name must have 1 to %u of the characters a-z A-Z 0-9 _ -", place,
                      GRAPH_NAME_BYTES_MAX);
    for (size_t i = 0; i < index; i++)
        if (strcmp(graph->vertices[i].name, vertex->name) == 0)
            return refuse(reading, "%s.name: vertices[%zu] is called \"%s\" already", place, i, vertex->name);
    status = read_prefix(reading, place, json_object_get(item, "prefix"), vertex);
    return status == SLUICE_OK ? read_lambda(reading, place, item, vertex) : status;
}

static enum sluice_status read_vertices(const struct reading *reading, const json_t *document)
{
    const json_t *array = json_object_get(document, "vertices");
    struct graph *graph = reading->graph;
    enum sluice_status status = SLUICE_OK;
    if (!json_is_array(array) || json_array_size(array) == 0 || json_array_size(array) > GRAPH_VERTICES_MAX)
        return refuse(reading, "vertices must be an array of 1 to %u objects", GRAPH_VERTICES_MAX);
    for (size_t i = 0; status == SLUICE_OK && i < json_array_size(array); i++) {
        graph->vertex_count = i + 1;
        status = read_vertex(reading, json_array_get(array, i), i);
    }
    return status;
}

/* ---- Edges ---- */

static enum sluice_status read_end(const struct reading *reading, const char *place, const json_t *item,
                                   const char *which, size_t *out)
{
    const struct graph *graph = reading->graph;
    const char *name = json_string_value(json_object_get(item, which));
    if (name == NULL)
        return refuse(reading, "%s.%s must be the name of a vertex", place, which);
    for (*out = 0; *out < graph->vertex_count; (*out)++)
        if (strcmp(graph->vertices[*out].name, name) == 0)
            return SLUICE_OK;
    return refuse(reading, "%s.%s: there is no vertex \"%.64s\"", place, which, name);
}

static enum sluice_status read_edge(const struct reading *reading, const json_t *item, size_t index)
{
    static const char *const known[] = {"from", "to", "loop", "description", NULL};
    struct graph *graph = reading->graph;
    struct graph_edge *edge = &graph->edges[index];
    const json_t *loop = json_object_get(item, "loop");
    char place[32];
    snprintf(place, sizeof(place), "edges[%zu]", index);
    if (!json_is_object(item))
        return refuse(reading, "%s must be a JSON object such as {\"from\": \"small\", \"to\": \"shown\"}", place);
    enum sluice_status status = members_known(reading, place, item, known, false, "from, to, loop, description");
    if (status == SLUICE_OK)
        status = read_end(reading, place, item, "from", &edge->from);
    if (status == SLUICE_OK)
        status = read_end(reading, place, item, "to", &edge->to);
    if (status != SLUICE_OK)
        return status;
    if (loop != NULL && !json_is_boolean(loop))
        return refuse(reading, "%s.loop must be true or false", place);
    edge->loop = json_is_true(loop);
    if (graph->vertices[edge->from].lambda == NULL)
        return refuse(reading, "%s.from: \"%s\" has no lambda, so no edge can start there", place,
                      graph->vertices[edge->from].name);
    for (size_t i = 0; i < index; i++)
        if (graph->edges[i].from == edge->from && graph->edges[i].to == edge->to)
            return refuse(reading, "%s: edges[%zu] leads from \"%s\" to \"%s\" already", place, i,
                          graph->vertices[edge->from].name, graph->vertices[edge->to].name);
    return SLUICE_OK;
}

static enum sluice_status read_edges(const struct reading *reading, const json_t *document)
{
    const json_t *array = json_object_get(document, "edges");
    enum sluice_status status = SLUICE_OK;
    if (array == NULL)
        return SLUICE_OK;
    if (!json_is_array(array) || json_array_size(array) > GRAPH_EDGES_MAX)
        return refuse(reading, "edges must be an array of at most %u connections between vertices", GRAPH_EDGES_MAX);
    for (size_t i = 0; status == SLUICE_OK && i < json_array_size(array); i++) {
        reading->graph->edge_count = i + 1;
        status = read_edge(reading, json_array_get(array, i), i);
    }
    return status;
}

/* ---- Circles ---- */

/* Does the edge wake the vertex? All that watch a prefix are woken by what is written there. */
static bool wakes(const struct graph *graph, const struct graph_edge *edge, size_t vertex)
{
    return !edge->loop && graph->vertices[vertex].lambda != NULL &&
           strcmp(graph->vertices[vertex].prefix, graph->vertices[edge->to].prefix) == 0;
}

/* Any edge by which `from` wakes one of the vertices in the mask; NULL none. */
static const struct graph_edge *way_on(const struct graph *graph, size_t from, uint64_t mask, size_t *to)
{
    for (size_t i = 0; i < graph->edge_count; i++)
        for (*to = 0; graph->edges[i].from == from && *to < graph->vertex_count; (*to)++)
            if ((mask >> *to & 1) != 0 && wakes(graph, &graph->edges[i], *to))
                return &graph->edges[i];
    return NULL;
}

/* What is left when vertices that lead nowhere are taken away again and again is circles, and what leads to them. */
static enum sluice_status check_circles(const struct reading *reading)
{
    _Static_assert(GRAPH_VERTICES_MAX <= 64, "vertices are the bits of a mask");
    const struct graph *graph = reading->graph;
    uint64_t left = graph->vertex_count == 64 ? UINT64_MAX : (UINT64_C(1) << graph->vertex_count) - 1, before;
    size_t to = 0;
    do {
        before = left;
        for (size_t i = 0; i < graph->vertex_count; i++)
            if ((left >> i & 1) != 0 && way_on(graph, i, left, &to) == NULL)
                left &= ~(UINT64_C(1) << i);
    } while (left != before);
    if (left == 0)
        return SLUICE_OK;
    /* From anywhere in there, sooner or later one is in a circle. */
    const struct graph_edge *edge = NULL;
    size_t at = (size_t)__builtin_ctzll(left), used = 0;
    for (size_t i = 0; i < graph->vertex_count; i++, at = to)
        (void)way_on(graph, at, left, &to);
    char way[200] = "";
    for (size_t start = at; edge == NULL || at != start; at = to) {
        edge = way_on(graph, at, left, &to);
        if (used < sizeof(way))
            used += (size_t)snprintf(way + used, sizeof(way) - used, "%s -> ", graph->vertices[at].name);
    }
    return refuse(reading,
                  "edges[%zu] closes a cycle, %s%s, in which events would run forever; if the lambdas end the cycle, "
                  "mark the edge with \"loop\": true",
                  (size_t)(edge - graph->edges), way, used < sizeof(way) ? graph->vertices[at].name : "...");
}

uint64_t graph_downstream(const struct graph *self, size_t vertex)
{
    uint64_t woken = 0, before;
    do {
        before = woken;
        for (size_t i = 0; i < self->edge_count; i++) {
            const struct graph_edge unmarked = {.from = self->edges[i].from, .to = self->edges[i].to};
            bool reached = unmarked.from == vertex || (woken >> unmarked.from & 1) != 0;
            for (size_t to = 0; reached && to < self->vertex_count; to++)
                woken |= (uint64_t)wakes(self, &unmarked, to) << to;
        }
    } while (woken != before);
    return woken;
}

bool graph_in_cycle(const struct graph *self, size_t vertex)
{
    return (graph_downstream(self, vertex) >> vertex & 1) != 0;
}

/* ---- The whole ---- */

void graph_strip(json_t *answer)
{
    static const char *const told[] = {"state", "stages", "times", "flows", "warning"};
    for (size_t i = 0; i < sizeof(told) / sizeof(told[0]); i++)
        json_object_del(answer, told[i]);
}

static enum sluice_status read_document(const struct reading *reading, const char *name, json_t *document)
{
    static const char *const known[] = {"vertices", "edges", "description", "cut", NULL};
    char error[LAMBDA_OPTION_ERROR_BYTES];
    if (!name_good(name))
        return refuse(reading, "a graph's name must have 1 to %u of the characters a-z A-Z 0-9 _ -",
                      GRAPH_NAME_BYTES_MAX);
    if (!json_is_object(document))
        return refuse(reading, "a graph must be a JSON object with \"vertices\" and \"edges\"");
    const json_t *own = json_object_get(document, "name");
    if (own != NULL && (!json_is_string(own) || strcmp(json_string_value(own), name) != 0))
        return refuse(reading, "name: the document names a graph other than \"%s\"", name);
    json_object_del(document, "name");
    graph_strip(document);
    enum sluice_status status =
        members_known(reading, "a graph", document, known, false, "vertices, edges, description, cut");
    if (status == SLUICE_OK && !lambda_options_read(&(struct lambda_options){0}, document, error, sizeof(error)))
        status = refuse(reading, "%s", error);
    if (json_object_get(document, "cut") != NULL)
        note_option(reading->graph, "cut");
    if (status == SLUICE_OK)
        status = read_vertices(reading, document);
    if (status == SLUICE_OK)
        status = read_edges(reading, document);
    return status == SLUICE_OK ? check_circles(reading) : status;
}

enum sluice_status graph_parse(const char *name, const char *json, size_t size, struct graph **out,
                               char error[GRAPH_ERROR_BYTES])
{
    json_error_t where;
    struct reading reading = {.error = error};
    if (size > GRAPH_BYTES_MAX)
        return refuse(&reading, "a graph has at most %u KiB; this one has %zu bytes", GRAPH_BYTES_MAX >> 10, size);
    reading.graph = calloc(1, sizeof(*reading.graph));
    if (reading.graph == NULL)
        return no_memory(&reading);
    enum sluice_status status;
    reading.graph->document = bom_json_load(json, size, JSON_REJECT_DUPLICATES, &where);
    if (reading.graph->document != NULL)
        status = read_document(&reading, name, reading.graph->document);
    else if (json_error_code(&where) == json_error_out_of_memory)
        status = no_memory(&reading);
    else
        status = refuse(&reading, "line %d, column %d: a graph must be a JSON object: %s", where.line, where.column,
                        where.text);
    if (status == SLUICE_OK) {
        *out = reading.graph;
        return SLUICE_OK;
    }
    graph_destroy(reading.graph);
    return status;
}

void graph_destroy(struct graph *self)
{
    if (self == NULL)
        return;
    for (size_t i = 0; i < self->vertex_count; i++)
        free(self->vertices[i].config);
    json_decref(self->document);
    free(self);
}

char *graph_text(const struct graph *self)
{
    return json_dumps(self->document, JSON_COMPACT);
}

void graph_stage_options(const struct graph *self, const struct graph_vertex *vertex, struct lambda_options *options)
{
    /* graph_parse has checked both. */
    (void)lambda_options_read(options, self->document, NULL, 0);
    (void)lambda_options_read(options, vertex->json, NULL, 0);
}

void graph_stage_name(const char *graph, const char *vertex, char out[GRAPH_STAGE_BYTES_MAX + 1])
{
    snprintf(out, GRAPH_STAGE_BYTES_MAX + 1, "%s.%s", graph, vertex);
}

bool graph_stage_of(const char *graph, const char *lambda)
{
    size_t size = strlen(graph);
    return strncmp(graph, lambda, size) == 0 && lambda[size] == '.';
}
