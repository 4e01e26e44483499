#include "cli/lambda/draw.h"

#include <stdio.h>
#include <string.h>

#include "cli/common/cli.h"
#include "core/base/panic.h"

/* Branches take four columns a level. */
#define BRANCH_BYTES (4 * GRAPH_VERTICES_MAX + 1)
#define LINE_BYTES   (BRANCH_BYTES + GRAPH_NAME_BYTES_MAX + 32)

struct drawing {
    const struct graph *graph;
    draw_line line;
    void *arg;
    bool drawn[GRAPH_VERTICES_MAX];
};

/* `lead` stands before what follows the vertex. */
static void draw_below(struct drawing *self, size_t vertex, const char *lead)
{
    const struct graph *graph = self->graph;
    size_t left = 0;
    for (size_t i = 0; i < graph->edge_count; i++)
        left += graph->edges[i].from == vertex;
    for (size_t i = 0; i < graph->edge_count; i++) {
        const struct graph_edge *edge = &graph->edges[i];
        char text[LINE_BYTES], deeper[BRANCH_BYTES];
        if (edge->from != vertex)
            continue;
        bool again = self->drawn[edge->to];
        left--;
        snprintf(text, sizeof(text), "%s%s %s%s", lead, left == 0 ? "`->" : "|->", graph->vertices[edge->to].name,
                 edge->loop ? " (loop)"
                 : again    ? " (see there)"
                            : "");
        self->line(self->arg, edge->to, text, again);
        if (again)
            continue;
        self->drawn[edge->to] = true;
        snprintf(deeper, sizeof(deeper), "%s%s", lead, left == 0 ? "    " : "|   ");
        draw_below(self, edge->to, deeper);
    }
}

static void draw_from(struct drawing *self, size_t vertex)
{
    self->drawn[vertex] = true;
    self->line(self->arg, vertex, self->graph->vertices[vertex].name, false);
    draw_below(self, vertex, "");
}

void draw_tree(const struct graph *graph, draw_line line, void *arg)
{
    struct drawing self = {.graph = graph, .line = line, .arg = arg};
    bool led_to[GRAPH_VERTICES_MAX] = {false};
    for (size_t i = 0; i < graph->edge_count; i++)
        led_to[graph->edges[i].to] |= !graph->edges[i].loop;
    for (size_t i = 0; i < graph->vertex_count; i++)
        if (!led_to[i] && !self.drawn[i])
            draw_from(&self, i);
    /* Without the marked edges there is no circle, so that every vertex hangs on one that nothing leads to. */
    for (size_t i = 0; i < graph->vertex_count; i++)
        ASSERT(self.drawn[i]);
}

/* Quoted as Graphviz reads it; a line feed becomes a centred line. */
static void append_quoted(struct bytes *out, const char *text)
{
    for (; *text != '\0'; text++) {
        const char *coded = *text == '"' ? "\\\"" : *text == '\\' ? "\\\\" : *text == '\n' ? "\\n" : NULL;
        cli_must_status(coded != NULL ? bytes_append(out, coded, 2) : bytes_append(out, text, 1));
    }
}

static void draw_edge(const struct graph *graph, const struct graph_edge *edge, const char *words, struct bytes *out)
{
    cli_must_status(bytes_printf(out, "    \"%s\" -> \"%s\" [%slabel=\"", graph->vertices[edge->from].name,
                                 graph->vertices[edge->to].name, edge->loop ? "style=dashed, constraint=false, " : ""));
    append_quoted(out, words == NULL ? "" : words);
    cli_must_status(bytes_printf(out, "\"];\n"));
}

void draw_dot(const struct graph *graph, const char *name, draw_words vertex_words, draw_words edge_words, void *arg,
              struct bytes *out)
{
    cli_must_status(bytes_printf(out, "digraph \"%s\" {\n    rankdir=LR;\n    node [shape=box];\n", name));
    for (size_t i = 0; i < graph->vertex_count; i++) {
        const struct graph_vertex *vertex = &graph->vertices[i];
        const char *more = vertex_words(arg, i);
        cli_must_status(bytes_printf(out, "    \"%s\" [%slabel=\"%s\\n", vertex->name,
                                     vertex->lambda == NULL ? "style=dashed, " : "", vertex->name));
        append_quoted(out, vertex->prefix);
        if (more != NULL) {
            append_quoted(out, "\n");
            append_quoted(out, more);
        }
        cli_must_status(bytes_printf(out, "\"];\n"));
    }
    for (size_t i = 0; i < graph->edge_count; i++)
        draw_edge(graph, &graph->edges[i], edge_words(arg, i), out);
    cli_must_status(bytes_printf(out, "}\n"));
}
