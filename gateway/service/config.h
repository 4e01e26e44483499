/* The settings of a gateway, which all of its layers read. */
#ifndef GATEWAY_SERVICE_CONFIG_H
#define GATEWAY_SERVICE_CONFIG_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#define GATEWAY_THREADS_MAX 64u

struct gateway_options {
    const char *listen; /* "HOST:PORT" of HTTP, HOST an IP address or "localhost"; NULL: "127.0.0.1:8080"; port 0: any
                           free one */
    const char *grpc_listen;  /* "HOST:PORT" of gRPC; NULL: none */
    const char *const *nodes; /* fabric addresses of some core nodes: "shm:NAME", "tcp:HOST:PORT", "verbs:HOST:PORT" */
    size_t node_count;
    bool prefer_tcp;              /* ignore shm addresses in the cluster map */
    bool trust_verbs_network;     /* verbs carries everything in the clear, TLS or not; without it they are refused */
    uint32_t verbs_traffic_class; /* see sluice_options */
    const char *core_tls_ca, *core_tls_certificate, *core_tls_key; /* TLS with the nodes; PEM; all three or none */
    uint64_t value_bytes_max;                                      /* 0: 16 GiB, which is also the most */
    uint64_t memory_max; /* of bodies and answers under way, all requests together; beyond it they get 429; 0: 1 GiB */
    uint32_t connections_max;                        /* 0: 20,000, or what the limit of open files allows */
    uint32_t grpc_connections_max;                   /* the same for gRPC */
    uint32_t threads;                                /* event loops, each with its own client of the store; 0: 1 */
    uint32_t drain_ms;                               /* how long transfers may go on after gateway_stop; 0: 5 s */
    bool large_uploads;                              /* larger buffers for HTTP connections */
    bool embedded;                                   /* a node runs in this process, and needs open files too */
    const char *tokens_path;                         /* JSON (see README.md); NULL: no tokens, everything is allowed */
    const char *audit_log_path, *access_log_path;    /* NULL: off; "-": standard output */
    const char *tls_certificate_path, *tls_key_path; /* PEM; both or neither */
    bool insecure;                                   /* listen beyond loopback without tokens or without TLS */
    const char *const *hosts;                        /* further names that a request's Host may have */
    size_t host_count;
    const char *const *origins; /* web origins ("https://app.example") whose pages may call */
    size_t origin_count;
};

#endif
