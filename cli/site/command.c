/* sluice run: its command line, and the loop that connects signals, the loader and the workers. */
#include "cli/site/command.h"

#include <errno.h>
#include <signal.h>
#include <stdlib.h>
#include <string.h>
#include <unistd.h>

#include "cli/apply/command.h"
#include "cli/common/service/hangup.h"
#include "cli/site/loader.h"
#include "cli/site/service.h"
#include "cli/site/workers.h"
#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/base/system/files.h"

#define TICK_MS 500

enum { OPTION_VAR = 256, OPTION_VARS, OPTION_NO_APPLY, OPTION_CHECK };

static error_t parse(int key, char *arg, struct argp_state *state) // NOLINT(readability-non-const-parameter)
{
    struct run_options *self = state->input;
    json_t *option = NULL;
    switch (key) {
    case OPTION_VAR:
    case OPTION_VARS:
        option = json_sprintf("--%s=%s", key == OPTION_VAR ? "var" : "vars", arg);
        if (json_array_append_new(self->variables, option) != 0)
            argp_error(state, "--var and --vars must be UTF-8");
        return 0;
    case OPTION_NO_APPLY:
        self->no_apply = true;
        return 0;
    case OPTION_CHECK:
        self->check_only = true;
        return 0;
    default:
        if (key == ARGP_KEY_ARG && strcmp(arg, "-") == 0)
            argp_error(state, "expected a FILE; standard input cannot be reloaded");
        return apply_parse_file(key, arg, state, &self->path);
    }
}

static int check(const struct run_options *options)
{
    json_auto_t *outline = loader_outline(options);
    const json_t *services = json_object_get(outline, "services");
    for (size_t i = 0; i < json_array_size(services); i++) {
        const json_t *service = json_array_get(services, i);
        const char *kind = service_text(service, "kind"), *name = service_text(service, "name");
        json_auto_t *json = cli_must(json_pack("{s:s, s:s}", "kind", kind, "name", name));
        json_auto_t *line = cli_must(json_sprintf("%s %s\n", kind, name));
        if (options->common.json)
            cli_print_json(json);
        else
            cli_print_text(stdout, json_string_value(line), json_string_length(line));
    }
    return outline != NULL ? CLI_OK : CLI_USAGE;
}

/* The children get the store from the environment, and run in the site file's folder. */
static bool prepare(struct run_options *options)
{
    const char *given = getenv("SLUICE_CA");
    char trusted[PATH_MAX];
    if (given != NULL && realpath(given, trusted) != NULL)
        (void)setenv("SLUICE_CA", trusted, 1);
    if (setenv("SLUICE_URL", options->common.url, 1) == 0 && files_own_program(options->program))
        return true;
    cli_complain(&options->common, "cannot find this program's file: %s", strerror(errno));
    return false;
}

/* Returns a signal's number, or -1 after a tick. */
static int await_signal(const sigset_t *signals)
{
    const uint64_t ms = hangup_is_recent() ? HANGUP_POLL_MS : TICK_MS;
    return sigtimedwait(signals, NULL, &(struct timespec){.tv_nsec = (long)(ms * NS_PER_MS)});
}

static int supervise(const struct run_options *options, const sigset_t *signals)
{
    struct loader loader = {.options = options};
    struct workers workers = {.options = options};
    loader_request(&loader);
    for (int number = -1; number != SIGINT && number != SIGTERM && !hangup_is_final(); number = await_signal(signals)) {
        if (number == SIGHUP) {
            hangup_note();
            LOG_INFO(SITE_LOG, "reloading %s", options->path);
            loader_request(&loader);
        }
        loader_tend(&loader, clock_monotonic_ns());
        if (loader.gave_up)
            break;
        json_auto_t *services = loader_take(&loader);
        if (services != NULL)
            workers_set(&workers, services);
        workers_tend(&workers, clock_monotonic_ns());
        if (services != NULL)
            LOG_INFO(SITE_LOG, "running %s services=%zu", options->path, json_array_size(services));
    }
    loader_deinit(&loader);
    workers_stop(&workers);
    for (workers_tend(&workers, clock_monotonic_ns()); workers.first != NULL;
         workers_tend(&workers, clock_monotonic_ns()))
        (void)await_signal(signals);
    reports_deinit(&workers.reports);
    return loader.gave_up ? CLI_USAGE : CLI_OK;
}

static int run(struct run_options *options)
{
    const sigset_t signals = hangup_supervisor_signals();
    hangup_init();
    (void)sigprocmask(SIG_BLOCK, &signals, NULL);
    (void)signal(SIGPIPE, SIG_IGN);
    log_set_json(options->common.json);
    log_begin("sluice", 0);
    return prepare(options) ? supervise(options, &signals) : CLI_ERROR;
}

int cli_run(int argc, char **argv)
{
    static const struct argp_option table[] = {
        {"var", OPTION_VAR, "NAME=VALUE", 0, "Set a variable of the file; repeatable", 0},
        {"vars", OPTION_VARS, "FILE", 0, "Set variables from a YAML mapping; repeatable, and the last value counts", 0},
        {"no-apply", OPTION_NO_APPLY, NULL, 0, "Run only the cameras, bridges and backups; needs no admin token", 0},
        {"check-config", OPTION_CHECK, NULL, 0, "Check those three sections without a store, list them, and exit", 0},
        {0},
    };
    static const struct argp argp = {
        .options = table,
        .parser = parse,
        .children = cli_common_child,
        .args_doc = "FILE",
        .doc = "Applies a site file, and then runs its cameras, MQTT bridges and daily backups until interrupted. It "
               "restarts those that exit. SIGHUP reloads the file, and restarts only what has changed.\v"
               "The fields are the options of `sluice bridge camera`, `sluice bridge mqtt` and `sluice backup`:\n"
               "  cameras: {cams/gate: {source: \"rtsp://gate.example/main\"}}\n"
               "  mqtt: {barn: {broker: \"mqtt://broker\", prefix: farm/, subscribe: [\"#\"]}}\n"
               "  backups: {nightly: {to: /backups/farm, at: \"02:30\", keep: 4}}\n"
               "Examples:\n"
               "  sluice run site.yaml --check-config\n"
               "  sluice run site.yaml --url http://gateway:8080\n\n"
               "Exit status: 0 stopped by a signal; 1 error; 2 invalid usage, or the file could not be applied at the "
               "start.\n"
               "Environment: SLUICE_URL, SLUICE_TOKEN and SLUICE_CA."};
    struct run_options options = {.variables = cli_must(json_array())};
    cli_parse(&argp, argc, argv, &options);
    (void)signal(SIGCHLD, SIG_DFL); /* if it is ignored, children leave no status */
    const int code = options.check_only ? check(&options) : run(&options);
    json_decref(options.variables);
    return code;
}
