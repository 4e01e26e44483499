/* mirror: asynchronous replication of a prefix to or from another cluster. The gateway validates the definition. */
#include "cli/admin/mirror.h"

#include <stdlib.h>
#include <string.h>

#include "cli/common/credential.h"
#include "cli/common/labels.h"
#include "core/base/text.h"

#define REMOTE_TIMEOUT_MS 30000u /* for requests in which the gateway calls the other cluster */

enum {
    OPTION_TOKEN_FILE = 256,
    OPTION_CA,
    OPTION_RESUME,
    OPTION_NO_HISTORY,
    OPTION_LABEL,
    OPTION_ONE_IN,
    OPTION_FORCE,
    OPTION_RESET,
    /* The remaining options are sent as text, under their names with underscores. */
    OPTION_PREFIX,
    OPTION_INTO,
    OPTION_TO,
    OPTION_FROM,
    OPTION_GLOB,
    OPTION_CONTENT_TYPE,
    OPTION_MAX_SIZE,
    OPTION_EVENTS,
    OPTION_EVERY,
    OPTION_BANDWIDTH,
    OPTION_HEARTBEAT,
    OPTION_HOLD_AGE,
    OPTION_HOLD_BYTES,
};

struct mirror_command {
    struct cli_common common;
    const char *name, *token_file, *ca_file;
    bool wants_name, force;
    json_t *definition, *resets; /* only for add */
};

/* --- Arguments --------------------------------------------------------------------------------------------------- */

static const struct argp_option add_options[] = {
    {NULL, 0, NULL, 0, "Source and target:", 1},
    {"prefix", OPTION_PREFIX, "PREFIX", 0, "The folder at the source", 1},
    {"into", OPTION_INTO, "PREFIX", 0, "The folder at the target (default: the same)", 1},
    {"to", OPTION_TO, "URL", 0, "Copy from this cluster to the gateway at URL", 1},
    {"from", OPTION_FROM, "URL", 0, "Copy from the gateway at URL to this cluster", 1},
    {"remote-token-file", OPTION_TOKEN_FILE, "FILE", 0, "A token of the other cluster; - is standard input", 1},
    {"remote-ca", OPTION_CA, "FILE", 0, "CA certificates to trust for URL, in PEM (default: the system's)", 1},
    {"resume", OPTION_RESUME, NULL, 0, "Accept a target that has objects of the same source, as after a restore", 1},
    {"reset", OPTION_RESET, "OPTION", 0, "Return an option, such as glob or bandwidth, to its default; repeatable", 1},
    {NULL, 0, NULL, 0, "Sending less:", 2},
    {"glob", OPTION_GLOB, "PATTERN", 0, "Only source keys that match, such as 'farm/*/temp'", 2},
    {"label", OPTION_LABEL, "FILTER", 0, CLI_LABEL_FILTER_DOC, 2},
    {"content-type", OPTION_CONTENT_TYPE, "TYPE", 0, "Only puts of this content type", 2},
    {"max-size", OPTION_MAX_SIZE, "SIZE", 0, "Only puts of at most this size", 2},
    {"events", OPTION_EVENTS, "put", 0, "No deletes", 2},
    {"every", OPTION_EVERY, "DURATION", 0, "Only each key's last version in each interval", 2},
    {"one-in", OPTION_ONE_IN, "N", 0, "Only every Nth version of a key", 2},
    {"no-history", OPTION_NO_HISTORY, NULL, 0, "Begin with the present objects", 2},
    {"bandwidth", OPTION_BANDWIDTH, "SIZE", 0, "At most this many bytes a second", 2},
    {"heartbeat", OPTION_HEARTBEAT, "DURATION", 0, "How often an idle mirror calls the other cluster (default: 1s)", 2},
    {NULL, 0, NULL, 0, "Unsent history that the source keeps in spite of its retention:", 3},
    {"hold-age", OPTION_HOLD_AGE, "DURATION", 0, "Up to this age (default: 7d)", 3},
    {"hold-bytes", OPTION_HOLD_BYTES, "SIZE", 0, "Up to this size for each pool (default: 10GiB)", 3},
    {0},
};

static bool has(const json_t *object, const char *member)
{
    return json_object_get(object, member) != NULL;
}

static void define(struct mirror_command *self, const char *member, json_t *value)
{
    if (json_object_set_new(self->definition, member, value) != 0)
        cli_must(NULL);
}

static json_t *option_text(const struct argp_state *state, const char *option, const char *text)
{
    if (!text_utf8_valid(text, strlen(text)))
        argp_error(state, "--%s must be UTF-8", option);
    return cli_must(json_string(text));
}

/* The caller frees it. */
static char *member_of(const char *option)
{
    char *member = cli_must(strdup(option)), *dash = strchr(member, '-');
    if (dash != NULL)
        *dash = '_';
    return member;
}

/* A second --prefix or --glob is refused, because replacing the first would silently mirror less than intended. */
static void define_text(struct mirror_command *self, const struct argp_state *state, int key, const char *text)
{
    const struct argp_option *option = add_options;
    while (option->key != key)
        option++;
    char *member = member_of(option->name);
    if (has(self->definition, member))
        argp_error(state, "a mirror takes only one --%s", option->name);
    char duration[DURATION_TEXT_BYTES];
    if (strcmp(option->arg, "DURATION") == 0)
        text = cli_duration_text(text, duration);
    define(self, member, option_text(state, option->name, text));
    free(member);
}

static void define_label(struct mirror_command *self, const struct argp_state *state, const char *text)
{
    if (!has(self->definition, "label"))
        define(self, "label", json_array());
    if (json_array_append_new(json_object_get(self->definition, "label"), option_text(state, "label", text)) != 0)
        cli_must(NULL);
}

static void define_reset(struct mirror_command *self, const struct argp_state *state, const char *name)
{
    const struct argp_option *option = add_options;
    name += strspn(name, "-");
    while (option->doc != NULL && (option->name == NULL || strcmp(option->name, name) != 0))
        option++;
    const int key = option->key;
    if (key == 0 || key == OPTION_RESUME || key == OPTION_RESET || (key >= OPTION_PREFIX && key <= OPTION_FROM))
        argp_error(state, "--reset: expected an option such as glob or bandwidth; got: %s", name);
    char *member = member_of(key == OPTION_TOKEN_FILE   ? "token"
                             : key == OPTION_CA         ? "ca"
                             : key == OPTION_NO_HISTORY ? "history"
                                                        : name);
    json_object_update_missing_new(self->resets, cli_must(json_pack("{s:n}", member)));
    free(member);
}

static void check_complete(const struct mirror_command *self, const struct argp_state *state)
{
    if (self->wants_name && (self->name == NULL || self->name[0] == '\0'))
        argp_error(state, "the NAME of a mirror is missing");
    if (self->definition == NULL)
        return;
    const bool has_route =
        has(self->definition, "prefix") || has(self->definition, "to") || has(self->definition, "from");
    const bool has_option = json_object_size(self->definition) + json_object_size(self->resets) > 0 ||
                            self->token_file != NULL || self->ca_file != NULL;
    if (!has_route && has_option) /* it changes a mirror */
        return;
    if (!has(self->definition, "prefix"))
        argp_error(state, "--prefix is missing; give the folder at the source");
    if (has(self->definition, "to") == has(self->definition, "from"))
        argp_error(state, "give the URL of the other cluster with either --to or --from");
}

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct mirror_command *self = state->input;
    switch (key) {
    case OPTION_PREFIX ... OPTION_HOLD_BYTES:
        define_text(self, state, key, arg);
        return 0;
    case OPTION_TOKEN_FILE:
        self->token_file = arg;
        return 0;
    case OPTION_CA:
        self->ca_file = arg;
        return 0;
    case OPTION_RESUME:
        define(self, "resume", json_true());
        return 0;
    case OPTION_NO_HISTORY:
        define(self, "history", json_false());
        return 0;
    case OPTION_LABEL:
        define_label(self, state, arg);
        return 0;
    case OPTION_ONE_IN:
        define(self, "one_in", json_integer((json_int_t)cli_number(state, "--one-in", arg, 1, UINT32_MAX)));
        return 0;
    case OPTION_RESET:
        define_reset(self, state, arg);
        return 0;
    case OPTION_FORCE:
        self->force = true;
        return 0;
    case ARGP_KEY_ARG:
        if (!self->wants_name || self->name != NULL)
            argp_error(state, "unexpected argument: %s", arg);
        self->name = arg;
        return 0;
    case ARGP_KEY_END:
        check_complete(self, state);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

/* --- Credential files -------------------------------------------------------------------------------------------- */

static bool define_file(struct mirror_command *self, const char *member, const char *option, const char *path)
{
    char text[CREDENTIAL_BYTES_MAX + 1];
    if (path == NULL)
        return true;
    if (!(strcmp(member, "token") == 0 ? credential_read_token : credential_read)(&self->common, option, path, text))
        return false;
    define(self, member, json_string(text));
    return true;
}

/* --- Output ------------------------------------------------------------------------------------------------------ */

static const char *lag_text(const json_t *mirror, char out[CLI_NUMBER_BYTES])
{
    static const struct {
        double seconds;
        const char *name;
    } units[] = {{1, "s"}, {60, "min"}, {3600, "h"}, {86400, "d"}};
    if (!has(mirror, "closed"))
        return "-";
    double lag = json_number_value(json_object_get(mirror, "lag_seconds"));
    size_t unit = sizeof(units) / sizeof(units[0]) - 1;
    while (unit > 0 && lag < 2 * units[unit].seconds)
        unit--;
    (void)snprintf(out, CLI_NUMBER_BYTES, "%.1f %s", lag / units[unit].seconds, units[unit].name);
    return out;
}

static void add_field(struct cli_table *table, const char *name, const char *text)
{
    cli_table_cell(table, name);
    cli_table_cell(table, text);
}

static void add_member(struct cli_table *table, const json_t *object, const char *member)
{
    char scratch[CLI_NUMBER_BYTES];
    const json_t *value = json_object_get(object, member);
    for (size_t i = 0; i < json_array_size(value); i++)
        if (json_is_string(json_array_get(value, i)))
            add_field(table, member, json_string_value(json_array_get(value, i)));
    if (value != NULL && !json_is_array(value))
        add_field(table, member, cli_member(object, member, scratch));
}

static void add_gap(struct cli_table *table, const json_t *gap)
{
    char from[CLI_NUMBER_BYTES], to[CLI_NUMBER_BYTES];
    struct bytes span = {0};
    const json_t *pools = json_object_get(gap, "pools");
    cli_must_status(bytes_printf(&span, "%s to %s", has(gap, "from") ? cli_member(gap, "from", from) : "up",
                                 cli_member(gap, "to", to)));
    for (size_t i = 0; i < json_array_size(pools); i++) {
        const char *pool = json_string_value(json_array_get(pools, i));
        cli_must_status(
            bytes_printf(&span, "%s%s", i == 0 ? " in " : ", ", pool != NULL && pool[0] != '\0' ? pool : "/"));
    }
    if (has(gap, "lost"))
        cli_must_status(bytes_printf(&span, "; a value of %s was corrupt", cli_member(gap, "lost", to)));
    add_field(table, has(gap, "from") ? "gap" : "incomplete", cli_text(&span));
    bytes_free(&span);
}

static void show_one(const json_t *mirror)
{
    static const char *const members[] = {"name",  "role",  "prefix",  "into",  "url",
                                          "state", "error", "warning", "closed"};
    struct cli_table table = {.columns = 2};
    char scratch[CLI_NUMBER_BYTES];
    json_t *options = json_object_get(mirror, "options"), *gaps = json_object_get(mirror, "gaps");
    for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++)
        add_member(&table, mirror, members[i]);
    add_field(&table, "lag", lag_text(mirror, scratch));
    add_member(&table, mirror, "versions");
    cli_member_size(mirror, "bytes", scratch);
    add_field(&table, "bytes", scratch);
    if (has(mirror, "start"))
        add_gap(&table, json_object_get(mirror, "start"));
    add_field(&table, "gaps", cli_member(mirror, "gap_count", scratch));
    for (size_t i = 0; i < json_array_size(gaps); i++)
        add_gap(&table, json_array_get(gaps, i));
    for (void *at = json_object_iter(options); at != NULL; at = json_object_iter_next(options, at))
        if (!has(mirror, json_object_iter_key(at)))
            add_member(&table, options, json_object_iter_key(at));
    cli_table_print(&table);
}

static void add_row(struct cli_table *table, const json_t *mirror)
{
    static const char *const members[] = {"name", "role", "prefix", "into", "state"};
    char scratch[CLI_NUMBER_BYTES];
    for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++)
        cli_table_cell(table, cli_member(mirror, members[i], scratch));
    cli_table_cell(table, lag_text(mirror, scratch));
    cli_table_cell(table, cli_member(mirror, "versions", scratch));
    cli_member_size(mirror, "bytes", scratch);
    cli_table_cell(table, scratch);
    cli_table_cell(table, cli_member(mirror, "gap_count", scratch));
    cli_table_cell(table, cli_member(mirror, "url", scratch));
}

static void show_all(const json_t *mirrors)
{
    static const char *const headings[] = {"NAME", "ROLE",     "PREFIX", "INTO", "STATE",
                                           "LAG",  "VERSIONS", "BYTES",  "GAPS", "URL"};
    struct cli_table table = {.columns = sizeof(headings) / sizeof(headings[0])}, errors = {.columns = 2};
    char name[CLI_NUMBER_BYTES], error[CLI_NUMBER_BYTES];
    for (size_t i = 0; i < table.columns; i++)
        cli_table_cell(&table, headings[i]);
    for (size_t i = 0; i < json_array_size(mirrors); i++) {
        const json_t *mirror = json_array_get(mirrors, i);
        add_row(&table, mirror);
        if (has(mirror, "error"))
            add_field(&errors, cli_member(mirror, "name", name), cli_member(mirror, "error", error));
    }
    cli_table_print(&table);
    if (errors.count > 0)
        puts("\nErrors:");
    cli_table_print(&errors);
}

/* --- Commands ---------------------------------------------------------------------------------------------------- */

static void mirror_path(const struct mirror_command *self, struct bytes *out)
{
    cli_must_status(bytes_printf(out, "/v1/mirrors/"));
    cli_encode(out, self->name, true);
}

/* Sends a request that returns one mirror, and shows it. `body` may be NULL. */
static int call(const struct mirror_command *self, const char *method, const char *body)
{
    struct bytes path = {0};
    struct http_answer answer = {0};
    mirror_path(self, &path);
    struct http_request request = {.method = method, .path = cli_text(&path), .what = self->name, .repeatable = true};
    if (body != NULL)
        http_add_json(&self->common, &request, body);
    int code = http_call(&self->common, &request, &answer);
    json_t *mirror = code == CLI_OK ? http_json(&self->common, &answer) : NULL;
    if (mirror != NULL)
        (self->common.json ? cli_print_json : show_one)(mirror);
    else if (code == CLI_OK)
        code = CLI_ERROR;
    json_decref(mirror);
    http_answer_free(&answer);
    bytes_free(&path);
    return code;
}

static int run_add(int argc, char **argv)
{
    static const struct argp argp = {
        .options = add_options,
        .parser = parse,
        .children = cli_common_child,
        .args_doc = "NAME --prefix PREFIX --to URL\nNAME --prefix PREFIX --from URL\nNAME OPTION...",
        .doc = "Adds a mirror that this cluster runs, or changes the options that you name. Another URL needs its "
               "token and CA again.\v"
               "The target folder must be empty, and then refuses other writes. You need the admin role for all keys. "
               "The other cluster must be reachable; --timeout defaults to 30 here.\n"
               "A DURATION is like 500ms, 10s or 7d, and a SIZE like 500kB or 10GiB.\n"
               "Examples:\n"
               "  sluice mirror add frames --prefix farm/ --into sites/north/ \\\n"
               "      --to https://centre.example:8080 --remote-token-file centre.token\n"
               "  sluice mirror add models --prefix models/ --no-history \\\n"
               "      --from https://centre.example:8080 --remote-token-file centre.token\n" CLI_EXIT_DOC};
    struct mirror_command self = {.common.timeout_ms = REMOTE_TIMEOUT_MS,
                                  .wants_name = true,
                                  .definition = cli_must(json_object()),
                                  .resets = cli_must(json_object())};
    int code = CLI_ERROR;
    cli_parse(&argp, argc, argv, &self);
    if (define_file(&self, "token", "--remote-token-file", self.token_file) &&
        define_file(&self, "ca", "--remote-ca", self.ca_file)) {
        json_object_update_missing(self.definition, self.resets);
        char *body = cli_must(json_dumps(self.definition, JSON_COMPACT));
        code = call(&self, "PUT", body);
        free(body);
    }
    json_decref(self.resets);
    json_decref(self.definition);
    return code;
}

static int run_ls(int argc, char **argv)
{
    static const struct argp argp = {
        .parser = parse,
        .children = cli_common_child,
        .doc = "Lists the mirrors from and to this cluster.\v"
               "ROLE is this cluster's end. A mirror that the other cluster runs is named NAME@ID, and has no URL.\n"
               "Examples:\n"
               "  sluice mirror ls\n"
               "  sluice mirror ls --json | jq 'select(.state != \"current\")'\n" CLI_EXIT_DOC};
    struct mirror_command self = {0};
    json_t *json = NULL;
    cli_parse(&argp, argc, argv, &self);
    int code = http_get_json(&self.common, "/v1/mirrors", "the mirrors", &json);
    const json_t *mirrors = json_object_get(json, "mirrors");
    for (size_t i = 0; self.common.json && i < json_array_size(mirrors); i++)
        cli_print_json(json_array_get(mirrors, i));
    if (code == CLI_OK && !self.common.json)
        show_all(mirrors);
    json_decref(json);
    return code;
}

static int run_show(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse,
                                     .children = cli_common_child,
                                     .args_doc = "NAME",
                                     .doc = "Shows a mirror's state, lag, gaps and options.\v"
                                            "Everything up to the source time \"closed\" has arrived, except in gaps.\n"
                                            "Example:\n"
                                            "  sluice mirror show frames\n" CLI_EXIT_DOC};
    struct mirror_command self = {.wants_name = true};
    cli_parse(&argp, argc, argv, &self);
    return call(&self, "GET", NULL);
}

static int run_resume(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse,
                                     .children = cli_common_child,
                                     .args_doc = "NAME",
                                     .doc = "Starts a mirror again after either of its clusters was restored.\v"
                                            "A restored store takes the mirror over from its original. The target "
                                            "keeps keys that a restored source lacks. --timeout defaults to 30 here.\n"
                                            "Example:\n"
                                            "  sluice mirror resume frames\n" CLI_EXIT_DOC};
    struct mirror_command self = {.common.timeout_ms = REMOTE_TIMEOUT_MS, .wants_name = true};
    cli_parse(&argp, argc, argv, &self);
    return call(&self, "PUT", "{\"resume\":true}");
}

static int run_rm(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"force", OPTION_FORCE, NULL, 0, "Remove this cluster's end even if the other cluster is unreachable", 0},
        {0},
    };
    static const struct argp argp = {.options = options,
                                     .parser = parse,
                                     .children = cli_common_child,
                                     .args_doc = "NAME",
                                     .doc = "Removes a mirror from both clusters. The copied objects stay.\v"
                                            "For NAME@ID, which the other cluster runs, it removes only this "
                                            "cluster's end. --timeout defaults to 30 here.\n"
                                            "Example:\n"
                                            "  sluice mirror rm frames\n" CLI_EXIT_DOC};
    struct mirror_command self = {.common.timeout_ms = REMOTE_TIMEOUT_MS, .wants_name = true};
    struct bytes path = {0};
    cli_parse(&argp, argc, argv, &self);
    mirror_path(&self, &path);
    cli_query(&path, "force", self.force ? "true" : NULL);
    struct http_request request = {.method = "DELETE", .path = cli_text(&path), .what = self.name, .repeatable = true};
    int code = http_do(&self.common, &request, self.name, "mirror removed");
    bytes_free(&path);
    return code;
}

int cli_mirror(int argc, char **argv)
{
    static const struct cli_command commands[] = {
        {"add", "add a mirror, or change its options", run_add},
        {"ls", "list the mirrors with their state and lag", run_ls},
        {"show", "show a mirror with its gaps and options", run_show},
        {"resume", "start a mirror again after a restore", run_resume},
        {"rm", "remove a mirror; the copied objects stay", run_rm},
        {0},
    };
    return cli_dispatch("sluice mirror", "A mirror copies every version under a prefix to another cluster.\n", commands,
                        argc, argv);
}
