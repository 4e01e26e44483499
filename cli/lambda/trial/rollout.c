/* sluice lambda promote and rollback. Both change the code first: new code waits for a model that it can load, while
 * the previous code keeps serving. */
#include <errno.h>
#include <string.h>

#include "api/sluice_labels.h"
#include "cli/common/rollout.h"
#include "cli/lambda/trial/trial.h"
#include "core/base/clock.h"
#include "protocol/lambda/files/kept_files.h"
#include "protocol/map/takeover.h"

enum { OPTION_CODE = OPTION_TABLE };

struct rollout {
    struct lambda command;
    struct remote remote;
    bool is_code_only;
    uint64_t time_ns; /* see cli/common/rollout.h */
    json_t *status;
    json_t *response; /* for --json: that to the change of the code, with "models" */
};

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct rollout *self = state->input;
    self->is_code_only |= key == OPTION_CODE;
    self->command.sign = key == OPTION_SIGN ? arg : self->command.sign;
    return key == OPTION_CODE || key == OPTION_SIGN ? 0 : cli_lambda_parse(key, arg, state);
}

static int fetch_status(struct rollout *self)
{
    struct bytes path = {};
    cli_lambda_path(&path, self->command.argument, nullptr);
    const int code = http_get_json(&self->command.common, cli_text(&path), self->command.argument, &self->status);
    bytes_free(&path);
    return code;
}

/* `action` may be NULL. */
static int change_code(struct rollout *self, const char *method, const char *action, const json_t *body)
{
    struct bytes path = {};
    struct http_answer answer = {};
    char *text = body == nullptr ? nullptr : cli_must(json_dumps(body, JSON_COMPACT));
    cli_lambda_path(&path, self->command.argument, action);
    struct http_request request = {
        .method = method, .path = cli_text(&path), .what = self->command.argument, .body = ""};
    if (text != nullptr)
        http_add_json(&self->command.common, &request, text);
    const int code = http_call(&self->command.common, &request, &answer);
    self->response = code == CLI_OK ? http_json(&self->command.common, &answer) : nullptr;
    http_answer_free(&answer);
    bytes_free(&path);
    free(text);
    return code;
}

/* Makes a copy of `from` the key's next version. That gets the user's labels of `labelled`. */
static int put_model(struct rollout *self, const char *key, const char *from_key, const struct remote_object *from,
                     const struct remote_object *labelled, uint64_t *version)
{
    struct sluice_labels labels = {};
    struct remote_object written = {};
    char *kept = cli_must(strdup(labelled->labels ?: ""));
    (void)sluice_labels_read(kept, rollout_labels_remove(kept), &labels);
    rollout_label_add(&labels, self->time_ns);
    const struct remote_object facts = {.type = from->type, .encoding = from->encoding, .labels = labels.text};
    const int error =
        remote_copy(&self->remote, &(struct remote_write){.key = key, .facts = &facts}, from_key, from, &written);
    if (error == ENOENT || error == ESTALE)
        cli_complain(&self->command.common, "%s no longer has its version %llu", from_key,
                     (unsigned long long)from->version);
    self->response = self->response ?: cli_must(json_pack("{s:s}", "name", self->command.argument));
    if (json_object_get(self->response, "models") == nullptr)
        json_object_set_new(self->response, "models", json_object());
    json_object_set_new(json_object_get(self->response, "models"), key, json_integer((json_int_t)written.version));
    *version = written.version;
    remote_object_free(&written);
    free(kept);
    return remote_exit_code(&self->remote, error);
}

static void say(const struct rollout *self, const char *format, ...) __attribute__((format(printf, 2, 3)));
static void say(const struct rollout *self, const char *format, ...)
{
    va_list arguments;
    va_start(arguments, format);
    json_auto_t *text = json_vsprintf(format, arguments);
    va_end(arguments);
    if (!self->command.common.json)
        cli_printf(stdout, "%s: %s\n", self->command.argument, json_string_value(text) ?: "");
}

static int finish(struct rollout *self, int code)
{
    if (code == CLI_OK && self->command.common.json)
        cli_print_json(self->response);
    if (json_object_get(self->response, "models") == nullptr) /* with its model, the code no longer waits */
        cli_lambda_warn(&self->command, self->response);
    json_decref(self->response);
    json_decref(self->status);
    return code;
}

/* --- promote --- */

static int read_plan(struct rollout *self, json_t **plan)
{
    const char *name = self->command.argument;
    json_auto_t *key = cli_must(json_sprintf(TRIAL_PLAN, name));
    struct remote_object object = {};
    struct bytes text = {};
    const int error = remote_stat(&self->remote, json_string_value(key), 0, 0, &object);
    remote_object_free(&object);
    const int code = error == 0        ? trial_download(&self->remote, json_string_value(key), 0, &text)
                     : error == ENOENT ? CLI_OK
                                       : remote_exit_code(&self->remote, error);
    *plan = json_loads(cli_text(&text), 0, nullptr);
    bytes_free(&text);
    const char *why = json_object_get(*plan, "report") == nullptr ? "has no finished trial"
                      : trial_number(*plan, "version") != trial_number(self->status, "version")
                          ? "has changed since its trial"
                      : !json_is_true(json_object_get(*plan, "code")) && json_object_get(*plan, "config") == nullptr &&
                              json_object_size(json_object_get(*plan, "models")) == 0
                          ? "was tried without new code, a model or a configuration"
                          : nullptr;
    if (code == CLI_OK && why != nullptr)
        cli_complain(&self->command.common, "%s %s; run `sluice lambda try` first", name, why);
    return code ?: why != nullptr ? CLI_ERROR : CLI_OK;
}

static int promote_code(struct rollout *self, const json_t *plan)
{
    const struct lambda *command = &self->command;
    json_auto_t *manifest = cli_must(json_pack("{s:O*}", "config", json_object_get(plan, "config")));
    if (!json_is_true(json_object_get(plan, "code")))
        return json_object_size(manifest) == 0 ? CLI_OK : change_code(self, "PATCH", nullptr, manifest);
    json_auto_t *key = cli_must(json_sprintf(TRIAL_CODE, command->argument));
    struct bytes file = {};
    int code = trial_download(&self->remote, json_string_value(key), 0, &file);
    json_object_set_new(manifest, "name", json_string(command->argument));
    code = code ?: trial_upload(command, command->argument, manifest, &file, &self->response);
    bytes_free(&file);
    return code;
}

static int promote_model(struct rollout *self, const char *key, const char *tried_key)
{
    struct remote_object tried = {}, stored = {};
    uint64_t version = 0;
    (void)remote_stat(&self->remote, key, 0, 0, &stored);
    int code = remote_exit_code(&self->remote, remote_stat(&self->remote, tried_key, 0, 0, &tried));
    code = code ?: put_model(self, key, tried_key, &tried, &stored, &version);
    if (code == CLI_OK)
        say(self, "the tried model is in service, as version %llu of %s", (unsigned long long)version, key);
    remote_object_free(&tried);
    remote_object_free(&stored);
    return code;
}

int cli_lambda_promote(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"sign", OPTION_SIGN, "FILE", 0, "Sign the code with this private key", 0},
        {},
    };
    static const struct argp argp = {
        .options = options,
        .parser = parse,
        .children = cli_common_child,
        .args_doc = "NAME",
        .doc = "Puts into service what `sluice lambda try` last tried with this lambda, and removes the trial. It "
               "applies to new events; `sluice lambda rollback` takes it back.\v"
               "Example:\n"
               "  sluice lambda promote score\n" CLI_EXIT_DOC};
    struct rollout self = {.command = {.common.timeout_ms = CLI_PATIENCE_MS, .expected = "NAME"},
                           .remote.common = &self.command.common};
    json_auto_t *plan = nullptr;
    struct bytes pins = {};
    cli_parse(&argp, argc, argv, &self);
    int code = fetch_status(&self) ?: read_plan(&self, &plan);
    self.time_ns = code == CLI_OK ? cli_cluster_time(&self.command.common) : 0;
    code = code ?: promote_code(&self, plan);
    if (self.response != nullptr)
        say(&self, "the tried code and configuration are in service, as version %lld",
            trial_number(self.response, "version"));
    const char *key;
    json_t *tried_key;
    json_object_foreach(json_object_get(plan, "models"), key, tried_key)
    {
        code = code ?: promote_model(&self, key, json_string_value(tried_key));
        cli_must_status(bytes_printf(&pins, " --pin %s", key));
    }
    code = code ?: trial_pool_remove(&self.command.common, self.command.argument);
    if (code == CLI_OK)
        say(&self, "to compute the tried range again: sluice lambda set %s --from %s --replace%s",
            self.command.argument, trial_text(json_object_get(plan, "report"), "from"), cli_text(&pins));
    bytes_free(&pins);
    return finish(&self, code);
}

/* --- rollback --- */

struct model {
    const char *key;
    struct remote_object current, previous;
    uint64_t rollout_ns; /* 0: it was put alone */
};

/* False: it has not changed since the code did, or has no earlier version. */
static bool find_change(struct rollout *self, struct model *model, uint64_t code_ns)
{
    struct sluice_label label;
    if (remote_stat(&self->remote, model->key, 0, 0, &model->current) != 0 || model->current.time_ns < code_ns ||
        model->current.version < 2)
        return false;
    const char *labels = model->current.labels ?: "";
    if (sluice_labels_find(labels, strlen(labels), ROLLOUT_LABEL, &label))
        model->rollout_ns = strtoull(label.value, nullptr, 10);
    return remote_stat(&self->remote, model->key, 0, model->current.version - 1, &model->previous) != ENOENT;
}

static bool came_with(const struct model *model, const struct model *last)
{
    return model == last || (last->rollout_ns != 0 && model->rollout_ns == last->rollout_ns);
}

static int take_back(struct rollout *self, const struct model *models, size_t count, uint64_t code_ns)
{
    const struct model *last = nullptr;
    for (const struct model *each = models; each < models + count; each++)
        last = last == nullptr || each->current.time_ns > last->current.time_ns ? each : last;
    for (const struct model *each = models; each < models + count; each++) {
        if (each->previous.version == 0 && came_with(each, last)) {
            cli_complain(&self->command.common,
                         "its last change is the model %s, whose previous version is not stored; put that again, or "
                         "roll the code back with --code",
                         each->key);
            return CLI_ERROR;
        }
    }
    self->time_ns = count > 0 ? cli_cluster_time(&self->command.common) : 0;
    const bool with_code = last == nullptr || (last->rollout_ns != 0 && last->rollout_ns <= code_ns &&
                                               trial_number(self->status, "version") > 1);
    int code = with_code ? change_code(self, "POST", "rollback", nullptr) : CLI_OK;
    if (code == CLI_OK && with_code)
        say(self, "the version before is back");
    for (const struct model *each = models; code == CLI_OK && each < models + count; each++) {
        uint64_t version;
        if (!came_with(each, last))
            continue;
        code = put_model(self, each->key, each->key, &each->previous, &each->previous, &version);
        if (code == CLI_OK)
            say(self, "version %llu of the model %s is back%s", (unsigned long long)each->previous.version, each->key,
                with_code ? "" : "; the code stays");
    }
    return code;
}

/* When the code or its settings last changed; UINT64_MAX if the token may not know. */
static uint64_t code_time(struct rollout *self)
{
    struct bytes path = {};
    struct http_answer answer = {};
    cli_key_path(&path, "/v1/objects/_sluice/lambdas/", self->command.argument);
    cli_must_status(bytes_printf(&path, "?version=%lld",
                                 trial_number(self->status, CHANGED_VERSION) ?: trial_number(self->status, "version")));
    struct http_request request = {.method = "HEAD", .path = cli_text(&path), .quiet = {403, 404, 410}};
    (void)http_call(&self->command.common, &request, &answer);
    const char *text = http_header(&answer, "Sluice-Time");
    uint64_t time;
    /* Retention removes the file of a version only after a later upload. */
    if (text == nullptr || !clock_parse(text, strlen(text), &time))
        time = answer.status == 410 ? 1 : UINT64_MAX;
    http_answer_free(&answer);
    bytes_free(&path);
    return time;
}

int cli_lambda_rollback(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"code", OPTION_CODE, nullptr, 0, "Restore the previous code, even if a model has changed since", 0},
        {},
    };
    static const struct argp argp = {
        .options = options,
        .parser = parse,
        .children = cli_common_child,
        .args_doc = "NAME",
        .doc = "Takes a lambda's last change back: its code and configuration, its model, or both if they came "
               "together. No events are lost. A second rollback undoes the first.\v"
               "Example:\n"
               "  sluice lambda rollback shapes\n" CLI_EXIT_DOC};
    struct rollout self = {.command = {.common.timeout_ms = TRIAL_TIMEOUT_MS, .expected = "NAME"},
                           .remote.common = &self.command.common};
    cli_parse(&argp, argc, argv, &self);
    int code = self.is_code_only ? CLI_OK : fetch_status(&self);
    /* Code that has not taken over is the last change, whatever models were put for it. */
    const bool is_waiting = takeover_refusal(self.status, (uint64_t)trial_number(self.status, "version")) != nullptr;
    json_auto_t *keys = trial_resources(is_waiting ? nullptr : self.status);
    const uint64_t code_ns = json_object_size(keys) > 0 ? code_time(&self) : 0;
    struct model *models = cli_must(calloc(json_object_size(keys) + 1, sizeof(*models)));
    size_t count = 0;
    const char *key;
    json_t *value;
    json_object_foreach(keys, key, value)
    {
        models[count].key = key;
        if (find_change(&self, &models[count], code_ns)) {
            count++;
            continue;
        }
        if (code_ns == UINT64_MAX)
            cli_complain(&self.command.common, "the model %s stays; only an admin of all keys can roll it back", key);
        remote_object_free(&models[count].current);
        models[count] = (struct model){};
    }
    code = code ?: self.remote.down ? CLI_UNAVAILABLE : take_back(&self, models, count, code_ns);
    for (size_t i = 0; i < count; i++) {
        remote_object_free(&models[i].current);
        remote_object_free(&models[i].previous);
    }
    free(models);
    return finish(&self, code);
}
