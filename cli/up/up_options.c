/* The options of `sluice up`: its own, and every row of the node's table and the gateway's. An option that both tables
 * have goes to both, except for those that `set` names. */
#include <errno.h>
#include <stdlib.h>
#include <string.h>
#include <strings.h>

#include "cli/up/up.h"
#include "core/base/address.h"
#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "core/base/panic.h"

#define RESTART_AFTER_MAX 86400u
#define PROBE_TIMEOUT_MS  5000u
#define MEMBER(member)    OPTION_MEMBER(struct up, member)

static const char doc[] =
    "Runs a store on this machine until interrupted: one node and the gateway in this process, or several node "
    "processes with --nodes. It takes every option of sluiced and sluice-gateway.\v"
    "These defaults differ from theirs: --allow-inprocess and --allow-compiler are on, --lambda-caps allows the most, "
    "--drain-timeout is 5s, and the cluster's name is random. Options that describe one node, such as --id and "
    "--join, cannot be used with several.\n\n"
    "Start it again with the same --data to keep your objects.\n"
    "Examples:\n"
    "  sluice up\n"
    "  sluice up --site site.yaml\n"
    "  sluice up --nodes 3                (tolerates one failed node)\n"
    "  sluice up --cache-bytes 1G --allow-origin http://localhost:5173\n"
    "  sluice up --data /srv/sluice --http 127.0.0.1:9000 --grpc 127.0.0.1:9001\n\n"
    "Exit status: 0 stopped on request; 1 failed to start or run; 2 invalid usage.";

static bool parse_fabric(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    struct up *self = settings;
    self->tcp = strcasecmp(text, "tcp") == 0;
    self->fabric_set = true;
    return self->tcp || strcasecmp(text, "shm") == 0 || option_refuse("shm or tcp", text, error);
}

static bool parse_variable(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    return up_site_add_option(&((struct up *)settings)->site, "--var", text, error);
}

static bool parse_variables(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    return up_site_add_option(&((struct up *)settings)->site, "--vars", text, error);
}

/* A row without a member or a parser only replaces the help text of the servers' row. */
/* clang-format off */
static const struct option_row own_table[] = {
    {.name = "data", .kind = OPTION_PATH, .argument = "DIR", MEMBER(data), .letter = 'd',
     .help = "Data directory (default: ./sluice-data)"},
    {.name = "site", .kind = OPTION_PATH, .argument = "FILE", MEMBER(site.path),
     .help = "Apply this site file, and run its cameras, bridges and backups; SIGHUP reloads it"},
    {.name = "var", .kind = OPTION_CUSTOM, .argument = "NAME=VALUE", .parse = parse_variable, .repeatable = true,
     .help = "Set a variable of the site file; repeatable"},
    {.name = "vars", .kind = OPTION_PATH, .argument = "FILE", .parse = parse_variables, .repeatable = true,
     .help = "Set its variables from a YAML mapping; repeatable"},
    {.name = "nodes", .kind = OPTION_NUMBER, .argument = "N", MEMBER(nodes), .low = 1, .high = UP_NODES_MAX,
     .letter = 'n',
     .help = "Number of nodes, each in its own process (default: 1, in this process). A list of addresses instead "
             "names more nodes for the gateway"},
    {.name = "http", .kind = OPTION_TEXT, .argument = "ADDR:PORT", MEMBER(http),
     .help = "HTTP address of the gateway (default: 127.0.0.1:8080)"},
    {.name = "grpc", .kind = OPTION_TEXT, .argument = "ADDR:PORT", MEMBER(grpc),
     .help = "gRPC address of the gateway (default: 127.0.0.1:8081)"},
    {.name = "listen", .kind = OPTION_TEXT, .argument = "ADDR",
     .help = "With tcp:, shm: or verbs:, another address for the node; otherwise the same as --http"},
    {.name = "health", .kind = OPTION_TEXT, .argument = "HOST:PORT",
     .help = "Serve the node's /healthz, /readyz and /metrics at this address; further nodes take the next ports"},
    {.name = "fabric", .kind = OPTION_CUSTOM, .argument = "shm|tcp", .parse = parse_fabric,
     .help = "Transport between the processes: shared memory (default) or TCP on loopback"},
    {.name = "restart-after", .kind = OPTION_NUMBER, .argument = "SECONDS", MEMBER(restart_after_s),
     .high = RESTART_AFTER_MAX, .unit_ns = NS_PER_S,
     .help = "Restart a process that died after this delay (default: 5; 0: never)"},
    {.name = "log-level", .kind = OPTION_CUSTOM, .argument = "LEVEL",
     .help = "debug, info, warn, error or none (default: warn with one node, info with several)"},
    {.name = "verbose", .kind = OPTION_SWITCH, MEMBER(verbose), .letter = 'v',
     .help = "Also print the logs of the processes"},
    {0},
};
/* clang-format on */

/* Does nothing if the table lacks the option. */
static bool forward(const struct option_row *table, void *settings, struct up_given *given, const char *name,
                    const char *text, char error[OPTION_ERROR_BYTES])
{
    const struct option_row *row = option_find(table, name);
    if (row == NULL)
        return true;
    given->items = cli_must(reallocarray(given->items, given->count + 1, sizeof(*given->items)));
    given->items[given->count++] = (struct up_option){row, cli_must(strdup(text))};
    return option_set(row, settings, text, error);
}

static bool set_node(struct up *self, const char *name, const char *text, char error[OPTION_ERROR_BYTES])
{
    return forward(node_option_table, &self->node, &self->node_given, name, text, error);
}

static bool set_gateway(struct up *self, const char *name, const char *text, char error[OPTION_ERROR_BYTES])
{
    return forward(gateway_option_table, &self->gateway, &self->gateway_given, name, text, error);
}

static bool set(const struct option_row *row, void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    struct up *self = settings;
    const char *name = strcmp(row->name, "tls-ca") == 0 ? "core-tls-ca" : row->name;
    if (strcmp(name, "listen") == 0)
        return address_known(text) ? set_node(self, name, text, error)
                                   : option_set(option_find(own_table, "http"), self, text, error);
    /* The node's certificate is --core-tls-cert here. */
    if (strcmp(name, "tls-cert") == 0 || strcmp(name, "tls-key") == 0 ||
        (strcmp(name, "nodes") == 0 && address_known(text)))
        return set_gateway(self, name, text, error);
    const struct option_row *own = option_find(own_table, name);
    if (own != NULL && (own->width != 0 || own->parse != NULL))
        return option_set(own, self, text, error);
    return set_node(self, name, text, error) && set_gateway(self, name, text, error);
}

/* Joins the tables, each name once. The caller frees the result. */
static struct option_row *merge_tables(void)
{
    const struct option_row *const tables[] = {own_table, gateway_option_table, node_option_table};
    struct option_row *merged = cli_must(calloc(1, sizeof(*merged)));
    size_t count = 0;
    for (size_t t = 0; t < sizeof(tables) / sizeof(tables[0]); t++) {
        for (const struct option_row *row = tables[t]; row->help != NULL; row++) {
            if (row->name != NULL && option_find(merged, row->name) != NULL)
                continue;
            struct option_row copy = *row;
            if (t > 0)
                copy.letter = '\0';
            for (size_t i = 0; i < OPTION_ALIASES_MAX; i++)
                if (copy.aliases[i] != NULL && option_find(merged, copy.aliases[i]) != NULL)
                    copy.aliases[i] = NULL;
            merged = cli_must(reallocarray(merged, count + 2, sizeof(*merged)));
            merged[count++] = copy;
            merged[count] = (struct option_row){0};
        }
    }
    return merged;
}

static void set_defaults(struct up *self)
{
    char error[OPTION_ERROR_BYTES];
    node_settings_init(&self->node);
    gateway_settings_init(&self->gateway);
    log_set_level(LOG_LEVEL_WARN);
    self->node.options.id = 1;
    self->node.options.python_environments = getenv("SLUICE_PYTHON_ENVIRONMENTS");
    self->node.options.lambda_environment = getenv("SLUICE_LAMBDA_ENV");
    const char *lead = getenv("SLUICE_TEMPORARY_STORE_LEAD_NS"); /* see scratch_start_store */
    self->node.options.clock_lead_ns = lead != NULL ? strtoll(lead, NULL, 10) : 0;
    bool good = set_node(self, "allow-inprocess", "yes", error) && set_node(self, "allow-compiler", "yes", error) &&
                set_node(self, "lambda-caps", LAMBDA_CAPS_TRUSTED, error) &&
                set_gateway(self, "drain-timeout", "5s", error);
    ASSERT(good);
}

static void log_complaint(const char *message)
{
    log_always(LOG_LEVEL_WARN, "up", message, strlen(message));
}

/* The option overrides the variable. */
static bool begin_log(struct up *self, char error[OPTION_ERROR_BYTES])
{
    const char *format = getenv("SLUICE_LOG_FORMAT");
    const bool good = format == NULL || *format == '\0' || up_is_given(&self->node_given, "log-format") ||
                      set(option_find(node_option_table, "log-format"), self, format, error);
    log_begin("sluice", 0);
    if (log_is_json())
        self->common.divert = log_complaint;
    return good;
}

bool up_read_options(struct up *self, int argc, char **argv)
{
    *self = (struct up){.common = {.command = argv[0], .timeout_ms = PROBE_TIMEOUT_MS},
                        .data = "sluice-data",
                        .http = "127.0.0.1:8080",
                        .grpc = "127.0.0.1:8081",
                        .restart_after_s = 5,
                        .lock_fd = -1,
                        .program = program_invocation_name};
    set_defaults(self);
    struct option_row *table = merge_tables();
    struct option_reader reader = {.table = table, .settings = self, .set = set};
    argp_err_exit_status = CLI_USAGE;
    log_hold();
    option_read_arguments(&reader, doc, argc, argv);
    free(table);
    self->check_only = reader.check_only;
    self->syntax_only = reader.syntax_only;

    if (self->site.path == NULL && self->site.option_count > 0) {
        cli_complain(&self->common, "--var and --vars need --site");
        return false;
    }
    char error[OPTION_ERROR_BYTES] = "--tls-cert and --tls-key belong together";
    const struct gateway_options *gateway = &self->gateway.options;
    if (begin_log(self, error) && (gateway->tls_certificate_path == NULL) == (gateway->tls_key_path == NULL) &&
        node_settings_finish(&self->node, error))
        return up_options_fit_nodes(self);
    cli_complain(&self->common, "%s", error);
    return false;
}

/* The port of HOST:PORT; 0 if the text has another form. */
static unsigned port_of(const char *address)
{
    const char *colon = strrchr(address, ':');
    if (colon == NULL || colon == address || colon[1 + strspn(colon + 1, "0123456789")] != '\0')
        return 0;
    unsigned long port = strtoul(colon + 1, NULL, 10);
    return port <= UINT16_MAX ? (unsigned)port : 0;
}

char *up_health_address(const struct up *self, unsigned node)
{
    const char *first = self->node.options.health_address;
    char *address = NULL;
    if (asprintf(&address, "%.*s:%u", (int)(strrchr(first, ':') - first), first, port_of(first) + node - 1) < 0)
        cli_must(NULL);
    return address;
}

static bool health_fits_nodes(const struct up *self)
{
    const char *address = self->node.options.health_address;
    if (address == NULL || self->nodes <= 1)
        return true;
    unsigned first = port_of(address), last = first + self->nodes - 1;
    if (first == 0 || last > UINT16_MAX) {
        cli_complain(
            &self->common,
            "--health: %u nodes take consecutive ports, so expected HOST:PORT with a port from 1 to %u; got %s",
            self->nodes, UINT16_MAX + 1 - self->nodes, address);
        return false;
    }
    const char *const others[][2] = {{"--http", self->http}, {"--grpc", self->grpc}};
    for (size_t i = 0; i < sizeof(others) / sizeof(others[0]); i++) {
        unsigned port = port_of(others[i][1]);
        if (port >= first && port <= last) {
            cli_complain(&self->common,
                         "--health: %u nodes take the ports %u to %u, but %s uses %u; choose another port", self->nodes,
                         first, last, others[i][0], port);
            return false;
        }
    }
    return true;
}

bool up_options_fit_nodes(const struct up *self)
{
    for (size_t i = 0; self->nodes > 1 && i < self->node_given.count; i++) {
        const struct option_row *row = self->node_given.items[i].row;
        if (row->per_node && strcmp(row->name, "health") != 0) {
            cli_complain(&self->common,
                         "--%s describes one node, but this store has %u; start each node with sluiced instead",
                         row->name, self->nodes);
            return false;
        }
    }
    return health_fits_nodes(self);
}

bool up_is_given(const struct up_given *given, const char *name)
{
    for (size_t i = 0; i < given->count; i++)
        if (strcmp(given->items[i].row->name, name) == 0)
            return true;
    return false;
}
