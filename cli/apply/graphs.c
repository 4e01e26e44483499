/* The section "graphs". A graph's lambdas may not be in the store yet, so each stage is validated as an upload. */
#include "cli/apply/record.h"
#include "cli/lambda/state_loss.h"
#include "client/lambda/graph_check.h"
#include "protocol/lambda/backfill/lambda_pins.h"

static int parse(struct site *site, const struct site_entry *entry, struct graph **out)
{
    char error[GRAPH_ERROR_BYTES], *text = cli_must(json_dumps(entry->fields, JSON_COMPACT));
    const bool good = graph_parse(entry->name, text, strlen(text), out, error) == SLUICE_OK;
    if (!good)
        cli_complain(&site->common, "%s", error);
    free(text);
    return good ? CLI_OK : CLI_ERROR;
}

static int read_graph(struct site *site, struct site_entry *entry)
{
    const json_t *vertices = json_object_get(entry->fields, "vertices");
    struct graph *graph = NULL;
    int code = site_forbid(entry->fields, "name, state, stages, times, flows");
    for (size_t i = 0; i < json_array_size(vertices); i++) {
        json_t *vertex = json_array_get(vertices, i);
        site_warn_of_pattern(vertex, "prefix", site_text(vertex, "prefix"));
        code |= site_convert_units(vertex);
    }
    if (code == CLI_OK)
        code = parse(site, entry, &graph);
    graph_destroy(graph);
    return code;
}

/* The settings that a stage has in common with its lambda's status. */
static json_t *settings_of(const json_t *lambda)
{
    static const char *const names[] = {"sha256", "config", "placement", "isolation", "order", "permissions"};
    json_t *settings = cli_must(json_object());
    for (size_t i = 0; i < sizeof(names) / sizeof(names[0]); i++)
        json_object_set(settings, names[i], json_object_get(lambda, names[i]));
    for (size_t i = 0; i < LAMBDA_OPTION_COUNT; i++)
        json_object_set(settings, lambda_option_table[i].name, json_object_get(lambda, lambda_option_table[i].name));
    return settings;
}

struct stage {
    json_t *manifest; /* of an upload that runs like it */
    bool keeps_backfill;
};

/* Adds a change for each setting in which the running stage differs. */
static int plan_stage(struct site *site, struct site_entry *entry, const struct graph *graph, size_t index,
                      struct stage *out)
{
    const struct graph_vertex *vertex = &graph->vertices[index];
    const struct site_entry *declared = site_find(site, &site_lambdas, vertex->lambda);
    if (declared != NULL && declared->failed)
        return CLI_OK; /* without a manifest, the stage is not checked */
    json_auto_t *lambda = declared != NULL ? json_incref(declared->wanted) : NULL, *running = NULL;
    struct lambda_options options = {0};
    char name[GRAPH_STAGE_BYTES_MAX + 1];
    graph_stage_name(entry->name, vertex->name, name);
    int code = site_request(site, "GET", "lambdas", name, NULL, &running);
    if (code == CLI_OK && lambda == NULL)
        code = site_request(site, "GET", "lambdas", vertex->lambda, NULL, &lambda);
    if (code != CLI_OK)
        return code;
    if (lambda == NULL) {
        cli_complain(&site->common, "the lambda \"%s\" is neither in this file nor in the store", vertex->lambda);
        return CLI_ERROR;
    }
    json_t *wanted = out->manifest = settings_of(lambda);
    (void)lambda_options_read(&options, lambda, NULL, 0);
    graph_stage_options(graph, vertex, &options);
    out->keeps_backfill = running != NULL && graph_check_same_backfill(entry->current, vertex);
    /* A gateway of 0.7.0 does not know all options. */
    json_auto_t *all = cli_must(json_object());
    if (!lambda_options_write(&options, true, all) || json_object_update_existing(wanted, all) != 0 ||
        !lambda_options_write(&options, false, wanted))
        cli_must(NULL);
    json_object_set_new(wanted, "config", cli_must(json_loads(vertex->config, 0, NULL)));
    json_object_set(wanted, "order", json_object_get(vertex->json, "order"));
    json_auto_t *current = settings_of(running), *path = cli_must(json_sprintf("%s.", vertex->name));
    if (running != NULL)
        site_compare(entry, json_string_value(path), current, wanted);
    else
        site_change(entry, "%s: runs %s", vertex->name, vertex->lambda);
    json_object_set(wanted, "enabled", json_true());
    json_object_set(wanted, "signature", json_object_get(lambda, "signature"));
    json_object_set(wanted, "from", json_object_get(vertex->json, "from"));
    json_object_set(wanted, LAMBDA_PINS, json_object_get(vertex->json, LAMBDA_PINS));
    return CLI_OK;
}

static void focus_on_vertex(struct site *site, const struct site_entry *entry, size_t index)
{
    char place[32];
    (void)snprintf(place, sizeof(place), "vertices[%zu]", index);
    site_focus(site, entry, place);
}

static int check_stages(struct site *site, struct site_entry *entry, const struct graph *graph,
                        const struct stage *stages)
{
    struct graph_check check = {0};
    bool good = true;
    entry->preview = cli_must(json_object());
    for (size_t i = 0; good && i < graph->vertex_count; i++) {
        json_auto_t *response = NULL;
        if (stages[i].manifest == NULL)
            continue;
        focus_on_vertex(site, entry, i);
        int code = site_check_lambda(site, graph->vertices[i].lambda, stages[i].manifest, &response);
        json_t *settings = json_object_get(response, "settings");
        if (code == CLI_OK && !stages[i].keeps_backfill)
            code = site_check_pins(site, stages[i].manifest, json_object_get(settings, "permissions"));
        if (code != CLI_OK)
            return code;
        json_object_del(settings, "config");
        json_object_set_new(settings, "image", json_string(graph->vertices[i].lambda));
        json_object_set(entry->preview, graph->vertices[i].name, settings);
        const json_t *watches = json_object_get(response, "registrations");
        for (size_t k = 0; good && k < json_array_size(watches); k++) {
            const json_t *watch = json_array_get(watches, k);
            good = graph_check_watch(&check, graph, i, (int)json_integer_value(json_object_get(watch, "kind")),
                                     site_text(watch, "pattern"));
        }
    }
    if (good)
        return CLI_OK;
    site_focus(site, entry, "");
    cli_complain(&site->common, "%s", check.error);
    return CLI_ERROR;
}

static bool has_vertex(const struct graph *graph, const char *name)
{
    for (size_t i = 0; name != NULL && i < graph->vertex_count; i++)
        if (strcmp(graph->vertices[i].name, name) == 0)
            return true;
    return false;
}

static void compare_documents(struct site_entry *entry, const struct graph *graph)
{
    const json_t *vertices = json_object_get(entry->current, "vertices");
    for (size_t i = 0; i < json_array_size(vertices); i++)
        if (!has_vertex(graph, site_text(json_array_get(vertices, i), "name")))
            site_change(entry, "%s: removed", site_text(json_array_get(vertices, i), "name"));
    graph_strip(entry->current);
    json_object_del(entry->current, "name");
    if (!json_equal(entry->current, graph->document))
        site_change(entry, "document: changed");
}

static int plan_graph(struct site *site, struct site_entry *entry)
{
    struct stage stages[GRAPH_VERTICES_MAX] = {0};
    struct graph *graph = NULL;
    if (parse(site, entry, &graph) != CLI_OK)
        return CLI_ERROR;
    int code = site_request(site, "GET", "graphs", entry->name, NULL, &entry->current);
    if (entry->current != NULL)
        compare_documents(entry, graph);
    if (entry->current != NULL && record_disabled(site, entry))
        site_change(entry, "enabled again");
    if (entry->current != NULL && site_changes(entry))
        entry->loss = state_loss_of_graph(&site->common, entry->name, entry->fields);
    for (size_t i = 0; code != CLI_UNAVAILABLE && i < graph->vertex_count; i++) {
        focus_on_vertex(site, entry, i);
        const int planned = graph->vertices[i].lambda != NULL ? plan_stage(site, entry, graph, i, &stages[i]) : CLI_OK;
        code = planned != CLI_OK ? planned : code;
    }
    if (code == CLI_OK && site_changes(entry))
        code = check_stages(site, entry, graph, stages);
    for (size_t i = 0; i < graph->vertex_count; i++)
        json_decref(stages[i].manifest);
    graph_destroy(graph);
    return code;
}

static int apply_graph(struct site *site, struct site_entry *entry)
{
    json_auto_t *response = NULL;
    int code = site_request(site, "PUT", "graphs", entry->name, entry->fields, &response);
    entry->uploaded = code == CLI_OK;
    if (code == CLI_OK && record_disabled(site, entry))
        code = site_switch(site, entry, entry->fields, "enable");
    if (site_text(response, "warning") != NULL)
        (void)site_error(NULL, NULL, "warning: %s", site_text(response, "warning"));
    return code == CLI_OK ? site_await_loaded(site, entry, response) : code;
}

const struct site_section site_graphs = {
    .name = "graphs", .kind = "graph", .read = read_graph, .plan = plan_graph, .apply = apply_graph};
