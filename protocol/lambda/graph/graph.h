/* A pipeline of lambdas as one document, and what can be said of it without knowing the cluster.
 *
 * {"vertices": [{"name": "small", "prefix": "farm/", "lambda": "thumbnail", "config": {"into": "small"}},
 *               {"name": "shown", "prefix": "small/"}],
 *  "edges": [{"from": "small", "to": "shown"}]}
 *
 * A vertex is a place: keys that begin with its prefix, and the lambda that runs when they change; without one it only
 * names what others write. An edge says that the lambda of `from` writes below the prefix of `to`. */
#ifndef SLUICE_GRAPH_H
#define SLUICE_GRAPH_H

#include <stdbool.h>
#include <stddef.h>

#include "api/sluice_status.h"
#include "protocol/lambda/options/lambda_options.h"

struct json_t;

#define GRAPH_BYTES_MAX    (64u << 10) /* of a document, since the cluster map holds it */
#define GRAPH_VERTICES_MAX 64u
#define GRAPH_EDGES_MAX    256u
#define GRAPH_ERROR_BYTES  512u
/* A stage runs as the lambda GRAPH.VERTEX, whose name has at most 48 bytes. */
#define GRAPH_NAME_BYTES_MAX  23u
#define GRAPH_STAGE_BYTES_MAX (2 * GRAPH_NAME_BYTES_MAX + 1)

struct graph_vertex {
    const char *name, *prefix;
    const char *lambda;        /* NULL: nothing runs there */
    char *config;              /* JSON text, as the map keeps that of a lambda */
    const struct json_t *json; /* the vertex in the document */
};
struct graph_edge {
    size_t from, to; /* index into vertices */
    bool loop;       /* it may close a circle */
};
struct graph {
    struct json_t *document; /* what its texts lie in */
    struct graph_vertex vertices[GRAPH_VERTICES_MAX];
    size_t vertex_count;
    struct graph_edge edges[GRAPH_EDGES_MAX];
    size_t edge_count;
    const char *needs_options; /* the option in the document that needs the highest cluster level; NULL: none */
};

/* INVALID with a sentence in `error` that begins with the place in the document. What an answer has besides it (name,
 * state, stages, times, flows) is passed over, so that an answer can be sent back. graph_destroy frees. */
enum sluice_status graph_parse(const char *name, const char *json, size_t size, struct graph **out,
                               char error[GRAPH_ERROR_BYTES]) SLUICE_MUST_CHECK;
void graph_destroy(struct graph *self);
/* Takes out what an answer has besides the document: with it that of a large graph is longer than a document may be. */
void graph_strip(struct json_t *answer);
/* The document in the form in which the map keeps it (heap; free it). NULL when memory is out. */
char *graph_text(const struct graph *self);
/* Changes the options of a vertex's lambda into those of its stage: the graph overrides the lambda, and the vertex
 * overrides both. */
void graph_stage_options(const struct graph *self, const struct graph_vertex *vertex, struct lambda_options *options);
/* The vertices that this one's writes wake, directly or through others, as the bits of a mask. */
uint64_t graph_downstream(const struct graph *self, size_t vertex);
/* Can what the vertex writes wake it again? In a graph that was accepted, every such cycle has a marked edge. */
bool graph_in_cycle(const struct graph *self, size_t vertex);
/* The lambda as which a vertex runs. */
void graph_stage_name(const char *graph, const char *vertex, char out[GRAPH_STAGE_BYTES_MAX + 1]);
/* Does this lambda's name say that it is a stage of the graph? */
bool graph_stage_of(const char *graph, const char *lambda);

#endif
