/* graph: pipelines of lambdas as one document. */
#include <stdlib.h>
#include <string.h>
#include <time.h>

#include "cli/common/confirm.h"
#include "cli/common/http.h"
#include "cli/lambda/draw.h"
#include "cli/lambda/state_loss.h"
#include "core/base/clock.h"
#include "core/base/text_file.h"

#define SECONDS_MAX 3600

enum { OPTION_NAME = 256, OPTION_DOT, OPTION_SECONDS };

struct command {
    struct cli_common common;
    const char *argument, *name;
    const char *expected; /* what argument is, for messages; NULL: there is none */
    bool dot, yes;
    uint64_t seconds;
};

static error_t parse_one(int key, char *arg, struct argp_state *state)
{
    struct command *self = state->input;
    switch (key) {
    case OPTION_NAME:
        self->name = arg;
        return 0;
    case 'y':
        self->yes = true;
        return 0;
    case OPTION_DOT:
        self->dot = true;
        return 0;
    case OPTION_SECONDS:
        self->seconds = cli_number(state, "--seconds", arg, 0, SECONDS_MAX);
        return 0;
    case ARGP_KEY_ARG:
        if (self->expected == NULL || self->argument != NULL)
            argp_error(state, "unexpected argument: %s", arg);
        self->argument = arg;
        return 0;
    case ARGP_KEY_END:
        if (self->expected != NULL && self->argument == NULL)
            argp_error(state, "expected a %s", self->expected);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static void graph_path(struct bytes *out, const char *name)
{
    cli_must_status(bytes_printf(out, "/v1/graphs/"));
    cli_encode(out, name, true);
}

/* --- What is shown of a graph ------------------------------------------------------------------------------------ */

struct showing {
    const struct graph *graph;
    const json_t *now, *before; /* answers, `seconds` apart; before: NULL where nobody waited */
    double seconds;
    struct cli_table table;
    char words[256];
};

/* What a list of the answer has of the vertex; NULL: nothing. */
static const json_t *entry_of(const json_t *answer, const char *list, const char *vertex)
{
    size_t i;
    const json_t *entry;
    json_array_foreach(json_object_get(answer, list), i, entry)
    {
        const char *its = json_string_value(json_object_get(entry, "vertex"));
        if (its != NULL && strcmp(its, vertex) == 0)
            return entry;
    }
    return NULL;
}

static const json_t *stage_of(const json_t *answer, const char *vertex)
{
    return entry_of(answer, "stages", vertex);
}

static double number_of(const json_t *stage, const char *name)
{
    return (double)json_integer_value(json_object_get(stage, name));
}

/* Counters begin again where a stage moves to another node. */
static double grown(const json_t *now, const json_t *before, const char *name)
{
    double by = number_of(now, name) - number_of(before, name);
    return by < 0 ? 0 : by;
}

static void time_text(double ns, char out[CLI_NUMBER_BYTES])
{
    const char *unit = ns < 1e6 ? "us" : ns < 1e9 ? "ms" : "s";
    snprintf(out, CLI_NUMBER_BYTES, "%.3g %s", ns < 1e6 ? ns / 1e3 : ns < 1e9 ? ns / 1e6 : ns / 1e9, unit);
}

struct figures {
    char rate[CLI_NUMBER_BYTES], run[CLI_NUMBER_BYTES], lag[CLI_NUMBER_BYTES];
};

static void figures_of(const struct showing *self, const json_t *stage, const char *vertex, struct figures *out)
{
    const json_t *before = self->before == NULL ? NULL : stage_of(self->before, vertex);
    double runs = grown(stage, before, "runs") - grown(stage, before, "failures");
    double run_ns = grown(stage, before, "run_ns");
    snprintf(out->rate, sizeof(out->rate), "-");
    snprintf(out->run, sizeof(out->run), "-");
    if (self->before != NULL)
        snprintf(out->rate, sizeof(out->rate), "%.1f", grown(stage, before, "events") / self->seconds);
    if (runs < 1) { /* nothing ran meanwhile: over all its time */
        runs = number_of(stage, "runs") - number_of(stage, "failures");
        run_ns = number_of(stage, "run_ns");
    }
    if (runs >= 1)
        time_text(run_ns / runs, out->run);
    time_text(number_of(stage, "lag_ns"), out->lag);
}

/* Of half of the events, and of all but one in a hundred; empty where there was none. */
struct percentiles {
    char half[CLI_NUMBER_BYTES], most[CLI_NUMBER_BYTES];
};

static void percentiles_of(const json_t *time, struct percentiles *out)
{
    out->half[0] = out->most[0] = '\0';
    if (number_of(time, "count") < 1)
        return;
    time_text(number_of(time, "p50_ns"), out->half);
    time_text(number_of(time, "p99_ns"), out->most);
}

/* From the first put to here. */
static void time_cells(struct showing *self, const char *vertex)
{
    struct percentiles times;
    percentiles_of(entry_of(self->now, "times", vertex), &times);
    cli_table_cell(&self->table, times.half);
    cli_table_cell(&self->table, times.most);
}

static void table_line(void *arg, size_t index, const char *text, bool again)
{
    static const char *const counters[] = {"events", "queued", "parked"};
    struct showing *self = arg;
    const struct graph_vertex *vertex = &self->graph->vertices[index];
    const json_t *stage = stage_of(self->now, vertex->name);
    char scratch[CLI_NUMBER_BYTES];
    struct figures figures;
    cli_table_cell(&self->table, text);
    cli_table_cell(&self->table, again ? "" : vertex->prefix);
    if (!again)
        time_cells(self, vertex->name);
    if (again || stage == NULL) {
        for (size_t i = self->table.count % self->table.columns; i < self->table.columns; i++)
            cli_table_cell(&self->table, "");
        return;
    }
    figures_of(self, stage, vertex->name, &figures);
    cli_table_cell(&self->table, vertex->lambda);
    cli_table_cell(&self->table, cli_member(stage, "state", scratch));
    cli_table_cell(&self->table, figures.rate);
    cli_table_cell(&self->table, figures.run);
    cli_table_cell(&self->table, figures.lag);
    for (size_t i = 0; i < sizeof(counters) / sizeof(counters[0]); i++)
        cli_table_cell(&self->table, cli_member(stage, counters[i], scratch));
}

/* --- Edges ------------------------------------------------------------------------------------------------------- */

/* What an answer says of the edge; NULL: nothing, as older servers do. */
static const json_t *flow_of(const json_t *answer, const char *from, const char *to)
{
    size_t i;
    const json_t *flow;
    json_array_foreach(json_object_get(answer, "flows"), i, flow)
    {
        const char *its_from = json_string_value(json_object_get(flow, "from"));
        const char *its_to = json_string_value(json_object_get(flow, "to"));
        if (its_from != NULL && its_to != NULL && strcmp(its_from, from) == 0 && strcmp(its_to, to) == 0)
            return flow;
    }
    return NULL;
}

struct edge_figures {
    const char *from, *to;
    char rate[CLI_NUMBER_BYTES], lag[CLI_NUMBER_BYTES];
    struct percentiles times;
};

static void edge_figures_of(const struct showing *self, size_t index, struct edge_figures *out)
{
    const struct graph_edge *edge = &self->graph->edges[index];
    out->from = self->graph->vertices[edge->from].name;
    out->to = self->graph->vertices[edge->to].name;
    const json_t *flow = flow_of(self->now, out->from, out->to);
    snprintf(out->rate, sizeof(out->rate), "-");
    snprintf(out->lag, sizeof(out->lag), "-");
    if (flow != NULL && self->before != NULL)
        snprintf(out->rate, sizeof(out->rate), "%.1f",
                 grown(flow, flow_of(self->before, out->from, out->to), "count") / self->seconds);
    if (json_is_integer(json_object_get(flow, "lag_ns")))
        time_text(number_of(flow, "lag_ns"), out->lag);
    percentiles_of(flow, &out->times);
}

static void show_edges(struct showing *self)
{
    static const char *const heading[] = {"EDGE", "OBJECTS/S", "P50", "P99", "LAG"};
    struct cli_table table = {.columns = sizeof(heading) / sizeof(heading[0])};
    if (self->graph->edge_count == 0)
        return;
    for (size_t i = 0; i < table.columns; i++)
        cli_table_cell(&table, heading[i]);
    for (size_t i = 0; i < self->graph->edge_count; i++) {
        struct edge_figures figures;
        char text[2 * GRAPH_NAME_BYTES_MAX + 8];
        edge_figures_of(self, i, &figures);
        snprintf(text, sizeof(text), "%s -> %s", figures.from, figures.to);
        cli_table_cell(&table, text);
        cli_table_cell(&table, figures.rate);
        cli_table_cell(&table, figures.times.half);
        cli_table_cell(&table, figures.times.most);
        cli_table_cell(&table, figures.lag);
    }
    putchar('\n');
    cli_table_print(&table);
}

static void show_errors(const json_t *answer)
{
    size_t i;
    const json_t *stage;
    json_array_foreach(json_object_get(answer, "stages"), i, stage)
    {
        const char *vertex = json_string_value(json_object_get(stage, "vertex"));
        const char *error = json_string_value(json_object_get(stage, "error"));
        if (vertex == NULL || error == NULL)
            continue;
        printf("%s: ", vertex);
        cli_print_text(stdout, error, strlen(error));
        putchar('\n');
    }
}

static void show_table(struct showing *self)
{
    static const char *const heading[] = {"VERTEX",   "PREFIX", "P50", "P99",    "LAMBDA", "STATE",
                                          "EVENTS/S", "RUN",    "LAG", "EVENTS", "QUEUED", "PARKED"};
    self->table.columns = sizeof(heading) / sizeof(heading[0]);
    for (size_t i = 0; i < self->table.columns; i++)
        cli_table_cell(&self->table, heading[i]);
    draw_tree(self->graph, table_line, self);
    cli_table_print(&self->table);
    show_edges(self);
    show_errors(self->now);
}

static const char *dot_vertex(void *arg, size_t index)
{
    struct showing *self = arg;
    const struct graph_vertex *vertex = &self->graph->vertices[index];
    const json_t *stage = stage_of(self->now, vertex->name);
    char state[CLI_NUMBER_BYTES];
    struct percentiles times;
    struct figures figures;
    int used = 0;
    self->words[0] = '\0';
    if (stage != NULL) {
        figures_of(self, stage, vertex->name, &figures);
        used = snprintf(self->words, sizeof(self->words), "%s: %s\n%s/s, run %s, lag %s", vertex->lambda,
                        cli_member(stage, "state", state), figures.rate, figures.run, figures.lag);
    }
    percentiles_of(entry_of(self->now, "times", vertex->name), &times);
    if (times.half[0] != '\0' && (size_t)used < sizeof(self->words))
        snprintf(self->words + used, sizeof(self->words) - (size_t)used, "%sfrom the first put: p50 %s, p99 %s",
                 used > 0 ? "\n" : "", times.half, times.most);
    return self->words[0] == '\0' ? NULL : self->words;
}

static const char *dot_edge(void *arg, size_t index)
{
    struct showing *self = arg;
    struct edge_figures figures;
    edge_figures_of(self, index, &figures);
    snprintf(self->words, sizeof(self->words), "%s/s\np50 %s, p99 %s\nlag %s", figures.rate,
             figures.times.half[0] == '\0' ? "-" : figures.times.half,
             figures.times.most[0] == '\0' ? "-" : figures.times.most, figures.lag);
    return self->words;
}

static int show(const struct command *self, const json_t *now, const json_t *before, double seconds)
{
    char error[GRAPH_ERROR_BYTES];
    struct graph *graph = NULL;
    json_t *document = cli_must(json_copy((json_t *)(uintptr_t)now));
    graph_strip(document);
    char *text = cli_must(json_dumps(document, JSON_COMPACT));
    enum sluice_status status = graph_parse(self->name, text, strlen(text), &graph, error);
    json_decref(document);
    free(text);
    if (status != SLUICE_OK) {
        cli_complain(&self->common, "the response is not a graph that this release can read: %s", error);
        return CLI_ERROR;
    }
    struct showing showing = {.graph = graph, .now = now, .before = before, .seconds = seconds};
    if (self->dot) {
        struct bytes out = {0};
        draw_dot(graph, self->name, dot_vertex, dot_edge, &showing, &out);
        fputs(cli_text(&out), stdout);
        bytes_free(&out);
    } else {
        show_table(&showing);
    }
    graph_destroy(graph);
    return CLI_OK;
}

/* --- show, ls ---------------------------------------------------------------------------------------------------- */

static const struct argp_option show_options[] = {
    {"dot", OPTION_DOT, NULL, 0, "Print the graph in Graphviz format", 0},
    {"seconds", OPTION_SECONDS, "N", 0, "Measure rates over this period (default: 1; 0 shows only the totals)", 0},
    {0},
};

static int graph_show(int argc, char **argv)
{
    static const struct argp argp = {
        .options = show_options,
        .parser = parse_one,
        .children = cli_common_child,
        .args_doc = "NAME",
        .doc =
            "Draws a graph. For each stage, it shows the latency from the first write (p50, p99), events per second, "
            "run time, and the age of the oldest unfinished event (lag). For each edge, it shows objects per second, "
            "the latency of that step, and the lag of its reader.\v"
            "With --json, it prints the applied document with each stage's counters. You can apply that output again.\n"
            "Examples:\n"
            "  sluice graph show dairy\n"
            "  sluice graph show dairy --dot | dot -Tsvg > dairy.svg\n"
            "  sluice graph show dairy --json > dairy.json\n" CLI_EXIT_DOC};
    struct command self = {.expected = "NAME", .seconds = 1};
    struct bytes path = {0};
    json_t *before = NULL, *now = NULL;
    cli_parse(&argp, argc, argv, &self);
    self.name = self.argument;
    graph_path(&path, self.name);
    uint64_t began = clock_monotonic_ns();
    int code = http_get_json(&self.common, cli_text(&path), self.name, &now);
    if (code == CLI_OK && !self.common.json && self.seconds > 0) {
        struct timespec pause = {.tv_sec = (time_t)self.seconds};
        nanosleep(&pause, NULL);
        before = now;
        now = NULL;
        code = http_get_json(&self.common, cli_text(&path), self.name, &now);
    }
    if (code == CLI_OK && self.common.json)
        cli_print_json(now);
    else if (code == CLI_OK)
        code = show(&self, now, before, (double)(clock_monotonic_ns() - began) / (double)NS_PER_S);
    json_decref(before);
    json_decref(now);
    bytes_free(&path);
    return code;
}

static int graph_ls(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse_one,
                                     .children = cli_common_child,
                                     .doc = "Lists the graphs.\vExample:\n  sluice graph ls\n" CLI_EXIT_DOC};
    struct command self = {0};
    json_t *json = NULL;
    size_t i;
    const json_t *graph;
    char number[CLI_NUMBER_BYTES];
    cli_parse(&argp, argc, argv, &self);
    int code = http_get_json(&self.common, "/v1/graphs", "the graphs", &json);
    if (code != CLI_OK)
        return code;
    struct cli_table table = {.columns = 3};
    cli_table_cell(&table, "NAME");
    cli_table_cell(&table, "STATE");
    cli_table_cell(&table, "STAGES");
    json_array_foreach(json_object_get(json, "graphs"), i, graph)
    {
        if (self.common.json)
            cli_print_json(graph);
        cli_table_cell(&table, cli_member(graph, "name", number));
        cli_table_cell(&table, cli_member(graph, "state", number));
        snprintf(number, sizeof(number), "%zu", json_array_size(json_object_get(graph, "stages")));
        cli_table_cell(&table, number);
    }
    if (!self.common.json)
        cli_table_print(&table);
    json_decref(json);
    return CLI_OK;
}

/* --- apply, rm --------------------------------------------------------------------------------------------------- */

static const struct argp_option apply_options[] = {
    {"yes", 'y', NULL, 0, "Confirm that the state of the stages that the document no longer has is deleted", 0},
    {"name", OPTION_NAME, "NAME", 0, "Name of the graph (default: the file name without .json)", 0},
    {0},
};

/* pipelines/dairy.json is called dairy. */
static char *name_of(const char *path)
{
    const char *slash = strrchr(path, '/');
    char *name = cli_must(strdup(slash != NULL ? slash + 1 : path));
    size_t length = strlen(name);
    if (length > 5 && strcmp(name + length - 5, ".json") == 0)
        name[length - 5] = '\0';
    return name;
}

/* To apply twice is to do it once. */
static int send_graph(const struct command *self, struct bytes *document, struct http_answer *answer)
{
    struct bytes path = {0};
    const char *why = text_file_decode(document);
    if (why != NULL) {
        cli_complain(&self->common, "%s: %s", self->argument, why);
        return CLI_ERROR;
    }
    json_auto_t *next = json_loads(cli_text(document), 0, NULL);
    const bool surveys = !self->yes && json_is_array(json_object_get(next, "vertices"));
    json_auto_t *loss = surveys ? state_loss_of_graph(&self->common, self->name, next) : NULL;
    if (!cli_confirm_loss(&self->common, loss, false, "Apply the graph?"))
        return CLI_ERROR;
    graph_path(&path, self->name);
    struct http_request request = {.method = "PUT",
                                   .path = cli_text(&path),
                                   .what = self->name,
                                   .body = cli_text(document),
                                   .body_size = document->size,
                                   .repeatable = true};
    http_add(&self->common, &request, "Content-Type", "application/json");
    int code = http_call(&self->common, &request, answer);
    bytes_free(&path);
    return code;
}

static int graph_apply(int argc, char **argv)
{
    static const struct argp argp = {
        .options = apply_options,
        .parser = parse_one,
        .children = cli_common_child,
        .args_doc = "FILE",
        .doc = "Creates or replaces a pipeline of lambdas atomically. Unchanged stages keep running.\v"
               "The document has vertices (a name, a key prefix, and optionally a lambda and its config) and edges "
               "(from the vertex that writes to the vertex that receives):\n\n"
               "  {\"vertices\": [\n"
               "     {\"name\": \"small\", \"prefix\": \"farm/\", \"lambda\": \"thumbnail\",\n"
               "      \"config\": {\"watch\": \"farm/**\", \"into\": \"small\"}},\n"
               "     {\"name\": \"shown\", \"prefix\": \"small/\"}],\n"
               "   \"edges\": [{\"from\": \"small\", \"to\": \"shown\"}]}\n\n"
               "Upload the lambdas first (sluice lambda put thumbnail.so --for-graphs). One lambda can run at several "
               "vertices. To use a newer upload, apply the graph again. An edge that closes a cycle needs \"loop\": "
               "true. The store validates each stage, so the default timeout is 60 seconds.\n\n"
               "Examples:\n"
               "  sluice graph apply dairy.json\n"
               "  sluice graph apply - --name dairy < document\n" CLI_EXIT_DOC};
    struct command self = {.common.timeout_ms = CLI_PATIENCE_MS, .expected = "FILE"};
    struct bytes document = {0};
    struct http_answer answer = {0};
    cli_parse(&argp, argc, argv, &self);
    if (self.name == NULL && strcmp(self.argument, "-") == 0) {
        cli_complain(&self.common, "a graph from standard input needs a --name");
        return CLI_USAGE;
    }
    char *name = self.name != NULL ? cli_must(strdup(self.name)) : name_of(self.argument);
    self.name = name;
    int code =
        cli_read_file(&self.common, self.argument, &document) ? send_graph(&self, &document, &answer) : CLI_ERROR;
    json_t *json = code == CLI_OK ? http_json(&self.common, &answer) : NULL;
    char state[CLI_NUMBER_BYTES];
    if (json != NULL && self.common.json)
        cli_print_json(json);
    else if (json != NULL)
        printf("%s: %zu stages, %s\n", name, json_array_size(json_object_get(json, "stages")),
               cli_member(json, "state", state));
    else if (code == CLI_OK)
        code = CLI_ERROR;
    if (json != NULL && !self.common.json)
        show_errors(json);
    if (json_is_string(json_object_get(json, "warning")))
        cli_complain(&self.common, "warning: %s", json_string_value(json_object_get(json, "warning")));
    json_decref(json);
    http_answer_free(&answer);
    bytes_free(&document);
    free(name);
    return code;
}

static int graph_rm(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"yes", 'y', NULL, 0, "Confirm that the state of its stages is deleted", 0}, {0}};
    static const struct argp argp = {.options = options,
                                     .parser = parse_one,
                                     .children = cli_common_child,
                                     .args_doc = "NAME",
                                     .doc = "Removes a graph and its stages, with their state. The uploaded lambdas "
                                            "and the objects that the stages wrote remain.\v"
                                            "Example:\n"
                                            "  sluice graph rm dairy\n" CLI_EXIT_DOC};
    struct command self = {.expected = "NAME"};
    struct bytes path = {0};
    cli_parse(&argp, argc, argv, &self);
    json_auto_t *loss = self.yes ? NULL : state_loss_of_graph(&self.common, self.argument, NULL);
    if (!cli_confirm_loss(&self.common, loss, false, "Remove the graph?"))
        return CLI_ERROR;
    graph_path(&path, self.argument);
    struct http_request request = {
        .method = "DELETE", .path = cli_text(&path), .what = self.argument, .repeatable = true};
    int code = http_do(&self.common, &request, self.argument, "removed");
    bytes_free(&path);
    return code;
}

int cli_graph(int argc, char **argv)
{
    static const struct cli_command commands[] = {
        {"apply", "create or replace a graph", graph_apply},
        {"show", "draw a graph with rates, run times and lag", graph_show},
        {"ls", "list the graphs", graph_ls},
        {"rm", "remove a graph and stop its stages", graph_rm},
        {0},
    };
    return cli_dispatch("sluice graph", "A graph is a pipeline of lambdas, described in one document.\n", commands,
                        argc, argv);
}
