/* To add an option, add a member to struct gateway_options, a row here, and a row in docs/reference/configuration.md.
 */
#include "gateway/options.h"

#include <stdio.h>
#include <stdlib.h>
#include <string.h>

#include "core/base/clock.h"
#include "protocol/text/duration.h"

#define DRAIN_MS_DEFAULT 25000u /* within the 30 s that Kubernetes allows by default */
#define DRAIN_MS_MAX     3600000u
#define MEMBER(member)   OPTION_MEMBER(struct gateway_settings, member)

static bool parse_nodes(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    struct gateway_settings *self = settings;
    self->nodes.count = 0;
    return option_parse_list(&self->nodes, text, error);
}

static bool parse_hosts(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    return option_parse_list(&((struct gateway_settings *)settings)->hosts, text, error);
}

static bool parse_origins(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    return option_parse_list(&((struct gateway_settings *)settings)->origins, text, error);
}

static bool parse_drain_timeout(void *settings, const char *text, char error[OPTION_ERROR_BYTES])
{
    struct gateway_settings *self = settings;
    uint64_t ns = 0;
    if (!duration_parse(text, NS_PER_S, &ns) || ns > DRAIN_MS_MAX * NS_PER_MS)
        return option_refuse("a duration up to 60m, such as 500ms or 25s", text, error);
    self->options.drain_ms = ns >= NS_PER_MS ? (uint32_t)(ns / NS_PER_MS) : 1; /* 0 would mean the default */
    return true;
}

/* clang-format off */
const struct option_row gateway_option_table[] = {
    {.kind = OPTION_HEADING, .help = "Gateway:"},
    {.name = "nodes", .kind = OPTION_TEXT, .argument = "ADDRESS,…", .parse = parse_nodes, .letter = 'n',
     .help = "Addresses of some nodes: shm:NAME, tcp:HOST:PORT or verbs:HOST:PORT (required)"},
    {.name = "listen", .kind = OPTION_TEXT, .argument = "HOST:PORT", MEMBER(options.listen), .aliases = {"http"},
     .letter = 'l',
     .help = "HTTP address (default: 127.0.0.1:8080)"},
    {.name = "grpc", .kind = OPTION_TEXT, .argument = "HOST:PORT", MEMBER(options.grpc_listen), .letter = 'g',
     .help = "gRPC address (default: none)"},
    {.name = "prefer-tcp", .kind = OPTION_SWITCH, MEMBER(options.prefer_tcp),
     .help = "Do not use shared memory to reach nodes on this machine"},
    {.name = "trust-verbs-network", .kind = OPTION_SWITCH, MEMBER(options.trust_verbs_network),
     .help = "Allow RDMA links to the nodes. They are never encrypted or authenticated, even with --core-tls-ca"},
    {.name = "verbs-traffic-class", .kind = OPTION_NUMBER, .argument = "N", MEMBER(options.verbs_traffic_class),
     .high = UINT8_MAX,
     .help = "ToS byte of RDMA links for lossless RoCE: 4 times the DSCP, plus the ECN bits (default: the device's)"},
    {.name = "core-tls-ca", .kind = OPTION_PATH, .argument = "FILE", MEMBER(options.core_tls_ca),
     .help = "Use mutual TLS to the nodes, and trust this CA (PEM). TLS files are reloaded when they change"},
    {.name = "core-tls-cert", .kind = OPTION_PATH, .argument = "FILE", MEMBER(options.core_tls_certificate),
     .help = "Certificate chain for the links to the nodes (PEM)"},
    {.name = "core-tls-key", .kind = OPTION_PATH, .argument = "FILE", MEMBER(options.core_tls_key),
     .help = "Private key of the certificate (PEM, without a password)"},
    {.name = "log-level", .kind = OPTION_CUSTOM, .argument = "LEVEL", .parse = option_parse_log_level, .letter = 'L',
     .help = "debug, info, warn, error or none (default: info)"},
    {.name = "log-format", .kind = OPTION_CUSTOM, .argument = "text|json", .parse = option_parse_log_format,
     .help = "With json, each line on standard error is a JSON object (default: text)"},
    {.kind = OPTION_HEADING, .help = "Access control:"},
    {.name = "tokens", .kind = OPTION_PATH, .argument = "FILE", MEMBER(options.tokens_path), .letter = 't',
     .help = "Token file (JSON); without it, every request is allowed"},
    {.name = "audit-log", .kind = OPTION_PATH, .argument = "FILE", MEMBER(options.audit_log_path),
     .help = "Log administrative calls and denials as JSON lines; - is standard output"},
    {.name = "access-log", .kind = OPTION_PATH, .argument = "FILE", MEMBER(options.access_log_path),
     .help = "Log every request as a JSON line; - is standard output"},
    {.name = "tls-cert", .kind = OPTION_PATH, .argument = "FILE", MEMBER(options.tls_certificate_path),
     .aliases = {"tls-certificate"},
     .help = "Certificate chain for HTTPS and gRPC (PEM)"},
    {.name = "tls-key", .kind = OPTION_PATH, .argument = "FILE", MEMBER(options.tls_key_path),
     .help = "Private key of the certificate (PEM)"},
    {.name = "insecure", .kind = OPTION_SWITCH, MEMBER(options.insecure),
     .help = "Allow a non-loopback address without tokens or without TLS"},
    {.name = "allow-host", .kind = OPTION_LIST, .argument = "NAME", MEMBER(hosts), .parse = parse_hosts,
     .repeatable = true,
     .help = "Accept this name in the Host header; may be repeated"},
    {.name = "allow-origin", .kind = OPTION_LIST, .argument = "ORIGIN", MEMBER(origins), .parse = parse_origins,
     .repeatable = true,
     .help = "Accept requests from this web origin, such as https://app.example; may be repeated"},
    {.kind = OPTION_HEADING, .help = "Gateway limits:"},
    {.name = "threads", .kind = OPTION_NUMBER, .argument = "COUNT", MEMBER(options.threads), .low = 1,
     .high = GATEWAY_THREADS_MAX,
     .help = "Threads that serve requests; they share the limits below (default: 1)"},
    {.name = "value-limit", .kind = OPTION_SIZE, .argument = "SIZE", MEMBER(options.value_bytes_max), .low = 1,
     .high = UINT64_MAX,
     .help = "Largest accepted value (default and maximum: 16G)"},
    {.name = "memory", .kind = OPTION_SIZE, .argument = "SIZE", MEMBER(options.memory_max), .low = 1,
     .high = UINT64_MAX,
     .help = "Memory for request and response bodies in flight (default: 1G)"},
    {.name = "large-uploads", .kind = OPTION_SWITCH, MEMBER(options.large_uploads),
     .help = "Receive chunked bodies faster, with 256 KiB per HTTP connection instead of 14"},
    {.name = "connections", .kind = OPTION_SIZE, .argument = "COUNT", MEMBER(options.connections_max), .low = 1,
     .high = UINT64_MAX,
     .help = "Maximum number of HTTP connections (default: 20000)"},
    {.name = "grpc-connections", .kind = OPTION_SIZE, .argument = "COUNT", MEMBER(options.grpc_connections_max),
     .low = 1, .high = UINT64_MAX,
     .help = "gRPC connections (default 20000). The limit of open files can lower both counts"},
    {.name = "drain-timeout", .kind = OPTION_CUSTOM, .argument = "DURATION", .parse = parse_drain_timeout,
     .help = "How long transfers may continue after SIGTERM or SIGINT, such as 500ms, 40s or 2m (default 25s)"},
    {0},
};
/* clang-format on */

void gateway_settings_init(struct gateway_settings *self)
{
    *self = (struct gateway_settings){.options = {.drain_ms = DRAIN_MS_DEFAULT,
                                                  .nodes = self->nodes.items,
                                                  .hosts = self->hosts.items,
                                                  .origins = self->origins.items}};
}

bool gateway_settings_finish(struct gateway_settings *self, char error[OPTION_ERROR_BYTES])
{
    self->options.node_count = self->nodes.count;
    self->options.host_count = self->hosts.count;
    self->options.origin_count = self->origins.count;
    if (self->nodes.count > 0)
        return true;
    snprintf(error, OPTION_ERROR_BYTES, "give --nodes, for example --nodes shm:node1");
    return false;
}
