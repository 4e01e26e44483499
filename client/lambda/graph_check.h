/* The rules of a graph that depend on what its stages register. `sluice apply` checks them ahead of the gateway. */
#ifndef CLIENT_GRAPH_CHECK_H
#define CLIENT_GRAPH_CHECK_H

#include <jansson.h>

#include "protocol/lambda/graph/graph.h"

/* Zero-initialize it. A function that returns false has set `error`. */
struct graph_check {
    char error[GRAPH_ERROR_BYTES];
};

/* A stage may watch only the keys of its vertex. */
bool graph_check_watch(struct graph_check *self, const struct graph *graph, size_t vertex, int kind, const char *text);
/* Does the `former` document of the graph, which may be NULL, give this vertex the same backfill? */
bool graph_check_same_backfill(const json_t *former, const struct graph_vertex *vertex);

#endif
