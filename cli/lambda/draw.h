/* A graph as text: a tree of its vertices for terminals, and Graphviz. */
#ifndef CLI_DRAW_H
#define CLI_DRAW_H

#include "core/base/memory/buf.h"
#include "protocol/lambda/graph/graph.h"

/* One line of the tree: the vertex's name behind the branches that lead to it. `again`: it has a line of its own
 * elsewhere, with all that follows. */
typedef void (*draw_line)(void *arg, size_t vertex, const char *text, bool again);
void draw_tree(const struct graph *graph, draw_line line, void *arg);

/* What is written in a vertex's box below its name and prefix, and what beside an edge; NULL: nothing. Lines end with a
 * line feed. */
typedef const char *(*draw_words)(void *arg, size_t index);
void draw_dot(const struct graph *graph, const char *name, draw_words vertex_words, draw_words edge_words, void *arg,
              struct bytes *out);

#endif
