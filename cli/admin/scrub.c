/* sluice cluster scrub */
#include "cli/admin/scrub.h"

#include <time.h>
#include <unistd.h>

#include "cli/common/http.h"
#include "cli/doctor/values.h"
#include "core/base/clock.h"

#define SCRUB_PATH  "/v1/cluster/scrub"
#define NODES       64
#define POLL_US     250000u
#define PROGRESS_NS (5 * NS_PER_S)  /* between lines that do not go to a terminal */
#define RESTART_NS  (60 * NS_PER_S) /* a node may restart during its pass */
#define START_TRIES 3

enum { OPTION_STATUS = 0x200 };

struct scrub_command {
    struct cli_common common;
    bool status_only;
    long long awaited[NODES]; /* the number of each node's pass; 0: it has started none */
    uint64_t heard_ns[NODES];
    uint64_t shown_ns;
};

static size_t id_of(const json_t *node)
{
    return (size_t)member_number(node, "id") % NODES;
}

static bool has_finished(const struct scrub_command *self, const json_t *node)
{
    const long long awaited = self->status_only ? 1 : self->awaited[id_of(node)];
    return awaited != 0 && member_number(json_object_get(node, "last"), "number") >= awaited;
}

/* ---- Running ---- */

/* Sets `*missed` if a node did not respond. */
static int start(struct scrub_command *self, bool *missed)
{
    struct http_answer answer = {0};
    struct http_request request = {.method = "POST", .path = SCRUB_PATH, .body = "", .repeatable = true};
    const int code = http_call(&self->common, &request, &answer);
    json_t *report = code == CLI_OK ? http_json(&self->common, &answer) : NULL;
    const json_t *node;
    size_t i;
    http_answer_free(&answer);
    if (report == NULL)
        return code == CLI_OK ? CLI_ERROR : code;
    *missed = false;
    json_array_foreach(json_object_get(report, "nodes"), i, node)
    {
        if (self->awaited[id_of(node)] == 0)
            self->awaited[id_of(node)] = member_number(json_object_get(node, "running"), "number");
        self->heard_ns[id_of(node)] = clock_monotonic_ns();
        *missed |= self->awaited[id_of(node)] == 0 && member_is(node, "state", "unreachable");
    }
    json_decref(report);
    return CLI_OK;
}

static bool is_pending(struct scrub_command *self, const json_t *node)
{
    const size_t id = id_of(node);
    if (self->awaited[id] == 0 || has_finished(self, node))
        return false;
    if (!member_is(node, "state", "up"))
        return clock_monotonic_ns() < self->heard_ns[id] + RESTART_NS;
    self->heard_ns[id] = clock_monotonic_ns();
    return json_object_get(node, "running") != NULL;
}

/* False: no pass is left to wait for. */
static bool show_progress(struct scrub_command *self, const json_t *report)
{
    long long done = 0, shards = 0, bytes = 0, repaired = 0;
    bool pending = false;
    const json_t *node;
    size_t i;
    json_array_foreach(json_object_get(report, "nodes"), i, node)
    {
        const json_t *pass = json_object_get(node, has_finished(self, node) ? "last" : "running");
        pending |= is_pending(self, node);
        shards += member_number(node, "shards");
        done += member_number(pass, "shards_done");
        bytes += member_number(pass, "bytes");
        repaired += member_number(pass, "repaired_entries");
    }
    const bool terminal = isatty(STDERR_FILENO);
    if (terminal)
        (void)fputs("\r\033[K", stderr);
    if (pending && !self->common.json && (terminal || clock_monotonic_ns() >= self->shown_ns + PROGRESS_NS)) {
        self->shown_ns = clock_monotonic_ns();
        (void)fprintf(stderr, "scrubbing: %lld of %lld replicas, %s verified, %lld repaired%s", done, shards,
                      size_text((uint64_t)bytes).text, repaired, terminal ? "" : "\n");
    }
    return pending;
}

/* ---- The result ---- */

static const char *verdict(const struct scrub_command *self, const json_t *node)
{
    const json_t *pass = json_object_get(node, "last");
    if (!member_is(node, "state", "up"))
        return member_is(node, "state", "unsupported") ? "needs an upgrade" : "unreachable";
    if (!has_finished(self, node))
        return "no finished pass";
    if (json_is_true(json_object_get(pass, "database_corrupt")))
        return "corrupt database";
    if (member_number(pass, "corrupt_versions") > 0)
        return "corrupt";
    if (member_number(pass, "divergent_versions") > 0)
        return "divergent";
    return member_number(pass, "incomplete_shards") + member_number(pass, "unreadable_tables") > 0 ? "incomplete"
                                                                                                   : "ok";
}

static void print_finding(size_t node, const json_t *finding)
{
    const bool chunk = json_object_get(finding, "chunk_of") != NULL;
    const char *key = member_text(finding, chunk ? "chunk_of" : "key");
    const json_t *ids = json_object_get(finding, "nodes");
    uint64_t nodes = 0;
    for (size_t i = 0; i < json_array_size(ids); i++)
        nodes |= node_bit(json_integer_value(json_array_get(ids, i)));
    printf("node %zu, shard %lld: ", node, member_number(finding, "shard"));
    if (member_is(finding, "kind", "incomplete")) {
        printf("could not check the replica on %s\n", nodes_text(nodes).text);
        return;
    }
    if (chunk)
        printf("a chunk of ");
    else if (json_object_get(finding, "revision") != NULL)
        printf("revision %lld", member_number(finding, "revision"));
    else
        printf("version %lld of ", member_number(finding, "version"));
    cli_print_text(stdout, key, strlen(key));
    if (member_is(finding, "kind", "corrupt"))
        puts(" is corrupt and could not be repaired");
    else
        printf(" is missing or different on %s\n", nodes_text(nodes).text);
}

static void print_details(const struct scrub_command *self, const json_t *node)
{
    const json_t *pass = has_finished(self, node) ? json_object_get(node, "last") : NULL;
    const json_t *running = json_object_get(node, "running"), *finding;
    long long unlisted = member_number(pass, "corrupt_versions") + member_number(pass, "divergent_versions");
    size_t i;
    json_array_foreach(json_object_get(pass, "findings"), i, finding)
    {
        print_finding(id_of(node), finding);
        unlisted -= !member_is(finding, "kind", "incomplete");
    }
    if (unlisted > 0)
        printf("node %zu: %lld more versions are not listed; its log names all corrupt ones\n", id_of(node), unlisted);
    const long long tables = member_number(pass, "unreadable_tables");
    if (tables > 0)
        printf("node %zu: could not read %lld table%s; its log says why\n", id_of(node), tables, plural(tables));
    if (self->status_only && running != NULL)
        printf("node %zu: a pass is running: %lld of %lld replicas, %s verified\n", id_of(node),
               member_number(running, "shards_done"), member_number(node, "shards"),
               size_text((uint64_t)member_number(running, "bytes")).text);
}

static void print_report(const struct scrub_command *self, const json_t *nodes)
{
    static const char *const headings[] = {"NODE", "RESULT", "VERIFIED", "VERSIONS", "REPAIRED", "REBUILT", "ENDED"};
    struct cli_table table = {.columns = sizeof(headings) / sizeof(headings[0])};
    const json_t *node;
    size_t i;
    for (i = 0; i < table.columns; i++)
        cli_table_cell(&table, headings[i]);
    json_array_foreach(nodes, i, node)
    {
        const json_t *pass = has_finished(self, node) ? json_object_get(node, "last") : NULL;
        char scratch[CLI_NUMBER_BYTES], ended[CLI_TIME_BYTES] = "-";
        const time_t seconds = (time_t)((uint64_t)member_number(pass, "ended_ns") / NS_PER_S);
        if (pass != NULL)
            (void)strftime(ended, sizeof(ended), "%FT%TZ", gmtime_r(&seconds, &(struct tm){0}));
        cli_table_cell(&table, cli_member(node, "id", scratch));
        cli_table_cell(&table, verdict(self, node));
        cli_table_cell(&table, pass == NULL ? "-" : size_text((uint64_t)member_number(pass, "bytes")).text);
        cli_table_cell(&table, cli_member(pass, "versions", scratch));
        cli_table_cell(&table, cli_member(pass, "repaired_entries", scratch));
        cli_table_cell(&table, cli_member(pass, "rebuilt_replicas", scratch));
        cli_table_cell(&table, ended);
    }
    cli_table_print(&table);
    json_array_foreach(nodes, i, node) print_details(self, node);
}

static int conclude(const struct scrub_command *self, const json_t *report)
{
    const json_t *nodes = json_object_get(report, "nodes"), *node;
    uint64_t failed = 0;
    size_t i;
    if (self->common.json)
        cli_print_json(report);
    else
        print_report(self, nodes);
    json_array_foreach(nodes, i, node)
    {
        if (strcmp(verdict(self, node), "ok") != 0)
            failed |= node_bit(member_number(node, "id"));
    }
    (void)fflush(stdout);
    if (failed != 0 && !self->common.json)
        cli_complain(&self->common, "not all data of %s is verified and healthy", nodes_text(failed).text);
    return failed != 0 ? CLI_ERROR : CLI_OK;
}

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct scrub_command *self = state->input;
    (void)arg;
    if (key != OPTION_STATUS)
        return ARGP_ERR_UNKNOWN;
    self->status_only = true;
    return 0;
}

int cli_cluster_scrub(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"status", OPTION_STATUS, NULL, 0, "Show each node's last pass instead of starting one", 0},
        {0},
    };
    static const struct argp argp = {
        .options = options,
        .parser = parse,
        .children = cli_common_child,
        .doc = "Verifies all stored data now, repairs it from replicas, and compares the replicas.\v"
               "It waits for all nodes, and exits with 1 if data remains corrupt, divergent or unchecked. If you "
               "interrupt it, the nodes continue; run it again to follow them.\n"
               "Examples:\n"
               "  sluice cluster scrub\n"
               "  sluice cluster scrub --status --json\n" CLI_EXIT_DOC};
    struct scrub_command self = {0};
    json_t *report = NULL;
    int code = CLI_OK;
    cli_parse(&argp, argc, argv, &self);
    bool missed = !self.status_only;
    for (int tries = 0; code == CLI_OK && missed && tries < START_TRIES; tries++)
        code = start(&self, &missed);
    while (code == CLI_OK) {
        code = http_get_json(&self.common, SCRUB_PATH, NULL, &report);
        if (code != CLI_OK || !show_progress(&self, report))
            break;
        json_decref(report);
        report = NULL;
        (void)usleep(POLL_US);
    }
    if (code == CLI_OK)
        code = conclude(&self, report);
    json_decref(report);
    return code;
}
