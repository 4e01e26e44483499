/* The gateway: HTTP, server-sent events and gRPC in front of the store. Stateless; it reaches the core through
 * libsluice alone. One gateway is one thread's loop: libmicrohttpd and libsluice are driven by the same epoll, so that
 * an answer needs no hop between threads. */
#ifndef GATEWAY_GATEWAY_H
#define GATEWAY_GATEWAY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "api/sluice_status.h"

struct gateway;

struct gateway_options {
    const char *listen; /* "HOST:PORT" of HTTP, HOST an IP address or "localhost"; NULL: "127.0.0.1:8080"; port 0: any
                           free one */
    const char *grpc_listen;  /* "HOST:PORT" of gRPC; NULL: none */
    const char *const *nodes; /* fabric addresses of some core nodes: "shm:NAME", "tcp:HOST:PORT", "verbs:HOST:PORT" */
    size_t node_count;
    bool prefer_tcp;          /* ignore shm addresses in the cluster map */
    bool trust_verbs_network; /* verbs carries everything in the clear, TLS or not; without it they are refused */
    const char *core_tls_ca, *core_tls_certificate, *core_tls_key; /* TLS with the nodes; PEM; all three or none */
    uint64_t value_bytes_max;                                      /* 0: 16 GiB, which is also the most */
    uint64_t memory_max; /* of bodies and answers under way, all requests together; beyond it they get 429; 0: 1 GiB */
    uint32_t connections_max;                        /* 0: 20,000, or what the limit of open files allows */
    uint32_t grpc_connections_max;                   /* the same for gRPC */
    uint32_t drain_ms;                               /* how long transfers may go on after gateway_stop; 0: 5 s */
    bool large_uploads;                              /* larger buffers for HTTP connections */
    bool embedded;                                   /* a node runs in this process, and needs open files too */
    const char *tokens_path;                         /* JSON (see README.md); NULL: no tokens, everything is allowed */
    const char *tls_certificate_path, *tls_key_path; /* PEM; both or neither */
    bool insecure;                                   /* listen beyond loopback without tokens or without TLS */
    const char *const *hosts;                        /* further names that a request's Host may have */
    size_t host_count;
    const char *const *origins; /* web origins ("https://app.example") whose pages may call */
    size_t origin_count;
};

/* Binds its ports and opens the client; nothing waits for the cluster. Options are copied. On failure `error` says what
 * was expected, what came and what to do. */
enum sluice_status gateway_create(const struct gateway_options *options, struct gateway **out, char *error,
                                  size_t error_size) SLUICE_MUST_CHECK;
/* Serves until gateway_stop. Then it ends watches, lets other requests finish for up to drain_ms, logs those that it
 * cuts off, and returns. One thread. */
void gateway_run(struct gateway *self);
/* Any thread, also a signal handler. A second call ends the drain at once. */
void gateway_stop(struct gateway *self);
/* After gateway_run has returned, or where it was never called. NULL is ignored. */
void gateway_destroy(struct gateway *self);

/* The ports listened on; 0: none. */
uint16_t gateway_port(const struct gateway *self);
uint16_t gateway_grpc_listen_port(const struct gateway *self);

#endif
