/* doctor: checks this host and the cluster, and says what to do about each problem. */
#include "cli/doctor/command.h"

#include <string.h>
#include <unistd.h>

#include "cli/doctor/checks.h"
#include "core/base/log/log.h"
#include "node/options.h"
#include "node/preflight.h"

#define TIMEOUT_MS 3000u

enum { OPTION_ONLY = 256, OPTION_STRICT };

struct doctor {
    struct cli_common common;
    bool host, cluster, strict;
    const char *config, *data;
};

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct doctor *self = state->input;
    switch (key) {
    case OPTION_ONLY:
        self->host = strcmp(arg, "host") == 0;
        self->cluster = strcmp(arg, "cluster") == 0;
        if (!self->host && !self->cluster)
            argp_error(state, "--only: expected host or cluster; got: %s", arg);
        return 0;
    case OPTION_STRICT:
        self->strict = true;
        return 0;
    case 'c':
        self->config = arg;
        return 0;
    case 'd':
        if (*arg == '\0')
            argp_error(state, "--data: expected a directory; got an empty value");
        self->data = arg;
        return 0;
    case ARGP_KEY_ARG:
        argp_error(state, "unexpected argument: %s", arg);
        return 0;
    case ARGP_KEY_END:
        if (!self->host && (self->config != NULL || self->data != NULL))
            argp_error(state, "--config and --data describe the host, which --only cluster does not check");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

/* Reads the node's options as sluiced does. */
static bool read_node_options(const struct doctor *self, struct node_settings *settings, struct findings *out)
{
    const struct option_reader reader = {
        .table = node_option_table, .settings = settings, .variable_prefix = "SLUICE_"};
    char error[OPTION_ERROR_BYTES];
    const bool good = (self->config == NULL || option_read_file(&reader, self->config, error)) &&
                      option_read_environment(&reader, error) && node_settings_finish(settings, error);
    log_set_level(LOG_LEVEL_NONE); /* the node's level is not meant for this program */
    if (!good) {
        findings_add(out, FINDING_FAILURE, "options", "%s", error);
        findings_advise(out, "Correct that, and test it with `sluiced --config FILE --check-config`.");
    } else if (self->config != NULL) {
        findings_pass(out, "options", "%s is well-formed", self->config);
    }
    return good;
}

static void check_host(const struct doctor *self, struct findings *out)
{
    static struct node_settings settings;
    struct node_options *options = &settings.options;
    node_settings_init(&settings);
    const char *default_data = options->data_path;
    if (!read_node_options(self, &settings, out))
        return;
    preflight_fill_defaults(options);
    if (self->data != NULL)
        options->data_path = self->data;
    pid_t node = 0;
    if (options->data_path != default_data || access(default_data, F_OK) == 0) {
        node = doctor_check_data(out, options->data_path, options->free_percent_min, self->common.timeout_ms);
    } else {
        findings_add(out, FINDING_SKIPPED, "data", "no data directory was named, and there is no ./%s", default_data);
        findings_advise(out,
                        "On a node's host, run `sluice doctor --config /etc/sluice/sluiced.conf`, or give --data.");
    }
    doctor_check_host(out, options, node);
}

static int exit_code(const struct doctor *self, const struct findings *findings)
{
    if (findings->unavailable)
        return CLI_UNAVAILABLE;
    const bool failed = findings_count(findings, FINDING_FAILURE) > 0 ||
                        (self->strict && findings_count(findings, FINDING_WARNING) > 0);
    return failed ? CLI_ERROR : CLI_OK;
}

int cli_doctor(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"only", OPTION_ONLY, "host|cluster", 0, "Check only this host, or only the cluster", 0},
        {"config", 'c', "FILE", 0, "The configuration file of this host's node", 0},
        {"data", 'd', "DIR", 0, "Its data directory (default: from the file or SLUICE_DATA, else ./sluice-data)", 0},
        {"strict", OPTION_STRICT, NULL, 0, "Exit with status 1 on warnings too", 0},
        {0},
    };
    static const struct argp argp = {
        .options = options,
        .parser = parse,
        .children = cli_common_child,
        .doc = "Checks this host and the cluster, and says what to do about each problem. It changes nothing, and is "
               "safe beside a running node.\v"
               "Run it as the node's user or as root. It reads the node's SLUICE_ variables too. --timeout applies to "
               "each request and to the disk; its default is 3 here.\n"
               "Examples:\n"
               "  sluice doctor\n"
               "  sluice doctor --only host --config /etc/sluice/sluiced.conf\n"
               "  sluice doctor --only cluster --json | jq 'select(.status != \"ok\")'\n\n"
               "Exit status: 0 no failure; 1 a failure, or a warning with --strict; 2 invalid usage; 5 the store is "
               "unreachable, or a shard has no leader.\n"
               "Environment: SLUICE_URL (default http://127.0.0.1:8080), SLUICE_TOKEN (a bearer token), SLUICE_CA (a "
               "file of CA certificates to trust)."};
    struct doctor self = {.common = {.timeout_ms = TIMEOUT_MS}, .host = true, .cluster = true};
    struct findings findings = {.scope = "host"};
    cli_parse(&argp, argc, argv, &self);
    if (self.host)
        check_host(&self, &findings);
    findings.scope = "cluster";
    if (self.cluster)
        doctor_check_cluster(&findings, &self.common);
    findings_print(&findings, self.common.json);
    const int code = exit_code(&self, &findings);
    findings_deinit(&findings);
    return code;
}
