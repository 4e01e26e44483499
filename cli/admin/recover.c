/* cluster recover: makes a working cluster from a minority, after showing what that may lose. */
#include <stdlib.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "cli/common/http.h"
#include "core/base/clock.h"

#define NODE_MAX 63
#define WAIT_NS  (60 * NS_PER_S)
#define POLL_US  200000

enum { OPTION_KEEP = 256, OPTION_YES, OPTION_DRY_RUN };

struct recover {
    struct cli_common common;
    uint64_t keep; /* a mask of nodes */
    bool yes, dry_run;
};

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct recover *self = state->input;
    switch (key) {
    case OPTION_KEEP:
        for (char *rest = arg, *item; (item = strsep(&rest, ",")) != NULL;)
            self->keep |= UINT64_C(1) << cli_number(state, "--keep", item + strspn(item, " "), 1, NODE_MAX);
        return 0;
    case OPTION_YES:
        self->yes = true;
        return 0;
    case OPTION_DRY_RUN:
        self->dry_run = true;
        return 0;
    case ARGP_KEY_ARG:
        argp_error(state, "name nodes with --keep; unexpected argument: %s", arg);
        return 0;
    default:
        return ARGP_ERR_UNKNOWN;
    }
}

static json_int_t number_of(const json_t *object, const char *name)
{
    return json_integer_value(json_object_get(object, name));
}

static uint64_t bit_of(const json_t *object, const char *name)
{
    return UINT64_C(1) << (number_of(object, name) & NODE_MAX);
}

static bool says(const json_t *object, const char *name, const char *value)
{
    const char *text = json_string_value(json_object_get(object, name));
    return text != NULL && strcmp(text, value) == 0;
}

struct nodes {
    uint64_t members, reachable, sound;
};

static struct nodes sort_nodes(const json_t *cluster)
{
    struct nodes nodes = {0};
    const json_t *list = json_object_get(cluster, "nodes");
    for (size_t i = 0; i < json_array_size(list); i++) {
        const json_t *node = json_array_get(list, i);
        if (says(node, "membership", "gone"))
            continue;
        nodes.members |= bit_of(node, "id");
        nodes.reachable |= json_is_true(json_object_get(node, "reachable")) ? bit_of(node, "id") : 0;
        nodes.sound |= json_is_false(json_object_get(node, "rebuilding")) ? bit_of(node, "id") : 0;
    }
    return nodes;
}

static bool all_led(const json_t *cluster)
{
    const json_t *shards = json_object_get(cluster, "shards");
    bool led = number_of(cluster, "map_leader") != 0;
    for (size_t i = 0; led && i < json_array_size(shards); i++)
        led = number_of(json_array_get(shards, i), "leader") != 0;
    return led;
}

static json_t *mask_json(uint64_t mask)
{
    json_t *list = cli_must(json_array());
    for (; mask != 0; mask &= mask - 1)
        json_array_append_new(list, json_integer(__builtin_ctzll(mask)));
    return list;
}

static void print_mask(FILE *to, const char *label, uint64_t mask)
{
    fputs(label, to);
    for (; mask != 0; mask &= mask - 1)
        fprintf(to, " %d", __builtin_ctzll(mask));
    fputc('\n', to);
}

/* A committed write is on a majority. It is certainly kept if every majority includes a node that is kept. */
static void print_pool(FILE *to, const json_t *shards, const char *pool, uint64_t keep)
{
    unsigned whole = 0, partial = 0, lost = 0;
    for (size_t i = 0; i < json_array_size(shards); i++) {
        const json_t *shard = json_array_get(shards, i), *replicas = json_object_get(shard, "replicas");
        size_t count = json_array_size(replicas), kept = 0;
        if (!says(shard, "pool", pool))
            continue;
        for (size_t k = 0; k < count; k++)
            kept += (keep & bit_of(json_array_get(replicas, k), "node")) != 0;
        if (kept == 0 || says(shard, "kind", "volatile"))
            lost++;
        else if (2 * kept >= count && json_is_false(json_object_get(shard, "moving")))
            whole++;
        else
            partial++;
    }
    const char *name = *pool == '\0' ? "/" : pool;
    fputs("  pool ", to);
    cli_print_text(to, name, strlen(name));
    fprintf(to, ": %u shard(s) complete, %u may lose their latest acknowledged writes, %u lose ALL data\n", whole,
            partial, lost);
}

static void print_plan(FILE *to, const json_t *cluster, uint64_t members, uint64_t keep)
{
    const json_t *shards = json_object_get(cluster, "shards");
    json_t *seen = cli_must(json_object());
    print_mask(to, "Nodes that are kept:", keep);
    print_mask(to, "Nodes that are given up:", members & ~keep);
    fputs("What only those nodes stored is lost:\n", to);
    for (size_t i = 0; i < json_array_size(shards); i++) {
        const char *pool = json_string_value(json_object_get(json_array_get(shards, i), "pool"));
        if (pool != NULL && json_object_get(seen, pool) == NULL && json_object_set_new(seen, pool, json_true()) == 0)
            print_pool(to, shards, pool, keep);
    }
    json_decref(seen);
    fputs("The latest changes of pools and lambdas may be lost.\n"
          "Watch cursors, ETags and incremental backups from before the recovery stop working.\n"
          "If a node that is given up may come back with its data, wait for it instead.\n",
          to);
}

static bool confirmed(void)
{
    char line[16] = "";
    fflush(stdout);
    fputs("Type \"recover\" to continue: ", stderr);
    if (fgets(line, sizeof(line), stdin) == NULL)
        fputc('\n', stderr);
    line[strcspn(line, "\r\n")] = '\0';
    return strcasecmp(line, "recover") == 0;
}

static int await(struct recover *self, json_int_t generation)
{
    for (uint64_t until = clock_monotonic_ns() + WAIT_NS; clock_monotonic_ns() < until; usleep(POLL_US)) {
        json_t *cluster = NULL;
        int code = http_get_json(&self->common, "/v1/cluster", NULL, &cluster);
        bool done = code == CLI_OK && number_of(cluster, "generation") >= generation && all_led(cluster);
        json_decref(cluster);
        if (code != CLI_OK || done)
            return code;
    }
    cli_complain(&self->common, "the recovery has begun, but some shard has no leader after 60 s; see sluice cluster");
    return CLI_ERROR;
}

static int begin(struct recover *self, json_int_t generation)
{
    struct http_answer answer = {0};
    struct http_request request = {.method = "POST", .path = "/v1/cluster/recover"};
    json_t *document = cli_must(json_pack("{s:o, s:I}", "keep", mask_json(self->keep), "generation", generation));
    char *body = cli_must(json_dumps(document, JSON_COMPACT));
    http_add_json(&self->common, &request, body);
    int code = http_call(&self->common, &request, &answer);
    json_t *reply = code == CLI_OK ? http_json(&self->common, &answer) : NULL;
    if (code == CLI_OK)
        code = reply == NULL ? CLI_ERROR : await(self, number_of(reply, "generation"));
    if (code == CLI_OK && self->common.json)
        cli_print_json(reply);
    else if (code == CLI_OK)
        puts("The cluster works again. Start the other nodes with empty data directories, and take a full backup.");
    json_decref(reply);
    json_decref(document);
    free(body);
    http_answer_free(&answer);
    return code;
}

static int plan(struct recover *self, const json_t *cluster)
{
    const struct nodes nodes = sort_nodes(cluster);
    if (self->keep == 0)
        self->keep = nodes.sound;
    if (all_led(cluster))
        cli_complain(&self->common, "every shard has a leader, so nothing needs to be recovered; to give up a node, "
                                    "use sluice cluster replace or remove");
    else if (self->keep == 0)
        cli_complain(&self->common, "no running node has all its data; name the one with the latest data with --keep");
    else if ((self->keep & ~nodes.reachable) != 0)
        cli_complain(&self->common, "node %d is not a running member", __builtin_ctzll(self->keep & ~nodes.reachable));
    else if (self->keep == nodes.members)
        cli_complain(&self->common, "all nodes are running with their data; give them time to elect leaders");
    else if (__builtin_popcountll(self->keep) > 1 && (self->keep & ~nodes.sound) != 0)
        cli_complain(&self->common, "node %d is being rebuilt or runs an older release; it cannot be kept with others",
                     __builtin_ctzll(self->keep & ~nodes.sound));
    else {
        print_plan(self->common.json ? stderr : stdout, cluster, nodes.members, self->keep);
        return CLI_OK;
    }
    return CLI_ERROR;
}

int cli_cluster_recover(int argc, char **argv)
{
    static const struct argp_option options[] = {
        {"keep", OPTION_KEEP, "NODES", 0,
         "The nodes to continue from, separated by commas (default: all running nodes that have their data)", 0},
        {"dry-run", OPTION_DRY_RUN, NULL, 0, "Only show what may be lost", 0},
        {"yes", OPTION_YES, NULL, 0, "Do not ask for confirmation", 0},
        {0},
    };
    static const struct argp argp = {
        .options = options,
        .parser = parse,
        .children = cli_common_child,
        .doc = "Makes a working cluster from the surviving nodes after a permanent loss of quorum. Acknowledged writes "
               "that only the other nodes stored are lost. The command shows what is at risk and asks first.\v"
               "Examples:\n"
               "  sluice cluster recover --dry-run\n"
               "  sluice cluster recover --keep 1\n" CLI_EXIT_DOC};
    struct recover self = {0};
    json_t *cluster = NULL;
    cli_parse(&argp, argc, argv, &self);
    int code = http_get_json(&self.common, "/v1/cluster", NULL, &cluster);
    if (code == CLI_OK)
        code = plan(&self, cluster);
    if (code == CLI_OK && !self.dry_run && !self.yes && !confirmed()) {
        cli_complain(&self.common, "not confirmed; nothing was changed");
        code = CLI_ERROR;
    }
    if (code == CLI_OK && !self.dry_run)
        code = begin(&self, number_of(cluster, "generation"));
    json_decref(cluster);
    return code;
}
