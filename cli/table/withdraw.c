/* sluice withdraw. */
#include "cli/common/http.h"
#include "cli/table/command.h"

struct withdraw {
    struct cli_common common;
    const char *key;
    char from[CLI_TIME_BYTES], to[CLI_TIME_BYTES];
};

enum { OPTION_FROM = 0x200, OPTION_TO, OPTION_BACKFILL };

static const struct argp_option options[] = {
    {"from", OPTION_FROM, "TIME", 0, "Earliest event time", 0},
    {"to", OPTION_TO, "TIME", 0, "Latest event time", 0},
    {"backfill", OPTION_BACKFILL, NULL, OPTION_HIDDEN, NULL, 0},
    {0},
};

static error_t parse_option(int key, char *arg, struct argp_state *state)
{
    struct withdraw *self = state->input;
    switch (key) {
    case OPTION_FROM:
    case OPTION_TO:
        cli_store_time(state, arg, key == OPTION_FROM ? self->from : self->to);
        return 0;
    case OPTION_BACKFILL:
        return 0;
    case ARGP_KEY_ARG:
        if (self->key != NULL)
            argp_error(state, "expected one KEY, but got another: %s", arg);
        self->key = arg;
        return 0;
    case ARGP_KEY_END:
        if (self->key == NULL || self->key[0] == '\0' || (self->from[0] == '\0' && self->to[0] == '\0'))
            argp_error(state, "expected a KEY, and --from, --to or both");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

int cli_withdraw(int argc, char **argv)
{
    static const struct argp argp = {
        .options = options,
        .parser = parse_option,
        .children = cli_common_child,
        .args_doc = "KEY",
        .doc =
            "Withdraws a key's readings in a range of event times, both ends included.\v"
            "Aggregates, tensors and exports leave them out from now on. Reads at earlier commit timestamps still "
            "show them.\n"
            "Example:\n"
            "  sluice withdraw barn/north --from 2024-03-01T06:00Z --to 2024-03-01T09:00Z\n" CLI_TIME_DOC CLI_EXIT_DOC};
    struct withdraw self = {.common.timeout_ms = CLI_PATIENCE_MS};
    struct bytes path = {0};
    struct http_answer answer = {0};
    char scratch[CLI_NUMBER_BYTES];
    cli_parse(&argp, argc, argv, &self);
    cli_key_path(&path, "/v1/withdraw/", self.key);
    cli_query(&path, "from", self.from[0] != '\0' ? self.from : NULL);
    cli_query(&path, "to", self.to[0] != '\0' ? self.to : NULL);
    struct http_request request = {.method = "POST", .path = cli_text(&path), .what = self.key};
    const int code = http_call(&self.common, &request, &answer);
    json_auto_t *counts = code == CLI_OK ? http_json(&self.common, &answer) : NULL;
    if (counts != NULL && self.common.json)
        cli_print_json(counts);
    else if (counts != NULL)
        (void)printf("readings: %s withdrawn\n", cli_member(counts, "withdrawn", scratch));
    http_answer_free(&answer);
    bytes_free(&path);
    return code == CLI_OK && counts == NULL ? CLI_ERROR : code;
}
