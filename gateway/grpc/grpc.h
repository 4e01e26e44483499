/* gRPC beside HTTP: the services of api/proto on a port of their own. */
#ifndef GATEWAY_GRPC_H
#define GATEWAY_GRPC_H

#include <stdbool.h>
#include <stddef.h>
#include <stdint.h>

#include "api/sluice_status.h"

struct service;
struct service_shared;
struct gateway_grpc;

/* Listens on the option grpc_listen, and receives in a thread of its own. The services take turns in running the
 * calls. INVALID, MEMORY or IO with a sentence in `error`. */
enum sluice_status gateway_grpc_start(struct service_shared *services, struct gateway_grpc **out, char *error,
                                      size_t error_size) SLUICE_MUST_CHECK;
/* Checks that option, if it is set, without listening. */
bool gateway_grpc_check(const struct service *service, char *error, size_t error_size);
/* The port listened on. */
uint16_t gateway_grpc_port(const struct gateway_grpc *self);

/* Prometheus text: how calls ended, what is under way. Any thread. */
struct emit;
void gateway_grpc_metrics(const struct gateway_grpc *self, struct emit *out);

/* Each service's thread: takes no further calls and ends its watches; other calls go on. */
void gateway_grpc_drain(struct gateway_grpc *self, const struct service *service);
/* Once no loop runs: also ends the streams that transfer data. */
void gateway_grpc_cut(struct gateway_grpc *self);
/* Once no loop runs: logs the calls that have started and not finished as cut off. */
void gateway_grpc_log_cut(const struct gateway_grpc *self);
/* During a drain: is it worth waiting for the calls? Not if none has moved data for 5 s. */
bool gateway_grpc_transferring(const struct gateway_grpc *self);
/* How many calls are in flight. */
unsigned gateway_grpc_calls(const struct gateway_grpc *self);
/* Once no loop runs: drains, cuts off what is left, and ends gRPC's thread. Best after the store's client was closed,
 * which answers every call: then nothing is left to cut off. Run the jobs that are posted by then. */
void gateway_grpc_stop(struct gateway_grpc *self);

#endif
