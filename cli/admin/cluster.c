/* cluster: nodes, shards, leaders, lag; nodes are added, removed and replaced, and the lead is moved. */
#include <stdlib.h>
#include <string.h>

#include "cli/admin/balance.h"
#include "cli/admin/scrub.h"
#include "cli/common/http.h"
#include "core/base/address.h"
#include "protocol/map/barrier.h"

#define NODE_MAX 63

enum { OPTION_VERSIONS = 256 };

struct overview {
    struct cli_common common;
    bool versions;
};

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct overview *self = state->input;
    switch (key) {
    case OPTION_VERSIONS:
        self->versions = true;
        return 0;
    case ARGP_KEY_ARG:
        argp_error(state, "unexpected argument: %s", arg);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static void head(struct cli_table *table, const char *const *names)
{
    for (size_t i = 0; i < table->columns; i++)
        cli_table_cell(table, names[i]);
}

/* 93784 s is "1d 2h". */
static void duration_text(json_int_t seconds, char out[CLI_NUMBER_BYTES])
{
    if (seconds < 60)
        snprintf(out, CLI_NUMBER_BYTES, "%llds", (long long)seconds);
    else if (seconds < 3600)
        snprintf(out, CLI_NUMBER_BYTES, "%lldm %llds", (long long)(seconds / 60), (long long)(seconds % 60));
    else if (seconds < 86400)
        snprintf(out, CLI_NUMBER_BYTES, "%lldh %lldm", (long long)(seconds / 3600), (long long)(seconds % 3600 / 60));
    else
        snprintf(out, CLI_NUMBER_BYTES, "%lldd %lldh", (long long)(seconds / 86400),
                 (long long)(seconds % 86400 / 3600));
}

static void uptime_text(const json_t *node, char out[CLI_NUMBER_BYTES])
{
    const json_t *uptime = json_object_get(node, "uptime_ms");
    if (json_is_integer(uptime))
        duration_text(json_integer_value(uptime) / 1000, out);
    else
        snprintf(out, CLI_NUMBER_BYTES, "-");
}

/* "2, 3": the peers that the node has a link to. */
static void links_text(const json_t *node, struct bytes *out)
{
    size_t i;
    const json_t *peer;
    json_array_foreach(json_object_get(node, "peers"), i, peer)
    {
        if (json_is_true(json_object_get(peer, "connected")))
            cli_must_status(bytes_printf(out, "%s%lld", out->size > 0 ? ", " : "",
                                         (long long)json_integer_value(json_object_get(peer, "node"))));
    }
    if (out->size == 0)
        cli_must_status(bytes_append(out, "-", 1));
}

static bool any_designated(const json_t *nodes)
{
    size_t i;
    const json_t *node;
    json_array_foreach(nodes, i, node)
    {
        const char *role = json_string_value(json_object_get(node, "role"));
        if (json_object_size(json_object_get(node, "labels")) > 0 || (role != NULL && strcmp(role, "storage") != 0))
            return true;
    }
    return false;
}

static void add_designation(struct cli_table *table, const json_t *node)
{
    char scratch[CLI_NUMBER_BYTES];
    struct bytes text = {0};
    const char *key;
    const json_t *value;
    json_object_foreach(json_object_get(node, "labels"), key, value)
    {
        if (json_is_string(value))
            cli_must_status(bytes_printf(&text, "%s%s=%s", text.size > 0 ? "," : "", key, json_string_value(value)));
    }
    cli_table_cell(table, cli_member(node, "role", scratch));
    cli_table_cell(table, text.size == 0 ? "-" : cli_text(&text));
    bytes_free(&text);
}

/* The last two columns appear only in a cluster that uses them. */
static void show_nodes(const json_t *nodes)
{
    static const char *const names[] = {"NODE",      "STATE", "MEMBER", "UPTIME", "LINKS",
                                        "DISK FREE", "OF",    "DISK",   "ROLE",   "LABELS"};
    const bool designated = any_designated(nodes);
    struct cli_table table = {.columns = designated ? 10 : 8};
    char scratch[CLI_NUMBER_BYTES];
    size_t i;
    const json_t *node;
    head(&table, names);
    json_array_foreach(nodes, i, node)
    {
        struct bytes links = {0};
        const json_t *storage = json_object_get(node, "storage");
        cli_table_cell(&table, cli_member(node, "id", scratch));
        cli_table_cell(&table, cli_member(node, "state", scratch));
        cli_table_cell(&table, cli_member(node, "membership", scratch));
        uptime_text(node, scratch);
        cli_table_cell(&table, scratch);
        links_text(node, &links);
        cli_table_cell(&table, cli_text(&links));
        cli_member_size(storage, "free_bytes", scratch);
        cli_table_cell(&table, scratch);
        cli_member_size(storage, "total_bytes", scratch);
        cli_table_cell(&table, scratch);
        cli_table_cell(&table, cli_member(storage, "state", scratch));
        if (designated)
            add_designation(&table, node);
        bytes_free(&links);
    }
    cli_table_print(&table);
}

static void show_versions(const json_t *nodes)
{
    static const char *const names[] = {"NODE", "STATE", "VERSION", "COMMIT", "LEVEL"};
    struct cli_table table = {.columns = 5};
    char scratch[CLI_NUMBER_BYTES];
    size_t i;
    const json_t *node;
    head(&table, names);
    json_array_foreach(nodes, i, node)
    {
        const json_int_t level = json_integer_value(json_array_get(json_object_get(node, "levels"), 1));
        cli_table_cell(&table, cli_member(node, "id", scratch));
        cli_table_cell(&table, cli_member(node, "state", scratch));
        cli_table_cell(&table, cli_member(node, "version", scratch));
        cli_table_cell(&table, cli_member(node, "commit", scratch));
        snprintf(scratch, sizeof(scratch), "%lld", (long long)level);
        cli_table_cell(&table, level > 0 ? scratch : "-");
    }
    cli_table_print(&table);
}

/* Only where a node has an accelerator; "cpu" is always the first device. */
static void show_devices(const json_t *nodes)
{
    char id[CLI_NUMBER_BYTES], name[CLI_NUMBER_BYTES], used[CLI_NUMBER_BYTES], budget[CLI_NUMBER_BYTES];
    size_t i;
    const json_t *node;
    json_array_foreach(nodes, i, node)
    {
        const json_t *devices = json_object_get(node, "devices");
        for (size_t k = 1; k < json_array_size(devices); k++) {
            const json_t *device = json_array_get(devices, k);
            cli_member_size(device, "used_bytes", used);
            cli_member_size(device, "budget_bytes", budget);
            cli_printf(stdout, "node %s has the device %s: resources use %s of %s\n", cli_member(node, "id", id),
                       cli_member(device, "name", name), used, budget);
        }
    }
}

static void show_unready(const json_t *nodes)
{
    char scratch[CLI_NUMBER_BYTES];
    size_t i;
    const json_t *node;
    json_array_foreach(nodes, i, node)
    {
        const char *why = json_string_value(json_object_get(node, "not_ready"));
        if (why != NULL)
            cli_printf(stdout, "node %s is not ready: %s\n", cli_member(node, "id", scratch), why);
        const char *error = json_string_value(json_object_get(node, "error"));
        if (error != NULL)
            cli_printf(stdout, "node %s does not respond: %s\n", cli_member(node, "id", scratch), error);
        const char *absence = json_string_value(json_object_get(node, "absence"));
        if (absence != NULL)
            printf("node %s %s; see sluice doctor\n", cli_member(node, "id", scratch),
                   strcmp(absence, "dead") == 0 ? "counts as dead" : "has returned after it counted as dead");
        if (json_is_true(json_object_get(node, "low_space")))
            printf("node %s is low on space, so new replicas avoid it\n", cli_member(node, "id", scratch));
    }
}

static bool has_state(const json_t *shard, const char *wanted)
{
    const char *state = json_string_value(json_object_get(shard, "state"));
    return state != NULL && strcmp(state, wanted) == 0;
}

static void show_outage(const json_t *json)
{
    static const struct {
        const char *state, *text;
    } states[] = {{"no_quorum", "no quorum"}, {"no_leader", "no leader"}};
    const json_t *shards = json_object_get(json, "shards"), *shard;
    for (size_t k = 0; k < sizeof(states) / sizeof(states[0]); k++) {
        size_t i, count = 0;
        json_array_foreach(shards, i, shard) count += has_state(shard, states[k].state);
        if (has_state(json_object_get(json, "map_group"), states[k].state))
            printf("the cluster map has %s\n", states[k].text);
        if (count > 0)
            printf("%zu of %zu shards %s %s\n", count, json_array_size(shards), count == 1 ? "has" : "have",
                   states[k].text);
    }
}

/* While releases are mixed: who understands more than the cluster does yet. */
static void show_rollout(const json_t *json)
{
    char barrier[BARRIER_TEXT_BYTES];
    if (barrier_explain_status(json, barrier)) {
        printf("\n%s\n", barrier);
        return;
    }
    json_int_t level = json_integer_value(json_object_get(json, "level"));
    struct bytes ahead = {0};
    char scratch[CLI_NUMBER_BYTES];
    size_t i;
    const json_t *node;
    json_array_foreach(json_object_get(json, "nodes"), i, node)
    {
        if (json_integer_value(json_array_get(json_object_get(node, "levels"), 1)) > level && level > 0)
            cli_must_status(bytes_printf(&ahead, "%s%s", ahead.size > 0 ? ", " : "", cli_member(node, "id", scratch)));
    }
    if (ahead.size > 0)
        printf("\nThe cluster works at level %lld, and rises once all nodes are of the release of: %s. Until then "
               "these can "
               "go back to the one before.\n",
               (long long)level, cli_text(&ahead));
    bytes_free(&ahead);
}

/* What is worth saying of a replica beside its node: nothing where it is a wanted member that keeps up. */
static void replica_notes(const json_t *replica, struct bytes *out)
{
    char scratch[CLI_NUMBER_BYTES];
    const char *behind = cli_member(replica, "lag", scratch);
    const char *role = json_string_value(json_object_get(replica, "role"));
    const json_t *wanted = json_object_get(replica, "wanted"), *member = json_object_get(replica, "member");
    const char *notes[5];
    size_t count = 0;
    if (role != NULL && strcmp(role, "unreachable") == 0)
        notes[count++] = "unreachable";
    if (json_is_true(json_object_get(replica, "learner")))
        notes[count++] = "learner";
    else if (json_is_false(member) && json_is_true(wanted))
        notes[count++] = "not a member yet";
    if (json_is_false(wanted))
        notes[count++] = json_is_false(member) ? "left" : "leaving";
    if (json_is_true(json_object_get(replica, "misplaced")))
        notes[count++] = "misplaced";
    bool late = strcmp(behind, "0") != 0 && strcmp(behind, "-") != 0;
    for (size_t i = 0; i < count; i++)
        cli_must_status(bytes_printf(out, "%s%s", i == 0 ? " (" : ", ", notes[i]));
    if (late)
        cli_must_status(bytes_printf(out, "%s%s behind", count == 0 ? " (" : ", ", behind));
    if (late || count > 0)
        cli_must_status(bytes_printf(out, ")"));
}

/* "1, 2, 3 (14 behind)": the nodes that keep the shard, and how many entries they have not stable yet. */
static void replicas_text(const json_t *shard, struct bytes *out)
{
    size_t i;
    const json_t *replica;
    char scratch[CLI_NUMBER_BYTES];
    json_array_foreach(json_object_get(shard, "replicas"), i, replica)
    {
        cli_must_status(bytes_printf(out, "%s%s", out->size > 0 ? ", " : "", cli_member(replica, "node", scratch)));
        replica_notes(replica, out);
    }
    if (out->size == 0)
        cli_must_status(bytes_append(out, "-", 1));
}

static void show_shards(const json_t *shards)
{
    static const char *const names[] = {"SHARD", "POOL", "LEADER", "EPOCH", "STABLE", "REPLICAS"};
    struct cli_table table = {.columns = 6};
    char scratch[CLI_NUMBER_BYTES];
    size_t i;
    const json_t *shard;
    head(&table, names);
    json_array_foreach(shards, i, shard)
    {
        struct bytes replicas = {0};
        const char *pool = cli_member(shard, "pool", scratch);
        cli_table_cell(&table, cli_member(shard, "id", scratch));
        cli_table_cell(&table, *pool == '\0' ? "/" : pool);
        const char *leader = cli_member(shard, "leader", scratch);
        cli_table_cell(&table, strcmp(leader, "0") == 0 ? "none" : leader);
        cli_table_cell(&table, cli_member(shard, "epoch", scratch));
        cli_table_cell(&table, cli_member(shard, "stable", scratch));
        replicas_text(shard, &replicas);
        cli_table_cell(&table, cli_text(&replicas));
        bytes_free(&replicas);
    }
    cli_table_print(&table);
}

static void show_clocks(const json_t *nodes)
{
    char id[CLI_NUMBER_BYTES], span[CLI_NUMBER_BYTES];
    json_int_t lead_ms = 0;
    size_t i;
    const json_t *node;
    json_array_foreach(nodes, i, node)
    {
        const json_t *clock = json_object_get(node, "clock");
        const char *state = json_string_value(json_object_get(clock, "state"));
        json_int_t skew_ms = json_integer_value(json_object_get(clock, "skew_ms"));
        duration_text((llabs(skew_ms) + 500) / 1000, span);
        if (state != NULL && strcmp(state, "skewed") == 0)
            printf("\nThe clock of node %s is %s %s the cluster's, so the node gives up leadership. Check its time "
                   "service.\n",
                   cli_member(node, "id", id), span, skew_ms > 0 ? "ahead of" : "behind");
        else if (state != NULL && strcmp(state, "ok") == 0)
            lead_ms = json_integer_value(json_object_get(clock, "lead_ms"));
        else if (state != NULL)
            printf("\nNode %s has not yet compared its clock with a majority of the nodes.\n",
                   cli_member(node, "id", id));
    }
    duration_text(llabs(lead_ms) / 1000, span);
    if (llabs(lead_ms) >= 2000)
        printf("\nThe store's timestamps are %s %s the nodes' clocks.\n", span, lead_ms > 0 ? "ahead of" : "behind");
}

static void show_refill(const json_t *node)
{
    char id[CLI_NUMBER_BYTES], done[CLI_NUMBER_BYTES], all[CLI_NUMBER_BYTES], rate[CLI_NUMBER_BYTES],
        span[CLI_NUMBER_BYTES];
    const json_t *refill = json_object_get(node, "refill"), *seconds = json_object_get(refill, "seconds_left");
    const uint64_t sent = (uint64_t)json_integer_value(json_object_get(refill, "sent_bytes"));
    const uint64_t total = sent + (uint64_t)json_integer_value(json_object_get(refill, "left_bytes"));
    const long long shards = json_integer_value(json_object_get(refill, "shards"));
    if (total == 0)
        return;
    cli_size_text(sent, done);
    cli_size_text(total, all);
    cli_size_text((uint64_t)json_integer_value(json_object_get(refill, "bytes_per_second")), rate);
    duration_text(json_integer_value(seconds), span);
    printf("\nNode %s is refilling %lld shard%s: %s of about %s (%u%%) at %s/s, %s left.\n", cli_member(node, "id", id),
           shards, shards == 1 ? "" : "s", done, all, (unsigned)(100 * sent / total), rate,
           seconds != NULL ? span : "an unknown time");
}

static int cluster_show(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"versions", OPTION_VERSIONS, NULL, 0, "Show only each node's version, commit and highest cluster level", 0},
        {0},
    };
    static const struct argp argp = {
        .options = options,
        .parser = parse,
        .children = cli_common_child,
        .args_doc = "\nadd|remove|replace|transfer|balance|scrub|recover …",
        .doc = "Shows the nodes, and each shard's leader, committed revision (STABLE), replicas and lag. The "
               "subcommands change the cluster; each has its own --help.\v"
               "The cluster map lists a shard's desired replicas, and the shard's log lists its current voters. They "
               "differ during a move, while the new replica catches up as a learner.\n"
               "Examples:\n"
               "  sluice cluster\n"
               "  sluice cluster add\n"
               "  sluice cluster replace 3\n"
               "  sluice cluster --json | jq '.shards[] | select(.leader == 0)'\n" CLI_EXIT_DOC};
    struct overview self = {0};
    json_t *json = NULL;
    cli_parse(&argp, argc, argv, &self);
    int code = http_get_json(&self.common, "/v1/cluster", NULL, &json);
    if (code == CLI_OK && self.common.json) {
        cli_print_json(json);
    } else if (code == CLI_OK && self.versions) {
        show_versions(json_object_get(json, "nodes"));
    } else if (code == CLI_OK) {
        show_nodes(json_object_get(json, "nodes"));
        show_devices(json_object_get(json, "nodes"));
        show_unready(json_object_get(json, "nodes"));
        for (size_t i = 0; i < json_array_size(json_object_get(json, "nodes")); i++)
            show_refill(json_array_get(json_object_get(json, "nodes"), i));
        show_outage(json);
        show_rollout(json);
        if (json_is_string(json_object_get(json, "restore")))
            cli_printf(stdout, "\nRestore: %s.\n", json_string_value(json_object_get(json, "restore")));
        show_clocks(json_object_get(json, "nodes"));
        putchar('\n');
        show_shards(json_object_get(json, "shards"));
    }
    json_decref(json);
    return code;
}

/* --- Members ----------------------------------------------------------------------------------------------------- */

enum { OPTION_FORCE = 256, OPTION_ADDRESS, OPTION_WITH, OPTION_SHARD, OPTION_FROM, OPTION_TO, OPTION_DOMAIN };

struct members {
    struct cli_common common;
    bool needs_node;
    uint64_t node; /* 0: none given */
    json_t *body;
    bool force;
    const char *domain;
};

static error_t parse_members(int key, char *arg, struct argp_state *state)
{
    struct members *self = state->input;
    json_t *addresses;
    switch (key) {
    case OPTION_FORCE:
        self->force = true;
        return 0;
    case OPTION_DOMAIN:
        if (strcmp(arg, "host") != 0 && strcmp(arg, "zone") != 0)
            argp_error(state, "--domain: expected host or zone, but got \"%s\"", arg);
        self->domain = arg;
        return 0;
    case OPTION_ADDRESS:
        if (!address_known(arg))
            argp_error(state, "--address: expected an address like " ADDRESS_FORMS "; got: %s", arg);
        addresses = json_object_get(self->body, "addresses");
        if (addresses == NULL)
            json_object_set_new(self->body, "addresses", addresses = json_array());
        json_array_append_new(addresses, json_string(arg));
        return 0;
    case OPTION_WITH:
        json_object_set_new(self->body, "with",
                            json_integer((json_int_t)cli_number(state, "--with", arg, 1, NODE_MAX)));
        return 0;
    case OPTION_SHARD:
        json_object_set_new(self->body, "shard",
                            json_integer((json_int_t)cli_number(state, "--shard", arg, 0, UINT32_MAX)));
        return 0;
    case OPTION_FROM:
        json_object_set_new(self->body, "from",
                            json_integer((json_int_t)cli_number(state, "--from", arg, 1, NODE_MAX)));
        return 0;
    case OPTION_TO:
        json_object_set_new(self->body, "to", json_integer((json_int_t)cli_number(state, "--to", arg, 1, NODE_MAX)));
        return 0;
    case ARGP_KEY_ARG:
        if (self->node != 0 || json_object_get(self->body, "shard") != NULL)
            argp_error(state, "expected one NODE; got another: %s", arg);
        self->node = cli_number(state, "NODE", arg, 1, NODE_MAX);
        return 0;
    case ARGP_KEY_END:
        if (self->needs_node && self->node == 0)
            argp_error(state, "expected a NODE ID; sluice cluster lists them");
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

/* Sends it, shows the answer with --json or hands it on. */
static int members_call(struct members *self, const char *method, const char *path, const char *what, json_t **out)
{
    struct http_answer answer = {0};
    char *body = cli_must(json_dumps(self->body, JSON_COMPACT));
    struct http_request request = {.method = method, .path = path, .what = what};
    if (strcmp(method, "POST") == 0)
        http_add_json(&self->common, &request, body);
    int code = http_call(&self->common, &request, &answer);
    *out = code == CLI_OK ? http_json(&self->common, &answer) : NULL;
    if (code == CLI_OK && *out == NULL)
        code = CLI_ERROR;
    if (code == CLI_OK && self->common.json)
        cli_print_json(*out);
    free(body);
    http_answer_free(&answer);
    return code;
}

static void say_moving(const json_t *json)
{
    char scratch[CLI_NUMBER_BYTES];
    if (json_integer_value(json_object_get(json, "shards_moving")) > 0)
        printf("%s shards move now; sluice cluster shows how far they are\n",
               cli_member(json, "shards_moving", scratch));
}

/* How the declared node is started. */
static void say_start(const json_t *json)
{
    char scratch[CLI_NUMBER_BYTES];
    if (strcmp(cli_member(json, "state", scratch), "joining") == 0)
        printf("node %s may join; start it there:\n"
               "  sluiced --id %s --data DIRECTORY --listen tcp:0.0.0.0:PORT --advertise tcp:ITS-HOST:PORT --join "
               "ADDRESS-OF-A-MEMBER\n"
               "Add the TLS options of the other nodes, or --insecure if they have none.\n",
               cli_member(json, "node", scratch), cli_member(json, "node", scratch));
    else
        printf("node %s is %s\n", cli_member(json, "node", scratch), json_string_value(json_object_get(json, "state")));
}

static int cluster_add(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"address", OPTION_ADDRESS, "ADDR", 0, "Address of the node (default: the one it reports when it joins)", 0},
        {0},
    };
    static const struct argp argp = {
        .options = options,
        .parser = parse_members,
        .children = cli_common_child,
        .args_doc = "[NODE]",
        .doc = "Adds a node with the ID NODE, or the next free ID. Replicas move to it once its process has joined.\v"
               "A process started with --join adds itself. Use this command to reserve an ID first.\n"
               "Adding a node that is being removed cancels the removal.\n"
               "Examples:\n"
               "  sluice cluster add\n"
               "  sluice cluster add 7 --address tcp:10.0.0.7:7000\n" CLI_EXIT_DOC};
    struct members self = {.body = cli_must(json_object())};
    json_t *json = NULL;
    cli_parse(&argp, argc, argv, &self);
    if (self.node != 0)
        json_object_set_new(self.body, "id", json_integer((json_int_t)self.node));
    int code = members_call(&self, "POST", "/v1/cluster/nodes", NULL, &json);
    if (code == CLI_OK && !self.common.json) {
        say_start(json);
        say_moving(json);
    }
    json_decref(json);
    json_decref(self.body);
    return code;
}

static int cluster_remove(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"force", OPTION_FORCE, NULL, 0, "Remove it even if pools end up with fewer replicas than they require", 0},
        {"domain", OPTION_DOMAIN, "host|zone", 0, "Also remove the storage nodes that share this label with it", 0},
        {0},
    };
    static const struct argp argp = {.options = options,
                                     .parser = parse_members,
                                     .children = cli_common_child,
                                     .args_doc = "NODE",
                                     .doc = "Removes a node and moves its replicas to the other nodes. Stop its "
                                            "process once sluice cluster shows it as gone.\v"
                                            "Examples:\n"
                                            "  sluice cluster remove 2\n"
                                            "  sluice cluster remove 2 --force\n" CLI_EXIT_DOC};
    struct members self = {.needs_node = true, .body = cli_must(json_object())};
    char path[64], what[32];
    json_t *json = NULL;
    cli_parse(&argp, argc, argv, &self);
    snprintf(path, sizeof(path), "/v1/cluster/nodes/%u%s", (unsigned)self.node, self.force ? "?force=true" : "");
    if (self.domain != NULL)
        snprintf(path + strlen(path), sizeof(path) - strlen(path), "%cdomain=%s", self.force ? '&' : '?', self.domain);
    snprintf(what, sizeof(what), "node %u", (unsigned)self.node);
    int code = members_call(&self, "DELETE", path, what, &json);
    if (code == CLI_OK && !self.common.json) {
        char scratch[CLI_NUMBER_BYTES];
        printf("node %u is %s\n", (unsigned)self.node, cli_member(json, "state", scratch));
        say_moving(json);
    }
    json_decref(json);
    json_decref(self.body);
    return code;
}

static int cluster_replace(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"with", OPTION_WITH, "NODE", 0, "The replacement (default: a new node with the next free ID)", 0},
        {"address", OPTION_ADDRESS, "ADDR", 0, "Address of the replacement", 0},
        {0},
    };
    static const struct argp argp = {
        .options = options,
        .parser = parse_members,
        .children = cli_common_child,
        .args_doc = "NODE",
        .doc = "Moves all replicas of NODE to another node. NODE does not have to be running.\v"
               "Examples:\n"
               "  sluice cluster replace 3              (then start the new node with --join)\n"
               "  sluice cluster replace 3 --with 6     (node 6 may join later)\n" CLI_EXIT_DOC};
    struct members self = {.needs_node = true, .body = cli_must(json_object())};
    char path[64], what[32];
    json_t *json = NULL;
    cli_parse(&argp, argc, argv, &self);
    snprintf(path, sizeof(path), "/v1/cluster/nodes/%u/replace", (unsigned)self.node);
    snprintf(what, sizeof(what), "node %u", (unsigned)self.node);
    int code = members_call(&self, "POST", path, what, &json);
    if (code == CLI_OK && !self.common.json) {
        char scratch[CLI_NUMBER_BYTES];
        printf("node %s takes the places of node %u\n", cli_member(json, "node", scratch), (unsigned)self.node);
        say_start(json);
        say_moving(json);
    }
    json_decref(json);
    json_decref(self.body);
    return code;
}

static int cluster_transfer(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"shard", OPTION_SHARD, "N", 0, "Only this shard; 0 is the cluster map (default: all shards)", 0},
        {"from", OPTION_FROM, "NODE", 0, "Only shards that this node leads", 0},
        {"to", OPTION_TO, "NODE", 0, "The new leader (default: the most up-to-date member)", 0},
        {0},
    };
    static const struct argp argp = {
        .options = options,
        .parser = parse_members,
        .children = cli_common_child,
        .doc = "Transfers leadership of shards to other members, without waiting for an election timeout.\v"
               "After a few seconds, leadership returns to each shard's preferred node if that node is up.\n"
               "Examples:\n"
               "  sluice cluster transfer --from 2              (before maintenance)\n"
               "  sluice cluster transfer --shard 5 --to 1\n" CLI_EXIT_DOC};
    struct members self = {.body = cli_must(json_object())};
    size_t i;
    const json_t *shard;
    json_t *json = NULL;
    cli_parse(&argp, argc, argv, &self);
    if (self.node != 0 || json_object_size(self.body) == 0) {
        cli_complain(&self.common, "choose the leadership to transfer with --shard, --from or --to (see --help)");
        json_decref(self.body);
        return CLI_USAGE;
    }
    int code = members_call(&self, "POST", "/v1/cluster/transfer", NULL, &json);
    if (code == CLI_OK && !self.common.json) {
        struct cli_table table = {.columns = 3};
        char scratch[CLI_NUMBER_BYTES];
        static const char *const names[] = {"SHARD", "FROM", "TO"};
        head(&table, names);
        json_array_foreach(json_object_get(json, "shards"), i, shard)
        {
            cli_table_cell(&table, cli_member(shard, "shard", scratch));
            cli_table_cell(&table, cli_member(shard, "from", scratch));
            cli_table_cell(&table, json_integer_value(json_object_get(shard, "to")) == 0
                                       ? "any"
                                       : cli_member(shard, "to", scratch));
        }
        cli_table_print(&table);
        if (json_array_size(json_object_get(json, "shards")) == 0)
            puts("nothing was to be moved");
    }
    json_decref(json);
    json_decref(self.body);
    return code;
}

int cli_cluster(int argc, char **argv)
{
    static const struct cli_command commands[] = {
        {"add", "add a node", cluster_add},
        {"remove", "remove a node after moving its replicas", cluster_remove},
        {"replace", "move a node's replicas to another node", cluster_replace},
        {"transfer", "transfer leadership of shards", cluster_transfer},
        {"balance", "turn the balancing of disks and leaders on or off", cli_cluster_balance},
        {"scrub", "verify and repair all stored data", cli_cluster_scrub},
        {"recover", "continue from the surviving nodes after losing quorum", cli_cluster_recover},
        {0},
    };
    for (size_t i = 0; argc > 1 && commands[i].name != NULL; i++)
        if (strcmp(argv[1], commands[i].name) == 0)
            return cli_dispatch("sluice cluster", "", commands, argc, argv);
    return cluster_show(argc, argv);
}
