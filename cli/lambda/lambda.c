/* lambda: code that the store runs when objects change. */
#include "cli/lambda/lambda.h"

#include <string.h>

#include "cli/common/confirm.h"
#include "cli/lambda/get.h"
#include "cli/lambda/run.h"
#include "cli/lambda/state_loss.h"
#include "cli/lambda/trial/trial.h"

#define SILENCE_SECONDS 45L /* the gateway keeps a silent stream alive every 15 to 20 */

error_t cli_lambda_parse(int key, char *arg, struct argp_state *state)
{
    struct lambda *self = state->input;
    switch (key) {
    case ARGP_KEY_ARG:
        if (self->expected == NULL)
            argp_error(state, "unexpected argument: %s", arg);
        if (self->argument != NULL)
            argp_error(state, "expected one %s; got another: %s", self->expected, arg);
        self->argument = arg;
        return 0;
    case ARGP_KEY_END:
        if (self->expected != NULL && self->argument == NULL)
            argp_error(state, "expected a %s", self->expected);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

void cli_lambda_path(struct bytes *out, const char *name, const char *action)
{
    cli_must_status(bytes_printf(out, "/v1/lambdas/"));
    cli_encode(out, name, true);
    if (action != NULL)
        cli_must_status(bytes_printf(out, "/%s", action));
}

void cli_lambda_warn(const struct lambda *self, const json_t *json)
{
    const char *warning = json_string_value(json_object_get(json, "warning"));
    if (warning != NULL)
        cli_complain(&self->common, "warning: %s", warning);
}

/* --- rm ---------------------------------------------------------------------------------------------------------- */

static const struct argp_option rm_options[] = {
    {"force", OPTION_FORCE, NULL, 0, "Also remove the graph stages that use it, with their state; implies --yes", 0},
    {"yes", 'y', NULL, 0, "Confirm that its state is deleted", 0},
    {0},
};

static error_t parse_rm(int key, char *arg, struct argp_state *state)
{
    struct lambda *self = state->input;
    if (key != OPTION_FORCE && key != 'y')
        return cli_lambda_parse(key, arg, state);
    self->force |= key == OPTION_FORCE;
    self->yes = true;
    return 0;
}

static int lambda_rm(int argc, char **argv)
{
    static const struct argp argp = {
        .options = rm_options,
        .parser = parse_rm,
        .children = cli_common_child,
        .args_doc = "NAME",
        .doc = "Removes a lambda with its watches, timers and state. Deleting state needs a confirmation or --yes; "
               "`sluice lambda disable` keeps it. A lambda that a graph uses needs "
               "--force; sluice graph show then reports its stages as missing.\v"
               "Examples:\n"
               "  sluice lambda rm shapes\n"
               "  sluice lambda rm shapes --force\n" CLI_EXIT_DOC};
    struct lambda self = {.expected = "NAME"};
    struct bytes path = {0};
    cli_parse(&argp, argc, argv, &self);
    json_auto_t *loss = self.yes ? NULL : state_loss_of_lambda(&self.common, self.argument);
    if (!cli_confirm_loss(&self.common, loss, false, "Remove the lambda?"))
        return CLI_ERROR;
    cli_lambda_path(&path, self.argument, NULL);
    cli_query(&path, "force", self.force ? "true" : NULL);
    struct http_request request = {.method = "DELETE", .path = cli_text(&path), .what = self.argument};
    int code = http_do(&self.common, &request, self.argument, "removed");
    bytes_free(&path);
    return code;
}

/* --- enable, disable --------------------------------------------------------------------------------------------- */

static int act(const struct argp *argp, int argc, char **argv, const char *action, const char *done)
{
    struct lambda self = {.expected = "NAME"};
    struct bytes path = {0};
    cli_parse(argp, argc, argv, &self);
    cli_lambda_path(&path, self.argument, action);
    struct http_request request = {.method = "POST",
                                   .path = cli_text(&path),
                                   .what = self.argument,
                                   .body = "",
                                   .repeatable = true}; /* to enable twice is to enable once */
    struct http_answer answer = {0};
    int code = http_call(&self.common, &request, &answer);
    json_t *json = code == CLI_OK ? json_loads(cli_text(&answer.body), 0, NULL) : NULL;
    if (code == CLI_OK && self.common.json)
        printf("%s\n", cli_text(&answer.body));
    else if (code == CLI_OK)
        printf("%s: %s\n", self.argument, done);
    cli_lambda_warn(&self, json);
    json_decref(json);
    http_answer_free(&answer);
    bytes_free(&path);
    return code;
}

static int lambda_enable(int argc, char **argv)
{
    static const struct argp argp = {.parser = cli_lambda_parse,
                                     .children = cli_common_child,
                                     .args_doc = "NAME",
                                     .doc = "Enables a lambda. It continues where it stopped.\v"
                                            "Example:\n"
                                            "  sluice lambda enable shapes\n" CLI_EXIT_DOC};
    return act(&argp, argc, argv, "enable", "enabled");
}

static int lambda_disable(int argc, char **argv)
{
    static const struct argp argp = {.parser = cli_lambda_parse,
                                     .children = cli_common_child,
                                     .args_doc = "NAME",
                                     .doc = "Disables a lambda. It keeps its cursor.\v"
                                            "Example:\n"
                                            "  sluice lambda disable shapes\n" CLI_EXIT_DOC};
    return act(&argp, argc, argv, "disable", "disabled");
}

static int lambda_cancel_backfill(int argc, char **argv)
{
    static const struct argp argp = {.parser = cli_lambda_parse,
                                     .children = cli_common_child,
                                     .args_doc = "NAME",
                                     .doc = "Ends a lambda's backfill, and those that wait for it. Its results so far "
                                            "stay, and new events continue. Events "
                                            "that were waiting when it began still run.\v"
                                            "Example:\n"
                                            "  sluice lambda cancel-backfill shapes\n" CLI_EXIT_DOC};
    return act(&argp, argc, argv, "cancel-backfill", "backfill cancelled");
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
    static const struct argp argp = {.parser = cli_lambda_parse,
                                     .children = cli_common_child,
                                     .args_doc = "NAME",
                                     .doc = "Follows a lambda's log until interrupted.\v"
                                            "Example:\n"
                                            "  sluice lambda log shapes\n" CLI_EXIT_DOC};
    struct lambda self = {.expected = "NAME"};
    struct bytes path = {0};
    cli_parse(&argp, argc, argv, &self);
    cli_lambda_path(&path, self.argument, "log");
    int code = http_follow(&self.common, cli_text(&path), self.argument, SILENCE_SECONDS, on_line, &self);
    bytes_free(&path);
    return code;
}

int cli_lambda(int argc, char **argv)
{
    static const struct cli_command commands[] = {
        {"new", "create a project in C, C++ or Python", cli_lambda_new},
        {"run", "run a Python lambda here on a stored event, without committing", cli_lambda_run},
        {"ls", "list the lambdas", cli_lambda_ls},
        {"get", "show a lambda's watches, counters and errors", cli_lambda_get},
        {"put", "upload a lambda or a new version", cli_lambda_put},
        {"set", "change some options of a lambda", cli_lambda_set},
        {"config", "change a lambda's configuration", cli_lambda_config},
        {"canary", "inspect, promote or drop a canary", cli_lambda_canary},
        {"try", "run new code or a new model over history, and compare", cli_lambda_try},
        {"promote", "put what was tried into service", cli_lambda_promote},
        {"rollback", "take the last change of the code or a model back", cli_lambda_rollback},
        {"rm", "remove a lambda", lambda_rm},
        {"enable", "resume a disabled lambda", lambda_enable},
        {"disable", "pause a lambda", lambda_disable},
        {"cancel-backfill", "end a backfill", lambda_cancel_backfill},
        {"parked", "list failed events (the dead-letter queue)", cli_lambda_parked},
        {"replay", "retry parked events", cli_lambda_replay},
        {"skip", "discard parked events", cli_lambda_skip},
        {"log", "follow a lambda's log", lambda_log},
        {"key", "manage signing keys", cli_lambda_key},
        {0},
    };
    return cli_dispatch("sluice lambda", "A lambda is code that the store runs when an object changes.\n", commands,
                        argc, argv);
}
