/* lambda put, lambda set, lambda config: a new version of a lambda. */
#include <ctype.h>
#include <libgen.h>
#include <stdlib.h>
#include <string.h>

#include "cli/common/help.h"
#include "cli/lambda/bundle.h"
#include "cli/lambda/environment.h"
#include "cli/lambda/lambda.h"
#include "cli/lambda/upload.h"
#include "core/base/clock.h"
#include "core/base/text_file.h"
#include "protocol/lambda/options/conventions.h"
#include "protocol/lambda/options/lambda_name.h"
#include "protocol/text/bom.h"

/* --- put --------------------------------------------------------------------------------------------------------- */

static const struct argp_option put_options[] = {
    {"name", OPTION_NAME, "NAME", 0,
     "Name of the lambda (default: that in a bundle's sluice.json, or the name of the file or folder)", 0},
    {"reset", OPTION_RESET, "OPTION", 0, "Return an option, such as network or config, to its default; repeatable", 0},
    {"renamed-from", OPTION_RENAMED_FROM, "NAME", 0,
     "If a lambda has this name, replace it, and keep its position in the events, its state and its timers", 0},
    {"environment", OPTION_ENVIRONMENT, "NAME", 0,
     "Take Python packages from this virtual or conda environment, which is installed on the nodes", 0},
    {"object", OPTION_OBJECT, "KEY", 0,
     "Take the code from this object in the store instead of from FILE. The lambda keeps a copy, so later changes to "
     "the object do not affect it",
     0},
    {"version", OPTION_VERSION, "N", 0, "With --object: take this version (default: the latest)", 0},
    {"sha256", OPTION_SHA256, "HASH", 0, "With --object: refuse an object with another SHA-256; --sign needs it", 0},
    {"config", OPTION_CONFIG, "JSON", 0,
     "Configuration passed to the lambda, as a whole. It replaces the former one, with all of its members; @FILE reads "
     "it from a file",
     0},
    {"read", OPTION_READ, "PREFIX", 0,
     "Let the lambda watch and read only below PREFIX and its --write prefixes; repeatable (default: what your token "
     "may)",
     0},
    {"write", OPTION_WRITE, "PREFIX", 0, "Let the lambda read and write below PREFIX; repeatable", 0},
    {"owner", OPTION_OWNER, "PREFIX", 0,
     "Let the admins of PREFIX manage the lambda (default: the prefix of your token)", 0},
    {"isolation", OPTION_ISOLATION, "process|inprocess", 0,
     "Run in a sandboxed process, or in the node's process, which is faster but only for trusted code: its crash "
     "restarts the node (default: process, or that of the version in service)",
     0},
    {"placement", OPTION_PLACEMENT, "auto|leader|spread|all", 0,
     "Run on the shard's leader and on other nodes when it is busy, only on the leader, on one of the replicas, or on "
     "every replica; with all, the lambda cannot put or remove (default: auto)",
     0},
    {"order", OPTION_ORDER, "key|shard|free|latest", 0,
     "Handle events in order per key, in order per shard, in any order, or skip to the newest version of each key "
     "(default: key)",
     0},
    {"from", OPTION_FROM, "TIME", 0,
     "Backfill: handle the changes since TIME, such as -2h or 2026-11-23T02:40:00Z, and then new ones", 0},
    {"to", OPTION_TO, "TIME", 0,
     "With --from: end the backfill at TIME or now, and run it on spare workers while new events continue", 0},
    {"in-order", OPTION_IN_ORDER, NULL, 0,
     "With --from: handle all old events of a shard before its new ones (the default without --to)", 0},
    {"skip-backlog", OPTION_SKIP_BACKLOG, NULL, 0,
     "With --from: discard the events that wait from before TIME, and unfinished backfills", 0},
    {"replace", OPTION_REPLACE, NULL, 0,
     "With --from: supersede the lambda's earlier results for the range, and those of later stages. The times are then "
     "event times, and new events continue",
     0},
    {"pin", OPTION_PIN, "KEY[@VERSION]", 0,
     "With --from: give the old events this version of a model or other resource (default: the latest); repeatable", 0},
    {"no-wait", OPTION_NO_WAIT, NULL, 0,
     "With --from: return at once instead of showing the progress until the backfill has finished", 0},
    {"sign", OPTION_SIGN, "KEYFILE", 0, "Sign it with this Ed25519 private key (PEM); see sluice lambda key", 0},
    {"canary", OPTION_CANARY, "SHARE", 0,
     "Run as a canary for this share of the keys, such as 0.05; see sluice lambda canary", 0},
    {"for-graphs", OPTION_FOR_GRAPHS, NULL, 0, "Run it only as a stage of a graph", 0},
    {0},
};

static const struct help_section sections[] = {
    {"Usual options:", "name config order isolation environment"},
    {"Which events it gets, and when:", "deletes label batch batch-ms wait-for wait-ahead-ms cut late-calls"},
    {"Old events (backfill):", "from to replace pin in-order skip-backlog sample no-wait"},
    {"Failures:", "deadline-ms retry-ms max-hops"},
    {"Where it runs:", "placement selector processes devices"},
    {"Limits of loading and of the sandbox:",
     "profile load-timeout-ms memory-mib threads subprocesses scratch-mib network"},
    {"Permissions:", "read write owner"},
    {"Deployment:", "object version sha256 sign canary renamed-from for-graphs"},
    {"Other options:", NULL},
};

json_t *cli_lambda_read_config(const struct argp_state *state, const struct lambda *self, const char *arg)
{
    struct bytes text = {0};
    json_error_t error;
    if (arg[0] == '@' && !cli_read_file(&self->common, arg + 1, &text))
        exit(CLI_ERROR);
    const char *why = text_file_decode(&text);
    if (why != NULL)
        argp_error(state, "--config: %s: %s", arg + 1, why);
    json_t *config = arg[0] == '@' ? bom_json_load((const char *)text.data, text.size, JSON_REJECT_DUPLICATES, &error)
                                   : bom_json_load(arg, strlen(arg), JSON_REJECT_DUPLICATES, &error);
    if (!json_is_object(config))
        argp_error(state, "--config: expected a JSON object: %s", config == NULL ? error.text : "got another type");
    bytes_free(&text);
    return config;
}

static double read_share(const struct argp_state *state, const char *arg)
{
    char *end = NULL;
    double share = strtod(arg, &end);
    if (end == arg || *end != '\0' || !(share > 0 && share < 1))
        argp_error(state, "--canary: expected a share of the keys between 0 and 1; got: %s", arg);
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
                   self->object == NULL ? "expected a FILE, or --object KEY" : "give FILE or --object, not both");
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
    if (option->kind == LAMBDA_OPTION_FILTER || option->kind == LAMBDA_OPTION_PREFIXES) {
        json_t *earlier = json_object_get(self->given, option->name);
        json_t *list = json_is_array(earlier) ? json_incref(earlier) : json_array();
        value = json_array_append_new(list, value) == 0 ? list : NULL;
    }
    json_t *object = cli_must(json_pack("{s:o}", option->name, value));
    if (!lambda_options_read(&self->options, object, error, sizeof(error)))
        argp_error(state, "%s%s; got: %s", flag, error + strlen(option->name), arg);
    if (self->options.conventions == LAMBDA_CONVENTIONS_LEVEL_5)
        argp_error(state, "%s", LAMBDA_CONVENTIONS_REFUSED);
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

/* A null removes a setting. --read, --write and --owner are members of one setting. */
static void read_reset(const struct argp_state *state, struct lambda *self, const char *arg)
{
    const char *name = arg + strspn(arg, "-");
    for (size_t i = 0; i < LAMBDA_OPTION_COUNT; i++)
        if (strcmp(name, lambda_option_table[i].flag) == 0)
            name = lambda_option_table[i].name;
    const bool is_list = strcmp(name, "read") == 0 || strcmp(name, "write") == 0;
    if (is_list || strcmp(name, "owner") == 0) {
        self->permissions = self->permissions ?: cli_must(json_object());
        json_object_set_new(self->permissions, name, is_list ? cli_must(json_array()) : json_null());
    } else if (strcmp(name, "environment") == 0) {
        self->resets_environment = true;
    } else if (strcmp(name, "all") == 0) {
        self->resets_all = true;
    } else if (json_object_set(self->given, strcmp(name, "for-graphs") == 0 ? "enabled" : name, json_null()) != 0) {
        argp_error(state, "--reset: expected the name of an option, such as network");
    }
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
    case OPTION_RESET:
        read_reset(state, self, arg);
        return 0;
    case OPTION_IN_ORDER:
        self->in_order = true;
        return 0;
    case OPTION_SKIP_BACKLOG:
        self->skip_backlog = true;
        return 0;
    case OPTION_REPLACE:
        self->replace = true;
        return 0;
    case OPTION_NO_WAIT:
        self->no_wait = true;
        return 0;
    case OPTION_ENVIRONMENT:
        self->environment = arg;
        return 0;
    case OPTION_TO:
        if (strcmp(arg, "now") == 0)
            (void)snprintf(self->to, sizeof(self->to), "now");
        else
            cli_store_time(state, arg, self->to);
        return 0;
    case OPTION_FROM:
        cli_store_time(state, arg, self->from);
        self->from_now = strcmp(arg, "now") == 0;
        return 0;
    case OPTION_PIN:
        cli_lambda_read_pin(state, self, arg);
        return 0;
    case OPTION_NAME:
        self->name = arg;
        return 0;
    case OPTION_RENAMED_FROM:
        self->renamed_from = arg;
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
        self->config = cli_lambda_read_config(state, self, arg);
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
        return cli_lambda_parse(key, arg, state);
    }
}

/* What came of an upload; NULL: nothing that can be read. Returns an exit code. */
static int show_upload(const struct lambda *self, const char *name, const json_t *json)
{
    char version[CLI_NUMBER_BYTES], scratch[CLI_NUMBER_BYTES];
    if (json != NULL && self->common.json)
        cli_print_json(json);
    else if (json != NULL)
        printf("%s: version %s, %s\n", name, cli_member(json, "version", version), cli_member(json, "state", scratch));
    cli_lambda_warn(self, json);
    cli_lambda_show_pins(self, name, json);
    if (json != NULL && !self->common.json && self->object != NULL)
        printf("from version %s of the object, SHA-256 %s\n",
               cli_member(json_object_get(json, "object"), "version", version), cli_member(json, "sha256", scratch));
    cli_lambda_await_takeover(self, name, json);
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
    return self->object == NULL ? cli_lambda_sign_file(&self->common, self->sign, name, file, out)
                                : cli_sign_lambda(&self->common, self->sign, name, self->sha256, out);
}

static void add_settings(const struct lambda *self, json_t *manifest)
{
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
    if (self->to[0] != '\0')
        json_object_set_new(manifest, "to", json_string(self->to));
    if (self->in_order)
        json_object_set_new(manifest, "in_order", json_true());
    if (self->skip_backlog)
        json_object_set_new(manifest, "skip_backlog", json_true());
    if (self->replace)
        json_object_set_new(manifest, "replace", json_true());
    if (self->pins != NULL)
        json_object_set(manifest, "pins", self->pins);
}

static void tell_waiting(const struct lambda *self, const char *name, const json_t *manifest)
{
    if (!self->from_now || self->to[0] != '\0')
        cli_lambda_tell_waiting(&self->common, name, manifest, "--to now");
}

static int follow_backfill(const struct lambda *self, const char *name, const json_t *manifest)
{
    struct bytes path = {0};
    cli_lambda_path(&path, name, NULL);
    int code = self->from[0] != '\0' && !self->no_wait
                   ? cli_follow_backfill(&self->common, name, cli_text(&path), manifest)
                   : CLI_OK;
    bytes_free(&path);
    return code;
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
    json_object_update(manifest, self->given);
    add_settings(self, manifest);
    if (self->resets_all)
        json_object_set_new(manifest, "inherit", json_false());
    if (self->canary > 0)
        json_object_set_new(manifest, "canary", json_real(self->canary));
    if (self->renamed_from != NULL)
        json_object_set_new(manifest, "renamed_from", json_string_nocheck(self->renamed_from));
    if (self->for_graphs)
        json_object_set_new(manifest, "enabled", json_false());
    struct http_request request = {.what = name};
    json_auto_t *json = NULL;
    int code = cli_lambda_upload(&self->common, &request, manifest, self->object == NULL ? file : NULL, &json);
    if (code == CLI_OK)
        tell_waiting(self, name, manifest);
    if (code == CLI_OK)
        code = show_upload(self, name, json);
    if (code == CLI_OK)
        code = follow_backfill(self, name, manifest);
    json_decref(manifest);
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
    json_auto_t *maybe_secret = cli_must(json_array());
    const struct cli_bundle bundle = {
        .path = self->argument, .environment = self->environment, .secret = self->sign, .maybe_secret = maybe_secret};
    const int code = packs ? cli_bundle_pack(&self->common, &bundle, file) : CLI_OK;
    if (code == CLI_OK)
        cli_bundle_warn_of_secrets(&self->common, maybe_secret);
    return code;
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

/* NULL: the upload names its environment, resets it, or is of a kind that has none. */
static json_t *kept_environment(const struct lambda *self)
{
    if (self->object != NULL || self->environment != NULL || self->resets_all || self->resets_environment ||
        !(is_folder(self->argument) || is_python(self->argument)))
        return NULL;
    json_auto_t *path = json_sprintf("%s/" BUNDLE_MANIFEST, self->argument);
    struct bytes text = {0};
    struct cli_common quiet = self->common; /* packing reports a faulty manifest */
    quiet.divert = cli_ignore;
    json_auto_t *own = path != NULL && cli_read_file(&quiet, json_string_value(path), &text)
                           ? bom_json_load(cli_text(&text), text.size, 0, NULL)
                           : NULL;
    bytes_free(&text);
    if (json_object_get(own, "environment") != NULL)
        return NULL;
    char *name = choose_name(self, &text);
    const char *own_name = self->name == NULL ? json_string_value(json_object_get(own, "name")) : NULL;
    json_t *environment = self->renamed_from != NULL ? cli_lambda_environment(&self->common, self->renamed_from) : NULL;
    environment = environment ?: cli_lambda_environment(&self->common, own_name ?: name);
    free(name);
    return environment;
}

int cli_lambda_read_source(struct lambda *self, struct bytes *file)
{
    json_auto_t *environment = kept_environment(self);
    const char *given = self->environment;
    self->environment = given ?: json_string_value(environment);
    const int code = read_source(self, file);
    self->environment = given;
    return code;
}

#define PUT_OPTIONS (sizeof(put_options) / sizeof(put_options[0]))

static void add_table_options(struct argp_option *options)
{
    for (size_t i = 0; i < LAMBDA_OPTION_COUNT; i++) {
        const struct lambda_option *option = &lambda_option_table[i];
        options[i] = (struct argp_option){option->flag,     OPTION_TABLE + (int)i,
                                          option->argument, option->help == NULL ? OPTION_HIDDEN : 0,
                                          option->help,     0};
    }
}

static void free_settings(struct lambda *self)
{
    json_decref(self->given);
    json_decref(self->pins);
    json_decref(self->permissions);
    json_decref(self->config);
}

int cli_lambda_put(int argc, char **argv)
{
    struct argp_option options[LAMBDA_OPTION_COUNT + PUT_OPTIONS];
    add_table_options(options);
    memcpy(options + LAMBDA_OPTION_COUNT, put_options, sizeof(put_options));
    const struct argp argp = {
        .options = options,
        .parser = parse_put,
        .children = cli_common_child,
        .args_doc = "FILE\nFOLDER\n--object=KEY",
        .doc = "Uploads a shared object, or Python or C source, as a new lambda or as the next version of an existing "
               "one, which keeps the options that you omit; --reset removes one, or all of them. A folder or a zip "
               "archive is a bundle of modules, libraries and data; pip resolves a folder's "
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
               "  sluice lambda put trusted.so --isolation inprocess\n"
               "  sluice lambda put shapes.so --reset config\n"
               "  sluice lambda put alarm.py --placement all\n"
               "  sluice lambda put thumbnail.so --order free\n"
               "  sluice lambda put model.py --order latest --batch 8 --batch-ms 20\n"
               "  sluice lambda put model.py --load-timeout-ms 60000 --memory-mib 3000 --processes 1\n"
               "  sluice lambda put report.py --from -2h\n"
               "  sluice lambda put detect.py --from -7d --to -1d --pin models/detector\n"
               "  sluice lambda put shapes.so --sign release.key\n"
               "  sluice lambda put shapes.so --canary 0.05\n"
               "  sluice lambda put shapes.so --for-graphs\n" CLI_EXIT_DOC};
    struct lambda self = {.common.timeout_ms = TRIAL_TIMEOUT_MS, .expected = "FILE", .given = cli_must(json_object())};
    struct bytes file = {0};
    help_parse(&argp, sections, argc, argv, &self);
    int code = cli_lambda_read_source(&self, &file);
    char *name = choose_name(&self, &file);
    if (code == CLI_OK)
        code = upload(&self, name, &file);
    free_settings(&self);
    bytes_free(&file);
    free(name);
    return code;
}

/* --- set --------------------------------------------------------------------------------------------------------- */

/* Sends the settings of `set` or the configuration of `config`. */
static int send_update(const struct lambda *self, const char *method, const char *action, const json_t *body)
{
    struct bytes path = {0};
    struct http_answer answer = {0};
    char *text = cli_must(json_dumps(body, JSON_COMPACT));
    cli_lambda_path(&path, self->argument, action);
    struct http_request request = {
        .method = method, .path = cli_text(&path), .what = self->argument, .repeatable = self->from[0] == '\0'};
    http_add_json(&self->common, &request, text);
    int code = http_call(&self->common, &request, &answer);
    json_auto_t *json = code == CLI_OK ? http_json(&self->common, &answer) : NULL;
    if (code == CLI_OK)
        tell_waiting(self, self->argument, self->given);
    if (code == CLI_OK)
        code = show_upload(self, self->argument, json);
    http_answer_free(&answer);
    bytes_free(&path);
    free(text);
    return code == CLI_OK ? follow_backfill(self, self->argument, self->given) : code;
}

static error_t parse_set(int key, char *arg, struct argp_state *state)
{
    const struct lambda *self = state->input;
    if (key == ARGP_KEY_END && (self->resets_all || self->resets_environment))
        argp_error(state, "--reset all and --reset environment need an upload");
    return key == ARGP_KEY_END ? cli_lambda_parse(key, arg, state) : parse_put(key, arg, state);
}

static bool needs_upload(int key)
{
    return key == OPTION_NAME || key == OPTION_ENVIRONMENT || key == OPTION_OBJECT || key == OPTION_VERSION ||
           key == OPTION_SHA256 || key == OPTION_SIGN || key == OPTION_CANARY || key == OPTION_FOR_GRAPHS ||
           key == OPTION_RENAMED_FROM;
}

int cli_lambda_set(int argc, char **argv)
{
    struct argp_option options[LAMBDA_OPTION_COUNT + PUT_OPTIONS] = {0};
    add_table_options(options);
    for (size_t i = 0, count = LAMBDA_OPTION_COUNT; i < PUT_OPTIONS; i++)
        if (!needs_upload(put_options[i].key))
            options[count++] = put_options[i];
    const struct argp argp = {.options = options,
                              .parser = parse_set,
                              .children = cli_common_child,
                              .args_doc = "NAME",
                              .doc = "Changes the options that you name, and keeps the lambda's code and all its other "
                                     "options. If validation fails, nothing changes. No events are lost.\v"
                                     "Examples:\n"
                                     "  sluice lambda set detect --order latest\n"
                                     "  sluice lambda set detect --from -7d --replace --pin models/detector\n"
                                     "  sluice lambda set notify --retry-ms 10m --reset network\n" CLI_EXIT_DOC};
    struct lambda self = {.common.timeout_ms = TRIAL_TIMEOUT_MS, .expected = "NAME", .given = cli_must(json_object())};
    int code = CLI_USAGE;
    help_parse(&argp, sections, argc, argv, &self);
    add_settings(&self, self.given);
    if (json_object_size(self.given) > 0)
        code = send_update(&self, "PATCH", NULL, self.given);
    else
        cli_complain(&self.common, "name an option to change, such as --order latest");
    free_settings(&self);
    return code;
}

/* --- config ------------------------------------------------------------------------------------------------------ */

static error_t parse_configure(int key, char *arg, struct argp_state *state)
{
    struct lambda *self = state->input;
    if (key != ARGP_KEY_ARG || self->argument == NULL)
        return cli_lambda_parse(key, arg, state);
    if (self->config != NULL)
        argp_error(state, "expected one configuration; got another: %s", arg);
    self->config = cli_lambda_read_config(state, self, arg);
    return 0;
}

int cli_lambda_config(int argc, char **argv)
{
    static const struct argp argp = {.parser = parse_configure,
                                     .children = cli_common_child,
                                     .args_doc = "NAME JSON|@FILE",
                                     .doc = "Changes a lambda's configuration without a new upload. If validation "
                                            "fails, the previous configuration stays. No events are lost.\v"
                                            "Examples:\n"
                                            "  sluice lambda config cows '{\"watch\":\"farm/*/photo\"}'\n"
                                            "  sluice lambda config cows @cows.json\n" CLI_EXIT_DOC};
    struct lambda self = {.common.timeout_ms = TRIAL_TIMEOUT_MS, .expected = "NAME"};
    cli_parse(&argp, argc, argv, &self);
    if (self.config == NULL) {
        cli_complain(&self.common, "expected a configuration after the name: a JSON object, or @FILE");
        return CLI_USAGE;
    }
    int code = send_update(&self, "PUT", "config", self.config);
    free_settings(&self);
    return code;
}
