/* What a graph's document may say, and how it is told what is wrong with it. */
#include <criterion/criterion.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "protocol/lambda/graph/graph.h"

static char error[GRAPH_ERROR_BYTES];

static struct graph *parse_as(const char *name, const char *text)
{
    struct graph *graph = NULL;
    error[0] = '\0';
    enum sluice_status status = graph_parse(name, text, strlen(text), &graph, error);
    cr_assert(status == SLUICE_OK || status == SLUICE_INVALID);
    cr_assert_eq(status == SLUICE_OK, graph != NULL);
    return graph;
}

static struct graph *parse(const char *text)
{
    return parse_as("dairy", text);
}

#define VERTEX(name, prefix, lambda) "{\"name\":\"" name "\",\"prefix\":\"" prefix "\",\"lambda\":\"" lambda "\"}"
#define EDGE(from, to)               "{\"from\":\"" from "\",\"to\":\"" to "\"}"
#define LOOP(from, to)               "{\"from\":\"" from "\",\"to\":\"" to "\",\"loop\":true}"
#define GRAPH(vertices, edges)       "{\"vertices\":[" vertices "],\"edges\":[" edges "]}"
#define THREE                        VERTEX("a", "a/", "x") "," VERTEX("b", "b/", "x") "," VERTEX("c", "c/", "y")

Test(graph, a_document_is_read_with_its_vertices_and_edges_in_order)
{
    static const char text[] =
        "{\"description\":\"what cows do\",\"vertices\":[{\"name\":\"small\",\"prefix\":\"/farm/\",\"lambda\":"
        "\"thumbnail\",\"config\":{\"width\":80}},{\"name\":\"shown\",\"prefix\":\"small/\"}],\"edges\":["
        "{\"from\":\"small\",\"to\":\"shown\"}]}";
    struct graph *graph = parse(text);
    cr_assert_not_null(graph, "%s", error);
    cr_assert_eq(graph->vertex_count, 2);
    cr_assert_str_eq(graph->vertices[0].prefix, "farm/", "a leading slash is ignored, as in keys");
    cr_assert_str_eq(graph->vertices[0].lambda, "thumbnail");
    cr_assert_str_eq(graph->vertices[0].config, "{\"width\":80}");
    cr_assert_null(graph->vertices[1].lambda);
    cr_assert_str_eq(graph->vertices[1].config, "{}");
    cr_assert_eq(graph->edge_count, 1);
    cr_assert(graph->edges[0].from == 0 && graph->edges[0].to == 1 && !graph->edges[0].loop);
    char *kept = graph_text(graph);
    cr_assert_str_eq(kept, text, "it is kept as it was written");
    free(kept);
    graph_destroy(graph);
}

Test(graph, an_answer_can_be_sent_back)
{
    struct graph *graph = parse("{\"name\":\"dairy\",\"state\":\"active\",\"stages\":[{\"name\":\"dairy.a\"}],"
                                "\"times\":[{\"vertex\":\"a\"}],"
                                "\"vertices\":[" VERTEX("a", "a/", "x") "]}");
    cr_assert_not_null(graph, "%s", error);
    char *kept = graph_text(graph);
    cr_assert_str_eq(kept, "{\"vertices\":[" VERTEX("a", "a/", "x") "]}");
    free(kept);
    graph_destroy(graph);
    cr_assert_null(parse("{\"name\":\"other\",\"vertices\":[" VERTEX("a", "a/", "x") "]}"));
    cr_assert_not_null(strstr(error, "a graph other than"), "%s", error);
}

Test(graph, what_is_wrong_is_said_with_its_place)
{
    static const struct {
        const char *text, *words;
    } bad[] = {
        {"{", "line 1, column 1"},
        {"[]", "a JSON object with \"vertices\""},
        {"{}", "vertices must be an array"},
        {"{\"vertices\":[]}", "vertices must be an array of 1 to 64"},
        {"{\"vertices\":[7]}", "vertices[0] must be a JSON object"},
        {"{\"vertices\":[],\"nodes\":[]}", "\"nodes\""},
        {GRAPH(VERTEX("a.b", "a/", "x"), ""), "vertices[0].name"},
        {GRAPH(VERTEX("", "a/", "x"), ""), "vertices[0].name"},
        {GRAPH(VERTEX("a123456789b123456789c1234", "a/", "x"), ""), "vertices[0].name must have 1 to 23"},
        {GRAPH(THREE "," VERTEX("b", "d/", "x"), ""), "vertices[3].name: vertices[1] is called \"b\" already"},
        {GRAPH(VERTEX("a", "", "x"), ""), "vertices[0].prefix"},
        {GRAPH(VERTEX("a", "/", "x"), ""), "vertices[0].prefix"},
        {GRAPH(VERTEX("a", "a\\n", "x"), ""), "vertices[0].prefix has a control character"},
        {GRAPH(VERTEX("a", "_sluice/x", "x"), ""), "vertices[0].prefix: keys below _sluice/"},
        {GRAPH(VERTEX("a", "a/", ""), ""), "vertices[0].lambda"},
        {"{\"vertices\":[{\"name\":\"a\",\"prefix\":\"a/\",\"lambda\":\"x\",\"config\":7}]}", "vertices[0].config"},
        {"{\"vertices\":[{\"name\":\"a\",\"prefix\":\"a/\",\"config\":{}}]}", "names none"},
        {"{\"vertices\":[{\"name\":\"a\",\"prefix\":\"a/\",\"lamda\":\"x\"}]}", "vertices[0] has no \"lamda\""},
        {GRAPH(THREE, "7"), "edges[0] must be a JSON object"},
        {GRAPH(THREE, "{\"from\":\"a\"}"), "edges[0].to must be the name"},
        {GRAPH(THREE, EDGE("a", "b") "," EDGE("b", "d")), "edges[1].to: there is no vertex \"d\""},
        {GRAPH(THREE, EDGE("d", "b")), "edges[0].from: there is no vertex \"d\""},
        {GRAPH(THREE, EDGE("a", "b") "," EDGE("a", "b")), "edges[1]: edges[0] leads from \"a\" to \"b\" already"},
        {GRAPH(THREE, "{\"from\":\"a\",\"to\":\"b\",\"loop\":1}"), "edges[0].loop must be true or false"},
        {GRAPH("{\"name\":\"a\",\"prefix\":\"a/\"}," VERTEX("b", "b/", "x"), EDGE("a", "b")), "\"a\" has no lambda"},
    };
    for (size_t i = 0; i < sizeof(bad) / sizeof(bad[0]); i++) {
        cr_assert_null(parse(bad[i].text), "%s", bad[i].text);
        cr_assert_not_null(strstr(error, bad[i].words), "%s: \"%s\" instead of \"%s\"", bad[i].text, error,
                           bad[i].words);
    }
    cr_assert_null(parse_as("a.b", GRAPH(THREE, "")));
    cr_assert_not_null(strstr(error, "a graph's name"), "%s", error);
}

Test(graph, a_circle_is_refused_with_its_way_unless_an_edge_of_it_is_marked)
{
    static const struct {
        const char *text, *words; /* NULL: it is good */
    } cases[] = {
        {GRAPH(THREE, EDGE("a", "b") "," EDGE("b", "c") "," EDGE("a", "c")), NULL},
        {GRAPH(THREE, EDGE("a", "a")), "edges[0] closes a cycle, a -> a,"},
        {GRAPH(THREE, LOOP("a", "a")), NULL},
        {GRAPH(THREE, EDGE("c", "a") "," EDGE("a", "b") "," EDGE("b", "a")), "edges[1] closes a cycle, b -> a -> b,"},
        {GRAPH(THREE, EDGE("a", "b") "," EDGE("b", "c") "," EDGE("c", "a")), "closes a cycle"},
        {GRAPH(THREE, EDGE("a", "b") "," EDGE("b", "c") "," LOOP("c", "a")), NULL},
        {GRAPH(THREE, EDGE("a", "b") "," LOOP("b", "a") "," EDGE("b", "c") "," EDGE("c", "b")), "closes a cycle"},
        /* What is written for one that watches a prefix wakes the other too. */
        {GRAPH(VERTEX("a", "a/", "x") "," VERTEX("b", "b/", "x") "," VERTEX("other", "b/", "y"),
               EDGE("a", "b") "," EDGE("other", "a")),
         "closes a cycle"},
    };
    for (size_t i = 0; i < sizeof(cases) / sizeof(cases[0]); i++) {
        struct graph *graph = parse(cases[i].text);
        cr_assert_eq(graph != NULL, cases[i].words == NULL, "%s: %s", cases[i].text, error);
        cr_assert(cases[i].words == NULL || strstr(error, cases[i].words) != NULL, "%s: \"%s\" instead of \"%s\"",
                  cases[i].text, error, cases[i].words);
        graph_destroy(graph);
    }
}

Test(graph, the_largest_one_is_read_and_a_larger_one_refused)
{
    for (unsigned count = GRAPH_VERTICES_MAX; count <= GRAPH_VERTICES_MAX + 1; count++) {
        char text[16384];
        size_t size = (size_t)snprintf(text, sizeof(text), "{\"vertices\":[");
        for (unsigned i = 0; i < count; i++)
            size +=
                (size_t)snprintf(text + size, sizeof(text) - size,
                                 "%s{\"name\":\"v%u\",\"prefix\":\"v%u/\",\"lambda\":\"x\"}", i == 0 ? "" : ",", i, i);
        size += (size_t)snprintf(text + size, sizeof(text) - size, "],\"edges\":[");
        for (unsigned i = 0; i + 1 < count; i++)
            size += (size_t)snprintf(text + size, sizeof(text) - size, "%s{\"from\":\"v%u\",\"to\":\"v%u\"}",
                                     i == 0 ? "" : ",", i, i + 1);
        snprintf(text + size, sizeof(text) - size, "]}");
        struct graph *graph = parse(text);
        cr_assert_eq(graph != NULL, count == GRAPH_VERTICES_MAX, "%s", error);
        graph_destroy(graph);
    }
    static char huge[GRAPH_BYTES_MAX + 2];
    memset(huge, ' ', sizeof(huge) - 1);
    cr_assert_null(parse(huge));
    cr_assert_not_null(strstr(error, "at most 64 KiB"), "%s", error);
}

Test(graph, a_stage_is_named_after_graph_and_vertex)
{
    char name[GRAPH_STAGE_BYTES_MAX + 1];
    graph_stage_name("dairy", "small", name);
    cr_assert_str_eq(name, "dairy.small");
    cr_assert(graph_stage_of("dairy", name));
    cr_assert_not(graph_stage_of("dair", name));
    cr_assert_not(graph_stage_of("dairy", "dairy"));
}
