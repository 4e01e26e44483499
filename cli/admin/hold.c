/* hold: instants that retention keeps. */
#include <stdlib.h>
#include <string.h>

#include "cli/common/http.h"

enum { OPTION_AT = 256 };

struct hold {
    struct cli_common common;
    const char *name;
    char at[CLI_TIME_BYTES];
    bool wants_name;
};

static const struct argp_option put_options[] = {
    {"at", OPTION_AT, "TIME", 0, "The timestamp to keep (default: now)", 0},
    {0},
};

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct hold *self = state->input;
    switch (key) {
    case OPTION_AT:
        cli_store_time(state, arg, self->at);
        return 0;
    case ARGP_KEY_ARG:
        if (!self->wants_name || self->name != NULL)
            argp_error(state, "unexpected argument: %s", arg);
        self->name = arg;
        return 0;
    case ARGP_KEY_END:
        if (self->wants_name && self->name == NULL)
            argp_error(state, "expected the NAME of a hold");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static void add_row(struct cli_table *table, const json_t *hold)
{
    char scratch[CLI_NUMBER_BYTES];
    cli_table_cell(table, cli_member(hold, "name", scratch));
    cli_table_cell(table, cli_member(hold, "at_ns", scratch));
    cli_table_cell(table, cli_member(hold, "state", scratch));
}

static int hold_ls(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse,
                                     .children = cli_common_child,
                                     .doc = "Lists the holds: timestamps that stay readable regardless of retention.\v"
                                            "Example:\n"
                                            "  sluice hold ls\n" CLI_EXIT_DOC};
    struct hold self = {0};
    json_t *json = NULL;
    size_t i;
    const json_t *hold;
    cli_parse(&argp, argc, argv, &self);
    int code = http_get_json(&self.common, "/v1/holds", "the holds", &json);
    if (code != CLI_OK)
        return code;
    const json_t *holds = json_object_get(json, "holds");
    struct cli_table table = {.columns = 3};
    cli_table_cell(&table, "NAME");
    cli_table_cell(&table, "AT");
    cli_table_cell(&table, "STATE");
    json_array_foreach(holds, i, hold)
    {
        if (self.common.json)
            cli_print_json(hold);
        else
            add_row(&table, hold);
    }
    if (!self.common.json)
        cli_table_print(&table);
    json_decref(json);
    return CLI_OK;
}

static int change(struct hold *self, const char *method, const char *body, const char *done)
{
    struct bytes path = {0};
    cli_must_status(bytes_printf(&path, "/v1/holds/"));
    cli_encode(&path, self->name, true);
    struct http_request request = {.method = method, .path = cli_text(&path), .what = self->name, .repeatable = true};
    if (body != NULL)
        http_add_json(&self->common, &request, body);
    int code = http_do(&self->common, &request, NULL, done);
    bytes_free(&path);
    return code;
}

static int hold_put(int argc, char **argv)
{
    static const struct argp argp = {
        .options = put_options,
        .parser = parse,
        .children = cli_common_child,
        .args_doc = "NAME",
        .doc = "Creates a hold. Every object stays readable as of its timestamp until the hold is removed.\v"
               "The hold is refused if retention may already have removed data for that time.\n"
               "Examples:\n"
               "  sluice hold put before-milking\n"
               "  sluice hold put audit --at 2026-11-23T02:40:00Z\n" CLI_EXIT_DOC};
    struct hold self = {.wants_name = true};
    char body[CLI_TIME_BYTES + 16] = "{}";
    cli_parse(&argp, argc, argv, &self);
    if (self.at[0] != '\0')
        snprintf(body, sizeof(body), "{\"at\":\"%s\"}", self.at);
    return change(&self, "PUT", body, "held");
}

static int hold_rm(int argc, char **argv)
{
    static const struct argp argp = {
        .parser = parse,
        .children = cli_common_child,
        .args_doc = "NAME",
        .doc = "Removes a hold. Retention then deletes the versions that only this hold kept.\v"
               "Example:\n"
               "  sluice hold rm audit\n" CLI_EXIT_DOC};
    struct hold self = {.wants_name = true};
    cli_parse(&argp, argc, argv, &self);
    return change(&self, "DELETE", NULL, "removed");
}

int cli_hold(int argc, char **argv)
{
    static const struct cli_command commands[] = {
        {"ls", "list the holds", hold_ls},
        {"put", "create a hold", hold_put},
        {"rm", "remove a hold", hold_rm},
        {0},
    };
    return cli_dispatch("sluice hold", "A hold is a timestamp that stays readable regardless of retention.\n", commands,
                        argc, argv);
}
