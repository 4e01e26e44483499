/* lambda ls. Scripts read its columns by position, and the last one is free text, so a pipe gets no further columns
 * unless it asks for them. */
#include <unistd.h>

#include "cli/lambda/health.h"
#include "cli/lambda/lambda.h"

#define COUNT(array) (sizeof(array) / sizeof((array)[0]))

struct listing {
    struct lambda lambda; /* first, for cli_lambda_parse */
    bool wide;
};

static const struct {
    const char *heading, *member;
} columns[] = {{"NAME", "name"},           {"VERSION", "version"}, {"STATE", "state"},
               {"PLACEMENT", "placement"}, {"ORDER", "order"},     {"EVENTS", "events"},
               {"FAILURES", "failures"},   {"PARKED", "parked"},   {"QUEUED", "queued"}};
static const char *const health_headings[] = {"HEALTH", "BUSY", "AGE", "SKIPPED", "LIMIT"};

static void add_row(struct cli_table *table, const json_t *lambda, bool wide)
{
    char scratch[CLI_NUMBER_BYTES];
    for (size_t i = 0; i < COUNT(columns); i++)
        cli_table_cell(table, cli_member(lambda, columns[i].member, scratch));
    const struct cli_health health = cli_health_of(lambda);
    const char *const cells[] = {health.status, health.busy, health.age, health.skipped, health.limit};
    for (size_t i = 0; wide && i < COUNT(cells); i++)
        cli_table_cell(table, cells[i][0] != '\0' ? cells[i] : "-");
    const char *error = json_string_value(json_object_get(lambda, "error"));
    cli_table_cell(table, error != NULL ? error : health.unhealthy ? health.summary : "-");
}

static void show(const json_t *list, bool wide)
{
    struct cli_table table = {.columns = COUNT(columns) + (wide ? COUNT(health_headings) : 0) + 1};
    for (size_t i = 0; i < COUNT(columns); i++)
        cli_table_cell(&table, columns[i].heading);
    for (size_t i = 0; wide && i < COUNT(health_headings); i++)
        cli_table_cell(&table, health_headings[i]);
    cli_table_cell(&table, "ERROR");
    if (json_is_object(list))
        add_row(&table, list, wide);
    for (size_t i = 0; i < json_array_size(list); i++)
        add_row(&table, json_array_get(list, i), wide);
    cli_table_print(&table);
}

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct listing *self = state->input;
    if (key != 'w')
        return cli_lambda_parse(key, arg, state);
    self->wide = true;
    return 0;
}

int cli_lambda_ls(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"wide", 'w', NULL, 0, "Show the health columns even if the output is not a terminal", 0}, {0}};
    static const struct argp argp = {
        .options = options,
        .parser = parse,
        .children = cli_common_child,
        .doc = "Lists the lambdas with their state and health. BUSY (workers in use), AGE (from an event to its "
               "result) and SKIPPED cover the last 30 seconds. sluice doctor says what to do about a LIMIT.\v"
               "Example:\n"
               "  sluice lambda ls\n" CLI_EXIT_DOC};
    struct listing self = {.wide = isatty(STDOUT_FILENO) != 0};
    json_t *json = NULL;
    cli_parse(&argp, argc, argv, &self);
    const int code = http_get_json(&self.lambda.common, "/v1/lambdas", NULL, &json);
    if (code != CLI_OK)
        return code;
    const json_t *list = json_object_get(json, "lambdas");
    if (list == NULL)
        list = json;
    if (!self.lambda.common.json)
        show(list, self.wide);
    for (size_t i = 0; self.lambda.common.json && i < json_array_size(list); i++)
        cli_print_json(json_array_get(list, i));
    json_decref(json);
    return CLI_OK;
}
