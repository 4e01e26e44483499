/* lambda canary: a lambda's next version on trial, with a share of the keys. */
#include <stdlib.h>
#include <string.h>

#include "cli/common/http.h"

struct canary {
    struct cli_common common;
    const char *name, *what; /* what: a share, promote or drop; NULL: show it */
    double share;
};

static error_t parse_canary(int key, char *arg, struct argp_state *state)
{
    struct canary *self = state->input;
    char *end = NULL;
    switch (key) {
    case ARGP_KEY_ARG:
        if (self->name == NULL) {
            self->name = arg;
            return 0;
        }
        if (self->what != NULL)
            argp_error(state, "expected one share; got another: %s", arg);
        self->what = arg;
        self->share = strtod(arg, &end);
        if (strcmp(arg, "promote") != 0 && strcmp(arg, "drop") != 0 &&
            (end == arg || *end != '\0' || !(self->share > 0 && self->share < 1)))
            argp_error(state, "expected promote, drop, or a share of the keys between 0 and 1; got: %s", arg);
        return 0;
    case ARGP_KEY_END:
        if (self->name == NULL)
            argp_error(state, "expected a NAME");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static void add_row(struct cli_table *table, const json_t *trial, const char *share)
{
    static const char *const members[] = {"state", "events", "failures", "parked"};
    static const char *const times[] = {"run_ns_mean", "run_ns_max"};
    char scratch[CLI_NUMBER_BYTES];
    cli_table_cell(table, cli_member(trial, "version", scratch));
    cli_table_cell(table, share);
    for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++)
        cli_table_cell(table, cli_member(trial, members[i], scratch));
    for (size_t i = 0; i < sizeof(times) / sizeof(times[0]); i++) {
        snprintf(scratch, sizeof(scratch), "%.3f ms",
                 (double)json_integer_value(json_object_get(trial, times[i])) / 1e6);
        cli_table_cell(table, scratch);
    }
}

static void show_both(const json_t *lambda)
{
    static const char *const heading[] = {"VERSION",  "KEYS",   "STATE", "EVENTS",
                                          "FAILURES", "PARKED", "MEAN",  "LONGEST"};
    const json_t *canary = json_object_get(lambda, "canary");
    double share = json_number_value(json_object_get(canary, "share"));
    struct cli_table table = {.columns = sizeof(heading) / sizeof(heading[0])};
    char part[CLI_NUMBER_BYTES];
    for (size_t i = 0; i < table.columns; i++)
        cli_table_cell(&table, heading[i]);
    snprintf(part, sizeof(part), "%.6g", 1 - share);
    add_row(&table, json_object_get(lambda, "beside_canary"), part);
    snprintf(part, sizeof(part), "%.6g", share);
    add_row(&table, canary, part);
    cli_table_print(&table);
}

static int show(const struct canary *self, const char *path)
{
    json_t *json = NULL;
    int code = http_get_json(&self->common, path, self->name, &json);
    bool there = json_is_object(json_object_get(json, "canary"));
    if (code == CLI_OK && self->common.json)
        cli_print_json(json_object_get(json, "canary"));
    else if (code == CLI_OK && there)
        show_both(json);
    else if (code == CLI_OK)
        printf("%s has no canary; sluice lambda put FILE --canary 0.05 makes one\n", self->name);
    json_decref(json);
    return code;
}

static int change(struct canary *self, struct bytes *path)
{
    char body[64] = "";
    bool promote = strcmp(self->what, "promote") == 0, drop = strcmp(self->what, "drop") == 0;
    cli_must_status(bytes_printf(path, promote ? "/promote" : "/canary"));
    struct http_request request = {
        .method = drop ? "DELETE" : "POST", .path = cli_text(path), .what = self->name, .repeatable = true};
    if (promote)
        request.body = "";
    snprintf(body, sizeof(body), "{\"share\":%.17g}", self->share);
    if (!promote && !drop)
        http_add_json(&self->common, &request, body);
    return http_do(&self->common, &request, self->name,
                   promote ? "the canary has all keys"
                   : drop  ? "the canary is dropped"
                           : "the canary's share is changed");
}

int cli_lambda_canary(int argc, char **argv)
{
    static const struct argp argp = {
        .parser = parse_canary,
        .children = cli_common_child,
        .args_doc = "NAME [SHARE|promote|drop]",
        .doc = "Compares a lambda's canary with its current version, changes the canary's share of the keys, promotes "
               "it or drops it. When its share rises, the canary keeps the keys that it already has.\v"
               "Examples:\n"
               "  sluice lambda put shapes.so --canary 0.05\n"
               "  sluice lambda canary shapes\n"
               "  sluice lambda canary shapes 0.25\n"
               "  sluice lambda canary shapes promote\n"
               "  sluice lambda canary shapes drop\n" CLI_EXIT_DOC};
    struct canary self = {0};
    struct bytes path = {0};
    cli_parse(&argp, argc, argv, &self);
    cli_must_status(bytes_printf(&path, "/v1/lambdas/"));
    cli_encode(&path, self.name, true);
    int code = self.what == NULL ? show(&self, cli_text(&path)) : change(&self, &path);
    bytes_free(&path);
    return code;
}
