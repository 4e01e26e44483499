/* The gateway: HTTP, server-sent events and gRPC in front of the store. Stateless; it reaches the core through
 * libsluice alone. Each of its threads runs one loop, in which the same epoll drives libmicrohttpd and libsluice, so
 * that an answer needs no hop between threads. */
#ifndef GATEWAY_GATEWAY_H
#define GATEWAY_GATEWAY_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "api/sluice_status.h"
#include "gateway/service/config.h"

struct gateway;

/* Binds its ports and opens the client; nothing waits for the cluster. Options are copied. On failure `error` says what
 * was expected, what came and what to do. */
enum sluice_status gateway_create(const struct gateway_options *options, struct gateway **out, char *error,
                                  size_t error_size) SLUICE_MUST_CHECK;
/* For --check-config: makes the checks of gateway_create, but takes no port and writes no file. */
bool gateway_check(const struct gateway_options *options, char *error, size_t error_size);
/* Serves until gateway_stop. Then it ends watches, lets other requests finish for up to drain_ms, logs those that it
 * cuts off, and returns. The calling thread runs the first loop, which also calls reload_poll. */
void gateway_run(struct gateway *self);
/* Any thread, also a signal handler. A second call ends the drain at once. */
void gateway_stop(struct gateway *self);
/* Reads the process's certificates and token files again. Any thread, also a signal handler. */
void gateway_reload(struct gateway *self);
/* After gateway_run has returned, or where it was never called. NULL is ignored. */
void gateway_destroy(struct gateway *self);

/* The ports listened on; 0: none. */
uint16_t gateway_port(const struct gateway *self);
uint16_t gateway_grpc_listen_port(const struct gateway *self);

#endif
