/* token: stored tokens, and tickets. */
#include <stdlib.h>
#include <string.h>

#include "cli/common/http.h"
#include "core/base/clock.h"
#include "core/base/timestamp.h"

#define TOKEN_PREFIX "sluice_"

enum { OPTION_GRANT = 256, OPTION_EXPIRES, OPTION_IN, OPTION_AT, OPTION_KEY, OPTION_PREFIX };

struct token {
    struct cli_common common;
    const char *wanted; /* what the command's argument is; NULL: it takes none */
    const char *argument;
    json_t *body;
};

static json_t *text_of(const struct argp_state *state, const char *text)
{
    json_t *json = json_string(text);
    if (json == NULL)
        argp_error(state, "an argument is not valid UTF-8");
    return json;
}

static void set(const struct argp_state *state, const char *name, const char *text)
{
    struct token *self = state->input;
    char duration[DURATION_TEXT_BYTES];
    if (strcmp(name, "expires_in") == 0)
        text = cli_duration_text(text, duration);
    if (json_object_get(self->body, name) != NULL)
        argp_error(state, "an option is given twice: %s", text);
    (void)json_object_set_new(self->body, name, text_of(state, text));
}

/* A date has a hyphen, and a number of more than 31 years is Unix time. The gateway explains what it cannot read. */
static void set_expiry(const struct argp_state *state, const char *text)
{
    struct timestamp time = {0};
    bool is_time = timestamp_parse(text, strlen(text), &time) == NULL
                       ? time.ns / (time.form == TIMESTAMP_BARE ? 1 : NS_PER_S) > 1000000000
                       : strchr(text, '-') != NULL && text[0] != '-';
    set(state, is_time || time.form == TIMESTAMP_CALENDAR ? "expires_at" : "expires_in", text);
}

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct token *self = state->input;
    switch (key) {
    case OPTION_GRANT:
        (void)json_array_append_new(json_object_get(self->body, "grants"), text_of(state, arg));
        return 0;
    case OPTION_EXPIRES:
        set_expiry(state, arg);
        return 0;
    case OPTION_IN:
    case OPTION_AT:
        set(state, key == OPTION_IN ? "expires_in" : "expires_at", arg);
        return 0;
    case OPTION_KEY:
    case OPTION_PREFIX:
        set(state, key == OPTION_KEY ? "key" : "prefix", arg);
        return 0;
    case ARGP_KEY_ARG:
        if (self->wanted == NULL || self->argument != NULL)
            argp_error(state, "too many arguments");
        self->argument = arg;
        if (json_object_get(self->body, "grants") != NULL)
            set(state, "subject", arg);
        return 0;
    case ARGP_KEY_END:
        if (self->wanted != NULL && (self->argument == NULL || self->argument[0] == '\0'))
            argp_error(state, "%s is missing", self->wanted);
        if (json_is_array(json_object_get(self->body, "grants")) &&
            json_array_size(json_object_get(self->body, "grants")) == 0)
            argp_error(state, "give at least one --grant, such as --grant write:farm/");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

/* Sends the command's body, if it has one. With --json it prints the response; otherwise `show` does. */
static int call(struct token *self, struct http_request *request, void (*show)(const json_t *response))
{
    struct http_answer answer = {0};
    char *body = self->body != NULL ? cli_must(json_dumps(self->body, JSON_COMPACT)) : NULL;
    if (body != NULL)
        http_add_json(&self->common, request, body);
    int code = http_call(&self->common, request, &answer);
    json_t *response = code == CLI_OK ? http_json(&self->common, &answer) : NULL;
    if (response != NULL)
        (self->common.json ? cli_print_json : show)(response);
    else if (code == CLI_OK)
        code = CLI_ERROR;
    json_decref(response);
    http_answer_free(&answer);
    free(body);
    json_decref(self->body);
    return code;
}

/* A whole token stands for its ID, so that its secret never gets into a URL. */
static int call_with_id(struct token *self, const char *method, const char *suffix, void (*show)(const json_t *))
{
    struct bytes path = {0};
    const char *text = self->argument;
    if (strncmp(text, TOKEN_PREFIX, strlen(TOKEN_PREFIX)) == 0)
        text += strlen(TOKEN_PREFIX);
    char id[21] = "";
    size_t length = strspn(text, "0123456789abcdef");
    if (length != sizeof(id) - 1 || (text[length] != '\0' && text[length] != '_')) {
        cli_complain(&self->common, "expected a stored token or its ID, as \"sluice token ls\" shows it; to revoke a "
                                    "file token, remove it from the token file");
        json_decref(self->body);
        return CLI_USAGE;
    }
    memcpy(id, text, length);
    cli_must_status(bytes_printf(&path, "/v1/tokens/%s%s", id, suffix));
    struct http_request request = {.method = method, .path = cli_text(&path), .what = id, .repeatable = true};
    int code = call(self, &request, show);
    bytes_free(&path);
    return code;
}

/* To the second. */
static const char *expiry_text(const json_t *token, char out[CLI_TIME_BYTES])
{
    const char *time = json_string_value(json_object_get(token, "expires_at"));
    if (time == NULL)
        return "never";
    (void)snprintf(out, CLI_TIME_BYTES, "%.19sZ%s", time,
                   json_is_true(json_object_get(token, "expired")) ? " (expired)" : "");
    return out;
}

static void show_created(const json_t *token)
{
    char scratch[CLI_NUMBER_BYTES], time[CLI_TIME_BYTES];
    printf("%s\n", cli_member(token, "token", scratch));
    (void)fflush(stdout);
    (void)fprintf(stderr, "created token %s (expires: %s); it cannot be shown again\n",
                  cli_member(token, "id", scratch), expiry_text(token, time));
}

static int token_create(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"grant", OPTION_GRANT, "ROLE[:PREFIX]", 0,
         "A role (metrics, read, write or admin) for a prefix, or for all keys; may be repeated", 0},
        {"expires", OPTION_EXPIRES, "WHEN", 0,
         "A duration such as 12h or 90d, or a time such as 2030-01-01T00:00:00Z (default: when your own token expires)",
         0},
        {0},
    };
    static const struct argp argp = {.options = options,
                                     .parser = parse,
                                     .children = cli_common_child,
                                     .args_doc = "SUBJECT",
                                     .doc = "Creates a token and prints it once. SUBJECT names its holder.\v"
                                            "You must be admin for each prefix that you grant. If your own token is a "
                                            "stored one, the new token ends with it.\n"
                                            "Examples:\n"
                                            "  sluice token create barn --grant write:farm/ --expires 90d\n"
                                            "  sluice token create auditor --grant read\n" CLI_EXIT_DOC};
    struct token self = {.wanted = "the SUBJECT", .body = cli_must(json_pack("{s:[]}", "grants"))};
    cli_parse(&argp, argc, argv, &self);
    return call(&self, &(struct http_request){.method = "POST", .path = "/v1/tokens"}, show_created);
}

static void add_row(struct cli_table *table, const json_t *token)
{
    char scratch[CLI_NUMBER_BYTES], time[CLI_TIME_BYTES];
    struct bytes grants = {0};
    const json_t *list = json_object_get(token, "grants");
    for (size_t i = 0; i < json_array_size(list); i++) {
        const char *grant = json_string_value(json_array_get(list, i));
        cli_must_status(bytes_printf(&grants, "%s%s", i > 0 ? " " : "", grant != NULL ? grant : "?"));
    }
    cli_table_cell(table, cli_member(token, "id", scratch));
    cli_table_cell(table, cli_member(token, "subject", scratch));
    cli_table_cell(table, cli_text(&grants));
    cli_table_cell(table, expiry_text(token, time));
    cli_table_cell(table, cli_member(token, "created_by", scratch));
    bytes_free(&grants);
}

static int token_ls(int argc, char **argv)
{
    static const char *const heading[] = {"ID", "SUBJECT", "GRANTS", "EXPIRES", "CREATED BY"};
    static const struct argp argp = {.parser = parse,
                                     .children = cli_common_child,
                                     .doc =
                                         "Lists the stored tokens that you may manage, oldest first. The tokens in a "
                                         "gateway's token file are not listed.\v"
                                         "Example:\n"
                                         "  sluice token ls\n" CLI_EXIT_DOC};
    struct token self = {0};
    struct cli_table table = {.columns = sizeof(heading) / sizeof(heading[0])};
    json_t *json = NULL;
    cli_parse(&argp, argc, argv, &self);
    int code = http_get_json(&self.common, "/v1/tokens", "the tokens", &json);
    if (code != CLI_OK)
        return code;
    const json_t *tokens = json_object_get(json, "tokens");
    for (size_t i = 0; !self.common.json && i < table.columns; i++)
        cli_table_cell(&table, heading[i]);
    for (size_t i = 0; i < json_array_size(tokens); i++) {
        if (self.common.json)
            cli_print_json(json_array_get(tokens, i));
        else
            add_row(&table, json_array_get(tokens, i));
    }
    if (!self.common.json)
        cli_table_print(&table);
    json_decref(json);
    return CLI_OK;
}

static void show_expiry(const json_t *token)
{
    char scratch[CLI_NUMBER_BYTES], time[CLI_TIME_BYTES];
    printf("%s: expires at %s\n", cli_member(token, "id", scratch), expiry_text(token, time));
}

static int token_expire(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"in", OPTION_IN, "DURATION", 0, "Expire after this long, such as 30m or 7d (default: now)", 0},
        {"at", OPTION_AT, "TIME", 0, "Expire at this time, such as 2030-01-01T00:00:00Z", 0},
        {0},
    };
    static const struct argp argp = {.options = options,
                                     .parser = parse,
                                     .children = cli_common_child,
                                     .args_doc = "ID",
                                     .doc = "Makes a token, and those created with it, expire earlier.\v"
                                            "A token that expires before that time keeps its expiry.\n"
                                            "Example:\n"
                                            "  sluice token expire 1a2f6c0de419b7e05c3d --in 1h\n" CLI_EXIT_DOC};
    struct token self = {.wanted = "the token's ID", .body = cli_must(json_object())};
    cli_parse(&argp, argc, argv, &self);
    return call_with_id(&self, "POST", "/expire", show_expiry);
}

static void show_revoked(const json_t *token)
{
    char scratch[CLI_NUMBER_BYTES];
    printf("%s: revoked\n", cli_member(token, "id", scratch));
}

static int token_revoke(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse,
                                     .children = cli_common_child,
                                     .args_doc = "ID",
                                     .doc =
                                         "Revokes a token, its tickets and the tokens that were created with it, and "
                                         "ends their open streams.\v"
                                         "You can give the token itself instead of its ID.\n"
                                         "Example:\n"
                                         "  sluice token revoke 1a2f6c0de419b7e05c3d\n" CLI_EXIT_DOC};
    struct token self = {.wanted = "the token's ID"};
    cli_parse(&argp, argc, argv, &self);
    return call_with_id(&self, "DELETE", "", show_revoked);
}

static void show_ticket(const json_t *ticket)
{
    char scratch[CLI_NUMBER_BYTES];
    printf("%s\n", cli_member(ticket, "ticket", scratch));
}

static int token_ticket(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"key", OPTION_KEY, "KEY", 0, "The ticket can read this key", 0},
        {"prefix", OPTION_PREFIX, "PREFIX", 0, "The ticket can read the keys under this prefix", 0},
        {"expires", OPTION_IN, "DURATION", 0, "How long it lasts, at most 1h (default: 10m)", 0},
        {0},
    };
    static const struct argp argp = {.options = options,
                                     .parser = parse,
                                     .children = cli_common_child,
                                     .doc = "Prints a short-lived, read-only ticket, which a browser can send as "
                                            "?ticket= in a URL.\v"
                                            "Example:\n"
                                            "  sluice token ticket --prefix farm/ --expires 5m\n" CLI_EXIT_DOC};
    struct token self = {.body = cli_must(json_object())};
    cli_parse(&argp, argc, argv, &self);
    return call(&self, &(struct http_request){.method = "POST", .path = "/v1/tickets", .repeatable = true},
                show_ticket);
}

int cli_token(int argc, char **argv)
{
    static const struct cli_command commands[] = {
        {"create", "create a token", token_create},
        {"ls", "list the tokens", token_ls},
        {"expire", "make a token expire earlier", token_expire},
        {"revoke", "revoke a token", token_revoke},
        {"ticket", "create a ticket for a browser", token_ticket},
        {0},
    };
    return cli_dispatch("sluice token", "A token gives its holder a role for some keys.\n", commands, argc, argv);
}
