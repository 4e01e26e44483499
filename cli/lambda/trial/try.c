/* sluice lambda try */
#include <errno.h>
#include <string.h>
#include <unistd.h>

#include "cli/lambda/trial/trial.h"
#include "core/base/clock.h"
#include "protocol/lambda/trial.h"

enum { OPTION_MODEL = OPTION_TABLE };

static void read_model(const struct argp_state *state, struct trial *self, const char *arg)
{
    const char *equals = access(arg, F_OK) == 0 ? nullptr : strchr(arg, '=');
    const char *path = equals != nullptr ? equals + 1 : arg, *key = arg + (arg[0] == '/');
    const size_t size = equals != nullptr && equals > key ? (size_t)(equals - key) : 0;
    if (access(path, R_OK) != 0)
        argp_failure(state, CLI_ERROR, errno, "--model: %s", path);
    if (json_object_getn(self->model_files, key, size) != nullptr ||
        json_object_setn_new(self->model_files, key, size, json_string_nocheck(path)) != 0)
        argp_error(state, "--model: give each model once, as KEY=FILE");
}

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct trial *self = state->input;
    struct lambda *command = &self->command;
    switch (key) {
    case OPTION_MODEL:
        read_model(state, self, arg);
        return 0;
    case OPTION_CONFIG:
        json_decref(command->config);
        command->config = cli_lambda_read_config(state, command, arg);
        return 0;
    case OPTION_FROM:
    case OPTION_TO:
        cli_event_time(state, arg, key == OPTION_FROM ? command->from : command->to);
        return 0;
    case OPTION_SIGN:
        command->sign = arg;
        return 0;
    case ARGP_KEY_ARG:
        if (state->arg_num > 1)
            argp_error(state, "unexpected argument: %s", arg);
        *(state->arg_num == 0 ? &command->name : &command->argument) = arg;
        return 0;
    case ARGP_KEY_END:
        if (command->name == nullptr)
            argp_error(state, "expected the NAME of a lambda");
        if (command->from[0] == '\0')
            argp_error(state, "expected --from, such as --from -7d");
        if (command->to[0] == '\0')
            cli_store_time(state, "now", command->to);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static int fetch_list(const struct trial *self, const char *path, const char *member, json_t **out)
{
    json_auto_t *response = nullptr;
    const int code = http_get_json(&self->command.common, path, member, &response);
    *out = json_incref(json_object_get(response, member));
    return code;
}

/* A model without a key is the lambda's only one. A key that its code does not declare is mostly a slip. */
static int name_models(struct trial *self, const json_t *status)
{
    json_auto_t *declared = trial_resources(status);
    json_t *path = json_object_get(self->model_files, "");
    const char *key;
    if (path != nullptr && json_object_size(declared) != 1) {
        cli_complain(&self->command.common, "%s has %zu models, so name one: --model KEY=FILE", self->command.name,
                     json_object_size(declared));
        return CLI_USAGE;
    }
    if (path != nullptr)
        json_object_set(self->model_files, json_object_iter_key(json_object_iter(declared)), path);
    json_object_del(self->model_files, "");
    json_object_foreach(self->model_files, key, path)
    {
        struct remote_object stored = {};
        const int error = remote_stat(&self->remote, key, 0, 0, &stored);
        remote_object_free(&stored);
        if (error == ENOENT && self->command.argument == nullptr && self->command.config == nullptr &&
            json_object_get(declared, key) == nullptr) {
            cli_complain(&self->command.common, "%s does not use a model %s", self->command.name, key);
            return CLI_USAGE;
        }
    }
    return CLI_OK;
}

static int prepare(struct trial *self, json_t **status)
{
    struct lambda *command = &self->command;
    json_auto_t *cluster = nullptr;
    struct bytes path = {};
    if (!clock_parse(command->from, strlen(command->from), &self->from) ||
        !clock_parse(command->to, strlen(command->to), &self->to) || self->from >= self->to) {
        cli_complain(&command->common, "--from must be before --to");
        return CLI_USAGE;
    }
    cli_lambda_path(&path, command->name, nullptr);
    int code = http_get_json(&command->common, cli_text(&path), command->name, status);
    bytes_free(&path);
    code = code ?: http_get_json(&command->common, "/v1/cluster", "the cluster", &cluster);
    if (code == CLI_OK && trial_number(cluster, "level") < TRIAL_LEVEL) {
        cli_complain(&command->common, "a trial needs cluster level %d; finish the upgrade first", TRIAL_LEVEL);
        return CLI_ERROR;
    }
    code = code ?: fetch_list(self, "/v1/rules", "rules", &self->rules);
    code = code ?: fetch_list(self, "/v1/lambdas", "lambdas", &self->lambdas);
    code = code ?: fetch_list(self, "/v1/pools", "pools", &self->pools);
    code = code ?: name_models(self, *status);
    return code != CLI_OK || command->argument == nullptr ? code : cli_lambda_read_source(command, &self->code);
}

static int run(struct trial *self)
{
    const struct lambda *command = &self->command;
    json_auto_t *status = nullptr;
    struct bytes selector = {};
    int code = prepare(self, &status) ?: trial_survey(self, status, &selector);
    json_auto_t *plan =
        cli_must(json_pack("{s:I, s:b, s:O*, s:O}", "version", trial_number(status, "version"), "code",
                           command->argument != nullptr, "config", command->config, "models", self->models));
    code = code ?: trial_remove_copies(&command->common, command->name);
    code = code ?: trial_pool_remove(&command->common, command->name);
    code = code ?: trial_pool_create(self, cli_text(&selector));
    bytes_free(&selector);
    code = code ?: trial_put_plan(self, plan);
    code = code ?: trial_put_candidates(self);
    code = code ?: trial_run_stages(self, status);
    code = code ?: trial_compare(self);
    json_object_set(plan, "report", self->report);
    code = code ?: trial_put_plan(self, plan);
    if (code == CLI_OK && command->common.json)
        cli_print_json(self->report);
    else if (code == CLI_OK)
        trial_print(self);
    return code;
}

int cli_lambda_try(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"from", OPTION_FROM, "TIME", 0, "The event time at which the range starts", 0},
        {"to", OPTION_TO, "TIME", 0, "That at which it ends (default: now)", 0},
        {"model", OPTION_MODEL, "[KEY=]FILE", 0, "Load this file or folder instead of the stored model; repeatable", 0},
        {"config", OPTION_CONFIG, "JSON|@FILE", 0, "Use this configuration", 0},
        {"sign", OPTION_SIGN, "FILE", 0, "Sign the trial's lambdas with this private key", 0},
        {},
    };
    static const struct argp argp = {
        .options = options,
        .parser = parse,
        .children = cli_common_child,
        .args_doc = "NAME [FILE]",
        .doc = "Runs a lambda with new code, a new model or a new configuration over history, and then its later "
               "stages. Reports which results differ, and which alerts appear and vanish. It changes no result, and "
               "calls nothing outside.\v"
               "Examples:\n"
               "  sluice lambda try score --model bearing.onnx --from -30d\n"
               "  sluice lambda try score score.py --from -7d --to -1d\n" CLI_TIME_DOC CLI_EXIT_DOC};
    struct trial self = {.command.common.timeout_ms = CLI_PATIENCE_MS,
                         .remote.common = &self.command.common,
                         .model_files = cli_must(json_object()),
                         .models = cli_must(json_object()),
                         .shadowed = cli_must(json_array()),
                         .report = cli_must(json_object())};
    cli_parse(&argp, argc, argv, &self);
    const int code = run(&self);
    json_t *owned[] = {self.command.config, self.model_files, self.lambdas,  self.pools,
                       self.rules,          self.models,      self.shadowed, self.report};
    for (size_t i = 0; i < sizeof(owned) / sizeof(*owned); i++)
        json_decref(owned[i]);
    bytes_free(&self.code);
    return code;
}
