/* How a graph looks in a terminal and for Graphviz. */
#include <criterion/criterion.h>
#include <stdlib.h>
#include <string.h>

#include "cli/common/cli.h"
#include "cli/lambda/draw.h"

static struct graph *graph;

static void open_graph(void)
{
    static const char text[] =
        "{\"vertices\":[{\"name\":\"camera\",\"prefix\":\"farm/\",\"lambda\":\"x\"},"
        "{\"name\":\"small\",\"prefix\":\"small/\",\"lambda\":\"x\"},"
        "{\"name\":\"found\",\"prefix\":\"a\\\"b\\\\/\",\"lambda\":\"y\"},{\"name\":\"shown\",\"prefix\":\"shown/\"},"
        "{\"name\":\"alone\",\"prefix\":\"alone/\",\"lambda\":\"y\"}],"
        "\"edges\":[{\"from\":\"camera\",\"to\":\"small\"},{\"from\":\"camera\",\"to\":\"found\"},"
        "{\"from\":\"small\",\"to\":\"shown\"},{\"from\":\"found\",\"to\":\"shown\"},"
        "{\"from\":\"found\",\"to\":\"camera\",\"loop\":true}]}";
    char error[GRAPH_ERROR_BYTES];
    cr_assert_eq(graph_parse("dairy", text, strlen(text), &graph, error), SLUICE_OK, "%s", error);
}

static void close_graph(void)
{
    graph_destroy(graph);
}

TestSuite(draw, .init = open_graph, .fini = close_graph);

static void line(void *arg, size_t vertex, const char *text, bool again)
{
    (void)vertex;
    cr_assert_eq(bytes_printf(arg, "%s%s\n", text, again ? " *" : ""), SLUICE_OK);
}

Test(draw, a_tree_shows_each_vertex_once_with_what_follows_and_names_it_elsewhere)
{
    struct bytes out = {0};
    draw_tree(graph, line, &out);
    cr_assert_str_eq(cli_text(&out), "camera\n"
                                     "|-> small\n"
                                     "|   `-> shown\n"
                                     "`-> found\n"
                                     "    |-> shown (see there) *\n"
                                     "    `-> camera (loop) *\n"
                                     "alone\n");
    bytes_free(&out);
}

Test(draw, a_circle_of_marked_edges_alone_is_drawn_too)
{
    static const char text[] = "{\"vertices\":[{\"name\":\"a\",\"prefix\":\"a/\",\"lambda\":\"x\"},"
                               "{\"name\":\"b\",\"prefix\":\"b/\",\"lambda\":\"x\"}],\"edges\":["
                               "{\"from\":\"a\",\"to\":\"b\",\"loop\":true},{\"from\":\"b\",\"to\":\"a\"}]}";
    char error[GRAPH_ERROR_BYTES];
    struct graph *circle = NULL;
    struct bytes out = {0};
    cr_assert_eq(graph_parse("c", text, strlen(text), &circle, error), SLUICE_OK, "%s", error);
    draw_tree(circle, line, &out);
    cr_assert_str_eq(cli_text(&out), "b\n`-> a\n    `-> b (loop) *\n");
    bytes_free(&out);
    graph_destroy(circle);
}

static const char *words(void *arg, size_t vertex)
{
    (void)arg;
    return vertex == 0 ? "two\nlines" : NULL;
}

static const char *edge_words(void *arg, size_t edge)
{
    (void)arg;
    return edge == 1 || edge == 4 ? "3/s\nlag \"0\"" : NULL;
}

Test(draw, graphviz_gets_quoted_words)
{
    struct bytes out = {0};
    draw_dot(graph, "dairy", words, edge_words, NULL, &out);
    const char *text = cli_text(&out);
    cr_assert_eq(strncmp(text, "digraph \"dairy\" {\n", 18), 0);
    cr_assert_not_null(strstr(text, "\"camera\" [label=\"camera\\nfarm/\\ntwo\\nlines\"];\n"), "%s", text);
    cr_assert_not_null(strstr(text, "\"found\" [label=\"found\\na\\\"b\\\\/\"];\n"), "%s", text);
    cr_assert_not_null(strstr(text, "\"shown\" [style=dashed, label="), "%s", text);
    cr_assert_not_null(strstr(text, "\"camera\" -> \"small\" [label=\"\"];\n"), "%s", text);
    cr_assert_not_null(strstr(text, "\"camera\" -> \"found\" [label=\"3/s\\nlag \\\"0\\\"\"];\n"), "%s", text);
    cr_assert_not_null(
        strstr(text, "\"found\" -> \"camera\" [style=dashed, constraint=false, label=\"3/s\\nlag \\\"0\\\"\"];\n"),
        "%s", text);
    bytes_free(&out);
}
