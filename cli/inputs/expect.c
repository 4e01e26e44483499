/* expect: how often the sensors below a prefix report, and where the notices of its inputs go. */
#include <string.h>

#include "cli/common/http.h"
#include "cli/inputs/command.h"
#include "cli/inputs/common.h"
#include "core/base/text.h"

#define ROUTE "/v1/expectations/"

enum { OPTION_EVERY = 256, OPTION_NOTIFY, OPTION_RESET };

struct expect {
    struct cli_common common;
    bool wants_prefix, wants_option;
    const char *prefix, *every, *notify, *reset;
    char every_text[DURATION_TEXT_BYTES];
};

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct expect *self = state->input;
    switch (key) {
    case OPTION_EVERY:
        self->every = inputs_parse_every(state, arg, self->every_text);
        return 0;
    case OPTION_NOTIFY:
        if (!text_utf8_valid(arg, strlen(arg)))
            argp_error(state, "--notify must be UTF-8");
        self->notify = arg;
        return 0;
    case OPTION_RESET:
        if (self->reset != NULL || (strcmp(arg, "every") != 0 && strcmp(arg, "notify") != 0))
            argp_error(state, "--reset takes either every or notify; `sluice expect rm` removes both");
        self->reset = arg;
        return 0;
    case ARGP_KEY_ARG:
        if (!self->wants_prefix || self->prefix != NULL)
            argp_error(state, "unexpected argument: %s", arg);
        self->prefix = arg;
        return 0;
    case ARGP_KEY_END:
        if (self->wants_prefix && self->prefix == NULL)
            argp_error(state, "the PREFIX is missing; / covers all inputs");
        if (self->wants_option && self->every == NULL && self->notify == NULL && self->reset == NULL)
            argp_error(state, "give --every, --notify or both");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static void show(const json_t *expectations)
{
    static const char *const headings[] = {"PREFIX", "EVERY", "NOTIFY"};
    struct cli_table table = {.columns = sizeof(headings) / sizeof(headings[0])};
    for (size_t i = 0; i < sizeof(headings) / sizeof(headings[0]); i++)
        cli_table_cell(&table, headings[i]);
    for (size_t i = 0; i < json_array_size(expectations); i++) {
        const json_t *each = json_array_get(expectations, i);
        char scratch[CLI_NUMBER_BYTES], every[DURATION_TEXT_BYTES];
        const char *prefix = cli_member(each, "prefix", scratch);
        cli_table_cell(&table, prefix[0] != '\0' ? prefix : "/");
        cli_table_cell(&table, inputs_every_text(each, every));
        cli_table_cell(&table, cli_member(each, "notify", scratch));
    }
    cli_table_print(&table);
}

static int expect_ls(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse,
                                     .children = cli_common_child,
                                     .doc = "Lists the expectations that your token may read.\v"
                                            "Example:\n"
                                            "  sluice expect ls\n" CLI_EXIT_DOC};
    struct expect self = {0};
    json_auto_t *response = NULL;
    cli_parse(&argp, argc, argv, &self);
    const int code = http_get_json(&self.common, "/v1/expectations", "the expectations", &response);
    const json_t *expectations = json_object_get(response, "expectations");
    for (size_t i = 0; self.common.json && i < json_array_size(expectations); i++)
        cli_print_json(json_array_get(expectations, i));
    if (code == CLI_OK && !self.common.json)
        show(expectations);
    return code;
}

static int expect_put(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"every", OPTION_EVERY, "DURATION", 0, "Each key at or below PREFIX is written at least this often", 0},
        {"notify", OPTION_NOTIFY, "PREFIX", 0, "Write a notice below this prefix when an input falls silent or returns",
         0},
        {"reset", OPTION_RESET, "every|notify", 0, "Remove this option", 0},
        {0},
    };
    static const struct argp argp = {.options = options,
                                     .parser = parse,
                                     .children = cli_common_child,
                                     .args_doc = "PREFIX",
                                     .doc = "Creates an expectation, or changes the options that you name.\v"
                                            "You need the admin role for PREFIX.\n"
                                            "Examples:\n"
                                            "  sluice expect put farm/scales --every 5m\n"
                                            "  sluice expect put / --notify notices/\n" CLI_EXIT_DOC};
    struct expect self = {.wants_prefix = true, .wants_option = true};
    cli_parse(&argp, argc, argv, &self);
    return inputs_put(&self.common, ROUTE, self.prefix,
                      json_pack("{s:s*, s:s*, s:o*}", "every", self.every, "notify", self.notify, "reset",
                                self.reset != NULL ? json_pack("[s]", self.reset) : NULL),
                      "expectation set");
}

static int expect_rm(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse,
                                     .children = cli_common_child,
                                     .args_doc = "PREFIX",
                                     .doc = "Removes an expectation. Its keys are no longer sensors, and stay.\v"
                                            "Example:\n"
                                            "  sluice expect rm farm/scales\n" CLI_EXIT_DOC};
    struct expect self = {.wants_prefix = true};
    cli_parse(&argp, argc, argv, &self);
    return inputs_delete(&self.common, ROUTE, self.prefix, "expectation removed");
}

int cli_expect(int argc, char **argv)
{
    static const struct cli_command commands[] = {
        {"ls", "list the expectations", expect_ls},
        {"put", "create or change an expectation", expect_put},
        {"rm", "remove an expectation", expect_rm},
        {0},
    };
    return cli_dispatch("sluice expect",
                        "An expectation says how often the keys of a prefix are written, and where notices of silence "
                        "go.\n",
                        commands, argc, argv);
}
