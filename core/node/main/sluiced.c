/* sluiced: a core node. Options from the command line, then a configuration file, then the environment; the latter
 * wins. */
#include <argp.h>
#include <ini.h>
#include <poll.h>
#include <pthread.h>
#include <signal.h>
#include <stdio.h>
#include <stdlib.h>
#include <string.h>
#include <sys/signalfd.h>
#include <unistd.h>

#include "api/sluice_version.h"
#include "core/base/files.h"
#include "core/base/log.h"
#include "core/base/reload.h"
#include "core/base/thread.h"
#include "core/node/node.h"

#define LIST_MAX  126 /* two addresses for each node that there can be */
#define AGAIN_S   5
#define ANEW      (-1) /* instead of an exit status: the process begins anew */
#define TEXTS_MAX (3 * LIST_MAX + 16)

struct settings {
    struct node_options node;
    const char *listen[LIST_MAX];
    const char *peers[LIST_MAX];
    const char *join[LIST_MAX];
    char *texts[TEXTS_MAX]; /* what the options point to, to be freed at the end */
    size_t text_count;
    char error[1024];
    bool check;
};

enum {
    OPTION_CHECK = 256,
    OPTION_HEALTH,
    OPTION_CACHE,
    OPTION_VOLATILE,
    OPTION_HISTORY,
    OPTION_SEGMENT,
    OPTION_WORKERS,
    OPTION_LAMBDA_DEADLINE,
    OPTION_FREE,
    OPTION_INPROCESS,
    OPTION_COMPILER,
    OPTION_NAME,
    OPTION_JOIN,
    OPTION_ADVERTISE,
    OPTION_LABEL,
    OPTION_ROLE,
    OPTION_BOOTSTRAP,
    OPTION_BOOTSTRAP_MARKER,
    OPTION_CATCH_UP,
    OPTION_RELAY,
    OPTION_PEER_TIMEOUT,
    OPTION_PEER_TIMEOUT_MAX,
    OPTION_LAMBDA_NICE,
    OPTION_RESOURCE_BYTES,
    OPTION_DEVICE,
    OPTION_LAMBDA_CAPS,
    OPTION_LAMBDA_ENV,
    OPTION_LAMBDA_SCRATCH,
    OPTION_PYTHON_ENVIRONMENTS,
    OPTION_WHEEL_KEEP,
    OPTION_UPLOAD_KEEP,
    OPTION_TLS_CA,
    OPTION_TLS_CERT,
    OPTION_TLS_KEY,
    OPTION_TRUST_VERBS
};

static const struct argp_option options[] = {
    {"config", 'c', "FILE", 0,
     "Read options from an INI file, one per line without the leading dashes (listen = tcp:0.0.0.0:7000)", 0},
    {"id", 'i', "N", 0, "Node ID, 1 to 63; \"auto\" uses the number at the end of the host name, plus one", 0},
    {"data", 'd', "DIR", 0, "Data directory; created if missing, and permanently tied to this node", 0},
    {"listen", 'l', "ADDR", 0,
     "Listen on tcp:HOST:PORT, shm:NAME (this host only) or verbs:HOST:PORT (RDMA); may be repeated", 0},
    {"peer", 'p', "ID=ADDR", 0,
     "An initial member of the cluster; repeat for each. A node that is not listed joins them, so all nodes can use "
     "the same list",
     0},
    {"join", OPTION_JOIN, "ADDR", 0,
     "Join the running cluster that has a member at ADDR; may be repeated. Ignored after joining", 0},
    {"advertise", OPTION_ADVERTISE, "ADDR", 0,
     "Address at which others reach this node, in addition to its --peer entry (default: the listen address)", 0},
    {"label", OPTION_LABEL, "KEY=VALUE", 0,
     "A label by which pools and lambdas can select this node, such as disk=ssd; may be repeated", 0},
    {"role", OPTION_ROLE, "storage|compute", 0,
     "A compute node holds no replicas, and runs only the lambdas that select it. Fixed once the node has joined "
     "(default: storage)",
     0},
    {"bootstrap", OPTION_BOOTSTRAP, "auto|never", 0,
     "What a node with an empty data directory does if no peer has a cluster: auto founds one with the peers, never "
     "waits (default: auto)",
     0},
    {"bootstrap-marker", OPTION_BOOTSTRAP_MARKER, "FILE", 0,
     "Create FILE once the cluster exists; if FILE exists, act as with --bootstrap never. Keep it off the data volume",
     0},
    {"cluster-name", OPTION_NAME, "NAME", 0, "Name of a new cluster (default: sluice)", 0},
    {"tls-ca", OPTION_TLS_CA, "FILE", 0,
     "Require mutual TLS 1.3 on all TCP links, with certificates signed by this CA (PEM). Use it on all nodes, "
     "gateways and clients, or on none. Read at startup",
     0},
    {"tls-cert", OPTION_TLS_CERT, "FILE", 0, "This node's certificate chain (PEM), for server and client use", 0},
    {"tls-key", OPTION_TLS_KEY, "FILE", 0, "Private key of the certificate (PEM, without a password)", 0},
    {"trust-verbs-network", OPTION_TRUST_VERBS, "yes|no", 0,
     "Allow verbs addresses. RDMA links are never encrypted or authenticated (default: no)", 0},
    {"health", OPTION_HEALTH, "HOST:PORT", 0, "Serve /healthz and /readyz at this address", 0},
    {"cache-bytes", OPTION_CACHE, "N", 0,
     "Cache of recent versions; older versions and the index use as much again (default: 268435456)", 0},
    {"volatile-bytes", OPTION_VOLATILE, "N", 0, "Memory for volatile pools (default: 1073741824)", 0},
    {"history-ms-min", OPTION_HISTORY, "N", 0,
     "Milliseconds of history kept regardless of retention; use the same value on all nodes (default: 60000)", 0},
    {"segment-bytes", OPTION_SEGMENT, "N", 0, "Size of a write-ahead log segment (default: 67108864)", 0},
    {"catch-up-rate", OPTION_CATCH_UP, "N", 0,
     "Bytes per second sent to lagging replicas while clients are active (default: 8388608 per CPU)", 0},
    {"relay", OPTION_RELAY, "yes|no", 0,
     "With four or more replicas, let followers forward large values to each other (default: yes)", 0},
    {"peer-timeout-ms", OPTION_PEER_TIMEOUT, "N", 0,
     "Wait at least this long for a silent leader before an election (default: 60)", 0},
    {"peer-timeout-max-ms", OPTION_PEER_TIMEOUT_MAX, "N", 0,
     "Raise the peer timeout up to this while heartbeats are delayed (default: 3000)", 0},
    {"free-percent", OPTION_FREE, "N", 0,
     "Refuse writes when less than this percentage of the disk is free (default: 5)", 0},
    {"lambda-workers", OPTION_WORKERS, "N", 0, "Threads that run lambdas (default: one per CPU, at most 4)", 0},
    {"lambda-nice", OPTION_LAMBDA_NICE, "N", 0,
     "Run user code with a nice value this much above the node's, 0 to 19 (default: 5)", 0},
    {"lambda-deadline-ms", OPTION_LAMBDA_DEADLINE, "N", 0,
     "Time limit of one lambda run, unless its manifest sets one (default: 5000)", 0},
    {"lambda-caps", OPTION_LAMBDA_CAPS, "NAME=VALUE,...", 0,
     "The most that a manifest may ask for; may be repeated (default: load_timeout_ms=120000, deadline_ms=60000, "
     "memory_mib=4096, threads=1024, processes=64, subprocesses=0, scratch_mib=1024, network=no)",
     0},
    {"lambda-env", OPTION_LAMBDA_ENV, "NAME,...", 0,
     "Environment variables that sandboxed lambdas inherit (default: none)", 0},
    {"lambda-scratch-dir", OPTION_LAMBDA_SCRATCH, "DIR", 0,
     "Directory for the scratch folders of sandboxes (default: in the data directory; /tmp if the node runs as root)",
     0},
    {"python-environments", OPTION_PYTHON_ENVIRONMENTS, "DIR", 0,
     "Directory of the virtual or conda environments that lambdas may name (default: none)", 0},
    {"wheel-keep-ms", OPTION_WHEEL_KEEP, "N", 0,
     "Keep unused wheels and unpacked bundles this long; must exceed the longest upload (default: 3600000)", 0},
    {"upload-keep-ms", OPTION_UPLOAD_KEEP, "N", 0,
     "Keep idle uploads, and the chunks of removed large objects, this long (default: 3600000)", 0},
    {"resource-bytes", OPTION_RESOURCE_BYTES, "N", 0,
     "Memory for the models and other resources that lambdas cache (default: 2147483648)", 0},
    {"device", OPTION_DEVICE, "NAME=BYTES", 0,
     "An accelerator that lambdas may use, such as cuda:0 or opencl:0, and its memory for resources; may be repeated",
     0},
    {"allow-inprocess", OPTION_INPROCESS, "yes|no", 0,
     "Let lambdas run in this process, without a sandbox (default: no)", 0},
    {"allow-compiler", OPTION_COMPILER, "yes|no", 0,
     "Accept lambdas as C source, and compile them with cc in a sandbox (default: no)", 0},
    {"log-level", 'L', "LEVEL", 0, "debug, info, warn, error or none (default: info)", 0},
    {"check-config", OPTION_CHECK, NULL, 0, "Validate the options and exit", 0},
    {0},
};

static const char doc[] =
    "Runs one core node of a Sluice cluster.\v"
    "These environment variables override the command line and the file: SLUICE_ID, SLUICE_DATA, "
    "SLUICE_LISTEN, SLUICE_PEERS and SLUICE_JOIN (comma separated), SLUICE_ADVERTISE, "
    "SLUICE_LABELS (comma separated), SLUICE_ROLE, "
    "SLUICE_BOOTSTRAP, SLUICE_BOOTSTRAP_MARKER, SLUICE_CLUSTER_NAME, SLUICE_TLS_CA, SLUICE_TLS_CERT, SLUICE_TLS_KEY, "
    "SLUICE_TRUST_VERBS_NETWORK, SLUICE_HEALTH, "
    "SLUICE_CACHE_BYTES, SLUICE_VOLATILE_BYTES, SLUICE_HISTORY_MS_MIN, "
    "SLUICE_SEGMENT_BYTES, SLUICE_CATCH_UP_RATE, SLUICE_RELAY, SLUICE_FREE_PERCENT, SLUICE_LAMBDA_WORKERS, "
    "SLUICE_PEER_TIMEOUT_MS, SLUICE_PEER_TIMEOUT_MAX_MS, SLUICE_LAMBDA_NICE, "
    "SLUICE_LAMBDA_CAPS, SLUICE_LAMBDA_ENV, SLUICE_LAMBDA_SCRATCH_DIR, "
    "SLUICE_PYTHON_ENVIRONMENTS, SLUICE_WHEEL_KEEP_MS, SLUICE_UPLOAD_KEEP_MS, "
    "SLUICE_RESOURCE_BYTES, SLUICE_DEVICES (comma separated), "
    "SLUICE_LAMBDA_DEADLINE_MS, SLUICE_ALLOW_INPROCESS, SLUICE_ALLOW_COMPILER, SLUICE_LOG_LEVEL.\n\n"
    "Three nodes on one host:\n"
    "  export SLUICE_PEERS=1=shm:a,2=shm:b,3=shm:c\n"
    "  sluiced --id 1 --data n1 --listen shm:a &\n"
    "  sluiced --id 2 --data n2 --listen shm:b &\n"
    "  sluiced --id 3 --data n3 --listen shm:c &\n"
    "Add a fourth, from another shell:\n"
    "  sluiced --id 4 --data n4 --listen shm:d --join shm:a\n\n"
    "Exit status: 0 stopped on request; 1 failed to start or run; 64 invalid options.";

static bool fail(struct settings *settings, const char *name, const char *expected, const char *came)
{
    snprintf(settings->error, sizeof(settings->error), "%s: %s was expected; came: %s", name, expected, came);
    return false;
}

static bool number(struct settings *settings, const char *name, const char *text, uint64_t low, uint64_t high,
                   uint64_t *out)
{
    char *end = NULL;
    unsigned long long value = strtoull(text, &end, 10);
    char expected[80];
    if (*text < '0' || *text > '9' || *end != '\0' || value < low || value > high) {
        snprintf(expected, sizeof(expected), "a number from %llu to %llu", (unsigned long long)low,
                 (unsigned long long)high);
        return fail(settings, name, expected, text);
    }
    *out = value;
    return true;
}

static bool yes_or_no(struct settings *settings, const char *name, const char *text, bool *out)
{
    *out = strcmp(text, "yes") == 0;
    return *out || strcmp(text, "no") == 0 || fail(settings, name, "yes or no", text);
}

/* sluice-core-2 is node 3: ordinals of a StatefulSet begin at 0. */
static bool automatic_id(struct settings *settings)
{
    char host[256] = "";
    uint64_t ordinal = 0;
    if (gethostname(host, sizeof(host) - 1) != 0)
        return fail(settings, "id", "a host name", "none");
    const char *at = host + strlen(host);
    while (at > host && at[-1] >= '0' && at[-1] <= '9')
        at--;
    if (*at == '\0')
        return fail(settings, "id", "a host name that ends in a number, for \"auto\",", host);
    if (!number(settings, "id", at, 0, 62, &ordinal))
        return false;
    settings->node.id = (uint16_t)(ordinal + 1);
    return true;
}

/* Kept until the end; NULL after an error was noted. */
static const char *keep(struct settings *settings, const char *name, const char *text)
{
    char *copy = settings->text_count < TEXTS_MAX ? strdup(text) : NULL;
    if (copy == NULL) {
        (void)fail(settings, name, "fewer options", text);
        return NULL;
    }
    settings->texts[settings->text_count++] = copy;
    return copy;
}

static void free_texts(struct settings *settings)
{
    while (settings->text_count > 0)
        free(settings->texts[--settings->text_count]);
}

static bool append(struct settings *settings, const char *name, const char **list, size_t *count, const char *text)
{
    if (*count == LIST_MAX)
        return fail(settings, name, "at most 126 of them", text);
    list[*count] = keep(settings, name, text);
    return list[(*count)++] != NULL;
}

static bool split(struct settings *settings, const char *name, const char **list, size_t *count, const char *text)
{
    char *copy = strdup(text), *rest = copy, *item;
    bool good = copy != NULL;
    *count = 0;
    while (good && (item = strsep(&rest, ",")) != NULL)
        if (*item != '\0')
            good = append(settings, name, list, count, item);
    free(copy);
    return good;
}

static bool add_labels(struct settings *settings, const char *text)
{
    char error[LABEL_ERROR_BYTES];
    if (labels_add(settings->node.labels, text, error))
        return true;
    snprintf(settings->error, sizeof(settings->error), "label: %s", error);
    return false;
}

static bool set(struct settings *settings, const char *name, const char *value)
{
    struct node_options *node = &settings->node;
    uint64_t parsed = 0;
    if (strcmp(name, "id") == 0) {
        if (strcmp(value, "auto") == 0)
            return automatic_id(settings);
        if (!number(settings, name, value, 1, 63, &parsed))
            return false;
        node->id = (uint16_t)parsed;
    } else if (strcmp(name, "data") == 0) {
        return (node->data_path = keep(settings, name, value)) != NULL;
    } else if (strcmp(name, "listen") == 0) {
        return append(settings, name, settings->listen, &node->listen_count, value);
    } else if (strcmp(name, "peer") == 0) {
        return append(settings, name, settings->peers, &node->peer_count, value);
    } else if (strcmp(name, "join") == 0) {
        return append(settings, name, settings->join, &node->join_count, value);
    } else if (strcmp(name, "advertise") == 0) {
        return (node->advertise = keep(settings, name, value)) != NULL;
    } else if (strcmp(name, "label") == 0) {
        return add_labels(settings, value);
    } else if (strcmp(name, "role") == 0) {
        node->compute = strcmp(value, "compute") == 0;
        return node->compute || strcmp(value, "storage") == 0 || fail(settings, name, "storage or compute", value);
    } else if (strcmp(name, "bootstrap") == 0) {
        node->bootstrap = strcmp(value, "auto") == 0 ? NODE_BOOTSTRAP_AUTO : NODE_BOOTSTRAP_NEVER;
        return strcmp(value, "auto") == 0 || strcmp(value, "never") == 0 ||
               fail(settings, name, "auto or never", value);
    } else if (strcmp(name, "bootstrap-marker") == 0) {
        return (node->bootstrap_marker = keep(settings, name, value)) != NULL;
    } else if (strcmp(name, "cluster-name") == 0) {
        return (node->cluster_name = keep(settings, name, value)) != NULL;
    } else if (strcmp(name, "health") == 0) {
        return (node->health_address = keep(settings, name, value)) != NULL;
    } else if (strcmp(name, "tls-ca") == 0) {
        return (node->tls_ca = keep(settings, name, value)) != NULL;
    } else if (strcmp(name, "tls-cert") == 0) {
        return (node->tls_certificate = keep(settings, name, value)) != NULL;
    } else if (strcmp(name, "tls-key") == 0) {
        return (node->tls_key = keep(settings, name, value)) != NULL;
    } else if (strcmp(name, "cache-bytes") == 0) {
        return number(settings, name, value, 1u << 20, UINT64_C(1) << 40, &node->cache_bytes);
    } else if (strcmp(name, "catch-up-rate") == 0) {
        return number(settings, name, value, 1u << 16, UINT64_C(1) << 40, &node->catch_up_rate);
    } else if (strcmp(name, "peer-timeout-ms") == 0) {
        return number(settings, name, value, 60, 60000, &node->peer_timeout_ms);
    } else if (strcmp(name, "peer-timeout-max-ms") == 0) {
        return number(settings, name, value, 60, 60000, &node->peer_timeout_max_ms);
    } else if (strcmp(name, "lambda-nice") == 0) {
        if (!number(settings, name, value, 0, 19, &parsed))
            return false;
        thread_set_user_nice((int)parsed);
    } else if (strcmp(name, "relay") == 0) {
        bool relay = true, known = yes_or_no(settings, name, value, &relay);
        node->relays_off = !relay;
        return known;
    } else if (strcmp(name, "volatile-bytes") == 0) {
        return number(settings, name, value, 1u << 20, UINT64_C(1) << 40, &node->volatile_bytes);
    } else if (strcmp(name, "history-ms-min") == 0) {
        return number(settings, name, value, 100, 86400000, &node->history_ms_min);
    } else if (strcmp(name, "segment-bytes") == 0) {
        return number(settings, name, value, 1u << 20, UINT64_C(1) << 32, &node->segment_bytes);
    } else if (strcmp(name, "free-percent") == 0) {
        if (!number(settings, name, value, 1, 90, &parsed))
            return false;
        node->free_percent_min = (uint32_t)parsed;
    } else if (strcmp(name, "lambda-deadline-ms") == 0) {
        return number(settings, name, value, 1, 600000, &node->lambda_deadline_ms);
    } else if (strcmp(name, "lambda-caps") == 0) {
        char expected[160];
        return lambda_caps_parse(&node->lambda_caps, value, expected, sizeof(expected)) ||
               fail(settings, name, expected, value);
    } else if (strcmp(name, "lambda-env") == 0) {
        if (value[strspn(value, "ABCDEFGHIJKLMNOPQRSTUVWXYZabcdefghijklmnopqrstuvwxyz0123456789_, ")] != '\0')
            return fail(settings, name, "names of environment variables, separated by commas", value);
        return (node->lambda_environment = keep(settings, name, value)) != NULL;
    } else if (strcmp(name, "lambda-scratch-dir") == 0) {
        return (node->lambda_scratch_path = keep(settings, name, value)) != NULL;
    } else if (strcmp(name, "python-environments") == 0) {
        return (node->python_environments = keep(settings, name, value)) != NULL;
    } else if (strcmp(name, "wheel-keep-ms") == 0) {
        return number(settings, name, value, 1000, UINT64_C(366) * 86400000, &node->wheel_keep_ms);
    } else if (strcmp(name, "upload-keep-ms") == 0) {
        return number(settings, name, value, 1000, UINT64_C(366) * 86400000, &node->upload_keep_ms);
    } else if (strcmp(name, "resource-bytes") == 0) {
        return number(settings, name, value, 1u << 20, UINT64_C(1) << 44, &node->resource_bytes);
    } else if (strcmp(name, "device") == 0) {
        const char *expected = device_list_add(&node->devices, value);
        return expected == NULL || fail(settings, name, expected, value);
    } else if (strcmp(name, "lambda-workers") == 0) {
        if (!number(settings, name, value, 1, 64, &parsed))
            return false;
        node->lambda_workers = (uint32_t)parsed;
    } else if (strcmp(name, "allow-inprocess") == 0) {
        return yes_or_no(settings, name, value, &node->allow_inprocess);
    } else if (strcmp(name, "allow-compiler") == 0) {
        return yes_or_no(settings, name, value, &node->allow_compiler);
    } else if (strcmp(name, "trust-verbs-network") == 0) {
        return yes_or_no(settings, name, value, &node->trust_verbs_network);
    } else if (strcmp(name, "log-level") == 0) {
        int level = log_level_parse(value);
        if (level < 0)
            return fail(settings, name, "debug, info, warn, error or none", value);
        log_set_level((enum log_level)level);
    } else {
        return fail(settings, "configuration", "a known name (see --help)", name);
    }
    return true;
}

static int from_file(void *arg, const char *section, const char *name, const char *value)
{
    struct settings *settings = arg;
    (void)section;
    return set(settings, name, value) ? 1 : 0;
}

static bool read_file(struct settings *settings, const char *path)
{
    int line = ini_parse(path, from_file, settings);
    if (line == 0)
        return true;
    char why[160];
    snprintf(why, sizeof(why), "%.150s", settings->error);
    if (line < 0)
        snprintf(settings->error, sizeof(settings->error), "the configuration file %.150s cannot be read", path);
    else
        snprintf(settings->error, sizeof(settings->error), "%.60s, line %d: %s", path, line,
                 why[0] == '\0' ? "NAME = VALUE was expected" : why);
    return false;
}

static bool from_environment(struct settings *settings)
{
    static const struct {
        const char *variable, *name;
    } known[] = {{"SLUICE_ID", "id"},
                 {"SLUICE_DATA", "data"},
                 {"SLUICE_CLUSTER_NAME", "cluster-name"},
                 {"SLUICE_ADVERTISE", "advertise"},
                 {"SLUICE_LABELS", "label"},
                 {"SLUICE_ROLE", "role"},
                 {"SLUICE_BOOTSTRAP", "bootstrap"},
                 {"SLUICE_BOOTSTRAP_MARKER", "bootstrap-marker"},
                 {"SLUICE_TLS_CA", "tls-ca"},
                 {"SLUICE_TLS_CERT", "tls-cert"},
                 {"SLUICE_TLS_KEY", "tls-key"},
                 {"SLUICE_TRUST_VERBS_NETWORK", "trust-verbs-network"},
                 {"SLUICE_HEALTH", "health"},
                 {"SLUICE_CACHE_BYTES", "cache-bytes"},
                 {"SLUICE_VOLATILE_BYTES", "volatile-bytes"},
                 {"SLUICE_HISTORY_MS_MIN", "history-ms-min"},
                 {"SLUICE_SEGMENT_BYTES", "segment-bytes"},
                 {"SLUICE_CATCH_UP_RATE", "catch-up-rate"},
                 {"SLUICE_RELAY", "relay"},
                 {"SLUICE_PEER_TIMEOUT_MS", "peer-timeout-ms"},
                 {"SLUICE_PEER_TIMEOUT_MAX_MS", "peer-timeout-max-ms"},
                 {"SLUICE_LAMBDA_NICE", "lambda-nice"},
                 {"SLUICE_FREE_PERCENT", "free-percent"},
                 {"SLUICE_LAMBDA_WORKERS", "lambda-workers"},
                 {"SLUICE_LAMBDA_DEADLINE_MS", "lambda-deadline-ms"},
                 {"SLUICE_LAMBDA_CAPS", "lambda-caps"},
                 {"SLUICE_LAMBDA_ENV", "lambda-env"},
                 {"SLUICE_LAMBDA_SCRATCH_DIR", "lambda-scratch-dir"},
                 {"SLUICE_PYTHON_ENVIRONMENTS", "python-environments"},
                 {"SLUICE_WHEEL_KEEP_MS", "wheel-keep-ms"},
                 {"SLUICE_UPLOAD_KEEP_MS", "upload-keep-ms"},
                 {"SLUICE_RESOURCE_BYTES", "resource-bytes"},
                 {"SLUICE_DEVICES", "device"},
                 {"SLUICE_ALLOW_INPROCESS", "allow-inprocess"},
                 {"SLUICE_ALLOW_COMPILER", "allow-compiler"},
                 {"SLUICE_LOG_LEVEL", "log-level"}};
    const char *devices = getenv("SLUICE_DEVICES");
    if (devices != NULL && *devices != '\0')
        settings->node.devices.count = 0;
    const char *labels = getenv("SLUICE_LABELS");
    if (labels != NULL && *labels != '\0')
        settings->node.labels[0] = '\0';
    for (size_t i = 0; i < sizeof(known) / sizeof(known[0]); i++) {
        const char *value = getenv(known[i].variable);
        if (value != NULL && *value != '\0' && !set(settings, known[i].name, value))
            return false;
    }
    const char *listen = getenv("SLUICE_LISTEN"), *peers = getenv("SLUICE_PEERS"), *join = getenv("SLUICE_JOIN");
    if (listen != NULL && *listen != '\0' &&
        !split(settings, "SLUICE_LISTEN", settings->listen, &settings->node.listen_count, listen))
        return false;
    if (join != NULL && *join != '\0' &&
        !split(settings, "SLUICE_JOIN", settings->join, &settings->node.join_count, join))
        return false;
    return peers == NULL || *peers == '\0' ||
           split(settings, "SLUICE_PEERS", settings->peers, &settings->node.peer_count, peers);
}

static error_t parse(int key, char *arg, struct argp_state *state)
{
    struct settings *settings = state->input;
    for (size_t i = 0; i < sizeof(options) / sizeof(options[0]) - 1; i++) {
        if (options[i].key != key)
            continue;
        if (key == OPTION_CHECK)
            settings->check = true;
        else if (!(key == 'c' ? read_file(settings, arg) : set(settings, options[i].name, arg)))
            argp_error(state, "%s", settings->error);
        return 0;
    }
    if (key == ARGP_KEY_ARG)
        argp_error(state, "no argument was expected; came: %s", arg);
    return ARGP_ERR_UNKNOWN;
}

static int serve(struct node *node)
{
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGHUP);
    int fd = signalfd(-1, &signals, SFD_CLOEXEC | SFD_NONBLOCK);
    if (fd < 0 || node_start(node) != SLUICE_OK) {
        LOG_ERROR("sluiced", "the threads could not be started");
        return 1;
    }
    for (unsigned i = 0; node_address(node, i) != NULL; i++)
        LOG_INFO("sluiced", "listening on %s", node_address(node, i));
    struct pollfd watched[2] = {{.fd = fd, .events = POLLIN}, {.fd = node_failed_fd(node), .events = POLLIN}};
    for (;;) {
        struct signalfd_siginfo info;
        if (poll(watched, 2, RELOAD_POLL_MS) > 0 && watched[1].revents != 0)
            break;
        if (read(fd, &info, sizeof(info)) == (ssize_t)sizeof(info)) {
            if (info.ssi_signo != SIGHUP)
                break;
            LOG_INFO("sluiced", "SIGHUP: reloading the TLS files, if there are any");
            reload_request();
        }
        reload_poll();
    }
    close(fd);
    if (watched[1].revents != 0)
        return 1;
    LOG_INFO("sluiced", "stopping");
    return 0;
}

static bool timeouts_agree(struct settings *settings)
{
    const struct node_options *node = &settings->node;
    if (node->peer_timeout_max_ms == 0 || node->peer_timeout_max_ms >= node->peer_timeout_ms)
        return true;
    snprintf(settings->error, sizeof(settings->error), "peer-timeout-max-ms (%llu) is less than peer-timeout-ms (%llu)",
             (unsigned long long)node->peer_timeout_max_ms, (unsigned long long)node->peer_timeout_ms);
    return false;
}

static int run(struct settings *settings)
{
    char error[512];
    if (!from_environment(settings) || !timeouts_agree(settings)) {
        fprintf(stderr, "sluiced: %s\n", settings->error);
        return 64;
    }
    if (settings->check) {
        puts("the options are well-formed");
        return 0;
    }
    sigset_t signals;
    sigemptyset(&signals);
    sigaddset(&signals, SIGINT);
    sigaddset(&signals, SIGTERM);
    sigaddset(&signals, SIGHUP);
    pthread_sigmask(SIG_BLOCK, &signals, NULL);
    sigdelset(&signals, SIGHUP); /* it stays pending until the node serves */
    signal(SIGPIPE, SIG_IGN);
    struct node *node = NULL;
    enum sluice_status status;
    while ((status = node_create(&settings->node, &node, error, sizeof(error))) != SLUICE_OK) {
        const struct timespec pause = {.tv_sec = AGAIN_S};
        if (status == SLUICE_CLOSED)
            return 0;
        fprintf(stderr, "sluiced: %s\n", error);
        if (status != SLUICE_AGAIN)
            return 1;
        if (sigtimedwait(&signals, NULL, &pause) > 0)
            return 0;
    }
    int result = serve(node);
    if (result != 0 && node_begins_anew(node))
        result = ANEW;
    node_stop(node);
    node_destroy(node);
    return result;
}

const char *argp_program_version = "sluiced " SLUICE_RELEASE;

int main(int argc, char **argv)
{
    int helper = node_helper_main(argc, argv);
    if (helper >= 0)
        return helper;
    static const struct argp argp = {.options = options, .parser = parse, .doc = doc};
    static struct settings settings = {
        .node = {.size = sizeof(settings.node), .data_path = "sluice-data", .bootstrap = NODE_BOOTSTRAP_AUTO}};
    settings.node.listen = settings.listen;
    settings.node.peers = settings.peers;
    settings.node.join = settings.join;
    argp_parse(&argp, argc, argv, 0, NULL, &settings);
    files_raise_limit();
    int result = run(&settings);
    free_texts(&settings);
    if (result != ANEW)
        return result;
    /* As a fresh process under the same number, so that nothing of before is left and no supervisor is needed. */
    execv("/proc/self/exe", argv);
    perror("sluiced: cannot begin anew");
    return 1;
}
