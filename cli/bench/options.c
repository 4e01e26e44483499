/* The command line of `sluice bench`. The options for reaching the nodes have the gateway's names. */
#include <stdlib.h>
#include <string.h>

#include "cli/bench/bench.h"
#include "core/base/address.h"
#include "core/base/clock.h"
#include "core/base/log/log.h"
#include "protocol/text/duration.h"
#include "protocol/text/size.h"

#define VALUE_BYTES_MAX (64u << 20)
#define RATE_MAX        10000000u
#define RATE_IN_FLIGHT  1024u
#define MEMBER(member)  OPTION_MEMBER(struct bench_options, member)

static bool parse_nodes(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    struct option_list *nodes = &((struct bench_options *)settings)->nodes;
    nodes->count = 0;
    if (!option_parse_list(nodes, text, error))
        return false;
    for (size_t i = 0; i < nodes->count; i++) {
        const char *node = nodes->items[i], *port = strrchr(node, ':');
        uint64_t number;
        if (strstr(node, "://") != NULL) {
            snprintf(error, OPTION_ERROR_BYTES,
                     "%.200s is a URL, but the benchmark connects to nodes and not to a gateway; give " ADDRESS_FORMS
                     ", as `sluice cluster` lists them",
                     node);
            return false;
        }
        if (!address_known(node) || port[1] == '\0' ||
            (!address_is_shm(node) &&
             (port <= strchr(node, ':') + 1 || !option_parse_number(port + 1, 1, UINT16_MAX, &number, error))))
            return option_refuse("a node's address, " ADDRESS_FORMS, node, error);
    }
    return true;
}

static bool parse_either(const char *text, const char *first, const char *second, bool *is_first, bool *is_second,
                         char error[OPTION_ERROR_BYTES])
{
    char expected[64];
    bool both = strcmp(text, "both") == 0;
    *is_first = both || strcmp(text, first) == 0;
    *is_second = both || strcmp(text, second) == 0;
    snprintf(expected, sizeof(expected), "%s, %s or both", first, second);
    return *is_first || *is_second || option_refuse(expected, text, error);
}

static bool parse_kind(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    struct bench_options *self = settings;
    return parse_either(text, "volatile", "persistent", &self->volatile_pools, &self->persistent_pools, error);
}

static bool parse_op(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    struct bench_options *self = settings;
    return parse_either(text, "put", "get", &self->puts, &self->gets, error);
}

static bool parse_list(struct bench_list *out, bool sizes, const char *text, char error[OPTION_ERROR_BYTES])
{
    struct option_list words = {0};
    if (!option_parse_list(&words, text, error))
        return false;
    if (words.count == 0 || words.count > BENCH_LIST_MAX)
        return option_refuse("a list of 1 to 8 values", text, error);
    for (out->count = 0; out->count < words.count; out->count++) {
        const char *word = words.items[out->count];
        uint64_t value = 0;
        if (sizes && (!size_parse(word, strlen(word), &value) || value == 0 || value > VALUE_BYTES_MAX))
            return option_refuse("a size from 1 to 64M", word, error);
        if (!sizes && !option_parse_number(word, 1, BENCH_IN_FLIGHT_MAX, &value, error))
            return false;
        out->items[out->count] = (uint32_t)value;
    }
    return true;
}

static bool parse_sizes(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    return parse_list(&((struct bench_options *)settings)->sizes, true, text, error);
}

static bool parse_in_flight(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    return parse_list(&((struct bench_options *)settings)->in_flight, false, text, error);
}

/* A number without a unit is seconds, as in the --timeout of other commands. */
static bool parse_time(const char *text, uint64_t most_ns, uint64_t *out_ns)
{
    return duration_parse(text, NS_PER_S, out_ns) && *out_ns >= 10 * NS_PER_MS && *out_ns <= most_ns;
}

static bool parse_duration(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    return parse_time(text, 3600 * NS_PER_S, &((struct bench_options *)settings)->duration_ns) ||
           option_refuse("a duration from 10ms to 60m, such as 500ms or 5s", text, error);
}

static bool parse_timeout(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    uint64_t ns = 0;
    if (!parse_time(text, 60 * NS_PER_S, &ns))
        return option_refuse("a duration from 10ms to 60s", text, error);
    ((struct bench_options *)settings)->client.timeout_ms = (uint32_t)(ns / NS_PER_MS);
    return true;
}

/* clang-format off */
static const struct option_row table[] = {
    {.kind = OPTION_HEADING, .help = "Workload:"},
    {.name = "kind", .kind = OPTION_CUSTOM, .argument = "volatile|persistent|both", .parse = parse_kind,
     .help = "Kind of pool (default: both)"},
    {.name = "op", .kind = OPTION_CUSTOM, .argument = "put|get|both", .parse = parse_op,
     .help = "Operation (default: both)"},
    {.name = "size", .kind = OPTION_CUSTOM, .argument = "SIZE,…", .parse = parse_sizes,
     .help = "Value sizes, up to 64M (default: 1K,1M)"},
    {.name = "in-flight", .kind = OPTION_CUSTOM, .argument = "COUNT,…", .parse = parse_in_flight,
     .help = "Concurrent requests, up to 4096 (default: 1,64; with --rate, 1024)"},
    {.name = "duration", .kind = OPTION_CUSTOM, .argument = "DURATION", .parse = parse_duration,
     .help = "Length of each row, such as 500ms or 1m (default: 2s)"},
    {.name = "rate", .kind = OPTION_NUMBER, .argument = "N", MEMBER(rate), .low = 1, .high = RATE_MAX,
     .help = "Start N requests per second without waiting for responses (default: as fast as responses come)"},
    {.name = "shards", .kind = OPTION_NUMBER, .argument = "COUNT", MEMBER(shards), .low = 1, .high = 256,
     .help = "Shards of each pool (default: 8)"},
    {.name = "keys", .kind = OPTION_NUMBER, .argument = "COUNT", MEMBER(keys), .low = 1, .high = 1000000,
     .help = "Keys that requests cycle through (default: 1024, or as many as hold 16M)"},
    {.name = "disk-bytes", .kind = OPTION_SIZE, .argument = "SIZE", MEMBER(disk_bytes), .low = 1u << 20,
     .high = UINT64_MAX,
     .help = "The most that a row may write to a persistent pool, if the disks have ample space (default: 4G)"},
    {.name = "evict-history", .kind = OPTION_SWITCH, MEMBER(evict_history),
     .help = "Run even if that drops history of other volatile pools"},
    {.kind = OPTION_HEADING, .help = "Connection:"},
    {.name = "nodes", .kind = OPTION_TEXT, .argument = "ADDRESS,…", .parse = parse_nodes, .letter = 'n',
     .help = "Addresses of some nodes: " ADDRESS_FORMS " (required)"},
    {.name = "prefer-tcp", .kind = OPTION_SWITCH, MEMBER(client.prefer_tcp),
     .help = "Do not use shared memory to reach nodes on this machine"},
    {.name = "trust-verbs-network", .kind = OPTION_SWITCH, MEMBER(client.trust_verbs_network),
     .help = "Allow RDMA links to the nodes. They are never encrypted or authenticated"},
    {.name = "verbs-traffic-class", .kind = OPTION_NUMBER, .argument = "N", MEMBER(client.verbs_traffic_class),
     .high = UINT8_MAX,
     .help = "ToS byte of RDMA links, as for the nodes (default: the device's)"},
    {.name = "core-tls-ca", .kind = OPTION_PATH, .argument = "FILE", MEMBER(client.tls.ca),
     .help = "Use mutual TLS to the nodes, and trust this CA (PEM)"},
    {.name = "core-tls-cert", .kind = OPTION_PATH, .argument = "FILE", MEMBER(client.tls.certificate),
     .help = "Certificate chain for the links to the nodes (PEM)"},
    {.name = "core-tls-key", .kind = OPTION_PATH, .argument = "FILE", MEMBER(client.tls.key),
     .help = "Private key of the certificate (PEM, without a password)"},
    {.name = "timeout", .kind = OPTION_CUSTOM, .argument = "DURATION", .parse = parse_timeout,
     .help = "Deadline of each request, and for reaching the cluster (default: 5s)"},
    {.kind = OPTION_HEADING, .help = "Output:"},
    {.name = "json", .kind = OPTION_SWITCH, MEMBER(json),
     .help = "Print one JSON document per row"},
    {.name = "log-level", .kind = OPTION_CUSTOM, .argument = "LEVEL", .parse = option_parse_log_level,
     .help = "debug, info, warn, error or none (default: warn)"},
    {0},
};
/* clang-format on */

static const char doc[] =
    "Measures the rate and latency of puts and gets on a running cluster, directly at its nodes.\v"
    "The benchmark writes only to pools of its own, and removes them at the end. It limits its use of volatile memory "
    "and disk space, but competes with other clients for CPU, network and disk bandwidth.\n\n"
    "Examples:\n"
    "  sluice bench --nodes tcp:10.0.0.1:7000,tcp:10.0.0.2:7000\n"
    "  sluice bench --nodes verbs:10.1.0.1:7000 --trust-verbs-network\n"
    "  sluice bench --nodes shm:node1 --op put --size 100K --rate 480 --json\n\n"
    "Exit status: 0 success; 1 a request failed, a row was skipped, or --rate was not sustained; 2 invalid usage; 5 "
    "the cluster "
    "is unreachable or has no quorum.";

void bench_options_read(struct bench_options *self, int argc, char **argv)
{
    *self = (struct bench_options){
        .client = {.size = sizeof(self->client), .timeout_ms = 5000, .in_flight_max = 2 * BENCH_IN_FLIGHT_MAX},
        .sizes = {{1u << 10, 1u << 20}, 2},
        .volatile_pools = true,
        .persistent_pools = true,
        .puts = true,
        .gets = true,
        .duration_ns = 2 * NS_PER_S,
        .disk_bytes = UINT64_C(4) << 30,
        .shards = 8,
    };
    struct option_reader reader = {.table = table, .settings = self};
    log_set_level(LOG_LEVEL_WARN);
    argp_err_exit_status = CLI_USAGE;
    option_read_arguments(&reader, doc, argc, argv);
    if (self->nodes.count == 0) {
        fprintf(stderr, "%s: give --nodes, such as --nodes tcp:10.0.0.1:7000; `sluice cluster` lists the addresses\n",
                argv[0]);
        exit(CLI_USAGE);
    }
    if (reader.check_only)
        exit(CLI_OK);
    if (self->in_flight.count == 0)
        self->in_flight = self->rate != 0 ? (struct bench_list){{RATE_IN_FLIGHT}, 1} : (struct bench_list){{1, 64}, 2};
    self->client.nodes = self->nodes.items;
    self->client.node_count = self->nodes.count;
}
