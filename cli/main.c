/* sluice: the command line. Picks the command and lists what there is; each group of commands has a file. */
#include <string.h>

#include "cli/admin/mirror.h"
#include "cli/admin/quota.h"
#include "cli/alerts/command.h"
#include "cli/apply/command.h"
#include "cli/bench/command.h"
#include "cli/bridge/command.h"
#include "cli/common/http.h"
#include "cli/copy/command.h"
#include "cli/doctor/command.h"
#include "cli/inputs/command.h"
#include "cli/lambda/cause.h"
#include "cli/objects/aggregate.h"
#include "cli/objects/call.h"
#include "cli/objects/label.h"
#include "cli/objects/removal.h"
#include "cli/site/command.h"
#include "cli/table/command.h"
#include "cli/video/command.h"
#include "node/node.h"
#include "protocol/commit.h"

enum { OPTION_COMMIT = 256 };

static error_t parse_version(int key, char *arg, struct argp_state *state)
{
    if (key == ARGP_KEY_ARG)
        argp_error(state, "expected no argument; got: %s", arg);
    if (key != OPTION_COMMIT)
        return ARGP_ERR_UNKNOWN;
    *(bool *)state->input = true;
    return 0;
}

static int version(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"commit", OPTION_COMMIT, NULL, 0, "Print the commit that it was built from instead, or \"unknown\"", 0},
        {0},
    };
    static const struct argp argp = {
        .options = options,
        .parser = parse_version,
        .doc = "Prints this program's version. `sluice cluster --versions` shows those of the nodes."};
    bool commit = false;
    argp_err_exit_status = CLI_USAGE;
    if (argp_parse(&argp, argc, argv, 0, NULL, &commit) != 0)
        return CLI_ERROR;
    puts(commit ? release_commit() : "sluice " CLI_RELEASE);
    return CLI_OK;
}

/* A row with only a name is a heading. */
static const struct cli_command commands[] = {
    {.name = "Get started"},
    {"up", "start a store on this machine", cli_up},
    {"apply", "set up pools, models, lambdas and mirrors from a YAML file", cli_apply},
    {"run", "apply such a file, and run its cameras, bridges and backups", cli_run},
    {"version", "print this program's version", version},
    {.name = "Read and write objects"},
    {"put", "write an object", cli_put},
    {"get", "read an object, now or in the past", cli_get},
    {"patch", "change part of an object", cli_patch},
    {"label", "change the labels of a version", cli_label},
    {"ls", "list objects", cli_ls},
    {"snapshot", "read many objects at one instant", cli_snapshot},
    {"watch", "follow changes as they happen", cli_watch},
    {"rm", "delete an object, or all under a prefix; their versions stay", cli_rm},
    {"purge", "delete an object with all of its versions", cli_purge},
    {.name = "Work with history"},
    {"history", "list an object's versions", cli_history},
    {"aggregate", "show statistics of readings for each step of time", cli_aggregate},
    {"import", "store the rows of a CSV or JSON Lines file as versions", cli_import},
    {"export", "write versions as CSV or JSON Lines", cli_export},
    {"withdraw", "withdraw a range of wrong readings", cli_withdraw},
    {"replay", "replay history, or copy it elsewhere", cli_replay},
    {.name = "Connect files and devices"},
    {"cp", "copy files and folders to, from or inside the store", cli_cp},
    {"mount", "mount the store as a file system", cli_mount},
    {"bridge", "connect cameras or an MQTT broker to the store", cli_bridge},
    {"clip", "export a camera's recording as an MP4 file", cli_clip},
    {.name = "Run code"},
    {"lambda", "manage code that runs when objects change", cli_lambda},
    {"graph", "manage pipelines of lambdas", cli_graph},
    {"call", "write an object, and print the result of its pipeline", cli_call},
    {"cause", "trace a version back through the lambdas that made it", cli_cause},
    {"alert", "list alerts, and mark them true or false", cli_alert},
    {.name = "Keep and protect data"},
    {"pool", "manage pools and their policies", cli_pool},
    {"hold", "keep timestamps readable despite retention", cli_hold},
    {"backup", "write all objects, or their history, to a file", cli_backup},
    {"restore", "restore backups into an empty store", cli_restore},
    {"mirror", "replicate a prefix to or from another cluster", cli_mirror},
    {.name = "Operate a cluster"},
    {"cluster", "show and change nodes, shards and leaders", cli_cluster},
    {"doctor", "check this host and the cluster, and say what to do", cli_doctor},
    {"input", "list cameras, bridges, backups and sensors, and dismiss silent ones", cli_input},
    {"expect", "say how often sensors report, and where notices of silence go", cli_expect},
    {"token", "manage tokens, and tickets for browsers", cli_token},
    {"quota", "limit the storage and request rate of a prefix", cli_quota},
    {"bench", "measure the rate and latency of a running cluster", cli_bench},
    {0},
};

int main(int argc, char **argv)
{
    int helper = node_helper_main(argc, argv); /* "sluice up" holds a node */
    if (helper >= 0)
        return helper;
    if (argc == 2 && strcmp(argv[1], "--version") == 0)
        argv[1] = (char *)(uintptr_t) "version";
    int code = cli_dispatch(
        "sluice",
        "Sluice keeps every version of your objects, notifies you when they change, and runs your code on them.\n",
        commands, argc, argv);
    /* A full disk or a closed pipe behind standard output is a failure too. */
    if ((fflush(stdout) != 0 || ferror(stdout)) && code == CLI_OK) {
        fprintf(stderr, "sluice: standard output cannot be written\n");
        code = CLI_ERROR;
    }
    return code;
}
