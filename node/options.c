/* To add an option, add a member to struct node_options, a row here, and a row in docs/reference/configuration.md. */
#include "node/options.h"

#include <stdio.h>
#include <string.h>
#include <strings.h>
#include <unistd.h>

#include "core/base/clock.h"
#include "core/base/system/thread.h"
#include "core/cluster/cluster.h"
#include "core/cluster/healing/monitor.h"
#include "protocol/text/duration.h"

#define MIB            (UINT64_C(1) << 20)
#define TIB            (UINT64_C(1) << 40)
#define DAY_MS         UINT64_C(86400000)
#define ID_MAX         63
#define MEMBER(member) OPTION_MEMBER(struct node_settings, member)

static struct node_options *options_of(void *settings)
{
    return &((struct node_settings *)settings)->options;
}

/* sluice-core-2 is node 3, because the ordinals of a StatefulSet begin at 0. */
static bool id_from_host_name(uint64_t *out, char error[OPTION_ERROR_BYTES])
{
    char host[256] = "";
    if (gethostname(host, sizeof(host) - 1) != 0)
        return option_refuse("a host name", "none", error);
    const char *ordinal = host + strlen(host);
    while (ordinal > host && ordinal[-1] >= '0' && ordinal[-1] <= '9')
        ordinal--;
    if (*ordinal == '\0')
        return option_refuse("a host name that ends in a number, for \"auto\"", host, error);
    if (!option_parse_number(ordinal, 0, ID_MAX - 1, out, error))
        return false;
    ++*out;
    return true;
}

static bool parse_id(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    uint64_t id = 0;
    bool good = strcasecmp(text, "auto") == 0 ? id_from_host_name(&id, error)
                                              : option_parse_number(text, 1, ID_MAX, &id, error);
    if (!good && option_parse_number(text, ID_MAX + 1, UINT64_MAX, &id, (char[OPTION_ERROR_BYTES]){0}))
        return option_refuse("a number from 1 to 63 (a cluster has at most 63 nodes)", text, error);
    options_of(settings)->id = (uint16_t)id;
    return good;
}

static bool parse_label(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    _Static_assert(LABEL_ERROR_BYTES <= OPTION_ERROR_BYTES, "the message must fit");
    return labels_add(options_of(settings)->labels, text, error);
}

static bool parse_role(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    bool compute = strcasecmp(text, "compute") == 0;
    options_of(settings)->compute = compute;
    return compute || strcasecmp(text, "storage") == 0 || option_refuse("storage or compute", text, error);
}

static bool parse_replace_after(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    uint64_t ns = REPLACE_NEVER;
    if (strcasecmp(text, "never") != 0 &&
        (!duration_parse(text, DURATION_NEEDS_UNIT, &ns) || ns < NS_PER_S || ns > 366 * DAY_MS * NS_PER_MS))
        return option_refuse("a duration from 1s to 366d with its unit, such as 15m, or never", text, error);
    options_of(settings)->replace_after_ns = ns;
    return true;
}

static bool parse_bootstrap(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    bool never = strcasecmp(text, "never") == 0;
    options_of(settings)->bootstrap = never ? NODE_BOOTSTRAP_NEVER : NODE_BOOTSTRAP_AUTO;
    return never || strcasecmp(text, "auto") == 0 || option_refuse("auto or never", text, error);
}

static bool parse_relay(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    bool relay = true, good = option_parse_switch(text, &relay, error);
    options_of(settings)->relays_off = !relay;
    return good;
}

static bool parse_nice(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    uint64_t nice = 0;
    (void)settings;
    if (!option_parse_number(text, 0, 19, &nice, error))
        return false;
    thread_set_user_nice((int)nice);
    return true;
}

static bool parse_caps(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    char expected[160];
    return lambda_caps_parse(&options_of(settings)->lambda_caps, text, expected, sizeof(expected)) ||
           option_refuse(expected, text, error);
}

static bool parse_environment(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    options_of(settings)->lambda_environment = text;
    return text[strspn(text, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_, ")] == '\0' ||
           option_refuse("names of environment variables, separated by commas", text, error);
}

static bool parse_device(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    const char *expected = device_list_add(&options_of(settings)->devices, text);
    return expected == NULL || option_refuse(expected, text, error);
}

/* clang-format off */
const struct option_row node_option_table[] = {
    {.kind = OPTION_HEADING, .help = "Node identity and network:"},
    {.name = "id", .kind = OPTION_CUSTOM, .argument = "N", .parse = parse_id, .letter = 'i', .per_node = true,
     .help = "Node ID, 1 to 63; \"auto\" uses the number at the end of the host name, plus one"},
    {.name = "data", .kind = OPTION_PATH, .argument = "DIR", MEMBER(options.data_path), .letter = 'd',
     .per_node = true,
     .help = "Data directory; created if missing, and permanently tied to this node"},
    {.name = "listen", .kind = OPTION_LIST, .argument = "ADDR", MEMBER(listen), .letter = 'l', .repeatable = true,
     .per_node = true,
     .help = "Listen on tcp:HOST:PORT, shm:NAME (this host only) or verbs:HOST:PORT (RDMA); may be repeated"},
    {.name = "peer", .kind = OPTION_LIST, .argument = "ID=ADDR", MEMBER(peers), .letter = 'p', .variable = "PEERS",
     .repeatable = true, .per_node = true,
     .help = "An initial member of the cluster; repeat for each. A node that is not listed joins them, so all nodes "
             "can use the same list"},
    {.name = "join", .kind = OPTION_LIST, .argument = "ADDR", MEMBER(join), .repeatable = true, .per_node = true,
     .help = "Join the running cluster that has a member at ADDR; may be repeated. Ignored after joining"},
    {.name = "advertise", .kind = OPTION_TEXT, .argument = "ADDR", MEMBER(options.advertise), .per_node = true,
     .help = "Address at which others reach this node, in addition to its --peer entry (default: the listen address)"},
    {.name = "label", .kind = OPTION_CUSTOM, .argument = "KEY=VALUE", MEMBER(options.labels), .parse = parse_label,
     .variable = "LABELS", .repeatable = true,
     .help = "A label by which pools and lambdas can select this node, such as disk=ssd; may be repeated. Replicas "
             "are spread over the values of the labels zone and host"},
    {.name = "role", .kind = OPTION_CUSTOM, .argument = "storage|compute", .parse = parse_role,
     .help = "A compute node holds no replicas, and runs only the lambdas that select it. Fixed once the node has "
             "joined (default: storage)"},
    {.name = "bootstrap", .kind = OPTION_CUSTOM, .argument = "auto|never", .parse = parse_bootstrap,
     .help = "What a node with an empty data directory does if no peer has a cluster: auto founds one with the peers, "
             "never waits (default: auto)"},
    {.name = "bootstrap-marker", .kind = OPTION_PATH, .argument = "FILE", MEMBER(options.bootstrap_marker),
     .per_node = true,
     .help = "Create FILE once the cluster exists; if FILE exists, act as with --bootstrap never. Keep it off the data"
             " volume"},
    {.name = "cluster-name", .kind = OPTION_TEXT, .argument = "NAME", MEMBER(options.cluster_name),
     .help = "Name of a new cluster (default: sluice)"},
    {.name = "replace-after", .kind = OPTION_CUSTOM, .argument = "DURATION", .parse = parse_replace_after,
     .help = "Move the replicas of a node that has been absent this long to other nodes, or never (default: 15m; "
             "never in some clusters that 0.1.0 founded)"},
    {.name = "root-shards", .kind = OPTION_NUMBER, .argument = "N", MEMBER(options.root_shards), .low = 1,
     .high = CLUSTER_POOL_SHARDS_MAX,
     .help = "Shards of a new cluster's root pool, 1 to 256; the same on all initial members, and fixed afterward "
             "(default: 8)"},
    {.name = "tls-ca", .kind = OPTION_PATH, .argument = "FILE", MEMBER(options.tls_ca), .aliases = {"core-tls-ca"},
     .help = "Require mutual TLS 1.3 on all TCP links, with certificates signed by this CA (PEM). Use it on all nodes,"
             " gateways and clients, or on none. TLS files are reloaded when they change"},
    {.name = "tls-cert", .kind = OPTION_PATH, .argument = "FILE", MEMBER(options.tls_certificate),
     .aliases = {"tls-certificate", "core-tls-cert"},
     .help = "This node's certificate chain (PEM), for server and client use"},
    {.name = "tls-key", .kind = OPTION_PATH, .argument = "FILE", MEMBER(options.tls_key), .aliases = {"core-tls-key"},
     .help = "Private key of the certificate (PEM, without a password)"},
    {.name = "insecure", .kind = OPTION_SWITCH, MEMBER(options.insecure),
     .help = "Allow a non-loopback tcp address without TLS. Every client that reaches it has full access, without a "
             "token (default: no)"},
    {.name = "trust-verbs-network", .kind = OPTION_SWITCH, MEMBER(options.trust_verbs_network),
     .help = "Allow verbs addresses. RDMA links are never encrypted or authenticated (default: no)"},
    {.name = "verbs-traffic-class", .kind = OPTION_NUMBER, .argument = "N", MEMBER(options.verbs_traffic_class),
     .high = UINT8_MAX,
     .help = "ToS byte of RDMA links for lossless RoCE: 4 times the DSCP, plus the ECN bits (default: the device's)"},
    {.name = "health", .kind = OPTION_TEXT, .argument = "HOST:PORT", MEMBER(options.health_address), .per_node = true,
     .help = "Serve /healthz, /readyz and /metrics at this address"},
    {.name = "peer-timeout-ms", .kind = OPTION_NUMBER, .argument = "N", MEMBER(options.peer_timeout_ms), .low = 60,
     .high = 60000, .unit_ns = NS_PER_MS,
     .help = "Wait at least this long for a silent leader before an election (default: 60)"},
    {.name = "peer-timeout-max-ms", .kind = OPTION_NUMBER, .argument = "N", MEMBER(options.peer_timeout_max_ms),
     .low = 60, .high = 60000, .unit_ns = NS_PER_MS,
     .help = "Raise the peer timeout up to this while heartbeats are delayed (default: 3000)"},
    {.name = "log-level", .kind = OPTION_CUSTOM, .argument = "LEVEL", .parse = option_parse_log_level, .letter = 'L',
     .help = "debug, info, warn, error or none (default: info)"},
    {.name = "log-format", .kind = OPTION_CUSTOM, .argument = "text|json", .parse = option_parse_log_format,
     .help = "With json, each line on standard error is a JSON object (default: text)"},
    {.kind = OPTION_HEADING, .help = "Storage and replication:"},
    {.name = "cache-bytes", .kind = OPTION_SIZE, .argument = "SIZE", MEMBER(options.cache_bytes), .low = MIB,
     .high = TIB,
     .help = "Cache of recent versions; older versions and the index use as much again (default: 256M)"},
    {.name = "volatile-bytes", .kind = OPTION_SIZE, .argument = "SIZE", MEMBER(options.volatile_bytes), .low = MIB,
     .high = TIB,
     .help = "Memory for volatile pools (default: 1G)"},
    {.name = "history-ms-min", .kind = OPTION_NUMBER, .argument = "N", MEMBER(options.history_ms_min), .low = 100,
     .high = DAY_MS, .unit_ns = NS_PER_MS,
     .help = "Milliseconds of history kept regardless of retention; use the same value on all nodes (default: 60000)"},
    {.name = "commit-interval-ms", .kind = OPTION_NUMBER, .argument = "N", MEMBER(options.commit_interval_ms),
     .high = 250, .unit_ns = NS_PER_MS,
     .help = "Least milliseconds between two group commits, which spares flash cards and delays writes (default: 0)"},
    {.name = "segment-bytes", .kind = OPTION_SIZE, .argument = "SIZE", MEMBER(options.segment_bytes), .low = MIB,
     .high = 4096 * MIB,
     .help = "Size of a write-ahead log segment (default: 64M)"},
    {.name = "catch-up-rate", .kind = OPTION_SIZE, .argument = "SIZE", MEMBER(options.catch_up_rate), .low = MIB / 16,
     .high = TIB,
     .help = "Bytes per second sent to lagging replicas while clients are active (default: adapts to the load)"},
    {.name = "relay", .kind = OPTION_SWITCH, .parse = parse_relay,
     .help = "With four or more replicas, let followers forward large values to each other (default: yes)"},
    {.name = "free-percent", .kind = OPTION_NUMBER, .argument = "N", MEMBER(options.free_percent_min), .low = 1,
     .high = 90,
     .help = "Refuse writes when less than this percentage of the disk is free (default: 5)"},
    {.name = "upload-keep-ms", .kind = OPTION_NUMBER, .argument = "N", MEMBER(options.upload_keep_ms), .low = 1000,
     .high = 366 * DAY_MS, .unit_ns = NS_PER_MS,
     .help = "Keep idle uploads, and the chunks of removed large objects, this long (default: 3600000)"},
    {.name = "scrub-interval-ms", .kind = OPTION_NUMBER, .argument = "N", MEMBER(options.scrub_interval_ms),
     .high = 366 * DAY_MS, .unit_ns = NS_PER_MS,
     .help = "Verify all stored data this often; with 0, only on request (default: 604800000)"},
    {.name = "scrub-rate", .kind = OPTION_SIZE, .argument = "SIZE", MEMBER(options.scrub_rate), .low = MIB / 16,
     .high = TIB,
     .help = "Bytes per second that a scrub reads, at most (default: 128M)"},
    {.name = "stall-ms", .kind = OPTION_NUMBER, .argument = "N", MEMBER(options.stall_ms), .low = 1000,
     .high = DAY_MS, .unit_ns = NS_PER_MS,
     .help = "Report background work as stalled after this long without progress (default: 30000)"},
    {.kind = OPTION_HEADING, .help = "Lambdas:"},
    {.name = "allow-inprocess", .kind = OPTION_SWITCH, MEMBER(options.allow_inprocess),
     .help = "Let uploads choose the isolation inprocess, which runs a lambda in the node's process without a "
             "sandbox (default: no; yes in sluice up)"},
    {.name = "allow-compiler", .kind = OPTION_SWITCH, MEMBER(options.allow_compiler),
     .help = "Accept lambdas as C source, and compile them with cc in a sandbox (default: no)"},
    {.name = "lambda-workers", .kind = OPTION_NUMBER, .argument = "N", MEMBER(options.lambda_workers), .low = 1,
     .high = 64,
     .help = "Runs of each lambda at a time, unless it sets processes (default: one per usable CPU)"},
    {.name = "lambda-nice", .kind = OPTION_CUSTOM, .argument = "N", .parse = parse_nice,
     .help = "Run user code with a nice value this much above the node's, 0 to 19 (default: 5)"},
    {.name = "lambda-deadline-ms", .kind = OPTION_NUMBER, .argument = "N", MEMBER(options.lambda_deadline_ms),
     .low = 1, .high = LAMBDA_TIME_MS_MAX, .unit_ns = NS_PER_MS,
     .help = "Time limit of one lambda run, unless its manifest sets one (default: 5000)"},
    {.name = "lambda-caps", .kind = OPTION_CUSTOM, .argument = "NAME=VALUE,...", .parse = parse_caps,
     .repeatable = true,
     .help = "The most that a manifest may ask for; may be repeated (default: load_timeout_ms=120000, "
             "deadline_ms=60000, memory_mib=4096, threads=1024, processes=64, subprocesses=0, scratch_mib=1024, "
             "network=no)"},
    {.name = "lambda-env", .kind = OPTION_CUSTOM, .argument = "NAME,...", .parse = parse_environment,
     .help = "Environment variables that sandboxed lambdas inherit (default: none)"},
    {.name = "lambda-scratch-dir", .kind = OPTION_PATH, .argument = "DIR", MEMBER(options.lambda_scratch_path),
     .help = "Directory for the scratch folders of sandboxes (default: in the data directory; /tmp if the node runs as"
             " root)"},
    {.name = "python-environments", .kind = OPTION_PATH, .argument = "DIR", MEMBER(options.python_environments),
     .help = "Directory of the virtual or conda environments that lambdas may name (default: none)"},
    {.name = "wheel-keep-ms", .kind = OPTION_NUMBER, .argument = "N", MEMBER(options.wheel_keep_ms), .low = 1000,
     .high = 366 * DAY_MS, .unit_ns = NS_PER_MS,
     .help = "Keep unused wheels and unpacked bundles this long; must exceed the longest upload (default: 3600000)"},
    {.name = "resource-bytes", .kind = OPTION_SIZE, .argument = "SIZE", MEMBER(options.resource_bytes), .low = MIB,
     .high = 16 * TIB,
     .help = "Memory for the models and other resources that lambdas cache (default: 2G)"},
    {.name = "device", .kind = OPTION_CUSTOM, .argument = "NAME=SIZE", MEMBER(options.devices), .parse = parse_device,
     .variable = "DEVICES", .repeatable = true,
     .help = "An accelerator that lambdas may use, such as cuda:0 or opencl:0, and its memory for resources; may be "
             "repeated"},
    {0},
};
/* clang-format on */

void node_settings_init(struct node_settings *self)
{
    *self = (struct node_settings){.options = {.size = sizeof(self->options),
                                               .data_path = "sluice-data",
                                               .bootstrap = NODE_BOOTSTRAP_AUTO,
                                               .scrub_interval_ms = 7 * DAY_MS,
                                               .scrub_rate = 128 * MIB,
                                               .listen = self->listen.items,
                                               .peers = self->peers.items,
                                               .join = self->join.items}};
}

bool node_settings_finish(struct node_settings *self, char error[OPTION_ERROR_BYTES])
{
    struct node_options *options = &self->options;
    options->listen_count = self->listen.count;
    options->peer_count = self->peers.count;
    options->join_count = self->join.count;
    if (options->peer_timeout_max_ms == 0 || options->peer_timeout_max_ms >= options->peer_timeout_ms)
        return true;
    snprintf(error, OPTION_ERROR_BYTES, "peer-timeout-max-ms (%llu) is less than peer-timeout-ms (%llu)",
             (unsigned long long)options->peer_timeout_max_ms, (unsigned long long)options->peer_timeout_ms);
    return false;
}
