/* lambda: code that the store runs when objects change. */
#include <ctype.h>
#include <libgen.h>
#include <openssl/sha.h>
#include <stdlib.h>
#include <string.h>

#include "cli/common/http.h"
#include "cli/lambda/bundle.h"
#include "core/base/clock.h"
#include "protocol/bom.h"
#include "protocol/hex.h"
#include "protocol/lambda/lambda_name.h"
#include "protocol/lambda/lambda_options.h"

#define SILENCE_SECONDS 45L /* the gateway keeps a silent stream alive every 15 to 20 */

enum {
    OPTION_NAME = 256,
    OPTION_CONFIG,
    OPTION_ISOLATION,
    OPTION_PLACEMENT,
    OPTION_ORDER,
    OPTION_FOR_GRAPHS,
    OPTION_SIGN,
    OPTION_CANARY,
    OPTION_OBJECT,
    OPTION_VERSION,
    OPTION_SHA256,
    OPTION_FORCE,
    OPTION_FROM,
    OPTION_NO_WAIT,
    OPTION_ENVIRONMENT,
    OPTION_READ,
    OPTION_WRITE,
    OPTION_OWNER,
    OPTION_TABLE /* and the following ones: the rows of lambda_option_table */
};

/* To be compiled, and then to be tried: the store gives each 5 s, and says what was wrong when they are over. */
#define TRIAL_TIMEOUT_MS 15000

struct lambda {
    struct cli_common common;
    const char *argument, *name;               /* what stands on the line, and --name */
    const char *isolation;                     /* --isolation, or NULL */
    const char *placement;                     /* --placement, or NULL */
    const char *order;                         /* --order, or NULL */
    const char *key;                           /* of parked events, or NULL */
    const char *sign;                          /* --sign, or NULL */
    const char *expected;                      /* what argument is, for messages; NULL: there is none */
    const char *object;                        /* --object, or NULL */
    uint64_t version;                          /* of that object, or 0 */
    char sha256[2 * SHA256_DIGEST_LENGTH + 1]; /* of that object, or "" */
    char from[CLI_TIME_BYTES];                 /* --from, or "" */
    const char *environment;                   /* --environment, or NULL */
    struct lambda_options options;
    json_t *given; /* those of the options that are on the command line, or NULL */
    json_t *config;
    json_t *permissions; /* --read, --write and --owner, or NULL */
    double canary;       /* --canary, or 0 */
    bool for_graphs, force, no_wait;
};

static error_t parse_one(int key, char *arg, struct argp_state *state)
{
    struct lambda *self = state->input;
    switch (key) {
    case ARGP_KEY_INIT:
        state->child_inputs[0] = &self->common;
        return 0;
    case ARGP_KEY_ARG:
        if (self->expected == NULL)
            argp_error(state, "no argument was expected; came: %s", arg);
        if (self->argument != NULL)
            argp_error(state, "one %s was expected; came another: %s", self->expected, arg);
        self->argument = arg;
        return 0;
    case ARGP_KEY_END:
        if (self->expected != NULL && self->argument == NULL)
            argp_error(state, "a %s was expected", self->expected);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static void lambda_path(struct bytes *out, const char *name, const char *action)
{
    cli_must_status(bytes_printf(out, "/v1/lambdas/"));
    cli_encode(out, name, true);
    if (action != NULL)
        cli_must_status(bytes_printf(out, "/%s", action));
}

/* --- ls, get ----------------------------------------------------------------------------------------------------- */

static void add_row(struct cli_table *table, const json_t *lambda)
{
    static const char *const members[] = {"name",   "version",  "state",  "placement", "order",
                                          "events", "failures", "parked", "queued"};
    char scratch[CLI_NUMBER_BYTES];
    for (size_t i = 0; i < sizeof(members) / sizeof(members[0]); i++)
        cli_table_cell(table, cli_member(lambda, members[i], scratch));
    const char *error = json_string_value(json_object_get(lambda, "error"));
    cli_table_cell(table, error != NULL ? error : "-");
}

static void show_lambdas(const json_t *list)
{
    static const char *const heading[] = {"NAME",   "VERSION",  "STATE",  "PLACEMENT", "ORDER",
                                          "EVENTS", "FAILURES", "PARKED", "QUEUED",    "ERROR"};
    struct cli_table table = {.columns = sizeof(heading) / sizeof(heading[0])};
    size_t i;
    const json_t *lambda;
    for (size_t k = 0; k < table.columns; k++)
        cli_table_cell(&table, heading[k]);
    if (json_is_object(list))
        add_row(&table, list);
    json_array_foreach(list, i, lambda) add_row(&table, lambda);
    cli_table_print(&table);
}

static int lambda_ls(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse_one,
                                     .children = cli_common_child,
                                     .doc = "Lists the lambdas and their state.\v"
                                            "Example:\n"
                                            "  sluice lambda ls\n" CLI_EXIT_DOC};
    struct lambda self = {0};
    json_t *json = NULL;
    size_t i;
    const json_t *lambda;
    cli_parse(&argp, argc, argv, &self);
    int code = http_get_json(&self.common, "/v1/lambdas", NULL, &json);
    if (code != CLI_OK)
        return code;
    const json_t *list = json_object_get(json, "lambdas");
    if (list == NULL)
        list = json;
    if (!self.common.json)
        show_lambdas(list);
    else
        json_array_foreach(list, i, lambda) cli_print_json(lambda);
    json_decref(json);
    return CLI_OK;
}

static int lambda_get(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse_one,
                                     .children = cli_common_child,
                                     .args_doc = "NAME",
                                     .doc = "Shows one lambda: its state, watches, counters and errors, as JSON.\v"
                                            "Example:\n  sluice lambda get shapes | jq .counters\n" CLI_EXIT_DOC};
    struct lambda self = {.expected = "NAME"};
    struct bytes path = {0};
    json_t *json = NULL;
    cli_parse(&argp, argc, argv, &self);
    lambda_path(&path, self.argument, NULL);
    int code = http_get_json(&self.common, cli_text(&path), self.argument, &json);
    if (code == CLI_OK && self.common.json)
        cli_print_json(json);
    else if (code == CLI_OK && json_dumpf(json, stdout, JSON_INDENT(2) | JSON_REAL_PRECISION(15)) == 0)
        putchar('\n');
    json_decref(json);
    bytes_free(&path);
    return code;
}

/* --- put --------------------------------------------------------------------------------------------------------- */

static const struct argp_option put_options[] = {
    {"name", OPTION_NAME, "NAME", 0,
     "Name of the lambda (default: that in a bundle's sluice.json, or the name of the file or folder)", 0},
    {"environment", OPTION_ENVIRONMENT, "NAME", 0,
     "Take Python packages from this virtual or conda environment, which is installed on the nodes", 0},
    {"object", OPTION_OBJECT, "KEY", 0,
     "Take the code from this object in the store instead of from FILE. The lambda keeps a copy, so later changes to "
     "the object do not affect it",
     0},
    {"version", OPTION_VERSION, "N", 0, "With --object: take this version (default: the latest)", 0},
    {"sha256", OPTION_SHA256, "HASH", 0, "With --object: refuse an object with another SHA-256; --sign needs it", 0},
    {"config", OPTION_CONFIG, "JSON", 0, "Configuration passed to the lambda; @FILE reads it from a file", 0},
    {"read", OPTION_READ, "PREFIX", 0,
     "Let the lambda watch and read only below PREFIX and its --write prefixes; repeatable (default: what your token "
     "may)",
     0},
    {"write", OPTION_WRITE, "PREFIX", 0, "Let the lambda read and write below PREFIX; repeatable", 0},
    {"owner", OPTION_OWNER, "PREFIX", 0,
     "Let the admins of PREFIX manage the lambda (default: the prefix of your token)", 0},
    {"isolation", OPTION_ISOLATION, "process|inprocess", 0,
     "Run in a sandboxed process, or in the node's process, which is faster but only for trusted code (default: "
     "inprocess if the nodes allow it)",
     0},
    {"placement", OPTION_PLACEMENT, "leader|spread|all", 0,
     "Run on the shard's leader, spread over its replicas, or on every replica; with all, the lambda cannot put or "
     "remove (default: leader)",
     0},
    {"order", OPTION_ORDER, "key|shard|free|latest", 0,
     "Handle events in order per key, in order per shard, in any order, or skip to the newest version of each key "
     "(default: key)",
     0},
    {"from", OPTION_FROM, "TIME", 0,
     "Backfill: handle the changes since TIME, such as -2h or 2026-11-23T02:40:00Z, then continue with new ones", 0},
    {"no-wait", OPTION_NO_WAIT, NULL, 0,
     "With --from: return at once instead of showing the progress until the backfill has finished", 0},
    {"sign", OPTION_SIGN, "KEYFILE", 0, "Sign it with this Ed25519 private key (PEM); see sluice lambda key", 0},
    {"canary", OPTION_CANARY, "SHARE", 0,
     "Run as a canary for this share of the keys, such as 0.05; see sluice lambda canary", 0},
    {"for-graphs", OPTION_FOR_GRAPHS, NULL, 0, "Run it only as a stage of a graph", 0},
    {0},
};

static json_t *read_config(const struct argp_state *state, const struct lambda *self, const char *arg)
{
    struct bytes text = {0};
    json_error_t error;
    if (arg[0] == '@' && !cli_read_file(&self->common, arg + 1, &text))
        exit(CLI_ERROR);
    json_t *config = arg[0] == '@' ? bom_json_load((const char *)text.data, text.size, JSON_REJECT_DUPLICATES, &error)
                                   : bom_json_load(arg, strlen(arg), JSON_REJECT_DUPLICATES, &error);
    if (!json_is_object(config))
        argp_error(state, "--config: a JSON object was expected: %s",
                   config == NULL ? error.text : "this is another value");
    bytes_free(&text);
    return config;
}

static double read_share(const struct argp_state *state, const char *arg)
{
    char *end = NULL;
    double share = strtod(arg, &end);
    if (end == arg || *end != '\0' || !(share > 0 && share < 1))
        argp_error(state, "--canary: a share of the keys between 0 and 1 was expected; came: %s", arg);
    return share;
}

static void read_sha256(const struct argp_state *state, struct lambda *self, const char *arg)
{
    if (strlen(arg) != sizeof(self->sha256) - 1 || arg[strspn(arg, "0123456789abcdefABCDEF")] != '\0')
        argp_error(state, "--sha256: expected 64 hexadecimal digits, got: %s", arg);
    for (size_t i = 0; i < sizeof(self->sha256); i++)
        self->sha256[i] = (char)tolower((unsigned char)arg[i]);
}

static bool is_folder(const char *path)
{
    return strcmp(path, "-") != 0 && path[0] != '\0' && cli_folder_holds(path, ".");
}

static bool is_python(const char *path)
{
    const char *dot = strrchr(path, '.');
    return dot != NULL && strcmp(dot, ".py") == 0;
}

static void check_source(const struct argp_state *state, const struct lambda *self)
{
    if ((self->object == NULL) == (self->argument == NULL))
        argp_error(state,
                   self->object == NULL ? "a FILE was expected, or --object KEY" : "give FILE or --object, not both");
    if (self->object == NULL && (self->version != 0 || self->sha256[0] != '\0'))
        argp_error(state, "--version and --sha256 need --object");
    if (self->environment != NULL &&
        (self->object != NULL || !(is_folder(self->argument) || is_python(self->argument))))
        argp_error(state, "--environment needs a folder or a .py file");
    if (self->object != NULL && self->sign != NULL && self->sha256[0] == '\0')
        argp_error(state, "--sign with --object needs --sha256, the hash of the code that you sign");
}

static json_t *split_list(const char *text)
{
    json_t *list = cli_must(json_array());
    for (size_t size;; text += size + 1) {
        size = strcspn(text, ",");
        json_array_append_new(list, cli_must(json_stringn_nocheck(text, size)));
        if (text[size] == '\0')
            return list;
    }
}

static uint64_t read_number(const struct argp_state *state, const char *flag, const struct lambda_option *option,
                            const char *arg)
{
    return strcmp(option->argument, "MS") == 0 ? cli_duration(state, flag, arg, NS_PER_MS, 0, option->max)
                                               : cli_number(state, flag, arg, 0, option->max);
}

static void read_option(const struct argp_state *state, struct lambda *self, const struct lambda_option *option,
                        const char *arg)
{
    char flag[32], error[LAMBDA_OPTION_ERROR_BYTES];
    snprintf(flag, sizeof(flag), "--%s", option->flag);
    json_t *value = option->kind == LAMBDA_OPTION_FLAG  ? json_true()
                    : option->kind == LAMBDA_OPTION_SET ? split_list(arg)
                    : option->kind == LAMBDA_OPTION_NUMBER
                        ? json_integer((json_int_t)read_number(state, flag, option, arg))
                        : json_string_nocheck(arg);
    json_t *object = cli_must(json_pack("{s:o}", option->name, value));
    if (!lambda_options_read(&self->options, object, error, sizeof(error)))
        argp_error(state, "%s%s; came: %s", flag, error + strlen(option->name), arg);
    if (self->given != NULL)
        json_object_update_missing(object, self->given);
    json_decref(self->given);
    self->given = object;
}

static void read_permission(const struct argp_state *state, struct lambda *self, const char *member, const char *arg)
{
    json_t *prefix = json_string(arg);
    /* An unset shell variable must not stand for all keys. */
    if (prefix == NULL || arg[0] == '\0')
        argp_error(state, "--%s needs a prefix in UTF-8, such as farm/, or / for all keys", member);
    if (self->permissions == NULL)
        self->permissions = cli_must(json_object());
    bool single = strcmp(member, "owner") == 0;
    if (single || json_object_get(self->permissions, member) == NULL)
        json_object_set_new(self->permissions, member, single ? prefix : cli_must(json_array()));
    if (!single)
        json_array_append_new(json_object_get(self->permissions, member), prefix);
}

static error_t parse_put(int key, char *arg, struct argp_state *state)
{
    struct lambda *self = state->input;
    if (key >= OPTION_TABLE && key < OPTION_TABLE + (int)LAMBDA_OPTION_COUNT) {
        read_option(state, self, &lambda_option_table[key - OPTION_TABLE], arg);
        return 0;
    }
    switch (key) {
    case OPTION_READ:
    case OPTION_WRITE:
    case OPTION_OWNER:
        read_permission(state, self, key == OPTION_READ ? "read" : key == OPTION_WRITE ? "write" : "owner", arg);
        return 0;
    case OPTION_NO_WAIT:
        self->no_wait = true;
        return 0;
    case OPTION_ENVIRONMENT:
        self->environment = arg;
        return 0;
    case OPTION_FROM:
        cli_store_time(state, arg, self->from);
        return 0;
    case OPTION_NAME:
        self->name = arg;
        return 0;
    case OPTION_ISOLATION:
        self->isolation = arg;
        return 0;
    case OPTION_PLACEMENT:
        self->placement = arg;
        return 0;
    case OPTION_ORDER:
        self->order = arg;
        return 0;
    case OPTION_CONFIG:
        json_decref(self->config);
        self->config = read_config(state, self, arg);
        return 0;
    case OPTION_SIGN:
        self->sign = arg;
        return 0;
    case OPTION_CANARY:
        self->canary = read_share(state, arg);
        return 0;
    case OPTION_OBJECT:
        self->object = arg;
        return 0;
    case OPTION_VERSION:
        self->version = cli_number(state, "--version", arg, 1, INT64_MAX);
        return 0;
    case OPTION_SHA256:
        read_sha256(state, self, arg);
        return 0;
    case ARGP_KEY_END:
        check_source(state, self);
        return 0;
    case OPTION_FOR_GRAPHS:
        self->for_graphs = true;
        return 0;
    default:
        return parse_one(key, arg, state);
    }
}

static void add_part(curl_mime *mime, const char *name, const char *type, const char *file_name, const void *data,
                     size_t size)
{
    curl_mimepart *part = cli_must(curl_mime_addpart(mime));
    if (curl_mime_name(part, name) != CURLE_OK || curl_mime_type(part, type) != CURLE_OK ||
        (file_name != NULL && curl_mime_filename(part, file_name) != CURLE_OK) ||
        curl_mime_data(part, data, size) != CURLE_OK)
        cli_must(NULL);
}

static void show_warning(const struct lambda *self, const json_t *json)
{
    const char *warning = json_string_value(json_object_get(json, "warning"));
    if (warning != NULL)
        cli_complain(&self->common, "warning: %s", warning);
}

/* What came of an upload; NULL: nothing that can be read. Returns an exit code. */
static int show_upload(const struct lambda *self, const char *name, const json_t *json)
{
    char version[CLI_NUMBER_BYTES], scratch[CLI_NUMBER_BYTES];
    if (json != NULL && self->common.json)
        cli_print_json(json);
    else if (json != NULL)
        printf("%s: version %s, %s\n", name, cli_member(json, "version", version), cli_member(json, "state", scratch));
    show_warning(self, json);
    if (json != NULL && !self->common.json && self->object != NULL)
        printf("from version %s of the object, SHA-256 %s\n",
               cli_member(json_object_get(json, "object"), "version", version), cli_member(json, "sha256", scratch));
    return json != NULL ? CLI_OK : CLI_ERROR;
}

static json_t *object_json(const struct lambda *self)
{
    json_t *object = json_pack("{s:s}", "key", self->object);
    if (object != NULL && self->version != 0)
        json_object_set_new(object, "version", json_integer((json_int_t)self->version));
    if (object != NULL && self->sha256[0] != '\0')
        json_object_set_new(object, "sha256", json_string(self->sha256));
    return object;
}

static bool sign(const struct lambda *self, const char *name, struct bytes *file, struct bytes *out)
{
    uint8_t digest[SHA256_DIGEST_LENGTH];
    char sha256[sizeof(self->sha256)];
    if (self->object == NULL)
        hex_write(cli_must(SHA256((const uint8_t *)cli_text(file), file->size, digest)), sizeof(digest), sha256);
    return cli_sign_lambda(&self->common, self->sign, name, self->object == NULL ? sha256 : self->sha256, out);
}

static int upload(const struct lambda *self, const char *name, struct bytes *file)
{
    struct bytes signature = {0};
    if (self->sign != NULL && !sign(self, name, file, &signature))
        return CLI_ERROR;
    json_t *manifest = json_pack("{s:s}", "name", name);
    if (manifest == NULL || (self->object != NULL && json_object_set_new(manifest, "object", object_json(self)) != 0)) {
        cli_complain(&self->common, "names and keys must be UTF-8");
        json_decref(manifest);
        bytes_free(&signature);
        return CLI_USAGE;
    }
    if (self->sign != NULL)
        json_object_set_new(manifest, "signature", json_string(cli_text(&signature)));
    bytes_free(&signature);
    if (self->config != NULL)
        json_object_set(manifest, "config", self->config);
    if (self->permissions != NULL)
        json_object_set(manifest, "permissions", self->permissions);
    if (self->isolation != NULL)
        json_object_set_new(manifest, "isolation", json_string(self->isolation));
    if (self->placement != NULL)
        json_object_set_new(manifest, "placement", json_string(self->placement));
    if (self->order != NULL)
        json_object_set_new(manifest, "order", json_string(self->order));
    if (self->from[0] != '\0')
        json_object_set_new(manifest, "from", json_string(self->from));
    if (!lambda_options_write(&self->options, false, manifest))
        cli_must(NULL);
    if (bundle_is(file->data, file->size) && self->given != NULL)
        json_object_update(manifest, self->given); /* a default value replaces the bundle's too */
    if (self->canary > 0)
        json_object_set_new(manifest, "canary", json_real(self->canary));
    if (self->for_graphs)
        json_object_set_new(manifest, "enabled", json_false());
    char *text = cli_must(json_dumps(manifest, JSON_COMPACT));
    struct http_request request = {.method = "POST", .path = "/v1/lambdas", .what = name};
    /* A bundle can have a load timeout that this manifest does not show. */
    if (self->object == NULL && !bundle_is(file->data, file->size))
        request.silence_s =
            (self->common.timeout_ms + 2L * self->options.limits.load_timeout_ms + TRIAL_TIMEOUT_MS) / 1000;
    struct http_answer answer = {0};
    request.mime = cli_must(curl_mime_init(http_handle()));
    add_part(request.mime, "manifest", "application/json", NULL, text, strlen(text));
    if (self->object == NULL)
        add_part(request.mime, "file", "application/octet-stream", "lambda.so", cli_text(file), file->size);
    int code = http_call(&self->common, &request, &answer);
    json_t *json = code == CLI_OK ? http_json(&self->common, &answer) : NULL;
    if (code == CLI_OK)
        code = show_upload(self, name, json);
    if (code == CLI_OK && self->from[0] != '\0' && !self->no_wait) {
        struct bytes path = {0};
        lambda_path(&path, name, NULL);
        code = cli_follow_backfill(&self->common, name, cli_text(&path));
        bytes_free(&path);
    }
    json_decref(json);
    json_decref(manifest);
    free(text);
    http_answer_free(&answer);
    return code;
}

static int read_source(struct lambda *self, struct bytes *file)
{
    if (self->object != NULL)
        return CLI_OK;
    bool packs = is_folder(self->argument) || self->environment != NULL;
    if (!packs && !cli_read_file(&self->common, self->argument, file))
        return CLI_ERROR;
    if ((packs || bundle_is(file->data, file->size)) && self->common.timeout_ms == TRIAL_TIMEOUT_MS)
        self->common.timeout_ms = CLI_PATIENCE_MS;
    const struct cli_bundle bundle = {.path = self->argument, .environment = self->environment, .secret = self->sign};
    return packs ? cli_bundle_pack(&self->common, &bundle, file) : CLI_OK;
}

static char *choose_name(const struct lambda *self, const struct bytes *file)
{
    char *name = self->name != NULL ? cli_must(strdup(self->name)) : bundle_name(file->data, file->size);
    if (name != NULL)
        return name;
    char *path = cli_must(strdup(self->object != NULL ? self->object : self->argument));
    if (self->object == NULL && is_folder(path)) {
        const char *last = basename(path);
        char *real = last[strspn(last, ".")] == '\0' ? realpath(self->argument, NULL) : NULL;
        name = strdup(real != NULL ? basename(real) : last);
        free(real);
    } else {
        name = lambda_name_from_path(path);
    }
    free(path);
    return cli_must(name);
}

static int lambda_put(int argc, char **argv)
{
    struct argp_option options[LAMBDA_OPTION_COUNT + sizeof(put_options) / sizeof(put_options[0])];
    for (size_t i = 0; i < LAMBDA_OPTION_COUNT; i++) {
        const struct lambda_option *option = &lambda_option_table[i];
        options[i] = (struct argp_option){option->flag, OPTION_TABLE + (int)i, option->argument, 0, option->help, 0};
    }
    memcpy(options + LAMBDA_OPTION_COUNT, put_options, sizeof(put_options));
    const struct argp argp = {
        .options = options,
        .parser = parse_put,
        .children = cli_common_child,
        .args_doc = "FILE\nFOLDER\n--object=KEY",
        .doc = "Uploads a shared object, or Python or C source, as a new lambda or as the next version of an existing "
               "one. A folder or a zip archive is a bundle of modules, libraries and data; pip resolves a folder's "
               "requirements.txt or pyproject.toml. A node validates it in a temporary process first; if that fails, "
               "the previous version keeps "
               "running. The default timeout is 15 seconds, or 60 for a bundle, plus the time that --load-timeout-ms "
               "allows.\v"
               "Examples:\n"
               "  sluice lambda put greet.py\n"
               "  sluice lambda put greet.c\n"
               "  sluice lambda put shapes.so\n"
               "  sluice lambda put classify/\n"
               "  sluice lambda put detect.py --environment vision\n"
               "  sluice lambda put --object releases/shapes.so --version 3\n"
               "  sluice lambda put shapes.so --name cows --config '{\"watch\":\"farm/*/photo\"}'\n"
               "  sluice lambda put risky.so --isolation process\n"
               "  sluice lambda put alarm.py --placement all\n"
               "  sluice lambda put thumbnail.so --order free\n"
               "  sluice lambda put model.py --order latest --batch 8 --batch-ms 20\n"
               "  sluice lambda put model.py --load-timeout-ms 60000 --memory-mib 3000 --processes 1\n"
               "  sluice lambda put report.py --from -2h\n"
               "  sluice lambda put shapes.so --sign release.key\n"
               "  sluice lambda put shapes.so --canary 0.05\n"
               "  sluice lambda put shapes.so --for-graphs\n" CLI_EXIT_DOC};
    struct lambda self = {.common.timeout_ms = TRIAL_TIMEOUT_MS, .expected = "FILE"};
    struct bytes file = {0};
    cli_parse(&argp, argc, argv, &self);
    int code = read_source(&self, &file);
    char *name = choose_name(&self, &file);
    if (code == CLI_OK)
        code = upload(&self, name, &file);
    json_decref(self.given);
    json_decref(self.permissions);
    json_decref(self.config);
    bytes_free(&file);
    free(name);
    return code;
}

/* --- config ------------------------------------------------------------------------------------------------------ */

static error_t parse_configure(int key, char *arg, struct argp_state *state)
{
    struct lambda *self = state->input;
    if (key != ARGP_KEY_ARG || self->argument == NULL)
        return parse_one(key, arg, state);
    if (self->config != NULL)
        argp_error(state, "one configuration was expected; came another: %s", arg);
    self->config = read_config(state, self, arg);
    return 0;
}

static int lambda_config(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse_configure,
                                     .children = cli_common_child,
                                     .args_doc = "NAME JSON|@FILE",
                                     .doc = "Changes a lambda's configuration without a new upload. If validation "
                                            "fails, the previous configuration stays. No events are lost.\v"
                                            "Examples:\n"
                                            "  sluice lambda config cows '{\"watch\":\"farm/*/photo\"}'\n"
                                            "  sluice lambda config cows @cows.json\n" CLI_EXIT_DOC};
    struct lambda self = {.expected = "NAME"};
    struct bytes path = {0};
    struct http_answer answer = {0};
    cli_parse(&argp, argc, argv, &self);
    if (self.config == NULL) {
        cli_complain(&self.common, "a configuration was expected behind the name: a JSON object, or @FILE");
        return CLI_USAGE;
    }
    char *text = cli_must(json_dumps(self.config, JSON_COMPACT));
    lambda_path(&path, self.argument, "config");
    struct http_request request = {.method = "PUT", .path = cli_text(&path), .what = self.argument, .repeatable = true};
    http_add_json(&self.common, &request, text);
    int code = http_call(&self.common, &request, &answer);
    json_t *json = code == CLI_OK ? http_json(&self.common, &answer) : NULL;
    if (code == CLI_OK)
        code = show_upload(&self, self.argument, json);
    json_decref(json);
    json_decref(self.config);
    http_answer_free(&answer);
    bytes_free(&path);
    free(text);
    return code;
}

/* --- rm ---------------------------------------------------------------------------------------------------------- */

static const struct argp_option rm_options[] = {
    {"force", OPTION_FORCE, NULL, 0, "Also remove the graph stages that use it; their other stages keep running", 0},
    {0},
};

static error_t parse_rm(int key, char *arg, struct argp_state *state)
{
    struct lambda *self = state->input;
    if (key != OPTION_FORCE)
        return parse_one(key, arg, state);
    self->force = true;
    return 0;
}

static int lambda_rm(int argc, char **argv)
{
    static const struct argp argp = {.options = rm_options,
                                     .parser = parse_rm,
                                     .children = cli_common_child,
                                     .args_doc = "NAME",
                                     .doc = "Removes a lambda and its watches. A lambda that a graph uses needs "
                                            "--force; sluice graph show then reports its stages as missing.\v"
                                            "Examples:\n"
                                            "  sluice lambda rm shapes\n"
                                            "  sluice lambda rm shapes --force\n" CLI_EXIT_DOC};
    struct lambda self = {.expected = "NAME"};
    struct bytes path = {0};
    cli_parse(&argp, argc, argv, &self);
    lambda_path(&path, self.argument, NULL);
    cli_query(&path, "force", self.force ? "true" : NULL);
    struct http_request request = {.method = "DELETE", .path = cli_text(&path), .what = self.argument};
    int code = http_do(&self.common, &request, self.argument, "removed");
    bytes_free(&path);
    return code;
}

/* --- enable, disable, rollback ----------------------------------------------------------------------------------- */

static int act(const struct argp *argp, int argc, char **argv, const char *action, const char *done)
{
    struct lambda self = {.expected = "NAME"};
    struct bytes path = {0};
    cli_parse(argp, argc, argv, &self);
    lambda_path(&path, self.argument, action);
    struct http_request request = {.method = "POST",
                                   .path = cli_text(&path),
                                   .what = self.argument,
                                   .body = "",
                                   .repeatable =
                                       strcmp(action, "rollback") != 0}; /* to enable twice is to enable once */
    struct http_answer answer = {0};
    int code = http_call(&self.common, &request, &answer);
    json_t *json = code == CLI_OK ? json_loads(cli_text(&answer.body), 0, NULL) : NULL;
    if (code == CLI_OK && self.common.json)
        printf("%s\n", cli_text(&answer.body));
    else if (code == CLI_OK)
        printf("%s: %s\n", self.argument, done);
    show_warning(&self, json);
    json_decref(json);
    http_answer_free(&answer);
    bytes_free(&path);
    return code;
}

static int lambda_enable(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse_one,
                                     .children = cli_common_child,
                                     .args_doc = "NAME",
                                     .doc = "Enables a lambda. It continues where it stopped.\v"
                                            "Example:\n"
                                            "  sluice lambda enable shapes\n" CLI_EXIT_DOC};
    return act(&argp, argc, argv, "enable", "enabled");
}

static int lambda_rollback(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse_one,
                                     .children = cli_common_child,
                                     .args_doc = "NAME",
                                     .doc = "Restores the previous version with its configuration. No events are lost. "
                                            "A second rollback undoes the first.\v"
                                            "Example:\n"
                                            "  sluice lambda rollback shapes\n" CLI_EXIT_DOC};
    return act(&argp, argc, argv, "rollback", "the version before is back");
}

static int lambda_disable(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse_one,
                                     .children = cli_common_child,
                                     .args_doc = "NAME",
                                     .doc = "Disables a lambda. It keeps its cursor.\v"
                                            "Example:\n"
                                            "  sluice lambda disable shapes\n" CLI_EXIT_DOC};
    return act(&argp, argc, argv, "disable", "disabled");
}

/* --- parked, replay, skip ---------------------------------------------------------------------------------------- */

static void show_parked(const json_t *events)
{
    static const char *const members[] = {"key", "version", "shard", "at"};
    static const char *const heading[] = {"KEY", "VERSION", "SHARD", "PARKED", "ERROR"};
    struct cli_table table = {.columns = 5};
    char scratch[CLI_NUMBER_BYTES];
    size_t i;
    const json_t *event;
    for (size_t k = 0; k < table.columns; k++)
        cli_table_cell(&table, heading[k]);
    json_array_foreach(events, i, event)
    {
        for (size_t k = 0; k < sizeof(members) / sizeof(members[0]); k++)
            cli_table_cell(&table, cli_member(event, members[k], scratch));
        cli_table_cell(&table, json_is_true(json_object_get(event, "replaying")) ? "(is being replayed)"
                                                                                 : cli_member(event, "error", scratch));
    }
    cli_table_print(&table);
}

static int lambda_parked(int argc, char **argv)
{
    static const struct argp argp = {
        .parser = parse_one,
        .children = cli_common_child,
        .args_doc = "NAME",
        .doc = "Lists a lambda's parked events (its dead-letter queue), with the last error of each. An event is "
               "parked after five failed attempts or --retry-ms, until you replay or skip it.\v"
               "Example:\n"
               "  sluice lambda parked shapes\n" CLI_EXIT_DOC};
    struct lambda self = {.expected = "NAME"};
    struct bytes path = {0};
    json_t *json = NULL;
    size_t i;
    const json_t *event;
    cli_parse(&argp, argc, argv, &self);
    lambda_path(&path, self.argument, NULL);
    int code = http_get_json(&self.common, cli_text(&path), self.argument, &json);
    const json_t *events = json_object_get(json, "parked_events");
    if (code == CLI_OK && events == NULL) {
        cli_complain(&self.common, "what is parked can't be read now: a shard does not answer; try again");
        code = CLI_ERROR;
    }
    if (code == CLI_OK && !self.common.json)
        show_parked(events);
    else if (code == CLI_OK)
        json_array_foreach(events, i, event) cli_print_json(event);
    if (code == CLI_OK && json_is_true(json_object_get(json, "parked_more")))
        cli_complain(&self.common, "more events are parked than this list shows; replay and skip cover all of them");
    json_decref(json);
    bytes_free(&path);
    return code;
}

static error_t parse_parked(int key, char *arg, struct argp_state *state)
{
    struct lambda *self = state->input;
    if (key != ARGP_KEY_ARG || self->argument == NULL)
        return parse_one(key, arg, state);
    if (self->key != NULL)
        argp_error(state, "one KEY was expected; came another: %s", arg);
    self->key = arg;
    return 0;
}

/* KEY or KEY@VERSION; a key that ends like that itself needs its version too. */
static void add_event(struct bytes *path, const char *event)
{
    const char *at = strrchr(event, '@');
    bool version = at != NULL && at[1] != '\0' && strspn(at + 1, "0123456789") == strlen(at + 1);
    char *key = cli_must(strndup(event, version ? (size_t)(at - event) : strlen(event)));
    cli_must_status(bytes_printf(path, "?key="));
    cli_encode(path, key, true);
    if (version)
        cli_must_status(bytes_printf(path, "&version=%s", at + 1));
    free(key);
}

static int change_parked(const struct argp *argp, int argc, char **argv, const char *action, const char *done)
{
    struct lambda self = {.expected = "NAME"};
    struct bytes path = {0};
    struct http_answer answer = {0};
    char scratch[CLI_NUMBER_BYTES];
    cli_parse(argp, argc, argv, &self);
    lambda_path(&path, self.argument, action);
    if (self.key != NULL)
        add_event(&path, self.key);
    struct http_request request = {
        .method = "POST", .path = cli_text(&path), .what = self.key != NULL ? self.key : self.argument, .body = ""};
    int code = http_call(&self.common, &request, &answer);
    json_t *json = code == CLI_OK ? http_json(&self.common, &answer) : NULL;
    if (code == CLI_OK && json == NULL)
        code = CLI_ERROR;
    else if (code == CLI_OK && self.common.json)
        cli_print_json(json);
    else if (code == CLI_OK)
        printf("%s: events %s: %s\n", self.argument, done, cli_member(json, "events", scratch));
    json_decref(json);
    http_answer_free(&answer);
    bytes_free(&path);
    return code;
}

static int lambda_replay(int argc, char **argv)
{
    static const struct argp argp = {
        .parser = parse_parked,
        .children = cli_common_child,
        .args_doc = "NAME [KEY[@VERSION]]",
        .doc = "Runs the current version of the lambda on parked events: all of them, those of a key, or one. Each run "
               "reads the store as of its event. An event that fails is parked again.\v"
               "Examples:\n"
               "  sluice lambda parked shapes\n"
               "  sluice lambda replay shapes farm/cow1@17\n"
               "  sluice lambda replay shapes\n" CLI_EXIT_DOC};
    return change_parked(&argp, argc, argv, "replay", "to be handled again");
}

static int lambda_skip(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse_parked,
                                     .children = cli_common_child,
                                     .args_doc = "NAME [KEY[@VERSION]]",
                                     .doc = "Discards parked events: all of them, those of a key, or one.\v"
                                            "Example:\n"
                                            "  sluice lambda skip shapes farm/cow1@17\n" CLI_EXIT_DOC};
    return change_parked(&argp, argc, argv, "skip", "skipped");
}

/* --- log --------------------------------------------------------------------------------------------------------- */

static bool on_line(void *arg, const struct http_event *event)
{
    struct lambda *self = arg;
    json_t *line = json_stringn(event->data, event->data_size);
    if (self->common.json && line != NULL) {
        cli_print_json(line);
    } else {
        cli_print_text(stdout, event->data, event->data_size);
        putchar('\n');
    }
    json_decref(line);
    return fflush(stdout) == 0;
}

static int lambda_log(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse_one,
                                     .children = cli_common_child,
                                     .args_doc = "NAME",
                                     .doc = "Follows a lambda's log until interrupted.\v"
                                            "Example:\n"
                                            "  sluice lambda log shapes\n" CLI_EXIT_DOC};
    struct lambda self = {.expected = "NAME"};
    struct bytes path = {0};
    cli_parse(&argp, argc, argv, &self);
    lambda_path(&path, self.argument, "log");
    int code = http_follow(&self.common, cli_text(&path), self.argument, SILENCE_SECONDS, on_line, &self);
    bytes_free(&path);
    return code;
}

int cli_lambda(int argc, char **argv)
{
    static const struct cli_command commands[] = {
        {"new", "create a project in C, C++ or Python", cli_lambda_new},
        {"ls", "list the lambdas", lambda_ls},
        {"get", "show a lambda's watches, counters and errors", lambda_get},
        {"put", "upload a lambda or a new version", lambda_put},
        {"config", "change a lambda's configuration", lambda_config},
        {"canary", "inspect, promote or drop a canary", cli_lambda_canary},
        {"rollback", "restore the previous version", lambda_rollback},
        {"rm", "remove a lambda", lambda_rm},
        {"enable", "resume a disabled lambda", lambda_enable},
        {"disable", "pause a lambda", lambda_disable},
        {"parked", "list failed events (the dead-letter queue)", lambda_parked},
        {"replay", "retry parked events", lambda_replay},
        {"skip", "discard parked events", lambda_skip},
        {"log", "follow a lambda's log", lambda_log},
        {"key", "manage signing keys", cli_lambda_key},
        {0},
    };
    return cli_dispatch("sluice lambda", "A lambda is code that the store runs when an object changes.\n", commands,
                        argc, argv);
}
